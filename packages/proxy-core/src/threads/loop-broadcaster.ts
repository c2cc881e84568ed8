import {
  type LoopCallback,
  type LoopKind,
  type LoopRequest,
  type LoopResponse,
  mergeResponses,
} from '../event-loop/loop-request.ts';
import type { LoopThread } from './loop-thread.ts';
import type { AllLoops } from '../request/context.ts';

interface Call {
  readonly request: LoopRequest;
  readonly callback: LoopCallback;
}

interface Pending extends Call {
  /** Number of event loops that have not responded yet. */
  remaining: number;
  readonly responses: LoopResponse[];
}

/**
 * Broadcasts requests to all event loops of a multi-threaded proxy. Every request passes through the control loop,
 * where this runs. The request goes to all loops in the same tick, so a client that is moving between loops is
 * found exactly once: either it has not left yet, or its new loop was notified of it before the request.
 */
export class LoopBroadcaster implements AllLoops {
  readonly #threads: readonly LoopThread[];
  #own: AllLoops | null = null;
  /**
   * The broadcasts that still lack responses, by their number. Bounded, because each client waits for at most one
   * response. The remaining entries announce newly loaded scripts.
   */
  readonly #pending = new Map<number, Pending>();
  #lastId = 0;

  constructor(threads: readonly LoopThread[]) {
    this.#threads = threads;
  }

  /** Registers the control loop's own handler. Must be called once, before the first request. */
  setLocalHandler(own: AllLoops): void {
    this.#own = own;
  }

  query<Kind extends LoopKind>(typed: LoopRequest<Kind>, onResponse: LoopCallback<Kind>): void {
    const { request, callback } = eraseKind(typed, onResponse);
    const number = ++this.#lastId;
    const remaining = this.#threads.length + 1;
    this.#pending.set(number, { request, callback, remaining, responses: [] });
    for (const thread of this.#threads) thread.send({ kind: 'broadcast', number, request });
    this.#own?.query(request, (response) => this.onResponse(number, response));
  }

  /** Runs a broadcast for a worker thread, and sends it the merged response under its own `requestId`. */
  onBroadcast(thread: LoopThread, requestId: number, request: LoopRequest): void {
    this.query(request, (response) =>
      thread.send({ kind: 'broadcast-result', requestId, response }),
    );
  }

  onResponse(number: number, response: LoopResponse): void {
    const pending = this.#pending.get(number);
    if (pending === undefined) return;
    pending.responses.push(response);
    if (--pending.remaining > 0) return;
    this.#pending.delete(number);
    pending.callback(mergeResponses(pending.request.kind, pending.responses));
  }
}

/** Broadcasts requests from a worker thread by relaying them through the control loop. */
export class RemoteBroadcaster implements AllLoops {
  readonly #send: (requestId: number, request: LoopRequest) => void;
  /** The callback of each unanswered request, by its ID. */
  readonly #waiting = new Map<number, LoopCallback>();
  #nextId = 1;

  constructor(send: (requestId: number, request: LoopRequest) => void) {
    this.#send = send;
  }

  query<Kind extends LoopKind>(typed: LoopRequest<Kind>, onResponse: LoopCallback<Kind>): void {
    const { request, callback } = eraseKind(typed, onResponse);
    const requestId = this.#nextId++;
    this.#waiting.set(requestId, callback);
    this.#send(requestId, request);
  }

  onResult(requestId: number, response: LoopResponse): void {
    const callback = this.#waiting.get(requestId);
    this.#waiting.delete(requestId);
    callback?.(response);
  }
}

/** Messages between threads carry requests of any kind. */
function eraseKind<Kind extends LoopKind>(
  request: LoopRequest<Kind>,
  callback: LoopCallback<Kind>,
): Call {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- a response has the number of its request
  return { request, callback } as unknown as Call;
}
