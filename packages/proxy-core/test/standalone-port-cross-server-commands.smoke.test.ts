// Commands that move data between keys on different servers, compared with a single Redis server.
import { RawClient } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { replyToString, replyToStrings } from './standalone-fixture.ts';
import { TextClient, keysIn, type Shards, TWO_EACH } from './shards.ts';
import { useComparison } from './use-comparison.ts';
import { freeze } from './use-replicated.ts';

const [[a = ''] = [], [b = ''] = [], [c = ''] = [], [d = ''] = []] = TWO_EACH.map(([range]) =>
  keysIn(range, 1),
);

let shards: Shards;
let client: TextClient;
let direct: TextClient;
useComparison({}, (current) => ({ shards, client, direct } = current));

const all = [a, b, c, d];
const SETS = [`SADD ${a} 1 2 3`, `SADD ${c} 3`] as const;

test.each([
  ['LMOVE', [`RPUSH ${a} 1 2 3`, `LMOVE ${a} ${c} LEFT RIGHT`, `LMOVE ${a} ${c} RIGHT LEFT`]],
  ['RPOPLPUSH', [`RPUSH ${c} 1 2 3`, `RPOPLPUSH ${c} ${a}`, `RPOPLPUSH ${b} ${a}`]],
  ['blocking moves', [`RPUSH ${b} 1 2`, `BLMOVE ${b} ${d} LEFT LEFT 1`, `BRPOPLPUSH ${b} ${d} 0`]],
  ['timeouts', [`BLMOVE ${b} ${d} LEFT LEFT 0.05`, `BRPOPLPUSH ${a} ${c} x`]],
  [
    'a destination that is not a list',
    [`RPUSH ${a} 1 2`, `SET ${c} x`, `LMOVE ${a} ${c} LEFT LEFT`],
  ],
  [
    'a source that is not a list',
    [`SET ${a} x`, `LMOVE ${a} ${c} LEFT LEFT`, `LMOVE ${b} ${c} UP LEFT`],
  ],
  ['SMOVE', [`SADD ${a} 1 2`, `SMOVE ${a} ${c} 1`, `SMOVE ${a} ${c} 7`, `SMOVE ${b} ${c} 1`]],
  ['a destination that is not a set', [`SADD ${a} 1`, `SET ${c} x`, `SMOVE ${a} ${c} 7`]],
  ['RENAME', [`HSET ${a} f v`, `EXPIRE ${a} 100`, `SET ${c} old`, `RENAME ${a} ${c}`, `TTL ${c}`]],
  ['RENAMENX', [`SET ${a} 1`, `SET ${c} 2`, `RENAMENX ${a} ${c}`, `RENAMENX ${a} ${d}`]],
  ['a missing source key', [`RENAME ${a} ${c}`, `RENAMENX ${a} ${c}`, `COPY ${a} ${c}`]],
  [
    'COPY',
    [`SET ${a} 1`, `COPY ${a} ${c}`, `APPEND ${a} 2`, `COPY ${a} ${c}`, `COPY ${a} ${c} REPLACE`],
  ],
  ['SINTER', [...SETS, `SINTER ${a} ${c}`, `SINTER ${b} ${d}`, `SINTERCARD 2 ${a} ${c} LIMIT 1`]],
  ['SUNION', [...SETS, `SUNION ${a} ${c}`, `SDIFF ${c} ${a}`, `SUNION ${b} ${d}`]],
  [
    'SUNIONSTORE',
    [...SETS, `SET ${d} old`, `SUNIONSTORE ${d} ${a} ${c}`, `SUNIONSTORE ${a} ${b} ${b}1`],
  ],
  ['SDIFFSTORE', [...SETS, `SDIFFSTORE ${b} ${a} ${c}`, `SINTERSTORE ${c} ${c} ${a}`]],
  [
    'a key that is not a set',
    [...SETS, `SET ${b} x`, `SUNION ${a} ${b}`, `SINTERSTORE ${d} ${b} ${c}`],
  ],
  [
    'ZUNIONSTORE',
    [
      `ZADD ${a} 1 x 2 y`,
      `ZADD ${c} 3 y 4 z`,
      `ZUNIONSTORE ${b} 2 ${a} ${c} WEIGHTS 2 3 AGGREGATE MAX`,
      `ZRANGE ${b} 0 -1 WITHSCORES`,
      `ZINTER 2 ${a} ${c} WITHSCORES`,
      `ZDIFFSTORE ${d} 2 ${c} ${a}`,
      `ZRANGESTORE ${a} ${c} 0 0`,
      `ZRANGE ${a} 0 -1 WITHSCORES`,
    ],
  ],
  [
    'PFMERGE',
    [`PFADD ${a} 1 2`, `PFADD ${c} 2 3`, `PFCOUNT ${a} ${c} ${b}`, `PFMERGE ${d} ${a} ${c}`],
  ],
  ['BITOP', [`SET ${a} abc`, `SET ${c} ABCD`, `BITOP XOR ${b} ${a} ${c}`, `BITOP NOT ${d} ${c}`]],
  ['LCS', [`SET ${a} ohmytext`, `SET ${c} mynewtext`, `LCS ${a} ${c}`, `LCS ${a} ${c} LEN`]],
  [
    'GEOSEARCHSTORE',
    [`GEOADD ${a} 13 38 x 15 37 y`, `GEOSEARCHSTORE ${c} ${a} FROMMEMBER x BYRADIUS 90 km ASC`],
  ],
  [
    'GEORADIUS … STORE',
    [
      `GEOADD ${a} 13 38 x 15 37 y`,
      `GEORADIUS ${a} 13 38 90 km STORE ${c}`,
      `GEORADIUS ${a} 13 38 300 km STORE ${b} STOREDIST ${d}`,
      `GEORADIUS ${a} 13 38 300 km STOREDIST ${d} STORE ${c}`,
      `GEORADIUSBYMEMBER ${a} y 1 km STOREDIST ${c}`,
      ...[b, c, d].map((key) => `ZRANGE ${key} 0 -1 WITHSCORES`),
    ],
  ],
  ['MSETNX', [`MSETNX ${a} 1 ${c} 2 ${a} 3`, `MSETNX ${b} 1 ${c} 4 ${d} 5`, `MSETNX ${b} 1 ${d}`]],
])('replies like a single Redis server: %s', async (_, lines) => {
  const inspection = [
    ...all.map((key) => `TYPE ${key}`),
    ...all.map((key) => `LRANGE ${key} 0 -1`),
    ...all.map((key) => `SMEMBERS ${key}`),
    ...all.map((key) => `GET ${key}`),
    'DBSIZE',
  ];
  for (const line of [...lines, ...inspection]) {
    expect(`${line} ${JSON.stringify(await client.query(line))}`).toBe(
      `${line} ${JSON.stringify(await direct.query(line))}`,
    );
  }
});

