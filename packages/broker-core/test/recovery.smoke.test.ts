import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { metaStoreToJson, routePath } from '@undermoon/broker-api';
import { getSyncState, type NodeAddress } from '@undermoon/cluster-meta';
import { afterEach, expect, test } from 'vitest';
import type { ReportedRoles } from '../src/core/state/reported-roles.ts';
import type { StoreState } from '../src/core/state/model.ts';
import { HIDDEN_CONFLICTS } from '../src/http/failure-routes.ts';
import type { BrokerOptions } from '../src/index.ts';
import { addProxies, startBroker, type RunningBroker } from './http-fixture.ts';
import {
  addProxyCommand,
  DEMO,
  epoch,
  proxyAt,
  storeWithCluster,
  buildRoleReports,
  buildSyncRequest,
  forceFailover,
  listDemoShards,
} from './store-fixture.ts';

const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-recovery-'));
afterEach(() => rmSync(directory, { recursive: true, force: true }));

/** Fakes proxies that have the metadata of `state`. Those in `unreachable` do not respond. */
function proxiesWith(state: StoreState, unreachable: ReadonlySet<NodeAddress> = new Set()) {
  const fetchRoles = (proxy: NodeAddress): Promise<ReportedRoles | null> => {
    const reports = buildRoleReports(state).find((each) => each.proxy === proxy);
    return Promise.resolve(unreachable.has(proxy) ? null : (reports?.metadata ?? null));
  };
  return { proxyGateway: { fetchRoles } };
}

/** Starts a broker from a backup that predates the replacement of proxy 1 by proxy 3. */
async function restoredBroker(
  unreachable: ReadonlySet<NodeAddress> = new Set(),
  options: BrokerOptions = {},
): Promise<RunningBroker & { readonly now: StoreState }> {
  const store = storeWithCluster(3, 4);
  const backup = store.state;
  store.must(forceFailover(proxyAt(1)));
  const changes = [['durability', 'replicated']] as const;
  store.must({ kind: 'change-config', name: DEMO, changes });
  const file = path.join(directory, 'metadata');
  const storage = { kind: 'file', path: file } as const;
  const first = await startBroker({ storage });
  await first.client.restoreMetadata(metaStoreToJson(backup));
  await first.broker.close({ drainTimeoutMs: 0 });
  const running = await startBroker({
    ...options,
    storage,
    ...proxiesWith(store.state, unreachable),
  });
  return { ...running, now: store.state };
}

test("a broker restored from a backup adopts its proxies' roles and settings before serving", async () => {
  const { broker, client, now } = await restoredBroker();
  expect(broker.state().clusters.get(DEMO)?.shards).toEqual(now.clusters.get(DEMO)?.shards);
  expect(broker.state().clusters.get(DEMO)?.config.durability).toBe('replicated');
  expect(await client.epoch()).toBe(now.globalEpoch + 2);
  await client.drainProxy(proxyAt(1));
});

test.each([
  { when: 'the masters are told', unreachable: [], addedEpochs: 2 },
  { when: 'a master that may be solo is unreachable', unreachable: [proxyAt(1)], addedEpochs: 0 },
])(
  'no replica of a dump file counts as in sync, and $when',
  async ({ unreachable, addedEpochs }) => {
    const store = storeWithCluster(2, 4);
    const requests = listDemoShards(store.state).map((shard) =>
      buildSyncRequest(shard, 'mark-in-sync'),
    );
    store.must({ kind: 'sync-shards', requests });
    const listStates = ({ clusters }: StoreState) =>
      clusters.get(DEMO)?.shards.map(({ sync }) => getSyncState(sync));
    expect(listStates(store.state)).toEqual(['in-sync', 'in-sync']);
    const storage = { kind: 'file', path: path.join(directory, 'metadata') } as const;
    mkdirSync(directory, { recursive: true });
    writeFileSync(storage.path, JSON.stringify(metaStoreToJson(store.state)));
    const { broker } = await startBroker({
      storage,
      ...proxiesWith(store.state, new Set(unreachable)),
    });
    expect(listStates(broker.state())).toEqual(['out-of-sync', 'out-of-sync']);
    expect(broker.state().globalEpoch).toBe(store.state.globalEpoch + addedEpochs);
  },
);

test('hides the conflicts from a caller that is limited to clusters', async () => {
  const { ask } = await restoredBroker(new Set([proxyAt(2), proxyAt(3)]), {
    authorize: () => ({ name: 'team', role: 'admin', clusters: [DEMO] }),
  });
  const rejected = await ask('DELETE', routePath('deleteCluster', { name: DEMO }));
  expect(rejected.json).toEqual({ error: 'ROLES_DIFFER', message: HIDDEN_CONFLICTS });
  const failovers = await ask('GET', routePath('failovers'));
  expect(failovers.json).toMatchObject({ differences: [HIDDEN_CONFLICTS] });
});

