import assert from 'node:assert/strict';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  addProxyCommand,
  allocateChunks,
  CheckedStore,
  clusterName,
  DEMO,
  proxyAt,
  storeWithHosts,
  forceFailover,
  listDemoShards,
} from '../../../test/store-fixture.ts';
import { countSlots } from '@undermoon/slots';
import type { ProxyPair } from '../state/chunks.ts';
import { placementViolations } from '../state/invariants.ts';
import { emptyStore } from '../state/model.ts';

function allocateHosts(store: CheckedStore, chunkCount: number): string[] | string {
  const allocation = allocateChunks(store.state, chunkCount);
  if (!allocation.ok) return allocation.code;
  return allocation.pairs.map(([first, second]) => first.host + second.host);
}

describe('new chunks', () => {
  test.each([
    { hosts: [1, 1], chunks: 1, expected: ['ab'] },
    { hosts: [2, 2], chunks: 2, expected: ['ab', 'ab'] },
    { hosts: [2, 2, 2], chunks: 3, expected: ['ab', 'ca', 'bc'] },
    { hosts: [1, 1, 1, 1], chunks: 2, expected: ['ab', 'cd'] },
    { hosts: [3, 1, 1, 1], chunks: 3, expected: ['ab', 'ad', 'ac'] },
    { hosts: [4], chunks: 1, expected: 'NO_AVAILABLE_RESOURCE' },
    { hosts: [5, 1], chunks: 1, expected: ['ab'] },
    { hosts: [5, 1], chunks: 2, expected: 'NO_AVAILABLE_RESOURCE' },
    { hosts: [], chunks: 1, expected: 'NO_AVAILABLE_RESOURCE' },
  ])('$hosts proxies per host, $chunks chunks', ({ hosts, chunks, expected }) => {
    expect(allocateHosts(storeWithHosts(hosts), chunks)).toEqual(expected);
  });

  test('takes the lowest addresses of a host first', () => {
    const allocation = allocateChunks(storeWithHosts([2, 2]).state, 1);
    assert(allocation.ok);
    expect(allocation.pairs[0]?.map((proxy) => proxy.proxyAddress)).toEqual([
      proxyAt(1),
      proxyAt(3),
    ]);
  });

  test('prefers hosts that share no chunk yet', () => {
    const store = storeWithHosts([2, 2, 2, 2]);
    store.must({ kind: 'create-cluster', name: clusterName('one'), nodeNumber: 4 });
    expect(allocateHosts(store, 1)).toEqual(['cd']);
    store.must({ kind: 'create-cluster', name: clusterName('two'), nodeNumber: 4 });
    expect(allocateHosts(store, 2)).toEqual(['ac', 'bd']);
  });

  test('skips failed and reported proxies', () => {
    const store = storeWithHosts([2, 1]);
    store.report(1);
    store.must(forceFailover(proxyAt(1)));
    store.report(3);
    expect(allocateHosts(store, 1)).toBe('NO_AVAILABLE_RESOURCE');
    store.pass(60);
    store.must({ kind: 'purge-failures' });
    const allocation = allocateChunks(store.state, 1);
    assert(allocation.ok);
    expect(allocation.pairs[0]?.map((proxy) => proxy.proxyAddress)).toEqual([
      proxyAt(2),
      proxyAt(3),
    ]);
  });

  test('pairs different hosts whenever the proxy counts allow it', async () => {
    await fc.assert(
      fc.property(fc.array(fc.integer({ min: 1, max: 6 }), { maxLength: 7 }), (counts) => {
        const total = counts.reduce((sum, count) => sum + count, 0);
        const largest = Math.max(0, ...counts);
        const possible = Math.min(Math.floor(total / 2), total - largest);
        const store = storeWithHosts(counts);
        if (possible > 0) {
          store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: possible * 4 });
          assert.deepEqual(placementViolations(store.state), []);
        }
        assert.equal(allocateHosts(storeWithHosts(counts), possible + 1), 'NO_AVAILABLE_RESOURCE');
      }),
      { numRuns: 60 },
    );
  });

  test('spreads the masters of a cluster over equal hosts', async () => {
    const shape = fc.record({
      hosts: fc.integer({ min: 2, max: 8 }),
      perHost: fc.integer({ min: 1, max: 4 }),
      share: fc.double({ min: 0, max: 1, noNaN: true }),
    });
    await fc.assert(
      fc.property(shape, ({ hosts, perHost, share }) => {
        const store = storeWithHosts(Array.from({ length: hosts }, () => perHost));
        const chunkCount = Math.max(1, Math.floor(((hosts * perHost) / 2) * share));
        store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: chunkCount * 4 });
        const masters = new Map<string, number>();
        for (const { servers } of store.cluster.shards) {
          for (const { host } of servers.slice(0, 1))
            masters.set(host, (masters.get(host) ?? 0) + 1);
        }
        const counts = Array.from(
          { length: hosts },
          (_, i) => masters.get(String.fromCharCode(97 + i)) ?? 0,
        );
        assert(
          Math.max(...counts) - Math.min(...counts) <= 1,
          `masters per host: ${counts.join(' ')}`,
        );
      }),
      { numRuns: 80 },
    );
  });
});

