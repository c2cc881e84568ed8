import type {
  ClusterName,
  Epoch,
  MigrationTask,
  NodeAddress,
  ProxyMeta,
} from '@undermoon/cluster-meta';
import type { Variants } from '@undermoon/runtime';
import type { BrokerCursor } from './broker-cursor.ts';
import type { CoordinatorNotice } from './notice.ts';

/** Which of the two metadata commands to send. At least one is true. */
export interface PushParts {
  readonly repl: boolean;
  readonly cluster: boolean;
}

/** A lease to serve for `leaseMs`, counted from the token's time. A `leaseMs` of 0 never expires. */
export interface LeaseGrant {
  /** A timestamp on the proxy's clock, or 0 if this grant does not extend the lease. */
  readonly token: number;
  readonly leaseMs: number;
  /** The epoch of the newest known metadata for the proxy. The lease is invalid with older metadata. */
  readonly epoch: Epoch;
  /** No other proxy could take over, so this one may serve until further notice. */
  readonly isAlone: boolean;
  /** The number of unserved slots on other proxies of the cluster, as seen by this coordinator. */
  readonly downSlots: number;
}

/** A side effect for the shell to run. Unless noted, it produces exactly one event within its timeout. */
export type CoordinatorEffect = Variants<Effects>;

interface Effects {
  probe: { id: number; address: NodeAddress; lease: LeaseGrant };
  inspect: { id: number; address: NodeAddress };
  push: { id: number; address: NodeAddress; meta: ProxyMeta; parts: PushParts };
  'read-inventory': {
    id: number;
    /** Skips listing the addresses if the broker still has this epoch. */
    knownEpoch: Epoch | null;
    withFailures: boolean;
  };
  'read-epoch': { id: number };
  'read-failures': object;
  /** Waits for changes after `since` and reads the changed documents. With `null`, only fetches the starting cursor. */
  watch: { id: number; since: BrokerCursor | null };
  'read-documents': { id: number };
  'read-free-documents': { id: number; addresses: readonly NodeAddress[] };
  'read-cluster': {
    name: ClusterName;
    /** Proxies to push to before the others, in this order. */
    first: readonly NodeAddress[];
  };
  /** Reads the document of a free proxy. */
  'read-proxy': { address: NodeAddress };
  'report-failure': {
    address: NodeAddress;
    /** How long the proxy or its Redis server has been unreachable. */
    downMs: number;
  };
  'withdraw-report': { id: number; address: NodeAddress };
  failover: { id: number; address: NodeAddress };
  /** Register a proxy again, as its document describes it. */
  register: { id: number; address: NodeAddress; document: ProxyMeta };
  balance: { id: number; name: ClusterName };
  commit: { id: number; key: string; task: MigrationTask };
  'recover-epochs': object;
  /** Closes the connections to this address. Produces no event. */
  forget: { address: NodeAddress };
  /** Produces no event. */
  notice: { notice: CoordinatorNotice };
}

/** Wraps a notice in an effect. */
export function notify(notice: CoordinatorNotice): CoordinatorEffect {
  return { kind: 'notice', notice };
}
