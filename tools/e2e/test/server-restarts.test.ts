// What becomes of keys when Redis servers without persistence are started again, and the way of docs/operations/upgrades.md
// to do that without losing any.
import { slotTags, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { askBroker, clusterDocument } from '../src/broker-http.ts';
import { servingAddresses, untilCopiesAreSure, untilHealthy } from '../src/cluster-state.ts';
import { askText } from '../src/node-facts.ts';
import { getProxy, registerAgain, restartServers, startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const HEALTHY_MS = 30_000;
const running = useCluster(() => startTestCluster({ spareProxies: 0 }));

async function post(path: string, method = 'POST'): Promise<string> {
  const { status, json } = await askBroker(running().brokerUrl, method, path);
  const { error = '' } = (json ?? {}) as { readonly error?: string };
  return `${status} ${error}`.trim();
}

async function failedProxies(): Promise<string> {
  return (await askBroker(running().brokerUrl, 'GET', '/proxies/failed/addresses')).text;
}

/** A key that the proxy serves. */
async function keyAt(proxy: string): Promise<string> {
  const { nodes } = await clusterDocument(running().brokerUrl, 'demo');
  const node = nodes.find((one) => one.proxy_address === proxy && one.slots.length > 0);
  return `{${slotTags()[node?.slots[0]?.range_list[0]?.[0] ?? 0]}}key`;
}

/** What docs/operations/upgrades.md tells to do: drains the proxy, starts its servers again without data, and uses it again. */
async function restartDrained(address: string): Promise<void> {
  const cluster = running();
  await until('its replicas have all of its keys', () => areReplicasComplete(address), {
    timeoutMs: HEALTHY_MS,
  });
  const drain = async (): Promise<boolean> =>
    (await post(`/proxies/drain/${address}`, 'PUT')) === '200';
  await until('its partner has everything', drain, { timeoutMs: HEALTHY_MS });
  const [other, ...more] = servingAddresses(await untilHealthy(cluster, HEALTHY_MS));
  expect(more).toEqual([]);
  expect(other).not.toBe(address);
  await restartServers(getProxy(cluster, address));
  await untilHealthy(cluster, HEALTHY_MS);
  expect(await post(`/proxies/drain/${address}`, 'DELETE')).toBe('200');
  const balance = async (): Promise<boolean> =>
    (await post('/clusters/balance/demo', 'PUT')) === '200';
  await until('the roles are balanced', balance, { timeoutMs: HEALTHY_MS });
  expect(servingAddresses(await untilHealthy(cluster, HEALTHY_MS))).toHaveLength(2);
}

it(
  'servers of a drained proxy can be started again empty, and no key is lost',
  { timeout: 120_000 },
  async () => {
    const serving = servingAddresses(await clusterDocument(running().brokerUrl, 'demo'));
    expect(serving).toHaveLength(2);
    const keys = new Map<string, string>();
    for (const address of serving) keys.set(address, await keyAt(address));
    for (const [address, key] of keys) expect(await askText(address, 'SET', key, 'v')).toBe('OK');
    for (const address of serving) await restartDrained(address);
    for (const [address, key] of keys) expect(await askText(address, 'GET', key)).toBe('v');
  },
);

it(
  'a failed proxy that is registered as soon as it answers again is not failed once more',
  { timeout: 120_000 },
  async () => {
    const cluster = running();
    const [address = '', other = ''] = servingAddresses(
      await clusterDocument(cluster.brokerUrl, 'demo'),
    );
    const proxy = getProxy(cluster, address);
    await untilCopiesAreSure(cluster, HEALTHY_MS);
    await proxy.kill();
    await until('it is failed over', async () => (await failedProxies()).includes(address), {
      timeoutMs: HEALTHY_MS,
    });
    const failedAt = performance.now();
    // Coordinators repeat a report after five seconds: they would now, if they still held it for dead.
    await until('a report is due again', () => performance.now() > failedAt + 6000, {
      timeoutMs: 10_000,
    });
    await proxy.start();
    expect(await registerAgain(cluster, proxy)).toBe(409);
    const states = new Set<string>();
    const registeredAt = performance.now();
    await until(
      'coordinators have looked at it several times',
      async () => {
        states.add(await failedProxies());
        return performance.now() > registeredAt + 3000;
      },
      { timeoutMs: 10_000, intervalMs: 20 },
    );
    expect([...states]).toEqual(['{"addresses":[]}']);
    expect(servingAddresses(await untilHealthy(cluster, HEALTHY_MS))).toEqual([other]);
    expect(await post('/clusters/balance/demo', 'PUT')).toBe('200');
    await untilHealthy(cluster, HEALTHY_MS);
  },
);

it(
  'a master that is started again without persistence gives way to its replica, which has its keys',
  { timeout: 120_000 },
  async () => {
    const cluster = running();
    const [address = ''] = servingAddresses(await clusterDocument(cluster.brokerUrl, 'demo'));
    const key = await keyAt(address);
    expect(await askText(address, 'SET', key, 'copied')).toBe('OK');
    // Its servers have a file from a full copy then, with less than there will be.
    await restartDrained(address);
    expect(await askText(address, 'SET', key, 'later')).toBe('OK');
    expect(await askText(address, 'SET', `${key}2`, 'later')).toBe('OK');
    await until('its replicas have all of its keys', () => areReplicasComplete(address), {
      timeoutMs: HEALTHY_MS,
    });
    await untilCopiesAreSure(cluster, HEALTHY_MS);
    await restartServers(getProxy(cluster, address));
    const other = cluster.proxies.find((proxy) => proxy.address !== address)!.address;
    await until('the other proxy serves its keys', () => askText(other, 'GET', key), {
      timeoutMs: HEALTHY_MS,
    });
    expect(await askText(other, 'GET', key)).toBe('later');
    expect(await askText(other, 'GET', `${key}2`)).toBe('later');
  },
);

/** Replication is asynchronous: what a master has not passed on when it gives its role up is lost. */
async function areReplicasComplete(proxy: string): Promise<boolean> {
  const { nodes } = await clusterDocument(running().brokerUrl, 'demo');
  const masters = nodes.filter((node) => node.proxy_address === proxy && node.slots.length > 0);
  for (const master of masters) {
    const replica = master.repl.peers[0]?.node_address ?? '';
    if ((await keyCount(replica)) < (await keyCount(master.address))) return false;
  }
  return true;
}

async function keyCount(server: string): Promise<number> {
  return Number(await askText(server, 'DBSIZE'));
}
