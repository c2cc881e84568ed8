import type { LoopRequest } from '../event-loop/loop-request.ts';

interface QueuedRequest {
  readonly number: number;
  readonly request: LoopRequest;
  /** Ids of the clients that were in transit to this event loop when the request arrived. */
  readonly arrivals: Set<number>;
}

/**
 * A FIFO queue of broadcast requests for one event loop. Each request waits for the clients that were in transit
 * when it arrived, because no other event loop can account for them.
 */
export class LoopRequestQueue {
  readonly #handle: (number: number, request: LoopRequest) => void;
  #waiting: QueuedRequest[] = [];

  constructor(handle: (number: number, request: LoopRequest) => void) {
    this.#handle = handle;
  }

  add(number: number, request: LoopRequest, arrivals: Iterable<number>): void {
    this.#waiting.push({ number, request, arrivals: new Set(arrivals) });
    this.#dispatchReady();
  }

  /** Records that a client in transit has arrived or was lost. */
  onArrival(client: number): void {
    for (const { arrivals } of this.#waiting) arrivals.delete(client);
    this.#dispatchReady();
  }

  #dispatchReady(): void {
    const firstBlocked = this.#waiting.findIndex(({ arrivals }) => arrivals.size > 0);
    const dueCount = firstBlocked < 0 ? this.#waiting.length : firstBlocked;
    const due = this.#waiting.slice(0, dueCount);
    this.#waiting = this.#waiting.slice(dueCount);
    for (const { number, request } of due) this.#handle(number, request);
  }
}
