/** A sample of a server's command counter, excluding the transfer's own commands, with the server's time. */
export interface ServerLoad {
  readonly commands: number;
  /** Keyspace hits and misses. */
  readonly reads: number;
  /** `instantaneous_ops_per_sec`, which includes the transfer's commands. */
  readonly recentOpsPerSecond: number;
  readonly atUs: number;
}

/** The load and latency of a server's clients during an interval. */
export interface ClientStats {
  /** Commands per second. */
  readonly rate: number;
  /** The reads per second of a destination. They set its budget, because `rate` includes transfers from other sources. */
  readonly readRate?: number;
  /** How much longer a command takes than the idle round trip. `Infinity` if unknown. */
  readonly delayMs: number;
}

/** The adaptive rate limit in bytes per second, or `null` while there are no clients to protect. */
export type Pace = number | null;

/** From this many client commands per second, a transfer is paced. */
export const ACTIVE_RATE = 500;
/** It stays paced down to this rate, because it slows down clients that wait for each reply. */
const IDLE_RATE = 100;
/** The initial and minimum pace, so that a transfer completes however busy the servers are. */
export const PACE_MIN = 8_000_000;
/**
 * The latency budget: the delay that a server's commands may have. Above `lightRate` commands per second, it shrinks
 * with the square of the rate. Clients that saturate a server lose half their throughput to one more millisecond, and
 * their rate falls as their delay rises, so a budget that shrank only in proportion would never be used up.
 */
const BUDGET = { maxMs: 15, minMs: 0.1, lightRate: 2000 } as const;
const INCREASE_FACTOR_MAX = 1.5;
const DECREASE_FACTOR_MIN = 0.5;

/** Returns the commands per second between two samples. */
export function computeCommandRate(
  from: ServerLoad,
  to: ServerLoad,
  counter: 'commands' | 'reads' = 'commands',
): number {
  const seconds = (to.atUs - from.atUs) / 1e6;
  return seconds <= 0 ? 0 : Math.max(0, to[counter] - from[counter]) / seconds;
}

/**
 * Computes the pace for the next round, from the server that uses most of its latency budget. Like LEDBAT (RFC 6817),
 * it yields to queueing delay, whatever the cause.
 * @param bytesPerSecond The measured transfer rate.
 */
export function computeNextPace(
  pace: Pace,
  servers: readonly ClientStats[],
  bytesPerSecond: number,
): Pace {
  const active = servers.filter(({ rate }) => rate >= (pace === null ? ACTIVE_RATE : IDLE_RATE));
  if (active.length === 0) return null;
  if (pace === null) return PACE_MIN;
  // A round without a transfer says nothing about its effect.
  if (bytesPerSecond === 0) return pace;
  const headroom = Math.min(...active.map((server) => computeBudgetMs(server) / server.delayMs));
  if (headroom >= 1) return pace * Math.min(INCREASE_FACTOR_MAX, headroom);
  // The transfer may be far below its limit, and lowering only that would have no effect.
  const reduced = Math.min(pace, bytesPerSecond) * Math.max(DECREASE_FACTOR_MIN, headroom);
  return Math.max(PACE_MIN, reduced);
}

function computeBudgetMs({ rate, readRate = rate }: ClientStats): number {
  const load = Math.max(1, Math.min(rate, readRate) / BUDGET.lightRate);
  return Math.max(BUDGET.minMs, BUDGET.maxMs / load ** 2);
}
