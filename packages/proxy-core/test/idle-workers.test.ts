// Blocking commands whose keys are in several slots: what they cost while they wait, and how they are woken.
import type { Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { RawClient, type RedisServer, until } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Grant } from '../src/index.ts';
import { encodeLogin, grantFromPassword } from './security/tenant-fixture.ts';
import { keysIn, Shards, TextClient, TWO_EACH } from './shards.ts';
import { replyToString } from './standalone-fixture.ts';
import { useProxy, useRedis } from './upstream/helpers.ts';
import { freeze } from './use-replicated.ts';

const KEYS = TWO_EACH.map(([range]) => keysIn(range, 80));
const WAIT = { timeoutMs: 30_000 };
const OF_WORKERS = /^(?:exists|[lr]pop|llen|xread|xreadgroup)$/;
let usedCount = 0;

/** Returns an unused key on each of four servers. The last two are behind the second proxy. */
function createKeys(): [string, string, string, string] {
  const [a = '', b = '', c = '', d = ''] = KEYS.map((keys) => keys[usedCount] ?? '');
  usedCount++;
  return [a, b, c, d];
}

/** While it is stopped, no timer fires, so that only a notification can wake a worker. */
class StoppableClock implements Clock {
  #held: Set<() => void> | null = null;
  readonly now: Clock['now'] = () => systemClock.now();
  readonly monotonicMs = (): number => systemClock.monotonicMs();

  after(delayMs: number, callback: () => void): () => void {
    const fire = (): void => callback();
    const cancel = systemClock.after(delayMs, () => this.#held?.add(fire) ?? fire());
    return () => {
      cancel();
      this.#held?.delete(fire);
    };
  }

  stop(): void {
    this.#held = new Set();
  }

  start(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const fire of held) fire();
  }
}

async function connect({ address }: { readonly address: string }): Promise<TextClient> {
  const client = await RawClient.connect(address);
  onTestFinished(() => client.close());
  return new TextClient(client);
}

async function queryAll(servers: readonly RedisServer[], command: string): Promise<string> {
  const replies = servers.map(async ({ address }) => {
    await using client = await RawClient.connect(address);
    return await new TextClient(client).query(command);
  });
  return (await Promise.all(replies)).join('\n');
}

async function countCalls(servers: readonly RedisServer[], names: RegExp): Promise<number> {
  const stats = (await queryAll(servers, 'INFO commandstats')).matchAll(/_(\S+):calls=(\d+)/g);
  return [...stats].reduce((sum, [, name = '', n]) => sum + (names.test(name) ? Number(n) : 0), 0);
}

/** Waits until the servers track this many keys. From then on, the proxy needs no timers to notice a push. */
async function untilTracked(servers: readonly RedisServer[], count: number): Promise<void> {
  const isTracked = async (): Promise<boolean> => {
    const found = (await queryAll(servers, 'INFO stats')).matchAll(/tracking_total_keys:(\d+)/g);
    return [...found].reduce((sum, [, n]) => sum + Number(n), 0) === count;
  };
  await until(`${count} keys are tracked`, isTracked, WAIT);
}

/** Blocks one new client for each command, in order. */
async function block(
  open: () => Promise<TextClient>,
  commands: readonly string[],
): Promise<Promise<string>[]> {
  const observer = await open();
  const replies: Promise<string>[] = [];
  for (const command of commands) {
    const worker = await open();
    replies.push(worker.query(command).then(String, () => 'closed'));
    const isBlocked = async (): Promise<boolean> =>
      String(await observer.query('INFO clients')).includes(`blocked_clients:${replies.length}\r`);
    await until('the worker is blocked', isBlocked, WAIT);
  }
  return replies;
}

/** Repeats each command on its own client, and returns the servers' commands per timeout once that is steady. */
async function measureIdle(
  servers: readonly RedisServer[],
  open: () => Promise<TextClient>,
  commands: readonly string[],
): Promise<number> {
  const workers = await Promise.all(commands.map(() => open()));
  const runAll = (): Promise<string[][]> =>
    Promise.all(workers.map((worker, i) => worker.query(commands[i]!)));
  await runAll();
  await queryAll(servers, 'CONFIG RESETSTAT');
  expect(new Set((await runAll()).flat())).toEqual(new Set(['(nil)']));
  return (await countCalls(servers, OF_WORKERS)) / workers.length;
}

