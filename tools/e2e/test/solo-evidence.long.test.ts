// With `replicated` and one replica, a master goes solo only on evidence that the replica is at fault.
import { RawClient, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { clusterDocument } from '../src/broker-http.ts';
import { untilHealthy } from '../src/cluster-state.ts';
import { crashHost, getProxy, startIdleCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const WAIT = { timeoutMs: 20_000 };
/** It outlasts every wait, so no timeout can stand in for the evidence. */
const TIMEOUT = { failure_timeout_ms: 60_000 };

const running = useCluster(() =>
  startIdleCluster({
    shards: 1,
    replicas: 1,
    spareProxies: 0,
    settings: { broker: TIMEOUT, coordinator: TIMEOUT },
  }),
);

async function findShard() {
  const cluster = running();
  const { nodes } = await untilHealthy(cluster, 60_000);
  const master = nodes.find(({ slots }) => slots.length > 0)!;
  const [peer] = master.repl.peers;
  const proxy = getProxy(cluster, peer!.proxy_address);
  const server = proxy.redis.find(({ address }) => address === peer!.node_address)!;
  const waitFor = (state: string): Promise<unknown> =>
    until(
      `the replica is ${state}`,
      async () => {
        const document = await clusterDocument(cluster.brokerUrl, cluster.name);
        return (
          document.nodes.find(({ address }) => address === master.address)?.repl.sync?.state ===
          state
        );
      },
      WAIT,
    );
  return { masterProxy: getProxy(cluster, master.proxy_address), proxy, server, waitFor };
}

it.each(['server', 'proxy'] as const)(
  'goes solo if the replica’s %s stalls',
  { timeout: 120_000 },
  async (part) => {
    const shard = await findShard();
    await using client = await RawClient.connect(shard.masterProxy.address);
    shard[part].pause();
    try {
      await shard.waitFor('out-of-sync');
      expect(await client.command('SET', 'key', part)).toMatchObject({ value: 'OK' });
    } finally {
      shard[part].resume();
    }
  },
);

it('can be failed over after its replication has stalled', { timeout: 120_000 }, async () => {
  const { masterProxy, proxy, server, waitFor } = await findShard();
  await using writer = await RawClient.connect(masterProxy.address);
  await writer.command('SET', 'key', 'acknowledged');
  // The replica stops reading from its master, but still replies to its proxy.
  await using replica = await RawClient.connect(server.address);
  await replica.command('CLIENT', 'PAUSE', '60000', 'WRITE');
  const held = writer.command('SET', 'other', '1').catch(() => null);
  await waitFor('lagging');

  await crashHost(masterProxy);
  expect(await held).toBeNull();
  await replica.command('CLIENT', 'UNPAUSE');
  await using reader = await RawClient.connect(proxy.address);
  await until(
    'the replica serves the key',
    async () => {
      const reply = await reader.command('GET', 'key');
      return reply.type === 'bulk' && String(reply.value) === 'acknowledged';
    },
    WAIT,
  );
});
