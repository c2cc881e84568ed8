// What clients send when they connect or check health, while one of two shards is frozen or dead. Backend timeouts are
// longer than the tests, so a command that waits for that shard never gets its reply.
import { systemClock } from '@undermoon/runtime/node';
import { RawClient, type RedisServer } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startStandalonePair } from './standalone-fixture.ts';
import { type Send, useClient, useProxy, useRedis } from './upstream/helpers.ts';

const OPTIONS = { backendTimeoutMs: 600_000, backendConnectTimeoutMs: 600_000 };
const LIMITS = { briefWaitMs: 100 };
/** One key for each half of the slots. */
const KEYS = ['b', 'a'] as const;

interface Shards {
  readonly servers: readonly RedisServer[];
  readonly address: string;
  readonly connect: () => Promise<Send>;
}

async function startUpstream(internalLimits = LIMITS): Promise<Shards> {
  const servers = await Promise.all([useRedis(), useRedis()]);
  const upstream = { shards: servers.map(({ address }) => `redis://${address}`) };
  const proxy = await useProxy({ ...OPTIONS, upstream, internalLimits });
  return { servers, address: proxy.address, connect: () => useClient(proxy) };
}

async function startCluster(internalLimits = LIMITS): Promise<Shards> {
  const pair = await startStandalonePair({ ...OPTIONS, internalLimits });
  onTestFinished(() => pair.stop());
  const address = pair.proxies[0]!.standaloneAddress!;
  return { servers: pair.redis, address, connect: () => useClient({ address }) };
}

async function freeze(server: RedisServer): Promise<void> {
  await server.kill('SIGSTOP');
  onTestFinished(() => server.kill('SIGCONT'));
}

/** Repeats INFO until no server was late, which can happen to a healthy one on a loaded machine. */
async function expectCurrent(client: Send, text: string): Promise<void> {
  await expect
    .poll(() => client('INFO'))
    .toSatisfy((info: string) => info.includes(text) && !info.includes('Freshness'));
}

describe.for([
  ['the first upstream shard', startUpstream, 0],
  ["the proxy's own server", startCluster, 0],
  ['the server of another proxy', startCluster, 1],
] as const)('while %s is frozen', ([, start, frozen]) => {
  test('serves a new client, and reports that keys are unknown', async () => {
    const { servers, connect } = await start();
    await freeze(servers[frozen]!);
    const client = await connect();
    expect(await client('INFO')).toMatch(/loading:0[^]*missing_servers:[12]/);
    expect(await client('INFO', 'keyspace')).toMatch(/^-TRYAGAIN cannot count the keys/);
    expect(await client('CONFIG', 'GET', 'maxmemory')).toEqual(['maxmemory', '0']);
    expect(await client('COMMAND', 'COUNT')).toBeTruthy();
    expect(await client('COMMAND', 'DOCS')).toContain('get');
    expect(await client('MODULE', 'LIST')).toBeInstanceOf(Array);
    const digest = String(await client('SCRIPT', 'LOAD', 'return "x"'));
    expect(String(await client('SCRIPT', 'EXISTS', digest, 'f'.repeat(40)))).toBe('1,0');
    expect(await client('EVALSHA', digest, '1', KEYS[1 - frozen]!)).toBe('x');
    expect(await client('SCRIPT', 'LOAD', 'return (')).toMatch(/^-ERR Error compiling/);
    expect(await client('PING')).toBe('PONG');
    expect(await (await connect())('SUBSCRIBE', 'news')).toContain('news');

    await servers[frozen]!.kill('SIGCONT');
    expect(await client('EVALSHA', digest, '1', KEYS[frozen])).toBe('x');
    await expectCurrent(client, '# Keyspace');
  });

  test('INFO counts its keys from its last reply, and says so', async () => {
    const { servers, connect } = await start();
    const client = await connect();
    await client('MSET', 'a', '1', 'b', '1');
    await expectCurrent(client, 'db0:keys=2,');
    await freeze(servers[frozen]!);
    await client('SET', `{${KEYS[1 - frozen]}}2`, '1');
    await expect
      .poll(() => client('INFO', 'keyspace'))
      .toMatch(/db0:keys=3,[^]*stale_servers:1\r\nmissing_servers:0\r\nstale_max_sec:\d+/);
  });
});

