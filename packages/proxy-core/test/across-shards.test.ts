// Commands across shards, with the default durability. The linearizability target adds failovers and migrations.
import { EventEmitter, once } from 'node:events';
import { encodeCommand } from '@undermoon/resp';
import { stringKeySlot } from '@undermoon/slots';
import { seededRandom } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import {
  A,
  ask,
  B,
  C,
  D,
  type Line,
  listRecords,
  NEXT_TO_A,
  REPLICATED,
  useFourShards,
} from './four-shards.ts';
import { read as readReplies } from './plugins/plugin-fixture.ts';
import { keysIn, type Shards, type SlotAssignment, type TextClient, TWO_EACH } from './shards.ts';
import { freeze } from './use-replicated.ts';

const SWAP = `local a, b = redis.call('GET', KEYS[1]), redis.call('GET', KEYS[2])
redis.call('SET', KEYS[1], b) redis.call('SET', KEYS[2], a) return {a, b}`;

const { servers, start, expectNoRecords } = useFourShards();

describe.each([1, 2])('with %i threads', (threads) => {
  test('random pipelines get the replies of a plain server', async () => {
    const random = seededRandom(110 + threads);
    const pick = <T>(items: readonly T[]): T => random.pick(items);
    const key = (): string => pick([A, B, C, D, 'x', 'y', 'z']);
    const value = (): string => pick(['1', '2', '30']);
    const commands: (() => Line)[] = [
      () => `SET ${key()} ${value()}`,
      () => `INCR ${key()}`,
      () => `RPUSH ${key()} ${value()}`,
      () => `ZADD ${key()} ${value()} ${value()}`,
      () => `SADD ${key()} ${value()}`,
      () => `MSET ${key()} ${value()} ${key()} ${value()}`,
      () => `MSETNX ${key()} ${value()} ${key()} ${value()}`,
      () => `MGET ${key()} ${key()} ${key()}`,
      () => `EXISTS ${key()} ${key()}`,
      () => `DEL ${key()} ${key()}`,
      () => `RENAME ${key()} ${key()}`,
      () => `RENAMENX ${key()} ${key()}`,
      () => `COPY ${key()} ${key()} REPLACE`,
      () => `LMOVE ${key()} ${key()} LEFT RIGHT`,
      () => `SMOVE ${key()} ${key()} ${value()}`,
      () => `SINTERCARD 2 ${key()} ${key()}`,
      () => `SUNIONSTORE ${key()} ${key()} ${key()}`,
      () => `ZUNIONSTORE ${key()} 2 ${key()} ${key()}`,
      () => `SORT ${key()} STORE ${key()}`,
      () => `LRANGE ${key()} 0 -1`,
      () => `LMPOP 3 ${key()} ${key()} ${key()} RIGHT COUNT 2`,
      () => `ZMPOP 3 ${key()} ${key()} ${key()} MIN`,
      () => [
        'EVAL',
        "return {redis.call('TYPE', KEYS[1]).ok, redis.call('DEL', KEYS[2])}",
        '2',
        key(),
        key(),
      ],
    ];
    const createStep = (): Line[] =>
      random.chance(0.8)
        ? [pick(commands)()]
        : ['MULTI', pick(commands)(), pick(commands)(), 'EXEC'];
    const shards = await start({ threads });
    const clients = [await shards.connect(0), await shards.connect(1)];
    for (let round = 0; round < 30; round++) {
      const lines = Array.from({ length: 12 }, createStep).flat();
      const [got, expected] = await Promise.all([
        clients[round % 2]!.query(...lines),
        ask(servers[4]!, ...lines),
      ]);
      const label = (reply: string, i: number): string => `${String(lines[i])} -> ${reply}`;
      expect(got.map(label)).toEqual(expected.map(label));
    }
    await expectNoRecords();
  });

  test('racing transfers keep their total, which readers always see', async () => {
    const shards = await start({ threads });
    const clients = await Promise.all([0, 1, 0, 1, 0, 1].map((index) => shards.connect(index)));
    await clients[0]!.query(`MSET ${A} 100 ${B} 100 ${C} 100 ${D} 100`);
    const totals = new Set<number>();
    let watchedCount = 0;
    const steps: ((client: TextClient) => Promise<unknown>)[] = [
      (client) => client.query('MULTI', `DECRBY ${A} 3`, `INCRBY ${D} 3`, 'EXEC'),
      (client) => client.query(['EVAL', SWAP, '2', D, B]),
      async (client) => {
        const [, b, c] = await client.query(`WATCH ${B} ${C}`, `GET ${B}`, `GET ${C}`);
        const set = `MSET ${B} ${Number(b) - 1} ${C} ${Number(c) + 1}`;
        if ((await client.query('MULTI', set, 'EXEC'))[2] === '[OK]') watchedCount++;
      },
      async (client) => {
        const [all = ''] = await client.query(`MGET ${A} ${B} ${C} ${D}`);
        totals.add(
          all
            .slice(1, -1)
            .split(' ')
            .reduce((sum, each) => sum + Number(each), 0),
        );
      },
    ];
    await Promise.all(
      clients.map(async (client, first) => {
        for (let i = first; i < first + 40; i++) await steps[i % steps.length]!(client);
      }),
    );
    expect([...totals]).toEqual([400]);
    expect(await clients[1]!.query(`MGET ${A} ${C}`)).toEqual([`[-80 ${100 + watchedCount}]`]);
    expect(shards.proxies[0]!.stats().transactions.conflictsTotal).toBeGreaterThan(0);
  });
});

