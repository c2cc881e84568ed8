import { createReadStream } from 'node:fs';
import path from 'node:path';
import { exportBackup, type ExportPlan, type Mark, type PointOptions } from '@undermoon/backup';
import { readRdb } from '@undermoon/replication-stream';
import { findEngine, startRedis } from '@undermoon/testkit';
import type { Redis } from 'ioredis';
import { withClient } from '../chaos/contents.ts';
import { getKeySlot } from '../databases.ts';
import { checkFixedData, countFixedKeys, getFieldsDatabase } from './fixed-data.ts';
import type { MemoryArchive } from './memory-archive.ts';
import {
  expireKeys,
  getGroupKeys,
  GROUPS,
  type GroupState,
  READ_SCRIPT,
  type RecordedWrites,
} from './recorded-writes.ts';

const DAY_MS = 86_400_000;

/** The result of comparing one restore with what the clients observed. */
export interface Comparison {
  readonly marks: readonly Mark[];
  readonly differences: readonly string[];
  /** The number of groups for which the history allows exactly one state. */
  readonly exactGroups: number;
}

/** Exports a point in time, and compares the file and its plan with the history. */
export async function compareExport(
  archive: MemoryArchive,
  writes: RecordedWrites,
  point: PointOptions,
): Promise<Comparison> {
  await using server = await startRedis();
  const file = path.join(server.dataDir, 'export.rdb');
  const options = { file, ...point, engine: findEngine().path };
  const { plan } = await exportBackup({ ...archive.connect(), ...options, ttl: 'remaining' });
  return await withClient(server.address, async (client) => {
    await loadFile(client, file);
    return compareData(client, writes, plan);
  });
}

/** Adds a day to every TTL, so that no key expires before it is compared. Fails on duplicate keys. */
async function loadFile(client: Redis, file: string): Promise<void> {
  const pipeline = client.pipeline();
  for await (const item of readRdb(createReadStream(file))) {
    if (item.type === 'function') pipeline.function('LOAD', item.library);
    if (item.type !== 'key') continue;
    const { entry } = item;
    const expiry = entry.expiresAt === -1 ? 0 : entry.expiresAt + DAY_MS;
    pipeline.select(entry.database).restore(entry.key(), expiry, entry.dump(), 'ABSTTL');
  }
  for (const [error] of (await pipeline.exec()) ?? []) if (error) throw error;
}

/**
 * Compares each group with its states while its mark was sampled, and the plan with the keys that were so confirmed.
 * @param now Keys that have expired by then must be absent. Default: the instant of the round at which their master was sampled.
 */
export async function compareData(
  client: Redis,
  writes: RecordedWrites,
  plan: ExportPlan,
  now?: number,
): Promise<Comparison> {
  const { database } = writes;
  const { marks } = plan;
  const differences = await checkFixedData(client, database);
  const replies = await Promise.all(
    GROUPS.map((group) => client.eval(READ_SCRIPT, 3, ...getGroupKeys(group))),
  );
  let [exactGroups, keyCount] = [0, countFixedKeys(database)];
  for (const group of GROUPS) {
    const actual = JSON.parse(String(replies[group])) as GroupState;
    keyCount += actual.filter(([digest]) => digest !== '').length;
    const mark = findMark(marks, getKeySlot(database, getGroupKeys(group)[0]));
    const { startTime, time } = mark;
    const states = writes.listStates(group, { from: startTime, to: time });
    if (states === null) continue;
    const sampledAt = Math.min(Math.max(mark.serverTime, startTime), time);
    const allowed = new Set(states.map((state) => expireKeys(state, now ?? sampledAt).join()));
    if (allowed.size === 1) exactGroups++;
    if (allowed.has(actual.join())) continue;
    differences.push(
      `group ${group} at ${time}: ${actual.join()} instead of ${[...allowed].join(' or ')}`,
    );
  }
  const size = await client.dbsize();
  if (size !== keyCount) differences.push(`${size} keys instead of ${keyCount}`);
  const used = (await client.info('keyspace')).match(/^db\d+/gm)?.join();
  if (database !== 0 && used !== `db${database}`) differences.push(`there are keys in ${used}`);
  const planned = plan.databases.map((one) => `${one.database}: ${one.keys + one.skippedKeys}`);
  const other = getFieldsDatabase(database);
  const expected = [`${database}: ${keyCount}`, ...(other === database ? [] : [`${other}: 1`])];
  if (planned.join() !== expected.join())
    differences.push(`the plan has the keys ${planned.join()} instead of ${expected.join()}`);
  differences.push(...plan.leftOut.map(({ message }) => message));
  return { marks, differences, exactGroups };
}

/** Returns the mark that has a slot. Throws unless there is exactly one. */
export function findMark(marks: readonly Mark[], slot: number): Mark {
  const [mark, ...others] = marks.filter(({ slots }) =>
    slots.some(([from, to]) => from <= slot && slot <= to),
  );
  if (mark === undefined || others.length > 0) throw new Error(`slot ${slot} is not in one mark`);
  return mark;
}
