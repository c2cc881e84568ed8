// Transactions on the standalone port whose keys span several servers, compared with a single Redis server.
import { RawClient } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type TextClient, keysIn, Shards, TWO_EACH } from './shards.ts';
import { replyToStrings } from './standalone-fixture.ts';
import { useComparison } from './use-comparison.ts';

const [[a = '', a2 = ''] = [], [b = ''] = [], [c = '', c2 = ''] = [], [d = '', d2 = ''] = []] =
  TWO_EACH.map(([range]) => keysIn(range, 5));

describe.each([1, 2])('%i event loops', (threads) => {
  let shards: Shards;
  let client: TextClient;
  let direct: TextClient;
  useComparison({ threads }, (current) => ({ shards, client, direct } = current));

  test('keeps the order of the messages of pipelined transactions', async () => {
    const subscriber = await shards.connect();
    await subscriber.query('SUBSCRIBE order');
    // The first key decides which server publishes.
    const keys = [c, a, d, b, c, a, d, b];
    await client.query(
      ...keys.flatMap((key, i) => [
        'MULTI',
        `SET ${key} 1`,
        `SET ${a2} 1`,
        `SET ${d2} 1`,
        `PUBLISH order ${i}`,
        'EXEC',
      ]),
    );
    const messages = await subscriber.client.replies(keys.length);
    expect(messages.map((message) => replyToStrings(message)[2])).toEqual(
      keys.map((_, i) => String(i)),
    );
  });

  test.each([
    [
      'each key on a different server',
      [`SET ${a} 1`, `SET ${b} 2`, `INCR ${c}`, `APPEND ${d} x`, `GET ${a}`],
    ],
    ['keys on two servers of another proxy', [`SET ${c} 1`, `INCR ${d}`, `INCR ${c}`, `GET ${d}`]],
    [
      'a typical job queue transaction',
      [
        `SADD ${a} high`,
        `LPUSH ${b} job`,
        `HSET ${c} id 7 name x`,
        `EXPIRE ${c} 100`,
        `ZADD ${d} 1 job`,
        'PUBLISH news now',
        `HGETALL ${c}`,
        `LRANGE ${b} 0 -1`,
      ],
    ],
    [
      'commands with keys of several servers',
      [
        `MSET ${a} 1 ${b} 2 ${c} 3 ${c2} 4 ${d} 5 ${d2} 6`,
        `MGET ${d2} ${a} none ${c2} ${b} ${c}`,
        `EXISTS ${a} ${b} ${c} ${a2}`,
        `DEL ${a} ${c} ${c2}`,
        `MGET ${a} ${b} ${c} ${d}`,
      ],
    ],
    [
      'commands for all servers',
      [
        `MSET ${a} 1 ${b} 2 ${c} 3 ${d} 4`,
        'DBSIZE',
        'FLUSHALL',
        `SET ${c2} 1`,
        'KEYS *',
        'RANDOMKEY',
        'MEMORY PURGE',
        `SET ${b} 1`,
        'DBSIZE',
      ],
    ],
    ['only an invalid cursor', ['SCAN x']],
    [
      'commands that the proxy handles',
      ['PING', `SET ${a} 1`, 'ECHO x', `SET ${c} 1`, 'PING y', `DEL ${b}`],
    ],
    ['server errors', [`SET ${a} x`, `SET ${c} y`, `INCR ${a}`, `LPUSH ${c} 1`, `GET ${c}`]],
    ['an error while queueing', [`SET ${a} x`, `SET ${c}`, `SET ${b} x`]],
    ['scripts', [`EVAL return{KEYS[1],ARGV[1]} 1 ${a} x`, `EVAL return{KEYS[1]} 1 ${c}`]],
  ])('replies like a single Redis server: %s', async (_, lines) => {
    for (const protocol of ['HELLO 2', 'HELLO 3']) {
      await Promise.all([client.query(protocol), direct.query(protocol)]);
      const all = ['MULTI', ...lines, 'EXEC', `MGET ${a} ${b}`, `GET ${c}`];
      expect(await client.query(...all)).toEqual(await direct.query(...all));
    }
  });

  test.each([
    [`RPUSH ${c} 1 2 3`, `LMPOP 3 ${a} ${c} ${b} RIGHT COUNT 2`, `BLMPOP 1 2 ${a} ${c} LEFT`],
    [`ZADD ${c} 1 x 2.5 y inf z`, `ZMPOP 2 ${a} ${c} MAX COUNT 2`, `BZMPOP 1 2 ${a} ${c} MIN`],
    [`ZADD ${c} 1 x 2.5 y inf z`, `BZPOPMIN ${a} ${c} 1`, `BZPOPMAX ${b} ${c} 1`],
    [`SET ${c} x`, `LMPOP 2 ${a} ${c} LEFT`, `ZMPOP 2 ${b} ${a} MAX`, `BZPOPMIN ${a} ${c} 0`],
    [`LMPOP 2 ${a} ${c} UP`, `LMPOP 2 ${a} ${c} LEFT COUNT 0`, `BLMPOP x 2 ${a} ${c} LEFT`],
    [`BZPOPMAX ${a} ${c} 0.01`, `BLMPOP 0.01 2 ${a} ${c} LEFT`, `BZMPOP -1 2 ${a} ${c} MAX`],
  ])('pops from the first non-empty key: %s', async (...lines) => {
    for (const protocol of ['HELLO 2', 'HELLO 3']) {
      await Promise.all([client.query(protocol), direct.query(protocol)]);
      const all = [...lines, `DEL ${c}`];
      expect(await client.query(...all)).toEqual(await direct.query(...all));
    }
  });

  test.each([
    [`XREAD COUNT 1 STREAMS ${a} ${c} ${b} 0 1-1 0`, `XREAD BLOCK 10 STREAMS ${a} ${c} $ $`],
    [`XREADGROUP GROUP streams me COUNT 9 STREAMS ${a} ${c} > >`, `XACK ${c} streams 1-1`],
    [`XREADGROUP GROUP none me STREAMS ${a} ${c} > >`, `XREAD STREAMS ${a} ${c} x 0`],
  ])('reads entries from several streams: %s', async (...lines) => {
    const streams = [a, c].flatMap((key) => [
      `XADD ${key} 1-1 f v`,
      `XADD ${key} 1-2 f v`,
      `XGROUP CREATE ${key} streams 0`,
    ]);
    for (const protocol of ['HELLO 2', 'HELLO 3']) {
      await Promise.all([client.query(protocol), direct.query(protocol)]);
      const all = [...streams, ...lines, `DEL ${a}`, `DEL ${c}`];
      expect(await client.query(...all)).toEqual(await direct.query(...all));
    }
  });

  test('blocks XREAD until one of several streams has a new entry', async () => {
    const other = await shards.connect();
    await other.query(`XADD ${a} 1-1 f v`);
    let entries = '';
    const reading = (async () => {
      [entries = ''] = await client.query(`XREAD BLOCK 0 STREAMS ${a} ${c} $ $`);
    })();
    // An entry counts as new only if it is added after the last IDs were looked up.
    await expect
      .poll(async () => {
        await other.query(`XADD ${c} * f v`);
        return entries;
      })
      .toMatch(`[[${c} `);
    await reading;
  });

  test("executes each server's part atomically", async () => {
    const others = await Promise.all([0, 1, 0, 1].map((index) => shards.connect(index)));
    const lists = await Promise.all(
      others.map((other) =>
        other.query('MULTI', `INCR ${a}`, `INCR ${c}`, `INCR ${a2}`, `INCR ${c2}`, 'EXEC'),
      ),
    );
    for (const list of lists) expect(list.at(-1)).toMatch(/^\[(\d) (\d) \1 \2\]$/);
  });

  test('keeps the order of the commands before and after a transaction', async () => {
    const lines = [`SET ${c} 1`, 'MULTI', `INCR ${a}`, `INCR ${c}`, 'EXEC', `INCR ${c}`, 'PING'];
    expect(await client.query(...lines)).toEqual(await direct.query(...lines));
  });

  test('runs a command for all servers only on the local ones on the cluster port', async () => {
    const own = await shards.connectToCluster();
    await client.query(`MSET ${a} 1 ${b} 2 ${c} 3 ${d} 4`);
    const lines = [`WATCH ${a}`, 'MULTI', `INCR ${b}`, 'DBSIZE', 'FLUSHALL', 'DBSIZE', 'EXEC'];
    expect((await own.query(...lines)).at(-1)).toBe('[3 2 OK 0]');
    expect(await client.query('DBSIZE')).toEqual(['2']);
  });

  test.each([
    [
      'with commands for its server and others',
      [`SET ${a2} 1`, `SET ${b} 1`, `SET ${c} 1`, `INCR ${c2}`],
    ],
    ['without a command for its server', [`SET ${b} 1`, `SET ${c} 1`]],
    ['with a single command for another server', [`SET ${b} 1`]],
  ])('makes all parts depend on a watched key, %s', async (_, lines) => {
    const other = await shards.connect(1);
    for (const watched of [a, c]) {
      for (const isChanged of [true, false]) {
        await Promise.all([client.query(`WATCH ${watched}`), direct.query(`WATCH ${watched}`)]);
        const rival = isChanged ? other : null;
        await rival?.query(`INCR ${watched}`);
        const all = ['MULTI', ...lines, 'EXEC', 'MULTI', ...lines, 'EXEC'];
        const replies = await client.query(...all);
        const expected = await direct.query(...all);
        if (isChanged) expected[lines.length + 1] = '(nil)';
        expect(replies.map((reply) => reply.replaceAll(/\d+/g, '#'))).toEqual(
          expected.map((reply) => reply.replaceAll(/\d+/g, '#')),
        );
        if (isChanged) expect(replies[lines.length + 1]).toBe('(nil)');
      }
    }
  });

  test.each([0, 3])('executes no part when server %i is out of memory', async (index) => {
    const full = shards.redis[index]!;
    await using server = await RawClient.connect(full.address);
    await server.command('CONFIG', 'SET', 'maxmemory', '1');
    const lines = ['MULTI', `SET ${b} 1`, `MSET ${c} 1 ${a} 1`, `SET ${d} 1`, 'EXEC'];
    await expect.poll(async () => (await client.query(...lines))[4]).toMatch(/^EXECABORT/);
    const before = await client.query(`DEL ${a} ${b} ${c} ${d}`, ...lines);
    expect(before[5]).toMatch(/^EXECABORT .*: OOM /);
    await server.command('CONFIG', 'SET', 'maxmemory', '0');
    expect(await client.query(`EXISTS ${a} ${b} ${c} ${d}`)).toEqual(['0']);
  });

  test('WATCH guards a transaction on another server of the same peer', async () => {
    const other = await shards.connect();
    const transaction = ['MULTI', `INCR ${d}`, 'EXEC'];
    expect((await client.query(`WATCH ${c}`, ...transaction)).at(-1)).toBe('[1]');
    await client.query(`WATCH ${c}`);
    await other.query(`SET ${c} changed`);
    expect((await client.query(...transaction, `GET ${d}`)).slice(-2)).toEqual(['(nil)', '1']);
  });

  test('accepts WATCH and single commands whose keys span several servers', async () => {
    const transaction = ['MULTI', `SET ${a} 1`, `RENAME ${a} ${c}`, 'EXEC'];
    await client.query(`WATCH ${a}`, `WATCH ${c}`);
    await (await shards.connect(1)).query(`SET ${c} changed`);
    expect((await client.query(...transaction)).at(-1)).toBe('(nil)');
    const replies = await client.query(`WATCH ${a} ${c}`, ...transaction, `MGET ${a} ${c}`);
    expect(replies.slice(-2)).toEqual(['[OK OK]', '[(nil) 1]']);
  });
});

