import type {
  ClusterMeta,
  ClusterName,
  Epoch,
  Heartbeat,
  MigrationTask,
  NodeAddress,
  ProxyMeta,
} from '@undermoon/cluster-meta';
import type { Variants } from '@undermoon/runtime';
import type { BrokerCursor } from './broker-cursor.ts';
import type { PortFailure } from './port-failure.ts';

/** The time and the random number that the reducer uses for one event. */
export interface Moment {
  /** Monotonic milliseconds. */
  readonly at: number;
  /** A random number in [0, 1). */
  readonly draw: number;
}

/** A proxy's reply to SETREPL or SETCLUSTER. `old` means that it already has this epoch or a newer one. */
export type PushReply =
  | { readonly kind: 'ok' }
  | { readonly kind: 'old' }
  | { readonly kind: 'warning'; readonly text: string };

/** The broker's explanation of a rejected request. A field is `null` if it gave none. */
export interface ErrorDetail {
  /** The reason code of a blocked failover. */
  readonly reason: string | null;
  readonly message: string | null;
  /** The CLI command that forces a blocked failover. */
  readonly command: string | null;
}

/** An input to the reducer. `id` identifies the effect that produced it; results with an unknown `id` are dropped. */
export type CoordinatorInput = Variants<Inputs>;

/** What the shell must fetch for an input, which is all but the fields that identify the request. */
export type Fetched<Kind extends keyof Inputs> = Readonly<Omit<Inputs[Kind], 'id' | 'address'>>;

/** A proxy's reply to a probe. */
export interface ProbeReply {
  readonly id: number;
  readonly address: NodeAddress;
  /** `null` for a proxy of undermoon 0.6.2. */
  readonly heartbeat: Heartbeat | null;
}

interface Inputs {
  /** Idle ticks are aligned with `wallMs`, the time of the wall clock, if it is given. */
  tick: { wallMs?: number };
  'brokers-changed': object;
  'probe-succeeded': ProbeReply;
  /** Replies that pass `isRoutineReply`. Each event copies the state of all proxies, so they are handled together. */
  'probes-repeated': { replies: readonly ProbeReply[] };
  /** The proxy replied, but rejected the password or the command. */
  'probe-rejected': { id: number; address: NodeAddress; message: string };
  /** There was no reply. The code is `PROXY_UNREACHABLE` if the connection was refused. */
  'probe-failed': { id: number; address: NodeAddress; code: string };
  /** `hasChanged` is also set if the watch has failed, as it does when the proxy exits. */
  'proxy-watched': { id: number; address: NodeAddress; hasChanged: boolean };
  'client-ports-checked': {
    id: number;
    address: NodeAddress;
    ports: readonly NodeAddress[];
    /** In the order of `ports`. */
    failures: readonly PortFailure[];
  };
  inspected: {
    id: number;
    address: NodeAddress;
    /** `null` if the proxy did not report its epoch. */
    epoch: Epoch | null;
    tasks: readonly MigrationTask[];
    /** The error code if a reply was unusable. */
    code: string | null;
  };
  'inspection-failed': { id: number; address: NodeAddress; code: string };
  pushed: {
    id: number;
    address: NodeAddress;
    /** `null` if the command was not sent. */
    repl: PushReply | null;
    cluster: PushReply | null;
  };
  'push-failed': {
    id: number;
    address: NodeAddress;
    /** The reply to SETREPL when it is SETCLUSTER that failed. */
    repl: PushReply | null;
    /** `PROXY_RESTARTED` if the proxy rejected the boot ID. */
    code: string;
  };
  'shards-synced': { id: number; clusters: readonly ClusterName[] };
  'shard-sync-failed': { id: number; code: string };
  /** `cluster` is the cluster that changed, if any. A `code` means that the broker did not process the request. */
  'user-request-relayed': {
    address: NodeAddress;
    cluster: ClusterName | null;
    code: string | null;
  };
  inventory: {
    id: number;
    epoch: Epoch;
    /** `null` if the list is unchanged. */
    addresses: readonly NodeAddress[] | null;
    /** `null` if the list was not requested. */
    failed: readonly NodeAddress[] | null;
    /** `null` if the list was not requested. */
    failures: readonly NodeAddress[] | null;
    /** The proxies about which the broker has a report from this coordinator, if it says so. */
    reported?: readonly NodeAddress[] | undefined;
    /** True for a broker of undermoon 0.6.2, or `null` if this was not requested. */
    isLegacy: boolean | null;
  };
  'inventory-failed': { id: number; code: string };
  failures: { addresses: readonly NodeAddress[] };
  documents: {
    id: number;
    /** Every cluster's name. */
    names: readonly ClusterName[];
    clusters: readonly ClusterMeta[];
    /** Clusters that could not be read. */
    unread: readonly ClusterName[];
  };
  'documents-failed': { id: number; code: string };
  'free-documents': { id: number; documents: readonly ProxyMeta[]; unread: readonly NodeAddress[] };
  'cluster-document': { cluster: ClusterMeta | null; first: readonly NodeAddress[] };
  /** `document` is `null` if the request failed or the proxy is not registered. */
  'proxy-document': { id: number; address: NodeAddress; document: ProxyMeta | null };
  watched: {
    id: number;
    cursor: BrokerCursor;
    /** The broker cannot list the changes, so a full read is needed. */
    isResync: boolean;
    /** False if some changed documents could not be read, or there were too many to read individually. */
    isComplete: boolean;
    clusters: readonly ClusterMeta[];
    removedClusters: readonly ClusterName[];
    /** Documents of proxies that are in no cluster now. */
    freeProxies: readonly ProxyMeta[];
    removedProxies: readonly NodeAddress[];
  };
  'watch-failed': { id: number; code: string };
  'report-done': { id: number; address: NodeAddress };
  'report-failed': { id: number; address: NodeAddress; code: string };
  'withdrawal-done': { id: number; address: NodeAddress };
  'withdrawal-failed': { id: number; address: NodeAddress };
  'failover-done': { id: number; address: NodeAddress };
  'failover-failed': { id: number; address: NodeAddress; code: string } & ErrorDetail;
  registered: { id: number; address: NodeAddress };
  'register-failed': { id: number; address: NodeAddress; code: string };
  /** A `code` means that balancing failed in part or entirely. */
  balanced: { id: number; name: ClusterName; code: string | null };
  'commit-done': { id: number; key: string };
  'commit-failed': { id: number; key: string; code: string };
  'recovery-done': { code: string | null };
  'read-failed': { what: string; code: string };
}

/** An input with its time and random number. */
export type CoordinatorEvent = CoordinatorInput & Moment;