test('rejects changes and reports the conflicts until they are resolved or forced', async () => {
  const unreachable = new Set([proxyAt(2), proxyAt(3)]);
  const { client, ask, broker } = await restoredBroker(unreachable);
  // Proxy 1 has left the cluster, and the proxies with newer metadata are unreachable.
  const refused = await client.deleteCluster(DEMO).catch((error: unknown) => error);
  expect(refused).toMatchObject({ code: 'ROLES_DIFFER', status: 409 });
  expect((await ask('GET', '/metrics')).text).toContain('undermoon_broker_roles_differ 1\n');
  await expect(client.recoverEpochs()).rejects.toMatchObject({
    code: 'ROLES_DIFFER',
    differences: [
      expect.stringMatching(
        /^cluster demo: no reachable proxy is still a member, .* 10\.0\.0\.2:6001$/,
      ),
    ],
  });
  // An unreachable proxy does not resolve the conflict.
  unreachable.add(proxyAt(1));
  await client.recoverEpochs();
  await expect(client.deleteCluster(DEMO)).rejects.toMatchObject({ code: 'ROLES_DIFFER' });
  unreachable.delete(proxyAt(1));
  const state = broker.state();
  expect(await client.recoverEpochs({ isForced: true })).toEqual({
    failedAddresses: [proxyAt(2), proxyAt(3)],
  });
  expect(broker.state().clusters.get(DEMO)?.shards).toEqual(state.clusters.get(DEMO)?.shards);
  await client.deleteCluster(DEMO);
});

test('a broker that lost its file rebuilds the cluster as its proxies register', async () => {
  const store = storeWithCluster(2, 4);
  for (let n = 3; n <= 9; n++) store.must(addProxyCommand(n));
  const now = store.state;
  const { client, broker } = await startBroker(proxiesWith(now));
  // By then the broker's epoch is higher than the cluster's.
  for (const n of [3, 4, 5, 6, 7, 8, 9, 1]) {
    await client.addProxy(createRegistration(n));
  }
  expect(await client.proxy(proxyAt(1))).toBeNull();
  await expect(client.createCluster(DEMO, { nodeNumber: 4 })).rejects.toMatchObject({
    code: 'ROLES_DIFFER',
  });
  await client.addProxy(createRegistration(2));
  expect(broker.state().clusters.get(DEMO)?.shards).toEqual(now.clusters.get(DEMO)?.shards);
  expect((await client.proxy(proxyAt(1)))?.clusterName).toBe(DEMO);
});

test('recovery resumes after a broker restart', async () => {
  const store = storeWithCluster(2, 4);
  store.must(addProxyCommand(3));
  store.must(addProxyCommand(4));
  const now = store.state;
  const storage = { kind: 'file', path: path.join(directory, 'lost') } as const;
  const first = await startBroker({ storage, ...proxiesWith(now) });
  for (const n of [3, 4, 1]) await first.client.addProxy(createRegistration(n));
  await first.broker.close({ drainTimeoutMs: 0 });
  const { client, broker } = await startBroker({ storage, ...proxiesWith(now) });
  await expect(client.createCluster(DEMO, { nodeNumber: 4 })).rejects.toMatchObject({
    code: 'ROLES_DIFFER',
  });
  expect((await client.failovers()).differences[0]).toContain(
    `"undermoon proxy add ${proxyAt(2)} --redis`,
  );
  await client.addProxy(createRegistration(2));
  expect(broker.state().clusters.get(DEMO)?.shards).toEqual(now.clusters.get(DEMO)?.shards);
  expect((await client.failovers()).differences).toEqual([]);
  await client.deleteCluster(DEMO);
});

test('a recovery lists unreachable proxies and keeps the epoch if no other proxy is ahead', async () => {
  const metadata = { cluster: null, moves: [], servers: [], epoch: epoch(0), config: null };
  const { client } = await startBroker({
    proxyGateway: {
      fetchRoles: (proxy) => Promise.resolve(proxy === proxyAt(3) ? null : metadata),
    },
  });
  await addProxies(client, 3);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  expect(await client.recoverEpochs()).toEqual({ failedAddresses: [proxyAt(3)] });
  expect(await client.epoch()).toBe(4);
});

function createRegistration(n: number): Parameters<RunningBroker['client']['addProxy']>[0] {
  const command = addProxyCommand(n);
  if (command.kind !== 'add-proxy') throw new Error('no registration');
  return { proxyAddress: command.address, nodes: command.nodeAddresses, host: command.host };
}
