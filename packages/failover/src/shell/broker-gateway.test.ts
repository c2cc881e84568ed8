import { createBrokerClient } from '@undermoon/broker-api/client';
import type { ProxyMeta } from '@undermoon/cluster-meta';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { ContractBroker } from '../../test/contract-broker.ts';
import { address, clusterName, epoch, migrationTask, stable } from '../../test/fixtures.ts';
import { BrokerGateway } from './broker-gateway.ts';

const A = address('10.0.0.1:6001');
const B = address('10.0.0.2:6001');
const FREE = address('10.0.0.9:6001');
const TASK = migrationTask(
  'demo',
  {
    epoch: epoch(3),
    srcProxyAddress: A,
    srcNodeAddress: address('10.0.0.1:7001'),
    dstProxyAddress: B,
    dstNodeAddress: address('10.0.0.2:7001'),
  },
  [0, 99],
);

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).toReversed()) await cleanup();
});

async function setUp(
  timeoutMs = 30_000,
): Promise<{ readonly http: ContractBroker; readonly broker: BrokerGateway }> {
  const http = await new ContractBroker().listen();
  const client = createBrokerClient({ brokers: [http.address], timeoutMs });
  cleanups.push(
    () => http.close(),
    () => client.close(),
  );
  for (const proxy of [A, B, FREE]) http.model.register(proxy);
  const parts = [[stable(0, 8191)], [stable(8192, 16_383)]] as const;
  http.model.createCluster('demo', [{ proxies: [A, B], position: 'normal', parts }]);
  return { http, broker: new BrokerGateway(client, () => 'tester') };
}

const ASK_ALL = { knownEpoch: null, isBrief: false, withFailures: true, withVersion: true };

/** Returns the requests with which a proxy is registered again, if the broker has this document for it. */
async function listRegistrations(document: ProxyMeta | null): Promise<unknown[]> {
  const client = createBrokerClient({ brokers: ['127.0.0.1:1'] });
  cleanups.push(() => client.close());
  vi.spyOn(client, 'proxy').mockResolvedValue(document);
  const addProxy = vi.spyOn(client, 'addProxy').mockResolvedValue();
  await new BrokerGateway(client, () => 'tester').register(A);
  return addProxy.mock.calls.flat();
}

describe('register', () => {
  test.each([1, 2, 4])('keeps all %i servers and the replica address', async (length) => {
    const nodes = Array.from({ length }, (_, index) => address(`10.0.0.1:${7001 + index}`));
    const replicaAddress = address('10.0.0.1:6005');
    const document: ProxyMeta = {
      address: A,
      replicaAddress,
      clusterName: null,
      epoch: epoch(1),
      peers: [],
      replicas: null,
      clusterConfig: null,
      nodes: nodes.map((node) => ({
        address: node,
        proxyAddress: A,
        role: 'master',
        slots: [],
        peers: [],
      })),
    };
    expect(await listRegistrations(document)).toEqual([{ proxyAddress: A, nodes, replicaAddress }]);
  });

  test('does not bring back a proxy that has been removed', async () => {
    expect(await listRegistrations(null)).toEqual([]);
  });
});

describe('inventory', () => {
  test('returns the epoch, all address pages, and the failed and reported proxies', async () => {
    const { http, broker } = await setUp();
    for (let index = 0; index < 230; index++) http.model.register(address(`10.1.${index}.1:1`));
    http.model.failed.add(B);
    http.model.report(A, 'somebody');
    const inventory = await broker.inventory(ASK_ALL);
    expect(inventory).toMatchObject({ epoch: http.model.epoch, failed: [B], failures: [A] });
    expect(inventory.addresses).toHaveLength(233);
    expect(http.requests[0]).toBe('GET /epoch');
  });

  test('recognizes a broker of undermoon 0.6.2, but not in an outage', async () => {
    const { http, broker } = await setUp();
    expect(await broker.inventory(ASK_ALL)).toMatchObject({ isLegacy: true });
    http.model.isLegacy = false;
    expect(await broker.inventory(ASK_ALL)).toMatchObject({ isLegacy: false });
    http.fault = (_, path) => (path === '/failovers' ? 'error' : null);
    await expect(broker.inventory(ASK_ALL)).rejects.toMatchObject({ code: 'EXTERNAL' });
  });

  test('skips the addresses if the epoch is unchanged, and the failures if not requested', async () => {
    const { http, broker } = await setUp();
    const inventory = await broker.inventory({
      knownEpoch: epoch(http.model.epoch),
      withFailures: false,
      isBrief: false,
      withVersion: false,
    });
    expect(inventory).toMatchObject({ addresses: null, failures: null });
    expect(http.requests.toSorted()).toEqual(['GET /epoch', 'GET /proxies/failed/addresses']);
  });

  test.each([
    ['error', 'EXTERNAL'],
    ['not-json', 'BAD_RESPONSE'],
    ['hang', 'BROKER_TIMEOUT'],
    ['cut', 'BROKER_UNREACHABLE'],
  ] as const)('fails entirely if one page fails (%s)', async (fault, code) => {
    const { http, broker } = await setUp(fault === 'hang' ? 300 : undefined);
    http.fault = (_, path) => (path === '/proxies/addresses' ? fault : null);
    await expect(broker.inventory(ASK_ALL)).rejects.toMatchObject({ code });
  });
});

