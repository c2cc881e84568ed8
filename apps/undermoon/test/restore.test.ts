// "Use RDB files from redis-cli" in docs/operations/backup.md, and imports of several sources.
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';

import {
  changeKeyPrefixes,
  changeSettings,
  deleteUser,
  listKeyPrefixes,
  scaleCluster,
  setUser,
} from '@undermoon/admin';
import {
  importData,
  importRdbFile,
  initBackup,
  restoreBackup,
  runBackup,
  searchLog,
  takeSnapshot,
  verifyImport,
  type ImportEvent,
  type RdbImportOptions,
} from '@undermoon/backup';
import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { hasSlot } from '@undermoon/slots';
import { findEngine, findProgram, freeClusterPort, keySlot, startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';

import { runCommand } from './in-process.ts';
import { Sandbox, until } from './running-up.ts';

const redisCli = findProgram('redis-cli');
const sandbox = new Sandbox(await freeClusterPort());
let cluster: EmbeddedCluster;
/** Clients of the standalone port, by database. */
let [db0, db1]: Redis[] = [];

beforeAll(async () => {
  cluster = await EmbeddedCluster.start({ ...sandbox.ports, spareProxies: 2 });
  const { standaloneAddress } = cluster.proxies.find(({ address }) =>
    address.endsWith(`:${sandbox.port}`),
  )!;
  [db0, db1] = [0, 1].map((db) => new Redis(`redis://${standaloneAddress}/${db}`));
});
afterAll(() => {
  for (const client of [db0, db1]) client?.disconnect();
  return Promise.all([cluster.stop(), sandbox.dispose()]);
});
beforeEach(() => db0!.flushall());

const admin = { broker: sandbox.broker, cluster: 'demo' };
const runImport = (...args: string[]): ReturnType<Sandbox['run']> =>
  sandbox.run(['import', 'demo', ...args, '--broker', sandbox.broker]);
const load = (
  names: readonly string[],
  options: Partial<RdbImportOptions> = {},
): Promise<unknown> =>
  importRdbFile({
    ...admin,
    ...options,
    path: names.map((name) => path.join(sandbox.directory, name)),
  });
const countKeys = (): Promise<number[]> => Promise.all([db0!.dbsize(), db1!.dbsize()]);

/** Starts a server with the result of `commands`, and also saves that as `<name>.rdb`. */
async function createSource(name: string, ...commands: string[][]): Promise<string> {
  const server = await startRedis();
  onTestFinished(() => server.stop());
  const client = new Redis({ host: server.host, port: server.port });
  await client.pipeline([...commands, ['save']]).exec();
  client.disconnect();
  cpSync(path.join(server.dataDir, 'dump.rdb'), path.join(sandbox.directory, `${name}.rdb`));
  return `redis://${server.address}`;
}

const JOBS = Array.from({ length: 20 }, (_, i) => `jobs:q:${i}`);
const setJobs = ['mset', ...JOBS.flatMap((key) => [key, key])];

/** Adds the rule `jobs:` until the test ends. */
function addRule(): Promise<unknown> {
  onTestFinished(async () => void (await changeKeyPrefixes({ ...admin, remove: ['jobs:'] })));
  return changeKeyPrefixes({ ...admin, add: ['jobs:'] });
}

it('restores each side of a change of the prefixes, into a cluster with either rules', async () => {
  const key = { file: path.join(sandbox.directory, 'prefixes.key') };
  const archive = { location: path.join(sandbox.directory, 'prefixes'), key };
  await initBackup({ ...admin, ...archive, force: true });
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  let newest = 0;
  const pace = { markIntervalMs: 100, uploadIntervalMs: 100 };
  const archiving = runBackup({
    ...admin,
    ...archive,
    ...pace,
    signal: stop.signal,
    onRestorable: (time) => (newest = time),
  });
  const archiveWrites = async (): Promise<number> => {
    // The round of the next point may have started before them.
    for (let round = 0, since = Date.now(); round < 2; round++, since = newest)
      await until('a point', () => newest > since);
    return newest;
  };
  await db0!.pipeline([setJobs]).exec();
  const before = await archiveWrites();
  await addRule();
  await db0!.unlink(JOBS.slice(10));
  const after = await archiveWrites();
  stop.abort();
  await archiving;
  await changeSettings({ ...admin, settings: { backup_archive_id: null } });
  const others = [];
  for await (const write of searchLog({ ...archive, from: before }))
    if (write.command !== 'MSET') others.push(write);
  expect(others.map(({ command, keys }) => `${command} ${keys.join()}`)).toEqual([
    `UNLINK ${JOBS.slice(10).join()}`,
  ]);

  const options = { ...admin, ...archive, engine: findEngine().path };
  await restoreBackup({
    ...options,
    before: others[0]!.position,
    touched: true,
    onConflict: 'skip',
  });
  expect(await db0!.mget(JOBS)).toEqual(JOBS);
  const restore = async (at: number, settings: boolean, keys: string[]): Promise<boolean> => {
    await db0!.flushall();
    expect(await restoreBackup({ ...options, at, settings })).toMatchObject({ differences: [] });
    expect([await db0!.dbsize(), await db0!.mget(keys)]).toEqual([keys.length, keys]);
    return (await listKeyPrefixes(admin)).some(({ prefix }) => prefix === 'jobs:');
  };
  expect(await restore(before, false, JOBS)).toBe(true);
  expect(await restore(before, true, JOBS)).toBe(false);
  expect(await restore(after, false, JOBS.slice(0, 10))).toBe(false);
  expect(await restore(after, true, JOBS.slice(0, 10))).toBe(true);
}, 120_000);

it('an import waits for a change of the prefixes, and keeps a later one from beginning', async () => {
  const source = await createSource('jobs', setJobs);
  const { nodes } = (await cluster.brokerClient.cluster('demo'))!;
  const { address } = nodes.find(({ slots }) =>
    slots.some(({ ranges }) => hasSlot(ranges, keySlot('jobs:'))),
  )!;
  const master = new Redis(`redis://${address}`);
  onTestFinished(() => master.disconnect());
  await db0!.mset(JOBS.flatMap((key) => [key, 'old']));
  // This keeps the change from ending.
  await master.call('CLIENT', 'PAUSE', '60000', 'WRITE');
  const adding = addRule();
  const broker = cluster.brokerClient;
  const fetchChange = async () => (await broker.cluster('demo'))?.config.prefixChange?.phase;
  await expect.poll(fetchChange, { timeout: 30_000 }).toBe('copying');
  const reads = vi.spyOn(broker, 'cluster');
  onTestFinished(() => reads.mockRestore());
  const loading = load(['jobs.rdb'], { broker, onConflict: 'replace' });
  // An import that did not wait would be stuck on the paused master instead of asking again.
  await expect.poll(() => reads.mock.calls.length, { timeout: 20_000 }).toBeGreaterThan(1);
  await master.call('CLIENT', 'UNPAUSE');
  await Promise.all([adding, loading]);
  expect([await master.dbsize(), await db0!.mget(JOBS)]).toEqual([JOBS.length, JOBS]);

  await db0!.flushall();
  const stop = new AbortController();
  const inSync = Promise.withResolvers<unknown>();
  const onProgress = ({ type }: ImportEvent): void => {
    if (type === 'in-sync') inSync.resolve(null);
  };
  const importing = importData({ ...admin, source, signal: stop.signal, onProgress });
  await Promise.race([inSync.promise, importing]);
  await expect(changeKeyPrefixes({ ...admin, remove: ['jobs:'] })).rejects.toThrow(
    /stay as they were: .*an import or a restore is writing/,
  );
  stop.abort();
  await importing;
  expect(await db0!.mget(JOBS)).toEqual(JOBS);
}, 120_000);

it('merges files into a cluster that has data, unless two have the same key', async () => {
  await createSource('a', ['mset', 'a', 'file', 'both', 'a'], ['select', '3'], ['set', 'c', '3']);
  await createSource('b', ['mset', 'b', 'file', 'both', 'b']);
  await db0!.mset('a', 'cluster', 'other', 'cluster');
  await expect(load(['a.rdb'])).rejects.toThrow(/must be empty.*--on-conflict/);
  await expect(load(['a.rdb', 'b.rdb'], { onConflict: 'replace' })).rejects.toThrow(
    /^1 key is .*"both" \(.*a\.rdb and .*b\.rdb\).*--on-duplicate first.*Nothing was written/,
  );
  const report = await load(['a.rdb'], { databases: { 0: 0, 3: 1 }, onConflict: 'skip' });
  expect(report).toEqual({ keys: 2, skippedKeys: 1, expiredKeys: 0, leftOut: [] });
  expect(await db1!.get('c')).toBe('3');
  await load(['b.rdb'], { onConflict: 'replace' });
  expect(await db0!.mget('a', 'b', 'both', 'other')).toEqual(['cluster', 'file', 'b', 'cluster']);
});

it.each(['servers', 'files'])(
  'names the duplicates of %s first, with advice that works',
  async (kind) => {
    const shared = (value: string): string[] =>
      Array.from({ length: 12 }, (_, i) => [`k${i}`, value]).flat();
    const urls = [
      await createSource(
        'a',
        ['mset', ...shared('a')],
        ['select', '3'],
        ['mset', 'k0', '3', 'c', '3'],
      ),
      await createSource('b', ['mset', ...shared('b'), 'b', 'b', 'c', 'b']),
    ];
    const files = ['a.rdb', 'b.rdb'].map((name) => path.join(sandbox.directory, name));
    const sources = kind === 'files' ? files : [...urls, '--cut-over', '--verify'];
    const run = (...flags: string[]): ReturnType<typeof runCommand> =>
      runCommand([
        'import',
        'demo',
        ...sources,
        '--db',
        '0,3:0',
        ...flags,
        '--broker',
        sandbox.broker,
      ]);
    const found = /13 keys are in more than one source: "k0" \(\S+ and database 3 of .* and 3 more/;
    const refused = await run();
    expect([refused.code, refused.stderr]).toEqual([1, expect.stringMatching(found)]);
    expect(await db0!.dbsize()).toBe(0);
    const advice = /add (--\S+ \S+)/.exec(refused.stderr)![1]!.split(' ');
    const repeated = await run(...advice);
    expect([repeated.code, repeated.stderr]).toEqual([0, expect.stringMatching(found)]);
    expect(await db0!.mget('k0', 'k11', 'b', 'c')).toEqual(['a', 'a', 'b', '3']);
  },
);

it('warns about scripts, and about users until the cluster has them', async () => {
  const source = await createSource(
    'a',
    ['acl', 'setuser', 'app', 'on', '>pw', '~a*', '+get'],
    ['script', 'load', 'return 1'],
  );
  const warn = async (): Promise<string[]> => {
    const [warnings, stop] = [[] as string[], new AbortController()];
    const onProgress = (event: ImportEvent): void => {
      if (event.type === 'warning') warnings.push(event.message);
      if (event.type === 'in-sync') stop.abort();
    };
    await importData({ ...admin, source, signal: stop.signal, onProgress });
    return warnings;
  };
  const scripts: unknown = expect.stringMatching(/Lua scripts.*SCRIPT LOAD/);
  expect(await warn()).toEqual([
    scripts,
    expect.stringMatching(/ACL users.*: "app"\. .*user set demo/),
  ]);
  const client = new Redis(source);
  const [line] = (await client.call('ACL', 'LIST').finally(() => client.disconnect())) as string[];
  const set = ['user', 'set', 'demo', ...line!.split(' ').slice(1), '--broker', sandbox.broker];
  expect(await runCommand(set)).toMatchObject({ code: 0 });
  onTestFinished(async () => void (await deleteUser({ ...admin, user: 'app' })));
  expect(await warn()).toEqual([scripts]);
});

it('merges and verifies running servers, with their databases swapped', async () => {
  const urls = [
    await createSource('a', ['set', 'a', '0'], ['select', '1'], ['set', 'a', '1']),
    await createSource('b', ['set', 'b', '0'], ['select', '2'], ['set', 'unselected', '2']),
  ];
  await db1!.set('other', 'cluster');
  const args = [...urls, '--db', '0:1,1:0', '--verify'];
  expect(await runImport(...args, '--cut-over', '--on-conflict', 'skip')).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/^.*no configuration file\) restarts.*\n$/) as string,
  });
  expect([await db0!.mget('a', 'b'), await db1!.mget('a', 'b')]).toEqual([
    ['1', null],
    ['0', '0'],
  ]);
  const { differences } = await verifyImport({ ...admin, source: urls, databases: { 0: 1, 1: 0 } });
  expect(differences).toEqual([{ database: 0, key: 'other', reason: 'extra' }]);
});

