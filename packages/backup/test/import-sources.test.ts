import { randomInt } from 'node:crypto';

import {
  getKeyPlacement,
  parseClusterName,
  parseNodeAddress,
  type NodeMeta,
} from '@undermoon/cluster-meta';
import { KeyOwners } from '@undermoon/migration';
import { JOURNAL_BYTES_MAX } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { KeyPlacement } from '@undermoon/slots';
import { startRedis, type RedisServerOptions } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';

import { DUPLICATE_ADVICE } from '../src/import/duplicates.ts';
import type { ImportSession } from '../src/import/import-session.ts';
import type { ImportTarget } from '../src/import/import-target.ts';
import { parseImportSources } from '../src/import/import-source.ts';
import type { SourceServer } from '../src/import/source-server.ts';
import { compareKeys } from '../src/import/verify-import.ts';
import { HIGH, LOW } from './memory-archive.ts';
import { startSession } from './start-session.ts';

type Server = Awaited<ReturnType<typeof start>>;

const SMALL_BUFFER = {
  args: ['--client-output-buffer-limit', 'replica 1mb 0 0', '--repl-backlog-size', '1mb'],
};
const POLL = { timeout: 30_000 };

async function start(options: RedisServerOptions = {}) {
  const server = await startRedis(options);
  const client = new Redis({ host: server.host, port: server.port, lazyConnect: true });
  client.on('error', () => undefined);
  onTestFinished(async () => {
    client.disconnect();
    await server.stop();
  });
  return { server, client, url: `redis://${server.address}` };
}

function createTarget({ server }: Server): ImportTarget {
  const address = parseNodeAddress(server.address)!;
  const slots = [{ ranges: [[0, 16_383]], tag: { kind: 'none' } }] as const;
  const nodes: NodeMeta[] = [{ address, proxyAddress: address, slots, role: 'master', peers: [] }];
  const access = { credentials: null, tls: null };
  return {
    name: parseClusterName('demo')!,
    nodes,
    placement: getKeyPlacement({}),
    access,
    masters: () => Promise.resolve(nodes),
  };
}

async function startImport(sources: readonly Server[], target: Server, onConflict = 'skip') {
  const owners = new KeyOwners();
  for (const key of await target.client.keys('*'))
    owners.addExisting(0, key, onConflict === 'replace');
  const warnings: string[] = [];
  const session = await startSession(parseImportSources(sources.map(({ url }) => url)), {
    ...createTarget(target),
    owners,
    onWarning: (message) => warnings.push(message),
  });
  onTestFinished(() => session.stop());
  return { session, warnings, owners };
}

/** Runs commands in a transaction that exceeds the replica buffer and the backlog, so they are never replicated. */
async function overflow({ client }: Server, ...commands: string[][]): Promise<void> {
  const burst = [
    ['set', 'burst', 'x'.repeat(4_000_000)],
    ['del', 'burst'],
  ];
  await client.multi([...burst, ...commands]).exec();
}

const listKeys = async ({ client }: Server): Promise<string[]> =>
  (await client.keys('*')).toSorted();

it('deletes only the keys of its own source in a resync or a flush', async () => {
  const [first, second, target] = await Promise.all([start(SMALL_BUFFER), start(), start()]);
  await target.client.mset('before', 'cluster', 'shared', 'cluster');
  await first.client.mset('a:kept', 1, 'a:deleted', 1, 'shared', 'source');
  await second.client.mset('b:1', 1, 'b:2', 2);
  const { session, warnings, owners } = await startImport([first, second], target);
  await session.ready();
  await target.client.set('during', 'cluster');
  await first.client.del('before', 'during', 'b:1', 'shared');
  await overflow(first, ['del', 'a:deleted'], ['set', 'a:new', '1']);
  await session.catchUp(30_000);
  expect(warnings).toEqual([expect.stringContaining(`syncing ${first.server.address}`)]);
  expect(await listKeys(target)).toEqual([
    'a:kept',
    'a:new',
    'b:1',
    'b:2',
    'before',
    'during',
    'shared',
  ]);
  expect([await target.client.get('shared'), owners.skippedCount]).toEqual(['cluster', 1]);
});

it('follows the FLUSHALL of one source, and cuts over all of them', async () => {
  const [first, second, target] = await Promise.all([start(), start(), start()]);
  await target.client.set('before', 1);
  await Promise.all([first.client.set('a', 1), second.client.set('b', 1)]);
  const { session } = await startImport([first, second], target, 'replace');
  await session.ready();
  await second.client.multi().flushall().set('later', 1).exec();
  await session.cutOver();
  expect(await listKeys(target)).toEqual(['a', 'before', 'later']);
  for (const { client } of [first, second])
    await expect(client.set('key', 1)).rejects.toThrow('NOREPLICAS');
});

