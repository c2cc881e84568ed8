import type { Cluster } from 'ioredis';

import type { LocalCluster } from './local-cluster.ts';

/** What the client of the tour observed. */
export interface WorkloadReport {
  /** Commands that succeeded. */
  readonly commands: number;
  /** Commands that failed. */
  readonly errors: number;
  /** Reads that did not return the last acknowledged write. */
  readonly lost: number;
  readonly slowestMs: number;
  /** Describes the first error or lost write; `null` if there was none. */
  readonly firstError: string | null;
}

const WORKERS = 16;
const KEYS_PER_WORKER = 200;
/** With `RETRY_MS` between attempts, this is enough to outlast a failover. */
const ATTEMPTS_MAX = 300;
const RETRY_MS = 100;

/** Writes keys across all slots with an unmodified cluster client, and verifies them by reading them back. */
export class TourWorkload {
  readonly #client: Cluster;
  readonly #end = new AbortController();
  readonly #work: Promise<unknown>;
  #commands = 0;
  #errors = 0;
  #lost = 0;
  #slowestMs = 0;
  #firstError: string | null = null;

  static async start(cluster: LocalCluster): Promise<TourWorkload> {
    const ioredis = await import('ioredis');
    const client = new ioredis.Cluster(cluster.seeds, {
      maxRedirections: ATTEMPTS_MAX,
      retryDelayOnFailover: RETRY_MS,
      retryDelayOnClusterDown: RETRY_MS,
      slotsRefreshInterval: 1000,
      slotsRefreshTimeout: 5000,
      redisOptions: { ...cluster.clientOptions },
    });
    return new TourWorkload(client);
  }

  private constructor(client: Cluster) {
    this.#client = client;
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
    this.#client.disconnect();
    return this.report;
  }

  /** Stops immediately, without waiting for in-flight commands. */
  stop(): void {
    this.#end.abort();
    this.#client.disconnect();
  }

  async #run(worker: number): Promise<void> {
    const written = new Map<string, string>();
    for (let number = 1; !this.#end.signal.aborted; number++) {
      const key = `tour:${worker}:${number % KEYS_PER_WORKER}`;
      const expected = written.get(key);
      const found =
        expected === undefined ? undefined : await this.#send(() => this.#client.get(key));
      if (found !== undefined && found !== expected) {
        this.#lost += 1;
        this.#firstError ??= `${key}: expected ${expected}, got ${found}`;
      }
      const reply = await this.#send(() => this.#client.set(key, `${number}`));
      if (reply === undefined) written.delete(key);
      else written.set(key, `${number}`);
    }
  }

  /** Returns the reply, or `undefined` if the command failed. */
  async #send<T>(send: () => Promise<T>): Promise<T | undefined> {
    const since = performance.now();
    try {
      const reply = await send();
      this.#commands += 1;
      this.#slowestMs = Math.max(this.#slowestMs, performance.now() - since);
      return reply;
    } catch (error) {
      if (this.#end.signal.aborted) return undefined;
      this.#errors += 1;
      this.#firstError ??= error instanceof Error ? error.message : String(error);
      return undefined;
    }
  }
}