describe('while transactions write to several keys', () => {
  const ROUNDS = 30;

  /** Sends the transaction `ROUNDS` times, and repeats `read` meanwhile. # is the number of the round. */
  async function race(prepare: readonly string[], write: readonly string[], read: string) {
    const shards = await start({});
    const [writer, reader] = [await shards.connect(0), await shards.connect(1)];
    await writer.query(...prepare);
    const [results, replies]: [string[], string[]] = [[], []];
    const progress = new EventEmitter();
    const reading = (async () => {
      while (results.length < ROUNDS) {
        replies.push(...(await reader.query(read)));
        progress.emit('reply');
      }
    })();
    for (let i = 1; i <= ROUNDS; i++) {
      // The reader catches up in between, and is at another step of its command each time.
      for (let count = 0; count < 2; count++) await once(progress, 'reply');
      for (let count = 0; count < i % 12; count++) await writer.query('PING');
      const lines = write.map((line) => line.replaceAll('#', `${i}`));
      results.push((await writer.query('MULTI', ...lines, 'EXEC')).at(-1)!);
    }
    await reading;
    return { results, replies };
  }

  test.each([
    [`BLPOP ${B} ${D} 1`, 'RPUSH', 'LLEN'],
    [`BZPOPMIN ${B} ${D} 1`, 'ZADD', 'ZCARD'],
    [`LMPOP 2 ${B} ${D} LEFT`, 'RPUSH', 'LLEN'],
  ])('%s takes from the second key only while the first is empty', async (pop, add, count) => {
    const SIZE = 5000;
    const all = Array.from({ length: SIZE }, (_, i) => `${i} ${i}`).join(' ');
    const { results, replies } = await race(
      [`${add} ${D} ${all}`],
      [`${add} ${B} ${add === 'ZADD' ? '# #' : '#'}`, `${count} ${D}`],
      pop,
    );
    // The second key has the same size when an element enters the first, and when it leaves.
    let size = add === 'ZADD' ? SIZE : 2 * SIZE;
    const sizes: number[] = [];
    for (const reply of replies) {
      if (reply.startsWith(`[${B} `)) sizes.push(size);
      else size--;
    }
    const expected = results.map((result) => Number(/(\d+)\]$/.exec(result)?.[1]));
    expect(sizes).toEqual(expected.slice(0, sizes.length));
    expect(sizes.length).toBeGreaterThan(0);
  });

  test.each([
    `XREAD STREAMS {${B}}s {${D}}s 0 0`,
    `XREADGROUP GROUP g c STREAMS {${B}}s {${D}}s > >`,
  ])('%s shows each of them in all streams or in none', async (read) => {
    const { replies } = await race(
      [B, D].map((key) => `XGROUP CREATE {${key}}s g 0 MKSTREAM`),
      [B, D].map((key) => `XADD {${key}}s #-0 field value`),
      read,
    );
    const found = replies.filter((reply) => reply.startsWith('[['));
    expect(found.filter((reply) => !/^\[\[\S+ (\S+)\] \[\S+ \1\]\]$/.test(reply))).toEqual([]);
    expect(found.length).toBeGreaterThan(0);
  });
});

