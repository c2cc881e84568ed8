import type { ClusterName, Epoch, NodeAddress } from '@undermoon/cluster-meta';
import type { Variants } from '@undermoon/runtime';
import type { BlockedReason } from './blocked-reason.ts';

/**
 * An event for operators. Each produces one log line and one call of the `onEvent` option. `code` fields contain
 * error codes of this package, the broker API or the operating system.
 */
export type CoordinatorNotice = Variants<Notices>;

interface Notices {
  'failure-reported': { address: NodeAddress };
  'report-failed': { address: NodeAddress; code: string };
  /** A live proxy cannot reach one of its Redis masters. */
  'server-unreachable': { address: NodeAddress; node: NodeAddress };
  /** The broker acknowledged the report of this proxy for its unreachable server. */
  'server-reported': { address: NodeAddress; node: NodeAddress };
  /** The master has been down long enough, but failover is blocked. Emitted once per reason. */
  'server-failover-blocked': { address: NodeAddress; node: NodeAddress; reason: BlockedReason };
  /** The proxy no longer has an unreachable master. */
  'server-alert-cleared': {
    address: NodeAddress;
    node: NodeAddress;
    /** True if the server recovered; false if it is no longer a master or its status is unknown. */
    isReachable: boolean;
  };
  'server-circuit-breaker-opened': { failing: number; targets: number };
  'server-circuit-breaker-closed': { failing: number; targets: number };
  'proxy-returned': {
    address: NodeAddress;
    /** The broker still lists it as failed: it has to be registered again before it is used. */
    isMarkedFailed: boolean;
  };
  'proxy-restarted': { address: NodeAddress; fromEpoch: Epoch; toEpoch: Epoch };
  'failover-done': { address: NodeAddress; replacement: NodeAddress | null };
  'failover-failed': { address: NodeAddress; code: string; retryInMs: number };
  /** Failover is blocked because no replica is known to be in sync. Emitted once per reason. */
  'failover-blocked': { address: NodeAddress; reason: string };
  /** A failed proxy responds again but has been flapping, so it must stay healthy for longer than usual. */
  'rejoin-delayed': { address: NodeAddress; neededMs: number };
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
