import assert from 'node:assert/strict';
import { metaStoreToJson } from '@undermoon/broker-api';
import {
  buildSetRepl,
  encodeSetRepl,
  parseNodeAddress,
  parseSetRepl,
} from '@undermoon/cluster-meta';
import { expect, test } from 'vitest';
import { SHAPES, storeWithShards } from '../../../test/shard-fixture.ts';
import {
  buildRoleReports,
  buildStatuses,
  CheckedStore,
  DEMO,
  forceBalance,
  forceFailover,
  proxyAt,
  storeWithCluster,
} from '../../../test/store-fixture.ts';
import { clusterMigrations, clusterView, proxyView } from './query.ts';
import { parseDump } from './restore.ts';
import { createOutOfSync } from './shard-record.ts';
import { withShards } from './shard.ts';

const dump = ({ state }: CheckedStore): string => JSON.stringify(metaStoreToJson(state));
const listMasters = ({ cluster }: CheckedStore) =>
  cluster.shards.map(({ id, master, slots }) => [id, master, slots]);

/** Lists the replicas as if every proxy had a replica address. */
function listReplicas({ state }: CheckedStore, cluster: CheckedStore['cluster']) {
  const proxies = new Map(
    [...state.proxies].map(([at, proxy]) => [
      at,
      { ...proxy, replicaAddress: parseNodeAddress(`replica-${at}`) },
    ]),
  );
  return clusterView({ ...state, proxies }, cluster, 0).replicas;
}

function reload(store: CheckedStore): CheckedStore {
  const parsed = parseDump(JSON.parse(dump(store)));
  assert(parsed.ok, JSON.stringify(parsed));
  return new CheckedStore(parsed.value);
}

/** Rebuilds the cluster from its proxies, on a broker that has only their registrations. */
function recover(store: CheckedStore): CheckedStore {
  const proxies = new Map(
    [...store.state.proxies].map(([at, proxy]) => [at, { ...proxy, cluster: null }]),
  );
  const lost = new CheckedStore({ ...store.state, proxies, clusters: new Map() });
  const reports = buildRoleReports(store.state).map((each) => ({ ...each, isNew: true }));
  lost.must({ kind: 'adopt-roles', reports, isForced: false });
  return lost;
}

test.each(Object.entries(SHAPES))(
  '%s survives a dump and the loss of the metadata',
  (_, create) => {
    const store = create();
    const [first, second] = store.cluster.shards;
    store.must({
      kind: 'move-slots',
      name: DEMO,
      moves: [{ from: first!.master, to: second!.master, ranges: [[0, 9]] }],
    });
    expect(dump(store)).toContain('"version":"mem-broker-0.3"');
    expect(reload(store).cluster).toEqual(store.cluster);
    expect(parseDump(JSON.parse(dump(store).replace('broker-0.3', 'broker-0.2')))).toMatchObject({
      field: 'version',
    });
    const { shards, migrations, replicas, proxies } = store.cluster;
    expect(recover(store).cluster).toMatchObject({
      layout: 'shards',
      shards,
      migrations,
      replicas,
    });
    expect(recover(store).cluster.proxies.toSorted()).toEqual(proxies);
  },
);

test('documents list every replica and the unused servers, and SETREPL has the IDs', () => {
  const meta = proxyView(SHAPES.twoReplicas().state, proxyAt(1), 0)!;
  expect(
    meta.nodes.map(({ role, shard, peers }) => [
      role,
      shard,
      peers.map((peer) => peer.nodeAddress),
    ]),
  ).toEqual([
    ['master', 1, ['10.0.0.2:7001', '10.0.0.3:7001']],
    ['replica', 2, ['10.0.0.2:7002']],
    ['master', undefined, []],
  ]);
  expect(meta.peers.map(({ proxyAddress }) => proxyAddress)).toEqual([proxyAt(2)]);
  expect(encodeSetRepl(buildSetRepl(meta))[1]).toBe('NOFLAG');
  const parsed = parseSetRepl(encodeSetRepl(buildSetRepl(meta, { leaseMs: 1000 })));
  expect(parsed.ok && parsed.value.entries.map(({ shard }) => shard)).toEqual([1, undefined, 2]);
});