describe('blocking pops across several servers', () => {
  let shards: Shards;

  beforeAll(async () => {
    shards = await Shards.start(4);
    await shards.sendMetadata(TWO_EACH);
  });

  afterAll(() => shards.stop());

  test('pop in key order, block while all keys are empty, and time out', async () => {
    const client = await shards.connect();
    const other = await shards.connect(1);
    const number = (await client.query('CLIENT ID'))[0] ?? '';
    await other.query(`RPUSH ${c} 1 2`, `RPUSH ${b} 3`);
    const pop = `BRPOP ${a} ${b} ${c} ${d} 0`;
    expect(await client.query(pop, pop, `BLPOP ${a} ${c} 0`)).toEqual([
      `[${b} 3]`,
      `[${c} 2]`,
      `[${c} 1]`,
    ]);
    expect(await client.query(`BLPOP ${a} ${c} 0.01`, 'PING')).toEqual(['(nil)', 'PONG']);
    const waiting = client.query(pop, 'PING');
    await expect.poll(async () => (await other.query(`RPUSH ${d} x`))[0]).toBe('1');
    expect(await waiting).toEqual([`[${d} x]`, 'PONG']);
    const ended = client.query(pop);
    const first = await shards.connect();
    await expect.poll(async () => first.query(`CLIENT UNBLOCK ${number} ERROR`)).toEqual(['1']);
    expect(await ended).toEqual(['UNBLOCKED client unblocked via CLIENT UNBLOCK']);
    await other.query(`SET ${a} text`);
    expect((await client.query(pop))[0]).toMatch(/^WRONGTYPE/);
    expect(await client.query(`BLPOP ${b} ${c} x`, `BLPOP ${b} ${c} -1`)).toEqual([
      'ERR timeout is not a float or out of range',
      'ERR timeout is negative',
    ]);
    expect(await client.query(`BLPOP ${b} ${c} `)).toEqual([
      expect.stringContaining('not a float'),
    ]);
  });

  test.each([
    [`BLPOP ${a} ${c} 0`, 'RPUSH', `BLPOP ${a} ${c} 1`, (i: number) => `[${c} ${i}]`],
    [`BLMPOP 0 2 ${a} ${c} LEFT`, 'RPUSH', `LPOP ${c}`, (i: number) => `${i}`],
    [`BZMPOP 0 2 ${a} ${c} MIN`, 'ZADD', `ZPOPMIN ${c}`, (i: number) => `[x ${i}]`],
    [`BZPOPMIN ${a} ${c} 0`, 'ZADD', `ZPOPMIN ${c}`, (i: number) => `[x ${i}]`],
  ])('pop nothing for a disconnected client: %s', async (waiting, adding, taking, taken) => {
    await shards.flush();
    const other = await shards.connect();
    for (let i = 1; i <= 10; i++) {
      const gone = await shards.connect();
      const [id = ''] = await gone.query('CLIENT ID');
      await gone.client.send(`${waiting}\r\n`);
      await gone.client.close();
      await expect.poll(() => other.query(`CLIENT LIST ID ${id}`)).toEqual(['']);
      const add = `${adding} ${c} ${i}${adding === 'ZADD' ? ' x' : ''}`;
      expect(await other.query(add, taking)).toEqual(['1', taken(i)]);
    }
  });
});

test('fails only the commands of a lost server, or EXEC if there are no others', async () => {
  const shards = await Shards.start(4, { failureTimeoutMs: 0 });
  await shards.sendMetadata(TWO_EACH);
  const client = await shards.connect();
  await client.query(`MGET ${a} ${b} ${c}`);
  await shards.redis[1]?.kill('SIGKILL');
  await expect.poll(async () => (await client.query(`GET ${b}`))[0]).toMatch(/^CLUSTERDOWN/);
  const replies = await client.query('MULTI', `SET ${a} 1`, `SET ${b} 2`, `SET ${c} 3`, 'EXEC');
  expect(replies.at(-1)).toMatch(/^\[OK CLUSTERDOWN .* OK\]$/);
  expect(await client.query(`GET ${a}`, `GET ${c}`)).toEqual(['1', '3']);
  await shards.stop();
});
