// Three hosts hold two shards with two replicas each, and two of them fail in turn.
import { CheckedWriter, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { clusterDocument } from '../src/broker-http.ts';
import { servingAddresses } from '../src/cluster-state.ts';
import { queryFields } from '../src/query-node.ts';
import { crashHost, getProxy, startIdleCluster } from '../src/test-cluster.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const WAIT_MS = 60_000;

const running = useCluster(() => startIdleCluster({ shards: 2, replicas: 2, spareProxies: 0 }));

it('loses no `replicated` write when two hosts fail in turn', { timeout: 240_000 }, async () => {
  const cluster = running();
  const { brokerUrl, name } = cluster;
  await using writer = new CheckedWriter({
    clients: { seeds: startNodes(cluster), timeoutMs: 5000 },
    prefix: 'two-replicas',
    workers: 8,
    paceMs: 2,
  });
  await writer.waitForWrites(0, WAIT_MS, 20);

  const killMaster = async (): Promise<void> => {
    const [serving] = servingAddresses(await clusterDocument(brokerUrl, name));
    await crashHost(getProxy(cluster, serving));
    await writer.waitForWrites(performance.now(), WAIT_MS, 20);
  };
  const countFullSyncs = async (): Promise<string[]> => {
    const servers = cluster.proxies
      .flatMap(({ redis }) => redis)
      .filter(({ isRunning }) => isRunning);
    const stats = servers.map(async ({ address }) => {
      return `${address} ${(await queryFields(address, 'INFO', 'stats')).get('sync_full')}`;
    });
    return Promise.all(stats);
  };
  const fullSyncs = await countFullSyncs();
  await killMaster();
  // The replica that was not promoted has followed the other with a partial sync, and can be promoted in turn.
  expect(fullSyncs).toEqual(expect.arrayContaining(await countFullSyncs()));
  const hasDroppedHost = async (): Promise<boolean> => {
    const { nodes } = await clusterDocument(brokerUrl, name);
    return nodes.every(
      ({ repl: { sync } }) => sync?.state === 'in-sync' && sync.in_sync.length === 1,
    );
  };
  await until('each shard has one replica in sync', hasDroppedHost, { timeoutMs: WAIT_MS });
  await killMaster();
  expect(await writer.findViolations(WAIT_MS)).toEqual([]);
});