it('refuses to skip keys until each source of an interrupted import is complete', async () => {
  const urls = [await createSource('a', ['set', 'a', '1']), await createSource('b')];
  const stop = new AbortController();
  const options = { ...admin, cutOver: true };
  await expect(
    importData({ ...options, source: urls, signal: stop.signal, onProgress: () => stop.abort() }),
  ).rejects.toThrow('interrupted');
  await db0!.set('other', 'cluster');
  await expect(load(['a.rdb'])).rejects.toThrow(/must be empty(?!.*skip).*replace/);
  for (const source of urls) {
    const refusal = /did not finish.*--on-conflict replace/;
    await expect(importData({ ...options, source, onConflict: 'skip' })).rejects.toThrow(refusal);
    await expect(load(['a.rdb'], { onConflict: 'skip' })).rejects.toThrow(refusal);
    await importData({ ...options, source, onConflict: 'replace' });
  }
  expect(await load(['a.rdb'], { onConflict: 'skip' })).toMatchObject({ skippedKeys: 1 });
});

/** Turns the cluster into a cache with 100 keys and 8 MB of free memory per master. */
async function limitMemory(): Promise<void> {
  await db0!.flushall('SYNC');
  await db0!.mset(Array.from({ length: 100 }, (_, i) => [`live:${i}`, 'value']).flat());
  const { nodes } = (await cluster.brokerClient.cluster('demo'))!;
  const masters = nodes
    .filter(({ role }) => role === 'master')
    .map(({ address }) => new Redis(`redis://${address}`));
  for (const master of masters) {
    onTestFinished(async () => {
      await master.config('SET', 'maxmemory', 0, 'maxmemory-policy', 'noeviction');
      master.disconnect();
    });
    const usedBytes = Number(/used_memory:(\d+)/.exec(await master.info('memory'))![1]);
    await master.config('SET', 'maxmemory', usedBytes + 8e6, 'maxmemory-policy', 'allkeys-lru');
  }
}

