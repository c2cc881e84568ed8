// A prepared participant has a write that clients may have seen succeed, and that no transfer has copied yet.
import { setTimeout as wait } from 'node:timers/promises';

import { AdminError } from '@undermoon/admin';
import { throwIfAborted } from '@undermoon/admin/internal';
import { quoteKey, TRANSACTION_PREFIX } from '@undermoon/migration/internal';
import { getReplyItems, getReplyText, parseInfo } from '@undermoon/resp';
import { nameSome } from '@undermoon/runtime';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';

import { parseTransactionRecord, toFields } from '../transactions/records.ts';
import { ImportClient } from './import-client.ts';
import type { SourceServer } from './source-server.ts';
import type { SourceWrites } from './source-writes.ts';

/** The keys that each prepared participant has locked, by the key of its record. */
type Prepared = ReadonlyMap<string, readonly string[]>;

/** How long one attempt of a cut-over looks for an instant without prepared participants. */
const PAUSING_MS_MAX = 2000;
const RETRY_DELAY_MS = 20;
const SCAN_COUNT = '10000';
const NAMED_MAX = 10;

/**
 * Pauses the writes of the masters at an instant at which no transaction across shards is unfinished. A pause also
 * holds up those that are, so it is ended and repeated.
 * @throws AdminError SOURCE_SLOW if there is no such instant, IMPORT or INTERRUPTED
 */
export function pauseBetweenTransactions(
  servers: readonly SourceServer[],
  masters: readonly SourceWrites[],
  signal: AbortSignal,
): Promise<void> {
  return withRecords(servers, async (fetchAll) => {
    const deadline = performance.now() + PAUSING_MS_MAX;
    for (;;) {
      await runOnAll(masters, (master) => master.pause());
      const prepared = await fetchAll();
      if (prepared.size === 0) return;
      await runOnAll(masters, (master) => master.unpause());
      throwIfAborted(signal);
      if (performance.now() > deadline) throw createError(prepared);
      await wait(RETRY_DELAY_MS);
    }
  });
}

/** @throws AdminError SOURCE_SLOW if a source has a prepared participant, or IMPORT */
export function checkNonePrepared(servers: readonly SourceServer[]): Promise<void> {
  return withRecords(servers, async (fetchAll) => {
    const prepared = await fetchAll();
    if (prepared.size > 0) throw createError(prepared);
  });
}

/**
 * Waits until the participants that are prepared now have run their parts or aborted.
 * @throws AdminError SOURCE_SLOW on timeout, or IMPORT
 */
export function waitForPrepared(
  servers: readonly SourceServer[],
  timeoutMs: number,
): Promise<void> {
  return withRecords(servers, async (fetchAll) => {
    const deadline = performance.now() + timeoutMs;
    for (let left = await fetchAll(); left.size > 0;) {
      if (performance.now() > deadline) throw createError(left);
      await wait(RETRY_DELAY_MS);
      const now = await fetchAll();
      left = new Map([...left].filter(([key]) => now.has(key)));
    }
  });
}

function createError(prepared: Prepared): AdminError {
  const keys = nameSome([...new Set([...prepared.values()].flat())].map(quoteKey), NAMED_MAX);
  const message = `the source has unfinished transactions across shards, on ${keys}. Check its status, or stop the clients that write across shards, and run the command again with --on-conflict replace`;
  return new AdminError('SOURCE_SLOW', message);
}

/** Fails only when all have ended, so that a rollback comes after them. */
async function runOnAll(
  masters: readonly SourceWrites[],
  run: (master: SourceWrites) => Promise<void>,
): Promise<void> {
  for (const result of await Promise.allSettled(masters.map(run)))
    if (result.status === 'rejected') throw result.reason;
}

async function withRecords(
  servers: readonly SourceServer[],
  work: (fetchAll: () => Promise<Prepared>) => Promise<void>,
): Promise<void> {
  // A shard's server can also be named by its own address.
  const clients = servers
    .filter(
      ({ isShard, databases }) => isShard === true || databases?.includes(BOOKKEEPING_DATABASE),
    )
    .map((server) => new ImportClient(server.address, server, 0));
  try {
    await work(async () => new Map((await Promise.all(clients.map(fetchPrepared))).flat()));
  } finally {
    for (const client of clients) client.close();
  }
}

async function fetchPrepared(client: ImportClient): Promise<[string, readonly string[]][]> {
  const keyspace = parseInfo(await client.callText('INFO', 'keyspace'));
  if (!keyspace.has(`db${BOOKKEEPING_DATABASE}`)) return [];
  await client.call('SELECT', `${BOOKKEEPING_DATABASE}`);
  const prepared: [string, readonly string[]][] = [];
  const filter = ['MATCH', `${TRANSACTION_PREFIX}*`, 'COUNT', SCAN_COUNT];
  let cursor = '0';
  do {
    const [next, page] = getReplyItems(await client.call('SCAN', cursor, ...filter));
    cursor = (next && getReplyText(next)) ?? '0';
    const keys = (page ? getReplyItems(page) : []).map((item) => getReplyText(item) ?? '');
    const checks = keys.map(async (key) => {
      if ((await client.callText('HEXISTS', key, 'part')) === '0') return;
      const items = getReplyItems(await client.call('HGETALL', key));
      const fields = toFields(items.flatMap((item) => (item.type === 'bulk' ? [item.value] : [])));
      prepared.push([key, parseTransactionRecord(fields)?.info.keys ?? []]);
    });
    await Promise.all(checks);
  } while (cursor !== '0');
  return prepared;
}