it('ends up equal to a source that is written throughout a resync', async () => {
  const [source, target] = await Promise.all([start(SMALL_BUFFER), start()]);
  const fill = `for i = 0, 2999 do redis.call('SADD', 's' .. i, 'old', 'x') end`;
  await source.client.eval(fill, 0);
  await source.client.rpush('large', ...Array.from({ length: 300 }, () => 'v'.repeat(9000)));
  const { session, warnings } = await startImport([source], target);
  await session.ready();
  // The old members must not survive in sets that are emptied and filled again before the scan finds them.
  await overflow(
    source,
    ['eval', fill.replace('SADD', 'SREM').replace(", 'x'", ''), '0'],
    ['lpop', 'large'],
  );
  const isResynced = (): boolean =>
    warnings.length > 0 && session.progress[0]?.state === 'following';
  for (let i = 0; !isResynced(); i++) {
    const [key, other] = [`s${(i * 7) % 3000}`, `s${(i * 13) % 3000}`];
    await source.client
      .pipeline()
      .srem(key, 'x')
      .smove(other, key, 'x')
      .sadd(other, i % 3)
      .exec();
  }
  await session.cutOver();
  const servers = await parseImportSources([source.url]).servers();
  const report = await compareKeys(servers, createTarget(target), new AbortController().signal);
  expect(report.differences).toEqual([]);
});

const JOURNAL = 'undermoon:journal:{0}';
const listMove = (...fields: string[]): string[] => [
  'hset',
  JOURNAL,
  encodeCommand(fields).toString(),
  '1',
];

it.each([
  ['a cut-over', (session: ImportSession) => session.cutOver()],
  ['the last catch-up', (session: ImportSession) => session.catchUp(30_000)],
])('resolves unfinished moves among the keys of the source after %s', async (_, finish) => {
  const managed = { args: ['--rename-command', 'PSYNC', ''] };
  const [first, second, target] = await Promise.all([start(), start(managed), start()]);
  await target.client.multi().rpush('own', 'cluster').hset(JOURNAL, 'own', '1').exec();
  await first.client.multi().rpush('queue', 1, 2, 3).rpush('own', 'source').exec();
  await second.client.set('name', 'value', 'PXAT', 4e12);
  const { session } = await startImport([first, second], target);
  await session.ready();
  await first.client
    .multi([
      listMove('element', 'queue', 'done', 'undermoon:moving:1:{queue}', 'LEFT'),
      ['lmove', 'queue', 'undermoon:moving:1:{queue}', 'LEFT', 'RIGHT'],
      ['rename', 'undermoon:moving:1:{queue}', 'done'],
      listMove('element', 'queue', 'done', 'undermoon:moving:2:{queue}', 'RIGHT'),
      ['lmove', 'queue', 'undermoon:moving:2:{queue}', 'RIGHT', 'RIGHT'],
      listMove('element', 'own', 'done', 'undermoon:moving:3:{own}', 'LEFT'),
      ['rpush', 'undermoon:moving:3:{own}', 'forged'],
      // The journal of a move can be on another server.
      listMove('value', 'name', 'other', 'undermoon:moving:4:{name}', ''),
    ])
    .exec();
  await second.client.rename('name', 'undermoon:moving:4:{name}');
  await finish(session);
  expect(session.leftOut).toEqual([]);
  expect(await listKeys(target)).toEqual(['done', 'name', 'own', 'queue', JOURNAL]);
  expect(await target.client.hkeys(JOURNAL)).toEqual(['own']);
  expect(await target.client.lrange('queue', 0, -1)).toEqual(['2', '3']);
  expect(Math.abs((await target.client.pexpiretime('name')) - 4e12)).toBeLessThan(60_000);
  const servers = await parseImportSources([first.url, second.url]).servers();
  const report = await compareKeys(servers, createTarget(target), new AbortController().signal);
  expect(report.differences).toEqual([{ database: 0, key: 'own', reason: 'value' }]);
});