const repeat = (count: number, args: string): string[] => [
  'eval',
  `for i = 1, ${count} do redis.call(${args}) end`,
  '0',
];

it.for([
  ['compressed values in one slot', () => repeat(100, "'SETRANGE', '{a}' .. i, 1e5, 'x'")],
  ['small elements', () => repeat(200_000, "'ZADD', 'z', i, i")],
  [
    'uneven elements',
    () => repeat(400, "'ZADD', 'z', i, i .. string.rep('x', i > 200 and 6e4 or 1)"),
  ],
  ['one large value', () => ['set', 'a', randomBytes(9e6).toString('base64')]],
] as const)('evicts no key for a file or a server with too much data: %s', async ([, fill]) => {
  const source = await createSource('large', [...fill()], ['select', '1'], ['set', 'small', '1']);
  await limitMemory();
  const options = { ...admin, onConflict: 'skip' } as const;
  const refusal = /not enough memory.*would evict keys.*--force.*Nothing was written/;
  await expect(load(['large.rdb'], options)).rejects.toThrow(refusal);
  await expect(load(['large.rdb'], { ...options, databases: { 0: 1 } })).rejects.toThrow(refusal);
  await expect(importData({ ...options, source, cutOver: true })).rejects.toThrow(refusal);
  expect(await countKeys()).toEqual([100, 0]);
  await importData({ ...options, source, cutOver: true, databases: { 1: 1 } });
  await load(['large.rdb'], { ...options, databases: { 1: 0 } });
  expect(await countKeys()).toEqual([101, 1]);
});

