// All deadlines of failure handling follow from two settings. The more a wrong reaction costs, the more evidence it needs: holding a
// command costs latency, a failover fails the writes in flight, and a replacement copies a whole shard.

/** How long a proxy, host or broker may be silent before it counts as failed, unless `failure_timeout_ms` says otherwise. */
export const DEFAULT_FAILURE_TIMEOUT_MS = 5000;

/** How long a failed server keeps its place in its shard, unless `replacement_delay_ms` says otherwise. */
export const DEFAULT_REPLACEMENT_DELAY_MS = 60_000;

/** The deadlines that follow from the failure timeout, shortest first. All count from the start of the fault. */
export interface Deadlines {
  /** A proxy that refuses connections for this long is failed over. Its process is gone, so waiting would not help. */
  readonly proxyGoneMs: number;
  /** The same for a Redis server whose proxy responds. */
  readonly serverGoneMs: number;
  /** A proxy or host that is silent for this long is failed over. This is the failure timeout itself. */
  readonly silentMs: number;
  /** A Redis server that does not reply for this long, while its proxy does, is failed over. */
  readonly serverBusyMs: number;
  /** A proxy holds a command for this long, which outlasts each of these failovers. */
  readonly commandWaitMs: number;
}

/** Derives the deadlines of proxies, coordinators and brokers from the failure timeout. */
export function deriveDeadlines(failureTimeoutMs: number = DEFAULT_FAILURE_TIMEOUT_MS): Deadlines {
  return {
    proxyGoneMs: Math.min(600, failureTimeoutMs / 2),
    serverGoneMs: Math.min(1000, failureTimeoutMs),
    silentMs: failureTimeoutMs,
    serverBusyMs: 3 * failureTimeoutMs,
    commandWaitMs: 4 * failureTimeoutMs,
  };
}