it('copies no internal key, however the source creates it', async () => {
  const [source, target] = await Promise.all([start(), start()]);
  await source.client
    .multi([
      listMove('copy', 'a', 'b', 'victim', ''),
      ['mset', 'undermoon:staged:{0}', '', 'undermoon:imports', '', 'undermoon:other', '1'],
      ['rpush', 'undermoon:large', ...Array.from({ length: 300 }, () => 'v'.repeat(9000))],
      ['geoadd', 'a', '1', '1', 'm'],
      ['select', '3'],
      ['mset', 'undermoon:mapped', '1', 'b', '1'],
      ['select', '0'],
    ])
    .exec();
  const databases = { 0: 0, 3: 0 };
  const servers = parseImportSources([source.url], { databases });
  const session = await startSession(servers, { ...createTarget(target), databases });
  onTestFinished(() => session.stop());
  await session.ready();
  const created = {
    copy: 'COPY a $',
    geo: 'GEORADIUS a 1 1 1 km STORE unused STORE $',
    mset: 'MSET c 1 $ 1',
    rename: 'SET d 1;RENAME d $',
    sort: 'SORT a ALPHA STORE $',
    union: 'ZUNIONSTORE $ 1 a',
    move: 'SELECT 3;SET $ 1;MOVE $ 0;SELECT 0',
  };
  for (const [name, steps] of Object.entries(created)) {
    const commands = steps.replaceAll('$', `undermoon:${name}`).split(';');
    for (const [command = '', ...args] of commands.map((text) => text.split(' ')))
      await source.client.call(command, ...args);
  }
  await source.client.eval(
    `redis.call('RESTORE', 'undermoon:script', 0, redis.call('DUMP', 'a'))`,
    0,
  );
  await source.client.multi().set('undermoon:gone', 1).rename('undermoon:gone', 'e').exec();
  await session.cutOver();
  expect(await listKeys(target)).toEqual(['a', 'b', 'c', 'e']);
  const names = [...Object.keys(created), 'other', 'journal:{0}', 'large', 'mapped', 'script'];
  expect(session.leftOut.map(({ key }) => key ?? '').toSorted()).toEqual(
    names.map((name) => `undermoon:${name}`).toSorted(),
  );
});

it('does not read an oversized journal', async () => {
  const [source, target] = await Promise.all([start(), start()]);
  const moving = 'undermoon:moving:1:{a}';
  const entry = listMove('element', 'a', 'b', moving, 'LEFT').with(
    3,
    'x'.repeat(JOURNAL_BYTES_MAX),
  );
  await source.client.multi([entry, ['rpush', moving, '1']]).exec();
  const { session } = await startImport([source], target);
  await session.ready();
  await session.cutOver();
  expect(session.leftOut.map(({ key }) => key)).toEqual([JOURNAL, moving]);
});

it('keeps the keys of a source that restarts empty', async () => {
  const [source, target] = await Promise.all([start(), start()]);
  await source.client.set('only', 'copy');
  const { session } = await startImport([source], target);
  await session.ready();
  await source.server.restart();
  await expect(session.follow(new AbortController().signal)).rejects.toThrow('was restarted');
  expect(await listKeys(target)).toEqual(['only']);
});

it.each([
  ['skip', ['cluster'], 3],
  ['replace', ['source', 'later'], 2_700_000],
])('applies %s to whole values and to later writes', async (onConflict, list, length) => {
  const [source, target] = await Promise.all([start(), start()]);
  await target.client
    .multi()
    .rpush('list', 'cluster')
    .set('large', 'old')
    .hset('new', 'a', 1)
    .exec();
  await source.client.multi().rpush('list', 'source').set('large', 'v'.repeat(2_700_000)).exec();
  const { session } = await startImport([source], target, onConflict);
  await session.ready();
  await source.client.multi().rpush('list', 'later').hset('new', 'b', 2).exec();
  await session.cutOver();
  expect(await target.client.lrange('list', 0, -1)).toEqual(list);
  expect(await target.client.strlen('large')).toBe(length);
  expect(await target.client.hkeys('new')).toEqual([onConflict === 'skip' ? 'a' : 'b']);
});

it('fails on a key that two sources have at the same time', async () => {
  const [first, second, target] = await Promise.all([start(), start(), start()]);
  await first.client.mset('moved', 1, 'twice', 'first');
  const { session } = await startImport([first, second], target);
  await session.ready();
  await first.client.multi().del('moved').set('marker', 1).exec();
  await expect.poll(() => listKeys(target), POLL).toEqual(['marker', 'twice']);
  await second.client.set('moved', 2);
  await expect.poll(() => target.client.get('moved'), POLL).toBe('2');
  await second.client.append('twice', 'second');
  await expect(session.catchUp(30_000)).rejects.toThrow(
    `Cannot copy "twice": both ${first.server.address} and ${second.server.address} have this key. ${DUPLICATE_ADVICE}`,
  );
  expect(await target.client.get('twice')).toBe('first');
});

