import assert from 'node:assert/strict';
import { parseSlotMemoryStep, parseSlotTraffic } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { stringKeySlot } from '@undermoon/slots';
import { findRedis7, findRedis8, findValkey, RawClient, startRedis } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../../src/index.ts';
import { ALL_SLOTS, RELAXED_TIMEOUTS, setCluster } from '../fixture.ts';
import { connectAsAdmin, createProxyServer } from '../program-proxy.ts';

async function startProxy(options: ProxyServerOptions = {}): Promise<ProxyServer> {
  const addresses = { address: '127.0.0.1:0', standaloneAddress: '127.0.0.1:0' };
  const proxy = createProxyServer({ ...RELAXED_TIMEOUTS, ...addresses, ...options });
  onTestFinished(() => proxy.destroy());
  await proxy.listen();
  return proxy;
}

async function queryStats(proxy: ProxyServer, ...args: string[]): Promise<string> {
  await using admin = await connectAsAdmin(proxy);
  const reply = await admin.command('UMCTL', 'SLOTSTATS', ...args);
  return reply.type === 'error' ? reply.value : (getReplyText(reply) ?? '');
}

// Below 2,000 commands, every command is sampled.
test.each([false, true])(
  'counts each key once, on the proxy that serves it (active redirection: %s)',
  async (activeRedirection) => {
    await using first = await startRedis();
    await using second = await startRedis();
    const options = { threads: 2, databases: 4 } as const;
    const low = await startProxy({ ...options, activeRedirection });
    const high = await startProxy({ activeRedirection, databases: 4 });
    await setCluster(low, [[first.address, '0-8191']], { peers: [[high.address, '8192-16383']] });
    await setCluster(high, [[second.address, '8192-16383']], { peers: [[low.address, '0-8191']] });
    // Key b is in the low half, and key a in the high half.
    await using cluster = await RawClient.connect(low.address);
    await using standalone = await RawClient.connect(low.standaloneAddress ?? '');
    await Promise.all([cluster.command('GET', 'b'), cluster.command('GET', 'b')]);
    await cluster.command('GET', 'a');
    for (const line of ['GET a', 'MGET a b', 'PING', 'MULTI', 'GET a', 'GET {a}2', 'EXEC']) {
      expect((await standalone.command(...line.split(' '))).type).not.toBe('error');
    }
    await standalone.command('SELECT', '3');
    await standalone.command('GET', 'c');
    const expected = [
      [stringKeySlot('b'), 3],
      [stringKeySlot('a'), activeRedirection ? 5 : 4],
      [stringKeySlot('3'), 1],
    ].toSorted((left, right) => left[0]! - right[0]!);
    const getSlots = async (proxy: ProxyServer): Promise<unknown> =>
      parseSlotTraffic(await queryStats(proxy, 'TRAFFIC'))?.slots;
    expect(await getSlots(low)).toEqual(expected.filter(([slot]) => slot! < 8192));
    expect(await getSlots(high)).toEqual(expected.filter(([slot]) => slot! >= 8192));
  },
);

for (const [name, engine] of Object.entries({
  'Redis 7': findRedis7(),
  'Redis 8': findRedis8(),
  Valkey: findValkey(),
})) {
  test.skipIf(engine === null)(
    `measures the memory of slots on a full server: ${name}`,
    async () => {
      await using server = await startRedis({ engine: engine! });
      await using direct = await RawClient.connect(server.address);
      const fill = `for i = 1, 5000 do
      redis.call('SET', '{a}' .. i, string.rep('x', 100))
      redis.call('HSET', 'b', i, string.rep('x', 1000))
    end`;
      await direct.command('EVAL', fill, '0');
      await direct.command('SELECT', '16');
      await direct.command(
        'EVAL',
        `for i = 1, 1000 do redis.call('SET', i, string.rep('x', 1000)) end`,
        '0',
      );
      await direct.command('CONFIG', 'SET', 'maxmemory', '2000000');
      const proxy = await startProxy();
      await setCluster(proxy, [[server.address, ALL_SLOTS]]);
      const megabytes = new Map<number, number>();
      let cursor = '0';
      do {
        const text = await queryStats(proxy, 'MEMORY', server.address, cursor);
        const step = parseSlotMemoryStep(text);
        assert(step !== null, text);
        expect(step).toMatchObject({ keyCount: 6001, maxBytes: 2_000_000, isEvicting: false });
        for (const [slot, size] of step.slots) {
          megabytes.set(slot, (megabytes.get(slot) ?? 0) + size / 1e6);
        }
        cursor = step.cursor;
      } while (cursor !== '0');
      expect(megabytes.size).toBe(3);
      expect(megabytes.get(stringKeySlot('15'))).toBeCloseTo(1.1, 0);
      expect(megabytes.get(stringKeySlot('a'))).toBeCloseTo(0.8, 0);
      expect(megabytes.get(stringKeySlot('b'))).toBeCloseTo(5.5, -0.5);
      expect(await queryStats(proxy, 'MEMORY', '127.0.0.1:1', '0')).toBe(
        'ERR no such local master',
      );
    },
  );
}
