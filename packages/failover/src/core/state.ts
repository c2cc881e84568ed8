import type { MassFailure } from '@undermoon/broker-api';
import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import type { BrokerView } from './broker-view.ts';
import { newBrokerView } from './broker-view.ts';
import type { BrokerWatch } from './broker-watch.ts';
import { newBrokerWatch } from './broker-watch.ts';
import type { DetectorState } from './detector.ts';
import { newDetector } from './detector.ts';
import type { EpochWatchState } from './epoch-recovery.ts';
import { newEpochWatch } from './epoch-recovery.ts';
import type { FailureHandlerState } from './failure-handler.ts';
import { newFailureHandler } from './failure-handler.ts';
import type { LeaseState } from './lease.ts';
import { newLeases } from './lease.ts';
import type { MetaSyncState } from './meta-sync.ts';
import { newMetaSync } from './meta-sync.ts';
import type { MigrationSyncState } from './migration-sync.ts';
import { newMigrationSync } from './migration-sync.ts';
import type { ReturnState } from './proxy-return.ts';
import { newReturns } from './proxy-return.ts';
import type { WithdrawalState } from './report-withdrawal.ts';
import { newWithdrawals } from './report-withdrawal.ts';
import type { BalanceState } from './role-balance.ts';
import { newBalances } from './role-balance.ts';
import type { Job } from './schedule.ts';
import type { ServerWatchState } from './server-watch.ts';
import { newServerWatch } from './server-watch.ts';
import type { CoordinatorSettings } from './settings.ts';

/** The state of a coordinator. It is not persisted; a new process rebuilds it from the broker and the proxies. */
export interface CoordinatorState {
  readonly settings: CoordinatorSettings;
  readonly lastTickAt: number | null;
  readonly broker: BrokerView;
  readonly watch: BrokerWatch;
  readonly detector: DetectorState;
  readonly servers: ServerWatchState;
  readonly leases: LeaseState;
  readonly returns: ReturnState;
  readonly balances: BalanceState;
  readonly nextHealingAt: number;
  readonly withdrawals: WithdrawalState;
  readonly sync: MetaSyncState;
  readonly migrations: MigrationSyncState;
  readonly failures: FailureHandlerState;
  readonly epochs: EpochWatchState;
  /** The inspection schedule of each proxy. */
  readonly inspections: ReadonlyMap<NodeAddress, Job>;
  readonly nextInspectionId: number;
  /** Consecutive failed inspections per proxy, so that a failure is reported only once. */
  readonly inspectionMisses: ReadonlyMap<NodeAddress, number>;
}

export function newCoordinatorState(settings: CoordinatorSettings): CoordinatorState {
  return {
    settings,
    lastTickAt: null,
    broker: newBrokerView(),
    watch: newBrokerWatch(),
    detector: newDetector(),
    servers: newServerWatch(),
    leases: newLeases(),
    returns: newReturns(),
    balances: newBalances(),
    nextHealingAt: -Infinity,
    withdrawals: newWithdrawals(),
    sync: newMetaSync(),
    migrations: newMigrationSync(),
    failures: newFailureHandler(),
    epochs: newEpochWatch(),
    inspections: new Map(),
    nextInspectionId: 1,
    inspectionMisses: new Map(),
  };
}

/** A proxy whose failover or rejoin is blocked, with the reason. */
export interface BlockedProxy {
  readonly address: NodeAddress;
  readonly what: 'failover' | 'return';
  readonly reason: string;
}

/** A summary of the coordinator's state, as shown by INFO. */
export interface CoordinatorStatus {
  readonly brokerReach: 'unknown' | 'reachable' | 'unreachable';
  readonly brokerEpoch: number | null;
  readonly clusters: readonly ClusterName[];
  readonly proxies: number;
  readonly alive: number;
  readonly suspect: number;
  /** Reported to the broker as dead, or marked failed there. */
  readonly reported: number;
  /** Proxies that respond but cannot reach a Redis master. */
  readonly missingMasters: number;
  /** Proxies whose metadata is not known to be up to date. */
  readonly behind: number;
  /** Proxies with a higher epoch than the broker's. */
  readonly ahead: number;
  /** Proxies whose failover or rejoin is blocked. */
  readonly blocked: readonly BlockedProxy[];
  /** Set while reports and failovers are suspended because most proxies, or their masters, fail at once. */
  readonly massFailure: MassFailure | null;
}

export function getStatus(state: CoordinatorState): CoordinatorStatus {
  const counts = { unknown: 0, alive: 0, suspect: 0, reported: 0 };
  for (const target of state.detector.targets.values()) counts[target.health.kind] += 1;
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
    reported: counts.reported,
    missingMasters: state.servers.cases.size,
    behind,
    ahead: state.epochs.ahead.size,
    blocked: listBlockedProxies(state),
    massFailure: getMassFailure(state),
  };
}

/** Returns the mass failure that suspends reports and failovers, or `null` if there is none. */
export function getMassFailure({ detector, servers }: CoordinatorState): MassFailure | null {
  if (detector.circuitBreaker !== null) return { what: 'proxies', ...detector.circuitBreaker };
  return servers.circuitBreaker === null ? null : { what: 'masters', ...servers.circuitBreaker };
}

function listBlockedProxies({
  failures,
  servers,
  returns,
}: CoordinatorState): readonly BlockedProxy[] {
  const blocked = new Map<NodeAddress, BlockedProxy>();
  for (const [address, { neededMs }] of returns.returning) {
    const reason = `healthy for less than ${Math.round(neededMs / 1000)} s`;
    blocked.set(address, { address, what: 'return', reason });
  }
  for (const [address, entry] of servers.cases) {
    if (entry.kind !== 'blocked') continue;
    blocked.set(address, { address, what: 'failover', reason: entry.reason });
  }
  for (const [address, { blockedReason: reason }] of failures.cases) {
    if (reason !== null) blocked.set(address, { address, what: 'failover', reason });
  }
  return [...blocked.values()];
}
