/**
 * The part of `PROBLEM_KINDS` that only `diagnose` reports.
 * @internal
 */
export const DOCTOR_PROBLEM_KINDS = {
  VERSIONS_DIFFER: {
    group: 'doctor',
    severities: ['warning'],
    check: 'versions',
    text: 'The proxies, or the servers of a cluster, run [different versions](compatibility.md#mixed-versions) or engines.',
  },
  VECTOR_UPDATES_NOT_REPLICATED: {
    group: 'doctor',
    severities: ['warning'],
    check: 'versions',
    text: 'Clients use `VADD` on Redis 8, which [does not replicate updates of elements](../operations/failover.md#vector-sets).',
  },
  NO_PERSISTENCE: {
    group: 'doctor',
    severities: ['warning'],
    check: 'persistence',
    text: 'A server that does not evict keys has neither an AOF nor snapshots.',
  },
  NO_BACKUP: {
    group: 'doctor',
    severities: ['warning', 'info'],
    check: 'backup',
    text: 'A cluster has no [backup](../operations/backup.md). It is `info` with an `allkeys-*` eviction policy.',
  },
  BACKLOG_SMALL: {
    group: 'doctor',
    severities: ['warning'],
    check: 'backup',
    text: "With a continuous backup, a master's `repl-backlog-size` holds less than a minute of writes, at the rate of a 3 s sample.",
  },
  OPEN_FILES_LOW: {
    group: 'doctor',
    severities: ['warning'],
    check: 'limits',
    text: 'The open file limit of a proxy is below 16,384. Checked on Linux only.',
  },
  CLIENTS_HIGH: {
    group: 'doctor',
    severities: ['warning'],
    check: 'limits',
    text: 'A proxy has reached 80% of `clients_max`.',
  },
  NO_MAXMEMORY: {
    group: 'doctor',
    severities: ['warning'],
    check: 'memory',
    text: 'A server has no memory limit.',
  },
  MEMORY_OVERCOMMITTED: {
    group: 'doctor',
    severities: ['warning'],
    check: 'memory',
    text: "The limits of the servers at one IP address or host name exceed the machine's memory. Container limits are not considered.",
  },
  NO_SPARE: {
    group: 'doctor',
    severities: ['warning'],
    check: 'capacity',
    text: 'No spare could replace a host.',
  },
  SHARD_ON_ONE_HOST: {
    group: 'doctor',
    severities: ['warning'],
    check: 'placement',
    text: 'Two servers of a shard share a host label or an IP address.',
  },
  MASTERS_UNBALANCED: {
    group: 'doctor',
    severities: ['info'],
    check: 'placement',
    text: 'A master is not the preferred server of its shard, as after a failover.',
  },
  SHARD_SETTINGS_DIFFER: {
    group: 'doctor',
    severities: ['warning'],
    check: 'configuration',
    text: '`maxmemory`, `maxmemory-policy`, `appendonly` or `databases` differs between a master and its replica.',
  },
  NO_PASSWORD: {
    group: 'doctor',
    severities: ['warning'],
    check: 'security',
    text: 'Clients, `UMCTL` or the Redis servers need no password. See [Passwords](../security/overview.md#passwords).',
  },
  ETCD_UNPROTECTED: {
    group: 'doctor',
    severities: ['warning'],
    check: 'security',
    text: 'The broker uses etcd without TLS, or without a password or client certificate.',
  },
  NO_TLS: {
    group: 'doctor',
    severities: ['warning'],
    check: 'security',
    text: 'A proxy accepts plaintext connections.',
  },
  DEVELOPMENT_SECURITY: {
    group: 'doctor',
    severities: ['info'],
    check: 'security',
    text: 'Replaces `NO_PASSWORD` and `NO_TLS` on loopback addresses.',
  },
} as const;
