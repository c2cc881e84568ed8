import { findMisfit, type NodeAddress } from '@undermoon/cluster-meta';
import { systemClock } from '@undermoon/runtime/node';
import { expect, test } from 'vitest';
import type { ServerProfile } from '../src/core.ts';
import { SpareSurvey } from '../src/surveys/spare-survey.ts';
import { addProxies, startBroker, type RunningBroker } from './http-fixture.ts';
import {
  addProxyCommand,
  address,
  buildStatuses,
  buildSyncRequest,
  clusterName,
  DEMO,
  proxyAt,
  storeWithCluster,
  CheckedStore,
  listDemoShards,
} from './store-fixture.ts';

function createServers(release: string, fields: Partial<ServerProfile> = {}): ServerProfile[] {
  const [engine = '', version = ''] = release.split(' ');
  const server = { engine, version, usedBytes: 100, maxBytes: 0, systemBytes: 1000, ...fields };
  return [server, server];
}

test.each([
  ['redis 7.2.1', 'redis 7.2.9', true],
  ['redis 8.10.0', 'redis 8.8.0', true],
  ['redis 7.0.15', 'redis 7.2.0', false],
  ['valkey 9.1.0', 'redis 7.2.0', true],
  ['valkey 9.1.0', 'redis 7.4.0', false],
  ['redis 8.8.0', 'valkey 8.1.0', false],
  ['redis 8.8.0', 'kvrocks 2.9.0', false],
])('%s can replicate %s: %s', (replica, master, fits) => {
  expect(findMisfit(createServers(replica), createServers(master), false) === null).toBe(fits);
});

test.each([
  [{ maxBytes: 99 }, {}, false, false],
  [{ maxBytes: 99 }, {}, true, true],
  [{ systemBytes: 99 }, {}, true, false],
  [{ maxBytes: 99 }, { maxBytes: 99 }, false, true],
])('%o holds the data of %o, with a cluster setting %s: %s', (own, other, isSet, fits) => {
  const misfit = findMisfit(
    createServers('redis 7.0', own),
    createServers('redis 7.0', other),
    isSet,
  );
  expect(misfit === null).toBe(fits);
});

/** Starts a broker whose proxy `n` runs `releases[n - 1]`. `null` is a proxy that has not reported its servers. */
function start(releases: readonly (string | null)[]): Promise<RunningBroker> {
  return startBroker({
    proxyGateway: {
      fetchServers: async (proxy) => {
        const release = releases.find((_, index) => proxyAt(index + 1) === proxy);
        return release ? createServers(release) : null;
      },
    },
  });
}

function listMembers({ broker }: RunningBroker): NodeAddress[][] {
  const firstShards = listDemoShards(broker.state()).filter((_, index) => index % 2 === 0);
  return firstShards.map(({ servers }) => servers.map(({ proxy }) => proxy).toSorted());
}

test('a failover passes over a spare that cannot load the data', async () => {
  const running = await start(['valkey 9.1.0', 'valkey 9.1.0', 'redis 7.0.15', 'valkey 9.1.0']);
  const { client } = running;
  await addProxies(client, 4);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  await client.failover(proxyAt(1), { isForced: true });
  expect(listMembers(running)).toEqual([[proxyAt(2), proxyAt(4)]]);
});

test.each([
  ['replicated', 4],
  ['async', 3],
] as const)(
  'with %s, a failover takes spare %i if spare 3 lacks WAIT',
  async (durability, spare) => {
    const running = await startBroker({
      proxyGateway: {
        fetchServers: async () => createServers('valkey 9.1.0'),
        checkAcks: async (proxy) => (proxy === proxyAt(3) ? 'it lacks WAIT' : null),
      },
    });
    const { client } = running;
    await addProxies(client, 4);
    await client.createCluster(DEMO, { nodeNumber: 4, durability });
    await client.failover(proxyAt(1), { isForced: true });
    expect(listMembers(running)).toEqual([[proxyAt(2), proxyAt(spare)]]);
  },
);

