import type { Epoch, NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import type { RespWriter } from '@undermoon/resp';
import type { Clock, Logger } from '@undermoon/runtime';
import type { ConfigSource } from './config-table.ts';
import type { Fields } from '../stats/info.ts';
import type { RoutingTable } from '../routing/routing-table.ts';
import type { ClusterReplies } from './cluster-replies.ts';
import type { LeaseKeeper } from '../node/lease/lease-keeper.ts';
import type { YieldedMasters } from '../node/lease/yielded-masters.ts';
import type { LoopAnswer, LoopQuestion } from '../session/loop-question.ts';
import type { SlotMigrator } from '../node/slot-migrator.ts';
import type {
  ReplicationRunner,
  ReplicationRunnerOptions,
} from '../node/replication/replication-runner.ts';
import type { ProxyStats } from '../stats/proxy-stats.ts';

export interface ProxyControlOptions {
  /** How clients and other proxies reach this proxy. */
  readonly announceAddress: NodeAddress;
  /** How clients reach it as a replica; null: they cannot. */
  readonly announceReplicaAddress: NodeAddress | null;
  readonly clientHost?: string | null | undefined;
  /** Further parameters of CONFIG. They take precedence over fixed ones of the same name. */
  readonly config: ConfigSource;
  readonly logger: Logger;
  readonly clock: Clock;
  /** The version of the package, for INFO. */
  readonly version: string;
  /** It is called once, after the reply to UMCTL SHUTDOWN was written. */
  readonly onShutdown: () => void;
  readonly stats: () => ProxyStats;
  /** Sets all counters to zero, for CONFIG RESETSTAT. */
  readonly resetStats: () => void;
  readonly replication?: Partial<ReplicationSettings>;
  /** The event loops read here until when they may serve: see `ServingPermit`. */
  readonly permitUntil?: Float64Array;
  /** Asks every event loop. If it is left out there are none. */
  readonly askLoops?: (question: LoopQuestion, take: (answer: LoopAnswer) => void) => void;
}

export interface ReplicationSettings extends Pick<
  ReplicationRunnerOptions,
  | 'checkIntervalMs'
  | 'connectTimeoutMs'
  | 'commandTimeoutMs'
  | 'retryMinMs'
  | 'credentials'
  | 'controlCredentials'
> {
  /** How long clients wait for a master that is moving. */
  readonly waitMs: number;
  /** How long writes wait for the replica before they are acknowledged without it, with the durability `replicated`. */
  readonly ackTimeoutMs: number;
  /** The most Redis servers that one SETREPL, and masters that one SETCLUSTER, may name beside the proxy. */
  readonly localNodesMax: number;
}

export interface ControlState {
  readonly options: ProxyControlOptions;
  readonly config: ConfigSource;
  readonly localNodesMax: number;
  readonly replication: ReplicationRunner;
  readonly lease: LeaseKeeper;
  readonly mover: SlotMigrator;
  readonly yielded: YieldedMasters;
  readonly clusterReplies: ClusterReplies;
  /** The routing table, exactly as the metadata says. */
  metadata: RoutingTable;
  /** The same with slots that have already moved to their new owner. The metadata says so only later. */
  table: RoutingTable;
  replicationEpoch: Epoch;
  isShuttingDown: boolean;
  setTable(table: RoutingTable): void;
  setRoles(entries: readonly ReplEntry[]): void;
}

/** What the reply to a command depends on besides the command itself. */
export interface ControlSession {
  readonly protocol: 2 | 3;
  /** The client sees one Redis server, not a cluster. */
  readonly isPlain: boolean;
  readonly isReplicaPort: boolean;
  /** What the servers answered, which INFO or CONFIG GET needs. */
  readonly fromServers: Fields;
}

export type ReplyTaker = (reply: Buffer) => void;

export interface ControlCall {
  readonly args: readonly Buffer[];
  readonly session: ControlSession;
  readonly writer: RespWriter;
}