test('enables tracking without a frozen shard, and invalidates all keys once that has joined', async () => {
  const { servers, address } = await startUpstream();
  await freeze(servers[1]!);
  await using client = await RawClient.connect(address);
  await client.command('HELLO', '3');
  expect(await client.command('CLIENT', 'TRACKING', 'ON', 'BCAST')).toMatchObject({ value: 'OK' });
  await servers[1]!.kill('SIGCONT');
  expect(await client.reply()).toMatchObject({ type: 'push', items: [{}, { type: 'null' }] });
});

test('INFO is current, and concurrent requests share their queries', async () => {
  const { servers, connect } = await startUpstream({ briefWaitMs: 60_000 });
  const [server, client] = await Promise.all([useClient(servers[0]!), connect()]);
  const clients = await Promise.all(Array.from({ length: 50 }, connect));
  const [, info] = await Promise.all([client('SET', 'b', '1'), client('INFO', 'keyspace')]);
  expect(info).toContain('db0:keys=1,');
  await server('CONFIG', 'RESETSTAT');
  for (const reply of await Promise.all(clients.map((one) => one('INFO'))))
    expect(reply).toContain('db0:keys=1,');
  const stats = String(await server('INFO', 'commandstats'));
  expect(Number(/cmdstat_info:calls=(\d+)/.exec(stats)?.[1])).toBeLessThan(25);
  expect(stats).not.toContain('cmdstat_scan');
});

test('a bare INFO reuses replies for a second, unless the client has changed something', async () => {
  let nowMs = systemClock.monotonicMs();
  const clock = { ...systemClock, monotonicMs: () => nowMs };
  const pair = await startStandalonePair({
    ...OPTIONS,
    clock,
    internalLimits: { briefWaitMs: 60_000 },
  });
  onTestFinished(() => pair.stop());
  const address = pair.proxies[0]!.standaloneAddress!;
  const [reader, writer] = await Promise.all([useClient({ address }), useClient({ address })]);
  const remote = await useClient(pair.redis[1]!);
  await remote('SET', '{a}1', 'x');
  expect(await reader('INFO')).toContain('db0:keys=1,');
  await writer('SET', '{a}2', 'x');
  expect(await reader('INFO')).toContain('db0:keys=1,');
  expect(await reader('INFO', 'keyspace')).toContain('db0:keys=2,');
  nowMs++;
  expect(await writer('INFO')).toContain('db0:keys=2,');
  await remote('SET', '{a}3', 'x');
  nowMs += 1000;
  expect(await reader('INFO')).toContain('db0:keys=3,');
  const local = await useClient(pair.redis[0]!);
  await local('SET', '{b}1', 'x');
  expect(await reader('INFO')).toContain('db0:keys=3,');
  const clustered = await useClient(pair.proxies[0]!);
  expect(await clustered('INFO')).toContain('db0:keys=1,');
  await local('DEL', '{b}1');
  expect(await clustered('INFO')).not.toContain('db0:');
  // The proxy's own fields are never reused.
  expect(await reader('INFO')).toContain('connected_clients:3\r');
  await local('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-lru');
  await reader('CONFIG', 'RESETSTAT');
  nowMs++;
  expect(await reader('INFO')).toContain('maxmemory_policy:allkeys-lru');
  await freeze(pair.redis[1]!);
  nowMs += 999;
  expect(await writer('INFO')).toContain('db0:keys=3,');
});

test('FLUSHALL does not trust an outdated list of databases', async () => {
  const { servers, connect } = await startCluster();
  const [client, other] = await Promise.all([connect(), connect()]);
  await expectCurrent(client, '# Keyspace');
  const select = async (database: number): Promise<void> => {
    expect(await client('SELECT', `${database}`)).toBe('OK');
  };
  const remote = await useClient(servers[1]!);
  const databases = { local: 0, remote: 0 };
  for (let database = 1; databases.local === 0 || databases.remote === 0; database++) {
    await select(database);
    const before = await remote('INFO', 'keyspace');
    await client('SET', 'k', '1');
    databases[before === (await remote('INFO', 'keyspace')) ? 'local' : 'remote'] = database;
  }
  await select(databases.local);
  await freeze(servers[1]!);
  const flushed = client('FLUSHALL');
  // By now the other proxy has replied from its snapshot.
  for (let i = 0; i < 2; i++) await other('INFO', 'keyspace');
  await other('SUBSCRIBE', 'a');
  await servers[1]!.kill('SIGCONT');
  expect(await flushed).toBe('OK');
  await select(databases.remote);
  expect(await client('GET', 'k')).toBeNull();
});
