// Runs the part of a prepared participant on a scratch server that has replayed its shard. The commands come from its
// master, like those of the log, so they find the keys that have expired since the point.
import { Buffer } from 'node:buffer';

import {
  formatTransactionKey,
  TRANSACTION_PREFIX,
  type TransactionInfo,
} from '@undermoon/migration/internal';
import { encodeCommand, parseInfo } from '@undermoon/resp';
import { BOOKKEEPING_DATABASE, toServerDatabase } from '@undermoon/slots/internal';

import type { LogLink } from '../replay/rejected-commands.ts';
import { rewriteLog } from '../replay/rewrite-log.ts';
import type { ScratchServer } from '../replay/scratch-server.ts';
import { parseTransactionRecord, toFields, type TransactionRecord } from './records.ts';

/** A scratch server, and the time on the archived server's clock at which its replay has ended. */
export interface Replayed {
  readonly server: ScratchServer;
  readonly log: LogLink;
  readonly serverTime: number;
}

const DELETE_IF_EXPIRED = `local at = redis.call('PEXPIRETIME', KEYS[1])
if at >= 0 and at <= tonumber(ARGV[1]) then redis.call('DEL', KEYS[1]) end`;

export async function fetchPrepared(server: ScratchServer): Promise<TransactionRecord[]> {
  if (!parseInfo(await server.call('INFO', 'keyspace')).has(`db${BOOKKEEPING_DATABASE}`)) return [];
  return inDatabase(server, BOOKKEEPING_DATABASE, async () => {
    const records: TransactionRecord[] = [];
    for (const key of await server.callList('KEYS', `${TRANSACTION_PREFIX}*`)) {
      if ((await server.callInteger('HEXISTS', key, 'part')) !== 1) continue;
      const record = parseTransactionRecord(toFields(await server.callList('HGETALL', key)));
      if (record !== null) records.push(record);
    }
    return records;
  });
}

/** @param effects From `findEffects`. */
export async function applyEffects({ log }: Replayed, effects: Buffer): Promise<void> {
  await log.send(encodeCommand(['SELECT', `${BOOKKEEPING_DATABASE}`]));
  await log.send(rewriteLog(effects));
  await log.drain();
}

/** Returns `false` if the server has refused the commands, as it does if it lacks the module of one. */
export async function runPart(
  replayed: Replayed,
  info: TransactionInfo,
  commands: Buffer,
): Promise<boolean> {
  const { server, log, serverTime } = replayed;
  const keys = info.keys.map((key) => Buffer.from(key, 'latin1'));
  const database = toServerDatabase(info.database);
  const select = encodeCommand(['SELECT', `${database}`]);
  const recordKey = formatTransactionKey(info);
  const fetchExpiries = (): Promise<(number | null)[]> =>
    inDatabase(server, database, () =>
      Promise.all(keys.map((key) => server.callInteger('PEXPIRETIME', key))),
    );
  const before = new Set(await fetchExpiries());
  const lateByMs = Date.now() - serverTime;
  await log.send(
    Buffer.concat([
      select,
      ...keys.map((key) => encodeCommand(['EVAL', DELETE_IF_EXPIRED, '1', key, `${serverTime}`])),
      encodeCommand(['MULTI']),
      encodeCommand(['SELECT', `${BOOKKEEPING_DATABASE}`]),
      encodeCommand(['HDEL', recordKey, 'part']),
      select,
      commands,
      encodeCommand(['EXEC']),
      select,
    ]),
  );
  await log.drain();
  // A TTL such as that of `SET … EX` must count from the point, also if a script has set it.
  for (const [i, time] of (await fetchExpiries()).entries()) {
    if (time === null || time < 0 || before.has(time) || namesTime(commands, time)) continue;
    await log.send(encodeCommand(['PEXPIREAT', keys[i] ?? '', `${time - lateByMs}`]));
  }
  await log.drain();
  const isPrepared = (): Promise<number | null> => server.callInteger('HEXISTS', recordKey, 'part');
  return (await inDatabase(server, BOOKKEEPING_DATABASE, isPrepared)) === 0;
}

/** Checks whether an argument is this time, in milliseconds or seconds. */
export function namesTime(commands: Buffer, timeMs: number): boolean {
  return [timeMs, timeMs / 1000].some((time) => commands.includes(`\r\n${time}\r\n`));
}

async function inDatabase<T>(
  server: ScratchServer,
  serverDatabase: number,
  work: () => Promise<T>,
): Promise<T> {
  await server.call('SELECT', `${serverDatabase}`);
  const result = await work();
  await server.call('SELECT', '0');
  return result;
}
