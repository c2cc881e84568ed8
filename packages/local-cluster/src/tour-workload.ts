import { setTimeout as delay } from 'node:timers/promises';

import { stringKeySlot } from '@undermoon/slots';
import type { Cluster } from 'ioredis';
import { getErrorMessage } from '@undermoon/runtime';

import type { LocalCluster } from './local-cluster.ts';

/** What the client of the tour observed. */
export interface WorkloadReport {
  /** Commands that succeeded. */
  readonly commands: number;
  /** Commands that failed or got no reply. */
  readonly errors: number;
  /** Reads that did not return the last acknowledged write. */
  readonly lost: number;
  readonly slowestMs: number;
  /** Describes the first error or lost write; `null` if there was none. */
  readonly firstError: string | null;
}

const WORKERS = 16;
const KEYS_PER_WORKER = 50;
/** The pause after each write. At full speed, the client would take the CPU from the cluster on a small machine. */
const PACE_MS = 25;
/** With `RETRY_MS` between attempts, this is enough to outlast a failover. */
const ATTEMPTS_MAX = 300;
const RETRY_MS = 100;
/** Time limit for a command, including its retries. */
const REPLY_TIMEOUT_MS = 60_000;
const SLOTS_REFRESH_MS = 1000;

/** Writes keys across all slots with an unmodified cluster client, and verifies them by reading them back. */
export class TourWorkload {
  readonly #client: Cluster;
  readonly #end = new AbortController();
  readonly #work: Promise<unknown>;
  readonly #replyTimeoutMs: number;
  readonly #refreshTimer: NodeJS.Timeout;
  #isStopped = false;
  #commands = 0;
  #errors = 0;
  #lost = 0;
  #slowestMs = 0;
  #firstError: string | null = null;

  static async start(
    cluster: LocalCluster,
    replyTimeoutMs: number = REPLY_TIMEOUT_MS,
  ): Promise<TourWorkload> {
    const ioredis = await import('ioredis');
    const client = new ioredis.Cluster(cluster.seeds, {
      maxRedirections: ATTEMPTS_MAX,
      retryDelayOnFailover: RETRY_MS,
      retryDelayOnClusterDown: RETRY_MS,
      slotsRefreshTimeout: 5000,
      redisOptions: { ...cluster.clientOptions },
    });
    return new TourWorkload(client, replyTimeoutMs);
  }

  private constructor(client: Cluster, replyTimeoutMs: number) {
    this.#client = client;
    this.#replyTimeoutMs = replyTimeoutMs;
    // Not `slotsRefreshInterval`: if ioredis 6.0.0 is disconnected during such a refresh, it keeps scheduling the
    // next one, and the process never exits.
    this.#refreshTimer = setInterval(() => {
      if (client.status === 'ready') client.refreshSlotsCache();
    }, SLOTS_REFRESH_MS);
    // Ignore connection errors. Failed commands are counted in `#send`.
    this.#client.on('error', () => undefined);
    this.#work = Promise.all(Array.from({ length: WORKERS }, (_, worker) => this.#run(worker)));
  }

  get report(): WorkloadReport {
    return {
      commands: this.#commands,
      errors: this.#errors,
      lost: this.#lost,
      slowestMs: Math.round(this.#slowestMs),
      firstError: this.#firstError,
    };
  }

  async finish(): Promise<WorkloadReport> {
    this.#end.abort();
    await this.#work;
    this.stop();
    return this.report;
  }

  /** Stops immediately, without waiting for in-flight commands. */
  stop(): void {
    this.#isStopped = true;
    this.#end.abort();
    clearInterval(this.#refreshTimer);
    this.#client.disconnect();
  }

  async #run(worker: number): Promise<void> {
    const written = new Map<string, string>();
    for (let number = 1; !this.#end.signal.aborted; number++) {
      const key = `tour:${worker}:${number % KEYS_PER_WORKER}`;
      const expected = written.get(key);
      if (expected !== undefined) await this.#verify(key, expected);
      const reply = await this.#send('SET', key, `${number}`);
      if (reply === undefined) written.delete(key);
      else written.set(key, `${number}`);
      await delay(PACE_MS);
    }
    if (this.#isStopped) return;
    await Promise.all([...written].map(([key, expected]) => this.#verify(key, expected)));
  }

  async #verify(key: string, expected: string): Promise<void> {
    const found = await this.#send('GET', key);
    if (found === undefined || found === expected) return;
    this.#lost += 1;
    this.#firstError ??= `${key}: expected "${expected}", got ${JSON.stringify(found)}`;
  }

  /** Returns the reply, or `undefined` if the command failed. */
  async #send(name: 'GET' | 'SET', key: string, ...args: string[]): Promise<unknown> {
    const since = performance.now();
    let timer: NodeJS.Timeout | undefined;
    try {
      const reply = await new Promise((resolve, reject) => {
        timer = setTimeout(
          () => reject(this.#createTimeoutError(key)),
          this.#replyTimeoutMs,
        ).unref();
        this.#client.call(name, key, ...args).then(resolve, reject);
      });
      this.#commands += 1;
      this.#slowestMs = Math.max(this.#slowestMs, performance.now() - since);
      return reply;
    } catch (error) {
      if (this.#isStopped) return undefined;
      this.#errors += 1;
      this.#firstError ??= `${name} ${key}: ${getErrorMessage(error)}`;
      return undefined;
    } finally {
      clearTimeout(timer);
    }
  }

  /** Names the node that was sent the command for `key`, or the owner of its slot if the command is still queued. */
  #createTimeoutError(key: string): Error {
    const node = this.#client
      .nodes()
      .find(({ commandQueue }) =>
        commandQueue.toArray().some(({ command }) => command.args[0] === key),
      );
    const address = node
      ? `${node.options.host}:${node.options.port}`
      : (this.#client.slots[stringKeySlot(key)]?.[0] ?? 'the cluster');
    return new Error(`no reply from ${address} within ${this.#replyTimeoutMs / 1000} s`);
  }
}
