import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { countKeys } from '@undermoon/admin/internal';

import {
  CLUSTER_CODEC,
  DEFAULT_CLUSTER_CONFIG,
  getKeyPlacement,
  parseClusterName,
  parseEpoch,
  parseNodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { stringKeySlot } from '@undermoon/slots';
import { findEngine, findRedis7, findRedis8, findValkey, startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';

import { ImportSession } from '../src/import/import-session.ts';
import type { ImportTarget } from '../src/import/import-target.ts';
import { parseImportSource } from '../src/import/import-source.ts';
import { checkSource, checkTargets } from '../src/import/preflight.ts';
import { compareKeys, type VerifyImportReport } from '../src/import/verify-import.ts';

const ENGINES = { redis7: findRedis7(), redis8: findRedis8(), valkey: findValkey() };
const FUTURE = 4_000_000_000_000;
const MEMBERS = ['', 'a', 5, -100, 4000, -30_000, 8e6, -2e9, 9e15, 'b'.repeat(64)];
const FILL = `
redis.call('SET', 'text', 'value', 'PXAT', '${FUTURE}')
for _, item in ipairs(ARGV) do
  redis.call('SADD', 'set', item)
  redis.call('RPUSH', 'list', item)
  redis.call('HSET', 'hash', item, item)
  redis.call('ZADD', 'zset', #item + 0.1, item)
end
for i = 1, 300 do redis.call('XADD', 'stream', i .. '-1', 'field', i) end
for i = 1, 1000 do redis.call('HSET', 'table', i, i) end
for i = 1, 300 do redis.call('XADD', 'large', i .. '-1', 'field', string.rep('v', 8000)) end
redis.call('XGROUP', 'CREATE', 'stream', 'group', '0')
redis.call('XREADGROUP', 'GROUP', 'group', 'consumer', 'COUNT', 70, 'STREAMS', 'stream', '>')`;

interface Server {
  readonly address: string;
  readonly client: Redis;
}

async function startServer(engine = findEngine().path, ...args: string[]): Promise<Server> {
  const server = await startRedis({ engine, args: ['--repl-diskless-sync-delay', '0', ...args] });
  const client = new Redis({ host: server.host, port: server.port });
  onTestFinished(async () => {
    client.disconnect();
    await server[Symbol.asyncDispose]();
  });
  return { address: server.address, client };
}

/** Divides the slots evenly. */
async function createTarget(...servers: readonly Server[]): Promise<ImportTarget> {
  const size = 16_384 / servers.length;
  const nodes = servers.map((server, i): NodeMeta => {
    const address = parseNodeAddress(server.address)!;
    const slots = [{ ranges: [[i * size, (i + 1) * size - 1]], tag: { kind: 'none' } }] as const;
    return { address, proxyAddress: address, slots, role: 'master', peers: [] };
  });
  const target = {
    name: parseClusterName('demo')!,
    nodes,
    access: { credentials: null, tls: null },
    placement: getKeyPlacement({}),
    masters: () => Promise.resolve(nodes),
  };
  await checkTargets(target);
  return target;
}

async function importAll(
  url: string,
  target: ImportTarget,
  whenReady?: () => Promise<unknown>,
): Promise<void> {
  const source = parseImportSource(url);
  const servers = await source.servers();
  await Promise.all(servers.map((server) => checkSource(server, true)));
  const session = new ImportSession(source, servers, target);
  try {
    await session.ready();
    await whenReady?.();
    await session.cutOver();
    expect((await compare(url, target)).differences).toEqual([]);
  } finally {
    await session.stop();
  }
}

async function compare(url: string, target: ImportTarget): Promise<VerifyImportReport> {
  const servers = await parseImportSource(url).servers();
  return compareKeys(servers, target, new AbortController().signal);
}

async function readAll({ client }: Server): Promise<unknown> {
  return [
    await client.pexpiretime('text'),
    (await client.smembers('set')).toSorted(),
    await client.lrange('list', 0, -1),
    await client.hgetall('hash'),
    await client.hgetall('table'),
    await client.zrangebyscore('zset', '-inf', '+inf'),
    await client.xrange('stream', '-', '+'),
    await client.xpending('stream', 'group'),
    await client.xlen('large'),
  ];
}

describe.skipIf(Object.values(ENGINES).includes(null))('another product', () => {
  it.each([
    ['redis8', 'valkey', true],
    ['valkey', 'redis8', true],
    ['redis8', 'redis7', false],
    ['valkey', 'redis7', false],
    ['redis7', 'valkey', false],
  ] as const)('imports every type from %s into %s', async (from, to, hasFieldExpiry) => {
    const [source, target] = [await startServer(ENGINES[from]!), await startServer(ENGINES[to]!)];
    await source.client.eval(FILL, 0, ...MEMBERS);
    const expiring = hasFieldExpiry ? ['hash', 'table'] : [];
    for (const key of expiring) {
      await source.client.call('HPEXPIREAT', key, FUTURE, 'FIELDS', 1, 5);
      await source.client.call('HPEXPIREAT', key, 2 * FUTURE, 'FIELDS', 2, 'a', 6);
    }
    await importAll(`redis://${source.address}`, await createTarget(target), async () => {
      const payload = await source.client.dumpBuffer('set');
      await source.client.restore('restored', 0, payload);
    });
    expect(await readAll(target)).toEqual(await readAll(source));
    expect(await target.client.scard('restored')).toBe(MEMBERS.length);
    for (const key of expiring) {
      const read = ({ client }: Server): Promise<unknown> =>
        client.call('HPEXPIRETIME', key, 'FIELDS', 5, 5, 6, 7, 'a', '');
      expect(await read(target)).toEqual(await read(source));
    }
  });

  it.each([
    ['ARSET odd 0 value', /"odd".*array/],
    ['XADD odd IDMP producer id * field value', /"odd".*XADD IDMP/],
    ['VADD odd VALUES 2 1 2 element', /"odd".*needs a module/],
  ])('names the key of %s, which Valkey cannot represent', async (command, message) => {
    const source = await startServer(ENGINES.redis8!);
    const target = await createTarget(await startServer(ENGINES.valkey!));
    const [name = '', ...args] = command.split(' ');
    await source.client.call(name, ...args);
    await expect(importAll(`redis://${source.address}`, target)).rejects.toThrow(message);
  });

  it.each([
    ['redis8', 'redis7'],
    ['redis7', 'valkey'],
    ['valkey', 'redis8'],
  ] as const)('converts listpack elements of any size from %s for %s', async (from, to) => {
    const types = from === 'redis7' ? ['hash', 'zset'] : ['hash', 'zset', 'set'];
    const limits = types.flatMap((type) => [`--${type}-max-listpack-value`, '3000000']);
    const [source, target] = [
      await startServer(ENGINES[from]!, ...limits),
      await startServer(ENGINES[to]!),
    ];
    const { client } = source;
    // The versions disagree on what follows an element that takes exactly 2^14 - 1 or 2^21 - 1 bytes.
    const items = [125, 126, 16_377, 16_378, 16_379, 1].map((size) => 'v'.repeat(size));
    await client.rpush('list', ...items);
    await client.sadd('set', ...items);
    await client.hset('hash', ...items);
    await client.zadd('zset', ...items.flatMap((item, score) => [score, item]));
    await client.xadd('stream', '1-1', ...items);
    await client.rpush('larger', 'v'.repeat(2_097_146));
    await importAll(`redis://${source.address}`, await createTarget(target), async () =>
      client.restore('restored', 0, await client.dumpBuffer('larger')),
    );
    expect(await target.client.lrange('list', 0, -1)).toEqual(items);
  });

  it('compares vector sets by their elements', async () => {
    const [source, copy] = [await startServer(ENGINES.redis8!), await startServer(ENGINES.redis8!)];
    const [url, target] = [`redis://${source.address}`, await createTarget(copy)];
    for (let i = 0; i < 50; i++) await source.client.call('VADD', 'v', 'VALUES', 2, i, 2, `e${i}`);
    await importAll(url, target);
    await copy.client.call('VSETATTR', 'v', 'e7', '{"a":1}');
    expect((await compare(url, target)).differences).toMatchObject([{ key: 'v' }]);
  });

  it('reports a field TTL that the target cannot have', async () => {
    const [source, copy] = [await startServer(ENGINES.redis8!), await startServer()];
    for (const { client } of [source, copy]) await client.hset('hash', 'field', 1);
    await source.client.call('HPEXPIREAT', 'hash', FUTURE, 'FIELDS', 1, 'field');
    const { differences } = await compare(`redis://${source.address}`, await createTarget(copy));
    expect(differences).toMatchObject([{ key: 'hash' }]);
  });
});

it('imports changes to consumer groups from a source that rejects replicas', async () => {
  const source = await startServer(findEngine().path, '--rename-command', 'PSYNC', '');
  const target = await startServer();
  await source.client.eval(FILL, 0, ...MEMBERS);
  await importAll(`redis://${source.address}`, await createTarget(target), async () => {
    await source.client.xack('stream', 'group', '1-1');
    await source.client.xgroup('CREATE', 'large', 'group', '$');
  });
  expect(await readAll(target)).toEqual(await readAll(source));
});

it('imports keys with the latest possible expiry', async () => {
  const [source, target] = [await startServer(), await startServer()];
  await source.client.eval(FILL, 0, ...MEMBERS);
  for (const key of ['text', 'set', 'large'])
    await source.client.pexpireat(key, `${2n ** 63n - 1n}`);
  await importAll(`redis://${source.address}`, await createTarget(target));
  expect(await target.client.pttl('set')).toBeGreaterThan(FUTURE);
});

it('compares expiry times on a source without PEXPIRETIME', async () => {
  const source = await startServer(findEngine().path, '--rename-command', 'PEXPIRETIME', '');
  const copy = await startServer();
  await source.client
    .pipeline()
    .set('same', 1, 'PXAT', FUTURE)
    .set('key', 1, 'PXAT', FUTURE)
    .exec();
  await copy.client.pipeline().set('same', 1, 'PXAT', FUTURE).set('key', 1, 'EX', 3600).exec();
  const { differences } = await compare(`redis://${source.address}`, await createTarget(copy));
  expect(differences).toEqual([{ database: 0, key: 'key', reason: 'expiry' }]);
});

it.each([
  ['may', []],
  ['may not', ['--rename-command', 'DUMP', '']],
])('finds each kind of difference if the source %s dump keys', async (_, args) => {
  const source = await startServer(findEngine().path, ...args);
  const copy = await startServer();
  const large = 'x'.repeat(100_000);
  const fill = "for i = 1, 2500 do redis.call('SET', i, i) end";
  for (const { client } of [source, copy])
    await client.pipeline().eval(fill, 0).set('large', large).set('changed', large).exec();
  await source.client.hset('order', 'a', 1, 'b', 2);
  await copy.client
    .pipeline()
    .hset('order', 'b', 2, 'a', 1)
    .setrange('changed', 99_999, 'y')
    .set('1', '2')
    .pexpireat('2', FUTURE)
    .del('3', '4')
    .sadd('4', '4')
    .set('other', '1')
    .config('RESETSTAT')
    .exec();
  const report = await compare(`redis://${source.address}`, await createTarget(copy));
  expect(report.keys).toBe(2503);
  expect(report.differences.map(({ key, reason }) => `${key} ${reason}`).toSorted()).toEqual([
    '1 value',
    '2 expiry',
    '3 missing',
    '4 type',
    'changed value',
    'other extra',
  ]);
  // Neither of the large values was dumped.
  expect(await copy.client.info('commandstats')).toContain('cmdstat_dump:calls=2500,');
});

it('imports with the user that the guide documents', async () => {
  const guide = readFileSync(new URL('../../../docs/guides/import.md', import.meta.url), 'utf8');
  const [source, target] = [await startServer(), await startServer()];
  for (const [, rules = ''] of guide.matchAll(/^ACL SETUSER (.*)/gm))
    await source.client.call('ACL', 'SETUSER', ...rules.split(' '));
  await source.client.eval(FILL, 0, ...MEMBERS);
  await importAll(`redis://importer:secret@${source.address}`, await createTarget(target), () =>
    source.client.rpush('list', 'last'),
  );
  expect(await readAll(target)).toEqual(await readAll(source));
});

it.each([
  ['~* +@all -dump -hscan', /denies DUMP, HSCAN\. /],
  ['~key* +@all', /denies MGET, DUMP/],
  ['~* +@all -config', /denies CONFIG GET, CONFIG SET\. .*without --cut-over/],
])('writes nothing if the user has only %s', async (rules, message) => {
  const [source, target] = [await startServer(), await startServer()];
  await source.client.call('ACL', 'SETUSER', 'importer', 'on', '>pw', ...rules.split(' '));
  await source.client.set('key', 'value');
  const url = `redis://importer:pw@${source.address}`;
  await expect(importAll(url, await createTarget(target))).rejects.toThrow(message);
  expect(await target.client.dbsize()).toBe(0);
  expect(await source.client.set('key', 'value')).toBe('OK');
});

it('imports each database into the master of its slot', async () => {
  const [source, low, high] = [await startServer(), await startServer(), await startServer()];
  const { client } = source;
  const keys = Array.from({ length: 20 }, (_, i) => `key:${i}`);
  for (const database of [0, 3, 5, 15]) {
    await client.select(database);
    for (const key of keys) await client.set(key, database, 'PXAT', FUTURE + database);
  }
  await importAll(`redis://${source.address}`, await createTarget(low, high), async () => {
    await client.del('key:0', 'key:1', 'key:2');
    await client.select(3);
    await client.move('key:0', 5);
    await client.copy('key:1', 'copied', 'DB', 0);
    await client.rename('key:3', 'renamed');
    for (const key of keys.slice(4)) await client.incr(key);
    await client.mset('a', 1, 'b', 2, 'c', 3);
  });
  let count = 0;
  for (const database of [0, 3, 5, 15]) {
    await client.select(database);
    for (const key of await client.keys('*')) {
      const { client: owner } =
        stringKeySlot(database === 0 ? key : `${database}`) < 8192 ? low : high;
      await owner.select(database === 15 ? 16 : database);
      assert.equal(await owner.get(key), await client.get(key), key);
      assert.equal(await owner.pexpiretime(key), await client.pexpiretime(key), key);
      count += 1;
    }
  }
  const { nodes, access } = await createTarget(low, high);
  expect(await countKeys(nodes, access)).toBe(count);
});

it('imports the databases that the servers of a cluster own, and nothing else of theirs', async () => {
  const [low, high, target] = [await startServer(), await startServer(), await startServer()];
  // The slot of database 1 is in the upper half, and that of database 15 in the lower one.
  await high.client.pipeline().select(1).set('a', 1).select(15).set('undermoon:commit', 1).exec();
  await low.client
    .pipeline()
    .select(1)
    .mset('a', 'leftover', 'deleted', 1)
    .select(16)
    .set('a', 15)
    .exec();
  const { name, nodes } = await createTarget(low, high);
  const meta = {
    name,
    epoch: parseEpoch(1)!,
    nodes,
    config: DEFAULT_CLUSTER_CONFIG,
    replicas: [],
    replicaAddresses: [],
  };
  const broker = createServer((_, response) =>
    response.end(JSON.stringify({ cluster: CLUSTER_CODEC.write(meta) })),
  );
  await once(broker.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void broker.close());
  const url = `http://127.0.0.1:${(broker.address() as AddressInfo).port}/old`;
  const cluster = await createTarget(target);
  await importAll(url, cluster);
  const replies = await target.client
    .pipeline()
    .select(1)
    .mget('a', 'deleted')
    .select(16)
    .get('a')
    .select(15)
    .dbsize()
    .select(2)
    .set('b', 1)
    .exec();
  expect([1, 3, 5].map((i) => replies?.[i]?.[1])).toEqual([['1', null], '15', 0]);
  expect((await compare(url, cluster)).differences).toEqual([
    { database: 2, key: 'b', reason: 'extra' },
  ]);
});

it('fails if a database gets its first key during the import', async () => {
  const [source, target] = [await startServer(), await startServer()];
  const write = (): Promise<unknown> => source.client.pipeline().select(3).set('key', 1).exec();
  await expect(
    importAll(`redis://${source.address}`, await createTarget(target), write),
  ).rejects.toThrow(/^database 3 .* has keys that were not copied/);
});

it('reports every kind of difference between the two sides', async () => {
  const [source, copy] = [await startServer(), await startServer()];
  const [url, target] = [`redis://${source.address}`, await createTarget(copy)];
  await source.client.eval(FILL, 0, ...MEMBERS);
  await source.client.pipeline().select(3).mset('gone', 1, 'retyped', 1, 'changed', 1).exec();
  await source.client.function(
    'LOAD',
    "#!lua name=lib\nredis.register_function('f', function() return 1 end)",
  );
  await importAll(url, target);
  const changes = [
    ['PEXPIREAT text 4000000000001', 0, 'text', 'expiry'],
    ['SREM set a', 0, 'set', 'value'],
    ['LSET list -1 other', 0, 'list', 'value'],
    ['HSET table 999 other', 0, 'table', 'value'],
    ['ZINCRBY zset 0.001 a', 0, 'zset', 'value'],
    ['XACK stream group 70-1', 0, 'stream', 'value'],
    ['XDEL large 299-1', 0, 'large', 'value'],
    ['SET changed 2', 3, 'changed', 'value'],
    ['DEL gone', 3, 'gone', 'missing'],
    ['EVAL redis.call("DEL",KEYS[1])redis.call("SADD",KEYS[1],1) 1 retyped', 3, 'retyped', 'type'],
    ['SET added 1', 3, 'added', 'extra'],
    ['FUNCTION DELETE lib', 0, 'lib', 'function'],
  ] as const;
  for (const [command, database] of changes) {
    await copy.client.select(database);
    const [name = '', ...args] = command.split(' ');
    await copy.client.call(name, ...args);
  }
  const { differences } = await compare(url, target);
  const expected = changes.map(([, database, key, reason]) => ({ database, key, reason }));
  expect(new Set(differences)).toEqual(new Set(expected));
});
