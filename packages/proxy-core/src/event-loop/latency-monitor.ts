import type { Clock } from '@undermoon/runtime';
import {
  forgetLatency,
  type LatencyEvent,
  type LatencyEventName,
  noteLatency,
} from '../stats/latency-events.ts';

/** Records events of one event loop that took long. */
export class LatencyMonitor {
  /** 0: nothing is recorded. */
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
  note(name: LatencyEventName, durationMs: number): void {
    if (this.thresholdMs === 0 || durationMs < this.thresholdMs) return;
    const atSeconds = Math.floor(this.#clock.now() / 1000);
    this.#events = noteLatency(this.#events, name, { atSeconds, ms: Math.floor(durationMs) });
  }

  /** Records an event that began at `startMs` of the monotonic clock and has just ended. */
  noteSince(name: LatencyEventName, startMs: number): void {
    if (this.thresholdMs !== 0) this.note(name, this.#clock.monotonicMs() - startMs);
  }

  /** Removes events and returns them. `names`: null for all. */
  forget(names: readonly string[] | null): readonly LatencyEvent[] {
    const { kept, forgotten } = forgetLatency(this.#events, names);
    this.#events = kept;
    return forgotten;
  }
}
