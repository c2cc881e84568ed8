// Finds breaks: events after which the newest point probably lacks the data that someone wants back. The archiver feeds
// each round to `advanceTrend` and stores the result in every index, so a reader needs one index and no replay.
import { equalRanges, subtractRanges, type SlotRanges } from '@undermoon/slots';

import { formatTime } from '../time.ts';

const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
/** A loss is sudden if it takes no longer than this, or lies between two consecutive rounds. */
const SUDDEN_MS = MINUTE_MS;
/** Clients delete fewer keys than this in the ordinary course of things, or fewer than the second if nearly none remain. */
const DELETED_KEYS_MIN = { half: 100, all: 10 };
/** The share of its keys with which a shard or database counts as complete. */
const REFILLED = 0.9;
/** A shard that has been refilled after this many falls of a similar size is a queue. */
const SWINGS_MIN = 2;
const SWINGS_KEPT = 8;
/** How long after a slot migration a server may start to delete the keys that it no longer owns. */
const SWEEP_MS = 5 * MINUTE_MS;
/** Over a longer time, two failovers can hide that a history continues. */
const TRACEABLE_MS = 5 * MINUTE_MS;
const OPEN_MS = { min: DAY_MS, max: 7 * DAY_MS };
const OPEN_MAX = 256;

/** A sudden loss of data in one shard. */
export interface Break {
  /**
   * `restarted`: its history does not continue the previous one, as when its servers come back empty or with old data.
   * `flushed`: it ran a flush command. `deleted`: it lost more than half of its keys without one.
   */
  readonly kind: 'restarted' | 'flushed' | 'deleted';
  readonly shard: number;
  readonly slots: SlotRanges;
  /** Set if a flush left most keys of the shard. The numbers of keys are then those of this database. */
  readonly database?: number;
  /** The round in which it was seen. */
  readonly sequence: number;
  readonly time: number;
  readonly keysBefore: number;
  readonly keysAfter: number;
  /** The `at` that selects the last point before it, or `null` if there was none. */
  readonly lastPointTime: number | null;
  /** Set once the number of keys is back, as after an undo. It then allows a default point. Never set for `restarted`. */
  readonly isRefilled?: true;
}

/** What a master reported in one round. */
export interface MasterState {
  readonly shard: number;
  readonly slots: SlotRanges;
  readonly isMigrating: boolean;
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
  readonly expiringKeys: number;
  /** Counters since the process started. */
  readonly expiredCount: number;
  readonly flushCount: number;
}

/** A recent number of keys. */
interface Level {
  readonly sequence: number;
  readonly lastPointTime: number | null;
  readonly keys: number;
  /** How many of them have a TTL, and how many of those may have expired since. */
  readonly expiringKeys: number;
  readonly expiredKeys: number;
  /** True if a fall ended here, so that a further one is the same event. */
  readonly isAfterFall: boolean;
}

type Loss = Pick<Break, 'kind' | 'database' | 'keysBefore' | 'keysAfter' | 'isRefilled'>;

interface ShardTrend {
  readonly master: MasterState;
  /** Oldest and highest first. The last is that of `master`. */
  readonly levels: readonly Level[];
  /** The sequence until which it may be deleting the keys of other shards. */
  readonly sweepsUntil: number;
  /** The numbers of keys before its latest falls. */
  readonly swings: readonly number[];
}

/** Everything about the past that is needed to recognize the next break. */
export interface Trend {
  readonly shards: readonly ShardTrend[];
  /** The breaks that still matter, oldest first. */
  readonly breaks: readonly Break[];
  readonly lastPointTime: number | null;
}

interface Round {
  readonly sequence: number;
  readonly time: number;
  readonly isPoint: boolean;
  readonly masters: readonly MasterState[];
}

export const EMPTY_TREND: Trend = { shards: [], breaks: [], lastPointTime: null };

/** Adds a round. Its new breaks have its sequence. */
export function advanceTrend(trend: Trend, round: Round): Trend {
  const { sequence, time, isPoint, masters } = round;
  const lastPointTime = isPoint ? time : trend.lastPointTime;
  let breaks = trend.breaks.flatMap((open) => ageBreak(open, round) ?? []);
  const shards = masters.map((master): ShardTrend => {
    const { shard, slots, keys, expiringKeys } = master;
    const level = { sequence, lastPointTime, keys, expiringKeys, expiredKeys: 0 };
    const before =
      trend.shards.find((one) => one.master.shard === shard) ??
      trend.shards.find((one) => equalRanges(one.master.slots, slots));
    const sweepsUntil = findSweepEnd(before, master, sequence);
    const levels = before === undefined ? [] : ageLevels(before, master, sequence);
    const fall = before && findFall({ ...before, levels, sweepsUntil }, master, sequence);
    let swings = before?.swings ?? [];
    const last = levels.at(-1);
    const add = (loss: Loss, from: Level): void => {
      const found = { ...loss, shard, slots, sequence, time, lastPointTime: from.lastPointTime };
      breaks = addBreak(breaks, found);
    };
    if (before && last && hasFlushed(before.master, master) && fall?.kind !== 'flushed')
      for (const loss of listFlushes(before.master, master, last)) add(loss, last);
    if (!fall) {
      const higher = levels.filter((one) => one.keys > keys);
      const isAfterFall = levels.some((one) => one.isAfterFall && one.keys === keys);
      return { master, sweepsUntil, swings, levels: [...higher, { ...level, isAfterFall }] };
    }
    const { kind, from } = fall;
    const isSwing = swings.filter((size) => 4 * size >= from.keys).length >= SWINGS_MIN;
    const isNew = kind !== 'deleted' || !from.isAfterFall;
    if (kind === 'deleted' && isNew) swings = [...swings, from.keys].slice(-SWINGS_KEPT);
    if (kind === 'deleted' && isSwing) {
      const isSimilar = (open: Break): boolean =>
        open.shard === shard && open.kind === kind && open.keysBefore <= 4 * from.keys;
      if (isNew) breaks = breaks.filter((open) => !isSimilar(open));
    } else if (isNew) add({ kind, keysBefore: from.keys, keysAfter: keys }, from);
    return { master, sweepsUntil, swings, levels: [{ ...level, isAfterFall: true }] };
  });
  const absent = trend.shards.filter(
    ({ master }) => !isPoint && !masters.some(({ shard }) => shard === master.shard),
  );
  return { shards: [...shards, ...absent], breaks: breaks.slice(-OPEN_MAX), lastPointTime };
}

