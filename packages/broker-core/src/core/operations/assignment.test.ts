import { metaStoreToJson } from '@undermoon/broker-api';
import { describe, expect, test } from 'vitest';
import {
  addProxyCommand,
  buildRoleReports,
  CheckedStore,
  clusterName,
  DEMO,
  forceFailover,
  proxyAt,
} from '../../../test/store-fixture.ts';
import { checkResources } from '../placement/resource-check.ts';
import { parseDump } from '../state/restore.ts';

const BLOG = clusterName('blog');
const NEW = clusterName('new');
const SHAPE = { shards: 2, replicas: 1 };

const getProxy = (store: CheckedStore, n: number) => store.state.proxies.get(proxyAt(n));

/** Proxy 1 has left `demo`, which now has 2 and 5. `blog` has 3 and 4. */
function createPool(size: typeof SHAPE | { nodeNumber: number }): CheckedStore {
  const store = new CheckedStore();
  for (const [name, first] of [
    [DEMO, 1],
    [BLOG, 3],
  ] as const) {
    for (const n of [first, first + 1]) store.must(addProxyCommand(n));
    store.must({ kind: 'create-cluster', name, ...size });
  }
  store.must(addProxyCommand(5));
  store.must(forceFailover(proxyAt(1)));
  store.code(addProxyCommand(1));
  expect(getProxy(store, 1)).toMatchObject({ cluster: null, assignedTo: DEMO });
  return store;
}

function addSpares(store: CheckedStore, cluster: typeof DEMO | null, ...numbers: number[]): void {
  for (const n of numbers) {
    store.must(addProxyCommand(n));
    store.must({ kind: 'assign-proxy', address: proxyAt(n), cluster });
  }
}

describe.each([SHAPE, { nodeNumber: 4 }])('clusters of %o', (size) => {
  test("a repair takes another cluster's spare only once it is released", () => {
    const store = createPool(size);
    addSpares(store, DEMO, 6);
    expect(checkResources(store.state, store.context).hostsCannotFail).toEqual([
      'host-3',
      'host-4',
    ]);
    expect(store.code(forceFailover(proxyAt(3)))).toBe('NO_AVAILABLE_RESOURCE');
    store.must({ kind: 'assign-proxy', address: proxyAt(6), cluster: null });
    expect(getProxy(store, 6)?.cluster).toBe(BLOG);
    expect(store.code({ kind: 'assign-proxy', address: proxyAt(6), cluster: DEMO })).toBe('IN_USE');
  });

  test('repair and creation prefer assigned spares to unassigned ones', () => {
    const store = createPool(size);
    addSpares(store, null, 6);
    addSpares(store, BLOG, 7);
    addSpares(store, NEW, 8, 9, 90);
    store.must(forceFailover(proxyAt(3)));
    store.must({ kind: 'create-cluster', name: NEW, ...size });
    expect([6, 7, 8, 9].map((n) => getProxy(store, n)?.cluster)).toEqual([null, BLOG, NEW, NEW]);
  });

  test('an assignment survives a dump and a new address, but not its cluster', () => {
    const store = createPool(size);
    store.must({ kind: 'readdress-proxy', address: proxyAt(1), proxyAddress: proxyAt(9) });
    const loaded = parseDump(metaStoreToJson(store.state));
    expect(loaded.ok && loaded.value.proxies.get(proxyAt(9))?.assignedTo).toBe(DEMO);
    store.must({ kind: 'delete-cluster', name: DEMO });
    expect([...store.state.proxies.values()].filter(({ assignedTo }) => assignedTo)).toEqual([]);
  });
});

test("only a request by node count takes another cluster's spares", () => {
  const store = createPool({ nodeNumber: 4 });
  addSpares(store, DEMO, 6, 7, 8, 9);
  expect(store.code({ kind: 'create-cluster', name: NEW, ...SHAPE })).toBe('NO_AVAILABLE_RESOURCE');
  const growth = { name: BLOG, layout: 'shards', shards: 3, replicas: 1, vacate: [] } as const;
  expect(store.code({ kind: 'change-shape', ...growth })).toBe('NO_AVAILABLE_RESOURCE');
  store.must({ kind: 'create-cluster', name: NEW, nodeNumber: 4 });
  store.must({ kind: 'add-nodes', name: BLOG, nodeNumber: 4 });
});

test('a recovery adopts an assignment that is newer than the backup', () => {
  const store = createPool({ nodeNumber: 4 });
  addSpares(store, null, 6);
  const restored = new CheckedStore(store.state);
  store.must({ kind: 'assign-proxy', address: proxyAt(6), cluster: BLOG });
  const reports = buildRoleReports(store.state, (_, proxy) =>
    proxy === proxyAt(6) ? { assignedTo: BLOG } : {},
  );
  restored.must({ kind: 'adopt-roles', reports, isForced: false });
  expect([1, 6].map((n) => getProxy(restored, n)?.assignedTo)).toEqual([DEMO, BLOG]);
});
