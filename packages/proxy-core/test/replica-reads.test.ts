// Replica reads on a proxy that has the replicas of both of another proxy's masters, as after a failover.
import { stringKeySlot } from '@undermoon/slots';
import {
  RawClient,
  type RedisCluster,
  type RedisServer,
  startRedisCluster,
} from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { beforeAll, afterAll, describe, expect, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { buildMetadata, type Pair, connectReadOnly, applyMetadata } from './replicated.ts';
import { query, put, formatReply, useReplicated } from './use-replicated.ts';

// Keys in the lower and upper half of the slots.
const LOW = 'b';
const HIGH = 'a';

const { servers, startProxy, keep } = useReplicated();

/** Starts one proxy with both masters and another with both replicas. */
async function startPairs(options: ProxyServerOptions = {}): Promise<[Pair, Pair]> {
  const [m1, m2, r1, r2] = servers as [RedisServer, RedisServer, RedisServer, RedisServer];
  const proxy = await startProxy();
  const replicaProxy = await startProxy(options);
  const pairs: [Pair, Pair] = [
    { master: m1, replica: r1, proxy, replicaProxy, slots: [[0, 8191]] },
    { master: m2, replica: r2, proxy, replicaProxy, slots: [[8192, 16_383]] },
  ];
  applyMetadata(pairs, 1);
  return pairs;
}

async function connect(target: { readonly address: string }): Promise<RawClient> {
  return keep(await RawClient.connect(target.address));
}

async function connectReader(proxy: ProxyServer, key = LOW): Promise<RawClient> {
  return keep(await connectReadOnly(proxy, key));
}

describe('a proxy with only replicas', () => {
  test('serves READONLY reads locally and redirects writes and other sessions to the masters', async () => {
    const [low, high] = await startPairs();
    const client = await connectReader(low.replicaProxy);
    await connectReader(low.replicaProxy, HIGH);
    await put(low, LOW, 'low');
    await put(high, HIGH, 'high');
    const moved = `MOVED ${stringKeySlot(LOW)} ${low.proxy.address}`;
    expect(await query(client, `GET ${LOW}`)).toBe('low');
    expect(await query(client, `GET ${HIGH}`)).toBe('high');
    expect(await query(client, `SET ${LOW} x`)).toBe(moved);
    expect(await query(client, `GETEX ${LOW}`)).toBe(moved);
    expect(await query(client, `MGET ${LOW} ${HIGH}`)).toMatch(/^CROSSSLOT/);
    expect(await query(client, 'DBSIZE')).toBe('2');
    expect(await query(client, 'READWRITE')).toBe('OK');
    expect(await query(client, `GET ${LOW}`)).toBe(moved);
    expect(await query(await connect(low.replicaProxy), `GET ${LOW}`)).toBe(moved);
    await client.command('READONLY');
    expect(await query(client, `GET ${LOW}`)).toBe('low');
    expect(await query(client, 'RESET')).toBe('RESET');
    expect(await query(client, `GET ${LOW}`)).toBe(moved);
  });

  test('replies to pipelined reads and writes in order', async () => {
    const [low, high] = await startPairs();
    const client = await connectReader(low.replicaProxy);
    await connectReader(low.replicaProxy, HIGH);
    await put(low, LOW, 'low');
    await put(high, HIGH, 'high');
    const count = 200;
    const lines = Array.from({ length: count }, (_, i) =>
      i % 7 === 3 ? `INCR ${LOW}` : i % 11 === 5 ? 'PING' : `GET ${i % 2 === 0 ? LOW : HIGH}`,
    );
    await client.send(lines.map((line) => `${line}\r\n`).join(''));
    const replies = (await client.replies(count)).map(formatReply);
    expect(replies).toEqual(
      lines.map((line) => {
        if (line === 'PING') return 'PONG';
        if (line.startsWith('INCR')) return `MOVED ${stringKeySlot(LOW)} ${low.proxy.address}`;
        return line.endsWith(LOW) ? 'low' : 'high';
      }),
    );
  });

  test('honours replica-serve-stale-data when the master is down', async () => {
    const [low] = await startPairs();
    const client = await connectReader(low.replicaProxy);
    await put(low, LOW, 'low');
    const direct = await connect(low.replica);
    await direct.command('CONFIG', 'SET', 'replica-serve-stale-data', 'no');
    await low.master.kill('SIGKILL');
    await expect.poll(() => query(client, `GET ${LOW}`)).toMatch(/^MASTERDOWN/);
    await direct.command('CONFIG', 'SET', 'replica-serve-stale-data', 'yes');
    // An inspection that was under way turns it off, and then on again.
    await expect.poll(() => query(client, `GET ${LOW}`)).toBe('low');
    await low.master.restart();
  });

  test('does not read from an empty replica that has not synchronized yet', async () => {
    const [low] = await startPairs();
    const client = await connectReader(low.replicaProxy);
    await put(low, LOW, 'low');
    // The replica has no persistence, and its master is down, so it restarts empty.
    await low.master.kill('SIGKILL');
    await low.replica.restart();
    const moved = `MOVED ${stringKeySlot(LOW)} ${low.proxy.address}`;
    await expect.poll(() => query(client, `GET ${LOW}`)).toBe(moved);
    await low.master.restart();
    await put(low, LOW, 'again');
    await expect.poll(() => query(client, `GET ${LOW}`)).toBe('again');
  });

  test('keeps a read blocked while the replica is promoted', async () => {
    const [low, high] = await startPairs();
    const client = await connectReader(low.replicaProxy);
    const waiting = query(
      client,
      `XREAD BLOCK 0 STREAMS ${LOW}-s $`.replace(`${LOW}-s`, `{${LOW}}s`),
    );
    await expect
      .poll(async () => query(await connect(low.replicaProxy), 'INFO clients'))
      .toContain('blocked_clients:1');
    const swapped: Pair = {
      ...low,
      master: low.replica,
      replica: low.master,
      proxy: low.replicaProxy,
      replicaProxy: low.proxy,
    };
    applyMetadata([swapped, high], 2);
    const writer = await connect(low.replicaProxy);
    await expect.poll(() => query(writer, `XADD {${LOW}}s 1-1 f v`)).toBe('1-1');
    expect(await waiting).toBe(`[[{${LOW}}s [[1-1 [f v]]]]]`);
  });

  test('returns no wrong reply during a failover and accepts writes afterwards', async () => {
    const [low, high] = await startPairs();
    const client = await connectReader(low.replicaProxy);
    await connectReader(low.replicaProxy, HIGH);
    await put(low, LOW, 'low');
    await put(high, HIGH, 'high');
    const over = new AbortController();
    const seen = new Set<string>();
    const reading = (async () => {
      while (!over.signal.aborted) {
        seen.add(`low ${await query(client, `GET ${LOW}`)}`);
        seen.add(`high ${await query(client, `GET ${HIGH}`)}`);
      }
    })();
    low.proxy.destroy();
    await Promise.all([low.master.kill('SIGKILL'), high.master.kill('SIGKILL')]);
    const pairs = [low, high].map((pair) => ({
      ...pair,
      master: pair.replica,
      replica: pair.master,
      proxy: pair.replicaProxy,
      replicaProxy: pair.proxy,
    }));
    low.replicaProxy.setMetadata(buildMetadata(low.replicaProxy, pairs, 2));
    await expect.poll(() => query(client, `APPEND ${LOW} 1`)).toBe('4');
    over.abort();
    await reading;
    expect([...seen].filter((one) => one !== 'low low1').toSorted()).toEqual([
      'high high',
      'low low',
    ]);
    await Promise.all([low.master.restart(), high.master.restart()]);
  });

  test('serves replica reads on several event loops', async () => {
    const [low] = await startPairs({ threads: 2 });
    await put(low, LOW, 'low');
    for (let i = 0; i < 4; i++) {
      const client = await connectReader(low.replicaProxy);
      expect(await query(client, `GET ${LOW}`)).toBe('low');
      expect(await query(client, `DEL ${LOW}`)).toMatch(/^MOVED/);
    }
  });

  test('serves ioredis with scaleReads from the replicas', async () => {
    const [low, high] = await startPairs();
    await connectReader(low.replicaProxy);
    await connectReader(low.replicaProxy, HIGH);
    await put(low, LOW, 'low');
    await put(high, HIGH, 'high');
    const [host = '', port = ''] = low.proxy.address.split(':');
    for (const scaleReads of ['slave', 'all'] as const) {
      const cluster = new Cluster([{ host, port: Number(port) }], { scaleReads });
      const before = await getCalls(low.replica);
      for (let i = 0; i < 20; i++) expect(await cluster.get(LOW)).toBe('low');
      const calls = (await getCalls(low.replica)) - before;
      if (scaleReads === 'slave') expect(calls).toBe(20);
      else expect(calls).toBeGreaterThan(0);
      expect(await cluster.set(HIGH, 'new')).toBe('OK');
      await put(high, HIGH, 'high');
      expect(await cluster.get(HIGH)).toBe('high');
      await cluster.quit();
    }
  });

  test.each([2, 3] as const)(
    'serves node-redis with useReplicas from the replicas in RESP%i',
    async (RESP) => {
      const [low, high] = await startPairs();
      await connectReader(low.replicaProxy);
      await connectReader(low.replicaProxy, HIGH);
      await put(low, LOW, 'low');
      const [host = '', port = ''] = low.proxy.address.split(':');
      const cluster = createCluster({
        rootNodes: [{ socket: { host, port: Number(port) } }],
        useReplicas: true,
        RESP,
      });
      await cluster.connect();
      const before = await getCalls(low.replica);
      for (let i = 0; i < 20; i++) expect(await cluster.get(LOW)).toBe('low');
      expect((await getCalls(low.replica)) - before).toBeGreaterThan(0);
      expect(await cluster.set(HIGH, 'new')).toBe('OK');
      cluster.destroy();
      expect(high.slots.length).toBe(1);
    },
  );
});

async function getCalls(server: RedisServer): Promise<number> {
  const info = await query(await connect(server), 'INFO commandstats');
  return Number(/cmdstat_get:calls=(\d+)/.exec(info)?.[1] ?? 0);
}

test('applies CONFIG SET notify-keyspace-events to replicas', async () => {
  const [{ replicaProxy }] = await startPairs();
  await connectReader(replicaProxy, LOW);
  const client = await connectReader(replicaProxy, HIGH);
  const name = 'notify-keyspace-events';
  expect(await client.command('CONFIG', 'SET', name, 'KEA')).toMatchObject({ value: 'OK' });
  const flags: string[] = [];
  for (const { address } of servers) {
    await using direct = await RawClient.connect(address);
    flags.push(JSON.stringify(await direct.command('CONFIG', 'GET', name)));
    await direct.command('CONFIG', 'SET', name, '');
  }
  const isOn = flags.map((text) => text.includes(JSON.stringify(Buffer.from('AKE'))));
  expect(isOn).toEqual([false, false, true, true]);
});

test('sends keyless commands to the master on a proxy that also has a replica', async () => {
  const [m1, m2, r1, r2] = servers as [RedisServer, RedisServer, RedisServer, RedisServer];
  const first = await startProxy();
  const second = await startProxy();
  const low: Pair = {
    master: m1,
    replica: r1,
    proxy: first,
    replicaProxy: second,
    slots: [[0, 8191]],
  };
  const high: Pair = {
    master: m2,
    replica: r2,
    proxy: second,
    replicaProxy: first,
    slots: [[8192, 16_383]],
  };
  applyMetadata([low, high], 1);
  const client = await connectReader(first, HIGH);
  await put(low, LOW, 'low');
  await put(high, HIGH, 'high');
  expect(await query(client, `GET ${HIGH}`)).toBe('high');
  expect(await query(client, `GET ${LOW}`)).toBe('low');
  expect(await query(client, `SET ${LOW} new`)).toBe('OK');
  expect(await query(client, `SET ${HIGH} new`)).toBe(
    `MOVED ${stringKeySlot(HIGH)} ${second.address}`,
  );
  expect(await query(client, 'DBSIZE')).toBe('1');
  expect(await query(client, 'SCAN 0')).toBe(`[0 [${LOW}]]`);
  expect(await query(client, 'WAIT 1 10000')).toBe('1');
  // The replica stays readable under newer metadata with the same slots.
  applyMetadata([low, { ...high, proxy: second, replicaProxy: first }], 2);
  expect(await query(client, `GET ${HIGH}`)).toBe('high');
});

describe('compared with a Redis Cluster replica', () => {
  let real: RedisCluster;
  beforeAll(async () => {
    real = await startRedisCluster({ hasReplicas: true });
  }, 60_000);
  afterAll(() => real.stop());

  const NO_WRITES = '#!lua flags=no-writes\nreturn redis.call("GET", KEYS[1])';
  const WRITES = '#!lua\nreturn redis.call("SET", KEYS[1], "x")';
  const UNFLAGGED_SCRIPT = 'return redis.call("GET", KEYS[1])';
  const SHA = 'ffffffffffffffffffffffffffffffffffffffff';
  const script: readonly (readonly string[])[] = [
    ['GET', 'k'],
    ['READONLY'],
    ['GET', 'k'],
    ['SET', 'k', 'x'],
    ['MGET', 'k', 'l'],
    ['MGET', 'k', '{k}2'],
    ['BITFIELD', 'k', 'GET', 'u8', '0'],
    ['BITFIELD_RO', 'k', 'GET', 'u8', '0'],
    ['SORT', '{k}list'],
    ['SORT_RO', '{k}list'],
    ['PFCOUNT', '{k}hll'],
    ['OBJECT', 'ENCODING', 'k'],
    ['EVAL', UNFLAGGED_SCRIPT, '1', 'k'],
    ['EVAL', WRITES, '1', 'k'],
    ['EVAL', NO_WRITES, '1', 'k'],
    ['EVAL_RO', UNFLAGGED_SCRIPT, '1', 'k'],
    ['EVALSHA', SHA, '1', 'k'],
    ['EVALSHA_RO', SHA, '1', 'k'],
    ['BLPOP', '{k}none', '0.01'],
    ['XREAD', 'BLOCK', '1', 'STREAMS', '{k}stream', '$'],
    ['XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', '{k}stream', '>'],
    ['MULTI'],
    ['GET', 'k'],
    ['STRLEN', 'k'],
    ['EXEC'],
    ['MULTI'],
    ['GET', 'k'],
    ['SET', 'k', 'x'],
    ['EXEC'],
    ['WATCH', 'k'],
    ['MULTI'],
    ['GET', 'k'],
    ['EXEC'],
    ['WATCH', 'k'],
    ['UNWATCH'],
    ['MULTI'],
    ['READWRITE'],
    ['GET', 'k'],
    ['EXEC'],
    ['GET', 'k'],
    ['READONLY'],
    ['GET', 'k'],
    ['HELLO', '3'],
    ['HGETALL', '{k}hash'],
    ['HSET', '{k}hash', 'f', 'v'],
    ['READWRITE'],
    ['HGETALL', '{k}hash'],
    ['READONLY'],
    ['RESET'],
    ['GET', 'k'],
  ];

  test('gives identical replies', async () => {
    const [low] = await startPairs();
    const all: Pair = { ...low, slots: [[0, 16_383]] };
    applyMetadata([all], 2);
    const ours = await connectReader(all.replicaProxy, 'k');
    await query(ours, 'READWRITE');
    const theirs = await connect(real.nodes[1]!);
    for (const { address } of [all.master, real.nodes[0]]) {
      const writer = await connect({ address });
      await query(writer, 'SET k value');
      await query(writer, 'RPUSH {k}list 2 1');
      await query(writer, 'PFADD {k}hll a b');
      await query(writer, 'HSET {k}hash f v');
      await query(writer, 'XADD {k}stream 1-1 f v');
      expect(await query(writer, 'WAIT 1 10000')).toBe('1');
    }
    const sides: [string[], string[]] = [[], []];
    for (const args of script) {
      for (const [i, client] of [ours, theirs].entries()) {
        const reply = await client.command(...args);
        const master = i === 0 ? all.proxy : real.nodes[0];
        const text = JSON.stringify(reply).replaceAll(master.address, 'MASTER');
        sides[i]?.push(`${args.join(' ')} -> ${args[0] === 'HELLO' ? 'hello' : text}`);
      }
    }
    expect(sides[0]).toEqual(sides[1]);
  });
});