/** Returns a sentence without a final period. */
export function describeBreak(one: Break): string {
  const { kind, shard, database, time, keysBefore, keysAfter } = one;
  const event = {
    restarted: 'restarted empty or lost part of its history',
    flushed: database === undefined ? 'ran a flush' : `ran a flush of database ${database}`,
    deleted: 'suddenly lost most of its keys',
  }[kind];
  return `shard ${shard} ${event} before ${formatTime(time)} (from ${keysBefore} to ${keysAfter} keys)`;
}

/** Regular flushes and deletions must not crowd out the other breaks, so only the latest refilled one is kept. */
function addBreak(breaks: readonly Break[], added: Break): Break[] {
  const isAlike = ({ shard, kind }: Break): boolean => shard === added.shard && kind === added.kind;
  if (added.isRefilled && breaks.some(isAlike)) return [...breaks];
  const isReplaced = (open: Break): boolean =>
    isAlike(open) && open.isRefilled === true && open.database === added.database;
  return [...breaks.filter((open) => !isReplaced(open)), added];
}

/** Returns `null` once it no longer matters. New keys may not be those that a flush or a restart took. */
function ageBreak(open: Break, { sequence, masters }: Round): Break | null {
  const ageMs = sequence - open.sequence;
  const { database } = open;
  // A database other than 0 is on one shard, which can change.
  const keys = masters
    .filter(({ shard }) => shard === open.shard || (database ?? 0) > 0)
    .reduce(
      (sum, one) => sum + (database === undefined ? one.keys : (one.databases[database] ?? 0)),
      0,
    );
  if (keys < REFILLED * open.keysBefore && !open.isRefilled)
    return ageMs < OPEN_MS.max ? open : null;
  if (ageMs >= OPEN_MS.min) return null;
  return open.kind === 'restarted' ? open : { ...open, isRefilled: true };
}

function findSweepEnd(before: ShardTrend | undefined, now: MasterState, sequence: number): number {
  if (before === undefined) return now.isMigrating ? sequence + SWEEP_MS : 0;
  const { master, sweepsUntil } = before;
  const hasLostSlots = subtractRanges(master.slots, now.slots).length > 0;
  if (now.isMigrating || master.isMigrating || hasLostSlots) return sequence + SWEEP_MS;
  const isSweeping = sequence <= sweepsUntil && now.keys < 0.999 * master.keys;
  return isSweeping ? Math.max(sweepsUntil, sequence + SUDDEN_MS) : sweepsUntil;
}

/** Drops the old levels, and accounts for the keys that have expired. Another process has other counters. */
function ageLevels({ master, levels }: ShardTrend, now: MasterState, sequence: number): Level[] {
  const expired =
    now.runId === master.runId ? Math.max(0, now.expiredCount - master.expiredCount) : Infinity;
  return levels
    .filter((level, i) => i === levels.length - 1 || sequence - level.sequence <= SUDDEN_MS)
    .map((level) => ({
      ...level,
      expiredKeys: Math.min(level.expiringKeys, level.expiredKeys + expired),
    }));
}

function findFall(
  { master, levels, sweepsUntil }: ShardTrend,
  now: MasterState,
  sequence: number,
): { kind: Break['kind']; from: Level } | null {
  const last = levels.at(-1);
  if (last === undefined) return null;
  if (master.keys > 0 && hasLostHistory(master, now, sequence - last.sequence))
    return { kind: 'restarted', from: last };
  const countLost = ({ keys, expiredKeys }: Level): number => keys - expiredKeys - now.keys;
  const isHalved = (level: Level): boolean => countLost(level) > level.keys / 2;
  if (hasFlushed(master, now) && isHalved(last)) return { kind: 'flushed', from: last };
  const peak = levels.find((level) => {
    const isEmptied = countLost(level) >= REFILLED * level.keys;
    return isHalved(level) && countLost(level) >= DELETED_KEYS_MIN[isEmptied ? 'all' : 'half'];
  });
  return peak === undefined || sequence <= sweepsUntil ? null : { kind: 'deleted', from: peak };
}

function hasFlushed(before: MasterState, now: MasterState): boolean {
  return now.runId === before.runId && now.flushCount > before.flushCount;
}

/** Finds the databases that a flush has emptied. If none lacks keys, clients may have refilled one between the rounds. */
function listFlushes(before: MasterState, now: MasterState, { expiredKeys }: Level): Loss[] {
  const kind = 'flushed';
  const losses = Object.entries(before.databases).flatMap(([name, keysBefore]): Loss[] => {
    const database = Number(name);
    const keysAfter = now.databases[database] ?? 0;
    const isLost = keysAfter === 0 || keysAfter + expiredKeys < REFILLED * keysBefore;
    return isLost ? [{ kind, database, keysBefore, keysAfter }] : [];
  });
  if (losses.length > 0 || before.keys === 0) return losses;
  return [{ kind, keysBefore: before.keys, keysAfter: now.keys, isRefilled: true }];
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
