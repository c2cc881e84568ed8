// A cluster client that writes sequentially, follows redirections and retries on another proxy after a failure.

import type { NodeAddress } from '@undermoon/cluster-meta';
import {
  Machine,
  Process,
  type EventQueue,
  type Network,
  type SeededRandom,
} from '../engine/index.ts';
import type { Ledger } from '../checks/ledger.ts';
import type { ProxyModel, WriteReply } from './proxy.ts';

export interface ClientWorld {
  readonly queue: EventQueue;
  readonly network: Network;
  readonly random: SeededRandom;
  readonly ledger: Ledger;
  readonly proxies: readonly ProxyModel[];
  readonly proxyAt: (address: NodeAddress) => ProxyModel | undefined;
  readonly keyCount: number;
}

const PAUSE_MS = { low: 50, high: 350 };
const TIMEOUT_MS = 1500;
const ATTEMPTS_MAX = 6;
const RETRY_MS = 60;
const NEWCOMER_RATIO = 0.05;

/** A client with at most one write in flight. */
export class ClientModel {
  readonly process: Process;
  readonly #world: ClientWorld;
  readonly #routes = new Map<number, ProxyModel>();
  #isPaused = true;

  constructor(name: string, world: ClientWorld) {
    this.#world = world;
    this.process = new Process(name, new Machine(name, world.queue));
    this.process.start();
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#writeLater();
  }

  /** Stops starting new writes. */
  pause(): void {
    this.#isPaused = true;
  }

  #writeLater(): void {
    const { random } = this.#world;
    this.process.after(random.between(PAUSE_MS.low, PAUSE_MS.high), () => {
      if (this.#isPaused) return;
      const key = random.below(this.#world.keyCount);
      // Occasionally drop the cached routes to simulate a new client.
      if (random.chance(NEWCOMER_RATIO)) this.#routes.clear();
      this.#write(key, this.#world.ledger.next(key), 1);
    });
  }

  #write(key: number, value: number, attempt: number): void {
    const { network, random, proxies, ledger, proxyAt } = this.#world;
    const proxy = this.#routes.get(key) ?? random.pick(proxies);
    const retry = (next: ProxyModel | null): void => {
      if (next === null) this.#routes.delete(key);
      else this.#routes.set(key, next);
      if (attempt >= ATTEMPTS_MAX) return this.#writeLater();
      const again = (): void => this.#write(key, value, attempt + 1);
      if (next === null) this.process.after(RETRY_MS, again);
      else again();
    };
    network.call<WriteReply>({
      from: this.process,
      to: proxy.process,
      timeoutMs: TIMEOUT_MS,
      handle: (respond) => proxy.write(key, value, respond),
      onReply: (reply) => {
        if (reply.kind === 'moved') return retry(proxyAt(reply.to) ?? null);
        if (reply.kind === 'error') return retry(null);
        this.#routes.set(key, proxy);
        ledger.acknowledge(key, value, this.#world.queue.now);
        this.#writeLater();
      },
      onFailure: () => retry(null),
    });
  }
}
