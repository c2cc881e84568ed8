import assert from 'node:assert/strict';
import { setTimeout as wait } from 'node:timers/promises';
import { HOST_PORTS } from '@undermoon/cluster-meta';
import { getErrorMessage } from '@undermoon/runtime';
import { until } from '@undermoon/testkit';
import { Cluster, Redis } from 'ioredis';
import type { TestedCluster } from './cluster.ts';
import { ExternalClients } from './external-clients.ts';

const PACE_MS = 20;
const BATCH_SIZE = 500;
/** Enough consecutive writes to have reached every shard. */
const STREAK = 40;
const RESUME_MS = 120_000;

interface Writer {
  readonly client: Redis | Cluster;
  readonly errors: string[];
  streak: number;
  pauseMs: number;
}

/** A stock cluster client and a stock Sentinel client that know only the Service, and keep writing new keys. */
export class Applications {
  /** Has no clients until it is started. */
  readonly external: ExternalClients = new ExternalClients();
  readonly #keys: string[] = [];
  readonly #writers = new Map<string, Writer>();
  readonly #running: Promise<unknown>;
  #isStopped = false;

  constructor(cluster: TestedCluster, password: string, ca: string) {
    const { host, port } = cluster;
    const options = { password, tls: { ca }, connectTimeout: 3000, commandTimeout: 10_000 };
    const clients = {
      cluster: new Cluster([{ host, port }], {
        // The certificate has names, and no IP addresses.
        dnsLookup: (name, callback) => callback(null, name),
        slotsRefreshInterval: 2000,
        redisOptions: options,
      }),
      Sentinel: new Redis({
        ...options,
        name: cluster.name,
        sentinels: [{ host, port: HOST_PORTS.sentinel }],
        sentinelTLS: { ca },
        enableTLSForSentinelMode: true,
        failoverDetector: true,
        sentinelCommandTimeout: 3000,
      }),
    };
    for (const [name, client] of Object.entries(clients)) {
      // Only failed commands count.
      client.on('error', () => undefined);
      this.#writers.set(name, { client, errors: [], streak: 0, pauseMs: 0 });
    }
    this.#running = Promise.all([...this.#writers].map((entry) => this.#write(...entry)));
  }

  /** Waits until both clients write to all shards. Returns their errors and longest pauses since the last call. */
  async settle(stopsProxies: boolean): Promise<{ errors: string[]; summary: string }> {
    const writers = [...this.#writers.values()];
    for (const writer of writers) writer.streak = 0;
    const isWriting = (): boolean => writers.every(({ streak }) => streak >= STREAK);
    await until('both clients write', isWriting, { timeoutMs: RESUME_MS });
    const summaries = [...this.#writers].map(
      ([name, { errors, pauseMs }]) =>
        `${name} client: ${errors.length} errors, longest pause ${Math.round(pauseMs)} ms`,
    );
    for (const writer of writers) writer.pauseMs = 0;
    const errors = writers.flatMap((writer) => writer.errors.splice(0));
    const external = await this.external.settle(stopsProxies);
    return {
      errors: [...errors, ...external.errors],
      summary: `${summaries.join('; ')}\n    from outside: ${external.summary}`,
    };
  }

  /** Throws unless a cluster has every acknowledged write. Returns their number. */
  async verify(cluster: TestedCluster, ca?: string): Promise<number> {
    const password = await cluster.readCredential('password');
    const tls = ca === undefined ? {} : { tls: { ca } };
    const client = new Redis({ host: cluster.host, port: HOST_PORTS.standalone, password, ...tls });
    try {
      for (let start = 0; start < this.#keys.length; start += BATCH_SIZE) {
        const keys = this.#keys.slice(start, start + BATCH_SIZE);
        assert.deepEqual(await client.mget(keys), keys);
      }
      return this.#keys.length + (await this.external.verify(client));
    } finally {
      client.disconnect();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopped = true;
    this.external[Symbol.dispose]();
    await Promise.race([this.#running, wait(RESUME_MS / 10, null, { ref: false })]);
    for (const { client } of this.#writers.values()) client.disconnect();
  }

  async #write(name: string, writer: Writer): Promise<void> {
    // A success on one shard does not end the pause of another.
    let [number, sentAt] = [0, performance.now()];
    while (!this.#isStopped) {
      const key = `${name}:${number}`;
      try {
        await writer.client.set(key, key);
        this.#keys.push(key);
        writer.streak++;
        writer.pauseMs = Math.max(writer.pauseMs, performance.now() - sentAt);
        [number, sentAt] = [number + 1, performance.now() + PACE_MS];
      } catch (error) {
        writer.streak = 0;
        writer.errors.push(`${new Date().toISOString()} ${name}: ${getErrorMessage(error)}`);
      }
      await wait(PACE_MS);
    }
  }
}
