import { balanceChoices, type Choice } from './balance-choices.ts';
import {
  addTo,
  findBest,
  getLoad,
  isDeparting,
  MIN_HOSTS,
  type Host,
  type Proxy,
  type Server,
  type ServerPool,
  type Shard,
} from './server-pool.ts';

/**
 * Removes the surplus shards from the pool: first those that would need new servers, then those
 * that vacate a proxy, then those on the fullest hosts.
 */
export function removeSurplusShards(pool: ServerPool): void {
  const { shardCount } = pool.request;
  if (pool.shards.length <= shardCount) return;
  // Among equals, the newest shard is removed.
  const remaining = new Set(pool.shards.toReversed());
  const countSurplus = (): number => remaining.size - shardCount;
  const remove = (shard: Shard): void => {
    remaining.delete(shard);
    for (const server of shard.servers.slice()) release(pool, shard, server);
  };
  for (const shard of remaining) {
    if (!shard.isFrozen && shard.before.some(isDeparting) && countSurplus() > 0) remove(shard);
  }
  const proxies = new Set(pool.proxies.toReversed());
  while (countSurplus() > 0) {
    const proxy = chooseProxyToVacate(pool, proxies, countSurplus());
    if (proxy === undefined) break;
    proxies.delete(proxy);
    const shards = proxy.servers.flatMap((server) => server.shard ?? []);
    if (canRemove(pool, shards)) for (const shard of shards) remove(shard);
  }
  while (countSurplus() > 0) {
    const shard = findBest(remaining, compareForRemoval);
    if (shard !== undefined) remove(shard);
  }
  pool.shards = pool.shards.filter((shard) => remaining.has(shard));
}

/** Chooses the proxy with the fewest shards, and drops those that are empty or have too many from `proxies`. */
function chooseProxyToVacate(
  pool: ServerPool,
  proxies: Set<Proxy>,
  surplus: number,
): Proxy | undefined {
  const highest = pool.hosts.reduce((load, host) => Math.max(load, getLoad(host)), 0);
  // A host that stays in use should not fall behind the fullest one by more than a proxy.
  const isUnbalancing = ({ host, used, servers }: Proxy): number =>
    Number(host.used > used && getLoad(host, servers.length) <= highest);
  for (const proxy of proxies) if (proxy.used === 0) proxies.delete(proxy);
  const best = findBest(
    proxies,
    (left, right) =>
      Number(left.used > surplus) - Number(right.used > surplus) ||
      isUnbalancing(left) - isUnbalancing(right) ||
      left.used - right.used ||
      getLoad(right.host) - getLoad(left.host),
  );
  return best !== undefined && best.used <= surplus ? best : undefined;
}

function canRemove(pool: ServerPool, shards: readonly Shard[]): boolean {
  const counts = new Map<Host, number>();
  for (const { host } of shards.flatMap((shard) => shard.servers)) addTo(counts, host, 1);
  const vacated = [...counts].filter(([host, count]) => host.used === count).length;
  const minHosts = Math.min(MIN_HOSTS, pool.request.shardCount, pool.usedHostCount);
  return pool.usedHostCount - vacated >= minHosts && !shards.some((shard) => shard.isFrozen);
}

// Sorts the shards on the fullest hosts first. One whose master has failed comes last, because its slots cannot migrate.
function compareForRemoval(left: Shard, right: Shard): number {
  return Number(left.isFrozen) - Number(right.isFrozen) || sumLoads(right) - sumLoads(left);
}

function sumLoads(shard: Shard): number {
  let sum = 0;
  for (const { host } of shard.servers) sum += getLoad(host);
  return sum;
}

/** Removes the surplus replicas. A shard keeps its master, then replicas that are in sync, then those in other zones. */
export function removeSurplusReplicas(pool: ServerPool): void {
  const counts = new Map<Host, number>();
  const trimmed = pool.shards
    .filter((shard) => !shard.isFrozen && shard.servers.length > pool.copies)
    .map((shard) => ({ shard, ...chooseKept(shard, pool.copies) }));
  for (const { shard, kept, last } of trimmed) {
    for (const server of shard.servers) {
      if (server !== last.chosen && !kept.includes(server)) addTo(counts, server.host, -1);
    }
  }
  balanceChoices(
    trimmed.map(({ last }) => last),
    (host) => host.used + (counts.get(host) ?? 0),
  );
  for (const { shard, kept, last } of trimmed) {
    for (const server of shard.servers.slice()) {
      if (server !== last.chosen && !kept.includes(server)) release(pool, shard, server);
    }
  }
}

/** Chooses all but one of the servers that stay, and lists the equally good options for the last. */
function chooseKept(shard: Shard, copies: number): { kept: Server[]; last: Choice } {
  const kept: Server[] = [];
  const isStale = (server: Server): number =>
    Number(server.restriction !== null || shard.outOfSync.includes(server.address));
  const countInZone = ({ host }: Server): number =>
    kept.filter((server) => server.host.zone === host.zone).length;
  const compare = (left: Server, right: Server): number =>
    Number(right === shard.master) - Number(left === shard.master) ||
    isStale(left) - isStale(right) ||
    countInZone(left) - countInZone(right);
  for (;;) {
    const rest = shard.servers.filter((server) => !kept.includes(server));
    const chosen = rest.reduce((best, server) => (compare(server, best) < 0 ? server : best));
    if (kept.length === copies - 1) {
      const options = rest.filter((server) => compare(server, chosen) === 0);
      return { kept, last: { options, chosen, current: null } };
    }
    kept.push(chosen);
  }
}

function release(pool: ServerPool, shard: Shard, server: Server): void {
  pool.remove(shard, server);
  server.origin = null;
}
