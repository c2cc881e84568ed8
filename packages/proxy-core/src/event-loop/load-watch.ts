import type { ClientLoad } from './client-load.ts';
import { nextLaneCount, type LaneOptions } from './lane-count.ts';
import { type Pausing, nextPausing, NOT_PAUSING } from './pause-policy.ts';
import { BusyMeter, type LoopTime } from './busy-meter.ts';
import {
  CLIENT_READS,
  CLIENTS_ACTIVE,
  COMMANDS_PROCESSED,
  NET_INPUT_BYTES,
  REQUEST_PAUSES,
} from '../stats/loop-counters.ts';
import type { RequestGathering } from './request-batching.ts';

/** The counters at the last look. */
interface Seen {
  readonly bytes: number;
  readonly requests: number;
  readonly reads: number;
  readonly activeClients: number;
  readonly pauses: number;
}

export interface LoadWatchOptions {
  readonly lanes: LaneOptions;
  readonly mayPause: boolean;
  readonly time?: () => LoopTime;
}

/**
 * Watches the load of an event loop. It chooses how many connections to each server its clients share, and whether
 * the loop pauses to gather requests.
 */
export class LoadWatch {
  readonly #counters: Float64Array;
  readonly #gathering: RequestGathering;
  readonly #options: LoadWatchOptions;
  readonly #meter: BusyMeter;
  #laneCount: number;
  #pausing: Pausing = NOT_PAUSING;
  #seen: Seen;

  constructor(counters: Float64Array, gathering: RequestGathering, options: LoadWatchOptions) {
    this.#counters = counters;
    this.#gathering = gathering;
    this.#options = options;
    this.#meter = new BusyMeter(() => gathering.pausedMs, options.time);
    this.#laneCount = options.lanes.usual;
    this.#seen = this.#look();
  }

  /** Has to be called every tenth of a second. Returns how many connections to use until the next call. */
  next(clientCount: number): number {
    const before = this.#seen;
    const now = this.#look();
    this.#seen = now;
    const load = {
      bytes: now.bytes - before.bytes,
      requests: now.requests - before.requests,
      reads: now.reads - before.reads,
      activeClients: Math.min(now.activeClients - before.activeClients, clientCount),
    };
    if (this.#options.mayPause) this.#decidePausing(load, now.pauses - before.pauses);
    this.#counters[REQUEST_PAUSES] = now.pauses;
    this.#laneCount = nextLaneCount(this.#laneCount, load, this.#options.lanes);
    return this.#laneCount;
  }

  #decidePausing(load: ClientLoad, pauses: number): void {
    const { busyShare, pausedMs } = this.#meter.next();
    const pauseMs = pauses > 0 ? pausedMs / pauses : 0;
    this.#pausing = nextPausing(this.#pausing, load, { busyShare, pauseMs });
    this.#gathering.isPausing = this.#pausing.isOn;
  }

  #look(): Seen {
    const counters = this.#counters;
    return {
      bytes: counters[NET_INPUT_BYTES] ?? 0,
      requests: counters[COMMANDS_PROCESSED] ?? 0,
      reads: counters[CLIENT_READS] ?? 0,
      activeClients: counters[CLIENTS_ACTIVE] ?? 0,
      pauses: this.#gathering.pauses,
    };
  }
}
