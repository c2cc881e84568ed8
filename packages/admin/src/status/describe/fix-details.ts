import type { BackupStatus, BlockedFailover, ClientOutage } from '@undermoon/broker-api/client';
import type { ExistingData, LinkError } from '@undermoon/cluster-meta';

import type { Instructions } from './installation.ts';
import type { ProblemCode } from '../problem-codes.ts';

/** A proxy or a Redis server that does not reply. */
export interface Outage {
  /** It may be gone for good, and no spare could replace it. */
  readonly needsSpare: boolean;
  /** Present if spares can replace this proxy at once. */
  readonly replaceableProxy?: string;
}

/** Broken links with a common cause. */
export interface BrokenPath {
  readonly error: LinkError['kind'];
  readonly isSourceAtFault: boolean;
  /** The ends of the first link. */
  readonly from: { readonly name: string; readonly host: string };
  readonly to: BrokenPath['from'];
  readonly sourceHosts: readonly string[];
  readonly ports: readonly number[];
}

/** The most frequent error that clients get. */
export interface CommonError {
  readonly type: string;
  readonly isClientError: boolean;
  /** The user who gets it most often, and that user's denied commands. An empty name stands for a denied key. */
  readonly user: string;
  readonly commands: readonly string[];
}

/** What the fix of each code depends on, apart from the subject and the cluster of the problem. */
export interface FixDetails {
  METADATA_LOST: { hasConflicts: boolean };
  BROKER_CUT_OFF: { broker: string };
  FAILOVER_BLOCKED: Pick<BlockedFailover, 'reason' | 'command' | 'loss'>;
  /** `rejection` is the problem that the error stands for. `hasListedCause`: another problem has the fix. */
  SHARD_UNAVAILABLE: {
    address: string;
    isPortDown: boolean;
    isTimeout: boolean;
    hasListedCause: boolean;
    rejection?: ProblemCode | undefined;
  };
  PROXY_UNREACHABLE: Outage;
  MASTER_UNREACHABLE: Outage;
  REPLICA_UNREACHABLE: Outage;
  PROXY_UNUSABLE: Pick<ClientOutage, 'cause'> & { host: string; port: number };
  PROXY_OUT_OF_FILES: { host: string };
  /** `blocked`: it replies on its cluster port, but not on its control port. */
  PROXY_FAILED: {
    host: string;
    state: 'down' | 'blocked' | 'running';
    downServers: readonly string[];
    unwritableServer?: string | undefined;
  };
  SHARD_DOWN: { proxy: string; usesSpares: boolean };
  SERVER_NOT_EMPTY: { proxy: string; data: ExistingData };
  MASTER_RESTARTED: { proxy: string };
  SERVER_BUSY: { proxy: string };
  WRONG_ROLE: { proxy: string };
  /** The number of replicas that the cluster could settle for, or `null` if its durability forbids that. */
  REPLICA_MISSING: { replicas: number | null };
  REPLICA_LAGGING: { master: string | null };
  REPLICA_OUT_OF_SYNC: { master: string | null; isMasterDown: boolean };
  /** `masterRelease` is present if the replica runs another one. */
  FULL_SYNC_FAILING: {
    isDiskFull?: boolean;
    masterRelease?: string;
    denied?: { master: string; user: string };
  };
  MEMORY_FULL: { shardCount: number };
  MEMORY_HIGH: { shardCount: number };
  DISK_WRITE_ERROR: { proxy: string; canSwitch: boolean };
  /** The variable for the missing password, or `null` if TLS fails. */
  ACCESS_DENIED: { variable: string | null };
  CLIENT_PORTS_UNREACHABLE: { vantage: string };
  STANDBY_BEHIND: { isRunning: boolean; location: string | null };
  CLUSTER_DEMOTED: { isSuperseded: boolean };
  BACKUP_STALE: Pick<BackupStatus, 'report'>;
  BACKUP_DAMAGED: Pick<BackupStatus, 'report'> & { needsReplay: boolean };
  CLIENTS_WAITING: { waitsFor: 'server' | 'link' | 'routes' };
  /** The rule that would end the copies, `null` if there is none, or `undefined` if the keys are not known. */
  LARGE_COPIES: { prefix?: string | null };
  ERROR_RATE_HIGH: CommonError;
  MIGRATION_DELAYED: { isHandedOver: boolean };
  MIGRATION_UNSUPPORTED: { legacyProxy: string; upgradedProxy: string };
  SHAPE_UNFINISHED: { shardCount: number; replicas: number };
  PROXY_DRAINED: { purpose: 'maintenance' | 'reboot' | 'recovery' };
  SPARES_RESERVED: { neededBy: string };
  /** The cluster of chunks that the spare has the wrong number of servers for, or `null`. */
  SPARE_UNUSABLE: { chunkCluster: string | null };
  ETCD_MEMBER_DOWN: { host: string };
  BROKER_DOWN: { host: string };
  COORDINATOR_DOWN: { host: string };
  /** `isSpread`: the shard has a replica in another zone, which is not in sync. */
  SHARD_IN_ONE_ZONE: { isSpread: boolean; replicaProxy: string | undefined };
  LINK_DOWN: BrokenPath;
  REDIS_SETTING_DRIFT: { name: string };
  REDIS_SETTING_REJECTED: { name: string };
  SHARD_SETTINGS_DIFFER: { name: string };
  SYNC_SETTINGS_UNSUITABLE: { settings: Readonly<Record<string, string>>; needsRestart: boolean };
  RECEIPTS_DENIED: { user: string };
  BACKLOG_SMALL: { size: string };
  NO_SPARE: { isChunks: boolean };
  NO_PASSWORD: { setting: 'password' | 'control_password' | 'backend_password' };
}

/** The details of one code. Most codes have none. */
export type DetailsOf<Code extends ProblemCode> = Code extends keyof FixDetails
  ? Readonly<FixDetails[Code]>
  : unknown;

/** Writes the `fix` of a problem for one installation. */
export type Fix<Code extends ProblemCode> = (
  details: { readonly subject: string; readonly cluster: string | null } & DetailsOf<Code>,
  how: Instructions,
) => string;