it('evicts no key for values that only the source stores compactly', async () => {
  const setting = ['set-max-intset-entries', '5000'];
  const source = await createSource(
    'packed',
    ['config', 'set', ...setting],
    repeat(3000, "'SADD', 'a', i"),
    repeat(100, "'COPY', 'a', '{a}' .. i"),
  );
  await limitMemory();
  const options = { ...admin, onConflict: 'skip' } as const;
  await expect(load(['packed.rdb'], options)).rejects.toThrow('not enough memory');
  await expect(importData({ ...options, source, cutOver: true })).rejects.toThrow(
    setting.join(' '),
  );
  expect(await countKeys()).toEqual([100, 0]);
});

it.for([
  ['small keys', repeat(1000, "'SETRANGE', '{a}' .. i, 1e4, 'x'")],
  ['a key that is evicted at once', ['setrange', 'a', '12000000', 'x']],
] as const)('stops following a cache that outgrows the cluster with %s', async ([, fill]) => {
  const source = await createSource('a', [
    'config',
    'set',
    'maxmemory',
    '1gb',
    'maxmemory-policy',
    'allkeys-lru',
  ]);
  const client = new Redis(source);
  onTestFinished(() => client.disconnect());
  await limitMemory();
  let growing: Promise<unknown> | undefined;
  const onProgress = ({ type }: ImportEvent): void => {
    if (type === 'in-sync') growing = client.pipeline([[...fill]]).exec();
  };
  await expect(importData({ ...admin, source, onConflict: 'skip', onProgress })).rejects.toThrow(
    /^stopped because .* maxmemory/,
  );
  await growing;
});

