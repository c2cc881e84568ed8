import os from 'node:os';
import { clientsToMove, needsAnotherLoop, type BalanceKind } from '../event-loop/balance-policy.ts';
import { BusyMeter } from '../event-loop/busy-meter.ts';
import { CLIENTS_CLOSED, type LoopCounters } from '../stats/loop-counters.ts';
import type { LoopThread } from './loop-thread.ts';
import type { Client, Balancer } from '../request/context.ts';
import type { RequestBatcher } from '../event-loop/request-batching.ts';
import type { ServingLoop } from '../serving/serving-loop.ts';

const PERIOD_MS = 1000;

export interface ClientBalancerParts {
  readonly own: ServingLoop;
  /** The request batching of the event loop that accepts clients. */
  readonly requests: RequestBatcher;
  readonly threads: readonly LoopThread[];
  readonly counters: LoopCounters;
  readonly kind: BalanceKind;
  /** True if new connections may start with a TLS handshake. */
  readonly acceptsTls: boolean;
}

/**
 * Assigns clients to event loops. Clients start on the accepting loop, where their requests are batched together.
 * Pipelining clients send full batches anyway, so they are spread over the other loops. Other clients move only if
 * the first loop is busy and a CPU core is idle. A client moves once it has no pending replies, together with its
 * session and its unprocessed input.
 */
export class ClientBalancer implements Balancer {
  readonly #parts: ClientBalancerParts;
  /** Pipelining clients that stay on this event loop. */
  readonly #pipelined = new Set<Client>();
  /** Clients that will move to another event loop as soon as they have no pending replies. */
  readonly #leaving = new Map<Client, LoopThread>();
  #isBusy = false;
  #wasBusy = false;
  readonly #meter: BusyMeter;
  #idleMs = getTotalCpuIdleMs();
  readonly #timer: NodeJS.Timeout;

  constructor(parts: ClientBalancerParts) {
    this.#parts = parts;
    this.#meter = new BusyMeter(() => parts.requests.pausedMs);
    this.#timer = setInterval(() => this.#rebalance(), PERIOD_MS);
    if (parts.kind === 'when-needed') parts.own.balanceBy(this);
  }

  /** Returns the thread that should serve a new client, or `null` to keep it on the accepting loop. */
  choose(): LoopThread | null {
    // Handshakes must not delay the control plane, and a TLS connection cannot move afterwards.
    if (this.#parts.acceptsTls) return this.#findLeastLoaded();
    if (this.#parts.kind === 'when-needed' && !this.#isBusy) return null;
    const leastLoaded = this.#findLeastLoaded();
    return leastLoaded !== null &&
      countThreadClients(leastLoaded, this.#parts.counters) < this.#parts.own.clientCount
      ? leastLoaded
      : null;
  }

  onPipelined(client: Client): void {
    const leastLoaded = this.#findLeastLoaded();
    const shouldMove =
      leastLoaded !== null &&
      countThreadClients(leastLoaded, this.#parts.counters) <= this.#pipelined.size;
    if (shouldMove) this.#move(client, leastLoaded);
    else this.#pipelined.add(client);
  }

  onGone(client: Client): void {
    this.#pipelined.delete(client);
    const thread = this.#leaving.get(client);
    if (thread === undefined) return;
    this.#leaving.delete(client);
    thread.connectionsSent--;
  }

  destroy(): void {
    clearInterval(this.#timer);
  }

  #findLeastLoaded(): LoopThread | null {
    const { threads, counters } = this.#parts;
    let leastLoaded: LoopThread | null = null;
    for (const thread of threads) {
      if (
        leastLoaded === null ||
        countThreadClients(thread, counters) < countThreadClients(leastLoaded, counters)
      ) {
        leastLoaded = thread;
      }
    }
    return leastLoaded;
  }

  #move(client: Client, thread: LoopThread): void {
    if (this.#leaving.has(client)) return;
    // Count the client right away, so that the next one goes to another thread.
    thread.connectionsSent++;
    this.#leaving.set(client, thread);
    client.afterOutput(() => {
      if (!this.#leaving.delete(client)) return;
      const handover = client.leave();
      if (handover !== null) thread.adopt(handover);
      // This client's state cannot be transferred to another thread.
      else thread.connectionsSent--;
    });
  }

  /** Samples the load of this event loop and of the machine, and moves clients if needed. */
  #rebalance(): void {
    const { own, counters, kind } = this.#parts;
    const { busyShare, periodMs } = this.#meter.next();
    const idleMs = getTotalCpuIdleMs();
    const idleCores = (idleMs - this.#idleMs) / Math.max(1, periodMs);
    this.#idleMs = idleMs;
    // Require two busy periods in a row to ignore short bursts.
    const wasBusy = this.#wasBusy;
    this.#wasBusy = needsAnotherLoop({ utilization: busyShare, idleCores });
    this.#isBusy = wasBusy && this.#wasBusy;
    const leastLoaded = this.#findLeastLoaded();
    if (kind === 'at-once' || !this.#isBusy || leastLoaded === null) return;
    let remaining = clientsToMove(own.clientCount, countThreadClients(leastLoaded, counters));
    for (const client of own.clients()) {
      if (remaining-- <= 0) break;
      this.#move(client, leastLoaded);
    }
  }
}

/** Returns the number of clients of a thread, including those in transit to it. */
export function countThreadClients(thread: LoopThread, counters: LoopCounters): number {
  return thread.connectionsSent - (counters.of(thread.index)[CLIENTS_CLOSED] ?? 0);
}

function getTotalCpuIdleMs(): number {
  return os.cpus().reduce((sum, { times }) => sum + times.idle, 0);
}