describe.each([0, 1])('a read of a client that does not pipeline, on proxy %i', (proxy) => {
  test('is repeated if a key is written while a shard has not replied', async () => {
    const shards = await start({});
    const [reader, first] = [await shards.connect(proxy), await shards.connect(0)];
    const second = await shards.connect(1);
    await first.query(`MSET ${A} 0 ${D} 0`, `GET ${A}`);
    await second.query(`SET ${D} 0`);
    await expectNoRecords();
    expect(await reader.query(`MGET ${A} ${D}`)).toEqual(['[0 0]']);
    await ask(servers[0]!, 'CONFIG RESETSTAT');
    const thaw = freeze(servers[3]!);
    onTestFinished(thaw);
    const read = reader.query(`MGET ${A} ${D}`);
    await expect.poll(() => ask(servers[0]!, 'INFO commandstats').then(String)).toMatch('_mget:');
    const written = second.query(`SET ${D} 1`);
    await first.query(`SET ${A} 1`);
    thaw();
    expect(await Promise.all([read, written])).toEqual([['[1 1]'], ['OK']]);
  });

  test('gets large and missing values in the order of its keys', async () => {
    const shards = await start({});
    const [reader, writer] = [await shards.connect(proxy), await shards.connect(proxy)];
    const [a, d] = ['a'.repeat(300_000), 'd'.repeat(200_000)];
    for (const line of [`SET ${A} ${a}`, `SET ${C} c`, `SET ${D} ${d}`, `RPUSH ${B} list`])
      await Promise.all([writer.query(line), ask(servers[4]!, line)]);
    for (const name of ['MGET', 'EXISTS']) {
      const line = `${name} ${D} ${A} missing ${B} ${C} ${D}`;
      expect(await reader.query(line)).toEqual(await ask(servers[4]!, line));
    }
  });
});

const GROUP_ON_A = [`XADD ${A} 1-1 f v`, `XGROUP CREATE ${A} g 0`];
const GROUP_ON_D = [`XADD ${D} 1-1 f v`, `XGROUP CREATE ${D} g 0`];
const readGroup = (ids: string): string[] => [
  `XREADGROUP GROUP g c ${ids.replace('STREAMS', `STREAMS ${A} ${D}`)}`,
  `XPENDING ${A} g`,
];

test.each<[string, Line[]]>([
  ['a missing group', [...GROUP_ON_A, `XADD ${D} 1-1 f v`, ...readGroup('STREAMS > >')]],
  [
    'a missing stream',
    [...GROUP_ON_A, ...readGroup('BLOCK 0 STREAMS > >'), ...readGroup('STREAMS 0 0')],
  ],
  ['a stream of the wrong type', [...GROUP_ON_A, `SET ${D} 1`, ...readGroup('STREAMS > >')]],
  [
    'an invalid ID',
    [
      ...GROUP_ON_A,
      ...GROUP_ON_D,
      ...['x', '$', '-', '9'.repeat(20), '0'].flatMap((id) => readGroup(`STREAMS > ${id}`)),
    ],
  ],
  ['an MSET without its last value', [`WATCH ${B}`, 'MULTI', `MSET ${A} 1 {${A}}x`, 'EXEC']],
  ['a second such MSET', ['MULTI', `MSET ${A} 1`, `MSET ${D} 1 {${D}}x`, 'EXEC', `MGET ${A} ${D}`]],
  [
    'a source that cannot be a hash tag',
    ['a}b', 'q:{}', ''].flatMap((key) => [
      ['RPUSH', key, '1', '2'],
      ['BLMOVE', key, A, 'LEFT', 'LEFT', '1'],
      ['BRPOPLPUSH', key, D, '1'],
    ]),
  ],
])('%s gets the replies of a plain server', async (_, lines) => {
  const client = await (await start({})).connect();
  expect(await client.query(...lines)).toEqual(await ask(servers[4]!, ...lines));
});

