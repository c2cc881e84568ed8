import {
  canUseHost,
  getLoad,
  hasFailedOn,
  isClaimed,
  SCATTER_WIDTH,
  type Host,
  type Proxy,
  type Rules,
  type Server,
  type ServerPool,
  type Shard,
} from './server-pool.ts';

/** Where to look for a free server. */
export interface FreeServerQuery {
  readonly hosts: readonly Host[];
  readonly rules: Rules;
  /** Whether a free proxy on a host is as good as one of the cluster's, a last resort, or out of the question. */
  readonly getClaimPolicy: (host: Host) => 'allow' | 'avoid' | 'forbid';
}

interface Rank {
  /** Positive for a last resort. */
  penalty: number;
  load: number;
  weightGap: number;
  scatter: number;
  links: number;
  zoneFree: number;
  free: number;
}

const CLAIM_PENALTY = 1;
const FALLBACK_PENALTY = 2;
const FAILED_HOST_PENALTY = 4;

/** Chooses the best free server for a shard that loses the server `without`, or returns `null` if there is none. */
export function chooseFreeServer(
  pool: ServerPool,
  shard: Shard,
  without: Server | null,
  { hosts, rules, getClaimPolicy }: FreeServerQuery,
): Server | null {
  const partners = shard.servers.filter((server) => server !== without);
  const weight = partners[0]?.proxy.weight ?? null;
  const linkLimit = getLinkLimit(pool);
  const options = { rules, weight };
  const rank: Rank = {
    penalty: 0,
    load: 0,
    weightGap: 0,
    scatter: 0,
    links: 0,
    zoneFree: 0,
    free: 0,
  };
  let best: Rank | null = null;
  let chosen: Server | null = null;
  for (const host of hosts) {
    if (host.free === 0) continue;
    rank.load = getLoad(host, 1);
    if (best !== null && best.penalty === 0 && rank.load > best.load) continue;
    if (!canUseHost(shard, host, without, rules)) continue;
    rank.penalty = hasFailedOn(shard, host) ? FAILED_HOST_PENALTY : 0;
    rank.weightGap = rank.scatter = rank.links = 0;
    rank.zoneFree = host.zone.free;
    rank.free = host.free;
    for (const partner of partners) {
      const key = pool.getLinkKey(host, partner.host);
      const own = pool.getOwnLinks(key);
      // Repeating a pair of hosts adds no copyset, so it is best until the pair has its share.
      if (linkLimit > 0) rank.scatter += own >= linkLimit ? 2 : Number(own === 0);
      rank.links += own + pool.getOtherLinks(key);
    }
    // The choice of a server can only make the rank worse, so most hosts are ruled out here.
    if (best !== null && compareRanks(rank, best) >= 0) continue;
    const server = chooseOnHost(pool, shard, host, options);
    if (server === null) continue;
    const policy = isClaimed(server.proxy) ? 'allow' : getClaimPolicy(host);
    if (policy === 'avoid') rank.penalty += CLAIM_PENALTY;
    if (server.proxy.isFallback && !isClaimed(server.proxy)) rank.penalty += FALLBACK_PENALTY;
    rank.weightGap = getWeightGap(server.proxy, weight);
    if (policy === 'forbid' || (best !== null && compareRanks(rank, best) >= 0)) continue;
    best = { ...rank };
    chosen = server;
  }
  return chosen;
}

function compareRanks(left: Rank, right: Rank): number {
  return (
    left.penalty - right.penalty ||
    left.load - right.load ||
    left.weightGap - right.weightGap ||
    left.scatter - right.scatter ||
    left.links - right.links ||
    // Prefer the zone with the most free servers, because it is the first to run out of partners in other zones.
    right.zoneFree - left.zoneFree ||
    right.free - left.free
  );
}

/** Estimates how many shards two hosts can share before one gets too many of the other's masters. */
function getLinkLimit({ request, hosts, copies }: ServerPool): number {
  if (request.layout === 'chunks') return 0;
  const width = Math.max(1, Math.min(SCATTER_WIDTH, hosts.length - 1));
  return copies * (copies - 1) * Math.ceil(request.shardCount / hosts.length / width);
}

function chooseOnHost(
  pool: ServerPool,
  shard: Shard,
  host: Host,
  { rules, weight }: { readonly rules: Rules; readonly weight: number | null },
): Server | null {
  let best: Server | null = null;
  for (const proxy of host.proxies) {
    if (proxy.free === 0) continue;
    if (best !== null && compareProxies(proxy, best.proxy, weight) >= 0) continue;
    for (const server of proxy.servers) {
      if (server.shard !== null || server.restriction !== null) continue;
      if (!pool.canUseServer(shard, server, rules)) continue;
      best = server;
      break;
    }
  }
  return best;
}

function compareProxies(left: Proxy, right: Proxy, weight: number | null): number {
  return (
    Number(isClaimed(right)) - Number(isClaimed(left)) ||
    Number(left.isFallback) - Number(right.isFallback) ||
    getWeightGap(left, weight) - getWeightGap(right, weight) ||
    right.weight - left.weight ||
    right.used - left.used ||
    right.free - left.free
  );
}

function getWeightGap(proxy: Proxy, weight: number | null): number {
  return weight === null ? 0 : Math.abs(proxy.weight - weight);
}
