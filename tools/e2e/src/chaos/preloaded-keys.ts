import { setTimeout as wait } from 'node:timers/promises';
import { getReplyText, type RespValue } from '@undermoon/resp';
import { ClusterClient } from '@undermoon/testkit';
import type { Dial } from '../databases.ts';
import { connectToProxy } from './data-host.ts';

const KEYS = 10_000;
const TIMEOUT_MS = 5000;
const RETRY_MS = 50;

/** State of the preloaded keys after a fault. */
export interface PreloadedKeyCounts {
  readonly lost: number;
  /** Keys with a stale value. */
  readonly stale: number;
  /** Keys that could not be read in time. */
  readonly unreadable: number;
}

export interface PreloadedKeysOptions {
  /** Default: 10,000. */
  readonly count?: number;
  readonly password?: string;
  /** Only proxies in the lab support another than 0, which is the default. */
  readonly database?: number;
  readonly dial?: Dial;
}

/** Keys that are loaded before a fault and not modified during it. */
export class PreloadedKeys {
  readonly #client: ClusterClient;
  readonly #keys: readonly string[];
  readonly #round: number;
  #version = 0;

  /** `round` is part of every key name, as in `startHostFaultWriter`. */
  constructor(
    proxies: readonly string[],
    round: number,
    { count = KEYS, password, database = 0, dial }: PreloadedKeysOptions = {},
  ) {
    this.#round = round;
    this.#keys = Array.from({ length: count }, (_, index) => `stock:${round}:${index}`);
    const connect = connectToProxy(database, TIMEOUT_MS, dial);
    this.#client = new ClusterClient({ seeds: proxies, password, connect, timeoutMs: TIMEOUT_MS });
  }

  /** Gives every key a new value. */
  async fill(timeoutMs: number): Promise<void> {
    this.#version += 1;
    const value = `${this.#version}`;
    const replies = await this.#each((key) => ['SET', key, value], timeoutMs);
    if (replies.length < this.#keys.length)
      throw new Error(`only ${replies.length} of ${this.#keys.length} keys were written`);
  }

  /** Reads every key. */
  async count(timeoutMs: number): Promise<PreloadedKeyCounts> {
    const replies = await this.#each((key) => ['GET', key], timeoutMs);
    const texts = replies.map(getReplyText);
    const lost = texts.filter((text) => text === null).length;
    const stale = texts.filter((text) => text !== `${this.#version}`).length - lost;
    return { lost, stale, unreadable: this.#keys.length - replies.length };
  }

  /** Throws unless every key has its latest value. */
  async verify(timeoutMs: number): Promise<void> {
    const { lost, stale, unreadable } = await this.count(timeoutMs);
    if (lost + stale + unreadable > 0) {
      throw new Error(`preloaded keys: ${lost} lost, ${stale} stale, ${unreadable} unreadable`);
    }
  }

  /** Like `verify`, in another cluster. */
  async verifyCopy(proxies: readonly string[], password: string, timeoutMs: number): Promise<void> {
    await using copy = new PreloadedKeys(proxies, this.#round, {
      count: this.#keys.length,
      password,
    });
    copy.#version = this.#version;
    await copy.verify(timeoutMs);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#client.close();
  }

  async #each(
    buildCommand: (key: string) => readonly string[],
    timeoutMs: number,
  ): Promise<readonly RespValue[]> {
    const replies = new Map<string, RespValue>();
    const deadline = performance.now() + timeoutMs;
    while (replies.size < this.#keys.length && performance.now() < deadline) {
      const open = this.#keys.filter((key) => !replies.has(key));
      const batch = await this.#client.pipeline(open.map(buildCommand)).catch(() => []);
      for (const [index, reply] of batch.entries()) {
        if (reply.type !== 'error') replies.set(open[index] ?? '', reply);
      }
      if (replies.size + open.length > this.#keys.length) continue;
      // Another database is read as a peer, whose connection stays redirected even if its proxy becomes the master.
      await this.#client.close();
      await wait(RETRY_MS);
    }
    return [...replies.values()];
  }
}