test('a pending replacement waits until a spare is known to fit', async () => {
  const releases = ['redis 8.8.0', 'redis 8.8.0', 'redis 7.0.15', null];
  const running = await start(releases);
  const { client } = running;
  await addProxies(client, 3);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  await expect(client.failover(proxyAt(1), { isForced: true })).rejects.toThrow(
    'redis 7.0.15 cannot load the data of redis 8.8.0',
  );
  await client.reportFailure(proxyAt(1), 'coordinator');
  const nodes = [address('10.0.0.4:7001'), address('10.0.0.4:7002')] as const;
  await client.addProxy({ proxyAddress: proxyAt(4), nodes });
  expect(listMembers(running)).toEqual([[proxyAt(1), proxyAt(2)]]);
  releases[3] = 'redis 8.8.0';
  await expect
    .poll(() => listMembers(running), { timeout: 50_000 })
    .toEqual([[proxyAt(2), proxyAt(4)]]);
});

test('a running proxy is replaced if its promotion ends while the failover is queued', async () => {
  const store = storeWithCluster(3, 4);
  const sync = (kind: 'mark-in-sync' | 'mark-out-of-sync'): void => {
    const requests = listDemoShards(store.state).map((shard) => buildSyncRequest(shard, kind));
    store.must({ kind: 'sync-shards', requests });
  };
  const failover = { kind: 'failover', address: proxyAt(1), node: null, isForced: false } as const;
  sync('mark-out-of-sync');
  sync('mark-in-sync');
  store.must({ ...failover, statuses: buildStatuses(store.state) });
  const queued = { ...failover, statuses: buildStatuses(store.state) };
  const proxyGateway = {
    checkAcks: async () => null,
    fetchRunIds: async () => [],
    fetchExistingData: async () => [],
    fetchServers: async () => createServers('redis 7.0.1'),
  };
  const survey = new SpareSurvey({ clock: systemClock, proxyGateway }, async () => undefined);
  await survey.prepare(store.state, queued, store.context);
  store.context = { ...store.context, servers: survey.result.servers };
  sync('mark-out-of-sync');
  expect(store.run(queued)).toMatchObject({ ok: true, value: proxyAt(3) });
});

test("a token that is limited to its cluster takes no other cluster's spares", () => {
  const store = storeWithCluster(2, 4);
  for (const n of [3, 4]) {
    store.must(addProxyCommand(n));
    store.must({ kind: 'assign-proxy', address: proxyAt(n), cluster: clusterName('other') });
  }
  const command = { kind: 'add-nodes', name: DEMO, nodeNumber: 4 } as const;
  const limited = new CheckedStore(store.state, { callerClusters: [DEMO] });
  expect(limited.code(command)).toBe('NO_AVAILABLE_RESOURCE');
  store.must(command);
});

test('new chunks pair only equal releases', async () => {
  const running = await start([
    'redis 7.0.1',
    'redis 8.8.0',
    'valkey 9.1.0',
    'redis 7.0.2',
    'redis 7.2.0',
  ]);
  const { client } = running;
  await addProxies(client, 5);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  expect(listMembers(running)).toEqual([[proxyAt(1), proxyAt(4)]]);
  await expect(client.addNodes(DEMO, 4)).rejects.toThrow('same product and minor version');
});

test('a failover prefers a spare with an equal release', async () => {
  const running = await start(['redis 7.0.1', 'redis 7.0.1', 'redis 8.8.0', 'redis 7.0.2']);
  const { client } = running;
  await addProxies(client, 4);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  await client.failover(proxyAt(1), { isForced: true });
  expect(listMembers(running)).toEqual([[proxyAt(2), proxyAt(4)]]);
});

test('masters are not balanced onto a release that their replicas cannot follow', async () => {
  const releases = ['redis 7.0.1', 'redis 7.0.1'];
  const { client, broker } = await start(releases);
  const getPosition = () => new CheckedStore(broker.state()).chunk().rolePosition;
  await addProxies(client, 2);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  await client.drainProxy(proxyAt(1));
  await client.undrainProxy(proxyAt(1));
  releases[0] = 'redis 8.8.0';
  await expect(client.balanceCluster(DEMO)).rejects.toMatchObject({ code: 'VERSIONS_DIFFER' });
  expect(getPosition()).not.toBe('Normal');
  releases[1] = 'redis 8.8.0';
  await client.balanceCluster(DEMO);
  expect(getPosition()).toBe('Normal');
});
