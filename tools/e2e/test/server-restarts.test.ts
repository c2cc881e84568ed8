// Restarts of Redis servers without persistence, including the lossless procedure in docs/operations/upgrades.md.
import { slotTags, until } from '@undermoon/testkit';
import { expect, it } from 'vitest';
import { requestBroker, clusterDocument, findMaster } from '../src/broker-http.ts';
import { withClient } from '../src/chaos/contents.ts';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { getKeySlot } from '../src/databases.ts';
import { queryText } from '../src/query-node.ts';
import { getProxy, registerAgain, restartServers, startTestCluster } from '../src/test-cluster.ts';
import { useCluster } from './use-cluster.ts';

const HEALTHY_MS = 30_000;
const running = useCluster(() => startTestCluster({ spareProxies: 0, coordinators: 2 }));

async function post(path: string, method = 'POST'): Promise<string> {
  const { status, json } = await requestBroker(running().brokerUrl, method, path);
  const { error = '' } = (json ?? {}) as { readonly error?: string };
  return `${status} ${error}`.trim();
}

async function failedProxies(): Promise<string> {
  return (await requestBroker(running().brokerUrl, 'GET', '/proxies/failed/addresses')).text;
}

/** Returns a key that the proxy serves. */
async function keyAt(proxy: string): Promise<string> {
  const { nodes } = await clusterDocument(running().brokerUrl, 'demo');
  const node = nodes.find((one) => one.proxy_address === proxy && one.slots.length > 0);
  return `{${slotTags()[node?.slots[0]?.range_list[0]?.[0] ?? 0]}}key`;
}

/** Follows docs/operations/upgrades.md: drains the proxy, restarts its servers empty and returns it to service. */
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

// This test is first, so that no other database has data.
it(
  'a master that restarts empty does not wipe a replica whose only keys are in database 1',
  { timeout: 120_000 },
  async () => {
    const cluster = running();
    const master = findMaster(await untilHealthy(cluster, HEALTHY_MS), getKeySlot(1, 'job'));
    const [replica] = master?.repl.peers ?? [];
    const url = `redis://${getProxy(cluster, replica?.proxy_address).standaloneAddress}/1`;
    const read = (from = url): Promise<string | null> =>
      withClient(from, (client) => client.get('job'));
    await withClient(url, (client) => client.set('job', 'only'));
    await until('the replica has the key', () => read(`redis://${replica?.node_address}/1`), {
      timeoutMs: HEALTHY_MS,
    });
    await cluster.processes.find(({ address }) => address === master?.address)?.restart();
    const balance = async (): Promise<boolean> => {
      const current = findMaster(await untilHealthy(cluster, HEALTHY_MS), getKeySlot(1, 'job'));
      return (
        current?.address !== master?.address &&
        (await post('/clusters/balance/demo', 'PUT')) === '200'
      );
    };
    await until('the replica is promoted, and hands the slots back', balance, {
      timeoutMs: HEALTHY_MS,
    });
    await untilHealthy(cluster, HEALTHY_MS);
    expect(await read()).toBe('only');
  },
);

it(
  'restarting the servers of a drained proxy empty loses no key',
  { timeout: 120_000 },
  async () => {
    const serving = servingAddresses(await clusterDocument(running().brokerUrl, 'demo'));
    expect(serving).toHaveLength(2);
    const keys = new Map<string, string>();
    for (const address of serving) keys.set(address, await keyAt(address));
    for (const [address, key] of keys) expect(await queryText(address, 'SET', key, 'v')).toBe('OK');
    for (const address of serving) await restartDrained(address);
    for (const [address, key] of keys) expect(await queryText(address, 'GET', key)).toBe('v');
  },
);

it(
  'a failed proxy that is registered as soon as it responds is not failed over again',
  { timeout: 120_000 },
  async () => {
    const cluster = running();
    const [address = '', other = ''] = servingAddresses(
      await clusterDocument(cluster.brokerUrl, 'demo'),
    );
    const proxy = getProxy(cluster, address);
    await untilHealthy(cluster, HEALTHY_MS);
    await proxy.kill();
    await until('it is failed over', async () => (await failedProxies()).includes(address), {
      timeoutMs: HEALTHY_MS,
    });
    const failedAt = performance.now();
    // Coordinators repeat a report after five ticks (1.25 s), so a stale one would have been sent by now.
    await until('a report is due again', () => performance.now() > failedAt + 2000, {
      timeoutMs: HEALTHY_MS,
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
      { timeoutMs: HEALTHY_MS, intervalMs: 20 },
    );
    expect([...states]).toEqual(['{"addresses":[]}']);
    expect(servingAddresses(await untilHealthy(cluster, HEALTHY_MS))).toEqual([other]);
    await expect.poll(() => post('/clusters/balance/demo', 'PUT')).toBe('200');
    await untilHealthy(cluster, HEALTHY_MS);
  },
);

it(
  'a master without persistence that restarts is failed over to its replica, which has its keys',
  { timeout: 120_000 },
  async () => {
    const cluster = running();
    const [address = ''] = servingAddresses(await clusterDocument(cluster.brokerUrl, 'demo'));
    const key = await keyAt(address);
    expect(await queryText(address, 'SET', key, 'copied')).toBe('OK');
    // This leaves its servers with an RDB file from a full sync, which lacks the keys written later.
    await restartDrained(address);
    expect(await queryText(address, 'SET', key, 'later')).toBe('OK');
    expect(await queryText(address, 'SET', `${key}2`, 'later')).toBe('OK');
    await until('its replicas have all of its keys', () => areReplicasComplete(address), {
      timeoutMs: HEALTHY_MS,
    });
    await untilHealthy(cluster, HEALTHY_MS);
    await restartServers(getProxy(cluster, address));
    const other = cluster.proxies.find((proxy) => proxy.address !== address)!.address;
    await until('the other proxy serves its keys', () => queryText(other, 'GET', key), {
      timeoutMs: HEALTHY_MS,
    });
    expect(await queryText(other, 'GET', key)).toBe('later');
    expect(await queryText(other, 'GET', `${key}2`)).toBe('later');
  },
);

/** Replication is asynchronous, so writes that a master has not replicated when it is demoted are lost. */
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
  return Number(await queryText(server, 'DBSIZE'));
}
