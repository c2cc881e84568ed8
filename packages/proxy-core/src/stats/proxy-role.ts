import { hostOf, type NodeAddress, portOf, type ReplEntry } from '@undermoon/cluster-meta';
import type { ObservedRole, SeenReplica } from './observed-role.ts';

/** The replication role of a proxy, as clients see it. */
export type ProxyRole =
  | {
      readonly kind: 'master';
      /** The proxies that have the copies. */
      readonly replicas: readonly NodeAddress[];
      readonly offset: number;
      /** Those of them whose copies follow, according to the servers beside this proxy. */
      readonly connected: readonly ConnectedReplica[];
      /**
       * How many replicas each of these servers sees, even if the metadata does not name them. So many can
       * acknowledge a write, and clients wait for them.
       */
      readonly connectedCount: number;
    }
  | {
      readonly kind: 'replica';
      /** The proxy with the master of the first copy. */
      readonly followed: NodeAddress;
      readonly isLinkUp: boolean;
      readonly isSyncing: boolean;
      readonly offset: number;
    };

export interface ConnectedReplica {
  readonly proxy: NodeAddress;
  /** The offset up to which the copy has acknowledged writes. */
  readonly offset: number;
}

interface LocalServer {
  readonly wanted: ReplEntry;
  readonly observed: ObservedRole;
}

/**
 * The role of a proxy by its metadata. If it has a master beside it, it is a master, and the proxies with the copies
 * are its replicas. If it only has copies, it is a replica, and so is the replica port of any proxy. Clients that see
 * one Redis server always see a master, because they can write there.
 */
export function proxyRoleOf(
  servers: readonly LocalServer[],
  { isPlain, isReplicaPort }: { readonly isPlain: boolean; readonly isReplicaPort: boolean },
): ProxyRole {
  const of = (role: string) => servers.filter(({ wanted }) => wanted.role === role);
  const masters = isPlain || isReplicaPort ? [] : of('master');
  const [copy] = isPlain || masters.length > 0 ? [] : of('replica');
  const followed = copy?.wanted.peers[0]?.proxyAddress;
  if (copy !== undefined && followed !== undefined) {
    const { observed } = copy;
    const link = observed.kind === 'replica' ? observed.link : 'none';
    return {
      kind: 'replica',
      followed,
      isLinkUp: link === 'connected',
      isSyncing: link === 'sync',
      offset: offsetOf(observed),
    };
  }
  const proxies = masters.flatMap(({ wanted }) =>
    wanted.peers.map(({ proxyAddress }) => proxyAddress),
  );
  const counts = masters.map(({ observed }) => seenBy(observed).length);
  return {
    kind: 'master',
    replicas: [...new Set(proxies)],
    offset: Math.max(0, ...masters.map(({ observed }) => offsetOf(observed))),
    connected: connectedOf(masters),
    connectedCount: counts.length === 0 ? 0 : Math.min(...counts),
  };
}

/** Lists each proxy once, in the order of the metadata. */
function connectedOf(masters: readonly LocalServer[]): readonly ConnectedReplica[] {
  const found = new Map<NodeAddress, ConnectedReplica>();
  for (const { wanted, observed } of masters) {
    const seen = seenBy(observed);
    for (const { proxyAddress, nodeAddress } of wanted.peers) {
      const replica = replicaAt(seen, nodeAddress, wanted.peers.length);
      if (replica === undefined || found.has(proxyAddress)) continue;
      found.set(proxyAddress, { proxy: proxyAddress, offset: replica.offset });
    }
  }
  return [...found.values()];
}

/**
 * Finds a replica among those that a server sees. Servers know replicas by IP address, but the metadata may have a
 * host name. If there is only one, it is the right one.
 */
export function replicaAt(
  seen: readonly SeenReplica[],
  node: NodeAddress,
  peerCount: number,
): SeenReplica | undefined {
  const isAlone = peerCount === 1 && seen.length === 1;
  const named = seen.find(({ host, port }) => host === hostOf(node) && port === portOf(node));
  return named ?? (isAlone ? seen[0] : undefined);
}

function seenBy(observed: ObservedRole): readonly SeenReplica[] {
  return observed.kind === 'master' ? observed.replicas : [];
}

/** The offset of the replication stream; -1: it is not known. */
function offsetOf(observed: ObservedRole): number {
  return observed.kind === 'master' || observed.kind === 'replica' ? observed.offset : -1;
}
