import assert from 'node:assert/strict';
import { sizeForTier } from '@undermoon/testkit';
import * as fc from 'fast-check';
import { test } from 'vitest';
import {
  checkPlacement,
  countByHost,
  createHosts,
  createRequest,
  getHost,
  getProxy,
  listServers,
  mustPlace,
  restrict,
  type CheckedPlacement,
} from '../../../test/placement-fixture.ts';
import { place } from './place.ts';
import type { PlacedShard, PlacementHost, PlacementRequest } from './placement-types.ts';

const RUNS = { numRuns: sizeForTier({ full: 30, long: 3000 }) };

const anyZone = fc.constantFrom(null, 'x', 'y', 'z');
const anyReplicas = fc.integer({ min: 0, max: 2 });
/** A percentage of the largest shard count that fits. */
const anyFill = fc.oneof(fc.constant(100), fc.integer({ min: 1, max: 100 }));

function anyHosts(limits: { hosts: number; proxies: number; servers: number }, isMember = false) {
  const proxies = fc.array(fc.integer({ min: 1, max: limits.servers }), {
    minLength: 1,
    maxLength: limits.proxies,
  });
  const host = fc.record({ proxies, zone: anyZone, isMember: fc.constant(isMember) });
  return fc.array(host, { minLength: 2, maxLength: limits.hosts }).map(createHosts);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0);
}

function getZone({ zone, name }: PlacementHost): string {
  return zone ?? `host ${name}`;
}

function listZones(hosts: readonly PlacementHost[]): PlacementHost[][] {
  return [...new Set(hosts.map(getZone))].map((zone) => hosts.filter((h) => getZone(h) === zone));
}

function getSize(host: PlacementHost): number {
  return listServers([host]).length;
}

/** The minimum cut: how many servers the shards can get if each host may use `share` of its own. */
function countPlaceable(hosts: PlacementHost[], shards: number, copies: number, share = 1): number {
  const zones = listZones(hosts);
  const zoneLimit = Math.ceil(copies / zones.length);
  const countOn = (host: PlacementHost): number =>
    Math.min(shards, Math.floor(getSize(host) * share));
  const total = sum(zones.map((zone) => Math.min(zoneLimit * shards, sum(zone.map(countOn)))));
  return Math.min(shards * copies, total);
}

function chooseShardCount(hosts: PlacementHost[], copies: number, fill: number): number {
  let most = 0;
  while (countPlaceable(hosts, most + 1, copies) === (most + 1) * copies) most++;
  return Math.ceil((most * fill) / 100);
}

function isWithinZoneLimit(hosts: PlacementHost[], servers: readonly string[], copies: number) {
  const zones = listZones(hosts);
  const names = servers.map(getHost);
  const limit = Math.ceil(copies / zones.length);
  return zones.every((zone) => zone.filter(({ name }) => names.includes(name)).length <= limit);
}

function countMoves({ changes }: CheckedPlacement, failed: ReadonlyMap<string, unknown>): number {
  return changes.flatMap(({ from }) => from).filter((server) => !failed.has(server)).length;
}

test('a new cluster is valid, and is refused with the exact shortage only if none exists', async () => {
  const pool = anyHosts({ hosts: 7, proxies: 3, servers: 4 });
  await fc.assert(
    fc.property(pool, anyReplicas, anyFill, fc.nat(2), (hosts, replicas, fill, extra) => {
      const copies = replicas + 1;
      const count = Math.max(1, chooseShardCount(hosts, copies, fill) + extra);
      const request = createRequest(hosts, [count, replicas]);
      const result = place(request);
      const missing = count * copies - countPlaceable(hosts, count, copies);
      assert.equal(result.ok, missing === 0);
      const reversed = hosts.map((host) => ({ ...host, proxies: host.proxies.toReversed() }));
      assert.deepEqual(place({ ...request, hosts: reversed.toReversed() }), result);
      if (result.ok) {
        checkPlacement(request, result);
        assert(result.shards.every(({ servers }) => isWithinZoneLimit(hosts, servers, copies)));
        return;
      }
      assert(result.shortage.kind === 'servers');
      assert.equal(result.shortage.missingServers, missing);
      for (const host of hosts) {
        const larger = { ...host, proxies: [...host.proxies, ...createHosts([1])[0]!.proxies] };
        const placeable = countPlaceable(hosts.with(hosts.indexOf(host), larger), count, copies);
        const helps = count * copies - placeable < missing;
        assert.equal(result.shortage.excludedHosts.includes(host.name), !helps, host.name);
      }
    }),
    RUNS,
  );
});

test("the fullest host is as empty as possible on the cluster's own proxies", async () => {
  const pool = anyHosts({ hosts: 8, proxies: 2, servers: 6 }, true);
  await fc.assert(
    fc.property(pool, anyReplicas, anyFill, (hosts, replicas, fill) => {
      const copies = replicas + 1;
      const count = chooseShardCount(hosts, copies, fill);
      fc.pre(count > 0);
      const counts = countByHost(hosts, mustPlace(hosts, [count, replicas]).shards);
      const fullest = Math.max(...hosts.map((host, i) => counts[i]! / getSize(host)));
      assert(countPlaceable(hosts, count, copies, fullest - 1e-6) < count * copies);
    }),
    RUNS,
  );
});

