import type { AffectedKey } from './outage.ts';

/** The fault to inject: kill or freeze all processes of a host, or kill a single Redis master. */
export type FaultKind = 'host-killed' | 'host-frozen' | 'redis-killed';

/** All fault kinds, in table order. */
export const FAULT_KINDS: readonly FaultKind[] = ['host-killed', 'host-frozen', 'redis-killed'];

/** A running cluster under test, in which every master has one replica. */
export interface FailoverSubject {
  readonly name: string;
  /** Makes a master fail and returns one of its keys. */
  injectFault(kind: FaultKind): Promise<AffectedKey>;
  /** Restores the failed processes and waits until the cluster is healthy. */
  heal(): Promise<void>;
  /** Seed addresses for clients. */
  readonly addresses: readonly string[];
  /** Performs a planned switchover of one master, which clients should not notice. */
  switchOver(): Promise<void>;
  stop(): Promise<void>;
}
