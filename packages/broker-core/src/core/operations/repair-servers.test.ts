import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import {
  addServersCommand,
  buildReconcile,
  formatDemo,
  settle,
  SHAPES,
  storeWithServers,
  storeWithShards,
  syncReplicas,
  type StatusOverride,
} from '../../../test/shard-fixture.ts';
import {
  buildStatuses,
  buildSyncRequest,
  CheckedStore,
  DEMO,
  epoch,
  forceFailover,
  listDemoShards,
  proxyAt,
} from '../../../test/store-fixture.ts';
import * as placement from '../placement/place.ts';
import { checkResources } from '../placement/resource-check.ts';

function withoutHosts(...numbers: readonly number[]): StatusOverride {
  return ({ node }) => (numbers.some((n) => node.startsWith(`10.0.0.${n}:`)) ? null : {});
}

function failOver(store: CheckedStore, n: number, override = withoutHosts(n)): string | null {
  store.report(n);
  const statuses = buildStatuses(store.state, override);
  return store.code({
    kind: 'failover',
    address: proxyAt(n),
    node: null,
    statuses,
    isForced: false,
  });
}

/** Lets the masters with a replica on proxy n report that they have dropped it. */
function dropReplicas(store: CheckedStore, n: number): void {
  const requests = listDemoShards(store.state)
    .filter(({ replicas }) => replicas.some(({ proxy }) => proxy === proxyAt(n)))
    .map((shard) => buildSyncRequest(shard, 'mark-out-of-sync'));
  store.must({ kind: 'sync-shards', requests });
}

function createStore(...args: Parameters<typeof storeWithShards>): CheckedStore {
  const store = storeWithShards(...args);
  syncReplicas(store);
  return store;
}

/** Returns a ring in which proxy 1 has failed, without a spare. */
function createDegradedRing(): CheckedStore {
  const store = SHAPES.ring();
  syncReplicas(store);
  failOver(store, 1);
  dropReplicas(store, 1);
  expect(failOver(store, 1)).toBe('NO_AVAILABLE_RESOURCE');
  return store;
}

describe('a failed replica', () => {
  test('is replaced by a spare of the cluster once its master has dropped it', () => {
    const store = createStore([1, 1, 1], [[1, 2]]);
    store.must(addServersCommand(4, 1));
    failOver(store, 2);
    expect(formatDemo(store)).toEqual(['12']);
    dropReplicas(store, 2);
    expect(formatDemo(store)).toEqual(['13']);
    expect(store.cluster.proxies).toEqual([proxyAt(1), proxyAt(3)]);
  });

  test('is replaced server by server, as free ones appear', () => {
    const store = createDegradedRing();
    store.must(addServersCommand(4, 1));
    expect(formatDemo(store).join()).toMatch(/^(24,23,31|21,23,34)$/);
    expect(store.code(addServersCommand(4, 2))).toBe('ALREADY_EXISTED');
    expect(formatDemo(store)).toEqual(['24', '23', '34']);
    store.must({ kind: 'remove-proxy', address: proxyAt(1) });
  });

  test('stays while it may have the only copy', () => {
    const store = createStore([1, 1, 1], [[1, 2]]);
    failOver(store, 1);
    const observe = (override: StatusOverride): string[] => {
      store.must(buildReconcile(store.state, override));
      return formatDemo(store);
    };
    // The new master has not reported.
    expect(observe(withoutHosts(1))).toEqual(['21']);
    dropReplicas(store, 1);
    expect(observe(withoutHosts(1, 2))).toEqual(['21']);
    store.must({ kind: 'drain', address: proxyAt(1), statuses: [] });
    expect(observe(withoutHosts(1))).toEqual(['21']);
    store.must({ kind: 'undrain', address: proxyAt(1) });
    expect(observe(withoutHosts(1))).toEqual(['23']);
  });

  test('is reserved after its return, and is the last resort of its own shard', () => {
    const store = createStore([1, 1, 1], [[1, 2]]);
    dropReplicas(store, 2);
    failOver(store, 2);
    store.run(addServersCommand(2, 1));
    const other = { kind: 'change-shape', name: DEMO, shards: 3, replicas: 0 } as const;
    expect(store.run(other)).toMatchObject({
      message: expect.stringMatching(/reserved/) as string,
    });
    failOver(store, 3);
    expect(formatDemo(store)).toEqual(['12']);
  });

  test('is replaced behind a live proxy after the failure timeout, by a server that is up', () => {
    const store = createStore([1, 3], [[1, 2]]);
    dropReplicas(store, 2);
    const up = { engine: 'redis', version: '7.0', usedBytes: 0, maxBytes: 0, systemBytes: 0 };
    store.context = {
      ...store.context,
      servers: { [proxyAt(1)]: [up], [proxyAt(2)]: [null, null, up] },
    };
    const observe = (downForMs: number) => {
      store.must(
        buildReconcile(store.state, ({ master }) => (master ? { isUp: false, downForMs } : {})),
      );
      return listDemoShards(store.state)[0]?.replicas[0]?.address;
    };
    expect(observe(4999)).toBe('10.0.0.2:7001');
    expect(observe(5000)).toBe('10.0.0.2:7003');
  });

  test('that must wait is not placed again until something changes', () => {
    const store = createDegradedRing();
    const place = vi.spyOn(placement, 'place');
    store.must({ kind: 'change-config', name: DEMO, changes: [['migration_scan_count', '5']] });
    store.report(1, 'another');
    expect(place).not.toHaveBeenCalled();
    store.must(addServersCommand(4, 2));
    expect(place).toHaveBeenCalledOnce();
    place.mockRestore();
  });
});

