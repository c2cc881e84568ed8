import {
  EPOCH_ZERO,
  type ClusterName,
  type MigrationTask,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import type { StoreState } from '../state/model.ts';
import { findProxyCluster } from '../state/query.ts';
import type { ReportedRoles, ReportedServer, RoleReport } from '../state/reported-roles.ts';

/** Two proxies that replicate each other's data, according to the newer of their metadata. */
export interface ReportedPair {
  readonly cluster: ClusterName;
  /** The first proxy responded. The second may be unreachable. */
  readonly proxies: readonly [NodeAddress, NodeAddress];
  /** The local servers of the first proxy. */
  readonly servers: readonly ReportedServer[];
  /** The local servers of the second proxy, or empty unless it confirms the pairing. */
  readonly partnerServers: readonly ReportedServer[];
  readonly moves: readonly MigrationTask[];
}

/** Checks whether a proxy has newer metadata than the broker, which means that the broker's is stale or lost. */
export function isAhead(state: StoreState, { proxy, metadata, isNew }: RoleReport): boolean {
  if (metadata === null || metadata.epoch === EPOCH_ZERO) return false;
  const brokerEpoch = findProxyCluster(state, proxy)?.epoch ?? state.globalEpoch;
  if (metadata.epoch > brokerEpoch) return true;
  if (metadata.cluster === null) return false;
  const claimed = state.clusters.get(metadata.cluster)?.epoch ?? null;
  return claimed === null ? isNew : metadata.epoch > claimed;
}

/**
 * Derives the chunk pairs from the proxies' reports. Each proxy is in at most one pair, and the higher epoch wins a
 * conflict.
 */
export function findReportedPairs(reports: readonly RoleReport[]): ReportedPair[] {
  const metadata = new Map<NodeAddress, ReportedRoles>();
  for (const each of reports) {
    if (each.metadata !== null && each.metadata.epoch > EPOCH_ZERO)
      metadata.set(each.proxy, each.metadata);
  }
  const newestFirst = [...metadata].toSorted(([, left], [, right]) => right.epoch - left.epoch);
  const visited = new Set<NodeAddress>();
  const pairs: ReportedPair[] = [];
  for (const [proxy, { cluster, servers, moves }] of newestFirst) {
    if (visited.has(proxy)) continue;
    visited.add(proxy);
    const partner = findPartner(servers);
    // A proxy that was replaced while it was down still names its former partner.
    if (cluster === null || partner === null || visited.has(partner)) continue;
    visited.add(partner);
    const other = metadata.get(partner);
    const isMutual = other?.cluster === cluster && findPartner(other.servers) === proxy;
    pairs.push({
      cluster,
      proxies: [proxy, partner],
      servers,
      partnerServers: isMutual ? other.servers : [],
      moves: isMutual ? [...moves, ...other.moves] : moves,
    });
  }
  return pairs;
}

function findPartner(servers: readonly ReportedServer[]): NodeAddress | null {
  return servers.find(({ peer }) => peer !== null)?.peer?.proxy ?? null;
}