it("replaces the cluster's function library only with --on-conflict replace", async () => {
  const define = (result: string): string =>
    `#!lua name=lib\nredis.register_function('f', function() return '${result}' end)`;
  const source = await createSource('a', ['function', 'load', define('né')]);
  await db0!.function('LOAD', define('own'));
  onTestFinished(async () => void (await db0!.function('FLUSH')));
  await expect(load(['a.rdb'])).rejects.toThrow('different versions');
  await expect(importData({ ...admin, source, cutOver: true })).rejects.toThrow(
    'different versions',
  );
  await load(['a.rdb'], { onConflict: 'skip' });
  expect(await db0!.fcall('f', 1, 'a')).toBe('own');
  await load(['a.rdb'], { onConflict: 'replace' });
  expect(await db0!.fcall('f', 1, 'a')).toBe('né');
  await load(['a.rdb']);
});

function listMove(...fields: string[]): string[] {
  const entry = `*5\r\n${fields.map((text) => `$${text.length}\r\n${text}\r\n`).join('')}`;
  return ['hset', 'undermoon:journal:{0}', entry, '1'];
}

it('rolls back unfinished moves, whichever file has their journal', async () => {
  const [a, b] = ['undermoon:moving:1:{a}', 'undermoon:moving:1:{b}'];
  await createSource(
    'a',
    ['rpush', a, '1'],
    ['rpush', 'a', '2'],
    listMove('member', '{b}', 'c', b, '1'),
  );
  await createSource('b', ['sadd', b, '1'], listMove('element', 'a', 'c', a, 'LEFT'));
  for (const onConflict of ['fail', 'skip', 'replace'] as const) {
    expect(await load(['a.rdb', 'b.rdb'], { onConflict })).toMatchObject({ leftOut: [] });
    expect([await db0!.lrange('a', 0, -1), await db0!.smembers('{b}')]).toEqual([
      ['1', '2'],
      ['1'],
    ]);
  }
});

it('names the internal keys of a file instead of importing them', async () => {
  const names = ['undermoon:other'];
  await createSource(
    'forged',
    listMove('copy', 'a', 'b', 'victim', ''),
    ...names.map((name) => ['hset', name, 'entry', '1']),
    ['select', '3'],
    ['mset', 'undermoon:journal:{2}', '1', 'a', '1'],
  );
  const { code, stdout, stderr } = await runImport('forged.rdb', '--db', '0,3:0');
  expect([code, stdout]).toEqual([3, 'cluster demo imported 1 keys, but some data was left out\n']);
  for (const name of [...names, 'undermoon:journal:{0}', 'undermoon:journal:{2}'])
    expect(stderr).toContain(`left out the key "${name}"`);
  // This fails unless the servers have no other key.
  await db0!.del('a');
  await load(['forged.rdb']);
});

it("knows a server's databases by their clients' numbers, and refuses one that clients cannot select", async () => {
  const keys = [
    ['select', '16'],
    ['set', 'a', '15'],
  ];
  await createSource('server', ...createRecord('taken'), ...keys);
  await createSource('plain', ...keys);
  await expect(load(['plain.rdb'])).rejects.toThrow(/database 16 .*"databases" to at least 17/);
  expect(await load(['server.rdb'], { databases: { 15: 1 } })).toMatchObject({ keys: 1 });
  expect(await db1!.get('a')).toBe('15');
  await expect(load(['server.rdb'])).rejects.toThrow('it has 1 key');
});

