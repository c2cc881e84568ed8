// The allow list of server parameters. A parameter that is not listed is hidden from clients, so a secret that a new
// server version or a module adds cannot leak.

/** Parameters that clients may read and change: memory, encodings, persistence policy and diagnostics. */
export const WRITABLE_SERVER_PARAMETERS: ReadonlySet<string> = parseNames(`
  active-defrag-cycle-max active-defrag-cycle-min active-defrag-cycle-us active-defrag-ignore-bytes
  active-defrag-max-scan-fields active-defrag-threshold-lower active-defrag-threshold-upper
  active-expire-effort activedefrag activerehashing dynamic-hz hz jemalloc-bg-thread
  aof-load-truncated aof-rewrite-incremental-fsync aof-timestamp-enabled aof-use-rdb-preamble
  appendfsync appendonly auto-aof-rewrite-min-size auto-aof-rewrite-percentage no-appendfsync-on-rewrite
  rdb-save-incremental-fsync rdbcompression sanitize-dump-payload save stop-writes-on-bgsave-error
  busy-reply-threshold lua-time-limit locale-collate loglevel notify-keyspace-events tracking-table-max-keys
  latency-tracking latency-tracking-info-percentiles
  hash-max-listpack-entries hash-max-listpack-value hash-max-ziplist-entries hash-max-ziplist-value
  hll-sparse-max-bytes list-compress-depth list-max-listpack-size list-max-ziplist-size
  set-max-intset-entries set-max-listpack-entries set-max-listpack-value
  stream-node-max-bytes stream-node-max-entries
  zset-max-listpack-entries zset-max-listpack-value zset-max-ziplist-entries zset-max-ziplist-value
  lazyfree-lazy-eviction lazyfree-lazy-expire lazyfree-lazy-server-del lazyfree-lazy-user-del
  lazyfree-lazy-user-flush lfu-decay-time lfu-log-factor
  maxmemory maxmemory-clients maxmemory-eviction-tenacity maxmemory-policy maxmemory-samples
  min-replicas-max-lag min-replicas-to-write min-slaves-max-lag min-slaves-to-write
  repl-backlog-size replica-lazy-flush slave-lazy-flush
`);

/** Parameters that clients may only read, because replication, failover or the server's files depend on them. */
export const READ_ONLY_SERVER_PARAMETERS: ReadonlySet<string> = parseNames(`
  appenddirname appendfilename dbfilename dir io-threads rdbchecksum tcp-backlog
  repl-backlog-ttl repl-disable-tcp-nodelay repl-diskless-load repl-diskless-sync repl-diskless-sync-delay
  repl-ping-replica-period repl-ping-slave-period repl-timeout
  replica-ignore-maxmemory replica-priority replica-read-only replica-serve-stale-data
  slave-ignore-maxmemory slave-priority slave-read-only slave-serve-stale-data
`);

function parseNames(list: string): ReadonlySet<string> {
  return new Set(list.trim().split(/\s+/));
}
