import assert from 'node:assert/strict';
import { setTimeout as wait } from 'node:timers/promises';
import { drainProxy, undrainProxy } from '@undermoon/admin';
import { ClusterClient, until } from '@undermoon/testkit';
import { queryFields, queryText } from '../query-node.ts';
import type { ChaosCluster } from './chaos-cluster.ts';
import type { Clients } from './clients.ts';
import { connectToProxy } from './data-host.ts';
import { logEvent } from './enter-lab.ts';
import { isRedirected } from './history.ts';

const WAIT_MS = 60_000;
const EXPIRIES_PER_SECOND = 2000;
/** Keys are written this long before they expire, so that a slow client leaves no gap. */
const LEAD_MS = 2000;
const BATCH_MS = 250;
const WRITE_BATCH = `for i = 1, ARGV[3] do
  redis.call('SET', KEYS[1] .. ARGV[1] .. ':' .. i, 'v', 'PXAT', ARGV[1] + math.floor(i * ARGV[2] / ARGV[3]))
end`;

/**
 * Drains the master of the first list repeatedly while 2,000 of its keys expire per second. Throws if that causes a
 * full sync or a client error.
 */
export async function drainWithExpiringKeys(
  cluster: ChaosCluster,
  clients: Clients,
  drains: number,
): Promise<void> {
  const [key] = clients.keys;
  const servers = cluster.servers.map(({ address }) => address);
  const sumStat = async (name: string): Promise<number> => {
    const stats = await Promise.all(servers.map((node) => queryFields(node, 'INFO', 'stats')));
    return stats.reduce((sum, fields) => sum + Number(fields.get(name)), 0);
  };
  // With the default of 10, few handovers would overlap an expiry cycle.
  for (const node of servers) await queryText(node, 'CONFIG', 'SET', 'hz', '100');
  const stopping = new AbortController();
  const writing = writeExpiringKeys(cluster, `${key}:expiring:`, stopping.signal).then(
    () => null,
    String,
  );
  try {
    await cluster.untilHealthy(WAIT_MS);
    // Redis lets a tenth of the keys outstay their expiry. Until that backlog has built up, it deletes fewer than expire.
    const isSteady = async (): Promise<boolean> =>
      (await sumStat('expired_keys')) > EXPIRIES_PER_SECOND / 2;
    await until('keys expire steadily', isSteady, { timeoutMs: WAIT_MS });
    const since = performance.now();
    const [syncsBefore, expiredBefore] = [
      await sumStat('sync_full'),
      await sumStat('expired_keys'),
    ];
    for (let done = 0; done < drains; done++) {
      const address = (await cluster.locate(key)).master.proxyAddress;
      logEvent(`drain ${address}`);
      await drainProxy({ ...cluster.admin(WAIT_MS), address, waitMs: WAIT_MS });
      await cluster.untilHealthy(WAIT_MS);
      await undrainProxy({ ...cluster.admin(), address });
      logEvent(`undrain ${address}; ${(await sumStat('sync_full')) - syncsBefore} full syncs`);
    }
    await cluster.untilHealthy(WAIT_MS);
    const fullSyncs = (await sumStat('sync_full')) - syncsBefore;
    const expired = (await sumStat('expired_keys')) - expiredBefore;
    const rate = Math.round((expired * 1000) / (performance.now() - since));
    const errors = [...clients.histories.values()]
      .flat()
      .filter((each) => each.startedAt > since && each.length === null && !isRedirected(each));
    console.info(
      `${drains} drains with ${rate} expiries per second: ${fullSyncs} full syncs, ${errors.length} client errors`,
    );
    assert(rate > 0.9 * EXPIRIES_PER_SECOND, `only ${rate} keys expired per second`);
    assert(fullSyncs === 0, `${fullSyncs} full syncs`);
    assert(errors.length === 0, `${errors.length} client errors, such as ${errors[0]?.error}`);
  } finally {
    stopping.abort();
    await writing;
  }
  assert.equal(await writing, null);
}

async function writeExpiringKeys(
  { proxyAddresses, database }: ChaosCluster,
  prefix: string,
  signal: AbortSignal,
): Promise<void> {
  const connect = connectToProxy(database, WAIT_MS);
  const client = new ClusterClient({ seeds: proxyAddresses, connect, timeoutMs: WAIT_MS });
  const count = (EXPIRIES_PER_SECOND * BATCH_MS) / 1000;
  try {
    for (let at = Date.now(); !signal.aborted; at += BATCH_MS) {
      await wait(Math.max(0, at - Date.now()));
      const args = [at + LEAD_MS, BATCH_MS, count].map(String);
      await client.send(prefix, ['EVAL', WRITE_BATCH, '1', prefix, ...args]);
    }
  } finally {
    await client.close();
  }
}