it('exits with code 3 if a backup lacks data', async () => {
  const locate = (name: string): string => path.join(sandbox.directory, name);
  const [location, file] = [locate('archive'), locate('key')];
  const options = { ...admin, location, key: { file } };
  await initBackup(options);
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  let newest = 0;
  const archiving = runBackup({
    ...options,
    markIntervalMs: 100,
    uploadIntervalMs: 100,
    signal: stop.signal,
    onRestorable: (time) => (newest = time),
  });
  await until('the first point', () => newest > 0);
  const masters = (await cluster.brokerClient.cluster('demo'))!.nodes
    .filter(({ role }) => role === 'master')
    .map(({ address }) => new Redis(`redis://${address}`));
  // The proxy lifts the first delay when it syncs the replica again, so each key takes its time too.
  const delaySnapshots = (seconds: number): Promise<unknown> => {
    const delays = ['repl-diskless-sync-delay', seconds, 'rdb-key-save-delay', seconds * 1000];
    return Promise.all(masters.map((server) => server.call('CONFIG', 'SET', ...delays)));
  };
  onTestFinished(async () => {
    await delaySnapshots(0);
    for (const server of masters) server.disconnect();
  });
  // The archiver repairs its history with a snapshot. If that finished at once, no point would lack data.
  await delaySnapshots(600);
  // Proxies deny this name. A backup takes it only from the owner of its slot.
  for (const server of masters) await server.set('undermoon:conflict:{bad}', 'data');
  await db0!.eval(
    `redis.call('SET', KEYS[1], 'text')
    redis.set_repl(redis.REPL_NONE) redis.call('DEL', KEYS[1]) redis.set_repl(redis.REPL_ALL)
    redis.call('RPUSH', KEYS[1], 'item')`,
    1,
    'bad',
  );
  // The round of the next point may have started before the script.
  for (const point of ['the next point', 'a later point']) {
    const time = Date.now();
    await until(point, () => newest > time);
  }
  stop.abort();
  await archiving;
  await db0!.flushall();
  for (const [missing, action, ...args] of [
    ['RPUSH on "bad"', 'verify', '--replay'],
    ['the key "undermoon:conflict:{bad}"', 'export', locate('export.rdb')],
    ['the key "undermoon:conflict:{bad}"', 'restore', 'demo', '--broker', sandbox.broker],
  ] as const) {
    const flags = ['--key-file', file, '--engine', findEngine().path];
    expect(await runCommand(['backup', action, location, ...args, ...flags])).toMatchObject({
      code: 3,
      stderr: expect.stringContaining(`left out ${missing}`) as unknown,
    });
  }
  expect(await countKeys()).toEqual([1, 0]);
});

it('undoes deletions as the guide says, and names the keys that it does not bring back', async () => {
  const [location, file] = [
    path.join(sandbox.directory, 'shop'),
    path.join(sandbox.directory, 'key'),
  ];
  const options = { ...admin, location, key: { file } };
  const carts = Array.from({ length: 200 }, (_, i) => `cart:${i}`);
  await Promise.all(['cart:paid', ...carts.slice(0, 20)].map((key) => db0!.rpush(key, 'book')));
  await initBackup({ ...options, force: true });
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  let newest = 0;
  const pace = { markIntervalMs: 100, uploadIntervalMs: 100 };
  const archiving = runBackup({
    ...options,
    ...pace,
    signal: stop.signal,
    onRestorable: (time) => (newest = time),
  });
  const waitForPoint = (time = Date.now()) => until('a point', () => newest > time);
  await waitForPoint();
  await db0!.del('cart:paid');
  await Promise.all(carts.map((key) => db0!.rpush(key, 'pen')));
  const read = () => Promise.all(['cart:paid', ...carts].map((key) => db0!.lrange(key, 0, -1)));
  const expected = await read();
  await waitForPoint();
  await waitForPoint();
  await waitForPoint(1000 * Math.ceil(newest / 1000));
  await db0!.del(carts);
  await waitForPoint();
  await waitForPoint();
  stop.abort();
  await archiving;
  const [status] = await cluster.brokerClient.backups();
  expect(status?.report?.keyCounts?.[0]).toMatchObject({ keys: 21 });

  const guide = readFileSync(
    new URL('../../../docs/operations/backup.md', import.meta.url),
    'utf8',
  );
  const [search = '', undo = ''] = guide.match(/(?<=^undermoon )backup .*'cart:\*'.*/gm)!;
  const engine = findEngine().path;
  const env = { UNDERMOON_BROKER: sandbox.broker, UNDERMOON_BACKUP_KEY_FILE: file };
  const run = (line: string) =>
    runCommand(line.replace('s3://backups/demo', location).replaceAll("'", '').split(' '), env);
  // The first row is the checkout.
  const before = /^FIRST POSITION.*\n.*\n(\S+)/m.exec((await run(search)).stdout)![1]!;
  const restore = `${undo.replace(/(?<=--before )\S+/, before)} --engine ${engine}`;
  const restored = await run(restore);
  expect(restored.code, restored.stderr).toBe(0);
  expect(restored.stdout).toMatch(/over time.*Z +200\n.*Z +0 +after this point/s);
  expect(await read()).toEqual(expected);

  const at = /(\S+Z) +200\n/.exec(restored.stdout)![1]!;
  for (const line of [restore, restore.replace(/--before \S+/, `--at ${at}`)]) {
    await db0!.del(carts.slice(1));
    const { code, stderr } = await run(line);
    expect([code, stderr]).toEqual([3, expect.stringMatching(/skips 1 key.*"cart:0"/)]);
  }
  await db0!.del(carts);
  const onPlan = async (): Promise<void> => void (await db0!.rpush('cart:7', 'new'));
  const late = await restoreBackup({ ...options, engine, before, onConflict: 'skip', onPlan });
  expect(late.differences.join()).toContain('"cart:7"');
});

