import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@undermoon/testkit';
import { Redis } from 'ioredis';

const TICK_MS = 10;
const TIMEOUT_MS = 5000;

/** What a cluster lacks of the acknowledged writes. */
export interface Loss {
  readonly count: number;
  /** When the earliest of them was acknowledged, or `null`. */
  readonly firstAt: number | null;
}

/** Sets one new key after another at a fixed rate, through a stock client that reconnects to any of the addresses. */
export class NumberedWrites {
  /** By number, the time of each acknowledgement. */
  readonly acknowledgedAt: Map<number, number> = new Map();
  readonly latenciesMs: number[] = [];
  failedCount = 0;
  readonly #running: Promise<void>;
  readonly #prefix: string;
  #isRunning = true;
  #next = 0;

  constructor(listAddresses: () => readonly string[], perSecond: number, prefix = 'n:') {
    this.#prefix = prefix;
    this.#running = this.#run(listAddresses, perSecond);
  }

  /** The longest time between two acknowledgements since a time. */
  findPauseMs(since: number): number {
    const times = [...this.acknowledgedAt.values()].filter((time) => time >= since);
    return times.reduce((max, time, i) => Math.max(max, time - (times[i - 1] ?? since)), 0);
  }

  /** Waits until this many further writes have succeeded. */
  async untilAcknowledged(count: number): Promise<void> {
    const total = this.acknowledgedAt.size + count;
    await until(`${count} writes`, () => this.acknowledgedAt.size >= total, { timeoutMs: 120_000 });
  }

  findLoss(strings: Readonly<Record<string, unknown>>): Loss {
    const lost = [...this.acknowledgedAt].filter(([n]) => strings[this.#prefix + n] !== `${n}`);
    return { count: lost.length, firstAt: lost[0]?.[1] ?? null };
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await this.#running;
  }

  async #run(listAddresses: () => readonly string[], perSecond: number): Promise<void> {
    for (let attempt = 0; this.#isRunning; attempt++, await wait(50)) {
      const addresses = listAddresses();
      if (addresses.length === 0) continue;
      const client = new Redis(`redis://${addresses[attempt % addresses.length]}`, {
        retryStrategy: () => null,
        enableAutoPipelining: false,
        commandTimeout: TIMEOUT_MS,
      }).on('error', () => undefined);
      await this.#write(client, perSecond);
      client.disconnect();
    }
  }

  /** Returns after the first failure. */
  async #write(client: Redis, perSecond: number): Promise<void> {
    const [startedAt, first, failedBefore] = [performance.now(), this.#next, this.failedCount];
    while (this.#isRunning && this.failedCount === failedBefore) {
      const sentAt = performance.now();
      const pipeline = client.pipeline();
      const from = this.#next;
      while (this.#next <= first + ((sentAt - startedAt) * perSecond) / 1000)
        pipeline.set(this.#prefix + this.#next, this.#next++);
      void pipeline.exec().then(
        (results) => this.#record(from, sentAt, results ?? []),
        () => this.failedCount++,
      );
      await wait(TICK_MS);
    }
    await client.ping().catch(() => undefined);
  }

  #record(from: number, sentAt: number, results: readonly [Error | null, unknown][]): void {
    if (results.length > 0) this.latenciesMs.push(performance.now() - sentAt);
    for (const [i, [error]] of results.entries()) {
      if (error === null) this.acknowledgedAt.set(from + i, Date.now());
      else this.failedCount++;
    }
  }
}
