import type { MassFailure } from '@undermoon/broker-api';
import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import { listDownMasters } from './failures.ts';
import type { CoordinatorState } from './state.ts';

/** A proxy whose failover or rejoin is blocked, with the reason. */
export interface BlockedProxy {
  readonly address: NodeAddress;
  readonly what: 'failover' | 'return';
  readonly reason: string;
}

/** A summary of the coordinator's state, as shown by `/health`. */
export interface CoordinatorStatus {
  readonly brokerReach: 'unknown' | 'reachable' | 'unreachable';
  readonly brokerEpoch: number | null;
  readonly clusters: readonly ClusterName[];
  readonly proxies: number;
  readonly alive: number;
  /** Proxies whose last probe failed or is overdue, but that are not down yet. */
  readonly suspect: number;
  /** Proxies that have exited, or have been silent for `failureTimeoutMs`. */
  readonly down: number;
  /** Proxies that reject probes, usually because of a wrong `controlPassword`. */
  readonly rejecting: number;
  /** Proxies that respond but have a Redis master that is down. */
  readonly missingMasters: number;
  /** Proxies whose metadata is not known to be up to date. */
  readonly behind: number;
  /** Proxies with a higher epoch than the broker's. */
  readonly ahead: number;
  /** Proxies whose failover or rejoin is blocked. */
  readonly blocked: readonly BlockedProxy[];
  /** Set while most proxies fail at once. Only those whose partner responds are failed over then. */
  readonly massFailure: MassFailure | null;
}

export function getStatus(state: CoordinatorState): CoordinatorStatus {
  const counts = { unknown: 0, alive: 0, suspect: 0, down: 0, rejecting: 0 };
  let missingMasters = 0;
  for (const [address, { health }] of state.detector.targets) {
    counts[health] += 1;
    if (listDownMasters(state, address).length > 0) missingMasters += 1;
  }
  let behind = 0;
  for (const entry of state.sync.entries.values()) {
    const desired = entry.desired?.epoch ?? null;
    if (desired === null || desired > entry.ackedCluster || desired > entry.ackedRepl) behind += 1;
  }
  return {
    brokerReach: state.broker.reach,
    brokerEpoch: state.broker.epoch,
    clusters: [...state.broker.clusters.keys()],
    proxies: state.detector.targets.size,
    alive: counts.alive,
    suspect: counts.suspect,
    down: counts.down,
    rejecting: counts.rejecting,
    missingMasters,
    behind,
    ahead: state.epochs.ahead.size,
    blocked: listBlockedProxies(state),
    massFailure: state.detector.circuitBreaker,
  };
}

function listBlockedProxies({
  failures,
  returns,
  settings,
}: CoordinatorState): readonly BlockedProxy[] {
  const blocked = new Map<NodeAddress, BlockedProxy>();
  for (const address of returns.returning.keys()) {
    const reason = `healthy for less than ${Math.round(settings.returnAfterMs / 1000)} s`;
    blocked.set(address, { address, what: 'return', reason });
  }
  for (const [address, { failovers }] of failures.cases) {
    for (const { error } of failovers.values()) {
      if (error?.reason && error.reason !== 'AWAITED')
        blocked.set(address, { address, what: 'failover', reason: error.reason });
    }
  }
  return [...blocked.values()];
}
