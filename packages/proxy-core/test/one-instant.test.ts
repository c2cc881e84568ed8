// Keys that expire, or are evicted, while a transaction across shards is under way.
import { encodeCommand } from '@undermoon/resp';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { BackendConnection } from '../src/backend/backend-connection.ts';
import { sendTextCommand } from '../src/backend/reply-text.ts';
import { A, ask, B, C, D, type Line, listRecords, useFourShards } from './four-shards.ts';
import { freeze } from './use-replicated.ts';

const { servers, start, stick, expectNoRecords } = useFourShards();
const isGone = (key: string) => expect.poll(() => ask(servers[0]!, `EXISTS ${key}`)).toEqual(['0']);

test.each<[string, Line[]]>([
  [
    'a transaction',
    ['MULTI', `SET ${A} 1 EX 100`, `SETEX ${B} 100 1`, `INCR ${C}`, `PEXPIRE ${C} 100000`, 'EXEC'],
  ],
  [
    'a transaction with short TTLs',
    ['MULTI', `SET ${A} 1 PX 900`, `INCR ${A}`, `SET ${B} 1 PX 900`, `PSETEX ${C} 900 1`, 'EXEC'],
  ],
  [
    'a script',
    [['EVAL', "for i = 1, 3 do redis.call('SET', KEYS[i], 1, 'EX', 100) end", '3', A, B, C]],
  ],
])('keys that get one TTL in %s have one expiry time', async (_, lines) => {
  const client = await (await start()).connect(0);
  for (let i = 0; i < 20; i++) {
    await client.query(...lines);
    const times = await client.query(...[A, B, C].map((key) => `PEXPIRETIME ${key}`));
    // Redis 7.0 reads its clock again for each command of a script.
    const spreadMs = Math.max(...times.map(Number)) - Math.min(...times.map(Number));
    expect(spreadMs).toBeLessThanOrEqual(typeof lines[0] === 'string' ? 0 : 1);
    expect(Number(times[0])).toBeGreaterThan(0);
  }
});

test.each<[string, Line[]]>([
  ['MGET', [`MGET ${A} ${D}`]],
  ['a pipelined MGET', ['PING', `MGET ${A} ${D}`]],
  ['a transaction', ['MULTI', `GET ${A}`, `GET ${D}`, 'EXEC']],
  ['a script', [['EVAL_RO', "return redis.call('MGET', unpack(KEYS))", '2', D, A]]],
])(
  '%s sees both keys or none, although one shard answers after they have expired',
  async (_, lines) => {
    const client = await (await start()).connect(0);
    const at = Date.now() + 600;
    await client.query(`SET ${A} 1 PXAT ${at}`, `SET ${D} 1 PXAT ${at}`, ...lines);
    // A read takes no locks only if its keys have not just been written.
    await expect.poll(async () => Number(await ask(servers[0]!, `PTTL ${A}`))).toBeLessThan(500);
    const thaw = freeze(servers[3]!);
    onTestFinished(thaw);
    const replies = client.query(...lines);
    await isGone(A);
    thaw();
    expect((await replies).at(-1)).toBe('[(nil) (nil)]');
  },
);

test('a script that has waited for a lock sees both keys or none', async () => {
  const shards = await start();
  const [writer, client] = [await shards.connect(0), await shards.connect(0)];
  const at = Date.now() + 3000;
  await client.query(`SET ${B} 1 PXAT ${at}`, `SET ${C} 1 PXAT ${at}`);
  const { thaw } = await stick(writer, `MSET ${A} 1 ${D} 1`);
  const script = "redis.call('INCR', KEYS[3]) return redis.call('MGET', KEYS[1], KEYS[2])";
  const replies = client.query(['EVAL', script, '3', B, C, A]);
  const getTtl = async () => Number(await ask(servers[2]!, `PTTL ${C}`));
  await expect.poll(getTtl, { timeout: 5000 }).toBeLessThan(1000);
  await ask(servers[1]!, 'CLIENT PAUSE 60000 WRITE');
  onTestFinished(async () => void (await ask(servers[1]!, 'CLIENT UNPAUSE')));
  thaw();
  await expect.poll(getTtl, { timeout: 5000 }).toBe(-2);
  await ask(servers[1]!, 'CLIENT UNPAUSE');
  expect(await replies).toEqual(['[(nil) (nil)]']);
});

test.each<[string, Line[]]>([
  ['a transaction', ['MULTI', `SET ${B} 0 EX 1 NX`, `INCR ${B}`, `INCR ${A}`, 'EXEC']],
  [
    'a script',
    [
      [
        'EVAL',
        "redis.call('SET', KEYS[2], 0, 'EX', 1, 'NX') redis.call('INCR', KEYS[2])",
        '2',
        A,
        B,
      ],
    ],
  ],
])('SET NX in %s does not extend the time of a key that exists', async (_, lines) => {
  const client = await (await start()).connect(0);
  await client.query(`DEL ${A} ${B}`);
  const at = Date.now() + 990;
  await client.query(`SET ${B} 0 PXAT ${at}`);
  await client.query(...lines);
  expect(await client.query(`PEXPIRETIME ${B}`)).toEqual([`${at}`]);
});

test('a borrowed counter that expires meanwhile does not lose its TTL', async () => {
  const client = await (await start()).connect(0);
  await client.query(['HSET', C, ...Array.from({ length: 2000 }, (_, i) => [`f${i}`, '1']).flat()]);
  const limiter = `local count = redis.call('INCR', KEYS[2])
    if count == 1 then redis.call('PEXPIRE', KEYS[2], 20) end return count`;
  for (let windows = 0; windows < 60;) {
    const [count] = await client.query(['EVAL', limiter, '3', A, B, C]);
    if (count === '1') windows++;
    expect(await client.query(`PTTL ${B}`)).not.toEqual(['-1']);
  }
});