it('restores settings and users, and never mixes compression strategies', async () => {
  const location = path.join(sandbox.directory, 'configured');
  const options = { ...admin, location, key: 'ab'.repeat(32) };
  const restore = { ...options, engine: findEngine().path };
  const configure = (strategy: string | null, entries: string | null): Promise<unknown> =>
    changeSettings({
      ...admin,
      settings: { compression_strategy: strategy, 'hash-max-listpack-entries': entries },
    });
  const rules = ['on', '>old', '~cart:*', '+get', '(~x +set)'];
  const { user } = await setUser({ ...admin, user: 'app', rules, maxConnections: 5 });
  await configure(null, '7');
  await db1!.set('a', '1');
  await initBackup({ ...options, force: true });
  await takeSnapshot(options);

  await db0!.flushall();
  await configure('allow_all', null);
  await setUser({ ...admin, user: 'app', rules: ['>new', '~*', '&*', '+@all', '(~y +del)'] });
  await cluster.brokerClient.changeClusterConfig('demo', { backup_archive_id: 'other' });
  for (const more of [{}, { settings: true, onConflict: 'skip' }] as const)
    await expect(restoreBackup({ ...restore, ...more })).rejects.toThrow('compression_strategy');
  expect(await restoreBackup({ ...restore, settings: true, users: true })).toMatchObject({
    settings: ['compression_strategy', 'hash-max-listpack-entries'],
    users: ['app'],
  });
  expect(await db1!.get('a')).toBe('1');
  expect((await cluster.brokerClient.user('demo', 'app')).user).toEqual(user);
  expect((await cluster.brokerClient.cluster('demo'))?.config).toMatchObject({
    compressionStrategy: 'disabled',
    backupArchiveId: 'other',
  });
});

it('can leave out a value that the cluster rejects', async () => {
  // Without a checksum: an empty list, which no server accepts, and a string.
  const file = 'REDIS0009\u0001\u0003bad\u0000\u0000\u0001a\u0001b\u00FF'.padEnd(29, '\0');
  writeFileSync(path.join(sandbox.directory, 'bad.rdb'), file, 'latin1');
  await expect(load(['bad.rdb'])).rejects.toThrow('Nothing was written');
  const report = await load(['bad.rdb'], { skipUnsupported: true });
  expect(report).toMatchObject({ keys: 1, leftOut: [{ key: 'bad' }] });
});

const createRecord = (state: string): string[][] => [
  ['select', '15'],
  ['set', 'undermoon:migrations', `${state} - - 10000-16383`],
  ['xadd', 'undermoon:commit', '*', 'master', '1'],
];

