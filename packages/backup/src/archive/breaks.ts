// Finds breaks: a shard lost its history, or a flush emptied one of its databases. A falling number of keys is not a
// break, because only the user knows whether it was intended. The archiver feeds each round to `advanceTrend` and stores
// the result in every index, so a reader needs one index and no replay.
import { formatTime } from '@undermoon/runtime';
import { equalRanges, type SlotRanges } from '@undermoon/slots';

import { addKeySample, sumDatabases, type KeySample } from './key-counts.ts';

const DAY_MS = 86_400_000;
/** The share of its keys with which a restarted shard counts as complete. */
const REFILLED = 0.9;
/**
 * The longest gap between rounds across which histories are compared. In a longer one, two failovers can hide that a
 * history continues.
 */
const TRACEABLE_MS = 300_000;
const OPEN_MS = { min: DAY_MS, max: 7 * DAY_MS };
const OPEN_MAX = 256;

/** A loss of data in one shard. */
export interface Break {
  /**
   * `restarted`: its history does not continue the previous one, as when its servers come back empty or with old data.
   * `flushed`: a flush command emptied one of its databases.
   */
  readonly kind: 'restarted' | 'flushed';
  readonly shard: number;
  readonly slots: SlotRanges;
  /** Set for a flush. The numbers of keys are then those of this database. */
  readonly database?: number;
  /** True if all of the shard's databases were emptied in that round. */
  readonly isFlushAll?: boolean;
  /** The round in which it was seen. */
  readonly sequence: number;
  readonly time: number;
  readonly keysBefore: number;
  readonly keysAfter: number;
  /** The `at` that selects the last point before it, or `null` if there was none. */
  readonly lastPointTime: number | null;
}

/** What a master reported in one round. */
export interface MasterState {
  readonly shard: number;
  readonly slots: SlotRanges;
  readonly address: string;
  /** The addresses of its in-sync replicas. */
  readonly inSync: readonly string[];
  readonly runId: string;
  readonly replicationId: string;
  readonly offset: number;
  /** The history that it was promoted from or loaded, and the offset at which it left that. */
  readonly fork: { readonly replicationId: string; readonly offset: number };
  readonly hasAof: boolean;
  readonly keys: number;
  /** The number of keys by database. */
  readonly databases: Readonly<Record<number, number>>;
  /** Counted since the server started. */
  readonly flushCount: number;
  /** Set if a slot migration may have left it with keys that another master has too. */
  readonly hasStrayKeys?: true;
}

/** Everything about the past that is needed to recognize the next break. */
export interface Trend {
  readonly shards: readonly { readonly master: MasterState; readonly sequence: number }[];
  /** The breaks that still matter, oldest first. */
  readonly breaks: readonly Break[];
  /** Oldest first. The last is that of the newest point. */
  readonly keySamples: readonly KeySample[];
}

interface Round {
  readonly sequence: number;
  readonly time: number;
  readonly isPoint: boolean;
  readonly masters: readonly MasterState[];
}

export const EMPTY_TREND: Trend = { shards: [], breaks: [], keySamples: [] };

/** Adds a round. Its new breaks have its sequence. */
export function advanceTrend(trend: Trend, round: Round): Trend {
  const { sequence, time, isPoint, masters } = round;
  const lastPointTime = trend.keySamples.at(-1)?.time ?? null;
  const found = masters.flatMap((master) => {
    const { shard, slots } = master;
    const before =
      trend.shards.find((one) => one.master.shard === shard) ??
      trend.shards.find((one) => equalRanges(one.master.slots, slots));
    const losses = before ? findLosses(before.master, master, sequence - before.sequence) : [];
    return losses.map((loss) => ({ ...loss, shard, slots, sequence, time, lastPointTime }));
  });
  const absent = trend.shards.filter(
    ({ master }) => !isPoint && !masters.some(({ shard }) => shard === master.shard),
  );
  const sample: KeySample = {
    sequence,
    time,
    keys: sumDatabases(masters.map((one) => one.databases)),
    ...(masters.some(({ hasStrayKeys }) => hasStrayKeys) && { isTooHigh: true }),
  };
  return {
    shards: [...masters.map((master) => ({ master, sequence })), ...absent],
    breaks: [...trend.breaks.filter((one) => isOpen(one, round)), ...found].slice(-OPEN_MAX),
    keySamples: isPoint ? addKeySample(trend.keySamples, sample) : trend.keySamples,
  };
}

/** Returns a sentence without a final period. */
export function describeBreak(one: Break): string {
  const { kind, shard, database, time, keysBefore, keysAfter } = one;
  const event =
    kind === 'flushed'
      ? `ran a flush of database ${database}`
      : 'restarted empty or lost part of its history';
  return `shard ${shard} ${event} before ${formatTime(time)} (from ${keysBefore} to ${keysAfter} keys)`;
}

/** INFO does not say which database was flushed, and clients can write to it again before the next round. */
export const isEmptied = (keysBefore: number, keys: number): boolean => keys < keysBefore / 2;

function isOpen({ shard, database, sequence, keysBefore }: Break, round: Round): boolean {
  const ageMs = round.sequence - sequence;
  const master = round.masters.find((one) => one.shard === shard);
  if (ageMs >= OPEN_MS.max) return false;
  if (database !== undefined) return isEmptied(keysBefore, master?.databases[database] ?? 0);
  // New keys may not be those that the restart took.
  return ageMs < OPEN_MS.min || (master?.keys ?? 0) < REFILLED * keysBefore;
}

type Loss = Pick<Break, 'kind' | 'database' | 'isFlushAll' | 'keysBefore' | 'keysAfter'>;

function findLosses(before: MasterState, now: MasterState, elapsedMs: number): Loss[] {
  if (before.keys > 0 && hasLostHistory(before, now, elapsedMs))
    return [{ kind: 'restarted', keysBefore: before.keys, keysAfter: now.keys }];
  if (now.runId !== before.runId || now.flushCount <= before.flushCount) return [];
  const all = Object.entries(before.databases).map(([name, keysBefore]) => {
    const database = Number(name);
    return { database, keysBefore, keysAfter: now.databases[database] ?? 0 };
  });
  const emptied = all.filter(({ keysBefore, keysAfter }) => isEmptied(keysBefore, keysAfter));
  const isFlushAll = emptied.length === all.length;
  return emptied.map((one) => ({ ...one, kind: 'flushed', isFlushAll }));
}

function hasLostHistory(before: MasterState, now: MasterState, elapsedMs: number): boolean {
  if (now.runId === before.runId || now.replicationId === before.replicationId) return false;
  // Replication is asynchronous, so an ordinary failover can lose the last writes too.
  if (now.fork.replicationId === before.replicationId)
    return now.fork.offset < before.offset && !before.inSync.includes(now.address);
  if (now.keys === 0) return true;
  // An append-only file does not record the replication ID.
  if (elapsedMs <= TRACEABLE_MS) return !now.hasAof || now.keys < REFILLED * before.keys;
  // The offset continues through any number of failovers.
  if (!now.hasAof && now.fork.offset < before.offset) return true;
  return now.keys < before.keys / 2 && equalRanges(before.slots, now.slots);
}
