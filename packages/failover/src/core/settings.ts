/** Tuning parameters of the coordinator. All times are in milliseconds. */
export interface CoordinatorSettings {
  /** The base interval for polling the broker and inspecting each proxy. */
  readonly tickMs: number;
  /** Interval between probes of a proxy. */
  readonly probeIntervalMs: number;
  /** How long a proxy may leave probes unanswered before it is reported. */
  readonly proxyDownMs: number;
  /** Interval between repeated reports of a dead proxy, since reports expire at the broker. */
  readonly reportIntervalMs: number;
  /** Fraction of failing proxies above which the circuit breaker opens; 1 disables it. */
  readonly massFailureRatio: number;
  /** With fewer failing proxies than this, the circuit breaker opens only if no proxy responds. */
  readonly massFailureMin: number;
  /** How long a Redis master may be down before it is reported; 0 disables this. */
  readonly redisDownMs: number;
  /** The duration of the lease that a master gets from its replica's proxy; 0 disables leases. */
  readonly leaseMs: number;
  /** How long a failed proxy must be healthy before it is registered again; 0 requires manual registration. */
  readonly returnAfterMs: number;
  /** Rebalances masters after failovers. */
  readonly isBalancing: boolean;
  /** A stall of this process that is longer than this is logged, and restarts failure detection. */
  readonly stallMs: number;
  readonly isFailoverDisabled: boolean;
  /** Long-polls the broker for changes in addition to periodic polling. */
  readonly isWatching: boolean;
  /** Ask the broker for an epoch recovery when proxies are ahead of it. */
  readonly isEpochRecoveryAutomatic: boolean;
  /** How long a push waits for higher-priority pushes in the same cluster. */
  readonly pushOrderWaitMs: number;
  /** The pause before retrying a request that clients may be waiting for. */
  readonly retryMs: number;
  /** Initial and maximum backoff for other requests. */
  readonly backoffMinMs: number;
  readonly backoffMaxMs: number;
  /** Concurrency limits across all proxies. */
  readonly inspectionsMax: number;
  readonly pushesMax: number;
  readonly commitsMax: number;
  readonly failureRequestsMax: number;
  /** Maximum number of tracked finished migrations. */
  readonly migrationsMax: number;
}

/** With these, a proxy is reported 0.6 to 0.9 s after it starts refusing connections, or 1.2 to 1.5 s after it hangs. */
export const DEFAULT_SETTINGS: CoordinatorSettings = {
  tickMs: 1000,
  probeIntervalMs: 200,
  proxyDownMs: 1200,
  reportIntervalMs: 5000,
  massFailureRatio: 0.5,
  massFailureMin: 4,
  redisDownMs: 1000,
  leaseMs: 1000,
  returnAfterMs: 10_000,
  isBalancing: true,
  stallMs: 1000,
  isFailoverDisabled: false,
  isWatching: true,
  isEpochRecoveryAutomatic: false,
  pushOrderWaitMs: 200,
  retryMs: 200,
  backoffMinMs: 1000,
  backoffMaxMs: 15_000,
  inspectionsMax: 64,
  pushesMax: 32,
  commitsMax: 8,
  failureRequestsMax: 16,
  migrationsMax: 4096,
};
