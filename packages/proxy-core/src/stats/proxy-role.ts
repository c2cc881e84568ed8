import {
  getAddressHost,
  type NodeAddress,
  getAddressPort,
  type ReplEntry,
} from '@undermoon/cluster-meta';
import type { ObservedRole, ObservedReplica } from './observed-role.ts';

/** The replication role of a proxy, as clients see it. */
export type ProxyRole =
  | {
      readonly kind: 'master';
      /** The proxies that host the replicas. */
      readonly replicas: readonly NodeAddress[];
      readonly offset: number;
      /** The subset of `replicas` that the local masters report as connected. */
      readonly connected: readonly ConnectedReplica[];
      /**
       * The lowest replica count among the local masters, including replicas that are not in the metadata. Clients
       * use it to decide how many acknowledgements to wait for.
       */
      readonly connectedCount: number;
    }
  | {
      readonly kind: 'replica';
      /** One of the proxies that host the masters of the local replicas, or this proxy if it has no replicas. */
      readonly followed: NodeAddress;
      readonly isLinkUp: boolean;
      readonly isSyncing: boolean;
      readonly offset: number;
    };

export interface ConnectedReplica {
  readonly proxy: NodeAddress;
  /** The replication offset that the replica has acknowledged. */
  readonly offset: number;
}

export interface LocalServer {
  /** The role that the metadata assigns. Its `peers` are the replicas of a master, or the master of a replica. */
  readonly desired: ReplEntry;
  /** The role that the server itself reports. */
  readonly observed: ObservedRole;
}

/**
 * Returns the role of a port, which never changes, because clients remember it. The replica port is a replica. The
 * others are masters, even without local masters.
 * @param followed The proxy that the replica port reports as its master, unless its replicas all follow others.
 */
export function getProxyRole(
  servers: readonly LocalServer[],
  {
    isStandalone,
    isReplicaPort,
  }: { readonly isStandalone: boolean; readonly isReplicaPort: boolean },
  followed: NodeAddress | null = null,
): ProxyRole {
  const filterByRole = (role: string) => servers.filter(({ desired }) => desired.role === role);
  // A standalone client sees the whole cluster as one server, which the local masters do not represent.
  const masters = isStandalone ? [] : filterByRole('master');
  if (isReplicaPort && !isStandalone && followed !== null) {
    const replicas = filterByRole('replica');
    const { desired: own, observed } =
      replicas.find(({ desired }) => desired.peers[0]?.proxyAddress === followed) ??
      replicas[0] ??
      {};
    const link = observed?.kind === 'replica' ? observed.link : 'none';
    return {
      kind: 'replica',
      followed: own?.peers[0]?.proxyAddress ?? followed,
      isLinkUp: link === 'connected',
      isSyncing: link === 'sync',
      offset: observed ? getOffset(observed) : -1,
    };
  }
  const proxies = masters.flatMap(({ desired }) =>
    desired.peers.map(({ proxyAddress }) => proxyAddress),
  );
  const counts = masters.map(({ observed }) => getObservedReplicas(observed).length);
  return {
    kind: 'master',
    replicas: [...new Set(proxies)],
    offset: Math.max(0, ...masters.map(({ observed }) => getOffset(observed))),
    connected: listConnectedReplicas(masters),
    connectedCount: counts.length === 0 ? 0 : Math.min(...counts),
  };
}

/** Lists each proxy with a connected replica once, in metadata order. */
function listConnectedReplicas(masters: readonly LocalServer[]): readonly ConnectedReplica[] {
  const found = new Map<NodeAddress, ConnectedReplica>();
  for (const { desired, observed } of masters) {
    const reported = getObservedReplicas(observed);
    for (const { proxyAddress, nodeAddress } of desired.peers) {
      const replica = findObservedReplica(reported, nodeAddress, desired.peers.length);
      if (replica === undefined || found.has(proxyAddress)) continue;
      found.set(proxyAddress, { proxy: proxyAddress, offset: replica.offset });
    }
  }
  return [...found.values()];
}

/**
 * Finds a replica among those that a master reports. Masters report IP addresses while the metadata may use host
 * names, so a sole replica is assumed to match.
 */
export function findObservedReplica<Replica extends ObservedReplica>(
  reported: readonly Replica[],
  node: NodeAddress,
  peerCount: number,
): Replica | undefined {
  const isAlone = peerCount === 1 && reported.length === 1;
  const named = reported.find(
    ({ host, port }) => host === getAddressHost(node) && port === getAddressPort(node),
  );
  return named ?? (isAlone ? reported[0] : undefined);
}

/** Slot transfers and archivers report port 0, and never count for WAIT. */
function getObservedReplicas(observed: ObservedRole): readonly ObservedReplica[] {
  return observed.kind === 'master' ? observed.replicas.filter(({ port }) => port !== 0) : [];
}

/** Returns the replication offset, or -1 if it is unknown. */
function getOffset(observed: ObservedRole): number {
  return observed.kind === 'master' || observed.kind === 'replica' ? observed.offset : -1;
}
