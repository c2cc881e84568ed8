import assert from 'node:assert/strict';
import { requireDefined } from '@undermoon/runtime';
import { until } from '@undermoon/testkit';
import type { ChaosCluster } from '../chaos/chaos-cluster.ts';
import { queryText } from '../query-node.ts';
import { type Command, createIoredis } from './connections.ts';

const LIMIT = { 'redis.maxmemory': '16mb', 'redis.maxmemory-policy': 'allkeys-lfu' };
const NO_LIMIT = { 'redis.maxmemory': '0', 'redis.maxmemory-policy': 'noeviction' };
const ENTRY = 'x'.repeat(8000);
const ENTRIES_PER_BATCH = { filling: 200, full: 16 };
const FILL = { timeoutMs: 60_000, intervalMs: 1 };

/**
 * Fills every master until it evicts, and keeps it evicting for this long. Each entry is read once, so a key that has
 * only been written, such as the record of a transaction, is the first to go.
 */
export async function fillCache(cluster: ChaosCluster, durationMs: number): Promise<void> {
  const shards = await cluster.fetchShards();
  const countEvictions = (): Promise<number[]> =>
    Promise.all(
      shards.map(async (servers) => {
        const infos = await Promise.all(
          servers.map(({ address }) => queryText(address, 'INFO', 'stats')),
        );
        return infos.reduce((sum, info) => sum + Number(/^evicted_keys:(\d+)/m.exec(info)?.[1]), 0);
      }),
    );
  const haveEvicted = async (since: readonly number[]): Promise<boolean> =>
    (await countEvictions()).every((count, index) => count > requireDefined(since[index]));
  const connection = createIoredis(requireDefined(cluster.dataHosts[0]).standaloneAddress, false);
  let serial = 0;
  const add = (length: number): Promise<unknown> => {
    const keys = Array.from({ length }, () => `entry:${serial++}`);
    return connection.pipeline(
      '',
      keys.flatMap((key): Command[] => [
        ['SET', key, ENTRY],
        ['STRLEN', key],
      ]),
    );
  };
  try {
    await connection.connect();
    const empty = await countEvictions();
    await cluster.configure(LIMIT);
    await until(
      'every master evicts',
      () => add(ENTRIES_PER_BATCH.filling).then(() => haveEvicted(empty)),
      FILL,
    );
    const full = await countEvictions();
    for (const endMs = performance.now() + durationMs; performance.now() < endMs;)
      await add(ENTRIES_PER_BATCH.full);
    assert.ok(await haveEvicted(full), 'a master has stopped evicting');
  } finally {
    connection.close();
    await cluster.configure(NO_LIMIT);
  }
}