test('a full server rejects a command as a whole, but not one that frees memory', async () => {
  const client = await (await start({})).connect();
  await client.query(`MSET ${A} 1 ${D} 1`, `GET ${D}`);
  await ask(servers[3]!, 'CONFIG SET maxmemory 1');
  expect(await client.query(`MSET ${A} 2 ${D} 2`, `MGET ${A} ${D}`, `DEL ${A} ${D}`)).toEqual([
    expect.stringMatching(/^OOM/),
    '[1 1]',
    '2',
  ]);
  const call = (name: string): Line => ['EVAL', `return redis.call('${name}', KEYS[2])`, '2', A, D];
  expect(await client.query(call('DEL'), call('INCR'))).toEqual([
    '0',
    expect.stringMatching(/^OOM/),
  ]);
  expect(await ask(servers[3]!, 'CONFIG GET maxmemory')).toEqual(['[maxmemory 1]']);
});

test("MONITOR shows a script's commands, but not how it borrows a key", async () => {
  const shards = await start(
    {},
    TWO_EACH.map(([range, , server]): SlotAssignment => [range, 0, server]),
  );
  const [monitor, client] = [await shards.connect(), await shards.connect()];
  await monitor.query('MONITOR');
  await client.query(`SET ${A} 1`, `RENAME ${A} ${D}`);
  await client.query(['EVAL', "return redis.call('COPY', KEYS[1], KEYS[2])", '2', D, A]);
  await expect
    .poll(() => monitor.client.receivedBytes.toString().match(/(?<= lua\] )"\w+"/g))
    .toEqual(['"COPY"']);
});

test('a borrowed key keeps its expiry time', async () => {
  const client = await (await start({})).connect();
  const script = (body: string): Line => ['EVAL', `return redis.call(${body})`, '2', A, D];
  await client.query(
    `SET ${A} 1 PXAT 4000000000000`,
    `RENAME ${A} ${D}`,
    script("'INCR', KEYS[2]"),
  );
  const set = script("'PEXPIREAT', KEYS[2], '4000000000123'");
  const read = `PEXPIRETIME ${D}`;
  expect(await client.query(read, set, read)).toEqual(['4000000000000', '1', '4000000000123']);
  expect(await client.query(script("'PERSIST', KEYS[2]"), read)).toEqual(['1', '-1']);
});

test('WATCH across shards can be repeated after it has lost a connection', async () => {
  const client = await (await start({})).connect();
  await client.query(`WATCH ${A} ${D}`);
  await ask(servers[0]!, 'CLIENT KILL TYPE normal');
  await expect.poll(() => client.query(`EXISTS ${B}`, `SET {${A}}x 1`)).toEqual(['0', 'OK']);
  const replies = await client.query(`WATCH ${A} ${D}`, 'MULTI', `SET ${D} 1`, 'EXEC');
  expect(replies).toEqual(['OK', 'OK', 'QUEUED', '(nil)']);
});

test.each([
  ['all shards', [0, 1, 2, 3]],
  ['a shard of another proxy', [3]],
])('WATCH of many slots on %s is one command per server', async (_, indexes) => {
  const shards = await start({});
  const [client, other] = [await shards.connect(), await shards.connect()];
  const keys = indexes.flatMap((index) => keysIn(TWO_EACH[index]![0], 20));
  const watch = ['WATCH', ...keys];
  await ask(servers[3]!, 'CONFIG RESETSTAT');
  await client.query(watch);
  expect(String(await ask(servers[3]!, 'INFO commandstats'))).toContain('cmdstat_watch:calls=1,');
  expect((await client.query('MULTI', `SET ${D} 1`, 'EXEC')).at(-1)).toBe('[OK]');
  await client.query(watch);
  await other.query(`SET ${keys.at(-1)} 1`);
  expect((await client.query('MULTI', `SET ${D} 2`, 'EXEC')).at(-1)).toBe('(nil)');
});

