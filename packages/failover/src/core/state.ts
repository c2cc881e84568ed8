import type { NodeAddress } from '@undermoon/cluster-meta';
import { newBrokerView, type BrokerView } from './broker-view.ts';
import { newBrokerWatch, type BrokerWatch } from './broker-watch.ts';
import { newClientPorts, type ClientPortState } from './client-ports.ts';
import { newDetector, type DetectorState } from './detector.ts';
import { newEpochWatch, type EpochWatchState } from './epoch-recovery.ts';
import { newFailureHandler, type FailureHandlerState } from './failure-handler.ts';
import { newMetaSync, type MetaSyncState } from './meta-sync.ts';
import { newMigrationSync, type MigrationSyncState } from './migration-sync.ts';
import { newReturns, type ReturnState } from './proxy-return.ts';
import { newRelay, type RelayState } from './relay.ts';
import { newBalances, type BalanceState } from './role-balance.ts';
import type { Job } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

/** The schedule of ticks, as decided by `pacing.ts`. */
export interface Pacing {
  readonly isIdle: boolean;
  /** The time of the last event that was not routine. */
  readonly newsAt: number;
  readonly lastTickAt: number | null;
  /** When the shell must deliver the next `tick`. Any event can change it. */
  readonly nextTickAt: number;
}

/** The state of a coordinator. It is not persisted; a new process rebuilds it from the broker and the proxies. */
export interface CoordinatorState {
  readonly settings: CoordinatorSettings;
  readonly pacing: Pacing;
  readonly broker: BrokerView;
  readonly watch: BrokerWatch;
  readonly detector: DetectorState;
  readonly clientPorts: ClientPortState;
  readonly relay: RelayState;
  readonly returns: ReturnState;
  readonly balances: BalanceState;
  readonly nextHealingAt: number;
  readonly sync: MetaSyncState;
  readonly migrations: MigrationSyncState;
  readonly failures: FailureHandlerState;
  /** For each master that hears from none of its healthy replicas, the time at which it is failed over. */
  readonly isolatedDeadlines: ReadonlyMap<NodeAddress, number>;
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
    pacing: { isIdle: false, newsAt: -Infinity, lastTickAt: null, nextTickAt: -Infinity },
    broker: newBrokerView(),
    watch: newBrokerWatch(),
    detector: newDetector(),
    clientPorts: newClientPorts(),
    relay: newRelay(),
    returns: newReturns(),
    balances: newBalances(),
    nextHealingAt: -Infinity,
    sync: newMetaSync(),
    migrations: newMigrationSync(),
    failures: newFailureHandler(),
    isolatedDeadlines: new Map(),
    epochs: newEpochWatch(),
    inspections: new Map(),
    nextInspectionId: 1,
    inspectionMisses: new Map(),
  };
}
