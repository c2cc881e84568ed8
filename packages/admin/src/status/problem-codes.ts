// Every problem code. The tables of docs/reference/problems.md are generated from this one, and fixes.ts has the advice.
import { DOCTOR_PROBLEM_KINDS } from './doctor-problem-codes.ts';

/**
 * - `critical`: clients get errors, or failover is blocked or unavailable.
 * - `warning`: clients are served, but redundancy is reduced or a limit is near.
 * - `info`: worth knowing, and often intended.
 */
export type Severity = 'critical' | 'warning' | 'info';

/** The name of a check of `diagnose`. */
export type CheckName =
  | 'health'
  | 'versions'
  | 'persistence'
  | 'backup'
  | 'limits'
  | 'memory'
  | 'capacity'
  | 'placement'
  | 'configuration'
  | 'security';

/** What all problems with one code have in common. */
export interface ProblemKind {
  /** Its section of the reference. Only `diagnose` reports those of the group `doctor`. */
  readonly group: 'control-plane' | 'cluster' | 'other' | 'doctor';
  /** The severities that it can be found with. A role change or a development setup can lower them to `info`. */
  readonly severities: readonly Severity[];
  /** The check of `diagnose` that reports it. */
  readonly check: CheckName;
  /** Every role change passes through this state, so a monitor reports it as `info` unless it lasts. */
  readonly occursInRoleChange?: true;
  /** A proxy that is behind has it merely because it follows the old metadata, so it is left out then. */
  readonly followsFromOldMetadata?: true;
  /** Present if it says that a component does not respond: the noun for that component. */
  readonly downComponent?: string;
  /** Its subject can be healthy itself, and only suffer from a fault elsewhere. */
  readonly isSymptom?: true;
  /** Its meaning, as Markdown for the reference. */
  readonly text: string;
}

/**
 * The part of `PROBLEM_KINDS` that `status` reports.
 * @internal
 */
