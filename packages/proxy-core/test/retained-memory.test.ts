// Measures the memory that the proxy keeps alive, while other traffic uses Node's buffer pool.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { RawClient, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { PushQueue } from '../src/client/push-queue.ts';
import type { DataLoop } from '../src/event-loop/data-loop.ts';
import { TurnBudget } from '../src/event-loop/turn-budget.ts';
import { createProxyServer, type ProxyServerOptions } from '../src/index.ts';
import { Shards, TWO_EACH } from './shards.ts';

const MIB = 2 ** 20;

function measureLiveBytes(): number {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  collect();
  // The second collection waits until the buffers of the first are freed.
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

async function measureGrowth(count: number, step: (i: number) => unknown): Promise<number> {
  const before = measureLiveBytes();
  for (let i = 0; i < count; i++) {
    await step(i);
    for (let part = 0; part < 3; part++) Buffer.allocUnsafe(3000);
  }
  return measureLiveBytes() - before;
}

async function connect(options: ProxyServerOptions) {
  const redis = await startRedis();
  onTestFinished(() => redis[Symbol.asyncDispose]());
  const upstream = `redis://${redis.address}`;
  const proxy = await createProxyServer({ ...options, address: '127.0.0.1:0', upstream }).listen();
  onTestFinished(() => proxy.destroy());
  const client = await RawClient.connect(proxy.address);
  onTestFinished(() => client.close());
  return async (...args: string[]): Promise<void> => {
    await client.command(...args);
    client.forgetReceived();
  };
}

test('keeps distinct scripts within the limit of the cache', async () => {
  const send = await connect({ scriptCacheBytesMax: MIB });
  const run = (i: number) => send('EVAL', `return ${i}`, '1', 'k');
  expect(await measureGrowth(1500, run)).toBeLessThan(4 * MIB);
});

test.each(['MGET', 'DEL'])(
  'keeps nothing of a %s across shards on a connection that is never idle',
  async (name) => {
    const shards = await Shards.start(TWO_EACH.length);
    onTestFinished(() => shards.stop());
    await shards.sendMetadata(TWO_EACH, { config: [['durability', 'replicated']] });
    const { client } = await shards.connect();
    const send = (i: number) =>
      client.command(name, ...Array.from({ length: 16 }, (_, k) => `${i}:${k}:`.padEnd(1000)));
    const inFlight = Array.from({ length: 40 }, (_, i) => send(-i));
    const step = async (i: number): Promise<void> => {
      await inFlight.shift();
      inFlight.push(send(i));
      client.forgetReceived();
    };
    await measureGrowth(200, step);
    // The keys have 24 MB.
    expect(await measureGrowth(1500, step)).toBeLessThan(10 * MIB);
    await Promise.all(inFlight);
  },
);

test('keeps no pooled buffers for a transaction', async () => {
  const send = await connect({});
  await send('MULTI');
  const commands = [
    ['CLIENT', 'GETNAME'],
    ['PUBLISH', 'a', 'b'],
    ['EVAL', 'return 1', '0'],
  ];
  expect(await measureGrowth(2400, (i) => send(...commands[i % 3]!))).toBeLessThan(4 * MIB);
});

test.each([[{ use: 'cache', keys: ['*'], ttlMs: 60_000, bytesMax: MIB / 2 }, 'GET']] as const)(
  'keeps no pooled buffers in the plugin %j',
  async (plugin, name) => {
    const send = await connect({ plugins: [plugin] });
    expect(await measureGrowth(1000, (i) => send(name, `${i}`))).toBeLessThan(4 * MIB);
  },
);

test('keeps no long client names in the slow log and the ACL log', async () => {
  const send = await connect({ slowLog: { slowerThanUs: 0 }, loginDelayMs: 0 });
  const growth = await measureGrowth(4, async (i) => {
    await send('CLIENT', 'SETNAME', 'n'.repeat(4 * MIB));
    await send('GET', 'a');
    await send('AUTH', `user${i}`, 'wrong');
    await send('CLIENT', 'SETNAME', '');
  });
  expect(growth).toBeLessThan(12 * MIB);
});

test('packs the messages of a subscriber that does not read', async () => {
  const budget = new TurnBudget({ monotonicMs: () => 0 });
  const loop = { budget, flushAtTurnEnd: () => undefined } as unknown as DataLoop;
  const target = { isClosed: false, isMidReply: false, isBacklogged: true, transmit: () => false };
  const queue = new PushQueue(loop, target);
  const growth = await measureGrowth(30_000, () => {
    queue.add(Buffer.allocUnsafe(50));
    queue.flushTurn();
  });
  expect(growth).toBeLessThan(2 * queue.bufferedBytes);
});

test('counts subscriptions toward maxmemory-clients', async () => {
  const send = await connect({ maxmemoryClients: MIB / 4 });
  const subscribe = async (): Promise<void> => {
    for (let i = 0; i < 500; i++) await send('SUBSCRIBE', `${i}`.padEnd(500));
  };
  await expect(subscribe()).rejects.toThrow(/closed|ECONNRESET/);
});