describe('documents', () => {
  test('of all clusters, and of free proxies', async () => {
    const { http, broker } = await setUp();
    const listing = await broker.documents();
    expect(listing).toMatchObject({ names: ['demo'], unread: [] });
    expect(listing.clusters).toEqual([http.model.cluster(clusterName('demo'))]);
    const free = await broker.freeDocuments([FREE, A]);
    expect(new Set(free.documents)).toEqual(
      new Set([http.model.document(FREE), http.model.document(A)]),
    );
    expect(free.unread).toEqual([]);
  });

  test.each(['error', 'not-json', 'garbage'] as const)(
    'omits and lists a document that cannot be read (%s)',
    async (fault) => {
      const { http, broker } = await setUp();
      http.fault = (_, path) => (path.includes('/meta/') ? fault : null);
      const listing = await broker.documents();
      const isKnownAsAbsent = fault === 'garbage';
      // The garbage body has no cluster field, so it looks like a missing cluster.
      expect(listing.unread).toEqual(isKnownAsAbsent ? [] : ['demo']);
      expect(listing.clusters).toEqual([]);
      expect((await broker.freeDocuments([FREE])).unread).toEqual([FREE]);
    },
  );

  test('fails entirely if the broker stops responding', async () => {
    const { http, broker } = await setUp(200);
    http.fault = (_, path) => (path.includes('/meta/') ? 'hang' : null);
    await expect(broker.documents()).rejects.toMatchObject({ code: 'BROKER_TIMEOUT' });
    await expect(broker.freeDocuments([FREE])).rejects.toMatchObject({ code: 'BROKER_TIMEOUT' });
  });

  test('an unknown proxy has no document', async () => {
    const { broker } = await setUp();
    const unknown = await broker.freeDocuments([address('10.9.9.9:1')]);
    expect(unknown).toEqual({ documents: [], unread: [] });
  });
});

describe('writes', () => {
  test('a report carries the reporter', async () => {
    const { http, broker } = await setUp();
    await broker.report(A);
    expect([...(http.model.reports.get(A) ?? [])]).toEqual(['tester']);
    expect(await broker.failures()).toEqual([A]);
  });

  test('withdraws a report, or lets it expire if the broker does not support that', async () => {
    const { http, broker } = await setUp();
    await broker.report(A);
    await broker.withdrawReport(A);
    expect(await broker.failures()).toEqual([A]);
    http.offersWithdrawal = true;
    http.fault = () => 'error';
    await expect(broker.withdrawReport(A)).rejects.toMatchObject({ code: 'EXTERNAL' });
    http.fault = () => null;
    await broker.withdrawReport(A);
    expect(await broker.failures()).toEqual([]);
  });

  test("a failover succeeds or fails with the broker's code", async () => {
    const { http, broker } = await setUp();
    const outage = { downForMs: 1000, forReplacement: false };
    await broker.failover(A, null, outage);
    expect(http.model.clusterOfProxy(FREE)).toBe('demo');
    await expect(broker.failover(B, null, outage)).rejects.toMatchObject({
      code: 'NO_AVAILABLE_RESOURCE',
    });
  });

  test('a commit sends the task and succeeds if it was already committed', async () => {
    const { http, broker } = await setUp();
    await broker.commit(TASK);
    expect(http.commits[0]).toMatchObject({
      cluster_name: 'demo',
      slot_range: { range_list: [[0, 99]], tag: { Migrating: { epoch: 3 } } },
    });
    http.commitStatus = 404;
    await broker.commit(TASK);
    http.commitStatus = 409;
    await expect(broker.commit(TASK)).rejects.toMatchObject({ status: 409 });
  });
});