it('skips the leftovers of a migration, and names the data of an unlisted move', async () => {
  // "a" is in slot 15495, database 8 in slot 14171, and "b" in slot 3300.
  const moving = ['rpush', 'undermoon:moving:1:{b}', 'job'];
  await createSource(
    'old',
    ['mset', 'a', 'old', 'b', '1'],
    moving,
    ['select', '8'],
    ['set', 'b', 'old'],
    ...createRecord('handed-over'),
  );
  await createSource('early', ['set', 'a', 'partial'], ...createRecord('staged'));
  await createSource(
    'new',
    ['mset', 'a', 'new', 'undermoon:staged:{0}', ''],
    ...createRecord('taken'),
  );
  const options = { sourcePrefixes: [] };
  await expect(load(['old.rdb', 'early.rdb'], options)).rejects.toThrow(
    'no other file has the keys',
  );
  const report = await load(['old.rdb', 'new.rdb'], options);
  expect(report).toMatchObject({ keys: 2, leftOut: [{ key: 'undermoon:moving:1:{b}' }] });
  expect([await db0!.mget('a', 'b'), await db1!.dbsize()]).toEqual([['new', '1'], 0]);
});

it('tells the leftovers of a migration by the key prefixes of their cluster', async () => {
  // Neither the defaults nor the target have this rule. It keeps the jobs out of the slots that were handed over.
  const isHandedOver = (key: string): boolean => keySlot(key) >= 10_000;
  const prefix = ['jobs:', 'tasks:', 'work:'].find((one) => !isHandedOver(one))!;
  const job = JOBS.map((key) => prefix + key).find(isHandedOver)!;
  await createSource('old', ['mset', 'a', 'old', job, 'job'], ...createRecord('handed-over'));
  await createSource('new', ['set', 'a', 'new'], ...createRecord('taken'));
  const files = ['old.rdb', 'new.rdb'].map((name) => path.join(sandbox.directory, name));
  for (const names of [['old.rdb', 'new.rdb'], ['old.rdb']])
    await expect(load(names)).rejects.toThrow(/--source-prefixes.*Nothing was written/);
  const flags = ['--source-prefixes', `${prefix}*`, '--broker', sandbox.broker];
  expect(await runCommand(['import', 'demo', ...files, ...flags])).toMatchObject({ code: 0 });
  expect(await db0!.mget('a', job)).toEqual(['new', 'job']);
});

it('needs no key prefixes for leftovers whose slots no rule can change', async () => {
  await createSource('old', ['mset', '{a}', 'old', '{b}', '1'], ...createRecord('handed-over'));
  expect(await load(['old.rdb'])).toMatchObject({ keys: 1 });
  expect(await db0!.mget('{a}', '{b}')).toEqual([null, '1']);
});

it.skipIf(redisCli === null)(
  'restores the backup of a scaled cluster with two databases into a smaller one',
  async () => {
    const keys = Array.from({ length: 200 }, (_, i) => `key:${i}`);
    await Promise.all(keys.flatMap((key) => [db0!.set(key, key), db1!.rpush(key, key)]));
    await db1!.pexpireat('key:0', 4e12);
    await scaleCluster({ ...admin, shards: 4 });
    const backups = path.join(sandbox.directory, 'backups');
    mkdirSync(backups);
    await promisify(execFile)(redisCli!, [
      '--cluster',
      'backup',
      `127.0.0.1:${sandbox.port}`,
      backups,
    ]);
    await scaleCluster({ ...admin, shards: 2 });
    await db0!.flushall();

    const damaged = path.join(sandbox.directory, 'damaged');
    cpSync(backups, damaged, { recursive: true });
    const last = readdirSync(damaged).toSorted().at(-1)!;
    truncateSync(path.join(damaged, last), 200);
    await expect(load(['damaged'])).rejects.toThrow(new RegExp(`${last}.*truncated`));
    rmSync(path.join(damaged, last));
    await expect(load(['damaged'])).rejects.toThrow(new RegExp(`${last}.*ENOENT`));
    expect(await countKeys()).toEqual([0, 0]);

    expect(await runImport('backups/')).toMatchObject({
      code: 0,
      stdout: 'cluster demo imported 400 keys\n',
    });
    expect(await countKeys()).toEqual([200, 200]);
    expect(await db0!.mget(keys)).toEqual(keys);
    expect(await Promise.all(keys.map((key) => db1!.lindex(key, 0)))).toEqual(keys);
    expect(await db1!.pexpiretime('key:0')).toBe(4e12);
  },
  180_000,
);
