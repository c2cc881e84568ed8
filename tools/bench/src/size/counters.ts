import { setTimeout as wait } from 'node:timers/promises';
import type { ClusterSeed } from '@undermoon/local-cluster';
import { getErrorMessage } from '@undermoon/runtime';
import { SLOT_COUNT, slotTags, until } from '@undermoon/testkit';
import { Cluster } from 'ioredis';

/** One for each shard of the largest cluster. */
export const COUNTER_COUNT = 48;
const PAUSE_MS = 20;

export interface WriteResult {
  /** The longest time from the first attempt of a write to its success. */
  slowestMs: number;
  lostWrites: number;
  readonly errors: string[];
}

/** Increments counters in evenly spaced slots, through an ioredis client with default settings. */
export class Counters {
  readonly #client: Cluster;
  readonly #loops: readonly Promise<void>[];
  /** When each counter's last successful write started. */
  readonly #succeededAt = Array.from({ length: COUNTER_COUNT }, () => 0);
  #result = createResult();
  #isRunning = true;

  constructor(seeds: readonly ClusterSeed[]) {
    this.#client = new Cluster(seeds.map(({ host, port }) => ({ host, port })));
    this.#client.on('error', () => undefined);
    this.#loops = this.#succeededAt.map((_, index) => this.#run(index));
  }

  /** Returns what the writes experience from the start of an action until all counters are served after it. */
  async observe(action: () => Promise<unknown>): Promise<WriteResult> {
    await this.#untilServed();
    const result = (this.#result = createResult());
    await action();
    await this.#untilServed();
    this.#result = createResult();
    return result;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
    this.#client.disconnect();
  }

  async #untilServed(): Promise<void> {
    const since = performance.now();
    const isServed = (): boolean => this.#succeededAt.every((at) => at > since);
    await until('all counters are served', isServed, { timeoutMs: 120_000 });
  }

  async #run(index: number): Promise<void> {
    const key = `{${slotTags()[Math.floor(((index + 0.5) * SLOT_COUNT) / COUNTER_COUNT)]}}counter`;
    let last = 0;
    let startedAt: number | null = null;
    await wait(Math.random() * PAUSE_MS);
    while (this.#isRunning) {
      await wait(PAUSE_MS);
      startedAt ??= performance.now();
      const value = await this.#client.incr(key).catch(getErrorMessage);
      if (typeof value === 'string') {
        this.#result.errors.push(value);
        continue;
      }
      this.#result.slowestMs = Math.max(this.#result.slowestMs, performance.now() - startedAt);
      this.#result.lostWrites += Math.max(0, last + 1 - value);
      this.#succeededAt[index] = startedAt;
      [last, startedAt] = [value, null];
    }
  }
}

/** Lists what a planned operation must not cause. */
export function listDisruptions({ errors, lostWrites }: WriteResult): string[] {
  return [...new Set(errors), ...(lostWrites > 0 ? [`${lostWrites} lost writes`] : [])];
}

function createResult(): WriteResult {
  return { slowestMs: 0, lostWrites: 0, errors: [] };
}
