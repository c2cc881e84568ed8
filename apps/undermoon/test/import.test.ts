import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';

import { EmbeddedCluster } from '@undermoon/embedded-cluster';
import { getReplyItems, getReplyText } from '@undermoon/resp';
import {
  createAuthority,
  findOpenssl,
  freeClusterPort,
  freePort,
  RawClient,
  startRedis,
  type RunningProgram,
} from '@undermoon/testkit';
import { Cluster, Redis } from 'ioredis';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';

import { writeUntilRejected, readWrittenNumbers } from './import-writes.ts';
import { runCommand, type CommandEnd } from './in-process.ts';
import { Sandbox, until } from './running-up.ts';

const KEYS = 1000;
const sandbox = new Sandbox(await freeClusterPort());
beforeAll(async () => {
  const cluster = await EmbeddedCluster.start(sandbox.ports);
  return () => cluster.stop();
});
afterAll(() => sandbox.dispose());
// An import requires an empty target.
afterEach(async () => {
  for (const port of [sandbox.port, sandbox.port + 1]) {
    await using proxy = await RawClient.connect(`127.0.0.1:${port}`);
    assert.deepEqual(await proxy.command('FLUSHALL'), { type: 'simple', value: 'OK' });
  }
});

const FILL = `for i = 1, ${KEYS} do
  redis.call('SET', 'text:' .. i, i, 'PX', 3600000 + i)
  redis.call('HSET', 'hash:' .. i, 'field', i)
end`;

const runImport = (...args: string[]): Promise<CommandEnd> =>
  runCommand(['import', 'demo', ...args, '--broker', sandbox.broker]);
const locate = (name: string): string => path.join(sandbox.directory, name);

/** Resolves when the program has copied every key. */
async function waitUntilInSync(program: RunningProgram): Promise<void> {
  let isOver = false;
  void program.ended.then(() => (isOver = true));
  await until('every key is copied', () => isOver || program.stdout.includes('"in-sync"'));
  expect(program.stderr).toBe('');
}

it(
  'imports a running server, including concurrent writes, and cuts over',
  { timeout: 180_000 },
  async () => {
    await using server = await startRedis({ requirepass: 'secret', config: [] });
    const source = new Redis({ host: server.host, port: server.port, password: 'secret' });
    await source.eval(FILL, 0);
    await source.script('FLUSH');
    const writing = writeUntilRejected(source);
    const url = `redis://:secret@${server.address}`;
    const args = ['import', 'demo', url, '--cut-over', '--broker', sandbox.broker];
    const { code, stdout, stderr } = await sandbox.run(args);
    expect([code, stderr]).toEqual([0, '']);
    expect(stdout).toContain('Switch your clients now');
    // Clients that still write to the source get an error.
    const { written, rejection } = await writing;
    expect(rejection).toContain('NOREPLICAS');
    const cluster = new Cluster([{ host: '127.0.0.1', port: sandbox.port }]);
    try {
      expect(await readWrittenNumbers(cluster)).toEqual(
        Array.from({ length: written }, (_, i) => i),
      );
      expect(await cluster.get(`text:${KEYS}`)).toBe(`${KEYS}`);
      expect(await cluster.pexpiretime('text:1')).toBe(await source.pexpiretime('text:1'));
      expect(await cluster.hget(`hash:${KEYS}`, 'field')).toBe(`${KEYS}`);
    } finally {
      cluster.disconnect();
      source.disconnect();
    }
    const again = await runCommand(args);
    expect([again.code, again.stderr]).toEqual([1, expect.stringContaining('must be empty')]);
  },
);

it('imports a managed server without PSYNC or CONFIG, and loses no write on Ctrl-C', async (context) => {
  if (findOpenssl() === null) context.skip('there is no openssl');
  await using authority = await createAuthority();
  const port = await freePort();
  const cluster = new Cluster([{ host: '127.0.0.1', port: sandbox.port }]);
  const refused = ['PSYNC', 'CONFIG'].flatMap((name) => ['--rename-command', name, '']);
  await using server = await startRedis({
    args: [...(await authority.redisArguments(port)), ...refused],
  });
  const source = new Redis({ host: server.host, port: server.port });
  try {
    await source.eval(FILL, 0);
    await source.script('FLUSH');
    const args = ['import', 'demo', `rediss://127.0.0.1:${port}`, '--broker', sandbox.broker];
    const distrusting = await runCommand(args);
    expect([distrusting.code, distrusting.stderr]).toEqual([
      1,
      expect.stringContaining('certificate'),
    ]);
    const program = sandbox.start([...args, '--json'], {
      NODE_EXTRA_CA_CERTS: authority.caFile,
    });
    await waitUntilInSync(program);
    for (let count = 1; count <= 1000; count++) await source.incr('text:1');
    program.kill('SIGINT');
    const { code, stdout, stderr } = await program.ended;
    expect([code, stderr]).toEqual([0, '']);
    expect(stdout).toContain('"stopped"');
    expect(await cluster.get('text:1')).toBe('1001');
    expect(await cluster.hget(`hash:${KEYS}`, 'field')).toBe(`${KEYS}`);
  } finally {
    cluster.disconnect();
    source.disconnect();
  }
});