describe('in a cluster', () => {
  const clock = new StoppableClock();
  let shards: Shards;
  const open = (): Promise<TextClient> => shards.connect();

  beforeAll(async () => {
    shards = await Shards.start(4, { clock });
    await shards.sendMetadata(TWO_EACH);
  });

  afterEach(async () => {
    clock.start();
    await shards.closeClients();
    await shards.flush();
  });

  afterAll(() => shards.stop());

  test('200 workers that time out and block again share their checks', async () => {
    const keys = createKeys();
    const commands = Array.from({ length: 200 }, (_, i) => {
      const order = keys.map((__, n) => keys[(i + n) % keys.length]);
      // This spans two checks. A worker whose keys a stall has kept from being checked polls for itself.
      return `BRPOP ${order.join(' ')} 2.5`;
    });
    const monitor = await shards.connect(1);
    await monitor.query('MONITOR');
    // Polling on its own, each call would cost about 60 commands.
    expect(await measureIdle(shards.redis, open, commands)).toBeLessThan(2);
    await (await shards.connect(1)).query('ECHO done');
    for (let line = ''; !line.includes('done');) {
      line = replyToString(await monitor.client.reply());
      expect(line).not.toMatch(/EXISTS/i);
    }
  });

  test('workers that arrive during a probe of their keys share the next one', async () => {
    const [a, , c] = createKeys();
    const workers = await Promise.all(Array.from({ length: 50 }, open));
    await queryAll(shards.redis, 'CONFIG RESETSTAT');
    clock.stop();
    const thaw = freeze(shards.redis[2]!);
    const replies = workers.map((worker) => worker.query(`LMPOP 2 ${a} ${c} LEFT`));
    await (await open()).query(`GET ${a}`);
    thaw();
    expect(new Set((await Promise.all(replies)).flat())).toEqual(new Set(['(nil)']));
    expect(await countCalls([shards.redis[2]!], OF_WORKERS)).toBeLessThan(10);
  });

  test('workers with keys of their own are checked in batches', async () => {
    const keys = Array.from({ length: 25 }, createKeys);
    const replies = await block(
      open,
      keys.map((own) => `BLPOP ${own.join(' ')} 0`),
    );
    await untilTracked(shards.redis, 100);
    await queryAll(shards.redis, 'CONFIG RESETSTAT');
    await until('a check', async () => (await countCalls(shards.redis, OF_WORKERS)) > 0, WAIT);
    clock.stop();
    expect(await countCalls(shards.redis, OF_WORKERS)).toBeLessThan(25);
    await (await open()).query(`RPUSH ${keys[7]?.[3]} x`);
    expect(await replies[7]).toBe(`[${keys[7]?.[3]} x]`);
  });

  test('a push wakes the longest waiter at once, and more only while there is data', async () => {
    const [a, b, c, d] = createKeys();
    const replies = await block(open, Array<string>(30).fill(`BLPOP ${a} ${b} ${c} ${d} 0`));
    const producer = await shards.connect(1);
    await untilTracked(shards.redis, 4);
    clock.stop();
    await queryAll(shards.redis, 'CONFIG RESETSTAT');
    for (const [i, key] of [a, d, d, b].entries()) {
      await producer.query(`RPUSH ${key} ${i}`);
      expect(await Promise.race(replies.slice(i))).toBe(`[${key} ${i}]`);
      // Otherwise the next push could go to a worker that is still looking for this one.
      await untilTracked(shards.redis, 4);
    }
    expect(await replies[0]).toBe(`[${a} 0]`);
    expect(await countCalls(shards.redis, /pop/)).toBeLessThan(60);
    const jobs = Array.from({ length: 27 }, (_, i) => `job${i}`);
    await producer.query(`RPUSH ${c} ${jobs.join(' ')}`);
    const popped = (await Promise.all(replies)).filter((reply) => reply.includes('job'));
    expect(new Set(popped).size).toBe(26);
    expect(await producer.query(`LRANGE ${c} 0 -1`)).toEqual(['[job26]']);
  });

  test('a waiter that fails, is unblocked or leaves passes its turn on', async () => {
    const [a, b, c] = createKeys();
    const admin = await open();
    await admin.query(`SET ${b} text`);
    const pop = `BLPOP ${a} ${c} 0`;
    const [killed, unblocked, wrongSource, wrongTarget, last] = await block(open, [
      pop,
      pop,
      `BZPOPMIN ${a} ${c} 0`,
      `BLMOVE ${c} ${b} LEFT LEFT 0`,
      `BLMPOP 0 2 ${a} ${c} LEFT`,
    ]);
    await untilTracked(shards.redis, 2);
    clock.stop();
    const list = String(await admin.query('CLIENT LIST')).matchAll(/^id=(\d+).*cmd=blpop/gm);
    const [first, second] = [...list].map(([, id]) => Number(id)).toSorted((x, y) => x - y);
    await admin.query(`CLIENT KILL ID ${first}`, `CLIENT UNBLOCK ${second}`, `RPUSH ${c} x`);
    expect([await killed, await unblocked, await last]).toEqual(['closed', '(nil)', `[${c} [x]]`]);
    expect(await wrongSource).toMatch(/^WRONGTYPE/);
    expect(await wrongTarget).toMatch(/^WRONGTYPE/);
    // The keys are known to be empty, but only a server rejects these options.
    expect(await admin.query(`BLMPOP 0 2 ${a} ${c} LEFT COUNT 0`)).toEqual([
      'ERR count should be greater than 0',
    ]);
  });

  test('a stream entry wakes every reader, and one consumer of each group', async () => {
    const [a, , c] = createKeys();
    const producer = await shards.connect(1);
    for (const key of [a, c])
      await producer.query(`XGROUP CREATE ${key} g $ MKSTREAM`, `XGROUP CREATE ${key} h $`);
    const consume = (name: string): string =>
      `XREADGROUP GROUP ${name} BLOCK 0 STREAMS ${a} ${c} > >`;
    const [ahead, g1, g2, h1, ...readers] = await block(open, [
      `XREAD BLOCK 0 STREAMS ${a} ${c} 1-1 1-1`,
      ...['g one', 'g two', 'h one'].map(consume),
      ...Array<string>(6).fill(`XREAD BLOCK 0 STREAMS ${a} ${c} $ $`),
    ]);
    await untilTracked(shards.redis, 2);
    clock.stop();
    await producer.query(`XADD ${c} 1-1 n 1`);
    for (const reply of [g1, h1, ...readers]) expect(await reply).toContain(c);
    await producer.query(`XADD ${a} 2-1 n 2`);
    for (const reply of [ahead, g2]) expect(await reply).toContain(a);
  });

  test('a waiter follows its key to another server, and survives a lost connection', async () => {
    const [a, b, c] = createKeys();
    const [moved, cut] = await block(open, [`BLPOP ${a} ${b} 0`, `BLPOP ${a} ${c} 0`]);
    await untilTracked(shards.redis, 3);
    clock.stop();
    await (await connect(shards.redis[0]!)).query(`RPUSH ${b} x`);
    onTestFinished(() => shards.sendMetadata(TWO_EACH));
    await shards.sendMetadata([['0-8191', 0, 0], ...TWO_EACH.slice(2)]);
    expect(await moved).toBe(`[${b} x]`);
    const server = await connect(shards.redis[2]!);
    const tracking = String(await server.query('CLIENT LIST')).matchAll(/^id=(\d+).*flags=t/gm);
    const kills = [...tracking].map(([, id]) => `CLIENT KILL ID ${id}`);
    await server.query(...kills, `RPUSH ${c} y`);
    expect(await cut).toBe(`[${c} y]`);
  });

  test('a waiter that is stuck on one server does not hold up the keys of another', async () => {
    const [a, b, c] = createKeys();
    const [stuck, other] = await block(open, [`BLPOP ${b} ${a} 0`, `BLPOP ${c} ${a} 0`]);
    await untilTracked(shards.redis, 3);
    const thaw = freeze(shards.redis[1]!);
    await (await open()).query(`RPUSH ${a} x`);
    expect(await other).toBe(`[${a} x]`);
    thaw();
    await (await open()).query(`RPUSH ${b} y`);
    expect(await stuck).toBe(`[${b} y]`);
  });
});