test.each(['ring', 'twoReplicas'] as const)('%s is drained and balanced', (shape) => {
  const store = SHAPES[shape]();
  const before = listMasters(store);
  store.must({ kind: 'drain', address: proxyAt(1), statuses: buildStatuses(store.state) });
  const displaced = clusterView(store.state, store.cluster, 0).nodes.filter(
    (node) => node.isDisplaced,
  );
  expect(displaced).toMatchObject([{ address: '10.0.0.2:7001', shard: 1 }]);
  store.must({ kind: 'undrain', address: proxyAt(1) });
  store.must(forceBalance(DEMO));
  expect(listMasters(store)).toEqual(before);
});

test('a master without replicas stays, and node counts are only for chunks', () => {
  const store = SHAPES.noReplicas();
  const { state } = store;
  expect(store.code(forceFailover(proxyAt(1)))).toBe('NO_AVAILABLE_RESOURCE');
  expect(store.code({ kind: 'drain', address: proxyAt(1), statuses: [] })).toBe(
    'NO_AVAILABLE_RESOURCE',
  );
  expect(store.code({ kind: 'scale', name: DEMO, nodeNumber: 8 })).toBe('LAYOUT_MISMATCH');
  expect(store.state).toBe(state);
});

test.each([
  ['"id":2', '"id":1', /two shards have the ID 1/],
  ['"master":"10.0.0.1:7001"', '"master":"x:1"', /master: expected one of/],
  ['"address":"10.0.0.1:7002"', '"address":"10.0.0.1:7001"', /used more than once/],
  ['"proxy":"10.0.0.3:6001"', '"proxy":"x:1"', /is not a member/],
  ['"host":"host-1"', '"host":"x"', /on another host/],
  [
    '"migrations":[]',
    '"migrations":[{"from":1,"to":9,"ranges":[],"epoch":1}]',
    /two existing shards/,
  ],
  ['"migrations":[]', '"migrations":[],"next_shard_id":3', /not below the next/],
  ['"migrations":[]', '"migrations":[],"chunks":[]', /either chunks/],
])('rejects a dump in which %s is %s', (from, to, message) => {
  const parsed = parseDump(JSON.parse(dump(SHAPES.ring()).replace(from, to)));
  expect(parsed).toHaveProperty('message', expect.stringMatching(message));
});

test('shard IDs are permanent and never used again', () => {
  let store = storeWithCluster(5, 8);
  expect(dump(store)).not.toMatch(/shard_id/);
  store.must({ kind: 'shrink', name: DEMO, nodeNumber: 4 });
  for (const { task } of clusterMigrations(store.cluster, 0).migrations)
    store.must({ kind: 'commit-migration', task });
  store.must({ kind: 'delete-free-nodes', name: DEMO });
  store = reload(store);
  store.must({ kind: 'add-nodes', name: DEMO, nodeNumber: 4 });
  store.must(forceFailover(proxyAt(1)));
  expect(dump(store)).toContain('"version":"mem-broker-0.2"');
  expect(store.cluster.shards.map(({ id }) => id)).toEqual([1, 2, 5, 6]);
  expect(reload(store).cluster).toEqual(store.cluster);
  expect(recover(store).cluster).toEqual({ ...store.cluster, epoch: expect.any(Number) as number });
});

test('lists each replica with the slots of its shard, unless it is out of sync', () => {
  const store = storeWithShards(
    [3, 3],
    [
      [1, 2],
      [1, 2],
      [1, 2],
    ],
  );
  const [first, second, third] = store.cluster.shards;
  store.must({
    kind: 'move-slots',
    name: DEMO,
    moves: [{ from: first!.master, to: second!.master, ranges: [[0, 9]] }],
  });
  const cluster = withShards(store.cluster, [
    { ...third!, ...createOutOfSync(store.cluster.epoch) },
  ]);
  expect(listReplicas(store, cluster)).toEqual(
    [first!, second!].map(({ servers, slots }) => ({
      master: proxyAt(1),
      address: `replica-${proxyAt(2)}`,
      shard: { server: servers[1]!.address, slots },
    })),
  );
});

test.for([
  ['lists', [1, 2], 1],
  ['with two replicas, does not list', [1, 2, 3], 0],
] as const)('%s the replacement of a replica before it is in sync', ([, proxies, count]) => {
  const store = storeWithShards([1, 1, 1], [[...proxies]]);
  const record = { ...createOutOfSync(store.cluster.epoch), formerReplica: proxyAt(4) };
  const cluster = withShards(store.cluster, [{ ...store.cluster.shards[0]!, ...record }]);
  expect(listReplicas(store, cluster)).toHaveLength(count);
});