it('imports an RDB file only if it is intact, and verifies it', async () => {
  await using server = await startRedis();
  await using source = await RawClient.connect(server.address);
  await source.command('EVAL', FILL, '0');
  await source.command('SAVE');
  const file = readFileSync(path.join(server.dataDir, 'dump.rdb'));
  writeFileSync(locate('dump.rdb'), file);
  writeFileSync(locate('short.rdb'), file.subarray(0, -1));
  expect(await runImport(locate('short.rdb'))).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('truncated') as string,
  });
  // This would fail if the first attempt had written anything.
  expect(await runImport(locate('dump.rdb'))).toMatchObject({
    code: 0,
    stdout: 'cluster demo imported 2000 keys\n',
  });
  await source.command('HSET', 'hash:7', 'field', 'changed');
  expect(await runImport(`redis://${server.address}`, '--verify')).toMatchObject({
    code: 1,
    stdout: 'db0 "hash:7" has a different value\n',
  });
});

/** Encodes a key with a value that is one short string. */
const encodeEntry = (type: number, key: string, value: string): string =>
  String.fromCharCode(type, key.length) + key + String.fromCharCode(value.length) + value;

it('imports an old RDB file only if the servers accept all of its values', async () => {
  const run = (name: string, ...items: string[]): Promise<CommandEnd> => {
    // Before version 5, a file has no checksum.
    writeFileSync(locate(name), `REDIS0003${items.join('')}\xff`, 'latin1');
    return runImport(locate(name));
  };
  const zipmap = encodeEntry(9, 'hash', '\x01\x01f\x01\x00v\xff');
  const texts = Array.from({ length: 2000 }, (_, i) => encodeEntry(0, `text:${i}`, 'value'));
  expect(await run('corrupt.rdb', ...texts, encodeEntry(13, 'odd', 'no ziplist'))).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(/"odd".*Nothing was written/) as string,
  });
  const expired = `\xfd\x01\x00\x00\x00${encodeEntry(0, 'expired', 'value')}`;
  expect(await run('backup', encodeEntry(250, 'aof-base', '1'), expired, zipmap)).toMatchObject({
    code: 3,
    stdout: 'cluster demo imported 1 keys (1 more had expired), but some data was left out\n',
    stderr: expect.stringContaining('.incr.aof files are not imported') as string,
  });
  const cluster = new Cluster([{ host: '127.0.0.1', port: sandbox.port }]);
  const hash = await cluster.hgetall('hash').finally(() => cluster.disconnect());
  expect(hash).toEqual({ f: 'v' });
});

it('rejects a proxy, or the target itself, as the source', async () => {
  const run = async (url: string): Promise<string> => (await runImport(url, '--cut-over')).stderr;
  expect(await run(`redis://127.0.0.1:${sandbox.port}`)).toContain('through its broker');
  expect(await run(`${sandbox.broker}/demo`)).toContain('into itself');
});

it('exits on a second Ctrl-C if the source is frozen', async () => {
  await using server = await startRedis();
  const args = ['import', 'demo', `redis://${server.address}`, '--broker', sandbox.broker];
  await using program = sandbox.start([...args, '--json']);
  await waitUntilInSync(program);
  process.kill(server.pid, 'SIGSTOP');
  try {
    program.kill('SIGINT');
    await until('it awaits the last writes', () => program.stdout.includes('"stopping"'));
    program.kill('SIGINT');
    const { code, stderr } = await program.ended;
    expect([code, stderr]).toEqual([4, expect.stringContaining('the last writes may be missing')]);
  } finally {
    process.kill(server.pid, 'SIGCONT');
  }
});

