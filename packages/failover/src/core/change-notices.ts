// Notices that follow from comparing two observations. Promotions are derived from the metadata and not from the
// broker's responses, because a request can promote and still fail, and another coordinator may have sent it.

import type { ClusterMeta, Heartbeat, NodeAddress, ReplPeer } from '@undermoon/cluster-meta';
import type { CoordinatorNotice } from './notice.ts';

/**
 * Describes failovers, replacements and changes of the in-sync state between two versions of a cluster.
 * @param isFailing Tells a failover from a planned switchover, given the old master.
 */
export function describeClusterChange(
  before: ClusterMeta,
  after: ClusterMeta,
  isFailing: (master: ReplPeer) => boolean,
): readonly CoordinatorNotice[] {
  const clusterName = after.name;
  const oldNodes = new Map(before.nodes.map((node) => [node.address, node]));
  const promotions = new Map<NodeAddress, readonly NodeAddress[]>();
  const replacements = new Map<NodeAddress, NodeAddress>();
  const notices: CoordinatorNotice[] = [];
  for (const { address: master, role, peers, sync } of after.nodes) {
    const old = oldNodes.get(master);
    const [oldPeer] = old?.peers ?? [];
    const [peer] = peers;
    if (role !== 'master' || old === undefined || !oldPeer || !peer) continue;
    const { proxyAddress: proxy } = oldPeer;
    if (old.role === 'replica' && isFailing(oldPeer)) {
      promotions.set(proxy, [...(promotions.get(proxy) ?? []), master]);
    }
    if (peer.proxyAddress !== proxy) replacements.set(proxy, peer.proxyAddress);
    const shard = { clusterName, master, replica: peer.nodeAddress };
    const oldState = old.sync?.state ?? 'untracked';
    if (oldState === 'untracked' || oldState === sync?.state) continue;
    if (sync?.state === 'out-of-sync' || sync?.state === 'lagging') {
      notices.push({ kind: `replica-${sync.state}`, ...shard });
    } else if (sync?.state === 'in-sync' && oldState !== 'promoting') {
      notices.push({ kind: 'replica-in-sync', ...shard });
    }
  }
  return [
    ...[...promotions].map(
      ([address, promoted]) => ({ kind: 'failover-done', clusterName, address, promoted }) as const,
    ),
    ...[...replacements].map(
      ([address, replacement]) =>
        ({ kind: 'proxy-replaced', clusterName, address, replacement }) as const,
    ),
    ...notices,
  ];
}

/** Describes the servers whose health differs between two heartbeats of a proxy. */
export function describeServerChanges(
  address: NodeAddress,
  before: Heartbeat | null,
  after: Heartbeat | null,
): readonly CoordinatorNotice[] {
  return (after?.servers ?? []).flatMap(({ node, problem }): CoordinatorNotice[] => {
    const old = before?.servers.find((server) => server.node === node)?.problem ?? null;
    if (problem === old) return [];
    return problem === null
      ? [{ kind: 'server-recovered', address, node }]
      : [{ kind: 'server-unavailable', address, node, problem }];
  });
}
