import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import {
  createBrokerClient,
  type BrokerClient,
  type MassFailure,
} from '@undermoon/broker-api/client';
import { MIGRATION_TASK_CODEC, readJson } from '@undermoon/cluster-meta';
import { afterEach, describe, expect, test } from 'vitest';
import { addProxies, startBroker } from './http-fixture.ts';
import { address, clusterName, DEMO, epoch, EXPANDING_DUMP, proxyAt } from './store-fixture.ts';

const clients: BrokerClient[] = [];
const listeners: Server[] = [];
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
  for (const listener of listeners.splice(0)) listener.close();
});

function createClient(brokers: readonly string[], timeoutMs = 5000): BrokerClient {
  const client = createBrokerClient({ brokers, timeoutMs });
  clients.push(client);
  return client;
}

let unansweredRequests = 0;

/** Returns an address that accepts connections but never responds. */
async function unresponsiveAddress(): Promise<string> {
  unansweredRequests = 0;
  const listener = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', () => unansweredRequests++);
  });
  listeners.push(listener);
  return listenerAddress(listener);
}

/** Returns an address that refuses connections. */
async function deadAddress(): Promise<string> {
  const listener = createServer();
  const at = await listenerAddress(listener);
  listener.close();
  await once(listener, 'close');
  return at;
}

async function listenerAddress(listener: Server): Promise<string> {
  listener.listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const bound = listener.address();
  assert(bound !== null && typeof bound === 'object');
  return `127.0.0.1:${bound.port}`;
}

describe('client requests', () => {
  test('all succeed against a real broker', async () => {
    const { client } = await startBroker();
    expect(await client.version()).toBe('0.6.2');
    expect(await client.health()).toBe(true);
    await addProxies(client, 3);
    expect(await client.proxyAddresses()).toEqual([proxyAt(1), proxyAt(2), proxyAt(3)]);
    await client.createCluster(DEMO, { nodeNumber: 4 });
    expect(await client.clusterNames()).toEqual([DEMO]);
    expect(await client.clusterInfo(DEMO)).toMatchObject({ nodeNumber: 4, isMigrating: false });
    expect(await client.cluster(clusterName('nope'))).toBeNull();
    expect((await client.cluster(DEMO))?.nodes.length).toBe(4);
    expect((await client.proxy(proxyAt(3)))?.clusterName).toBeNull();
    expect(await client.proxy(proxyAt(9))).toBeNull();
    await client.changeClusterConfig(DEMO, { migration_scan_count: 99 });
    for (const changes of [[['durability', 'async']], new Map(), { backup_archive_id: undefined }])
      await expect(client.changeClusterConfig(DEMO, changes as never)).rejects.toMatchObject({
        code: 'INVALID_OPTION',
      });
    expect((await client.proxy(proxyAt(1)))?.clusterConfig?.migration.scanCount).toBe(99);
    await client.reportFailure(proxyAt(1), 'coordinator/one two%');
    expect(await client.failures()).toEqual([proxyAt(1)]);
    await client.withdrawReport(proxyAt(1), 'coordinator/one two%');
    expect(await client.failures()).toEqual([]);
    expect((await client.failover(proxyAt(1)))?.address).toBe(proxyAt(3));
    expect(await client.failover(proxyAt(1))).toBeNull();
    expect(await client.failedProxies()).toEqual([proxyAt(1)]);
    await client.balanceCluster(DEMO);
    await client.drainProxy(proxyAt(2));
    expect(await client.drainedProxies()).toEqual([proxyAt(2)]);
    await client.undrainProxy(proxyAt(2));
    expect(await client.drainedProxies()).toEqual([]);
    await client.deleteCluster(DEMO);
    await client.removeProxy(proxyAt(2));
    await client.setEpoch(epoch(70));
    expect(await client.epoch()).toBe(70);
    await client.setConfig({ replicaAddresses: [address('a:1')] });
    expect(await client.config()).toEqual({ replicaAddresses: ['a:1'] });
    await client.restoreMetadata({ ...EXPANDING_DUMP, global_epoch: 71 });
    expect(await client.metadata()).toEqual({ ...EXPANDING_DUMP, global_epoch: 71 });
    const meta = (await client.cluster(DEMO))?.nodes[0]?.slots[1];
    assert(meta !== undefined);
    await client.commitMigration({ clusterName: DEMO, slots: meta });
    await expect(client.commitMigration({ clusterName: DEMO, slots: meta })).rejects.toMatchObject({
      code: 'MIGRATION_TASK_NOT_FOUND',
      status: 404,
    });
  });

  test('announce a mass failure until it is over', async () => {
    const { client, broker } = await startBroker();
    let massFailure: MassFailure | null = { failing: 5, targets: 6 };
    const reporter = createBrokerClient({
      brokers: [broker.address],
      reporterId: () => 'c1',
      massFailure: () => massFailure,
    });
    clients.push(reporter);
    await reporter.epoch();
    const doubtful = [{ reporter: 'c1', failing: 5, targets: 6 }];
    expect(await client.failovers()).toEqual({
      blocked: [],
      massFailures: doubtful,
      differences: [],
    });
    massFailure = null;
    await reporter.epoch();
    expect(await client.failovers()).toEqual({ blocked: [], massFailures: [], differences: [] });
  });

  test('preserve the reporter ID', async () => {
    const { client, broker } = await startBroker();
    await addProxies(client, 1);
    for (const id of ['a:1', 'ä/ö?#', '100%', 'x y']) await client.reportFailure(proxyAt(1), id);
    expect([...(broker.state().failures.get(proxyAt(1))?.reports.keys() ?? [])]).toEqual([
      'a:1',
      'ä/ö?#',
      '100%',
      'x y',
    ]);
  });

  test("reject with the broker's code, field and status", async () => {
    const { client, broker } = await startBroker();
    const nodes = [address('a:1'), address('a:2')] as const;
    await expect(client.addProxy({ proxyAddress: 'nonsense', nodes })).rejects.toMatchObject({
      name: 'BrokerClientError',
      code: 'INVALID_PROXY_ADDRESS',
      field: 'proxy_address',
      status: 400,
      broker: broker.address,
    });
    await expect(client.changeClusterConfig(DEMO, {})).rejects.toMatchObject({
      code: 'CLUSTER_NOT_FOUND',
      field: null,
    });
    await expect(client.failover(address('[::1]:5'))).rejects.toMatchObject({
      code: 'PROXY_NOT_FOUND',
    });
  });

  test('return the same result without compression', async () => {
    const { broker, client } = await startBroker();
    await client.restoreMetadata(EXPANDING_DUMP);
    const plain = createBrokerClient({ brokers: [broker.address], acceptGzip: false });
    clients.push(plain);
    expect(await plain.cluster(DEMO)).toEqual(await client.cluster(DEMO));
  });

  test('fetch listings of exactly one page and of several pages', async () => {
    const { client } = await startBroker();
    await addProxies(client, 100);
    expect((await client.proxyAddresses()).length).toBe(100);
    await client.addProxy({ proxyAddress: 'z:1', nodes: [address('z:2'), address('z:3')] });
    expect((await client.proxyAddresses()).length).toBe(101);
  });
});