test('replies to reads in RESP3 like a single Redis server', async () => {
  const setUp = [`ZADD ${a} 0.1 x inf y`, `ZADD ${c} 2 x`, `SADD ${b} 1 2`, `SADD ${d} 2`];
  for (const one of [client, direct]) await one.query('HELLO 3', ...setUp);
  for (const line of [`ZUNION 2 ${a} ${c} WITHSCORES`, `SINTER ${b} ${d}`, `SINTER ${a} ${d}`]) {
    const args = line.split(' ');
    expect(await client.client.command(...args)).toEqual(await direct.client.command(...args));
  }
});

test.for([0, 1])(
  'reads through proxy %i where the largest input is, at maxmemory',
  async (index) => {
    const reader = await shards.connect(index);
    const members = Array.from({ length: 20_000 }, (_, i) => `member:${i}`);
    await client.query(`SADD ${a} member:7 other`, ['SADD', c, ...members]);
    await using server = await RawClient.connect(shards.redis[2]!.address);
    const home = new TextClient(server);
    await home.query('CONFIG RESETSTAT', 'CONFIG SET maxmemory 1');
    const replies = await reader.query(`SINTER ${a} ${c}`);
    const [, stats, size] = await home.query(
      'CONFIG SET maxmemory 0',
      'INFO commandstats',
      'DBSIZE',
    );
    expect(replies).toEqual(['[member:7]']);
    expect(stats).toContain('cmdstat_sinter:');
    expect(stats).not.toContain('cmdstat_dump:');
    expect(size).toBe('1');
  },
);