test('a tracking client is told about the keys that its script has read', async () => {
  const shards = await start({});
  const [client, other] = [await shards.connect(), await shards.connect()];
  const read = "return {redis.call('GET', KEYS[1]), redis.call('GET', KEYS[2])}";
  await client.query('HELLO 3', 'CLIENT TRACKING ON', `MSET ${A} 1 ${D} 2`);
  expect(await client.query(['EVAL', read, '2', A, D])).toEqual(['[1 2]']);
  for (const key of [A, D]) {
    await other.query(`SET ${key} 3`);
    expect(await client.client.reply()).toMatchObject({
      type: 'push',
      items: [{}, { items: [{ value: Buffer.from(key) }] }],
    });
  }
});

test('a tracking client keeps nothing of a script across shards that reads undeclared keys', async () => {
  const client = await (await start({})).connect();
  await client.query('HELLO 3', 'CLIENT TRACKING ON');
  await client.client.send(
    encodeCommand(['EVAL', "return redis.call('GET', ARGV[1])", 2, A, D, `{${A}}x`]),
  );
  while ((await client.client.reply()).type === 'push');
  expect(await client.client.reply()).toMatchObject({
    type: 'push',
    items: [{}, { type: 'null' }],
  });
});

test("a script waits for a proxy's first metadata, and its keys count as hot on their shards", async () => {
  const shards = await start({ metadataWaitMs: 60_000 }, []);
  const client = await shards.connect();
  const script = ['EVAL', "return redis.call('INCR', KEYS[2])", '2', C, D];
  const reply = client.query(script);
  await (await shards.connect()).query('PING');
  await shards.sendMetadata(TWO_EACH, REPLICATED);
  expect(await reply).toEqual(['1']);
  for (let i = 0; i < 10; i++) await client.query(script);
  const report = JSON.stringify(await shards.proxies[1]!.keyStats());
  expect([C, D].filter((key) => report.includes(`"${key}"`))).toEqual([C, D]);
});

test('values above the limit are not copied, and stay where they are', async () => {
  const shards = await start({ borrowedBytesMax: 1000 });
  const client = await shards.connect();
  const large = Array.from({ length: 2000 }, (_, i) => (i * 7919) % 10_007).join('');
  await client.query(`SET ${A} ${large}`);
  expect(await client.query(`RENAME ${A} ${D}`, `EXISTS ${A}`, `EXISTS ${D}`)).toEqual([
    expect.stringMatching(/^CROSSSLOT .*\{tag\}/),
    '1',
    '0',
  ]);
});

test('a move does not copy its destination because another command reads it', async () => {
  const client = await (await start({})).connect();
  const elements = Array.from({ length: 2000 }, (_, i) => `${(i * 7919) % 10_007}`);
  await client.query(`RPUSH ${A} 1 2 3`, ['RPUSH', D, ...elements]);
  const move = `LMOVE ${A} ${D} LEFT RIGHT`;
  const replies = await client.query(move, 'MULTI', `LLEN ${A}`, `LLEN ${D}`, 'EXEC', move);
  expect(replies.slice(-2)).toEqual(['[2 2001]', '2']);
  const [info = ''] = await client.query('INFO everything');
  expect(Number(/borrowed_bytes:(\d+)/.exec(info)?.[1])).toBeLessThan(100);
});

test('a range of a value above the limit is stored on another shard', async () => {
  const shards = await start({ borrowedBytesMax: 1000 });
  const client = await shards.connect();
  await client.query(`ZADD ${A} ${Array.from({ length: 2000 }, (_, i) => `${i} m${i}`).join(' ')}`);
  expect(await client.query(`ZRANGESTORE ${D} ${A} 1 2`, `ZRANGE ${D} 0 -1`)).toEqual([
    '2',
    '[m1 m2]',
  ]);
});

