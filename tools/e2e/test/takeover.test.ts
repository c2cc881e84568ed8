// Roles of a chunk move to the other proxy and back while clients write: nobody sees an error, every acknowledged write is there
// once, and nobody waits for long.
import { expect, it } from 'vitest';
import { askBroker, clusterDocument } from '../src/broker-http.ts';
import { servingAddresses, untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { SLOT_COUNT, slotTags } from '../src/key-slot.ts';
import { startProgramCluster } from '../src/program-cluster.ts';
import type { StockClient } from '../src/stock-client.ts';
import { until } from '../src/until.ts';
import { startNodes, useCluster } from './use-cluster.ts';

const HEALTHY_MS = 60_000;
const MOVES = 20;
const WRITERS = 12;

const running = useCluster(() => startProgramCluster({ proxyCount: 2 }));

/** Writes to a counter and a list of its own, one command after another, and knows what has to be there. */
class Writer {
  readonly errors: string[] = [];
  /** The longest time that a command took since this was set to 0. */
  slowestMs = 0;
  count = 0;
  readonly #client: StockClient;
  readonly #key: string;
  readonly #ended: Promise<void>;
  #isStopped = false;

  constructor(client: StockClient, tag: string) {
    this.#client = client;
    this.#key = `takeover:{${tag}}`;
    this.#ended = this.#write();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#ended;
  }

  /** What is wrong with what the cluster has. */
  async check(): Promise<readonly string[]> {
    const expected = Array.from({ length: this.count }, (_, n) => `${n}`);
    const list = await this.#send('LRANGE', 'list', '0', '-1');
    const counter = await this.#send('GET', 'counter');
    const isWhole = JSON.stringify(list) === JSON.stringify(expected);
    return isWhole && counter === `${this.count}`
      ? []
      : [`${this.#key}: ${this.count} writes, counter ${String(counter)}, ${String(list).length}`];
  }

  async #write(): Promise<void> {
    while (!this.#isStopped) {
      const startedAt = performance.now();
      try {
        await this.#send('INCR', 'counter');
        await this.#send('RPUSH', 'list', `${this.count}`);
        this.count++;
      } catch (error) {
        this.errors.push(String(error));
        return;
      }
      this.slowestMs = Math.max(this.slowestMs, performance.now() - startedAt);
    }
  }

  #send(name: string, kind: string, ...rest: readonly string[]): Promise<unknown> {
    const key = `${this.#key}:${kind}`;
    return this.#client.send(key, [name, key, ...rest]);
  }
}

/** Moves the roles of one proxy to the other, or balances them again; refused until there are sure copies. */
async function move(isAway: boolean, proxy: string): Promise<void> {
  const { brokerUrl } = running();
  const [method, path] = isAway
    ? ['POST', `/proxies/failover/${proxy}`]
    : ['PUT', '/clusters/balance/demo'];
  await until(
    `${method} ${path}`,
    async () => {
      const { status, text } = await askBroker(brokerUrl, method, path);
      // A proxy that nobody can replace has given its roles up all the same.
      const { length } = servingAddresses(await clusterDocument(brokerUrl, 'demo'));
      if (length !== (isAway ? 1 : 2)) throw new Error(`${status} ${text}`);
      return true;
    },
    { timeoutMs: HEALTHY_MS },
  );
}

it(
  `${MOVES} times the roles of a chunk move under load: no error, nothing lost or doubled`,
  { timeout: 600_000 },
  async () => {
    const cluster = running();
    const [first, second] = cluster.proxies;
    if (first === undefined || second === undefined) throw new Error('there are no two proxies');
    const clients = await Promise.all(
      [2, 3].map((protocol) =>
        openIoredis({ nodes: startNodes(cluster), protocol: protocol === 2 ? 2 : 3 }),
      ),
    );
    const writers = Array.from({ length: WRITERS }, (_, index) => {
      const tag = slotTags()[Math.floor(((index + 0.5) * SLOT_COUNT) / WRITERS)] ?? '';
      return new Writer(clients[index % clients.length]!, tag);
    });
    const pauses: number[] = [];
    try {
      const isWarm = (): boolean => writers.every(({ count }) => count > 100);
      await until('all write', isWarm, { timeoutMs: HEALTHY_MS });
      for (let count = 0; count < MOVES; count++) {
        const isAway = count % 2 === 0;
        const proxy = count % 4 === 0 ? first : second;
        for (const writer of writers) writer.slowestMs = 0;
        await move(isAway, proxy.address);
        await untilHealthy(cluster, HEALTHY_MS);
        pauses.push(Math.round(Math.max(...writers.map(({ slowestMs }) => slowestMs))));
        // It is well, and known to the broker as failed until it says so.
        if (isAway) await cluster.register(proxy);
        expect(writers.flatMap(({ errors }) => errors)).toEqual([]);
      }
    } finally {
      await Promise.all(writers.map((writer) => writer.stop()));
    }
    const total = writers.reduce((sum, { count }) => sum + count, 0);
    console.info(`${total} pairs of writes; pauses of ${pauses.join(', ')} ms`);
    expect((await Promise.all(writers.map((writer) => writer.check()))).flat()).toEqual([]);
    await Promise.all(clients.map((client) => client.close()));
    const median = pauses.toSorted((a, b) => a - b)[MOVES / 2] ?? Infinity;
    expect(median).toBeLessThan(300);
  },
);