test('workers share their checks on upstream shards that do not allow tracking', async () => {
  const servers = await Promise.all([useRedis(), useRedis()]);
  await queryAll(servers, 'ACL SETUSER default -client|tracking');
  const proxy = await useProxy({
    upstream: servers.map(({ address }) => `redis://${address}`).join(','),
  });
  const open = (): Promise<TextClient> => connect(proxy);
  const keys = createKeys();
  const commands = Array<string>(100).fill(`BRPOP ${keys.join(' ')} 0.6`);
  expect(await measureIdle(servers, open, commands)).toBeLessThan(3);
  const replies = await block(open, Array<string>(5).fill(`BLPOP ${keys.join(' ')} 0`));
  await (await open()).query(`RPUSH ${keys[3]} x x x x x`);
  expect(new Set(await Promise.all(replies))).toEqual(new Set([`[${keys[3]} x]`]));
});

describe('the tracking table of a server', () => {
  async function start(clock: Clock = systemClock) {
    const servers = await Promise.all([useRedis(), useRedis()]);
    const upstream = servers.map(({ address }) => `redis://${address}`).join(',');
    const proxy = await useProxy({ upstream, clock });
    return { servers, open: (): Promise<TextClient> => connect(proxy) };
  }

  const listKeys = (prefix: string, length: number): string =>
    Array.from({ length }, (_, i) => `${prefix}${i}`).join(' ');

  test('does not fill up with keys that are awaited only once', async () => {
    let skippedMs = 0;
    const { servers, open } = await start({
      now: () => systemClock.now(),
      monotonicMs: () => systemClock.monotonicMs() + skippedMs,
      after: (delayMs, callback) => systemClock.after(delayMs, callback),
    });
    const [reply] = await block(open, [`BLPOP ${listKeys('first', 1000)} 0`]);
    await untilTracked(servers, 1000);
    const client = await open();
    await client.query('RPUSH first0 x');
    expect(await reply).toBe('[first0 x]');
    skippedMs = 60_000;
    // This leaves time for the sweep that forgets the keys.
    await client.query(`BLPOP ${listKeys('pause', 2)} 0.4`);
    await queryAll(servers, 'FLUSHALL');
    await client.query(`BLPOP ${listKeys('second', 10)} 0.9`);
    await untilTracked(servers, 0);
    const [lasting] = await block(open, [`BLPOP ${listKeys('lasting', 10)} 0`]);
    skippedMs += 60_000;
    await untilTracked(servers, 10);
    await client.query('RPUSH lasting0 y');
    expect(await lasting).toBe('[lasting0 y]');
  });

  test('causes no busy loop if it is too small', async () => {
    const { servers, open } = await start();
    await queryAll(servers, 'CONFIG SET tracking-table-max-keys 1');
    const startMs = performance.now();
    await (await open()).query(`BLPOP ${listKeys('queue', 8)} 1.5`);
    const perSecond =
      ((await countCalls(servers, /^exists$/)) / (performance.now() - startMs)) * 1000;
    expect(perSecond).toBeLessThan(250);
  });
});

test('tenants with the same key names wait separately, whatever else their rules allow', async () => {
  const servers = await Promise.all([useRedis(), useRedis()]);
  const proxy = await useProxy({
    upstream: servers.map(({ address }) => `redis://${address}`).join(','),
    authenticate: grantFromPassword,
  });
  const logIn = async (grant: Grant): Promise<TextClient> => {
    const client = await connect(proxy);
    expect(await client.query(encodeLogin(grant))).toEqual(['OK']);
    return client;
  };
  const replies = [];
  for (const keyPrefix of ['a:', 'b:']) {
    const worker = await logIn({ keyPrefix, rules: '~high ~low +blpop' });
    expect((await worker.query('BLPOP high other 0'))[0]).toMatch(/^NOPERM/);
    replies.push(worker.query('BLPOP high low 0'));
  }
  await untilTracked(servers, 4);
  await (await logIn({ keyPrefix: 'b:' })).query('RPUSH low second');
  expect(await replies[1]).toEqual(['[low second]']);
  await (await logIn({ keyPrefix: 'a:' })).query('RPUSH low first');
  expect(await replies[0]).toEqual(['[low first]']);
});