test('SORT finds weights and values on every shard, in several batches', async () => {
  const numbers = Array.from({ length: 1200 }, (_, i) => i);
  const weights = numbers.flatMap((i) => (i % 100 === 1 ? [] : `w${i} ${(i * 7919) % 10_007}`));
  const lines = [
    `RPUSH ${A} ${numbers.join(' ')}`,
    `MSET ${weights.join(' ')}`,
    'RPUSH w1 wrong type',
    `SORT ${A} BY w* GET # GET w*`,
    `SORT ${A} BY w* DESC LIMIT 0 5 GET w* STORE ${D}`,
    `LRANGE ${D} 0 -1`,
  ];
  const client = await (await start({})).connect();
  expect(await client.query(...lines)).toEqual(await ask(servers[4]!, ...lines));
});

describe('while a shard does not answer a transaction', () => {
  /** The first proxy only coordinates. */
  const ON_SECOND = TWO_EACH.map(([range, , server]): SlotAssignment => [range, 1, server]);

  async function interrupt(
    options: ProxyServerOptions = {},
  ): Promise<{ shards: Shards; thaw: () => void }> {
    const shards = await start(options, ON_SECOND);
    const client = await shards.connect(0);
    await client.query(`MSET ${A} 0 ${D} 0`, `MGET ${A} ${D}`);
    await expectNoRecords();
    const thaw = freeze(servers[3]!);
    onTestFinished(thaw);
    client.query('MULTI', `INCR ${A}`, `INCR ${D}`, 'EXEC').catch(() => undefined);
    await expect.poll(() => listRecords(servers[0]!)).not.toBe('[]');
    return { shards, thaw };
  }

  test('only its keys wait, and the shards finish it without the coordinator', async () => {
    const { shards, thaw } = await interrupt();
    shards.proxies[0]!.destroy();
    const [waiting, other] = [await shards.connect(1), await shards.connect(1)];
    const read = waiting.query(`GET ${A}`);
    const listStuck = () => shards.proxies[1]!.stats().transactions.stuck;
    await expect.poll(listStuck, { timeout: 10_000 }).toMatchObject([{ keyCount: 1 }]);
    expect(await other.query(`SET {${A}}other 1`)).toEqual(['OK']);
    thaw();
    expect(await read).toEqual(['1']);
    expect(await other.query(`GET ${D}`)).toEqual(['1']);
    await expectNoRecords();
    expect(listStuck()).toEqual([]);
  });

  test('a script with undeclared keys waits, but no other client of its proxy', async () => {
    const { shards, thaw } = await interrupt();
    const script = "return redis.call('GET', ARGV[1] .. '')";
    const read = (await shards.connect(0)).query(['EVAL', script, '1', `{${A}}x`, A]);
    const listStuck = () => shards.proxies[1]!.stats().transactions.stuck;
    await expect.poll(listStuck, { timeout: 10_000 }).not.toEqual([]);
    // Some of them share the script's connection to the other proxy.
    for (let i = 0; i < 8; i++)
      expect(await (await shards.connect(0)).query(`SET ${NEXT_TO_A} 1`)).toEqual(['OK']);
    thaw();
    expect(await read).toEqual(['1']);
  });

  test('every proxy names the lock once the hold time has passed', async () => {
    const { shards } = await interrupt({ failureTimeoutMs: 500 });
    const read = async (proxy: number) => (await shards.connect(proxy)).query(`GET ${A}`);
    const locked = [expect.stringMatching(/^CLUSTERDOWN a key is locked/)];
    expect(await Promise.all([read(0), read(1)])).toEqual([locked, locked]);
  });

  test('the other shards name only that one as the cause', async () => {
    const shards = await start({}, ON_SECOND);
    const client = await shards.connect(0);
    await client.query(`MSET ${A} 0 ${B} 0 ${D} 0`, `MGET ${A} ${B} ${D}`);
    await expectNoRecords();
    const thaw = freeze(servers[3]!);
    onTestFinished(thaw);
    const reply = client.query(`MSET ${A} 1 ${B} 1 ${D} 1`);
    const named = new Set<number>();
    const countStuck = (): number => {
      const { stuck } = shards.proxies[1]!.stats().transactions;
      for (const { awaitedSlot } of stuck) named.add(awaitedSlot);
      return stuck.length;
    };
    await expect.poll(countStuck, { timeout: 10_000, interval: 10 }).toBe(2);
    expect([...named]).toEqual([stringKeySlot(D)]);
    thaw();
    expect(await reply).toEqual(['OK']);
    await expectNoRecords();
  });

  test('a restarted proxy locks its keys again, and shows all of it or nothing', async () => {
    const { shards, thaw } = await interrupt();
    for (const proxy of shards.proxies) proxy.destroy();
    thaw();
    const client = await (await start({}, ON_SECOND)).connect(1);
    expect([
      ['0', '0'],
      ['1', '1'],
    ]).toContainEqual(await client.query(`GET ${A}`, `GET ${D}`));
    await expectNoRecords();
  });
});

