import {
  assignProxy,
  createCluster,
  listProxies,
  registerProxy,
  removeProxy,
  setUser,
} from '@undermoon/admin';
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

  for (const next of [null, 'other'])
    await expect(assignProxy({ ...options, cluster: next })).rejects.toThrow('default off');
  await expectClosed([spare], () => assignProxy({ ...options, cluster: null, force: true }));
  expect(await write(spare.standaloneAddress)).toBe('error');

  await assignProxy({ ...options, cluster: cluster.name });
  await expect.poll(() => write(spare.standaloneAddress), SOON).toBe('simple');
  await expectClosed(cluster.proxies, () => cluster.brokerClient.deleteCluster(cluster.name));
});

it('a spare writes across shards after a slot migration', async () => {
  await using cluster = await EmbeddedCluster.start({ spareProxies: 3 });
  await cluster.scale({ shards: 3 });
  const members = await cluster.getMembers();
  const spare = cluster.proxies.find((proxy) => !members.includes(proxy))!;
  await expect.poll(() => write(spare.standaloneAddress), SOON).toBe('simple');
  await using client = await RawClient.connect(spare.standaloneAddress);
  const pairs = Array.from({ length: 40 }, (_, i) => `key${i}`);
  expect(await client.command('MSET', ...pairs)).toMatchObject({ type: 'simple' });
});

it("a spare leaves a cluster with its own users, whose clients cannot log in to the spare's next one", async () => {
  await using cluster = await EmbeddedCluster.start({ spareProxies: 1 });
  const { address, standaloneAddress } = cluster.proxies[2]!;
  const own = { ...cluster.adminOptions, cluster: cluster.name };
  await setUser({ ...own, user: 'app', rules: ['on', '>secret', '~*', '+@all'] });
  await setUser({ ...own, user: 'default', rules: ['off'] });
  const logIn = async (): Promise<unknown> => {
    await using client = await RawClient.connect(standaloneAddress);
    return await client.command('AUTH', 'app', 'secret');
  };
  await expect.poll(logIn, SOON).toMatchObject({ value: 'OK' });

  const other = { ...own, cluster: 'other' };
  await assignProxy({ ...other, address });
  await createCluster({ ...other, shards: 1, replicas: 0 });
  expect(JSON.stringify(await logIn())).toContain('WRONGPASS');
});
