// Chooses the roles, and which of the new servers form a shard. Neither changes the set of servers in use, so memory
// stays balanced and no proxy is claimed. Masters are balanced exactly, and the other goals by hill climbing.

import { balanceChoices } from './balance-choices.ts';
import {
  addTo,
  canUseHost,
  findBest,
  isNewlyAssigned,
  SCATTER_WIDTH,
  type Host,
  type Server,
  type ServerPool,
  type Shard,
} from './server-pool.ts';

const ATTEMPTS_PER_SHARD = 100;
const MAX_ATTEMPTS = 4000;
const SAMPLE_SIZE = 8;
const SEED = 0x9e3779b9;
/** Sums of fractions that differ by less are equal. */
const EPSILON = 1e-9;

/** Orders the servers of the shards, and exchanges new servers between them. */
export function arrangeShards(pool: ServerPool): void {
  const reorderable = new Set(pool.shards.filter((shard) => canReorder(pool, shard)));
  balanceMasters(pool, reorderable);
  if (climb(pool, reorderable)) balanceMasters(pool, reorderable);
}

function canReorder({ request }: ServerPool, { servers, isFrozen }: Shard): boolean {
  if (request.layout === 'chunks' || isFrozen || servers.length < 2) return false;
  if (servers.some((server) => server.restriction !== null)) return false;
  return request.isRepair !== true || servers.some((server) => server.origin !== server.shard);
}

function balanceMasters(pool: ServerPool, reorderable: ReadonlySet<Shard>): void {
  const masters = countMasters(pool.shards);
  const choices = [...reorderable].flatMap((shard) => {
    const [chosen] = shard.servers;
    return chosen ? [{ shard, options: shard.servers, current: shard.master, chosen }] : [];
  });
  const getShare = ({ host }: Server): number => ((masters.get(host) ?? 0) + 1) / host.size;
  // A greedy start for the new shards leaves few chains to search for.
  const added = choices.filter(({ current }) => current === null);
  for (const { chosen } of added) addTo(masters, chosen.host, -1);
  for (const choice of added) {
    choice.chosen = findBest(choice.options, (a, b) => getShare(a) - getShare(b)) ?? choice.chosen;
    addTo(masters, choice.chosen.host, 1);
  }
  balanceChoices(choices, (host) => masters.get(host) ?? 0);
  for (const { shard, chosen } of choices) {
    shard.servers = [chosen, ...shard.servers.filter((server) => server !== chosen)];
  }
}

function countMasters(shards: readonly Shard[]): Map<Host, number> {
  const masters = new Map<Host, number>();
  for (const { servers } of shards) if (servers[0]) addTo(masters, servers[0].host, 1);
  return masters;
}

/** Tries random changes, and keeps those that are no worse. Returns whether any was better. */
function climb(pool: ServerPool, reorderable: ReadonlySet<Shard>): boolean {
  const added = pool.servers.filter(isNewlyAssigned);
  const shards = pool.shards.filter(
    (shard) => reorderable.has(shard) || shard.servers.some(isNewlyAssigned),
  );
  if (pool.copies === 1 || shards.length === 0) return false;
  const random = createRandom();
  const costs = new Costs(pool, random);
  const initial = shards.map((shard) => ({ shard, servers: shard.servers }));
  const reorder = (shard: Shard, first: number, second: number): void => {
    const [left, right] = [shard.servers[first], shard.servers[second]];
    if (!reorderable.has(shard) || !left || !right || left === right) return;
    costs.attempt([{ shard, servers: shard.servers.with(first, right).with(second, left) }]);
  };
  for (const shard of reorderable) reorder(shard, 1, 2);
  for (let left = Math.min(MAX_ATTEMPTS, ATTEMPTS_PER_SHARD * shards.length); left > 0; left--) {
    const shard = shards[random(shards.length)];
    if (shard && left % 3 === 0) reorder(shard, random(pool.copies), random(pool.copies));
    else if (left % 3 === 1) {
      exchange(pool, costs, added[random(added.length)], added[random(added.length)]);
    } else {
      // Exchanging two successors keeps the masters balanced. Start with one that has too many.
      const samples = Array.from({ length: SAMPLE_SIZE }, () => shards[random(shards.length)]);
      const crowded = samples.find((each) => each && costs.hasCrowdedSuccessor(each)) ?? samples[0];
      exchange(pool, costs, crowded?.servers[1], shard?.servers[1]);
    }
  }
  // If nothing improved, restore the first placement, whose regular pattern is easier to read.
  if (!costs.hasImproved) for (const change of initial) applyChange(change);
  return costs.hasImproved;
}

function exchange(pool: ServerPool, costs: Costs, left?: Server, right?: Server): void {
  if (!left?.shard || !right?.shard || left.shard === right.shard) return;
  if (!isNewlyAssigned(left) || !isNewlyAssigned(right)) return;
  const canReplace = (shard: Shard, old: Server, server: Server): boolean =>
    canUseHost(shard, server.host, old, pool.strictRules) &&
    pool.canUseServer(shard, server, pool.strictRules);
  if (!canReplace(left.shard, left, right) || !canReplace(right.shard, right, left)) return;
  const replace = (shard: Shard, old: Server, server: Server): Change => ({
    shard,
    servers: shard.servers.with(shard.servers.indexOf(old), server),
  });
  costs.attempt([replace(left.shard, left, right), replace(right.shard, right, left)]);
}

