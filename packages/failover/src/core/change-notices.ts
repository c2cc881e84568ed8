// Notices that follow from comparing two observations. Promotions are derived from the metadata and not from the
// broker's responses, because a request can promote and still fail, and another coordinator may have sent it.

import {
  type ClusterMeta,
  getReplicaState,
  type Heartbeat,
  type NodeAddress,
  type ReplPeer,
} from '@undermoon/cluster-meta';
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
    if (role !== 'master' || old === undefined) continue;
    const oldMaster = old.role === 'replica' ? old.peers[0] : undefined;
    if (oldMaster !== undefined && isFailing(oldMaster)) {
      const { proxyAddress: proxy } = oldMaster;
      promotions.set(proxy, [...(promotions.get(proxy) ?? []), master]);
    }
    const oldPeers = oldMaster
      ? [oldMaster, ...(oldNodes.get(oldMaster.nodeAddress)?.peers ?? [])]
      : old.peers;
    const [left] = subtractPeers(oldPeers, peers).filter(
      ({ nodeAddress }) => nodeAddress !== master,
    );
    const [joined] = subtractPeers(peers, oldPeers);
    if (left && joined) replacements.set(left.proxyAddress, joined.proxyAddress);
    for (const { nodeAddress: replica } of peers) {
      const [oldState, state] = [
        getReplicaState(old.sync, replica),
        getReplicaState(sync, replica),
      ];
      if (oldState === 'untracked' || oldState === state) continue;
      // It is no news that a replica has stayed in sync through a promotion.
      const isExpected = oldState === 'promoting' || oldMaster !== undefined;
      if (state === 'out-of-sync' || state === 'lagging' || (state === 'in-sync' && !isExpected))
        notices.push({ kind: `replica-${state}`, clusterName, master, replica });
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

function subtractPeers(from: readonly ReplPeer[], others: readonly ReplPeer[]): ReplPeer[] {
  return from.filter((peer) => others.every((other) => other.proxyAddress !== peer.proxyAddress));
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