export const STATUS_PROBLEM_KINDS = {
  BROKER_NOT_READY: {
    group: 'control-plane',
    severities: ['critical'],
    check: 'health',
    text: 'The broker cannot persist changes.',
  },
  METADATA_LOST: {
    group: 'control-plane',
    severities: ['critical'],
    check: 'health',
    text: "The broker's metadata is older than that of the proxies, or [conflicts](../operations/backup.md#metadata-conflicts) with it.",
  },
  NO_COORDINATOR: {
    group: 'control-plane',
    severities: ['critical'],
    check: 'health',
    text: 'No coordinator has contacted any proxy for 5 seconds.',
  },
  BROKER_CUT_OFF: {
    group: 'control-plane',
    severities: ['critical'],
    check: 'health',
    text: 'Coordinators are running, but none reaches the leading broker.',
  },
  MASS_FAILURE: {
    group: 'control-plane',
    severities: ['critical'],
    check: 'health',
    isSymptom: true,
    text: 'A coordinator limits failover because most proxies are unreachable.',
  },
  FAILOVER_BLOCKED: {
    group: 'control-plane',
    severities: ['critical'],
    check: 'health',
    text: 'A [failover could lose data](../operations/failover.md#blocked-failovers).',
  },
  BROKER_UNREACHABLE: {
    group: 'control-plane',
    severities: ['critical'],
    check: 'health',
    text: 'The broker cannot be queried. `status`, `top` and the console then show what the proxies report.',
  },
  SLOTS_DOWN: {
    group: 'control-plane',
    severities: ['critical'],
    check: 'health',
    text: 'While the broker cannot be queried, proxies report slots as down, or their owners do not reply.',
  },

  SHARD_UNAVAILABLE: {
    group: 'cluster',
    severities: ['critical'],
    check: 'health',
    isSymptom: true,
    text: '[Reads or writes fail](../operations/monitoring.md#reads-and-writes). It names the port, the error and any known cause.',
  },
  PROXY_UNREACHABLE: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    downComponent: 'proxy',
    text: 'A proxy does not reply on its control port, the cluster port + 10000.',
  },
  PROXY_UNUSABLE: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    text: 'A proxy runs but accepts no new clients. Critical while it has slots.',
  },
  PROXY_OUT_OF_FILES: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    text: 'A proxy has no file descriptors left, and closes new connections. Critical while it has slots.',
  },
  PROXY_FAILED: {
    group: 'cluster',
    severities: ['warning'],
    check: 'health',
    downComponent: 'proxy',
    text: 'A proxy was taken out of service. Once a spare has replaced it, the cluster is healthy again.',
  },
  PROXY_BEHIND: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    occursInRoleChange: true,
    isSymptom: true,
    text: 'A proxy has not received the current metadata. It is critical only if it also lacks slot owners.',
  },
  REPLICA_ADDRESS_DOWN: {
    group: 'cluster',
    severities: ['warning'],
    check: 'health',
    text: 'A proxy is unreachable at its `replica_address`.',
  },
  MASTER_UNREACHABLE: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    downComponent: 'Redis server',
    text: 'A master does not reply.',
  },
  SHARD_DOWN: {
    group: 'cluster',
    severities: ['critical'],
    check: 'health',
    text: 'A master without a replica, or its proxy, is down. The message names the slots that wait for it.',
  },
  MASTER_NOT_SERVING: {
    group: 'cluster',
    severities: ['critical'],
    check: 'health',
    occursInRoleChange: true,
    isSymptom: true,
    text: 'A master has no lease and may not serve solo.',
  },
  SERVER_NOT_EMPTY: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    text: 'A server is not used, because it has data of unknown origin or of a cluster that the broker has lost.',
  },
  SERVER_NOT_RESET: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    text: 'A server that is joining a cluster still has data or settings of its earlier use.',
  },
  MASTER_RESTARTED: {
    group: 'cluster',
    severities: ['critical'],
    check: 'health',
    text: 'A master has restarted and may have less data than its replica.',
  },
  SERVER_BUSY: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    text: 'A script or function blocks a server.',
  },
  SERVER_LOGIN_REJECTED: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    text: "A server rejects its proxy's `backend_password`.",
  },
  SERVER_LOADING: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    text: 'A server has restarted and is loading its data.',
  },
  SERVER_MAX_CLIENTS: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    text: 'A server has reached `maxclients`.',
  },
  MIN_REPLICAS_NOT_MET: {
    group: 'cluster',
    severities: ['critical'],
    check: 'health',
    isSymptom: true,
    text: 'A master with `min-replicas-to-write` has no replica.',
  },
  REPLICA_UNREACHABLE: {
    group: 'cluster',
    severities: ['warning'],
    check: 'health',
    downComponent: 'Redis server',
    text: 'A replica does not reply.',
  },
  REPLICA_MISSING: {
    group: 'cluster',
    severities: ['warning'],
    check: 'health',
    text: 'A shard has fewer replicas than its cluster asks for.',
  },
  REPLICA_LAGGING: {
    group: 'cluster',
    severities: ['warning'],
    check: 'health',
    isSymptom: true,
    text: 'A replica is [behind](../operations/failover.md#lagging-replicas), but can be promoted.',
  },
  REPLICA_OUT_OF_SYNC: {
    group: 'cluster',
    severities: ['warning'],
    check: 'health',
    occursInRoleChange: true,
    followsFromOldMetadata: true,
    isSymptom: true,
    text: 'A replica [cannot be promoted](../operations/failover.md#out-of-sync-and-solo) yet. Not reported for one that is being moved in.',
  },
  FULL_SYNC_FAILING: {
    group: 'cluster',
    severities: ['warning'],
    check: 'health',
    isSymptom: true,
    text: 'A replica keeps failing its full sync. The message names the cause if it can be inferred.',
  },
  REPLICATION_UNSAFE: {
    group: 'cluster',
    severities: ['warning'],
    check: 'health',
    text: 'A [Kvrocks](compatibility.md#kvrocks) replica is not used, because it could skip writes.',
  },
  WRONG_ROLE: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'health',
    occursInRoleChange: true,
    followsFromOldMetadata: true,
    isSymptom: true,
    text: 'A server does not have its assigned role or master yet.',
  },
  MEMORY_FULL: {
    group: 'cluster',
    severities: ['critical'],
    check: 'memory',
    text: 'A master has reached `maxmemory` and does not evict keys.',
  },
  DISK_WRITE_ERROR: {
    group: 'cluster',
    severities: ['critical', 'warning'],
    check: 'persistence',
    text: 'The last AOF write or RDB save failed.',
  },
  SLOTS_UNASSIGNED: {
    group: 'cluster',
    severities: ['critical'],
    check: 'health',
    text: 'Some slots have no owner.',
  },
  ACCESS_DENIED: {
    group: 'cluster',
    severities: ['warning'],
    check: 'health',
    text: 'The command lacks a password or cannot establish TLS, so it cannot check a proxy or server.',
  },

  CLIENT_PORTS_UNREACHABLE: {
    group: 'other',
    severities: ['warning', 'info'],
    check: 'health',
    text: "The broker or the command reaches no cluster port. It is `info` if the broker's view is shown instead.",
  },
  RECENT_DATA_LOSS: {
    group: 'other',
    severities: ['warning', 'info'],
    check: 'health',
    text: 'A cluster [may have lost writes](#recent-data-loss) in the last hour.',
  },
  BACKUP_STALE: {
    group: 'other',
    severities: ['warning'],
    check: 'backup',
    text: "A cluster's backup has [no recent restorable point](#stale-backups).",
  },
  BACKUP_DAMAGED: {
    group: 'other',
    severities: ['warning'],
    check: 'backup',
    text: "Objects of a cluster's backup are [missing or altered](../operations/backup.md#damage).",
  },
  BACKUP_RETENTION_FAILING: {
    group: 'other',
    severities: ['warning'],
    check: 'backup',
    text: 'An archiver with `--keep` cannot delete expired objects.',
  },
  ERROR_RATE_HIGH: {
    group: 'other',
    severities: ['critical', 'warning'],
    check: 'health',
    text: 'Over 5% of the commands [fail](../operations/monitoring.md#errors-and-slow-commands). Critical from 25%.',
  },
  LATENCY_HIGH: {
    group: 'other',
    severities: ['warning'],
    check: 'health',
    text: 'Over 5% of the commands [take longer than 100 ms](../operations/monitoring.md#errors-and-slow-commands).',
  },
  MEMORY_HIGH: {
    group: 'other',
    severities: ['warning'],
    check: 'memory',
    text: 'A master that does not evict keys uses 90% of `maxmemory`.',
  },
  MIGRATION_DELAYED: {
    group: 'other',
    severities: ['warning'],
    check: 'health',
    isSymptom: true,
    text: 'A running slot migration has hit an error, or waits for a replica.',
  },
  MIGRATION_PAUSED: {
    group: 'other',
    severities: ['info'],
    check: 'health',
    text: 'The slot migrations of a cluster are paused.',
  },
  MIGRATION_UNSUPPORTED: {
    group: 'other',
    severities: ['critical'],
    check: 'health',
    text: 'A slot migration is stalled because only one of its two proxies runs undermoon 0.6.',
  },
  SHAPE_UNFINISHED: {
    group: 'other',
    severities: ['warning'],
    check: 'health',
    text: 'A shard has no slots or too many replicas, as after a recovery of the metadata during a change of shape.',
  },
  PROXY_DRAINED: {
    group: 'other',
    severities: ['info'],
    check: 'health',
    text: 'A proxy is drained for maintenance, or gets no masters yet after it was unusable.',
  },
  SPARE_UNREACHABLE: {
    group: 'other',
    severities: ['info'],
    check: 'capacity',
    downComponent: 'spare',
    text: 'A spare or a free server does not reply, and has not been marked as failed.',
  },
  SPARE_UNUSABLE: {
    group: 'other',
    severities: ['warning'],
    check: 'capacity',
    text: "A spare's Redis version, memory or number of servers fits no proxy of any cluster.",
  },
  ETCD_MEMBER_DOWN: {
    group: 'other',
    severities: ['warning'],
    check: 'health',
    downComponent: 'etcd member',
    text: 'An etcd member [is down](../operations/deployment.md#members-that-are-down) or cut off.',
  },
  BROKER_DOWN: {
    group: 'other',
    severities: ['warning'],
    check: 'health',
    downComponent: 'broker',
    text: "A broker's etcd lease has ended.",
  },
  COORDINATOR_DOWN: {
    group: 'other',
    severities: ['warning'],
    check: 'health',
    downComponent: 'coordinator',
    text: 'A coordinator no longer contacts the broker.',
  },
  BROKERS_ON_ONE_HOST: {
    group: 'other',
    severities: ['warning'],
    check: 'placement',
    text: 'All running brokers are on one host. See [redundancy warnings](../operations/deployment.md#redundancy-warnings).',
  },
  SHARD_IN_ONE_ZONE: {
    group: 'other',
    severities: ['warning'],
    check: 'placement',
    text: 'All in-sync copies of a shard are in the same zone.',
  },
  LINK_DOWN: {
    group: 'other',
    severities: ['warning'],
    check: 'health',
    text: 'A component [cannot connect](../operations/monitoring.md#links-and-clocks) to a running one that it needs now, or would after a failover.',
  },
  DISK_FULL: {
    group: 'other',
    severities: ['warning'],
    check: 'persistence',
    text: "A server's disk has less than 32 MiB and less than 5% free.",
  },
  CLOCK_SKEW: {
    group: 'other',
    severities: ['warning'],
    check: 'health',
    text: "A host's clock is off by 2 seconds or more, so keys would expire early or late after a failover.",
  },
  NO_WITNESS: {
    group: 'other',
    severities: ['warning'],
    check: 'capacity',
    text: 'A shard of a cluster with `recreate_lost_shards` has no free server on which it could be recreated.',
  },
  NO_LEASES: {
    group: 'other',
    severities: ['warning'],
    check: 'versions',
    text: 'A proxy uses no leases, so a partition can cause split brain.',
  },
  BROKER_LOGIN_FAILED: {
    group: 'other',
    severities: ['warning'],
    check: 'health',
    text: "A proxy rejects the broker's login, which blocks failovers.",
  },
  USERS_NOT_ENFORCED: {
    group: 'other',
    severities: ['warning'],
    check: 'security',
    text: 'A proxy lacks the current ACL users, or does not support them.',
  },
  USERS_WITHOUT_CONTROL_PASSWORD: {
    group: 'other',
    severities: ['warning'],
    check: 'security',
    text: 'Clients can bypass the ACL users.',
  },
  REDIS_SETTING_DRIFT: {
    group: 'other',
    severities: ['warning'],
    check: 'configuration',
    text: 'A stored [Redis setting](../operations/redis-settings.md) was changed on a server.',
  },
  REDIS_SETTING_REJECTED: {
    group: 'other',
    severities: ['warning'],
    check: 'configuration',
    text: 'A server has rejected a stored Redis setting.',
  },
  CERTIFICATE_EXPIRES: {
    group: 'other',
    severities: ['critical', 'warning'],
    check: 'security',
    text: 'A certificate or CA expires within 30 days. It is critical once one has expired.',
  },
} as const;