describe('behind a lock', () => {
  /** Keeps the keys locked, by a transaction whose last shard is frozen. */
  async function lock(shards: Shards, ...keys: string[]): Promise<() => void> {
    const client = await shards.connect(0);
    await client.query(`MSET ${B} 0 ${D} 0`);
    await expectNoRecords();
    const thaw = freeze(servers[3]!);
    onTestFinished(thaw);
    client
      .query('MULTI', ...[...keys, D].map((key) => `SET ${key} 1`), 'EXEC')
      .catch(() => undefined);
    await expect.poll(() => listRecords(servers[0]!)).not.toBe('[]');
    return thaw;
  }

  test.each([
    [0, `SET ${A} old`, C],
    [0, `MSET ${A} old ${C} old`, C],
    [1, `MSET ${A} old ${C} old`, C],
    [1, `MSET ${A} old ${NEXT_TO_A} old`, NEXT_TO_A],
    [1, `RENAME ${A} ${C}`, C],
  ])(
    'a write that times out on proxy %i does not overwrite a later one: %s',
    async (index, line, other) => {
      const shards = await start({});
      const thaw = await lock(shards, A);
      const [first, second] = [await shards.connect(index), await shards.connect(0)];
      await first.client.send(encodeCommand(line.split(' ')));
      await first.client.timeOut(500);
      first.client.end();
      expect(await second.query(`SET ${other} new`)).toEqual(['OK']);
      thaw();
      expect(await readReplies(first.client, 1)).toEqual([
        expect.stringContaining('was not executed'),
      ]);
      expect(await second.query(`MGET ${A} ${other}`)).toEqual(['[1 new]']);
    },
  );

  test('a write to several slots of a shard outlasts a long wait', async () => {
    const shards = await start({});
    const thaw = await lock(shards, A);
    const client = await shards.connect(1);
    const script = "redis.call('SET', KEYS[2], 'x') return redis.call('INCR', KEYS[1])";
    const lines = [
      ['EVAL', script, '2', A, NEXT_TO_A],
      ['MULTI'],
      ['INCR', A],
      ['GET', NEXT_TO_A],
      ['EXEC'],
    ];
    await client.client.send(Buffer.concat(lines.map((line) => encodeCommand(line))));
    await client.client.timeOut(500);
    thaw();
    expect((await readReplies(client.client, 5))[0]).toBe('2');
    expect(await client.query(`MGET ${A} ${NEXT_TO_A}`)).toEqual(['[3 x]']);
    await expectNoRecords();
  });
});

test('SORT with patterns reads and stores at one instant', async () => {
  const shards = await start({});
  const [writer, sorter] = [await shards.connect(0), await shards.connect(1)];
  const state = { isDone: false };
  /** Replaces the only element, and with it the keys that the patterns refer to. */
  const replace = (n: number): Promise<string[]> =>
    writer.query(
      'MULTI',
      `DEL list w${(n + 2) % 3} h${(n + 2) % 3}`,
      `RPUSH list ${n % 3}`,
      `SET w${n % 3} ${n}`,
      `HSET h${n % 3} f ${n}`,
      'EXEC',
    );
  await replace(0);
  const writing = (async () => {
    for (let n = 1; !state.isDone; n++) {
      await replace(n);
      for (let i = 0; i < 3; i++) await writer.query(`EXISTS ${A} ${D}`);
    }
  })();
  const line = 'SORT list BY w* GET w* GET h*->f';
  const seen: string[] = [];
  for (let i = 0; i < 40; i++)
    seen.push(...(await sorter.query(line, `${line} STORE out`, 'LRANGE out 0 -1')));
  state.isDone = true;
  await writing;
  expect(seen.filter((reply) => !/^(?:\[(\d+) \1\]|2)$/.test(reply))).toEqual([]);
});

