import { type ClientLoad, isCrowded } from './client-load.ts';

/**
 * Whether an event loop pauses for a moment before it sends gathered commands to the servers, so that more come
 * together. Network cards do the same with their interrupts. If many clients send single requests, the loop spends
 * most of its time on waking up for a few of them, and so do the servers. With few clients, or a loop that has time
 * left, a pause would only cost time.
 */
export interface Pausing {
  readonly isOn: boolean;
  /** For so many periods there are no pauses, whatever the load is. */
  readonly restPeriods: number;
}

/** What an event loop did in a tenth of a second. */
export interface PausedLoad {
  /** The share of the time in which it neither waited nor paused. */
  readonly busyShare: number;
  /** How long a pause took on average; 0: there was none. */
  readonly pauseMs: number;
}

export const NOT_PAUSING: Pausing = { isOn: false, restPeriods: 0 };

/** With fewer requests, a pause only gathers one or two. */
export const REQUESTS_MIN = 2500;
/**
 * A loop that is at least so busy begins to pause. It stops below a lower value, because pauses themselves make it
 * less busy.
 */
export const BUSY_SHARE_MIN = 0.65;
export const PAUSING_BUSY_SHARE_MIN = 0.5;
/** A loop that is busier than this has no time for pauses, and finds enough requests after each turn anyway. */
export const BUSY_SHARE_MAX = 0.9;
/** Pauses usually take 0.06 to 0.1 ms. Much longer ones, as on a crowded machine, cost more than they save. */
export const PAUSE_MS_MAX = 0.3;
/** The number of periods in a minute. */
export const REST_PERIODS = 600;

/** Decides about the next period by the load of the last one. */
export function nextPausing(
  before: Pausing,
  clients: ClientLoad,
  { busyShare, pauseMs }: PausedLoad,
): Pausing {
  if (pauseMs > PAUSE_MS_MAX) return { isOn: false, restPeriods: REST_PERIODS };
  if (before.restPeriods > 0) return { isOn: false, restPeriods: before.restPeriods - 1 };
  const busyShareMin = before.isOn ? PAUSING_BUSY_SHARE_MIN : BUSY_SHARE_MIN;
  const isOn =
    isCrowded(clients) &&
    clients.requests >= REQUESTS_MIN &&
    busyShare >= busyShareMin &&
    busyShare < BUSY_SHARE_MAX;
  return { isOn, restPeriods: 0 };
}
