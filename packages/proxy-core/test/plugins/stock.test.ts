import { mkdtemp, readFile, rename, rm, stat, symlink, unlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { silentLogger } from '@undermoon/runtime';
import { type RawClient } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import {
  formatProxyMetrics,
  type PluginStats,
  type ProxyServer,
  type ProxyServerOptions,
  type StockPlugin,
} from '../../src/index.ts';
import { denyCommands, rateLimit } from '../../src/plugins/policies/index.ts';
import { createProxyServer } from '../program-proxy.ts';
import { useProxy } from '../upstream/helpers.ts';
import { useServers } from '../use-servers.ts';
import { encodeLines, open, run } from './plugin-fixture.ts';

const WAIT = { timeout: 20_000, interval: 10 };
const servers = useServers(2);
const url = (index: number): string => `redis://${servers[index]!.address}`;
const like = (pattern: RegExp): unknown => expect.stringMatching(pattern);
/** Logs in `tenant…` as a tenant, and `limited` with access to one key. */
const authenticate: ProxyServerOptions['authenticate'] = ({ username, password }) => {
  if (password !== 'pw') return null;
  if (username.startsWith('tenant')) return { keyPrefix: `${username}:` };
  return { user: username, rules: `${username === 'limited' ? '~own' : '~*'} &* +@all` };
};

async function start(plugin: StockPlugin, options: ProxyServerOptions = {}) {
  const warnings: string[] = [];
  const warn = (fields: object, message: string): void =>
    void warnings.push(`${message} ${JSON.stringify(fields)}`);
  const proxy = await useProxy({
    upstream: url(0),
    databases: 4,
    logger: { ...silentLogger, warn, error: warn },
    ...options,
    plugins: [plugin, ...(options.plugins ?? [])],
  });
  const [client, source] = await Promise.all([open(proxy.address), open(servers[0]!.address)]);
  return { proxy, client, source, warnings };
}

function untilCounted(
  proxy: ProxyServer,
  counter: keyof PluginStats,
  count: number,
): Promise<unknown> {
  return expect.poll(() => proxy.stats().plugins[counter], WAIT).toBeGreaterThanOrEqual(count);
}

/** Sends the commands one at a time. */
async function step(client: RawClient, ...lines: readonly string[]): Promise<string[]> {
  const replies: string[] = [];
  for (const line of lines) replies.push(...(await run(client, line)));
  return replies;
}

test.each<[object, RegExp]>([
  [{ use: 'cach' }, /use must be one of .*"cache"/],
  [{ use: 'cache', keys: ['a*b'] }, /^cache: keys must/],
  [{ use: 'cache', keys: ['*'], ttl: 1 }, /^cache: .*ttl/],
  [{ use: 'audit-log', path: '-', bytesMax: 1 }, /^audit-log: bytesMax must/],
])('rejects %j', (plugin, message) => {
  const options = { address: '127.0.0.1:7000', upstream: 'redis://127.0.0.1:7001' };
  expect(() => createProxyServer({ ...options, plugins: [plugin as StockPlugin] })).toThrow(
    message,
  );
});

describe('cache', () => {
  const cache = { use: 'cache', keys: ['k*'], ttlMs: 600_000 } as const;

  test('answers repeated reads of matching keys, but keeps no errors', async () => {
    const { proxy, client, source } = await start(cache);
    await run(source, 'set k 1', 'set other 1', 'sadd k2 a');
    const reads = ['get k', 'get other', 'mget k other', 'get k2'];
    await step(client, ...reads);
    await run(source, 'set k 2', 'set other 2', 'set k2 2');
    expect(await step(client, ...reads)).toEqual(['1', '2', '[2 2]', '2']);
    expect(formatProxyMetrics(proxy.stats())).toMatch(
      /cache_hits_total\S* 1\n[^]*cache_misses_total\S* 3\n/,
    );
  });

  test('keeps the other keys if a script uses only those that it declares', async () => {
    const { proxy, client } = await start(cache);
    const script = "return(redis.call('incr',KEYS[1]))";
    await step(client, 'get k', `eval ${script} 1 rate`, 'get k');
    const [digest] = await run(client, `script load ${script}`);
    await step(client, `evalsha ${digest} 1 rate`, 'eval return(1) 0', 'get k');
    expect(proxy.stats().plugins).toMatchObject({ cacheHitsTotal: 2, cacheMissesTotal: 1 });
  });

  test('stops using a reply after ttlMs', async () => {
    const { client, source } = await start({ ...cache, ttlMs: 20 });
    await run(client, 'get k');
    await run(source, 'set k new');
    await expect.poll(() => run(client, 'get k'), WAIT).toEqual(['new']);
  });

  test.each([
    [['set k new'], 'new'],
    [['multi', 'set k new', 'exec'], 'new'],
    [["eval return(redis.call('set','k','new')) 0"], 'new'],
    [['set other new', 'select 1', 'set x new', 'copy x k db 0 replace', 'select 0'], 'new'],
    [["eval return(redis.call('set',KEYS[1],'new')) 1 k"], 'new'],
    [["eval return(redis.call('set',ARGV[1],'new')) 1 other k"], 'new'],
    [['flushdb'], 'null'],
    [['sort none store k'], 'null'],
  ])('sees a pipelined %j', async (lines, value) => {
    const { client } = await start(cache);
    await step(client, 'set k old', 'get k');
    const replies = await run(client, 'get k', ...lines, 'get k');
    expect([replies[0], replies.at(-1), ...(await run(client, 'get k'))]).toEqual([
      'old',
      value,
      value,
    ]);
  });

  test('does not keep a reply that a write has overtaken', async () => {
    const { client } = await start(cache);
    expect(await run(client, 'get k', 'set k new')).toEqual(['null', 'OK']);
    expect(await run(client, 'get k')).toEqual(['new']);
  });

  test('sees a write on another thread', async () => {
    const { proxy, client } = await start(cache, { threads: 2, sockets: 'raw-handle' });
    const clients = [client, await open(proxy.address)];
    for (let i = 0; i < 20; i++) {
      await run(clients[i % 2]!, `set k ${i}`);
      for (const each of clients)
        expect(await step(each, 'get k', 'get k')).toEqual([`${i}`, `${i}`]);
    }
    await expect.poll(() => proxy.stats().threads, WAIT).toEqual([{ clients: 1 }, { clients: 1 }]);
    expect(proxy.stats().plugins.cacheHitsTotal).toBe(40);
  });

  test('keeps tenants, databases and protocols apart, behind the ACL check', async () => {
    const { client, source } = await start(cache, { authenticate });
    await run(source, 'set k 0', 'set tenant1:k a', 'set tenant2:k b', 'zadd kz 1 m');
    const lines = [
      'auth tenant1 pw',
      'get k',
      'auth tenant2 pw',
      'get k',
      'auth admin pw',
      'get k',
    ];
    lines.push('select 1', 'get k', 'select 0', 'auth limited pw', 'get k');
    for (let i = 0; i < 2; i++) {
      const replies = (await run(client, ...lines)).filter((reply) => reply !== 'OK');
      expect(replies).toEqual(['a', 'b', '0', 'null', like(/^NOPERM/)]);
    }
    const lastReplies = await step(
      client,
      'auth admin pw',
      'set tenant1:k c',
      'auth tenant1 pw',
      'get k',
    );
    expect(lastReplies.at(-1)).toBe('c');
    await step(client, 'auth admin pw', 'zscore kz m', 'hello 3', 'zscore kz m');
    expect(await client.command('zscore', 'kz', 'm')).toMatchObject({ type: 'double' });
  });

  test.each([['watch k'], ['client tracking on']])('is bypassed after %s', async (line) => {
    const { client, source } = await start(cache);
    await step(client, 'hello 3', 'get k');
    await run(source, 'set k new');
    expect(await step(client, line, 'get k')).toEqual(['OK', 'new']);
  });

  test('is bypassed after a write without a reply', async () => {
    const { proxy, client } = await start(cache);
    await run(client, 'get k');
    await client.send(encodeLines(['client reply skip', 'set k new']));
    expect(await step(client, 'get k', 'get k')).toEqual(['new', 'new']);
    expect(proxy.stats().plugins.cacheHitsTotal).toBe(0);
  });

  test('evicts the oldest replies at bytesMax', async () => {
    const { proxy, client } = await start({ ...cache, bytesMax: 10_000 });
    await run(client, ...Array.from({ length: 100 }, (_, i) => `get k${i}`));
    await step(client, 'get k99', 'get k0');
    expect(proxy.stats().plugins).toMatchObject({ cacheHitsTotal: 1, cacheMissesTotal: 101 });
  });
});

describe('audit log', () => {
  async function useFile(): Promise<string> {
    const folder = await mkdtemp(path.join(tmpdir(), 'undermoon-audit-'));
    onTestFinished(() => rm(folder, { recursive: true }));
    return path.join(folder, 'audit.log');
  }

  async function readRecords(file: string): Promise<Record<string, unknown>[]> {
    const lines = (await readFile(file, 'utf8')).split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  }

  test('records each command and denial once, without values or passwords', async () => {
    const file = await useFile();
    const options = { authenticate, plugins: [denyCommands(['del'])] };
    const { proxy, client } = await start({ use: 'audit-log', path: file }, options);
    await step(
      client,
      'get k',
      'auth é\u2028 secret',
      'auth tenant1 pw',
      'select 1',
      'set a\n"b secret',
    );
    await step(client, 'incr a\n"b', 'del k', 'config get save', 'secret', 'multi');
    await run(client, 'set k secret', 'reset');
    await proxy.close();
    const sender = { client: like(/^127/), user: 'default', tenant: 'tenant1:', database: 1 };
    expect(await readRecords(file)).toMatchObject([
      { user: null, command: 'get', outcome: 'denied', reason: 'unauthenticated' },
      { command: 'auth', outcome: 'denied', reason: 'login', username: like(/./) },
      { ...sender, database: 0, command: 'auth', outcome: 'ok' },
      { command: 'select', outcome: 'ok' },
      { ...sender, time: like(/Z$/), command: 'set', keys: ['a\\n\\"b'], outcome: 'ok' },
      { command: 'incr', outcome: 'error', error: 'ERR' },
      { command: 'del', outcome: 'denied', plugin: 'deny-commands' },
      { command: 'config|get', outcome: 'denied', error: 'NOPERM' },
      { command: null },
      { command: 'multi' },
      { ...sender, command: 'set', outcome: 'error' },
    ]);
    expect(await readFile(file, 'utf8')).not.toMatch(/secret|[^\n -~]/);
    expect((await stat(file)).mode & 0o777).toBe(0o600);
  });

  test('records logins regardless of match', async () => {
    const file = await useFile();
    const { proxy, client } = await start({ use: 'audit-log', path: file, match: ['del'] });
    await step(client, 'acl setuser a on >secret', 'hello 3 auth a secret', 'auth default x');
    await proxy.close();
    expect(await readRecords(file)).toMatchObject([
      { user: 'a', command: 'auth', outcome: 'ok' },
      { user: 'default', command: 'auth', outcome: 'ok' },
    ]);
  });

  test('loses nothing in a burst that exceeds the buffer', async () => {
    const file = await useFile();
    const { proxy, client } = await start({ use: 'audit-log', path: file, bytesMax: 1024 });
    await run(client, 'multi', ...Array<string>(100).fill('exists k'), 'del hidden', 'exec');
    await proxy.close();
    const records = await readRecords(file);
    expect(records).toHaveLength(103);
    expect(records).toContainEqual(expect.objectContaining({ command: 'del', keys: ['hidden'] }));
  });

  test('loses nothing from two threads through a rotation', async () => {
    const file = await useFile();
    const plugin = { use: 'audit-log', path: file, match: ['@write'], args: true } as const;
    const { proxy, client } = await start(plugin, { threads: 2, sockets: 'raw-handle' });
    const clients = [client, await open(proxy.address)];
    const lines = Array.from({ length: 500 }, () => ['set k v', 'get k']).flat();
    await Promise.all(clients.map((each) => run(each, ...lines)));
    await untilCounted(proxy, 'auditWrittenTotal', 1000);
    await rename(file, `${file}.1`);
    await Promise.all(clients.map((each) => run(each, ...lines)));
    await proxy.close();
    for (const name of [file, `${file}.1`]) {
      const records = await readRecords(name);
      expect(records.map(({ args }) => String(args))).toEqual(Array(1000).fill('k,v'));
    }
  });

  test.runIf(process.platform === 'linux')(
    'buffers, then drops and says so, while the disk is full',
    async () => {
      const file = await useFile();
      await symlink('/dev/full', file);
      const { proxy, client, warnings } = await start({
        use: 'audit-log',
        path: file,
        bytesMax: 1024,
      });
      await run(client, ...Array.from({ length: 20 }, () => 'incr n'));
      await expect.poll(() => warnings, WAIT).toContainEqual(like(/ENOSPC/));
      await unlink(file);
      await untilCounted(proxy, 'auditWrittenTotal', 1);
      const records = await readRecords(file);
      const dropped = proxy.stats().plugins.auditDroppedTotal!;
      expect([records.length - 1 + dropped, records.at(-1)?.['dropped']]).toEqual([20, dropped]);
    },
  );

  test('does not start without its folder', async () => {
    await expect(start({ use: 'audit-log', path: '/no/such/folder' })).rejects.toThrow(
      /ENOENT.*Set path/,
    );
  });
});

test('rateLimit spares health checks and handshakes, but nothing that is queued, large or frequent', async () => {
  const proxy = await useProxy({ upstream: url(0), plugins: [rateLimit({ perSecond: 0.001 })] });
  const client = await open(proxy.address);
  const limited = like(/^RATELIMIT/);
  expect(await run(client, 'get k', 'get k')).toEqual(['null', limited]);
  const spared = [...Array<string>(50).fill('ping'), 'select 0', 'client setname a', 'info server'];
  expect(await run(client, ...spared)).not.toContainEqual(limited);
  expect(await run(client, `ping ${'x'.repeat(300)}`, 'multi', 'ping', 'discard')).toEqual([
    limited,
    'OK',
    limited,
    'OK',
  ]);
  expect(await run(client, ...Array<string>(200).fill('echo a'))).toContainEqual(limited);
});
