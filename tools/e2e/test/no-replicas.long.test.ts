// Maintenance of a cluster whose masters have no replicas. The tests share one cluster and run in order.
import {
  drainProxy,
  listProxies,
  removeProxy,
  undrainProxy,
  upgradeCluster,
  type UpgradeOptions,
} from '@undermoon/admin';
import { expect, it, vi } from 'vitest';
import { openIoredis } from '../src/ioredis-client.ts';
import { getProxy, startIdleCluster } from '../src/test-cluster.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const TEST_MS = 240_000;
const KEYS = ['a', 'b'];
const running = useCluster(() => startIdleCluster({ shards: 2, replicas: 0, spareProxies: 1 }));

/** The servers come back empty. */
async function restart(address: string): Promise<void> {
  const proxy = getProxy(running(), address);
  await Promise.all([proxy, ...proxy.redis].map((each) => each.restart()));
}

function upgrade(options: Partial<UpgradeOptions> = {}): Promise<readonly string[]> {
  const { adminOptions, name: cluster } = running();
  return upgradeCluster({ ...adminOptions, cluster, restart, timeoutMs: 60_000, ...options });
}

async function increment(): Promise<unknown[]> {
  const client = await openIoredis({ nodes: startNodes(running()), protocol: 2 });
  const counts = await Promise.all(KEYS.map((key) => client.send(key, ['INCR', key])));
  await client.close();
  return counts.map(Number);
}

async function listUnusedProxies(): Promise<string[]> {
  const proxies = await listProxies(running().adminOptions);
  return proxies
    .filter(({ cluster, freeServers }) => cluster === null || freeServers.length > 0)
    .map(({ address }) => address);
}

it(
  'moves each master to a free server for a drain or an upgrade',
  { timeout: TEST_MS },
  async () => {
    expect(await increment()).toEqual([1, 1]);
    const options = { ...running().adminOptions, address: running().proxies[0]!.address };
    const onMove = vi.fn<() => void>();
    await drainProxy({ ...options, onMove });
    expect(onMove).toHaveBeenCalledOnce();
    expect(await listUnusedProxies()).toEqual([options.address]);
    await undrainProxy(options);
    expect(await upgrade()).toHaveLength(3);
    expect(await increment()).toEqual([2, 2]);
  },
);

it(
  'says what would be down before it restarts a master that cannot move',
  { timeout: TEST_MS },
  async () => {
    const [address = ''] = await listUnusedProxies();
    await removeProxy({ ...running().adminOptions, address });
    const used = running().proxies.find((proxy) => proxy.address !== address)!.address;
    const drain = drainProxy({ ...running().adminOptions, address: used, waitMs: 2 * TEST_MS });
    await expect(drain).rejects.toMatchObject({ code: 'REFUSED' });
    const steps: string[] = [];
    const onProgress: UpgradeOptions['onProgress'] = ({ step }) => steps.push(step);
    await expect(upgrade({ onProgress })).rejects.toThrow(
      /would take down shard \d on \S+, shard \d on /,
    );
    expect(steps).toEqual([]);
    expect(await upgrade({ onProgress, allowDowntime: true })).toHaveLength(2);
    expect(steps).toEqual(['downtime', 'downtime', 'restart', 'sync', 'restart', 'sync']);
    expect(await increment()).toEqual([1, 1]);
  },
);
