/** A sample of a server's command counter, excluding the transfer's own commands, with the server's time. */
export interface ServerLoad {
  readonly commands: number;
  /** `instantaneous_ops_per_sec`, which includes the transfer's commands. */
  readonly recentOpsPerSecond: number;
  readonly atUs: number;
}

/** The adaptive rate limit that protects the clients of both servers. */
export interface Pace {
  /** The limit, or `null` if unlimited. */
  readonly bytesPerSecond: number | null;
  /** Moving average of the fraction of their baseline throughput that clients achieve during the transfer. */
  readonly retainedShare: number;
}

export const UNLIMITED_PACE: Pace = { bytesPerSecond: null, retainedShare: 1 };

/** Below this many client commands per second, a server counts as idle. */
export const IDLE_RATE = 500;
/** Target range for `retainedShare`. The pace does not change within it. */
const RETAINED_SHARE_LOW = 0.75;
const RETAINED_SHARE_HIGH = 0.85;
/** Minimum rate, so that a transfer completes however busy the servers are. */
const BYTES_PER_SECOND_MIN = 8_000_000;
/** The initial pace when clients are active. It increases while they are unaffected. */
const SLOW_PACE: Pace = { bytesPerSecond: BYTES_PER_SECOND_MIN, retainedShare: 1 };
const INCREASE_FACTOR = 1.5;
const DECREASE_FACTOR_MIN = 0.5;
/** Latency increases below this value are ignored. */
const SLACK_MS = 0.1;
/** Latency may rise by this factor before it counts. The pace then drops once latency has doubled. */
const LATENCY_TOLERANCE = 2 * RETAINED_SHARE_LOW;

/** Returns the commands per second between two samples. */
export function computeCommandRate(from: ServerLoad, to: ServerLoad): number {
  const seconds = (to.atUs - from.atUs) / 1e6;
  return seconds <= 0 ? 0 : Math.max(0, to.commands - from.commands) / seconds;
}

export function areIdle(stats: readonly ClientStats[]): boolean {
  return stats.every(({ rate }) => rate < IDLE_RATE);
}

/** Chooses the initial pace from the servers' baseline load. */
export function chooseInitialPace(stats: readonly ClientStats[]): Pace {
  return areIdle(stats) ? UNLIMITED_PACE : SLOW_PACE;
}

/** The throughput and latency of a server's clients during an interval. */
export interface ClientStats {
  /** Commands per second. */
  readonly rate: number;
  /** Mean PING latency. */
  readonly latencyMs: number;
}

/** Measurements of each server with the transfer running (`busy`) and paused (`baseline`). */
export interface PaceRound {
  readonly busy: readonly ClientStats[];
  readonly baseline: readonly ClientStats[];
  /** The measured transfer rate. */
  readonly bytesPerSecond: number;
}

/** Computes the pace for the next round. */
export function computeNextPace(pace: Pace, { busy, baseline, bytesPerSecond }: PaceRound): Pace {
  if (areIdle(busy) && areIdle(baseline)) return UNLIMITED_PACE;
  const shares = baseline.map((serverStats, index) =>
    computeRetainedShare(busy[index] ?? serverStats, serverStats),
  );
  const retainedShare = (pace.retainedShare + Math.min(1, ...shares)) / 2;
  const limit = pace.bytesPerSecond;
  // Reset the average: measurements at the old pace do not justify a further increase.
  if (retainedShare >= RETAINED_SHARE_HIGH && limit !== null)
    return { retainedShare: RETAINED_SHARE_LOW, bytesPerSecond: limit * INCREASE_FACTOR };
  if (retainedShare >= RETAINED_SHARE_LOW) return { retainedShare, bytesPerSecond: limit };
  // Clients became active during an unthrottled transfer, which may be ten times too fast for them.
  if (limit === null) return SLOW_PACE;
  const written = Math.min(limit, bytesPerSecond);
  const reduced = written * Math.max(DECREASE_FACTOR_MIN, retainedShare / RETAINED_SHARE_HIGH);
  return { retainedShare, bytesPerSecond: Math.max(BYTES_PER_SECOND_MIN, reduced) };
}

/**
 * Returns the fraction of their baseline performance that clients retain. Latency counts too, because clients that
 * do not saturate the server lose no throughput but wait longer.
 */
function computeRetainedShare(busy: ClientStats, baseline: ClientStats): number {
  if (baseline.rate < IDLE_RATE) return 1;
  const toleratedMs = LATENCY_TOLERANCE * (baseline.latencyMs + SLACK_MS);
  return Math.min(busy.rate / baseline.rate, toleratedMs / busy.latencyMs);
}
