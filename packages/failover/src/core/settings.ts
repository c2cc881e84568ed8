/** Tuning parameters of the coordinator. All times are in milliseconds. */
export interface CoordinatorSettings {
  /** The base interval for polling the broker and inspecting each proxy. */
  readonly tickMs: number;
  /** Interval between probes of a healthy proxy. */
  readonly probeIntervalMs: number;
  /** Interval between probes of a proxy that missed one. */
  readonly suspectIntervalMs: number;
  /** Failed probes closer together than this count as one miss. */
  readonly missSpacingMs: number;
  /** Consecutive misses after which a proxy is reported. */
  readonly missesToReport: number;
  /** Maximum number of probes in flight per proxy. */
  readonly probesPerProxyMax: number;
  /** Interval between repeated reports of a dead proxy, since reports expire at the broker. */
  readonly reportIntervalMs: number;
  /** Fraction of failing proxies above which the circuit breaker opens; 1 disables it. */
  readonly massFailureRatio: number;
  /** With fewer failing proxies than this, the circuit breaker opens only if no proxy responds. */
  readonly massFailureMin: number;
  /** How long a Redis master may be unreachable before its proxy is reported; 0 disables this. */
  readonly redisDownMs: number;
  /** Maximum time between a replica's last confirmed sync and the failure of its master. */
  readonly copyGapMs: number;
  /** How long a proxy may serve without a lease renewal; 0 disables leases. */
  readonly leaseMs: number;
  /** How long a failed proxy must be healthy before it is registered again; 0 requires manual registration. */
  readonly returnAfterMs: number;
  /** Rebalances masters after failovers. */
  readonly isBalancing: boolean;
  /** A gap between ticks longer than this means that the process stalled, so probes in flight are ignored. */
  readonly stallMs: number;
  readonly isFailoverDisabled: boolean;
  /** Long-polls the broker for changes in addition to periodic polling. */
  readonly isWatching: boolean;
  /** Ask the broker for an epoch recovery when proxies are ahead of it. */
  readonly isEpochRecoveryAutomatic: boolean;
  /** How long a push waits for higher-priority pushes in the same cluster. */
  readonly pushOrderWaitMs: number;
  /** Initial and maximum retry backoff. */
  readonly backoffMinMs: number;
  readonly backoffMaxMs: number;
  /** Concurrency limits across all proxies. */
  readonly probesMax: number;
  readonly inspectionsMax: number;
  readonly pushesMax: number;
  readonly commitsMax: number;
  readonly failoversMax: number;
  readonly reportsMax: number;
  /** Maximum number of tracked finished migrations. */
  readonly migrationsMax: number;
}

/** Settings that report a refused connection within 0.9 s, a frozen proxy within 2.1 s (1 s for a probe). */
export const DEFAULT_SETTINGS: CoordinatorSettings = {
  tickMs: 1000,
  probeIntervalMs: 250,
  suspectIntervalMs: 200,
  missSpacingMs: 150,
  missesToReport: 3,
  probesPerProxyMax: 10,
  reportIntervalMs: 5000,
  massFailureRatio: 0.5,
  massFailureMin: 4,
  redisDownMs: 5000,
  copyGapMs: 10_000,
  leaseMs: 2000,
  returnAfterMs: 10_000,
  isBalancing: true,
  stallMs: 1000,
  isFailoverDisabled: false,
  isWatching: true,
  isEpochRecoveryAutomatic: false,
  pushOrderWaitMs: 200,
  backoffMinMs: 1000,
  backoffMaxMs: 15_000,
  probesMax: 1024,
  inspectionsMax: 64,
  pushesMax: 32,
  commitsMax: 8,
  failoversMax: 8,
  reportsMax: 8,
  migrationsMax: 4096,
};

/** The number of failing proxies, and the total number considered. */
export interface FailingCount {
  readonly failing: number;
  readonly targets: number;
}

/**
 * Checks whether so many proxies fail at once that this coordinator is more likely partitioned from them. In a
 * small deployment most proxies can really be down, so one responding proxy is enough to trust the results.
 */
export function isMassFailure(
  { failing, targets }: FailingCount,
  { massFailureMin, massFailureRatio }: CoordinatorSettings,
): boolean {
  const isMany = failing >= massFailureMin || (failing > 1 && failing === targets);
  return isMany && failing > targets * massFailureRatio;
}
