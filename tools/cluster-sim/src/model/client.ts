// A client of the cluster: writes one value after another, follows redirections, and goes to another proxy when one fails.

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

/** One client, which has one write under way at a time. */
export class ClientModel {
  readonly process: Process;
  readonly #world: ClientWorld;
  readonly #places = new Map<number, ProxyModel>();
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

  /** Begins no further write. */
  pause(): void {
    this.#isPaused = true;
  }

  #writeLater(): void {
    const { random } = this.#world;
    this.process.after(random.between(PAUSE_MS.low, PAUSE_MS.high), () => {
      if (this.#isPaused) return;
      const key = random.below(this.#world.keyCount);
      // As a client does that has just come.
      if (random.chance(NEWCOMER_RATIO)) this.#places.clear();
      this.#write(key, this.#world.ledger.next(key), 1);
    });
  }

  #write(key: number, value: number, attempt: number): void {
    const { network, random, proxies, ledger, proxyAt } = this.#world;
    const proxy = this.#places.get(key) ?? random.pick(proxies);
    const retry = (next: ProxyModel | null): void => {
      if (next === null) this.#places.delete(key);
      else this.#places.set(key, next);
      if (attempt >= ATTEMPTS_MAX) return this.#writeLater();
      const again = (): void => this.#write(key, value, attempt + 1);
      if (next === null) this.process.after(RETRY_MS, again);
      else again();
    };
    network.call<WriteReply>({
      from: this.process,
      to: proxy.process,
      timeoutMs: TIMEOUT_MS,
      handle: (answer) => proxy.write(key, value, answer),
      onAnswer: (reply) => {
        if (reply.kind === 'moved') return retry(proxyAt(reply.to) ?? null);
        if (reply.kind === 'error') return retry(null);
        this.#places.set(key, proxy);
        ledger.acknowledge(key, value, this.#world.queue.now);
        this.#writeLater();
      },
      onFailure: () => retry(null),
    });
  }
}