interface Change {
  readonly shard: Shard;
  readonly servers: Server[];
}

function applyChange({ shard, servers }: Change): void {
  shard.servers = servers;
  for (const server of servers) server.shard = shard;
}

/** The costs, in order of priority. */
function createDeltas(): Record<
  'releases' | 'masters' | 'weights' | 'takeovers' | 'switchovers' | 'copysets' | 'links' | 'order',
  number
> {
  return {
    releases: 0,
    masters: 0,
    weights: 0,
    takeovers: 0,
    switchovers: 0,
    copysets: 0,
    links: 0,
    order: 0,
  };
}

/** Evaluates changes incrementally. The nth item on a counter costs n, so that even counts are the cheapest. */
class Costs {
  hasImproved = false;
  readonly #pool: ServerPool;
  readonly #masters = new Map<Host, number>();
  /** The number of masters that one host takes over from another, by pair. */
  readonly #takeovers = new Map<number, number>();
  readonly #takeoverLimits: ReadonlyMap<Host, number>;
  readonly #links = new Map<number, number>();
  /** The number of shards on each set of hosts, by the sum of their hashes. A collision only misses an improvement. */
  readonly #copysets = new Map<number, number>();
  readonly #hashes: readonly number[];
  #deltas = createDeltas();

  constructor(pool: ServerPool, random: (below: number) => number) {
    this.#pool = pool;
    this.#takeoverLimits = computeTakeoverLimits(pool);
    this.#hashes = pool.request.hosts.map(() => random(2 ** 28));
    for (const shard of pool.shards) this.#count(shard, shard.servers, 1);
  }

  /** Checks whether the host of a shard's successor would take over too many masters of its master's host. */
  hasCrowdedSuccessor({ servers: [master, successor] }: Shard): boolean {
    if (master === undefined || successor === undefined) return false;
    const takeovers = this.#takeovers.get(this.#pool.getPairKey(master.host, successor.host)) ?? 0;
    return takeovers > (this.#takeoverLimits.get(master.host) ?? 1);
  }

  /** Applies the changes unless they make the placement worse. */
  attempt(changes: readonly Change[]): void {
    this.#deltas = createDeltas();
    for (const { shard, servers } of changes) {
      this.#count(shard, shard.servers, -1);
      this.#count(shard, servers, 1);
    }
    const delta = Object.values(this.#deltas).find((each) => Math.abs(each) > EPSILON) ?? 0;
    if (delta < 0) this.hasImproved = true;
    for (const change of changes) {
      if (delta <= 0) applyChange(change);
      else {
        this.#count(change.shard, change.servers, -1);
        this.#count(change.shard, change.shard.servers, 1);
      }
    }
  }

  #count(shard: Shard, servers: readonly Server[], sign: 1 | -1): void {
    const pool = this.#pool;
    const deltas = this.#deltas;
    let copyset = 0;
    for (const { host, proxy } of servers) {
      copyset += this.#hashes[host.index] ?? 0;
      for (const { host: otherHost, proxy: other } of servers) {
        if (otherHost.index <= host.index) continue;
        const key = pool.getLinkKey(host, otherHost);
        deltas.links += sign * (step(this.#links, key, sign) + pool.getOtherLinks(key));
        deltas.weights += sign * Math.abs(proxy.weight - other.weight);
        if (proxy.release && other.release && proxy.release !== other.release) {
          deltas.releases += sign;
        }
      }
    }
    const [master, successor] = servers;
    // Both halves of a chunk have a master, and chunks are spread as widely as possible.
    if (master === undefined || pool.request.layout === 'chunks') return;
    deltas.masters += (sign * step(this.#masters, master.host, sign)) / master.host.size;
    if (step(this.#copysets, copyset, sign) === 1) deltas.copysets += sign;
    if (shard.master !== null && shard.master !== master) deltas.switchovers += sign;
    if (shard.master !== null && shard.before[1] !== successor) deltas.order += sign;
    if (successor === undefined) return;
    const takeovers = step(this.#takeovers, pool.getPairKey(master.host, successor.host), sign);
    const limit = this.#takeoverLimits.get(master.host) ?? 1;
    deltas.takeovers += sign * Math.max(0, takeovers - limit);
  }
}

/** Changes a counter by one, and returns the higher of its two values. */
function step<Key>(counts: Map<Key, number>, key: Key, sign: 1 | -1): number {
  return addTo(counts, key, sign) + Number(sign < 0);
}

/** Computes how many of each host's masters a single other host should take over at most. */
function computeTakeoverLimits(pool: ServerPool): Map<Host, number> {
  const zoneSizes = new Map<Host['zone'], number>();
  for (const host of pool.hosts) if (host.used > 0) addTo(zoneSizes, host.zone, 1);
  const limits = countMasters(pool.shards);
  for (const [host, masters] of limits) {
    const excluded = pool.strictRules.zoneLimit > 1 ? 1 : (zoneSizes.get(host.zone) ?? 1);
    const width = Math.max(1, Math.min(SCATTER_WIDTH, pool.usedHostCount - excluded));
    limits.set(host, Math.ceil(masters / width));
  }
  return limits;
}

/** Returns a seeded generator of integers below a bound (xorshift32). */
function createRandom(): (below: number) => number {
  let state = SEED | 0;
  return (below) => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return Math.floor(((state >>> 0) / 2 ** 32) * below);
  };
}