it('ends up with the value of the first source that has a key, whatever they write', async () => {
  const [target, ...sources] = await Promise.all([start(), start(), start(SMALL_BUFFER), start()]);
  const fill = `for i = ARGV[1], 2999, ARGV[1] do redis.call('RPUSH', 'k' .. i, ARGV[1]) end`;
  for (const [i, { client }] of sources.entries()) {
    await client.eval(fill, 0, 3 - i);
    await client.set('large', `${i}`.repeat(2_700_000));
  }
  const source = parseImportSources(sources.map(({ url }) => url));
  const ranked = { ...createTarget(target), onDuplicate: 'first' } as const;
  const session = await startSession(source, ranked);
  onTestFinished(() => session.stop());
  const write = (round: number): Promise<unknown> =>
    Promise.all(
      sources.map(({ client }, i) => {
        const pipeline = client.pipeline();
        for (let n = 0; n < 50; n++) {
          const [key, other] = [1, 2].map(() => `k${randomInt(10 * (1 + round))}`);
          const commands = [
            ['del', key],
            ['rpush', key, i],
            ['lpop', key],
            ['rename', key, other],
          ];
          const [name, ...args] = commands[randomInt(commands.length)]!;
          pipeline.call(`${name}`, ...args.map(String));
        }
        return pipeline.exec();
      }),
    );
  for (let round = 0; round < 20; round++) await write(round);
  await session.ready();
  await overflow(sources[1], ['del', 'k2', 'k4', 'k2000']);
  for (let round = 0; round < 40; round++) await write(round);
  await sources[0].client.del('large');
  await session.cutOver();
  const report = await compareKeys(await source.servers(), ranked, new AbortController().signal);
  expect(report).toEqual({
    keys: await target.client.dbsize(),
    differenceCount: 0,
    differences: [],
  });
  expect(await target.client.getrange('large', 0, 0)).toBe('1');
  expect(await target.client.lrange('k2994', 0, -1)).toEqual(['3']);
});

it('finds a master through Sentinel, and rejects it as a second source', async () => {
  const master = await start({ requirepass: 'secret' });
  const { address, port } = master.server;
  const sentinel = await start({ sentinel: [`sentinel monitor main 127.0.0.1 ${port} 1`] });
  const url = `redis+sentinel://:secret@${sentinel.server.address}`;
  const find = (...urls: string[]): Promise<unknown> =>
    parseImportSources(urls, { password: 'secret' }).servers();
  expect(await find(`${url}/main`)).toMatchObject([{ address }]);
  await expect(find(`${url}/other`)).rejects.toThrow('no master named "other"');
  await expect(find(sentinel.url)).rejects.toThrow('is a Sentinel');
  await expect(find(`${url}/main`, `redis://localhost:${port}`)).rejects.toThrow('twice');
});

it.for([
  { from: ['bull:'], to: [] },
  { from: [], to: ['bull:'] },
  { from: ['bull:', 'jobs:'], to: ['bull:q:', 'jobs:'] },
])(
  'imports the shards of a cluster with the prefixes $from into one with $to',
  async ({ from, to }) => {
    const [sources, masters] = await Promise.all([
      Promise.all([start(), start()]),
      Promise.all([start(), start()]),
    ]);
    const [placement, sourcePlacement] = [new KeyPlacement(to), new KeyPlacement(from)];
    const getShard = (rules: KeyPlacement, key: string): number =>
      Number(rules.getKeySlot(key) > 8191);
    const keys = ['bull:q:', 'bull:{q}:', 'jobs:', 'key:'].flatMap((prefix) =>
      Array.from({ length: 10 }, (_, i) => `${prefix}${i}`),
    );
    const write = (key: string): Promise<unknown> =>
      // The other shard has a copy, as after a slot migration.
      Promise.all(
        sources.map(({ client }, i) =>
          client.set(key, i === getShard(sourcePlacement, key) ? key : 'stray'),
        ),
      );
    await Promise.all(keys.filter((_, i) => i % 2 === 0).map(write));
    const plain = parseImportSources(sources.map(({ url }) => url));
    let keyPrefixes = from;
    const servers = async (): Promise<SourceServer[]> =>
      (await plain.servers()).map((server, i) =>
        Object.assign(server, { slots: [LOW, HIGH][i]!, keyPrefixes, isShard: true }),
      );
    const nodes = masters.map((master, i) =>
      Object.assign({}, createTarget(master).nodes[0]!, {
        slots: [{ ranges: [LOW, HIGH][i]!, tag: { kind: 'none' } }] as const,
      }),
    );
    const target = {
      ...createTarget(masters[0]),
      nodes,
      placement,
      masters: () => Promise.resolve(nodes),
    };
    const session = await startSession({ name: 'the source', servers }, target);
    onTestFinished(() => session.stop());
    await session.ready();
    await Promise.all(keys.filter((_, i) => i % 2 === 1).map(write));
    keyPrefixes = ['rq:'];
    await expect(session.follow(new AbortController().signal)).rejects.toThrow(
      'changed its key prefixes',
    );
    keyPrefixes = from;
    await session.catchUp(30_000);
    for (const [i, { client }] of masters.entries()) {
      const own = keys.filter((key) => getShard(placement, key) === i);
      expect([await client.dbsize(), await client.mget(own)]).toEqual([own.length, own]);
    }
    const report = await compareKeys(await servers(), target, new AbortController().signal);
    expect(report).toMatchObject({ keys: keys.length, differences: [] });
  },
);
