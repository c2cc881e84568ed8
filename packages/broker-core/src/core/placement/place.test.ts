import assert from 'node:assert/strict';
import { describe, expect, test } from 'vitest';
import {
  countByHost,
  createHosts,
  createRequest,
  formatShards,
  getHost,
  mustPlace,
  parseShards,
  restrict,
  type HostSpec,
} from '../../../test/placement-fixture.ts';
import { place } from './place.ts';
import type { PlacementRequest } from './placement-types.ts';

function repeat<Item>(count: number, item: Item): Item[] {
  return Array.from({ length: count }, () => item);
}

function findShortage(...args: Parameters<typeof createRequest>): unknown {
  const result = place(createRequest(...args));
  assert(!result.ok);
  return result.shortage;
}

describe('creation', () => {
  test.each([
    { sizes: [4], shape: [3, 0], expected: ['a', 'a', 'a'] },
    { sizes: [2, 2, 2], shape: [3, 1], expected: ['ab', 'ca', 'bc'] },
    { sizes: [8, 8, 8], shape: [3, 1], expected: ['ab', 'ca', 'bc'] },
    { sizes: [8, 8, 8], shape: [3, 0], expected: ['a', 'b', 'c'] },
    { sizes: repeat(9, 2), shape: [3, 1], expected: ['ab', 'ca', 'bc'] },
    { sizes: repeat(9, 8), shape: [3, 1], expected: ['ab', 'ca', 'bc'] },
  ] as const)('$sizes servers, $shape: $expected', ({ sizes, shape, expected }) => {
    expect(formatShards(mustPlace(createHosts(sizes), shape))).toEqual(expected);
  });

  test('loads hosts in proportion to their size', () => {
    const hosts = createHosts([16, 8, 8]);
    const { shards } = mustPlace(hosts, [8, 1]);
    expect(countByHost(hosts, shards)).toEqual([8, 4, 4]);
    expect(countByHost(hosts, shards, 0)).toEqual([4, 2, 2]);
  });

  test('fills its proxies before it claims more on the same hosts', () => {
    const hosts = createHosts(repeat(3, { proxies: [2, 2, 2] }));
    expect(mustPlace(hosts, [4, 1]).claimedProxies).toHaveLength(4);
  });

  test.each([
    { hostCount: 5, servers: 8, replicas: 1, copysets: 10 },
    { hostCount: 30, servers: 16, replicas: 1, copysets: 90 },
    { hostCount: 30, servers: 12, replicas: 2, copysets: 40 },
  ])('spreads the masters of $hostCount hosts of $servers over four, with few copysets', (each) => {
    const hosts = createHosts(repeat(each.hostCount, each.servers));
    const masters = each.servers / (each.replicas + 1);
    const { shards } = mustPlace(hosts, [each.hostCount * masters, each.replicas]);
    const names = shards.map(({ servers }) => servers.map(getHost));
    const pairs = names.map((list) => list.slice(0, 2).join());
    const most = Math.max(...pairs.map((pair) => pairs.filter((other) => other === pair).length));
    // Hill climbing may leave one master more than the even share. The fewest possible copysets are 10, 60 and 20.
    expect(most).toBeLessThanOrEqual(masters / 4 + 1);
    expect(new Set(names.map((list) => list.toSorted().join())).size).toBeLessThanOrEqual(
      each.copysets,
    );
  });

  test('pairs hosts that share no shard of another cluster', () => {
    const otherShards = [
      ['a', 'b'],
      ['c', 'a'],
      ['a', 'unknown'],
    ];
    const placement = mustPlace(createHosts([2, 2, 2, 2]), [1, 1], [], { otherShards });
    expect(formatShards(placement)).toEqual(['ad']);
  });

  test('keeps each shard on one release', () => {
    const create = (...releases: string[]): ReturnType<typeof createHosts> =>
      createHosts(releases.map((release) => ({ proxies: [1], release })));
    expect(formatShards(mustPlace(create('7', '8', '8'), [1, 1]))).toEqual(['bc']);
    expect(formatShards(mustPlace(create('7', ''), [1, 1]))).toEqual(['ab']);
    const both = formatShards(mustPlace(create('7', '8', '7', '8'), [2, 1]));
    expect(both.map((hosts) => hosts.split('').toSorted().join('')).toSorted()).toEqual([
      'ac',
      'bd',
    ]);
    expect(findShortage(create('7', '8'), [1, 1])).toEqual({ kind: 'release' });
  });

  test('reports the servers that are missing on a third host', () => {
    expect(findShortage(createHosts([4, 4]), [2, 2])).toEqual({
      kind: 'servers',
      missingServers: 2,
      hostCount: 2,
      missingHosts: 1,
      excludedHosts: ['a', 'b'],
      excludedZones: [],
    });
  });

  test('reports the zone in which more servers would not help', () => {
    const hosts = createHosts(['x', 'x', 'y'].map((zone) => ({ proxies: [2], zone })));
    expect(findShortage(hosts, [3, 1])).toMatchObject({
      missingServers: 1,
      missingHosts: 0,
      excludedHosts: ['a', 'b'],
      excludedZones: ['x'],
    });
  });
});