test('returns a large result, even if the server is full', async () => {
  const members = Array.from({ length: 5000 }, (_, i) => `${i}`.padEnd(1000));
  await client.query(`SADD ${a} other`, ['SADD', c, ...members]);
  await using server = await RawClient.connect(shards.redis[2]!.address);
  const home = new TextClient(server);
  for (const maxmemory of [0, 1]) {
    await home.query(`CONFIG SET maxmemory ${maxmemory}`);
    const union = await client.client.command('SUNION', a, c);
    await home.query('CONFIG SET maxmemory 0');
    expect(replyToStrings(union)).toHaveLength(5001);
  }
});

test('pops only from a key that exists, without waiting for the servers of later keys', async () => {
  await client.query(`RPUSH ${c} x`);
  await using server = await RawClient.connect(shards.redis[0]!.address);
  await server.command('CONFIG', 'RESETSTAT');
  const thaw = freeze(shards.redis[1]!);
  expect(await client.query(`BRPOP ${a} ${d} ${c} ${b} 0`)).toEqual([`[${c} x]`]);
  thaw();
  expect(replyToString(await server.command('INFO', 'commandstats'))).not.toContain('cmdstat_rpop');
});

test('lets exactly one of several concurrent MSETNX calls on the same keys succeed', async () => {
  const callers = await Promise.all([0, 1, 0, 1].map((index) => shards.connect(index)));
  for (let round = 0; round < 50; round++) {
    const replies = await Promise.all(
      callers.map((caller, i) =>
        caller.query(`MSETNX ${all.map((key) => `${key}:${round} ${i}`).join(' ')}`),
      ),
    );
    const winner = replies.findIndex(([reply]) => reply === '1');
    expect(replies.flat().toSorted()).toEqual(['0', '0', '0', '1']);
    const keys = all.map((key) => `${key}:${round}`).join(' ');
    expect(await client.query(`MGET ${keys}`)).toEqual([`[${all.map(() => winner).join(' ')}]`]);
  }
});

test('gives each element to exactly one worker and leaves no temporary keys', async () => {
  const jobs = Array.from({ length: 200 }, (_, i) => `${i}`);
  await client.client.command('RPUSH', a, ...jobs);
  const workers = await Promise.all([0, 1, 0, 1].map((index) => shards.connect(index)));
  const taken = await Promise.all(
    workers.map(async (worker) => {
      const own: string[] = [];
      for (;;) {
        const reply = await worker.client.command('BLMOVE', a, c, 'LEFT', 'RIGHT', '0.2');
        if (reply.type === 'null') return own;
        own.push(replyToString(reply));
      }
    }),
  );
  const sorted = (list: readonly string[]): string[] =>
    list.toSorted((x, y) => Number(x) - Number(y));
  expect(sorted(taken.flat())).toEqual(jobs);
  expect(sorted(replyToStrings(await client.client.command('LRANGE', c, '0', '-1')))).toEqual(jobs);
  expect(replyToStrings(await client.client.command('KEYS', '*'))).toEqual([c]);
});

test('lets exactly one of several concurrent SMOVE calls move a member, and keeps it', async () => {
  const callers = await Promise.all([0, 1, 0, 1].map((index) => shards.connect(index)));
  for (let round = 0; round < 50; round++) {
    await client.query(`SADD ${a} ${round}`);
    const replies = await Promise.all(callers.map((one) => one.query(`SMOVE ${a} ${c} ${round}`)));
    expect(replies.flat().toSorted()).toEqual(['0', '0', '0', '1']);
  }
  expect(await client.query(`SCARD ${a}`, `SCARD ${c}`)).toEqual(['0', '50']);
});
