// Every problem code. The tables of docs/reference/problems.md are generated from this one, and fixes.ts has the advice.
import { requireDefined } from '@undermoon/runtime';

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
  /** The severities that it can be found with. Planned work, a role change or a development setup can lower them to `info`. */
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
  /** As a warning, it is unrelated to the failures around it. It shares an incident only with problems of its own kind. */
  readonly isIndependent?: true;
  /** It leaves a shard with fewer usable copies of its data. */
  readonly losesCopy?: true;
  /** A drained proxy and its servers pass through this state when they restart. */
  readonly occursInRestart?: true;
  /** A broken link of its shard can cause it, and its own advice cannot work then. */
  readonly followsFromBrokenLink?: true;
  /** Maintenance does not wait for it. It puts no copy of the data at risk, and a restart or more servers may be its fix. */
  readonly allowsMaintenance?: true;
  /** Its shards are unavailable for as long as it lasts. */
  readonly stopsShard?: true;
  /** Present if it is about the commands of clients: what an incident says about them. */
  readonly trafficEffect?: string;
  /** Its meaning, as Markdown for the reference. */
  readonly text: string;
}

/** The kinds by group. `check` defaults to `health`. */
const GROUPS = {
  'control-plane': {
    BROKER_NOT_READY: { severities: ['critical'], text: 'The broker cannot persist changes.' },
    METADATA_LOST: {
      severities: ['critical'],
      text: "The broker's metadata is older than that of the proxies, or [conflicts](../operations/backup.md#metadata-conflicts) with it.",
    },
    NO_COORDINATOR: {
      severities: ['critical'],
      text: 'No coordinator has contacted any proxy for 5 seconds.',
    },
    BROKER_CUT_OFF: {
      severities: ['critical'],
      text: 'Coordinators are running, but none reaches the leading broker.',
    },
    MASS_FAILURE: {
      severities: ['critical'],
      isSymptom: true,
      text: 'A coordinator limits failover because most proxies are unreachable.',
    },
    FAILOVER_BLOCKED: {
      severities: ['critical'],
      stopsShard: true,
      text: 'A [failover could lose data](../operations/failover.md#blocked-failovers).',
    },
    BROKER_UNREACHABLE: {
      severities: ['critical'],
      text: 'The broker cannot be queried. `status`, `top` and the console then show what the proxies report.',
    },
    SLOTS_DOWN: {
      severities: ['critical'],
      text: 'While the broker cannot be queried, proxies report slots as down, or their owners do not reply.',
    },
  },
  cluster: {
    SHARD_UNAVAILABLE: {
      severities: ['critical'],
      isSymptom: true,
      text: '[Reads or writes fail](../operations/monitoring.md#what-undermoon-checks-by-itself). It names the port, the error and any known cause.',
    },
    PROXY_UNREACHABLE: {
      severities: ['critical', 'warning'],
      occursInRestart: true,
      downComponent: 'proxy',
      text: 'A proxy does not reply on its control port, the cluster port + 10000.',
    },
    PROXY_UNUSABLE: {
      severities: ['critical', 'warning'],
      text: 'A proxy runs but accepts no new clients. Critical while it has slots.',
    },
    PROXY_OUT_OF_FILES: {
      severities: ['critical', 'warning'],
      text: 'A proxy has no file descriptors left, and closes new connections. Critical while it has slots.',
    },
    PROXY_FAILED: {
      severities: ['warning'],
      downComponent: 'proxy',
      text: 'A proxy was taken out of service. Once a spare has replaced it, the cluster is healthy again.',
    },
    PROXY_BEHIND: {
      severities: ['critical', 'warning'],
      occursInRoleChange: true,
      isSymptom: true,
      text: 'A proxy has not received the current metadata. It is critical only if it also lacks slot owners.',
    },
    REPLICA_ADDRESS_DOWN: {
      severities: ['warning'],
      occursInRestart: true,
      text: 'A proxy is unreachable at its `replica_address`.',
    },
    MASTER_UNREACHABLE: {
      severities: ['critical', 'warning'],
      downComponent: 'Redis server',
      text: 'A master does not reply.',
    },
    SHARD_DOWN: {
      severities: ['critical'],
      stopsShard: true,
      text: 'A master without a replica, or its proxy, is down. The message names the slots that wait for it.',
    },
    MASTER_NOT_SERVING: {
      severities: ['critical'],
      followsFromBrokenLink: true,
      occursInRoleChange: true,
      isSymptom: true,
      text: 'A master has no lease and may not serve solo.',
    },
    SERVER_NOT_EMPTY: {
      severities: ['critical', 'warning'],
      text: 'A server is not used, because it has data of unknown origin or of a cluster that the broker has lost.',
    },
    SERVER_NOT_RESET: {
      severities: ['critical', 'warning'],
      text: 'A server that is joining a cluster still has data or settings of its earlier use.',
    },
    MASTER_RESTARTED: {
      severities: ['critical'],
      losesCopy: true,
      text: 'A master has restarted and may have less data than its replica.',
    },
    SERVER_BUSY: {
      severities: ['critical', 'warning'],
      text: 'A script or function blocks a server.',
    },
    SERVER_LOGIN_REJECTED: {
      severities: ['critical', 'warning'],
      text: "A server rejects its proxy's `backend_password`.",
    },
    SERVER_LOADING: {
      severities: ['critical', 'warning'],
      occursInRestart: true,
      text: 'A server has restarted and is loading its data.',
    },
    SERVER_MAX_CLIENTS: {
      severities: ['critical', 'warning'],
      text: 'A server has reached `maxclients`.',
    },
    MIN_REPLICAS_NOT_MET: {
      severities: ['critical'],
      isSymptom: true,
      text: 'A master with `min-replicas-to-write` has no replica.',
    },
    REPLICA_UNREACHABLE: {
      severities: ['warning'],
      occursInRestart: true,
      downComponent: 'Redis server',
      text: 'A replica does not reply.',
    },
    REPLICA_MISSING: {
      severities: ['warning'],
      losesCopy: true,
      text: 'A shard has fewer replicas than its cluster asks for.',
    },
    REPLICA_LAGGING: {
      severities: ['warning'],
      followsFromBrokenLink: true,
      occursInRestart: true,
      isSymptom: true,
      text: 'A replica is [behind](../operations/failover.md#lagging-replicas), but can be promoted.',
    },
    REPLICA_OUT_OF_SYNC: {
      severities: ['warning'],
      followsFromBrokenLink: true,
      losesCopy: true,
      occursInRoleChange: true,
      followsFromOldMetadata: true,
      isSymptom: true,
      text: 'A replica [cannot be promoted](../operations/failover.md#out-of-sync-and-solo) yet. Not reported for one that is being moved in.',
    },
    FULL_SYNC_FAILING: {
      severities: ['warning'],
      followsFromBrokenLink: true,
      isSymptom: true,
      text: 'A replica keeps failing its full sync. The message names the cause if it can be inferred.',
    },
    REPLICATION_UNSAFE: {
      severities: ['warning'],
      text: 'A [Kvrocks](compatibility.md#kvrocks) replica is not used, because it could skip writes.',
    },
    WRONG_ROLE: {
      severities: ['critical', 'warning'],
      followsFromBrokenLink: true,
      occursInRoleChange: true,
      followsFromOldMetadata: true,
      isSymptom: true,
      text: 'A server does not have its assigned role or master yet.',
    },
    MEMORY_FULL: {
      severities: ['critical'],
      allowsMaintenance: true,
      check: 'memory',
      text: 'A master has reached `maxmemory` and does not evict keys.',
    },
    DISK_WRITE_ERROR: {
      severities: ['critical', 'warning'],
      losesCopy: true,
      check: 'persistence',
      text: 'The last AOF write or RDB save failed.',
    },
    CLIENTS_WAITING: {
      severities: ['warning'],
      trafficEffect: 'commands were slow',
      allowsMaintenance: true,
      isSymptom: true,
      text: 'Commands [wait for seconds](../operations/monitoring.md#what-undermoon-checks-by-itself) for a server or on a link between proxies.',
    },
    TRANSACTION_STUCK: {
      severities: ['warning'],
      trafficEffect: 'commands on locked keys had to wait',
      isSymptom: true,
      occursInRoleChange: true,
      text: 'A [transaction across shards](../guides/guarantees.md#across-shards) keeps keys locked, because one of its shards does not answer.',
    },
    CANNOT_COMMIT: {
      severities: ['warning', 'info'],
      isIndependent: true,
      allowsMaintenance: true,
      text: 'A master lacks something that [commands across shards](../guides/guarantees.md#across-shards) need, so those that lock its keys fail. With `async`, which needs fewer locks, it is `info`.',
    },
    KEYS_MOVING: {
      severities: ['info'],
      isIndependent: true,
      allowsMaintenance: true,
      text: 'A [prefix rule](../guides/standalone-port.md#keep-keys-together) is being added or removed, so commands for its keys wait.',
    },
    STANDBY_BEHIND: {
      severities: ['warning'],
      isIndependent: true,
      allowsMaintenance: true,
      text: 'A [standby](../guides/standby.md) is loading, failing, stopped or more than 30 s behind, or lacks a replica.',
    },
    SLOTS_UNASSIGNED: { severities: ['critical'], text: 'Some slots have no owner.' },
    ACCESS_DENIED: {
      severities: ['warning'],
      text: 'The command lacks a password or cannot establish TLS, so it cannot check a proxy or server.',
    },
  },
  other: {
    CLIENT_PORTS_UNREACHABLE: {
      severities: ['warning', 'info'],
      text: "The broker or the command reaches no cluster port. It is `info` if the broker's view is shown instead.",
    },
    RECENT_DATA_LOSS: {
      severities: ['warning', 'info'],
      text: 'A cluster [may have lost writes](#recent-data-loss) in the last hour.',
    },
    CLUSTER_STANDBY: {
      severities: ['info'],
      text: 'A cluster is a [standby](../guides/standby.md), and serves no clients. The message has its lag.',
    },
    CLUSTER_DEMOTED: {
      severities: ['warning'],
      isIndependent: true,
      text: 'A cluster refuses writes, because it was [demoted](../guides/standby.md#switch-over) or its standby was promoted.',
    },
    CLUSTER_NOT_FENCED: {
      severities: ['warning'],
      isIndependent: true,
      text: 'An archiver reports that a standby was promoted, but the cluster takes writes, because [no standby was enabled](../guides/standby.md#set-it-up).',
    },
    BACKUP_STALE: {
      severities: ['warning'],
      check: 'backup',
      text: "A cluster's backup has [no recent restorable point](#stale-backups).",
    },
    BACKUP_DAMAGED: {
      severities: ['warning'],
      isIndependent: true,
      check: 'backup',
      text: "Objects of a cluster's backup are [missing or altered](../operations/backup.md#damage).",
    },
    BACKUP_RETENTION_FAILING: {
      severities: ['warning'],
      isIndependent: true,
      check: 'backup',
      text: 'An archiver with `--keep` cannot delete expired objects.',
    },
    ERROR_RATE_HIGH: {
      severities: ['critical', 'warning'],
      trafficEffect: 'many commands failed',
      allowsMaintenance: true,
      text: 'Over 5% of the commands [fail](../operations/monitoring.md#what-undermoon-checks-by-itself). Critical from 25%.',
    },
    LARGE_COPIES: {
      severities: ['warning'],
      isIndependent: true,
      check: 'capacity',
      text: 'Commands keep [copying a large key between shards](../guides/standalone-port.md#copies), or are refused for it.',
    },
    LATENCY_HIGH: {
      severities: ['warning'],
      trafficEffect: 'commands were slow',
      text: 'Over 5% of the commands [take longer than 100 ms](../operations/monitoring.md#what-undermoon-checks-by-itself).',
    },
    MEMORY_HIGH: {
      severities: ['warning'],
      isIndependent: true,
      check: 'memory',
      text: 'A master that does not evict keys uses 90% of `maxmemory`.',
    },
    MIGRATION_DELAYED: {
      severities: ['warning'],
      isSymptom: true,
      text: 'A running slot migration has hit an error, or waits for a replica.',
    },
    MIGRATION_PAUSED: {
      severities: ['info'],
      text: 'The slot migrations of a cluster are paused.',
    },
    UPGRADE_REQUIRED: {
      severities: ['critical'],
      text: 'A component cannot read what a [newer release](../operations/upgrades.md#mixed-releases) has written.',
    },
    MIGRATION_UNSUPPORTED: {
      severities: ['critical'],
      allowsMaintenance: true,
      text: 'A slot migration is stalled because only one of its two proxies runs undermoon 0.6.',
    },
    SHAPE_UNFINISHED: {
      severities: ['warning'],
      text: 'A shard has no slots or too many replicas, as after a recovery of the metadata during a change of shape.',
    },
    PROXY_FLAPPING: {
      severities: ['warning'],
      text: 'A proxy has had three or more outages in quick succession, and [waits longer](../operations/failover.md#when-masters-move-back) for its masters.',
    },
    PROXY_DRAINED: {
      severities: ['info'],
      text: 'A proxy is drained for maintenance, or gets no masters yet after an outage.',
    },
    SPARE_UNREACHABLE: {
      severities: ['info'],
      check: 'capacity',
      downComponent: 'spare',
      text: 'A spare or a free server does not reply, and has not been marked as failed.',
    },
    SPARES_RESERVED: {
      severities: ['warning'],
      check: 'capacity',
      text: 'A cluster has lost a server, and only spares that are assigned to other clusters could replace it.',
    },
    SPARE_UNUSABLE: {
      severities: ['warning'],
      check: 'capacity',
      text: "A spare's Redis version, memory or number of servers fits no proxy of any cluster.",
    },
    ETCD_MEMBER_DOWN: {
      severities: ['warning'],
      downComponent: 'etcd member',
      text: 'An etcd member [is down](../operations/deployment.md#check-fault-tolerance) or cut off.',
    },
    BROKER_DOWN: {
      severities: ['warning'],
      downComponent: 'broker',
      text: "A broker's etcd lease has ended, or its pod is not ready.",
    },
    COORDINATOR_DOWN: {
      severities: ['warning'],
      downComponent: 'coordinator',
      text: 'A coordinator no longer contacts the broker.',
    },
    BROKERS_ON_ONE_HOST: {
      severities: ['warning'],
      check: 'placement',
      text: 'All running brokers are on one host. Start [more](../operations/broker-storage.md#high-availability-with-etcd).',
    },
    SHARD_IN_ONE_ZONE: {
      severities: ['warning'],
      check: 'placement',
      text: 'All in-sync copies of a shard are in the same zone.',
    },
    LINK_DOWN: {
      severities: ['warning'],
      text: 'A component [cannot connect](../operations/monitoring.md#what-undermoon-checks-by-itself) to a running one that it needs now, or would after a failover.',
    },
    DISK_FULL: {
      severities: ['warning'],
      isIndependent: true,
      check: 'persistence',
      text: "A server's disk has less than 32 MiB and less than 5% free.",
    },
    RECEIPTS_DENIED: {
      severities: ['warning'],
      check: 'configuration',
      text: "A server denies the proxies' channels, so writes are slow. Only `doctor` checks this.",
    },
    CLOCK_SKEW: {
      severities: ['warning'],
      isIndependent: true,
      text: "A host's clock is off by 2 seconds or more, so keys would expire early or late after a failover.",
    },
    NO_WITNESS: {
      severities: ['warning'],
      check: 'capacity',
      text: 'A shard of a cluster with `recreate_lost_shards` has no free server on which it could be recreated.',
    },
    PROXY_UNSUPPORTED: {
      severities: ['warning'],
      isIndependent: true,
      check: 'versions',
      text: 'A proxy sends no report that this release can read, as with undermoon 0.6. Its traffic and the slots that it serves are unknown.',
    },
    NO_LEASES: {
      severities: ['warning'],
      check: 'versions',
      text: 'A proxy uses no leases, so a partition can cause split brain.',
    },
    BROKER_LOGIN_FAILED: {
      severities: ['warning'],
      text: "A proxy rejects the broker's login, which blocks failovers.",
    },
    USERS_NOT_ENFORCED: {
      severities: ['warning'],
      check: 'security',
      text: 'A proxy lacks the current ACL users, or does not support them.',
    },
    USERS_WITHOUT_CONTROL_PASSWORD: {
      severities: ['warning'],
      isIndependent: true,
      check: 'security',
      text: 'Clients can bypass the ACL users.',
    },
    REDIS_SETTING_DRIFT: {
      severities: ['warning'],
      check: 'configuration',
      text: 'A stored [Redis setting](../operations/redis-settings.md) was changed on a server.',
    },
    REDIS_SETTING_REJECTED: {
      severities: ['warning'],
      isIndependent: true,
      check: 'configuration',
      text: 'A server has rejected a stored Redis setting.',
    },
    CERTIFICATE_EXPIRES: {
      severities: ['critical', 'warning'],
      isIndependent: true,
      check: 'security',
      text: 'A certificate or CA expires within 30 days. It is critical once one has expired.',
    },
  },
  doctor: {
    VERSIONS_DIFFER: {
      severities: ['warning'],
      check: 'versions',
      text: 'The proxies, or the servers of a cluster, run [different versions](compatibility.md#mixed-versions) or engines.',
    },
    VECTOR_UPDATES_NOT_REPLICATED: {
      severities: ['warning'],
      check: 'versions',
      text: 'Clients use `VADD` on Redis 8, which [does not replicate a script’s updates of elements](../guides/guarantees.md#what-is-not-covered).',
    },
    NO_PERSISTENCE: {
      severities: ['warning'],
      check: 'persistence',
      text: 'A server that does not evict keys has neither an AOF nor snapshots.',
    },
    NO_BACKUP: {
      severities: ['warning', 'info'],
      check: 'backup',
      text: 'A cluster has no [backup](../operations/backup.md). It is `info` with an `allkeys-*` eviction policy.',
    },
    BACKLOG_SMALL: {
      severities: ['warning'],
      check: 'backup',
      text: "With a continuous backup, a master's `repl-backlog-size` holds less than a minute of writes, at the rate of a 3 s sample.",
    },
    HOT_KEYS_ACROSS_SHARDS: {
      severities: ['info'],
      check: 'capacity',
      text: 'Of at least 1,000 commands across shards, a tenth found a key locked, or they copied 64 KiB on average.',
    },
    OPEN_FILES_LOW: {
      severities: ['warning'],
      check: 'limits',
      text: 'The open file limit of a proxy is below 16,384. Checked on Linux only.',
    },
    CLIENTS_HIGH: {
      severities: ['warning'],
      check: 'limits',
      text: 'A proxy has reached 80% of `clients_max`.',
    },
    NO_MAXMEMORY: {
      severities: ['warning'],
      check: 'memory',
      text: 'A server has no memory limit.',
    },
    MEMORY_OVERCOMMITTED: {
      severities: ['warning'],
      check: 'memory',
      text: "The limits of the servers at one IP address or host name exceed the machine's memory. Container limits are not considered.",
    },
    NO_SPARE: {
      severities: ['warning'],
      check: 'capacity',
      text: 'No spare could replace a host.',
    },
    SHARD_ON_ONE_HOST: {
      severities: ['warning'],
      check: 'placement',
      text: 'Two servers of a shard share a host label or an IP address.',
    },
    MASTERS_UNBALANCED: {
      severities: ['info'],
      check: 'placement',
      text: 'A master is not the preferred server of its shard, as after a failover.',
    },
    SHARD_SETTINGS_DIFFER: {
      severities: ['warning'],
      check: 'configuration',
      text: '`maxmemory`, `maxmemory-policy`, `appendonly` or `databases` differs between a master and its replica.',
    },
    SYNC_SETTINGS_UNSUITABLE: {
      severities: ['warning'],
      check: 'configuration',
      text: 'A server lacks the [settings for full syncs](../operations/redis-settings.md#settings-for-full-syncs) that suit its `maxmemory`.',
    },
    NO_PASSWORD: {
      severities: ['warning'],
      check: 'security',
      text: 'Clients, `UMCTL` or the Redis servers need no password. See [Passwords](../security/overview.md#passwords).',
    },
    ETCD_UNPROTECTED: {
      severities: ['warning'],
      check: 'security',
      text: 'The broker uses etcd without TLS, or without a password or client certificate.',
    },
    NO_TLS: {
      severities: ['warning'],
      check: 'security',
      text: 'A proxy accepts plaintext connections.',
    },
    DEVELOPMENT_SECURITY: {
      severities: ['info'],
      check: 'security',
      text: 'Replaces `NO_PASSWORD` and `NO_TLS` on loopback addresses.',
    },
  },
} as const;