describe('a key that expires while its part is prepared', () => {
  test('fails the transaction if it is watched', async () => {
    const client = await (await start()).connect(0);
    await client.query(`DEL ${A} ${D}`, `SET ${A} 5 PX 700`, `WATCH ${A}`);
    // The lock and the check of the watch need no write.
    await ask(servers[3]!, 'CLIENT PAUSE 60000 WRITE');
    onTestFinished(async () => void (await ask(servers[3]!, 'CLIENT UNPAUSE')));
    const replies = client.query('MULTI', `DECR ${A}`, `INCR ${D}`, 'EXEC');
    await isGone(A);
    await ask(servers[3]!, 'CLIENT UNPAUSE');
    expect((await replies).at(-1)).toBe('(nil)');
    expect(await client.query(`EXISTS ${A} ${D}`)).toEqual(['0']);
  });

  test('is changed as it was, and expires, if the transaction had committed before', async () => {
    const shards = await start();
    const client = await shards.connect(0);
    await client.query(`SET ${A} 5 PX 700`);
    const slow = `local function now() local time = redis.call('TIME') return time[1] * 1e6 + time[2] end
      local left, last = redis.call('DECR', KEYS[2]), now() + 1e6 while now() < last do end return left`;
    expect(await client.query(['EVAL', slow, '2', D, A], `PTTL ${A}`)).toEqual(['4', '-2']);
  });
});

describe('on a server that evicts', () => {
  const evictRecords = async (): Promise<void> => {
    const [name = ''] = /undermoon[^\] ]+/.exec(await listRecords(servers[0]!)) ?? [];
    expect(await ask(servers[0]!, 'SELECT 15', `DEL ${name}`)).toEqual(['OK', '1']);
  };
  const useCache = () =>
    Promise.all(
      servers.map((server) => ask(server, 'CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lfu')),
    );

  test('a part runs although its record is gone', async () => {
    await useCache();
    const client = await (await start()).connect(0);
    await client.query(`MSET ${A} old ${D} old`);
    const { thaw, replies } = await stick(client, `MSET ${A} new ${D} new`);
    await evictRecords();
    thaw();
    expect(await replies).toEqual(['OK']);
    expect(await client.query(`MGET ${A} ${D}`)).toEqual(['[new new]']);
    await expectNoRecords();
  });

  test('a record is the last key to go', async () => {
    await useCache();
    await stick(await (await start()).connect(0), `MSET ${A} new ${D} new`);
    const [name = ''] = /undermoon[^\] ]+/.exec(await listRecords(servers[0]!)) ?? [];
    expect(await ask(servers[0]!, 'SELECT 15', `OBJECT FREQ ${name}`)).toEqual(['OK', '255']);
  });

  test('a borrowed counter that is evicted does not start again', async () => {
    await useCache();
    const client = await (await start()).connect(0);
    await client.query(`SET ${A} 41`);
    const script = "return redis.call('INCR', ARGV[1])";
    const { thaw, replies } = await stick(client, ['EVAL', script, '2', D, A, A]);
    await ask(servers[0]!, `DEL ${A}`);
    thaw();
    expect([await replies, await client.query(`GET ${A}`)]).toEqual([['42'], ['42']]);
  });
});

describe('on a server that fills up while a part is prepared', () => {
  const getLimit = async () => (await ask(servers[0]!, 'CONFIG GET maxmemory'))[0];

  test.each<[Line]>([[`INCR ${A}`], [['EVAL', "return redis.call('INCR', KEYS[1])", '1', A]]])(
    'it runs, and the limit stays: %s',
    async (line) => {
      const client = await (await start()).connect(0);
      const { thaw, replies } = await stick(client, 'MULTI', line, `INCR ${D}`, 'EXEC');
      await ask(servers[0]!, 'CONFIG SET maxmemory 1');
      thaw();
      expect((await replies).at(-1)).toBe('[1 1]');
      expect(await getLimit()).toBe('[maxmemory 1]');
    },
  );

  test('a limit that a crash has left lifted is restored', async () => {
    await ask(servers[0]!, `CONFIG SET maxmemory ${2n ** 60n + 50_000_000n}`);
    await start();
    await expect.poll(getLimit).toBe('[maxmemory 50000000]');
  });

  test("an administrator's new limit is not undone", async () => {
    const client = await (await start()).connect(0);
    const { thaw, replies } = await stick(client, 'MULTI', `INCR ${A}`, `INCR ${D}`, 'EXEC');
    await ask(servers[0]!, 'CONFIG SET maxmemory 1');
    // The change reaches the server right behind the proxy's read of the limit that it is going to lift.
    const read = encodeCommand(['CONFIG', 'GET', 'maxmemory']);
    // oxlint-disable-next-line typescript/unbound-method -- it is applied to its connection
    const { request } = BackendConnection.prototype;
    using spy = vi.spyOn(BackendConnection.prototype, 'request');
    spy.mockImplementation(function (this: BackendConnection, ...args) {
      const isSent = request.apply(this, args);
      if (this.options.address === servers[0]!.address && read.equals(args[3])) {
        spy.mockRestore();
        sendTextCommand(this, ['CONFIG', 'SET', 'maxmemory', '100000000']);
      }
      return isSent;
    });
    thaw();
    expect((await replies).at(-1)).toBe('[1 1]');
    await expectNoRecords();
    expect(await getLimit()).toBe('[maxmemory 100000000]');
  });
});
