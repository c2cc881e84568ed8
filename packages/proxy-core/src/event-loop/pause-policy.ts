import { type ClientLoad, isCrowded } from './client-load.ts';

/**
 * Controls a brief pause before batched commands are written, to make the batches larger (like interrupt coalescing
 * in network cards). With many unpipelined clients, the loop and the servers otherwise spend most of their time
 * waking up for a few requests. With few clients, or if both the loop and the servers have spare capacity, a pause
 * only adds latency.
 */
export interface Pausing {
  readonly isOn: boolean;
  /** Number of periods for which pausing stays disabled regardless of the load. */
  readonly cooldownPeriods: number;
  /** The length of the next cooldown. It doubles until pauses are short again. */
  readonly backoffPeriods: number;
}

/** Event loop measurements for a 100 ms period. */
export interface PausedLoad {
  /** Fraction of the period that the loop was neither idle nor paused. */
  readonly busyShare: number;
  /** Mean duration of a pause, or 0 if there was none. */
  readonly pauseMs: number;
  /** Mean time from a request to its reply. */
  readonly latencyMs: number;
}

export const NOT_PAUSING: Pausing = { isOn: false, cooldownPeriods: 0, backoffPeriods: 1 };

/** With fewer requests per period, a pause adds only one or two to a batch. */
export const REQUESTS_MIN = 1000;
/** Utilization at which pausing starts. It stops at a lower one, because pausing itself reduces utilization. */
export const BUSY_SHARE_MIN = 0.65;
export const PAUSING_BUSY_SHARE_MIN = 0.5;
/** From this latency on, the servers are the bottleneck, and a pause adds at most a fifth. */
export const QUEUED_LATENCY_MS = 1;
/** Pausing then starts and stops at this fraction of the utilization. */
export const QUEUED_BUSY_FACTOR = 0.6;
/** Above this utilization there is no time for pauses, and batches are large enough without them. */
export const BUSY_SHARE_MAX = 0.9;
/** Pauses normally take 0.06 to 0.2 ms. Much longer ones, as on an overloaded machine, cost more than they save. */
export const PAUSE_MS_MAX = 0.3;
/** One minute, in periods. */
export const COOLDOWN_PERIODS_MAX = 600;

/** Decides whether to pause during the next period, based on the load of the last one. */
export function nextPausing(
  before: Pausing,
  clients: ClientLoad,
  { busyShare, pauseMs, latencyMs }: PausedLoad,
): Pausing {
  // The pauses took too long, so stop them with an exponential backoff.
  if (pauseMs > PAUSE_MS_MAX) {
    const cooldownPeriods = before.backoffPeriods;
    const backoffPeriods = Math.min(2 * cooldownPeriods, COOLDOWN_PERIODS_MAX);
    return { isOn: false, cooldownPeriods, backoffPeriods };
  }
  if (before.cooldownPeriods > 0) return { ...before, cooldownPeriods: before.cooldownPeriods - 1 };
  const factor = latencyMs >= QUEUED_LATENCY_MS ? QUEUED_BUSY_FACTOR : 1;
  const busyShareMin = factor * (before.isOn ? PAUSING_BUSY_SHARE_MIN : BUSY_SHARE_MIN);
  const isOn =
    isCrowded(clients) &&
    clients.requests >= REQUESTS_MIN &&
    busyShare >= busyShareMin &&
    busyShare < BUSY_SHARE_MAX;
  // Any pauses of this period were short, which resets the backoff. A period without pauses proves nothing.
  return { isOn, cooldownPeriods: 0, backoffPeriods: pauseMs > 0 ? 1 : before.backoffPeriods };
}