/** The kind of each problem code, in the order of the reference. */
export const PROBLEM_KINDS: typeof STATUS_PROBLEM_KINDS & typeof DOCTOR_PROBLEM_KINDS = {
  ...STATUS_PROBLEM_KINDS,
  ...DOCTOR_PROBLEM_KINDS,
};

/** Identifies a kind of problem, such as `FAILOVER_BLOCKED`. See `docs/reference/problems.md`. */
export type ProblemCode = keyof typeof PROBLEM_KINDS;

/** The severities that the table allows for a code. */
export type SeverityOf<Code extends ProblemCode> =
  (typeof PROBLEM_KINDS)[Code]['severities'][number];

/** Returns what all problems with a code have in common. */
export function getProblemKind(code: ProblemCode): ProblemKind {
  return PROBLEM_KINDS[code];
}

const KINDS: ReadonlyMap<string, ProblemKind> = new Map(Object.entries(PROBLEM_KINDS));

/** Like `getProblemKind`, for a name from the timeline, which can be an event kind or a code of another version. */
export function findProblemKind(name: string): ProblemKind | undefined {
  return KINDS.get(name);
}

/** Checks for the code of a component that does not respond. */
export function isDownCode(name: string): boolean {
  return findProblemKind(name)?.downComponent !== undefined;
}
