// Decides which proxies a Sentinel may name. See docs/design/proxy.md#sentinel.
import type { NodeAddress } from '@undermoon/cluster-meta';
import type { SentinelView } from '../control/sentinel-view.ts';
import { type Assignment, reassignGroups } from './sentinel-assignment.ts';

/** What a proxy says about itself in reply to UMCTL SENTINEL. */
export interface ProxyStatus {
  /** Its standalone address, or `null` if it has none. */
  readonly address: NodeAddress | null;
  readonly sentinelAddress?: NodeAddress | null;
  readonly readerAddress?: NodeAddress | null;
  readonly epoch: number;
  /** True if the coordinators have stopped probing it, so that it gets no more metadata. */
  readonly isUnmanaged: boolean;
  /** True if a coordinator cannot use it as a client. It may have masters that cannot move. */
  readonly isUnusable?: boolean;
}

export interface PeerHealth {
  /** `null` unless the proxy responds, is a member and is not shutting down. */
  readonly status: ProxyStatus | null;
  /** True while a probe is about to time out. */
  readonly isSuspect: boolean;
}

/** All proxies are identified by their cluster addresses. */
interface Observations {
  readonly self: NodeAddress;
  /** The health of each known proxy, including this one. */
  readonly proxies: ReadonlyMap<NodeAddress, PeerHealth>;
  /** The last standalone address that each proxy has reported, including this one. */
  readonly lastAddresses: ReadonlyMap<NodeAddress, NodeAddress>;
  readonly assignment: Pick<Assignment, 'owners' | 'groups'>;
  /** The proxy of each database, `any` for one that is sharded, or `null` if its slot is unassigned. */
  readonly databases: readonly (NodeAddress | 'any' | null)[];
  /** True if a local master may serve clients. */
  readonly isServing: boolean;
}

type Decision = Pick<
  SentinelView,
  'problem' | 'candidates' | 'suspects' | 'masters' | 'readers' | 'sentinels' | 'databases'
>;

/**
 * Chooses the addresses that this Sentinel gives to clients. Each client group keeps its assigned proxy while that is a
 * candidate: it responds, has current metadata and is usable. Other groups are spread over the candidates. If this
 * proxy is itself outdated or cut off, `problem` says so, and there are only fallbacks.
 */
export function decideMasters(observations: Observations): Decision {
  const { self, proxies, lastAddresses, assignment } = observations;
  const { owners, groups } = assignment;
  const newest = Math.max(...[...proxies.values()].map(({ status }) => status?.epoch ?? 0));
  // A lower epoch alone is normal while new metadata spreads. It lasts only if no coordinator updates the proxy.
  const isStale = (status: ProxyStatus | null | undefined): boolean =>
    status?.isUnmanaged === true && status.epoch < newest;
  const getStatus = (proxy: NodeAddress): ProxyStatus | null => {
    const status = proxies.get(proxy)?.status ?? null;
    return isStale(status) ? null : status;
  };
  const isSuspect = (proxy: NodeAddress): boolean => proxies.get(proxy)?.isSuspect === true;
  const listAddresses = (
    list: readonly NodeAddress[],
    port: 'address' | 'sentinelAddress' | 'readerAddress' = 'address',
  ): NodeAddress[] => [...new Set(list.flatMap((proxy) => getStatus(proxy)?.[port] ?? []))];
  const isOutdated = isStale(proxies.get(self)?.status);
  const problem = isOutdated ? 'its metadata is outdated' : findPartition(observations);
  const usable = problem === null ? owners : [];
  const isUnusable = (proxy: NodeAddress): boolean => getStatus(proxy)?.isUnusable === true;
  // A coordinator that reports a proxy as unusable may be wrong, so avoid that proxy only if another one is left.
  const hasBetter =
    listAddresses(usable.filter((each) => !isSuspect(each) && !isUnusable(each))).length > 0;
  const isAvoided = (proxy: NodeAddress): boolean =>
    isSuspect(proxy) || (hasBetter && isUnusable(proxy));
  const own = proxies.get(self)?.status?.sentinelAddress;
  const all = [...proxies.keys()];
  const candidates = listAddresses(usable.filter((proxy) => !isAvoided(proxy)));
  const fallbacks = isOutdated ? listAddresses(owners) : listFallbacks(observations);
  const assigned = groups.map((proxy) => proxy && lastAddresses.get(proxy));
  return {
    problem,
    candidates,
    suspects: listAddresses(usable.filter(isAvoided)),
    masters: reassignGroups(assigned, candidates.length > 0 ? candidates : fallbacks),
    readers: listAddresses(
      all.filter((proxy) => !hasBetter || !isUnusable(proxy)),
      'readerAddress',
    ),
    sentinels: listAddresses(all, 'sentinelAddress').filter((address) => address !== own),
    databases: observations.databases.map((owner) => {
      if (owner === 'any' || owner === null) return owner;
      const status = problem !== null || isSuspect(owner) ? null : getStatus(owner);
      if (status === null) return null;
      // The owner works. If clients cannot connect to it, any other proxy forwards their commands.
      return isAvoided(owner) ? 'any' : (status.address ?? 'any');
    }),
  };
}

/**
 * Like Redis Sentinel, a proxy keeps naming masters that it cannot reach: either they are about to be replaced, or this
 * proxy is cut off and they work. It names itself only if the loss of one host explains what it sees.
 */
function listFallbacks({ self, proxies, assignment, lastAddresses }: Observations): NodeAddress[] {
  const unreachable = assignment.owners.filter((owner) => {
    const health = proxies.get(owner);
    return owner !== self && (!health?.status || health.isSuspect);
  });
  const addresses = unreachable.flatMap((owner) => lastAddresses.get(owner) ?? []);
  const own = lastAddresses.get(self);
  return addresses.length === 0 && unreachable.length <= 1 && own !== undefined ? [own] : addresses;
}

/**
 * Returns why this proxy seems to be cut off, or `null` if it does not. If it reaches no other proxy, only the leases
 * of its own masters show which side has failed.
 */
function findPartition({ self, proxies, assignment, isServing }: Observations): string | null {
  const owners = new Set(assignment.owners);
  const others = [...proxies].filter(
    ([proxy, { status, isSuspect }]) =>
      proxy !== self && owners.has(proxy) && status !== null && !isSuspect,
  ).length;
  const reached = others + (owners.has(self) ? 1 : 0);
  if (2 * reached < owners.size) return 'it cannot reach most of the cluster';
  return others === 0 && !isServing ? 'it reaches no master that is serving' : null;
}