test('no other choice of masters relieves the busiest host', async () => {
  const pool = anyHosts({ hosts: 6, proxies: 2, servers: 5 });
  await fc.assert(
    fc.property(pool, anyReplicas, anyFill, (hosts, replicas, fill) => {
      const count = chooseShardCount(hosts, replicas + 1, fill);
      fc.pre(count > 0);
      const half = mustPlace(hosts, [Math.ceil(count / 2), replicas]).shards;
      const { shards } = mustPlace(hosts, [count, replicas], half);
      const masters = countByHost(hosts, shards, 0);
      const lower = Math.max(...hosts.map((host, i) => masters[i]! / getSize(host))) - 1e-6;
      // By Hall's theorem, some set of hosts must then contain more shards than it could have masters.
      const isOverfull = (mask: number): boolean => {
        const subset = hosts.filter((_, i) => (mask >> i) & 1);
        const names = new Set(subset.map(({ name }) => name));
        const inside = shards.filter(({ servers }) => servers.every((s) => names.has(getHost(s))));
        return inside.length > sum(subset.map((host) => Math.floor(getSize(host) * lower)));
      };
      assert(Array.from({ length: 2 ** hosts.length }, (_, mask) => mask).some(isOverfull));
    }),
    RUNS,
  );
});

test('equal hosts differ by at most one server and one master', async () => {
  const size = fc.integer({ min: 3, max: 8 });
  await fc.assert(
    fc.property(size, size, anyReplicas, anyFill, (hostCount, servers, replicas, fill) => {
      const hosts = createHosts(Array.from({ length: hostCount }, () => servers));
      const count = Math.max(hostCount, chooseShardCount(hosts, replicas + 1, fill));
      const { shards } = mustPlace(hosts, [count, replicas]);
      for (const counts of [countByHost(hosts, shards), countByHost(hosts, shards, 0)]) {
        assert(Math.max(...counts) - Math.min(...counts) <= 1, counts.join());
      }
    }),
    RUNS,
  );
});

test('any change of shape succeeds if a new cluster of that shape would', async () => {
  const pool = anyHosts({ hosts: 6, proxies: 2, servers: 4 });
  const shape = fc.tuple(anyReplicas, anyFill);
  await fc.assert(
    fc.property(pool, shape, shape, (hosts, [oldReplicas, oldFill], [replicas, fill]) => {
      const oldHosts = hosts.slice(0, -1);
      const oldCount = chooseShardCount(oldHosts, oldReplicas + 1, oldFill);
      const count = chooseShardCount(hosts, replicas + 1, fill);
      fc.pre(oldCount > 0 && count > 0);
      const before = mustPlace(oldHosts, [oldCount, oldReplicas]).shards;
      for (const { id, from, to } of mustPlace(hosts, [count, replicas], before).changes) {
        const master = before.find((shard) => shard.id === id)!.servers[0]!;
        assert(to.length > 0 || !from.includes(master), 'a master was removed');
      }
    }),
    RUNS,
  );
});

/** Finds by brute force how many servers the shards can get without moving any. */
function countRepairable(request: PlacementRequest, isAllowed: (servers: string[]) => boolean) {
  const isLive = (server: string): boolean => !request.restrictions!.has(server);
  const used = new Set(request.shards.flatMap(({ servers }) => servers));
  const free = listServers(request.hosts).filter((server) => isLive(server) && !used.has(server));
  const search = ([shard, ...rest]: PlacedShard[], left: string[]): number => {
    if (shard === undefined) return 0;
    const kept = shard.servers.filter(isLive);
    const options = left.filter(
      (server) =>
        !kept.map(getHost).includes(getHost(server)) &&
        request.isSuitable!(server, shard.id) &&
        isAllowed([...kept, server]),
    );
    const counts = options.map(
      (server) =>
        1 +
        search(
          rest,
          left.filter((s) => s !== server),
        ),
    );
    return Math.max(search(rest, left), ...counts);
  };
  return search(
    request.shards.filter(({ servers }) => !servers.every(isLive)),
    free,
  );
}

test('a repair places as much as brute force, and moves nothing else where possible', async () => {
  const pool = anyHosts({ hosts: 5, proxies: 2, servers: 3 });
  const replicaCount = fc.integer({ min: 1, max: 2 });
  const mask = fc.array(fc.nat(3), { minLength: 31, maxLength: 31 });
  await fc.assert(
    fc.property(pool, replicaCount, anyFill, mask, (hosts, replicas, fill, numbers) => {
      const copies = replicas + 1;
      const count = chooseShardCount(hosts, copies, fill);
      fc.pre(count > 0);
      const before = mustPlace(hosts, [count, replicas]).shards;
      const servers = listServers(hosts);
      const restrictions = restrict(hosts, getProxy(before[0]!.servers[0]!), 'failed');
      const isSuitable = (server: string, id: number): boolean =>
        numbers[(servers.indexOf(server) + 7 * id) % numbers.length] !== 0;
      const options = { restrictions, isSuitable, isRepair: true };
      const request = createRequest(hosts, [count, replicas], before, options);
      const broken = before.filter((shard) => shard.servers.some((s) => restrictions.has(s)));
      const missing = broken.length - countRepairable(request, () => true);

      const fixed = mustPlace(hosts, [count, replicas], before, { ...options, canMove: false });
      assert.equal(countMoves(fixed, restrictions), 0);
      assert.equal(fixed.shortage?.missingServers ?? 0, missing);
      const repaired = mustPlace(hosts, [count, replicas], before, options);
      assert((repaired.shortage?.missingServers ?? 0) <= missing);

      const alive = hosts.filter((host) => listServers([host]).some((s) => !restrictions.has(s)));
      const isAllowed = (list: string[]): boolean => isWithinZoneLimit(alive, list, copies);
      if (countRepairable(request, isAllowed) < broken.length) return;
      assert.equal(countMoves(repaired, restrictions), 0);
      for (const [index, shard] of repaired.shards.entries()) {
        if (broken.includes(before[index]!)) assert(isAllowed([...shard.servers]));
        else assert.deepEqual(shard, before[index]);
      }
    }),
    RUNS,
  );
});
