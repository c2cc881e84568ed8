import type { NodeStatus, ProxyStatus, Snapshot } from '@undermoon/admin';
import { SLOT_COUNT } from '@undermoon/slots';

/** Lists the replicas of a master of `proxy`. */
export function listReplicas(
  { proxies }: Snapshot,
  proxy: ProxyStatus,
  master: NodeStatus,
): NodeStatus[] {
  return proxies
    .filter(({ cluster }) => cluster === proxy.cluster)
    .flatMap(({ nodes }) => nodes)
    .filter(({ role, shard }) => role === 'replica' && shard === master.shard);
}

/** Returns the witness of a master: `null` if it has none now, or `undefined` if its cluster uses no witnesses. */
export function findWitness(
  { shapes }: Snapshot,
  proxy: ProxyStatus,
  master: NodeStatus,
): string | null | undefined {
  const witnesses = shapes?.find(({ cluster }) => cluster === proxy.cluster)?.witnesses;
  return witnesses && (witnesses[master.address] ?? null);
}

/** Checks whether another host has a running server that could become a replica for the masters of `proxy`. */
export function hasFreeServer(
  { proxies }: Snapshot,
  proxy: ProxyStatus,
  isRunning: (address: string) => boolean,
): boolean {
  return proxies.some(
    (other) =>
      other !== proxy &&
      isRunning(other.address) &&
      (other.cluster === null ||
        (other.cluster === proxy.cluster && other.nodes.some(({ shard }) => shard === null))),
  );
}

/** Lists what keeps the surviving proxies from serving every slot after the proxy at `killed` has died. */
export function findFailoverProblems(
  snapshot: Snapshot,
  killed: string,
  isRunning: (address: string) => boolean,
): string[] {
  const { proxies, blocked } = snapshot;
  const problems = blocked.map(({ node, message }) => `failover of ${node} is blocked: ${message}`);
  const victim = proxies.find(({ address }) => address === killed);
  if (victim !== undefined && !victim.isFailed && !victim.isReported) {
    problems.push(`no coordinator has reported proxy ${killed}`);
  }
  for (const proxy of proxies.filter(({ cluster }) => cluster !== null)) {
    if (isRunning(proxy.address))
      problems.push(...findSurvivorProblems(snapshot, proxy, isRunning));
    else if (proxy.nodes.some(({ slotCount }) => slotCount > 0)) {
      problems.push(`proxy ${proxy.address} is down and still has masters`);
    }
  }
  return problems;
}

function findSurvivorProblems(
  snapshot: Snapshot,
  proxy: ProxyStatus,
  isRunning: (address: string) => boolean,
): string[] {
  if ((proxy.epoch ?? -1) < proxy.desiredEpoch || proxy.coveredSlots !== SLOT_COUNT) {
    return [`proxy ${proxy.address} does not have the current metadata`];
  }
  return proxy.nodes
    .filter((master) => {
      const { slotCount, replication, mode } = master;
      const needed = listReplicas(snapshot, proxy, master).filter(
        ({ isOutOfSync, lagging }) => !isOutOfSync || lagging !== undefined,
      );
      // A lease from a dead host is about to expire, which blocks the master until it has dropped that replica. The
      // master of a lagging replica gets its lease from the broker instead.
      const witness = findWitness(snapshot, proxy, master);
      const canRenewLease = witness
        ? isRunning(witness)
        : needed.length > 0 &&
          needed.every(({ address, lagging }) => isRunning(address) || lagging !== undefined);
      const isLeaseExpiring = mode === 'lease' && !canRenewLease;
      const isServing = replication?.role === 'master' && mode !== null && mode !== 'waiting';
      return slotCount > 0 && (!isServing || isLeaseExpiring);
    })
    .map(({ address }) => `master ${address} is not serving yet`);
}