describe('uneven pools', () => {
  const shape = fc.record({
    counts: fc.array(fc.integer({ min: 1, max: 12 }), { minLength: 2, maxLength: 10 }),
    zones: fc.array(fc.integer({ min: 0, max: 4 }), { minLength: 10, maxLength: 10 }),
    present: fc.integer({ min: 0, max: 3 }),
    share: fc.double({ min: 0, max: 1, noNaN: true }),
  });

  /** Registers `counts[i]` proxies on host i, in zone `zones[i]` (0 for no zone). */
  function zonedStore(counts: readonly number[], zones: readonly number[]): CheckedStore {
    const store = new CheckedStore();
    let n = 0;
    for (const [host, count] of counts.entries()) {
      const zone = zones[host] ?? 0;
      for (let i = 0; i < count; i++) {
        const labels = zone === 0 ? {} : { zone: `z${zone}` };
        store.must(addProxyCommand(++n, `h${host}`, null, labels));
      }
    }
    return store;
  }

  function zoneAt(store: CheckedStore, half: ProxyPair[number]): string {
    return store.state.proxies.get(half.proxyAddress)?.zone ?? `host ${half.host}`;
  }

  /** Returns the maximum number of chunks that groups of these sizes yield if no chunk stays within one group. */
  function possibleChunks(groups: readonly number[]): number {
    const total = groups.reduce((sum, count) => sum + count, 0);
    return Math.min(Math.floor(total / 2), total - Math.max(0, ...groups));
  }

  function possibleAt(counts: readonly number[], zones: readonly number[]): number {
    const groups = new Map<string, number>();
    for (const [host, count] of counts.entries()) {
      const zone = zones[host] ?? 0;
      const key = zone === 0 ? `h${host}` : `z${zone}`;
      groups.set(key, (groups.get(key) ?? 0) + count);
    }
    return possibleChunks([...groups.values()]);
  }

  test('yield the maximum number of chunks, across zones and with the fewest masters per host', async () => {
    await fc.assert(
      fc.property(shape, ({ counts, zones, share }) => {
        const store = zonedStore(counts, zones);
        const possible = possibleAt(counts, zones);
        assert(!allocateChunks(store.state, possible + 1).ok);
        const wanted = Math.round(possible * share);
        if (wanted === 0) return;
        const allocation = allocateChunks(store.state, wanted);
        assert(allocation.ok, `${wanted} of ${possible} chunks`);
        const used = new Map<string, number>();
        for (const [first, second] of allocation.pairs) {
          assert(first.host !== second.host);
          assert(zoneAt(store, first) !== zoneAt(store, second));
          for (const { host } of [first, second]) used.set(host, (used.get(host) ?? 0) + 1);
        }
        const most = Math.max(...used.values());
        const fewer = counts.map((count) => Math.min(count, most - 1));
        assert(possibleAt(fewer, zones) < wanted, `${most} masters on one host are too many`);
      }),
      { numRuns: 300 },
    );
  });

  test('account for the existing masters of a growing cluster', () => {
    const store = zonedStore([6, 6, 2, 2, 2, 2], [0, 0, 0, 0, 0, 0]);
    store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 12 });
    store.must({ kind: 'add-nodes', name: DEMO, nodeNumber: 12 });
    const masters = new Map<string, number>();
    for (const { servers } of store.cluster.shards) {
      for (const { host } of servers.slice(0, 1)) masters.set(host, (masters.get(host) ?? 0) + 1);
    }
    expect([...masters.values()]).toEqual([2, 2, 2, 2, 2, 2]);
  });

  test('spread failover load by minimizing the chunks that any two hosts share', () => {
    // With equal hosts and all proxies in use, each host shares its k chunks with the H - 1 others.
    for (let hosts = 3; hosts <= 12; hosts++) {
      for (let perHost = 1; perHost <= 8; perHost++) {
        const store = zonedStore(
          Array.from({ length: hosts }, () => perHost),
          [],
        );
        const chunks = Math.floor((hosts * perHost) / 2);
        store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: chunks * 4 });
        const pairs = listDemoShards(store.state).map(({ servers }) =>
          servers.map(({ host }) => host).join(),
        );
        const worst = Math.max(
          ...pairs.map((pair) => pairs.filter((each) => each === pair).length),
        );
        const least = Math.ceil(perHost / (hosts - 1));
        assert(worst <= least + 1, `${hosts} hosts of ${perHost}: ${worst} links, not ${least}`);
      }
    }
  });

  test('pair proxies of similar weight and assign slots by weight', () => {
    const store = new CheckedStore();
    for (const [index, weight] of [300, 100, 300, 100].entries()) {
      store.must(addProxyCommand(index + 1, `h${index}`, null, { weight }));
    }
    store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 8 });
    expect(store.chunk(0).hosts).toEqual(['h0', 'h2']);
    expect(store.chunk(1).hosts).toEqual(['h1', 'h3']);
    const slots = store.cluster.shards.map((shard) => countSlots(shard.slots));
    expect(slots).toEqual([6144, 6144, 2048, 2048]);
    // After a weight changes, a rebalance adjusts the slots.
    store.run(addProxyCommand(2, 'h1', null, { weight: 300 }));
    expect(store.code({ kind: 'rebalance', name: DEMO })).toBe('SLOTS_ALREADY_EVEN');
    store.run(addProxyCommand(4, 'h3', null, { weight: 300 }));
    store.must({ kind: 'rebalance', name: DEMO });
  });
});

