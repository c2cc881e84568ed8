// The allow list of server parameters. A parameter that is not listed is hidden from clients, so a secret that a new
// server version or a module adds cannot leak.

/** Parameters that clients may change on the servers only if there is no broker, because it cannot store them. */
export const UNSTORED_SERVER_PARAMETERS: ReadonlySet<string> = parseNames(`
  aof-load-truncated appendfsync appendonly no-appendfsync-on-rewrite
  min-replicas-max-lag min-replicas-to-write min-slaves-max-lag min-slaves-to-write
`);

/** Parameters that clients may only read, because replication, failover or the server's files depend on them. */
export const READ_ONLY_SERVER_PARAMETERS: ReadonlySet<string> = parseNames(`
  appenddirname appendfilename dbfilename dir io-threads rdbchecksum tcp-backlog
  repl-backlog-ttl repl-disable-tcp-nodelay repl-diskless-load repl-diskless-sync repl-diskless-sync-delay
  repl-ping-replica-period repl-ping-slave-period repl-timeout
  replica-ignore-maxmemory replica-priority replica-read-only replica-serve-stale-data
  slave-ignore-maxmemory slave-priority slave-read-only slave-serve-stale-data
`);

/** Returns the `replica` class of a server's `client-output-buffer-limit`, or `null` if it has none. */
export function findReplicaLimit(limits: string): string | null {
  return /(?:slave|replica)(?: \d+){3}/.exec(limits)?.[0] ?? null;
}

function parseNames(list: string): ReadonlySet<string> {
  return new Set(list.trim().split(/\s+/));
}
