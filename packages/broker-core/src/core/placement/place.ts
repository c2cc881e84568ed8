// Placement of shards on servers. A shard has at most one server per host, and ⌈copies ÷ zones⌉ per zone.
//
// 1. Remove surplus shards and replicas (choose-removals.ts).
// 2. Add the missing servers, on the emptiest hosts. An existing server moves only if there is no other way
//    (assign-servers.ts). The servers of a cluster have equal memory, so balancing servers balances memory.
// 3. Balance the masters, then spread those of each host over several successors, with few switchovers and few
//    copysets, the sets of hosts whose joint failure loses data (arrange-shards.ts).

import assert from 'node:assert/strict';
import { arrangeShards } from './arrange-shards.ts';
import { assignServers, countMissing } from './assign-servers.ts';
import { removeSurplusReplicas, removeSurplusShards } from './choose-removals.ts';
import type {
  PlacedShard,
  PlacementRequest,
  PlacementResult,
  ServerShortage,
} from './placement-types.ts';
import { isDeparting, ServerPool, type Host, type Shard } from './server-pool.ts';

/**
 * Plans how a cluster gets the requested shape. Creation, scaling, repair, moving servers and changing the number of
 * replicas are all this call. The result depends only on the request.
 * @returns The placement, or what is missing for it. A repair always returns a placement, which may be incomplete.
 */
export function place(request: PlacementRequest): PlacementResult {
  const { isRepair = false, shardCount, shards } = request;
  assert(!isRepair || shardCount === shards.length, 'a repair cannot change the number of shards');
  const { result, pool } = placeOnRelease(request, '');
  if (!result.ok || !pool.shards.some(isNewAndMixed)) return result;
  // A new shard would mix releases, so try to place all new shards on a single one.
  const names = new Set(pool.proxies.map(({ release }) => release).filter(Boolean));
  for (const release of [...names].toSorted().toReversed()) {
    const uniform = placeOnRelease(request, release).result;
    if (uniform.ok) return uniform;
  }
  return { ok: false, shortage: { kind: 'release' } };
}

function isNewAndMixed({ master, servers }: Shard): boolean {
  if (master !== null) return false;
  return new Set(servers.map(({ proxy }) => proxy.release).filter(Boolean)).size > 1;
}

function placeOnRelease(
  request: PlacementRequest,
  release: string,
): { readonly result: PlacementResult; readonly pool: ServerPool } {
  const { canMove = true, isRepair = false } = request;
  const pool = new ServerPool(request);
  removeSurplusShards(pool);
  removeSurplusReplicas(pool);
  pool.addShards(release);
  assignServers(pool, canMove);
  const shortage = sumMissing(pool) > 0 ? describeShortage(pool, canMove) : null;
  if (shortage !== null && !isRepair) return { pool, result: { ok: false, shortage } };
  arrangeShards(pool);
  if (hasCircularMoves(pool)) return placeOnRelease({ ...request, canMove: false }, release);
  const shards = pool.shards.map((shard) => toPlacedShard(shard, pool.copies));
  return { pool, result: { ok: true, shards, shortage } };
}

/**
 * Checks whether shards wait for each other's servers. They would never finish, because a shard releases a server only
 * after it has its new ones.
 */
function hasCircularMoves({ shards }: ServerPool): boolean {
  for (let waiting = new Set(shards); waiting.size > 0;) {
    const blocked = [...waiting].filter((shard) =>
      shard.servers.some(
        ({ origin }) => origin !== null && origin !== shard && waiting.has(origin),
      ),
    );
    if (blocked.length === waiting.size) return true;
    waiting = new Set(blocked);
  }
  return false;
}

function toPlacedShard(
  { id, servers, before, master, isFrozen }: Shard,
  copies: number,
): PlacedShard {
  // If replacements are missing, keep a leaving server rather than a failed one, because it still has the data.
  const getValue = (server: Shard['servers'][number]): number =>
    Number(server.restriction === 'leaving') + Number(server === master);
  const departing = before.filter(isDeparting).toSorted((a, b) => getValue(b) - getValue(a));
  const kept = isFrozen ? before : [...servers, ...departing].slice(0, copies);
  return { id, servers: kept.map(({ address }) => address) };
}

function sumMissing(pool: ServerPool): number {
  return pool.shards.reduce((sum, shard) => sum + countMissing(pool, shard), 0);
}

function describeShortage(pool: ServerPool, canMove: boolean): ServerShortage {
  const { hosts, copies, request } = pool;
  const incomplete = pool.shards.filter((shard) => countMissing(pool, shard) > 0);
  const existing = incomplete.filter((shard) => shard.master !== null);
  const unsuitable = pool.servers.filter(
    ({ shard, restriction, address }) =>
      shard === null &&
      restriction === null &&
      existing.some(({ id }) => request.isSuitable?.(address, id) === false),
  );
  const zoneLimit = request.isRepair === true ? copies : pool.strictRules.zoneLimit;
  // Another server helps if a shard that lacks one can use it, or a shard that can then pass on one of its own.
  const takers = pool.shards.filter(
    (shard) =>
      countMissing(pool, shard) > 0 ||
      (!shard.isFrozen && shard.servers.some(({ origin }) => canMove || origin === null)),
  );
  const withUnsuitable = new Set(unsuitable.map(({ host }) => host));
  const fullZones = [...new Set(hosts.map(({ zone }) => zone))].filter(
    (zone) =>
      zone.name !== null &&
      zoneLimit < copies &&
      takers.every(
        ({ servers }) => servers.filter(({ host }) => host.zone === zone).length >= zoneLimit,
      ),
  );
  const isExcluded = (host: Host): boolean =>
    (host.free > 0 && !withUnsuitable.has(host)) ||
    fullZones.includes(host.zone) ||
    takers.every(({ servers }) => servers.some((server) => server.host === host));
  return {
    kind: 'servers',
    missingServers: sumMissing(pool),
    hostCount: hosts.length,
    missingHosts: Math.max(0, copies - hosts.length),
    excludedHosts: hosts.filter(isExcluded).map(({ name }) => name),
    excludedZones: fullZones.flatMap(({ name }) => name ?? []),
  };
}