describe('ordered mode', () => {
  function orderedStore(indexes: readonly number[]): CheckedStore {
    const store = new CheckedStore(emptyStore(true));
    for (const [i, index] of indexes.entries()) store.must(addProxyCommand(i + 1, 'same', index));
    return store;
  }
  const create = { kind: 'create-cluster', name: DEMO, nodeNumber: 4 } as const;

  test('takes the lowest indexes regardless of host', () => {
    const store = orderedStore([2, 1, 0, 3]);
    store.must(create);
    expect(store.chunk().proxyAddresses).toEqual([proxyAt(3), proxyAt(2)]);
  });

  test.each([
    { indexes: [0], code: 'NO_AVAILABLE_RESOURCE' },
    { indexes: [0, 2], code: 'PROXY_RESOURCE_OUT_OF_ORDER' },
    { indexes: [1, 2], code: 'PROXY_RESOURCE_OUT_OF_ORDER' },
    { indexes: [0, 0], code: 'PROXY_RESOURCE_OUT_OF_ORDER' },
  ])('$indexes: $code', ({ indexes, code }) => {
    expect(orderedStore(indexes).code(create)).toBe(code);
  });

  test('treats a reported proxy as a gap in the indexes', () => {
    const store = orderedStore([0, 1, 2]);
    store.report(2);
    expect(store.code(create)).toBe('PROXY_RESOURCE_OUT_OF_ORDER');
  });

  test('rejects a second cluster before any other check', () => {
    const store = orderedStore([0, 1]);
    store.must(create);
    expect(store.code(create)).toBe('ONE_CLUSTER_ALREADY_EXISTED');
    expect(store.code({ ...create, nodeNumber: 3 })).toBe('ONE_CLUSTER_ALREADY_EXISTED');
  });

  test('requires an index', () => {
    expect(orderedStore([]).code(addProxyCommand(1))).toBe('MISSING_SERVER_PROXY_INDEX');
  });
});

describe('replacement', () => {
  /** Returns the proxy that would replace proxy 1, whose partner is proxy 2. */
  function replace(store: CheckedStore): number | null {
    const outcome = new CheckedStore(store.state).run(forceFailover(proxyAt(1)));
    return outcome.ok && outcome.value ? Number(/(\d+):/.exec(outcome.value)?.[1]) : null;
  }

  function createStore(spareHosts: string): CheckedStore {
    const store = storeWithHosts([1, 1]);
    store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
    for (const [index, host] of spareHosts.split('').entries())
      store.must(addProxyCommand(index + 3, host));
    return store;
  }

  test.each([
    { spares: 'c', expected: 3 },
    { spares: 'bbc', expected: 5 },
    { spares: 'bb', expected: null },
    { spares: 'a', expected: 3 },
    { spares: 'ac', expected: 4 },
    { spares: 'abcdd', expected: 6 },
  ])('with spares on $spares: $expected', ({ spares, expected }) => {
    expect(replace(createStore(spares))).toBe(expected);
  });

  test('avoids a host that already shares a chunk with the survivor', () => {
    const store = createStore('bc');
    store.must({ kind: 'create-cluster', name: clusterName('x'), nodeNumber: 4 });
    store.must(addProxyCommand(5, 'c'));
    store.must(addProxyCommand(6, 'd'));
    expect(replace(store)).toBe(6);
  });

  test('prefers a different zone from the survivor, and a similar weight', () => {
    const store = new CheckedStore();
    const labels = [
      { zone: 'x' },
      { zone: 'y' },
      { zone: 'y' },
      { zone: 'z', weight: 500 },
      { zone: 'z' },
    ];
    for (const [index, label] of labels.entries()) {
      store.must(addProxyCommand(index + 1, `h${index + 1}`, null, label));
      if (index === 1) store.must({ kind: 'create-cluster', name: DEMO, nodeNumber: 4 });
    }
    // Two copies in one zone are still better than a single copy.
    for (const expected of [5, 4, 3]) {
      expect(replace(store)).toBe(expected);
      store.must({ kind: 'remove-proxy', address: proxyAt(expected) });
    }
  });
});