it('reports evictions when importing into a smaller cache', async () => {
  const cache = ['--maxmemory', '1gb', '--maxmemory-policy', 'allkeys-lru'];
  await using server = await startRedis({ args: cache });
  const source = new Redis({ host: server.host, port: server.port });
  const cluster = new Cluster([{ host: '127.0.0.1', port: sandbox.port }]);
  const onAllMasters = (run: (node: Redis) => Promise<unknown>): Promise<unknown> =>
    Promise.all(cluster.nodes('master').map(run));
  try {
    await cluster.ping();
    await onAllMasters((node) => node.config('SET', 'maxmemory-policy', 'allkeys-lru'));
    // The backlog counts towards maxmemory.
    await onAllMasters((node) => node.config('SET', 'repl-backlog-size', '1mb'));
    await onAllMasters((node) => node.config('SET', 'maxmemory', '6mb'));
    await source.eval(FILL.replace("i, 'PX'", "string.rep('v', 20000), 'PX'"), 0);
    const { code, stdout } = await runImport(`redis://${server.address}`, '--cut-over');
    expect(code).toBe(3);
    expect(stdout).toMatch(/has all writes, but evicted \d+ keys because it ran out of memory\. /);
    // A file does not say whether its server was a cache.
    await onAllMasters((node) => node.flushall());
    await source.save();
    const file = path.join(server.dataDir, 'dump.rdb');
    const loaded = await runImport(file, '--force');
    expect([loaded.code, loaded.stderr]).toEqual([1, expect.stringMatching(/evicted \d+ keys/)]);
  } finally {
    await onAllMasters((node) => node.config('SET', 'maxmemory', '0'));
    await onAllMasters((node) => node.config('SET', 'maxmemory-policy', 'noeviction'));
    cluster.disconnect();
    source.disconnect();
  }
});

it(
  'imports an undermoon cluster of another size, and rejects a scale-in without enough memory',
  { timeout: 180_000 },
  async () => {
    const old = new Sandbox(await freeClusterPort());
    const clients: Cluster[] = [];
    const clientAt = (port: number): Cluster => {
      const client = new Cluster([{ host: '127.0.0.1', port }]);
      clients.push(client);
      return client;
    };
    try {
      await using oldCluster = await EmbeddedCluster.start({ ...old.ports, shards: 4 });
      const { proxies } = oldCluster;
      const [source, target] = [clientAt(old.port), clientAt(sandbox.port)];
      const keys = Array.from({ length: KEYS }, (_, i) => `key:${i}`);
      await Promise.all(keys.map((key) => source.set(key, key)));
      const writing = writeUntilRejected(source);
      const url = `${old.broker}/demo`;
      const { code, stdout, stderr } = await runCommand(['import', 'demo', url, '--cut-over'], {
        UNDERMOON_BROKER: sandbox.broker,
      });
      expect([code, stderr]).toEqual([
        0,
        expect.stringMatching(/^.*undermoon cluster\) restarts.*\n$/),
      ]);
      const { written, rejection } = await writing;
      expect(rejection).toContain('NOREPLICAS');
      expect(await readWrittenNumbers(target)).toEqual(
        Array.from({ length: written }, (_, i) => i),
      );
      expect(await Promise.all(keys.map((key) => target.get(key)))).toEqual(keys);

      const servers = proxies.flatMap(({ redis }) => redis);
      for (const { address } of servers) {
        await using server = await RawClient.connect(address);
        const setting = await server.command('CONFIG', 'GET', 'min-replicas-to-write');
        expect(getReplyItems(setting).map(getReplyText)).toContain('1000');
      }
      const undo = /"undermoon (.*)"\n$/.exec(stdout)![1]!.split(' ');
      expect(await runCommand(undo)).toMatchObject({
        code: 0,
        stdout: `the source accepts writes again: reset ${servers.length} servers\n`,
      });
      await Promise.all(keys.map((key) => source.set(key, 'again')));

      for (const { address } of servers) {
        const [host = '', port = ''] = address.split(':');
        const server = new Redis({ host, port: Number(port) });
        await server.config('SET', 'maxmemory', '100kb');
        server.disconnect();
      }
      // The proxies read the limits once a second.
      const fetchMemory = async (): Promise<unknown> =>
        (await fetch(`${old.broker}/api/v3/clusters/memory/demo`)).json();
      await expect.poll(fetchMemory).toMatchObject({ memory: { max_bytes: 4 * 100 * 1024 } });
      const flags = ['--shards', '2', '--broker', old.broker];
      for (const more of [[], ['--dry-run']]) {
        const small = await runCommand(['cluster', 'scale', 'demo', ...flags, ...more]);
        expect([small.code, small.stderr]).toEqual([1, expect.stringContaining('pass --force')]);
      }
    } finally {
      for (const client of clients) client.disconnect();
      await old.dispose();
    }
  },
);

it('fails if the source dies, and keeps the imported keys', { timeout: 120_000 }, async () => {
  await using server = await startRedis();
  const source = new Redis({ host: server.host, port: server.port, lazyConnect: true });
  source.on('error', () => undefined);
  await source.set('only', 'copy');
  source.disconnect();
  const args = ['import', 'demo', `redis://${server.address}`, '--broker', sandbox.broker];
  const program = sandbox.start([...args, '--json']);
  await waitUntilInSync(program);
  await server.kill();
  const { code, stderr } = await program.ended;
  expect([code, stderr]).toEqual([4, expect.stringMatching(/failed|did not reply/)]);
  const cluster = new Cluster([{ host: '127.0.0.1', port: sandbox.port }]);
  expect(await cluster.get('only')).toBe('copy');
  cluster.disconnect();
});
