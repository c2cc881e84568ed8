import { hostOf, portOf, type NodeAddress } from '@undermoon/cluster-meta';
import { Cluster } from 'ioredis';

/** What clients saw. */
export interface WorkloadReport {
  readonly commands: number;
  readonly errors: number;
  /** Keys that did not have what was written last. */
  readonly lost: number;
  readonly slowestMs: number;
  /** The first error or loss in words; null: there was none. */
  readonly complaint: string | null;
}

const WORKERS = 16;
const KEYS_PER_WORKER = 200;
/** Together with the pause before each, it waits out a failover. */
const ATTEMPTS_MAX = 300;
const RETRY_MS = 100;

/** A stock cluster client that writes and reads keys of all slots, and expects to find what it wrote. */
export class TourWorkload {
  readonly #client: Cluster;
  readonly #end = new AbortController();
  readonly #work: Promise<unknown>;
  #commands = 0;
  #errors = 0;
  #lost = 0;
  #slowestMs = 0;
  #complaint: string | null = null;

  constructor(seeds: readonly NodeAddress[]) {
    this.#client = new Cluster(
      seeds.map((seed) => ({ host: hostOf(seed), port: portOf(seed) })),
      {
        maxRedirections: ATTEMPTS_MAX,
        retryDelayOnFailover: RETRY_MS,
        retryDelayOnClusterDown: RETRY_MS,
        slotsRefreshInterval: 1000,
        slotsRefreshTimeout: 5000,
      },
    );
    // Commands that fail say so themselves.
    this.#client.on('error', () => undefined);
    this.#work = Promise.all(Array.from({ length: WORKERS }, (_, worker) => this.#run(worker)));
  }

  get sight(): WorkloadReport {
    return {
      commands: this.#commands,
      errors: this.#errors,
      lost: this.#lost,
      slowestMs: Math.round(this.#slowestMs),
      complaint: this.#complaint,
    };
  }

  async finish(): Promise<WorkloadReport> {
    this.#end.abort();
    await this.#work;
    this.#client.disconnect();
    return this.sight;
  }

  /** At once, whatever is under way. */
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
        expected === undefined ? undefined : await this.#ask(() => this.#client.get(key));
      if (found !== undefined && found !== expected) {
        this.#lost += 1;
        this.#complaint ??= `${key} has ${found}, ${expected} was written`;
      }
      const reply = await this.#ask(() => this.#client.set(key, `${number}`));
      if (reply === undefined) written.delete(key);
      else written.set(key, `${number}`);
    }
  }

  /** Undefined: there was an error. */
  async #ask<T>(send: () => Promise<T>): Promise<T | undefined> {
    const since = performance.now();
    try {
      const reply = await send();
      this.#commands += 1;
      this.#slowestMs = Math.max(this.#slowestMs, performance.now() - since);
      return reply;
    } catch (error) {
      if (this.#end.signal.aborted) return undefined;
      this.#errors += 1;
      this.#complaint ??= error instanceof Error ? error.message : String(error);
      return undefined;
    }
  }
}
