// All servers and proxies stop at once, and one AOF lacks its end.
import { globSync } from 'node:fs';
import { stat, truncate } from 'node:fs/promises';
import { describe, expect, test } from 'vitest';
import { A, B, C, D, type Line, REPLICATED, useFourShards } from './four-shards.ts';
import { type Shards, TWO_EACH } from './shards.ts';

const { servers, start, expectNoRecords } = useFourShards(['--appendonly', 'yes']);
const TRANSFER = `redis.call('DECR', KEYS[1]) return redis.call('INCR', ARGV[1])`;

async function measureAof(index: number): Promise<() => Promise<void>> {
  const [file = ''] = globSync(`${servers[index]!.dataDir}/**/*.incr.aof`);
  const { size } = await stat(file);
  return () => truncate(file, size);
}

async function losePower(shards: Shards, cuts: readonly (() => Promise<void>)[]): Promise<void> {
  for (const proxy of shards.proxies) proxy.destroy();
  await Promise.all(servers.slice(0, 4).map((server) => server.kill('SIGKILL')));
  for (const cut of cuts) await cut();
  await Promise.all(servers.slice(0, 4).map((server) => server.restart()));
}

async function startWithKeys(): Promise<Shards> {
  const shards = await start();
  await (
    await shards.connect(0)
  ).query(`MSET ${A} 100 ${B} 100 ${C} 100 ${D} 100`, `GET ${A}`, `GET ${D}`);
  return shards;
}

describe.each([[[0]], [[3]], [[0, 1]]])('if the shards %j lose their last writes', (lost) => {
  test('every transaction is atomic, and in its order', async () => {
    const shards = await startWithKeys();
    const client = await shards.connect(0);
    const cuts = await Promise.all(lost.map((index) => measureAof(index)));
    const lines: Line[][] = [
      ['MULTI', `DECRBY ${A} 10`, `INCRBY ${D} 10`, 'EXEC'],
      [`MSET ${A} 50 ${B} 140 ${C} 100`],
      [['EVAL', TRANSFER, '2', A, D, D]],
      [['EVAL', TRANSFER, '2', D, B, B]],
      [`RENAME ${D} {${A}}moved`],
    ];
    for (const each of lines) await client.query(...each);
    const read = `MGET ${A} ${B} ${C} ${D} {${A}}moved`;
    expect(await client.query(read)).toEqual(['[49 141 100 (nil) 110]']);
    await losePower(shards, cuts);
    const again = await start();
    expect(await (await again.connect(1)).query(read)).toEqual(['[49 141 100 (nil) 110]']);
    // A second restart repeats nothing.
    await losePower(again, []);
    expect(await (await (await start()).connect(0)).query(read)).toEqual([
      '[49 141 100 (nil) 110]',
    ]);
  });
});

test.each<[string, Line[]]>([
  [
    'a script',
    [
      [
        'EVAL',
        "redis.call('SADD', KEYS[2], redis.call('SPOP', KEYS[1]), redis.call('XADD', KEYS[3], '*', 'f', 1))",
        '3',
        `{${A}}free`,
        `{${D}}taken`,
        `{${A}}log`,
      ],
    ],
  ],
  [
    'a transaction',
    [
      'MULTI',
      `SPOP {${A}}free 3`,
      `SUNIONSTORE {${A}}all {${A}}free {${D}}taken`,
      `INCR ${D}`,
      'EXEC',
    ],
  ],
])('a home that repeats %s makes the same choices', async (_, lines) => {
  const shards = await startWithKeys();
  const client = await shards.connect(0);
  await client.query([
    'SADD',
    `{${A}}free`,
    ...Array.from({ length: 200 }, (_unused, i) => `${i}`),
  ]);
  const cut = await measureAof(0);
  await client.query(...lines);
  const reads = [`SORT {${A}}free`, `XRANGE {${A}}log - +`, `SORT {${D}}taken ALPHA`];
  const before = await client.query(...reads);
  await losePower(shards, [cut]);
  expect(await (await (await start()).connect(0)).query(...reads)).toEqual(before);
});

test('a restarted master waits for a shard that may have its parts, and says so', async () => {
  const shards = await startWithKeys();
  const cut = await measureAof(0);
  await (await shards.connect(0)).query('MULTI', `DECR ${A}`, `INCR ${D}`, 'EXEC');
  await losePower(shards, [cut]);
  const again = await start({}, []);
  await again.sendMetadata(TWO_EACH, { ...REPLICATED, to: [0] });
  const read = (await again.connect(0)).query(`GET ${A}`);
  await expect
    .poll(() => JSON.stringify(again.proxies[0]!.stats().transactions), { timeout: 10_000 })
    .toContain('it waits for the shard of slot 8192');
  await again.sendMetadata(TWO_EACH, REPLICATED);
  expect(await read).toEqual(['99']);
});

test('the records go once all disks have them', async () => {
  const client = await (await start()).connect(0);
  expect(await client.query(`MSET ${A} 1 ${D} 1`, `RENAME ${A} ${C}`)).toEqual(['OK', 'OK']);
  await expectNoRecords();
});
