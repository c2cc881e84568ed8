import type { ClientLoad } from './client-load.ts';
import { chooseConnectionCount, type ConnectionCountOptions } from './connection-count.ts';
import { type Pausing, nextPausing, NOT_PAUSING } from './pause-policy.ts';
import { TICK_MS } from './data-loop.ts';
import { BusyMeter, type BusyPeriod, type LoopTime } from './busy-meter.ts';
import {
  BUSY_SHARE,
  CLIENT_READS,
  CLIENTS_ACTIVE,
  COMMANDS_PROCESSED,
  NET_INPUT_BYTES,
  REQUEST_PAUSES,
} from '../stats/loop-counters.ts';
import type { RequestBatcher } from './request-batching.ts';

/** The time constant of the exponential moving average of the loop's utilization, which is kept in `BUSY_SHARE`. */
const BUSY_AVERAGE_MS = 500;

/** Running totals since the start. The difference between two samples is the load of the period between them. */
interface Sample extends ClientLoad {
  /** Grows by one for each client in each 100 ms period in which it connects or sends data. */
  readonly activeClients: number;
  /** How often the batcher has slept before a write. */
  readonly pauses: number;
}

export interface LoadWatchOptions {
  readonly connections: ConnectionCountOptions;
  /** Allows the event loop to sleep briefly before a write, so that more requests join the batch. */
  readonly mayPause: boolean;
  /** Returns the mean latency of the requests since the last call. */
  readonly takeLatencyMs: () => number;
  /** Replaces `performance.eventLoopUtilization` as the source of the loop's active and idle time. */
  readonly time?: () => LoopTime;
}

/**
 * Monitors the load of an event loop to choose the number of shared connections per server, and whether to pause
 * for larger batches.
 */
export class LoadWatch {
  readonly #counters: Float64Array;
  readonly #batcher: RequestBatcher;
  readonly #options: LoadWatchOptions;
  readonly #meter: BusyMeter;
  #connectionCount: number;
  #pausing: Pausing = NOT_PAUSING;
  #lastSample: Sample;

  constructor(counters: Float64Array, batcher: RequestBatcher, options: LoadWatchOptions) {
    this.#counters = counters;
    this.#batcher = batcher;
    this.#options = options;
    this.#meter = new BusyMeter(() => batcher.pausedMs, options.time);
    this.#connectionCount = options.connections.usual;
    this.#lastSample = this.#sample();
  }

  /** Must be called every 100 ms. Returns the number of connections to use until the next call. */
  next(clientCount: number): number {
    const before = this.#lastSample;
    const now = this.#sample();
    this.#lastSample = now;
    const load = {
      bytes: now.bytes - before.bytes,
      requests: now.requests - before.requests,
      reads: now.reads - before.reads,
      // Some of them may have disconnected since.
      activeClients: Math.min(now.activeClients - before.activeClients, clientCount),
    };
    const period = this.#meter.next();
    const weight = Math.min(1, period.periodMs / BUSY_AVERAGE_MS);
    const average = this.#counters[BUSY_SHARE] ?? 0;
    this.#counters[BUSY_SHARE] = Math.max(0, average + weight * (period.busyShare - average));
    if (this.#options.mayPause) this.#decidePausing(load, period, now.pauses - before.pauses);
    this.#counters[REQUEST_PAUSES] = now.pauses;
    this.#connectionCount = chooseConnectionCount(
      this.#connectionCount,
      load,
      this.#options.connections,
    );
    return this.#connectionCount;
  }

  /** Tells the batcher whether to pause in the next period. See `pause-policy.ts`. */
  #decidePausing(load: ClientLoad, { busyShare, pausedMs }: BusyPeriod, pauses: number): void {
    const pauseMs = pauses > 0 ? pausedMs / pauses : 0;
    const latencyMs = this.#options.takeLatencyMs();
    this.#pausing = nextPausing(this.#pausing, load, { busyShare, pauseMs, latencyMs });
    this.#batcher.requestGapMs = TICK_MS / Math.max(1, load.requests);
    this.#batcher.isPausing = this.#pausing.isOn;
  }

  #sample(): Sample {
    const counters = this.#counters;
    return {
      bytes: counters[NET_INPUT_BYTES] ?? 0,
      requests: counters[COMMANDS_PROCESSED] ?? 0,
      reads: counters[CLIENT_READS] ?? 0,
      activeClients: counters[CLIENTS_ACTIVE] ?? 0,
      pauses: this.#batcher.pauses,
    };
  }
}
