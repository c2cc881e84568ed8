// Decides what a promotion still applies to each shard.
//
// A replay cannot go back, so a standby keeps the last seconds of each shard's log, its tail, in memory. The consistent
// cut lies within the tails (transactions/cut.ts). They start before the round, because the cut needs every record that
// was deleted during it. From the cut on, the proxies finish the open transactions as they do after a failover. They
// also delete the keys outside a shard's slots, and hide them until then, as after a migration.
import { Buffer } from 'node:buffer';

import { COMMIT_KEY, RECORD_KEY, RESET_KEY } from '@undermoon/cluster-meta';
import { formatRecord } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { subtractRanges, type SlotRanges } from '@undermoon/slots';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

import { ALL_SLOTS } from '../archive/rounds.ts';
import { Cut, type ShardRecords } from '../transactions/cut.ts';
import { listRecentIds, readTraces } from '../transactions/read-traces.ts';

const EMPTY_SNAPSHOT = Buffer.from(`REDIS0009\u00FF${'\0'.repeat(8)}`, 'latin1');

/** A shard at the start of its tail. */
export interface SettledShard {
  readonly slots: SlotRanges;
  readonly hasStrayKeys: boolean;
  /** From `StandbyServer.fetchRecords`. */
  readonly records: readonly Buffer[][];
  readonly tail: Buffer;
  /** How much of that is before the mark's settled offset. */
  readonly settledBytes: number;
  /** The server database that is selected where the tail starts. */
  readonly database: number;
}

/** The start of a shard's tail, and the commands for the bookkeeping database that follow it. */
export interface LastCommands {
  readonly log: Buffer;
  readonly settledBytes: number;
  readonly bookkeeping: readonly (readonly (string | Buffer)[])[];
}

/** Returns the last commands of each shard, in the same order. */
export async function findLastCommands(shards: readonly SettledShard[]): Promise<LastCommands[]> {
  const logs = shards.map((shard) => new RecordLog(shard));
  const recent = await Promise.all(logs.map((log) => listRecentIds(log, log.history, 0)));
  const ids = new Set(recent.flatMap((each) => [...each]));
  const traced = await Promise.all(
    logs.map(async (log) => {
      const { slots, tail, settledBytes } = log.shard;
      const { traces } = await readTraces(log, log.history, { ids, slots });
      const [settled, end] = [log.tailStart + settledBytes, log.tailStart + tail.length];
      return { log, slots, traces, lowest: settled, settled, wanted: end, highest: end };
    }),
  );
  const cut = new Cut(traced, null);
  const listTraces = (shard: ShardRecords) =>
    Array.from(shard.traces ?? [], ([key, trace]) => ({
      key,
      ...trace,
      end: cut.getOffset(shard),
    }));
  const open = new Set(
    traced
      .flatMap(listTraces)
      .filter(
        ({ storedAt, ranAt, abortedAt, end }) =>
          storedAt < end && end <= Math.min(ranAt, abortedAt),
      )
      .map(({ record }) => record.info.id),
  );
  return traced.map((each) => {
    // A shard that is further ahead may have deleted its record, which a prepared one would take for a refusal.
    const committed = listTraces(each)
      .filter(({ record, ranAt, end }) => ranAt < end && open.has(record.info.id))
      .map(({ key, record }) => [
        'HSET',
        key,
        ...[...record.fields].filter(([name]) => name !== 'part').flat(),
      ]);
    const { shard, tailStart } = each.log;
    return {
      log: shard.tail.subarray(0, cut.getOffset(each) - tailStart),
      settledBytes: shard.settledBytes,
      bookkeeping: [
        ...committed,
        ['DEL', COMMIT_KEY, RESET_KEY, RECORD_KEY],
        ...scheduleSweep(shard),
      ],
    };
  });
}

/** Stands in for the history of a shard, so that a promotion need not read that: it stores the records, and has the tail. */
class RecordLog {
  readonly history = { root: { start: 0 }, segments: [] };
  readonly shard: SettledShard;
  readonly #start: Buffer;

  constructor(shard: SettledShard) {
    this.shard = shard;
    this.#start = Buffer.concat([
      encodeCommand(['SELECT', `${BOOKKEEPING_DATABASE}`]),
      ...shard.records.map((record) => encodeCommand(['HSET', ...record])),
      encodeCommand(['SELECT', `${shard.database}`]),
    ]);
  }

  get tailStart(): number {
    return this.#start.length;
  }

  async *readSnapshot(): AsyncGenerator<Buffer> {
    yield EMPTY_SNAPSHOT;
  }

  async *readLog(): AsyncGenerator<Buffer> {
    yield* [this.#start, this.shard.tail];
  }
}

function scheduleSweep({ slots, hasStrayKeys }: SettledShard): string[][] {
  const ranges = subtractRanges(ALL_SLOTS, slots);
  if (!hasStrayKeys || ranges.length === 0) return [];
  return [['SET', RECORD_KEY, formatRecord([{ ranges, state: 'staged', attempt: '', run: '' }])]];
}
