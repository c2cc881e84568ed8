import { getOrCreate } from '@undermoon/runtime';
import { PathSearch } from './augmenting-path.ts';
import { chooseFreeServer, type FreeServerQuery } from './free-server.ts';
import {
  findBest,
  getLoad,
  isClaimed,
  isNewlyAssigned,
  MIN_HOSTS,
  type Host,
  type Rules,
  type Server,
  type ServerPool,
  type Shard,
} from './server-pool.ts';

/** Limits the servers and hosts that are examined to save proxies, and again to balance memory. */
const MAX_OPTIONAL_WORK = 1_000_000;

/** Gives the shards as many of their missing servers as possible, and balances these over the hosts. */
export function assignServers(pool: ServerPool, canMove: boolean): void {
  const open = pool.shards.filter((shard) => countMissing(pool, shard) > 0);
  if (open.length === 0) return;
  const assigner = new Assigner(pool, open, canMove);
  const existing = open.filter((shard) => shard.master !== null);
  const ruleSets = listRuleSets(pool);
  // If servers are scarce, the shards with the fewest copies get them.
  for (let size = 1; size <= pool.copies; size++) {
    for (const rules of ruleSets) {
      for (const shard of existing) {
        if (shard.servers.length === size - 1) assigner.addServer(shard, rules);
      }
    }
  }
  for (const shard of open) {
    let canGrow = shard.master === null;
    while (canGrow && countMissing(pool, shard) > 0) {
      canGrow = assigner.addServer(shard, ruleSets[0]);
    }
  }
  balanceMemory(pool);
}

/** Returns the number of servers that a shard still needs. */
export function countMissing(pool: ServerPool, shard: Shard): number {
  return shard.isFrozen ? 0 : pool.copies - shard.servers.length;
}

/**
 * Lists the rules to try in turn. Two copies in one zone are better than a single copy. Another release is worse,
 * because the older server cannot replicate the newer one after a failover.
 */
function listRuleSets({ strictRules, request, copies, proxies }: ServerPool): [Rules, ...Rules[]] {
  const first = { ...strictRules, allowsFailedHost: true };
  const ruleSets: [Rules, ...Rules[]] = [first];
  for (let limit = first.zoneLimit + 1; request.isRepair === true && limit <= copies; limit++) {
    ruleSets.push({ ...first, zoneLimit: limit });
  }
  if (proxies.every(({ release }) => release === proxies[0]?.release)) return ruleSets;
  return [...ruleSets, ...ruleSets.map((rules) => ({ ...rules, allowsOtherRelease: true }))];
}

class Assigner {
  readonly #pool: ServerPool;
  readonly #canMove: boolean;
  /** Up to this number of hosts, the cluster claims proxies that it could do without. */
  readonly #hostTarget: number;
  readonly #searches = new Map<Rules, PathSearch>();
  #missing: number;
  #optionalWork = 0;

  constructor(pool: ServerPool, open: readonly Shard[], canMove: boolean) {
    const { shardCount, isRepair = false } = pool.request;
    this.#pool = pool;
    this.#canMove = canMove;
    this.#missing = open.reduce((sum, shard) => sum + countMissing(pool, shard), 0);
    // A cluster that has to claim proxies anyway gets a host for each new master, but none just for a replica.
    const added = open.filter((shard) => shard.master === null).length;
    const grown = this.#missing > pool.freeServerCount ? pool.usedHostCount + added : 0;
    this.#hostTarget = isRepair ? 0 : Math.min(shardCount, Math.max(MIN_HOSTS, grown));
  }

  /** Adds one server to a shard: a free one of a member, or else one of a spare, or else one that another shard must leave. */
  addServer(shard: Shard, rules: Rules): boolean {
    const pool = this.#pool;
    const getClaimPolicy = this.#getClaimPolicy;
    const free = chooseFreeServer(pool, shard, null, { hosts: pool.hosts, rules, getClaimPolicy });
    if (free === null) {
      if (!this.#displace(shard, rules)) return false;
    } else {
      const isAvoided = !isClaimed(free.proxy) && getClaimPolicy(free.host) === 'avoid';
      if (!isAvoided || !this.#exchangeWithShard(shard)) pool.add(shard, free);
    }
    this.#missing--;
    return true;
  }

  readonly #getClaimPolicy = (host: Host): 'allow' | 'avoid' => {
    const { hasSingleServers, freeServerCount, usedHostCount } = this.#pool;
    const isSpreading = host.used === 0 && usedHostCount < this.#hostTarget;
    return hasSingleServers || isSpreading || this.#missing > freeServerCount ? 'allow' : 'avoid';
  };

  /** Takes a new server of another shard, if that one can use a member's instead. */
  #exchangeWithShard(shard: Shard): boolean {
    if (this.#optionalWork > MAX_OPTIONAL_WORK) return false;
    const pool = this.#pool;
    const query = createMemberQuery(pool, pool.hosts);
    const search = new PathSearch(pool, query.rules, isNewlyAssigned);
    const isExtended = search.extend(shard, (other, without) => {
      search.work += query.hosts.length;
      return chooseFreeServer(pool, other, without, query);
    });
    this.#optionalWork += search.work;
    return isExtended;
  }

  #displace(shard: Shard, rules: Rules): boolean {
    const pool = this.#pool;
    const hosts = pool.hosts.filter((host) => host.free > 0);
    if (hosts.length === 0) return false;
    const query = { hosts, rules, getClaimPolicy: this.#getClaimPolicy };
    const isMovable = ({ shard: owner, origin, restriction }: Server): boolean =>
      owner !== null &&
      !owner.isFrozen &&
      restriction === null &&
      (this.#canMove || origin === null);
    const search = getOrCreate(this.#searches, rules, () => new PathSearch(pool, rules, isMovable));
    return search.extend(shard, (other, without) => chooseFreeServer(pool, other, without, query));
  }
}

/** Shifts new servers from the fullest host to emptier ones, until no host can be relieved. */
function balanceMemory(pool: ServerPool): void {
  const sources = new Set(pool.servers.filter(isNewlyAssigned).map(({ host }) => host));
  const search = new PathSearch(pool, pool.strictRules, isNewlyAssigned);
  while (search.work < MAX_OPTIONAL_WORK) {
    const fullest = findBest(sources, (left, right) => getLoad(right) - getLoad(left));
    if (fullest === undefined) return;
    const emptier = pool.hosts.filter((host) => getLoad(host, 1) < getLoad(fullest));
    const query = createMemberQuery(pool, emptier);
    if (query.hosts.length === 0) return;
    const isRelieved = search.relieve(fullest, (shard, without) => {
      const free = chooseFreeServer(pool, shard, without, query);
      if (free !== null) sources.add(free.host);
      return free;
    });
    search.work += pool.hosts.length;
    if (!isRelieved) sources.delete(fullest);
  }
}

/** Looks for free servers whose use adds no proxy to the cluster. */
function createMemberQuery(pool: ServerPool, hosts: readonly Host[]): FreeServerQuery {
  const { hasSingleServers, strictRules } = pool;
  return {
    hosts: hosts.filter(({ proxies }) =>
      proxies.some((proxy) => proxy.free > 0 && (hasSingleServers || isClaimed(proxy))),
    ),
    rules: strictRules,
    getClaimPolicy: () => (hasSingleServers ? 'allow' : 'forbid'),
  };
}
