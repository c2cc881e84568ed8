import type {
  ClusterName,
  Epoch,
  MigrationTask,
  NodeAddress,
  ProxyMeta,
  SyncRequest,
  UserRequest,
  SpareAssignment,
} from '@undermoon/cluster-meta';
import type { Variants } from '@undermoon/runtime';
import type { BrokerCursor } from './broker-cursor.ts';
import type { CoordinatorNotice } from './notice.ts';

/** Which of the two metadata commands to send. At least one is true. */
export interface PushParts {
  readonly repl: boolean;
  readonly cluster: boolean;
}

/** Makes the proxy process with this boot ID follow the failover protocol. Other processes reject the push. */
export interface PushLease {
  readonly bootId: string;
  readonly leaseMs: number;
}

/** A side effect for the shell to run. Unless noted, it produces exactly one event within its timeout. */
export type CoordinatorEffect = Variants<Effects>;

interface Effects {
  probe: {
    id: number;
    address: NodeAddress;
    /** The number of unserved slots on other proxies of the cluster, as seen by this coordinator. */
    downSlots: number;
    spare?: SpareAssignment;
    /** Set while this coordinator blames the proxy for a broken client port. */
    isUnusable?: boolean;
  };
  /** Waits until the proxy's heartbeat differs from the last one, for at most `HEARTBEAT_WATCH_MS`. */
  'watch-proxy': { id: number; address: NodeAddress };
  /** Opens a new connection to each of these client ports of the proxy. */
  'check-client-ports': { id: number; address: NodeAddress; ports: readonly NodeAddress[] };
  inspect: { id: number; address: NodeAddress };
  push: {
    id: number;
    address: NodeAddress;
    meta: ProxyMeta;
    parts: PushParts;
    /** `null` if leases are disabled, or if the proxy or the broker is of undermoon 0.6.2. */
    lease: PushLease | null;
  };
  'sync-shards': { id: number; requests: readonly SyncRequest[] };
  'relay-user-request': { address: NodeAddress; request: UserRequest };
  'read-inventory': InventoryQuery & { id: number };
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
  'read-proxy': { id: number; address: NodeAddress };
  'report-failure': { id: number; address: NodeAddress };
  'withdraw-report': { id: number; address: NodeAddress };
  /** Fails over the shard of the master `node`, or with `null` the entire proxy. */
  failover: { id: number; address: NodeAddress; node: NodeAddress | null; outage: Outage };
  /** Registers a failed proxy again. */
  register: { id: number; address: NodeAddress };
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

/** What the broker needs to know in order to delay a replacement. See `FailoverOptions` of its API. */
export interface Outage {
  readonly downForMs: number;
  readonly forReplacement: boolean;
}

/** What a read of the broker's inventory includes. */
export interface InventoryQuery {
  /** Skips listing the addresses if the broker still has this epoch. */
  readonly knownEpoch: Epoch | null;
  /** Also skips the failures in that case. */
  readonly isBrief: boolean;
  readonly withFailures: boolean;
  /** Also finds out whether the broker is of undermoon 0.6.2. */
  readonly withVersion: boolean;
}
