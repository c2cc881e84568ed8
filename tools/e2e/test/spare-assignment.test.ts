import { assignProxy, listProxies, registerProxy, removeProxy } from '@undermoon/admin';
import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { RawClient } from '@undermoon/testkit';
import { expect, it } from 'vitest';

const SOON = { timeout: 20_000, interval: 20 };
const PORTS = [
  'address',
  'standaloneAddress',
  'readerAddress',
  'replicaAddress',
  'sentinelAddress',
] as const;

async function write(address: string): Promise<string> {
  await using client = await RawClient.connect(address);
  return (await client.command('SET', 'key', 'value')).type;
}

/** Connects to every client port, and waits until `action` has closed all of those connections. */
async function expectClosed(
  proxies: readonly Record<(typeof PORTS)[number], string>[],
  action: () => Promise<unknown>,
): Promise<void> {
  const open = new Set(proxies.flatMap((proxy) => PORTS.map((port) => proxy[port])));
  for (const address of open) {
    const client = await RawClient.connect(address);
    await client.command('PING');
    void client.closed.then(() => open.delete(address));
  }
  await action();
  await expect.poll(() => [...open], SOON).toEqual([]);
}

it('a spare serves its cluster until it is released or the cluster is deleted', async () => {
  await using cluster = await EmbeddedCluster.start({ spareProxies: 1 });
  const spare = cluster.proxies[2]!;
  const options = { ...cluster.adminOptions, address: spare.address };
  await expect.poll(() => write(spare.standaloneAddress), SOON).toBe('simple');

  await removeProxy(options);
  const redis = spare.redis.map(({ address }) => address);
  await registerProxy({ ...options, redis, skipCheck: true });
  await registerProxy({ ...options, cluster: 'other' });
  expect(await listProxies(cluster.adminOptions)).toContainEqual(
    expect.objectContaining({ address: spare.address, assignedTo: cluster.name }),
  );

  await expectClosed([spare], () => assignProxy({ ...options, cluster: null }));
  expect(await write(spare.standaloneAddress)).toBe('error');

  await assignProxy({ ...options, cluster: cluster.name });
  await expect.poll(() => write(spare.standaloneAddress), SOON).toBe('simple');
  await expectClosed(cluster.proxies, () => cluster.brokerClient.deleteCluster(cluster.name));
});
