import type { Clock } from '@undermoon/runtime';
import {
  resetLatency,
  type LatencyEvent,
  type LatencyEventName,
  recordLatency,
} from '../stats/latency-events.ts';

/** Records one event loop's latency spikes for the LATENCY command. */
export class LatencyMonitor {
  /** Minimum duration of a recorded event. 0 disables recording. */
  thresholdMs: number;
  readonly #clock: Clock;
  #events: readonly LatencyEvent[] = [];

  constructor(thresholdMs: number, clock: Clock) {
    this.thresholdMs = thresholdMs;
    this.#clock = clock;
  }

  get events(): readonly LatencyEvent[] {
    return this.#events;
  }

  /** Records an event that has just ended. */
  record(name: LatencyEventName, durationMs: number): void {
    if (this.thresholdMs === 0 || durationMs < this.thresholdMs) return;
    const atSeconds = Math.floor(this.#clock.now() / 1000);
    this.#events = recordLatency(this.#events, name, { atSeconds, ms: Math.floor(durationMs) });
  }

  /** Records an event that began at `startMs` of the monotonic clock and has just ended. */
  recordSince(name: LatencyEventName, startMs: number): void {
    if (this.thresholdMs !== 0) this.record(name, this.#clock.monotonicMs() - startMs);
  }

  /** Removes and returns the events with the given names, or all events if `names` is `null`. */
  reset(names: readonly string[] | null): readonly LatencyEvent[] {
    const { kept, forgotten } = resetLatency(this.#events, names);
    this.#events = kept;
    return forgotten;
  }
}