describe('scaling', () => {
  test('moves one replica before it adds a shard to two full hosts', () => {
    const hosts = createHosts([2, 2, 2]);
    const before = parseShards('ab', 'ba');
    const { changes, shards } = mustPlace(hosts, [3, 1], before);
    expect(changes).toEqual([
      {
        id: expect.any(Number) as number,
        from: [expect.any(String)],
        to: [expect.stringMatching(/^c/)],
      },
    ]);
    expect(shards.map(({ servers }) => servers[0])).toEqual(['a.0.0', 'b.0.1', 'c.0.0']);
    expect(findShortage(hosts, [3, 1], before, { canMove: false })).toMatchObject({
      missingServers: 1,
      excludedHosts: ['c'],
    });
  });

  test('uses its free servers before it claims a proxy, once it has three hosts', () => {
    const hosts = createHosts([8, 8, 8, 8]);
    expect(mustPlace(hosts, [3, 1], parseShards('ab', 'ba')).claimedProxies).toEqual(['c.0']);
    expect(mustPlace(hosts, [6, 1], parseShards('ab', 'bc', 'ca')).claimedProxies).toEqual([]);
  });

  test('shifts a new replica from the fullest host to one with more servers', () => {
    const hosts = createHosts([4, 4, 5, 4]);
    const { shards } = mustPlace(hosts, [3, 2], parseShards('ac', 'db', 'dc'));
    expect(countByHost(hosts, shards)).toEqual([2, 2, 3, 2]);
  });

  test('removes the shards that vacate proxies', () => {
    const before = parseShards('ab', 'cd', 'ef', 'ba', 'dc', 'fe');
    const { vacatedProxies } = mustPlace(createHosts(repeat(6, 2)), [4, 1], before);
    expect(vacatedProxies).toEqual(['e.0', 'f.0']);
  });

  test.each([
    { sizes: repeat(5, 8), from: 20, to: 12, counts: [6, 6, 6, 6, 0] },
    { sizes: repeat(3, 8), from: 12, to: 3, counts: [2, 2, 2] },
    { sizes: repeat(3, { proxies: [2, 2, 2, 2] }), from: 12, to: 6, counts: [4, 4, 4] },
  ])('stays balanced from $from to $to shards', ({ sizes, from, to, counts }) => {
    const hosts = createHosts(sizes);
    const { shards, changes } = mustPlace(hosts, [to, 1], mustPlace(hosts, [from, 1]).shards);
    expect(countByHost(hosts, shards)).toEqual(counts);
    expect(changes).toEqual([]);
  });

  test('removes the shards of a host that is leaving instead of moving them', () => {
    const hosts = createHosts([2, 2, 2]);
    const restrictions = restrict(hosts, 'c', 'leaving');
    const placement = mustPlace(hosts, [1, 1], parseShards('bc', 'ca', 'ab'), { restrictions });
    expect(formatShards(placement)).toEqual(['ab']);
  });
});

