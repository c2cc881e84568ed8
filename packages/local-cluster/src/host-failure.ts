import { getOwnedSlots, type ProxyStatus, type Snapshot } from '@undermoon/admin';
import type { NodeMeta } from '@undermoon/cluster-meta';
import { hasSlot, SLOT_COUNT, stringKeySlot } from '@undermoon/slots';

/** Returns the master that serves `key`. */
export function findKeyOwner(nodes: readonly NodeMeta[], key: string): NodeMeta | undefined {
  const slot = stringKeySlot(key);
  return nodes.find(({ slots }) =>
    getOwnedSlots(slots).some(({ ranges }) => hasSlot(ranges, slot)),
  );
}

/** Lists the masters of the proxy at `address` that the broker would not fail over now. */
export function findUnprotectedMasters({ proxies }: Snapshot, address: string): string[] {
  const nodes = proxies.flatMap((proxy) => proxy.nodes);
  const own = proxies.find((proxy) => proxy.address === address)?.nodes ?? [];
  return own
    .filter(({ slotCount, peer }) => {
      const replica = nodes.find((node) => node.address === peer);
      return slotCount > 0 && (replica?.replication?.isLinkUp !== true || replica.isOutOfSync);
    })
    .map((master) => `the replica of ${master.address} is not in sync`);
}

/** Lists what keeps the surviving proxies from serving every slot after the proxy at `killed` has died. */
export function findFailoverProblems(
  { proxies, blocked }: Snapshot,
  killed: string,
  isRunning: (address: string) => boolean,
): string[] {
  const problems = blocked.map(({ node, message }) => `failover of ${node} is blocked: ${message}`);
  const victim = proxies.find(({ address }) => address === killed);
  if (victim !== undefined && !victim.isFailed && !victim.isReported) {
    problems.push(`no coordinator has reported proxy ${killed}`);
  }
  const nodes = proxies.flatMap((proxy) => proxy.nodes);
  // The master of a lagging replica gets its lease from the broker instead.
  const canRenewLease = (replica: string): boolean =>
    isRunning(replica) ||
    nodes.some(({ address, lagging }) => address === replica && lagging !== undefined);
  for (const proxy of proxies.filter(({ cluster }) => cluster !== null)) {
    if (isRunning(proxy.address)) problems.push(...findSurvivorProblems(proxy, canRenewLease));
    else if (proxy.nodes.some(({ slotCount }) => slotCount > 0)) {
      problems.push(`proxy ${proxy.address} is down and still has masters`);
    }
  }
  return problems;
}

function findSurvivorProblems(
  proxy: ProxyStatus,
  canRenewLease: (replica: string) => boolean,
): string[] {
  if ((proxy.epoch ?? -1) < proxy.desiredEpoch || proxy.coveredSlots !== SLOT_COUNT) {
    return [`proxy ${proxy.address} does not have the current metadata`];
  }
  return proxy.nodes
    .filter(({ slotCount, replication, mode, peer }) => {
      // A lease from a dead host is about to expire, which blocks the master until it is solo.
      const isLeaseExpiring = mode === 'lease' && !canRenewLease(peer ?? '');
      const isServing = replication?.role === 'master' && mode !== null && mode !== 'waiting';
      return slotCount > 0 && (!isServing || isLeaseExpiring);
    })
    .map(({ address }) => `master ${address} is not serving yet`);
}
