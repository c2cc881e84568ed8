import type { ClusterName, Epoch, NodeAddress, ServerHealth } from '@undermoon/cluster-meta';
import type { Variants } from '@undermoon/runtime';

/**
 * An event for operators. The coordinator logs and emits each one. `code` fields contain
 * error codes of this package, the broker API or the operating system.
 */
export type CoordinatorNotice = Variants<CoordinatorNotices>;

/**
 * The events of a coordinator. Each notice is emitted under its `kind`, and then as `notice`. A listener that throws
 * or rejects is logged, and affects neither the coordinator nor other listeners.
 */
export type CoordinatorEvents = {
  [Notice in CoordinatorNotice as Notice['kind']]: [notice: Notice];
} & { notice: [notice: CoordinatorNotice] };

/** The fields of a notice about a master and its replica. */
export interface ShardNotice {
  clusterName: ClusterName;
  master: NodeAddress;
  replica: NodeAddress;
}

/** The fields of each notice, by its kind. `address` is a proxy and `node` is one of its Redis servers. */
export interface CoordinatorNotices {
  /** The broker has accepted this coordinator's report that the proxy or one of its servers is down. */
  'failure-reported': { address: NodeAddress };
  'report-failed': { address: NodeAddress; code: string };
  /** The proxy is running but rejects probes, usually because of a wrong password. It is not failed over. */
  'probe-rejected': { address: NodeAddress; message: string };
  'server-unavailable': {
    address: NodeAddress;
    node: NodeAddress;
    problem: NonNullable<ServerHealth['problem']>;
  };
  'server-recovered': { address: NodeAddress; node: NodeAddress };
  /** The master serves under a lease from the broker, and can still be failed over. */
  'replica-lagging': ShardNotice;
  /** The master continues without its replica, and cannot be failed over until that is back in sync. */
  'replica-out-of-sync': ShardNotice;
  'replica-in-sync': ShardNotice;
  /** The broker did not accept the masters' sync requests. Emitted once per code. */
  'relay-failed': { code: string };
  /** The broker did not accept a change to ACL users that was made at this proxy. Emitted once per code. */
  'user-relay-failed': { address: NodeAddress; code: string };
  'proxy-returned': {
    address: NodeAddress;
    /** The broker still lists it as failed: it has to be registered again before it is used. */
    isMarkedFailed: boolean;
  };
  /** The proxy replies to heartbeats, but has not accepted clients on this port for some seconds, while others have. */
  'proxy-unusable': { address: NodeAddress; port: number; message: string };
  'proxy-usable': { address: NodeAddress };
  'proxy-restarted': { address: NodeAddress };
  /** The replicas in `promoted` have replaced failed masters on `address`, whichever coordinator requested it. */
  'failover-done': {
    clusterName: ClusterName;
    address: NodeAddress;
    promoted: readonly NodeAddress[];
  };
  /** The request is retried. `node` is `null` if it is for the entire proxy. Emitted once per code. */
  'failover-failed': { address: NodeAddress; node: NodeAddress | null; code: string };
  /** The broker will not continue because data could be lost. Emitted once per reason. */
  'failover-blocked': {
    address: NodeAddress;
    node: NodeAddress | null;
    reason: string;
    /** The broker's explanation, including what a forced failover would lose. */
    message: string | null;
    /** The CLI command that forces the failover. */
    command: string | null;
  };
  /** A spare has taken the place of a proxy, usually one that has failed. */
  'proxy-replaced': { clusterName: ClusterName; address: NodeAddress; replacement: NodeAddress };
  /** A failed proxy cannot be replaced, so the masters on its partner have no replicas. Emitted once. */
  'spare-missing': { address: NodeAddress; message: string | null };
  'replacement-delayed': { address: NodeAddress; message: string | null };
  /** A failed proxy has stayed healthy long enough and was registered again. */
  'proxy-registered': { address: NodeAddress };
  'register-failed': { address: NodeAddress; code: string; retryInMs: number };
  /** Masters were moved back to proxies that had none. A `code` means that this was incomplete. */
  'roles-balanced': { name: ClusterName; code: string | null };
  'metadata-pushed': {
    address: NodeAddress;
    clusterName: ClusterName | null;
    epoch: Epoch;
    /** False if the proxy already had this metadata or a newer version. */
    isNew: boolean;
    tookMs: number;
  };
  'metadata-warning': { address: NodeAddress; epoch: Epoch; text: string };
  'push-failed': { address: NodeAddress; epoch: Epoch; code: string; retryInMs: number };
  'migration-committed': {
    clusterName: ClusterName;
    source: NodeAddress;
    destination: NodeAddress;
    epoch: Epoch;
  };
  'commit-failed': { clusterName: ClusterName; code: string; retryInMs: number };
  'inspection-failed': { address: NodeAddress; code: string };
  'circuit-breaker-opened': { failing: number; targets: number };
  'circuit-breaker-closed': { failing: number; targets: number };
  'broker-unreachable': { code: string };
  'broker-reachable': object;
  /** The watch on the broker is established. */
  'broker-watched': object;
  /** The watch failed. Changes are detected by polling until it recovers. */
  'broker-watch-lost': { code: string };
  'broker-read-failed': { what: string; code: string };
  'broker-epoch-regressed': { fromEpoch: Epoch; toEpoch: Epoch };
  'epoch-ahead': { address: NodeAddress; proxyEpoch: Epoch; brokerEpoch: Epoch };
  'epoch-caught-up': { address: NodeAddress };
  'epoch-recovery': { code: string | null };
  stalled: { lateMs: number };
}
