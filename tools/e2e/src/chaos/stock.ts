import { setTimeout as wait } from 'node:timers/promises';
import { textOf, type RespValue } from '@undermoon/resp';
import { ClusterClient } from '@undermoon/testkit';

const KEYS = 10_000;
const TIMEOUT_MS = 5000;
const RETRY_MS = 50;

/** What became of keys that were there before anything happened. */
export interface StockCount {
  readonly lost: number;
  /** With a value from before the last one. */
  readonly old: number;
  /** Without an answer in time. */
  readonly unreadable: number;
}

/** Keys that nobody touches while things break. */
export class Stock {
  readonly #client: ClusterClient;
  readonly #keys: readonly string[];
  #edition = 0;

  /** `round` is a part of each key's name, as it is for `startHostFaultWriter`. */
  constructor(proxies: readonly string[], round: number) {
    this.#keys = Array.from({ length: KEYS }, (_, index) => `stock:${round}:${index}`);
    this.#client = new ClusterClient({ seeds: proxies, timeoutMs: TIMEOUT_MS });
  }

  /** Gives every key a new value. */
  async fill(timeoutMs: number): Promise<void> {
    this.#edition += 1;
    const value = `${this.#edition}`;
    const replies = await this.#each((key) => ['SET', key, value], timeoutMs);
    if (replies.length < KEYS) throw new Error(`${replies.length} of ${KEYS} keys can be written`);
  }

  /** Reads every key. */
  async count(timeoutMs: number): Promise<StockCount> {
    const replies = await this.#each((key) => ['GET', key], timeoutMs);
    const texts = replies.map(textOf);
    const lost = texts.filter((text) => text === null).length;
    const old = texts.filter((text) => text !== `${this.#edition}`).length - lost;
    return { lost, old, unreadable: KEYS - replies.length };
  }

  /** Throws unless every key has its latest value. */
  async verify(timeoutMs: number): Promise<void> {
    const { lost, old, unreadable } = await this.count(timeoutMs);
    if (lost + old + unreadable > 0) {
      throw new Error(`preloaded keys: ${lost} lost, ${old} stale, ${unreadable} unreadable`);
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#client.close();
  }

  async #each(
    wordsFor: (key: string) => readonly string[],
    timeoutMs: number,
  ): Promise<readonly RespValue[]> {
    const replies = new Map<string, RespValue>();
    const deadline = performance.now() + timeoutMs;
    while (replies.size < KEYS && performance.now() < deadline) {
      const open = this.#keys.filter((key) => !replies.has(key));
      const batch = await this.#client.pipeline(open.map(wordsFor)).catch(() => []);
      for (const [index, reply] of batch.entries()) {
        if (reply.type !== 'error') replies.set(open[index] ?? '', reply);
      }
      if (replies.size + open.length === KEYS) await wait(RETRY_MS);
    }
    return [...replies.values()];
  }
}
