import { setMaxListeners } from 'node:events';
import { setTimeout as wait } from 'node:timers/promises';
import { within } from '@undermoon/testkit';
import { Cluster, Redis } from 'ioredis';
import { logEvent } from '../chaos/enter-lab.ts';
import type { Outage } from './oracles.ts';
import { type Layout, PORTS, type Shard } from './plan.ts';

const PAUSE_MS = 1400;
const TIMEOUT_MS = 2500;
/** Large enough that a full disk soon fails an append. */
const VALUE = 'x'.repeat(1024);
/** Without the ready check, a client can use one shard while another is down. */
const OPTIONS = { enableReadyCheck: false, connectTimeout: TIMEOUT_MS, disconnectTimeout: 0 };

/**
 * ioredis clients that read and write every shard at a light rate, on connections that they keep and on new ones: cluster
 * clients, and clients of each standalone port. A standalone port counts only while the broker has its proxy in
 * service, because applications must be able to leave a failed host. Each client uses one shard, or else a shard that
 * hangs would delay the replies of the others.
 */
export class DrillClients {
  readonly #getLayout: () => Layout;
  /** By client. A client is missing until its first attempt has ended. */
  readonly #outages = new Map<string, { host: string | null; outages: readonly Outage[] }>();
  readonly #stop = new AbortController();
  readonly #loops: Promise<void>[];

  constructor(hosts: readonly string[], getLayout: () => Layout) {
    this.#getLayout = getLayout;
    setMaxListeners(0, this.#stop.signal);
    const seeds = hosts.map((host) => ({ host, port: PORTS.cluster }));
    const open = (host: string | null): Redis | Cluster =>
      host === null
        ? new Cluster(seeds, {
            enableReadyCheck: false,
            slotsRefreshInterval: 2000,
            redisOptions: { ...OPTIONS, commandTimeout: TIMEOUT_MS },
          })
        : new Redis(PORTS.standalone, host, OPTIONS);
    this.#loops = [null, ...hosts].flatMap((host) =>
      getLayout().shards.flatMap((shard) =>
        [true, false].map((isKept) =>
          this.#run(shard, host, isKept, () => open(host).on('error', () => undefined)),
        ),
      ),
    );
  }

  /** True once every client has made an attempt. */
  get hasStarted(): boolean {
    return this.#outages.size === this.#loops.length;
  }

  /** Lists what has failed in its latest attempt. */
  listOutages(): Outage[] {
    return [...this.#outages.values()].flatMap(({ host, outages }) =>
      this.#isInService(host) ? outages : [],
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#loops);
  }

  #isInService(host: string | null): boolean {
    return host === null || this.#getLayout().members.includes(host);
  }

  async #run(
    shard: Shard,
    host: string | null,
    isKept: boolean,
    open: () => Redis | Cluster,
  ): Promise<void> {
    const { signal } = this.#stop;
    const port = host === null ? 'the cluster port' : `${host}:${PORTS.standalone}`;
    const label = `shard ${shard.id} on ${isKept ? 'old' : 'new'} connections to ${port}`;
    let kept: Redis | Cluster | null = null;
    while (!signal.aborted) {
      let outages: Outage[] = [];
      if (this.#isInService(host)) {
        const client: Redis | Cluster = kept ?? open();
        outages = await this.#attempt(shard, label, client);
        if (isKept) kept = client;
        else client.disconnect();
      }
      this.#outages.set(label, { host, outages });
      await wait(PAUSE_MS, null, { signal }).catch(() => undefined);
    }
    kept?.disconnect();
  }

  async #attempt(
    { id: shard, key }: Shard,
    label: string,
    client: Redis | Cluster,
  ): Promise<Outage[]> {
    const startedAt = performance.now();
    const earlier = this.#outages.get(label)?.outages ?? [];
    const attempts = Object.entries({
      reads: client.strlen(key),
      writes: client.set(key, VALUE),
    }).map(async ([operation, reply]: [string, Promise<unknown>]) => {
      const name = `${operation} of ${label}`;
      const since = earlier.find((outage) => outage.name === name)?.since;
      try {
        await within('a reply', reply, TIMEOUT_MS);
        if (since !== undefined) logEvent(`${name} work again`);
        return [];
      } catch (error) {
        if (since === undefined) logEvent(`${name} fail: ${String(error)}`);
        return [{ name, shard, since: since ?? startedAt, error: String(error) }];
      }
    });
    return (await Promise.all(attempts)).flat();
  }
}