describe('several brokers', () => {
  test('fails over to the next broker and stays with it', async () => {
    const dead = await deadAddress();
    const first = await startBroker();
    const second = await startBroker();
    const client = createClient([dead, first.broker.address, second.broker.address]);
    await addProxies(client, 3);
    expect(first.broker.state().proxies.size).toBe(3);
    expect(second.broker.state().proxies.size).toBe(0);
    await first.broker.close({ drainTimeoutMs: 0 });
    expect(await client.proxyAddresses()).toEqual([]);
    await addProxies(client, 1);
    expect(second.broker.state().proxies.size).toBe(1);
  });

  test('fails over from a broker that hangs', async () => {
    const silent = await unresponsiveAddress();
    const { broker } = await startBroker();
    const client = createClient([silent, broker.address], 150);
    for (let i = 0; i < 3; i++) expect(await client.epoch()).toBe(0);
    expect(unansweredRequests).toBe(1);
  });

  test('does not retry a mutation that may have arrived', async () => {
    const silent = await unresponsiveAddress();
    const { broker } = await startBroker();
    const client = createClient([silent, broker.address], 150);
    const nodes = [address('a:1'), address('a:2')] as const;
    await expect(client.addProxy({ proxyAddress: 'a:3', nodes })).rejects.toMatchObject({
      code: 'BROKER_TIMEOUT',
    });
    expect(broker.state().proxies.size).toBe(0);
    await client.addProxy({ proxyAddress: 'a:3', nodes });
    expect(broker.state().proxies.size).toBe(1);
  });

  test('reports that no broker is reachable or configured', async () => {
    const client = createClient([await deadAddress(), await deadAddress()]);
    await expect(client.epoch()).rejects.toMatchObject({
      code: 'BROKER_UNREACHABLE',
      status: null,
    });
    expect(await client.health()).toBe(false);
    client.setBrokers([]);
    await expect(client.epoch()).rejects.toMatchObject({ code: 'BROKER_UNREACHABLE' });
  });

  test('applies a new broker list immediately', async () => {
    const { broker } = await startBroker();
    const client = createClient([]);
    client.setBrokers([broker.address]);
    expect(client.brokers).toEqual([broker.address]);
    expect(await client.epoch()).toBe(0);
    expect(() => client.setBrokers(['nonsense'])).toThrow(/^brokers: expected/);
    expect(await client.epoch()).toBe(0);
  });

  test('sends no requests after it is closed', async () => {
    const { broker } = await startBroker();
    const client = createClient([broker.address]);
    await client.epoch();
    await client.close();
    await client.close();
    await expect(client.epoch()).rejects.toMatchObject({ code: 'BROKER_UNREACHABLE' });
  });
});

test('commits a task in the format that proxies report', async () => {
  const { client } = await startBroker();
  await client.restoreMetadata(EXPANDING_DUMP);
  const json = (await client.cluster(DEMO))?.nodes[2]?.slots[0];
  expect(json?.tag.kind).toBe('none');
  const parsed = readJson(MIGRATION_TASK_CODEC, {
    cluster_name: 'demo',
    slot_range: {
      range_list: [[4096, 8191]],
      tag: {
        Importing: {
          epoch: 7,
          src_proxy_address: 'x:1',
          src_node_address: 'x:2',
          dst_proxy_address: 'x:3',
          dst_node_address: 'x:4',
        },
      },
    },
  });
  assert(parsed.ok);
  await client.commitMigration(parsed.value);
  expect(await client.epoch()).toBe(8);
});
