import assert from 'node:assert/strict';
import { CheckedWriter } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import type { StockClient } from '../stock-client.ts';

const TIMEOUT_MS = 60_000;

/** Checked writes from an ioredis cluster client and an ioredis Sentinel client, which last through all steps. */
export class Load {
  readonly #cluster: StockClient;
  readonly #sentinel: Redis;
  readonly #writers: readonly [CheckedWriter, CheckedWriter];

  /** Takes ownership of `cluster`. */
  constructor(cluster: StockClient, password: string) {
    const sentinels = [26379, 26380, 26381].map((port) => ({ host: '127.0.0.1', port }));
    const sentinel = new Redis({ name: 'demo', sentinels, password, failoverDetector: true });
    // The client reconnects. Only failed commands count.
    sentinel.on('error', () => undefined);
    this.#cluster = cluster;
    this.#sentinel = sentinel;
    const options = { paceMs: 50, timeoutMs: TIMEOUT_MS };
    this.#writers = [
      new CheckedWriter({ ...options, prefix: 'cluster', workers: 8, clients: [cluster] }),
      // It resends the commands in flight when it switches, so each write is a SET of a new key.
      new CheckedWriter({
        ...options,
        prefix: 'sentinel',
        workers: 2,
        commands: ['SET'],
        keysPerWorker: Infinity,
        clients: [{ send: (_key, [name = '', ...args]) => sentinel.call(name, ...args) }],
      }),
    ];
  }

  /** Runs a planned step. Rejects if any command so far has failed outside an outage. */
  async runWithoutErrors(step: () => Promise<unknown>): Promise<void> {
    await step();
    await this.waitForWrites();
    const [cluster, sentinel] = this.#writers.map((writer) => writer.getErrors().map(String));
    assert.deepEqual({ cluster, sentinel }, { cluster: [], sentinel: [] });
  }

  /** Runs a step during which commands may fail. Returns the longest pause of writes in milliseconds. */
  async runWithOutage(step: () => Promise<unknown>): Promise<number> {
    const [cluster, sentinel] = this.#writers;
    const startedAt = performance.now();
    await cluster.duringFault(() =>
      sentinel.duringFault(() => step().then(() => this.waitForWrites())),
    );
    return Math.round(Math.max(...this.#writers.map((each) => each.getLongestPauseMs(startedAt))));
  }

  async waitForWrites(): Promise<void> {
    const now = performance.now();
    await Promise.all(this.#writers.map((writer) => writer.waitForWrites(now, TIMEOUT_MS, 5)));
  }

  /** Stops, and rejects if an acknowledged write is lost. Returns their number. */
  async verify(): Promise<number> {
    await Promise.all(this.#writers.map((writer) => writer.verify(TIMEOUT_MS)));
    return this.#writers.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#writers.map((writer) => writer.stop()));
    this.#sentinel.disconnect();
    await this.#cluster.close();
  }
}