describe('a master without a replica', () => {
  test('is replaced only by force', () => {
    const store = storeWithShards([2, 2], [[1], [1]]);
    expect(failOver(store, 1)).toBe('FAILOVER_BLOCKED');
    store.must(buildReconcile(store.state, withoutHosts(1)));
    expect(formatDemo(store)).toEqual(['1', '1']);
    expect(store.step(forceFailover(proxyAt(1))).events[0]?.kind).toBe('shard-recreated');
    expect(formatDemo(store)).toEqual(['2', '2']);
    expect(store.cluster.proxies).toEqual([proxyAt(2)]);
    // The free servers are emptied, because they may have the keys of another shard or cluster.
    expect(store.cluster.shards.map(({ sync }) => sync.isRecreated)).toEqual([true, true]);
  });

  test('is not emptied again after the restore of a dump from before its first report', () => {
    const store = storeWithShards([1, 1], [[1]]);
    store.must(forceFailover(proxyAt(1)));
    const dump = { ...store.state, globalEpoch: epoch(99) };
    syncReplicas(store);
    store.must({ kind: 'restore', store: dump });
    expect(store.cluster.shards[0]?.sync.isRecreated).toBeUndefined();
  });

  test('is not drained while it is down, because it could never be copied', () => {
    const store = storeWithShards([1, 1], [[1]]);
    store.report(1);
    const { state } = store;
    const drain = { kind: 'drain', address: proxyAt(1), statuses: [] } as const;
    expect([store.code(drain), store.state]).toEqual(['NO_AVAILABLE_RESOURCE', state]);
  });

  test('is drained by moving it to a free server', () => {
    const store = storeWithShards([2], [[1], [1]]);
    const drain = { kind: 'drain', address: proxyAt(1), statuses: [] } as const;
    store.must(addServersCommand(2, 1));
    const { state } = store;
    expect(store.run(drain)).toMatchObject({
      message: expect.stringMatching(/need 1 more/) as string,
    });
    expect(store.state).toBe(state);
    store.run(addServersCommand(2, 2));
    expect(store.code(drain)).toBe('PROXY_NOT_SYNC');
    expect(store.code(drain)).toBe('PROXY_NOT_SYNC');
    settle(store);
    store.must(drain);
    expect(formatDemo(store)).toEqual(['2', '2']);
    // Its clients are still served.
    expect(store.cluster.proxies).toContain(proxyAt(1));
    store.must({ kind: 'remove-proxy', address: proxyAt(1) });
    expect(store.cluster.proxies).toEqual([proxyAt(2)]);
  });
});

test('a proxy keeps the servers that are in a shard', () => {
  const store = storeWithShards([3], [[1], [1]]);
  expect(store.code(addServersCommand(1, 2))).toBe('ALREADY_EXISTED');
  expect(store.code(addServersCommand(1, 1))).toBe('IN_USE');
  expect(store.state.proxies.get(proxyAt(1))?.nodeAddresses).toHaveLength(2);
});

test.each([
  { servers: [2, 2, 2], expected: ['host-1', 'host-2', 'host-3'] },
  { servers: [3, 3, 2], expected: ['host-1', 'host-2'] },
  { servers: [3, 3, 3], expected: [] },
  { servers: [2, 2, 2, 2], expected: [] },
])('a ring on $servers servers has no replacement for $expected', ({ servers, expected }) => {
  const ring = [
    [1, 2],
    [2, 3],
    [3, 1],
  ];
  const { state, context } = storeWithShards(servers, ring);
  expect(checkResources(state, context).hostsCannotFail).toEqual(expected);
});

test('the repair of a failed host succeeds exactly if that was predicted', async () => {
  const input = fc.record({
    servers: fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 3, maxLength: 6 }),
    shards: fc.integer({ min: 1, max: 5 }),
    replicas: fc.integer({ min: 1, max: 2 }),
  });
  const outcomes = new Set<boolean>();
  await fc.assert(
    fc.property(input, ({ servers, shards, replicas }) => {
      const created = storeWithServers(servers);
      fc.pre(created.code({ kind: 'create-cluster', name: DEMO, shards, replicas }) === null);
      syncReplicas(created);
      const { hostsCannotFail } = checkResources(created.state, created.context);
      for (let n = 1; n <= servers.length; n++) {
        const store = new CheckedStore(created.state);
        failOver(store, n);
        dropReplicas(store, n);
        failOver(store, n);
        const isRepaired = formatDemo(store).every(
          (hosts) => hosts.length === replicas + 1 && !hosts.includes(`${n}`),
        );
        expect(isRepaired, `host-${n}`).toBe(!hostsCannotFail.includes(`host-${n}`));
        outcomes.add(isRepaired);
      }
    }),
  );
  expect(outcomes.size).toBe(2);
});