test('COPY to another database takes effect at one instant', async () => {
  const shards = await start({});
  const [copier, writer, reader] = [
    await shards.connect(0),
    await shards.connect(1),
    await shards.connect(1),
  ];
  await reader.query('SELECT 1');
  for (const key of [A, B, C, D]) {
    await writer.query(`SET ${key} 0 EX 1000`);
    for (let round = 1; round <= 40; round++) {
      const copied = copier.query(`COPY ${key} ${key} DB 1 REPLACE`);
      for (let i = 0; i < round % 4; i++) await writer.query('PING');
      await writer.query(`SET ${key} ${round} KEEPTTL`);
      const [seen] = await reader.query(`GET ${key}`);
      expect(await copied).toEqual(['1']);
      // If the reader has missed the copy, then that came after the write.
      expect([seen, `${round}`]).toContain((await reader.query(`GET ${key}`))[0]);
      await reader.query(`DEL ${key}`);
    }
    expect(await copier.query(`COPY ${key} to DB 1 REPLACE`)).toEqual(['1']);
    expect(await reader.query('PEXPIRETIME to')).toEqual(await writer.query(`PEXPIRETIME ${key}`));
  }
  expect(
    await reader.query(`COPY to ${A} DB 0`, `COPY none ${A} DB 0 REPLACE`, 'COPY to new DB 0'),
  ).toEqual(['0', '0', '1']);
  await expectNoRecords();
});

test.each(['FLUSHDB', 'FLUSHALL'])(
  'with async, a %s that one shard rejects says that it has run in part',
  async (line) => {
    const shards = await start({}, []);
    await shards.sendMetadata(TWO_EACH);
    const client = await shards.connect(0);
    await ask(servers[3]!, 'CONFIG SET min-replicas-to-write 1');
    onTestFinished(async () => void (await ask(servers[3]!, 'CONFIG SET min-replicas-to-write 0')));
    expect(await client.query(line)).toEqual([
      expect.stringMatching(
        /ERR the flush may have been executed in part, so repeat it: NOREPLICAS/,
      ),
    ]);
  },
);

test('no command starves or times out on keys that are locked again and again', async () => {
  // Commands may wait for 2 s, which this load outlasts.
  const shards = await start({ failureTimeoutMs: 500 });
  const lines: Line[] = [
    `MSET ${A} 1 ${C} 1`,
    `MSET ${C} 1 ${D} 1`,
    `MSET ${D} 1 ${A} 1`,
    `MSETNX ${D} 1 ${A} 1`,
    ['EVAL', SWAP, '2', A, D],
    `MGET ${A} ${C} ${D}`,
    `GET ${A}`,
  ];
  await (await shards.connect()).query(`MSET ${A} 1 ${C} 1 ${D} 1`);
  const replies = new Set<string>();
  const untilMs = performance.now() + 2500;
  const counts = await Promise.all(
    lines.map(async (line) => {
      const client = await shards.connect();
      let count = 0;
      for (; performance.now() < untilMs; count++) replies.add((await client.query(line)).join());
      return count;
    }),
  );
  expect(replies).toEqual(new Set(['OK', '0', '[1 1]', '[1 1 1]', '1']));
  expect(Math.min(...counts)).toBeGreaterThan(Math.max(...counts.slice(0, 3)) / 10);
});

test("a plain INFO shows its client's write across shards, also after a flush", async () => {
  const client = await (await start()).connect();
  await client.query('FLUSHALL', `SET ${A} 1`, `SET ${B} 1`, `SET ${C} 1`);
  expect((await client.query('INFO'))[0]).toContain('db0:keys=3,');
  await client.query(`DEL ${A} ${C}`);
  expect((await client.query('INFO'))[0]).toContain('db0:keys=1,');
});
