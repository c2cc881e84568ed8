import type { Heal } from '@undermoon/e2e/chaos/network';

/** The faults, in table order. All but the last hit the master of a key. A host that is cut off is still reached by its clients. */
export const FAULT_KINDS = [
  'host-killed',
  'host-frozen',
  'host-partitioned',
  'host-cut-off',
  'redis-killed',
  'replica-lost',
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];

/** Injects a fault without further delay. */
export type Inject = () => Heal | Promise<Heal>;

/** A running cluster under test on simulated hosts, in which every master has one replica. */
export interface FailoverSubject {
  /** The addresses that clients connect to. */
  readonly nodes: readonly string[];
  /** Looks up the master and the replica of a key, so that the lookup is not part of a measurement. */
  prepareFault(kind: FaultKind, key: string): Promise<Inject>;
  /** Waits until every master is ready to fail over again. */
  untilHealthy(): Promise<void>;
  /** Performs a planned switchover of the master of a key, which clients should not notice. */
  switchOver(key: string): Promise<void>;
  /** Kills the broker and the coordinators, if there are any. */
  killControlPlane(): Promise<Heal>;
  stop(): Promise<void>;
}