type Groups = typeof GROUPS;
type Entries = Groups['control-plane'] & Groups['cluster'] & Groups['other'] & Groups['doctor'];

/**
 * Identifies a kind of problem, such as `FAILOVER_BLOCKED`. See `docs/reference/problems.md`.
 * @useDeclaredType
 */
export type ProblemCode = keyof Entries;

/** The severities that the table allows for a code. */
export type SeverityOf<Code extends ProblemCode> = Entries[Code]['severities'][number];

/** The kind of each problem code, in the order of the reference. */
export const PROBLEM_KINDS: ReadonlyMap<string, ProblemKind> = new Map(
  (['control-plane', 'cluster', 'other', 'doctor'] as const).flatMap((group) => {
    const kinds: Record<string, Partial<ProblemKind> & Pick<ProblemKind, 'severities' | 'text'>> =
      GROUPS[group];
    return Object.entries(kinds).map(
      ([code, kind]) => [code, { group, check: 'health', ...kind }] as const,
    );
  }),
);

/** Returns what all problems with a code have in common. */
export function getProblemKind(code: ProblemCode): ProblemKind {
  return requireDefined(PROBLEM_KINDS.get(code));
}

/** Checks for the code of a component that does not respond. */
export function isDownCode(name: string): boolean {
  return PROBLEM_KINDS.get(name)?.downComponent !== undefined;
}
