import {
  createMemberView,
  type ClusterMeta,
  type NodeAddress,
  type NodeMeta,
  type ProxyMeta,
  type TaggedSlots,
} from '@undermoon/cluster-meta';
import { groupBy } from '@undermoon/runtime';

/** The metadata of one proxy with its push priority. Lower ranks are pushed first. */
export interface RankedDocument {
  readonly meta: ProxyMeta;
  readonly rank: number;
}

/** The rank of a proxy that imports slots. */
export const RANK_IMPORTING = 0;
const RANK_WITHOUT_SLOTS = 1;
/** The rank of a proxy that no other has to wait for. */
export const RANK_OTHER = 2;

/**
 * Derives the per-proxy documents that the broker would serve for a cluster. Proxies in `first` rank highest, in
 * that order. Importing proxies follow, so that the new owner is updated before the old one redirects clients to
 * it.
 */
export function buildDocuments(
  cluster: ClusterMeta,
  first: readonly NodeAddress[],
): readonly RankedDocument[] {
  return listMembers(cluster)
    .map(createMemberView(cluster))
    .map((meta) => ({ meta, rank: computeRank(meta.address, meta.nodes, first) }));
}

/** The proxies of a cluster, each once, in order. */
export function listMembers(cluster: ClusterMeta): readonly NodeAddress[] {
  return [...groupBy(cluster.nodes, (node) => node.proxyAddress).keys()];
}

/** Counts the slots that a proxy serves from one master, or from all of its masters if `node` is `null`. */
export function countServedSlots(
  cluster: ClusterMeta,
  address: NodeAddress,
  node: NodeAddress | null,
): number {
  const masters = cluster.nodes.filter(
    ({ role, proxyAddress, address: own }) =>
      role === 'master' && proxyAddress === address && (node === null || node === own),
  );
  // Importing slots are still served by their source.
  const served = listMasterSlots(masters).filter(({ tag }) => tag.kind !== 'importing');
  const ranges = served.flatMap((entry) => entry.ranges);
  return ranges.reduce((sum, [start, end]) => sum + end - start + 1, 0);
}

function computeRank(
  address: NodeAddress,
  nodes: readonly NodeMeta[],
  first: readonly NodeAddress[],
): number {
  const index = first.indexOf(address);
  if (index >= 0) return index - first.length;
  if (isImporting(nodes)) return RANK_IMPORTING;
  return listMasterSlots(nodes).length === 0 ? RANK_WITHOUT_SLOTS : RANK_OTHER;
}

/** Checks whether any of the nodes imports slots. */
export function isImporting(nodes: readonly NodeMeta[]): boolean {
  return listMasterSlots(nodes).some((entry) => entry.tag.kind === 'importing');
}

function listMasterSlots(nodes: readonly NodeMeta[]): readonly TaggedSlots[] {
  return nodes.filter((node) => node.role === 'master').flatMap((node) => node.slots);
}
