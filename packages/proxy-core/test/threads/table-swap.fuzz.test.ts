import assert from 'node:assert/strict';
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { RawClient, type RedisServer, sizeForTier, startRedis } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import type { ProxyServer } from '../../src/index.ts';
import { createProxyServer, PRODUCTION_DEFAULTS } from '../program-proxy.ts';
import { RELAXED_TIMEOUTS } from '../fixture.ts';
import { buildMetadata } from './metadata.ts';

// Generation g of the metadata routes all slots to the first server, the second server or a peer, depending on g
// modulo 3. The peer's port is g. Counters start at different values, so each reply shows where its command went.
const SECOND_BASE = 1_000_000_000;
const CLIENTS = 12;
const PIPELINE = 10;
const FLIPS = sizeForTier({ full: 45, long: 200 });

/** State shared by all clients for checking replies. */
class Oracle {
  /** The generation that was installed last. */
  installed = 0;
  /** The newest generation observed in a reply. */
  seen = 0;
  flips = 0;
  readonly #batches = new Map<number, number>();

  install(generation: number): void {
    this.installed = generation;
    this.flips++;
    this.#batches.clear();
  }

  batchDone(client: number): void {
    this.#batches.set(client, 1);
  }

  /** True if every client has completed a round trip since the last change. */
  get isSettled(): boolean {
    return this.#batches.size === CLIENTS;
  }

  /** Checks that a command sent after generation `floor` was observed was routed by that generation or a later one. */
  check(reply: RespValue, floor: number): 'first' | 'second' | 'peer' {
    if (reply.type === 'error') {
      const generation = Number(/^MOVED \d+ 10\.0\.0\.1:(\d+)$/.exec(reply.value)?.[1]);
      if (!(generation >= floor)) throw new Error(`${reply.value} though ${floor} was in use`);
      this.seen = Math.max(this.seen, generation);
      return 'peer';
    }
    if (reply.type !== 'integer') throw new Error(JSON.stringify(reply));
    const kind = reply.value >= SECOND_BASE ? 1 : 0;
    let generation = floor;
    while (generation % 3 !== kind) generation++;
    if (generation > this.installed)
      throw new Error(`to server ${kind} though ${floor} was in use`);
    this.seen = Math.max(this.seen, generation);
    return kind === 0 ? 'first' : 'second';
  }
}

interface Counts {
  first: number;
  second: number;
}

async function runLoad(
  client: RawClient,
  index: number,
  oracle: Oracle,
  flip: () => boolean,
): Promise<Counts> {
  const counts: Counts = { first: 0, second: 0 };
  const batch = Buffer.concat(
    Array.from({ length: PIPELINE }, () => encodeCommand(['INCR', `counter:${index}`])),
  );
  let newest = 0;
  do {
    const floor = Math.max(oracle.installed, oracle.seen, newest);
    const replies = client.replies(PIPELINE);
    void client.send(batch);
    for (const reply of await replies) {
      const target = oracle.check(reply, floor);
      if (target === 'peer' || reply.type !== 'integer') continue;
      counts[target]++;
      // Counters must increase in order, without gaps or duplicates. `assert` is much faster than `expect`.
      const base = target === 'first' ? 0 : SECOND_BASE;
      assert.equal(reply.value, base + counts[target]);
    }
    newest = oracle.seen;
    oracle.batchDone(index);
  } while (flip());
  return counts;
}

async function startLoad(threads: number): Promise<{
  redis: readonly RedisServer[];
  proxy: ProxyServer;
  clients: RawClient[];
  stop(): Promise<void>;
}> {
  const redis = await Promise.all([startRedis(), startRedis()]);
  const proxy = createProxyServer({
    ...PRODUCTION_DEFAULTS,
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    threads,
  });
  await proxy.listen();
  const second = await RawClient.connect(redis[1].address);
  for (let i = 0; i < CLIENTS; i++) {
    await second.command('SET', `counter:${i}`, String(SECOND_BASE));
  }
  await second.close();
  const clients: RawClient[] = [];
  for (let i = 0; i < CLIENTS; i++) clients.push(await RawClient.connect(proxy.address));
  return {
    redis,
    proxy,
    clients,
    async stop() {
      await Promise.all(clients.map((client) => client.close()));
      await proxy.close();
      await Promise.all(redis.map((server) => server.stop()));
    },
  };
}

async function checkCounters(
  redis: readonly RedisServer[],
  counts: readonly Counts[],
): Promise<void> {
  for (const [which, server] of redis.entries()) {
    const direct = await RawClient.connect(server.address);
    for (const [i, { first, second }] of counts.entries()) {
      const reply = await direct.command('GET', `counter:${i}`);
      const value = reply.type === 'bulk' ? Number(reply.value) : 0;
      expect(value).toBe(which === 0 ? first : SECOND_BASE + second);
    }
    await direct.close();
  }
}

test.each([1, 2, 3])(
  'never routes by an old table once a new one has been used, with %i event loops',
  { timeout: 180_000 },
  async (threads) => {
    const started = await startLoad(threads);
    const { redis, proxy, clients } = started;
    const oracle = new Oracle();
    const install = (generation: number): void => {
      proxy.setMetadata(buildMetadata(proxy, redis[generation % 3] ?? null, generation));
      oracle.install(generation);
    };
    install(2);
    const flip = (): boolean => {
      // Usually swap after the previous change has settled, and sometimes earlier.
      if (oracle.isSettled || oracle.flips % 7 === 0) install(oracle.installed + 1);
      return oracle.flips < FLIPS;
    };
    const counts = await Promise.all(
      clients.map((client, index) => runLoad(client, index, oracle, flip)),
    );
    await checkCounters(redis, counts);
    expect(counts.some(({ first, second }) => first > 100 && second > 100)).toBe(true);
    await started.stop();
  },
);
