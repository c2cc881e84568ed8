import os from 'node:os';
import { clientsToMove, needsAnotherLoop, type BalanceKind } from '../event-loop/balance-policy.ts';
import { BusyMeter } from '../event-loop/busy-meter.ts';
import { CLIENTS_CLOSED, type LoopCounters } from '../stats/loop-counters.ts';
import type { LoopThread } from './loop-thread.ts';
import type { Client, Balancer } from '../request/proxy-context.ts';
import type { RequestGathering } from '../event-loop/request-batching.ts';
import type { ServingLoop } from '../serving/serving-loop.ts';

const PERIOD_MS = 1000;

export interface ClientBalancerParts {
  readonly own: ServingLoop;
  /** Those of the event loop that accepts clients. */
  readonly requests: RequestGathering;
  readonly threads: readonly LoopThread[];
  readonly counters: LoopCounters;
  readonly kind: BalanceKind;
}

/**
 * Decides which event loop serves which client. Clients begin at the loop that accepts them, where their requests are
 * gathered together. Clients that pipeline bring whole batches, so they move to other loops. Others only move if the
 * first loop is busy and a core is idle. A client moves when it is owed no reply, with its session and the input that
 * was not executed.
 */
export class ClientBalancer implements Balancer {
  readonly #parts: ClientBalancerParts;
  /** Clients that pipeline and stay on this event loop. */
  readonly #pipelined = new Set<Client>();
  /** Clients that will move to another event loop as soon as they are owed no reply. */
  readonly #leaving = new Map<Client, LoopThread>();
  #isBusy = false;
  #wasBusy = false;
  readonly #meter: BusyMeter;
  #idleMs = idleMsOfCores();
  readonly #timer: NodeJS.Timeout;

  constructor(parts: ClientBalancerParts) {
    this.#parts = parts;
    this.#meter = new BusyMeter(() => parts.requests.pausedMs);
    this.#timer = setInterval(() => this.#look(), PERIOD_MS);
    if (parts.kind === 'when-needed') parts.own.balanceBy(this);
  }

  /** Chooses the event loop for a new client; null: the one that accepts. */
  choose(): LoopThread | null {
    if (this.#parts.kind === 'when-needed' && !this.#isBusy) return null;
    const fewest = this.#fewest();
    return fewest !== null && clientsOf(fewest, this.#parts.counters) < this.#parts.own.clientCount
      ? fewest
      : null;
  }

  onPipelined(client: Client): void {
    const fewest = this.#fewest();
    const isFewer =
      fewest !== null && clientsOf(fewest, this.#parts.counters) <= this.#pipelined.size;
    if (isFewer) this.#move(client, fewest);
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

  #fewest(): LoopThread | null {
    const { threads, counters } = this.#parts;
    let fewest: LoopThread | null = null;
    for (const thread of threads) {
      if (fewest === null || clientsOf(thread, counters) < clientsOf(fewest, counters)) {
        fewest = thread;
      }
    }
    return fewest;
  }

  #move(client: Client, thread: LoopThread): void {
    if (this.#leaving.has(client)) return;
    // It is counted at once, so that the next client goes elsewhere.
    thread.connectionsSent++;
    this.#leaving.set(client, thread);
    client.whenQuiet(() => {
      if (!this.#leaving.delete(client)) return;
      const handover = client.leave();
      if (handover !== null) thread.adopt(handover);
      // The state of this client cannot be moved.
      else thread.connectionsSent--;
    });
  }

  /** Checks how busy this event loop and the machine are. */
  #look(): void {
    const { own, counters, kind } = this.#parts;
    const { busyShare, periodMs } = this.#meter.next();
    const idleMs = idleMsOfCores();
    const idleCores = (idleMs - this.#idleMs) / Math.max(1, periodMs);
    this.#idleMs = idleMs;
    // It has to be busy for two periods in a row, because a short moment of work does not matter.
    const wasBusy = this.#wasBusy;
    this.#wasBusy = needsAnotherLoop({ utilization: busyShare, idleCores });
    this.#isBusy = wasBusy && this.#wasBusy;
    const fewest = this.#fewest();
    if (kind === 'at-once' || !this.#isBusy || fewest === null) return;
    let left = clientsToMove(own.clientCount, clientsOf(fewest, counters));
    for (const client of own.clients()) {
      if (left-- <= 0) break;
      this.#move(client, fewest);
    }
  }
}

/** How many clients a thread has, including those that are on their way. */
export function clientsOf(thread: LoopThread, counters: LoopCounters): number {
  return thread.connectionsSent - (counters.of(thread.index)[CLIENTS_CLOSED] ?? 0);
}

function idleMsOfCores(): number {
  return os.cpus().reduce((sum, { times }) => sum + times.idle, 0);
}