describe('fewer replicas', () => {
  test('keeps the current master, then a replica that is in sync, then one in another zone', () => {
    const hosts = createHosts(['x', 'y', 'y'].map((zone) => ({ proxies: [1], zone })));
    const shard = { ...parseShards('abc')[0]!, master: 'c.0.0' };
    expect(formatShards(mustPlace(hosts, [1, 0], [shard]))).toEqual(['c']);
    expect(formatShards(mustPlace(hosts, [1, 1], [shard]))).toEqual(['ca']);
    const lagging = { ...shard, outOfSync: ['a.0.0'] };
    expect(formatShards(mustPlace(hosts, [1, 1], [lagging]))).toEqual(['cb']);
  });

  test('leaves the hosts balanced', () => {
    const hosts = createHosts([3, 3, 3]);
    const { shards } = mustPlace(hosts, [3, 1], parseShards('abc', 'bac', 'cab'));
    expect(countByHost(hosts, shards)).toEqual([2, 2, 2]);
  });

  test('gives the removed replicas to new shards', () => {
    const placement = mustPlace(createHosts([2, 2]), [4, 0], parseShards('ab', 'ba'));
    expect(formatShards(placement)).toEqual(['a', 'b', 'a', 'b']);
  });
});

describe('repair', () => {
  /** Returns the server that replaces a.0.0 in a shard whose master is on host b. */
  function replace(specs: readonly (number | HostSpec)[], options: Partial<PlacementRequest> = {}) {
    const hosts = createHosts(specs);
    const restrictions = restrict(hosts, 'a.0', 'failed');
    const { changes } = mustPlace(hosts, [1, 1], parseShards('ba'), {
      restrictions,
      isRepair: true,
      ...options,
    });
    return changes[0]?.to[0] ?? null;
  }

  test('falls back on another weight, the failed host, the same zone, and another release', () => {
    const hosts = [
      { proxies: [1, 1], zone: 'x', release: '7' },
      { proxies: [2], zone: 'y', release: '7' },
      { proxies: [1], zone: 'z', release: '8' },
      { proxies: [1], zone: 'y', release: '7' },
      { proxies: [1], zone: 'z', release: '7', weight: 500 },
      { proxies: [1], zone: 'z', release: '7' },
    ];
    const chosen: (string | null)[] = [];
    const isSuitable = (server: string): boolean => !chosen.includes(server);
    while (!chosen.includes(null)) chosen.push(replace(hosts, { isSuitable }));
    expect(chosen).toEqual(['f.0.0', 'e.0.0', 'a.1.0', 'd.0.0', 'c.0.0', null]);
  });

  test('prefers a free server of the cluster to a spare', () => {
    expect(replace([1, 1, 8, { proxies: [2], isMember: true }])).toBe('d.0.0');
  });

  test('gives scarce servers to the shards with the fewest copies, and reports the rest', () => {
    const hosts = createHosts([2, 2, 1, 1, 1, 1]);
    const restrictions = new Map([
      ...restrict(hosts, 'a', 'failed'),
      ...restrict(hosts, 'c', 'failed'),
    ]);
    const placement = mustPlace(hosts, [2, 2], parseShards('bda', 'bca'), {
      restrictions,
      isRepair: true,
      isSuitable: (server) => server !== 'f.0.0',
    });
    expect(placement.changes).toMatchObject([{ id: 2, to: ['e.0.0'] }]);
    expect(placement.shortage).toMatchObject({ missingServers: 2 });
  });

  test('never replaces a master that has failed', () => {
    const hosts = createHosts([1, 1, 1]);
    const shard = { ...parseShards('ab')[0]!, master: 'a.0.0' };
    const options = { restrictions: restrict(hosts, 'a', 'failed'), isRepair: true };
    expect(mustPlace(hosts, [1, 1], [shard], options).changes).toEqual([]);
  });

  test('moves a server to another proxy of its host, and keeps it if there is none', () => {
    const hosts = createHosts([{ proxies: [1, 1] }, 1]);
    const move = (name: string): unknown =>
      mustPlace(hosts, [1, 1], parseShards('ab'), {
        restrictions: restrict(hosts, name, 'leaving'),
        isRepair: true,
      }).changes;
    expect(move('a.0')).toEqual([{ id: 1, from: ['a.0.0'], to: ['a.1.0'] }]);
    expect(move('a')).toEqual([]);
  });
});
