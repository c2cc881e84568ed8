import { systemClock } from '@undermoon/runtime/node';
import { stringKeySlot } from '@undermoon/slots';
import { RawClient, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { setCluster } from './fixture.ts';
import { HALVES, replyToString, replyToStrings } from './standalone-fixture.ts';

const names = Array.from({ length: 50 }, (_, i) => `key:${i}`);
const low = names.find((name) => stringKeySlot(name) <= 8191) ?? '';
const high = names.find((name) => stringKeySlot(name) > 8191) ?? '';

// The first proxy uses active redirection and the second replies MOVED.
let servers: RedisServer[] = [];
let proxies: ProxyServer[] = [];
let active: RawClient;
let redirecting: RawClient;

beforeAll(async () => {
  servers = await Promise.all(HALVES.map(() => startRedis()));
  proxies = HALVES.map((_, i) =>
    createProxyServer({ address: '127.0.0.1:0', activeRedirection: i === 0 }),
  );
  await Promise.all(proxies.map((proxy) => proxy.listen()));
  await sendMetadata(0, 1);
  await sendMetadata(1, 1);
  active = await RawClient.connect(proxies[0]?.address ?? '');
  redirecting = await RawClient.connect(proxies[1]?.address ?? '');
});

afterAll(async () => {
  await active.close();
  await redirecting.close();
  for (const proxy of proxies) proxy.destroy();
  await Promise.all(servers.map((server) => server.stop()));
});

async function sendMetadata(i: number, epoch: number): Promise<void> {
  const peers = [[proxies[1 - i]?.address ?? '', HALVES[1 - i] ?? '']] as const;
  await setCluster(proxies[i]!, [[servers[i]?.address ?? '', HALVES[i] ?? '']], { peers, epoch });
}

test('executes commands for local keys whether or not hops remain', async () => {
  expect(replyToString(await active.command('UMFORWARD', '3', 'SET', low, 'a'))).toBe('OK');
  expect(replyToString(await active.command('umforward', '0', 'get', low))).toBe('a');
  expect(replyToString(await redirecting.command('UMFORWARD', '0', 'SET', high, 'b'))).toBe('OK');
  expect(replyToStrings(await redirecting.command('UMFORWARD', '1', 'MGET', high, high))).toEqual([
    'b',
    'b',
  ]);
});

test('forwards commands for remote keys with one hop less, or redirects them', async () => {
  expect(replyToString(await active.command('UMFORWARD', '1', 'SET', high, 'c'))).toBe('OK');
  expect(replyToString(await redirecting.command('GET', high))).toBe('c');
  expect(replyToString(await active.command('UMFORWARD', '0', 'SET', high, 'd'))).toBe(
    'ERR_TOO_MANY_REDIRECTIONS',
  );
  expect(replyToString(await redirecting.command('GET', high))).toBe('c');
  expect(replyToString(await redirecting.command('UMFORWARD', '5', 'GET', low))).toBe(
    `MOVED ${stringKeySlot(low)} ${proxies[0]?.address}`,
  );
});

test('applies the hop limit to the parts of a multi-key command', async () => {
  const MGET = ['MGET', low, high];
  await active.command('MSET', low, 'l', high, 'h');
  expect(replyToStrings(await active.command('UMFORWARD', '1', ...MGET))).toEqual(['l', 'h']);
  expect(replyToString(await active.command('UMFORWARD', '0', ...MGET))).toBe(
    'ERR_TOO_MANY_REDIRECTIONS',
  );
  expect(replyToStrings(await active.command('UMFORWARD', '0', 'MGET', low, low))).toEqual([
    'l',
    'l',
  ]);
  expect(replyToString(await active.command('UMFORWARD', '1', 'MSET', low, 'm', high, 'i'))).toBe(
    'OK',
  );
  expect(replyToStrings(await active.command(...MGET))).toEqual(['m', 'i']);
  expect(replyToString(await redirecting.command('UMFORWARD', '1', ...MGET))).toMatch(/^CROSSSLOT/);
});

test.each([
  ['SET', high, 'v'],
  ['MSET', low, 'v', high, 'v'],
])("includes the other proxy's server in a WAIT after %s", async (...write) => {
  await using client = await RawClient.connect(proxies[0]?.address ?? '');
  await using server = await RawClient.connect(servers[1]?.address ?? '');
  await server.command('CONFIG', 'RESETSTAT');
  expect(replyToString(await client.command('UMFORWARD', '1', ...write))).toBe('OK');
  expect(replyToString(await client.command('WAIT', '0', '0'))).toBe('0');
  expect(replyToString(await server.command('INFO', 'commandstats'))).toContain('cmdstat_wait:');
});

test('blocks a forwarded command during CLIENT PAUSE and keeps its hop limit', async () => {
  await using other = await RawClient.connect(proxies[0]?.address ?? '');
  await other.command('CLIENT', 'PAUSE', '100000', 'WRITE');
  const paused = Promise.all([
    active.command('UMFORWARD', '0', 'SET', high, 'x'),
    active.command('UMFORWARD', '1', 'SET', high, 'y'),
  ]);
  expect(replyToString(await other.command('CLIENT', 'UNPAUSE'))).toBe('OK');
  expect((await paused).map(replyToString)).toEqual(['ERR_TOO_MANY_REDIRECTIONS', 'OK']);
});

test('stops at the hop limit when proxies disagree about the owner', async () => {
  // Each hop needs a connection of its own: on a shared one, its reply would wait for that of the hop before it.
  // Nor may it wait for that hop as for an old write, which a slow machine would cause. So the time of day stands still.
  const startMs = systemClock.now();
  const clock = { ...systemClock, now: () => startMs };
  const both = [0, 1].map(() =>
    createProxyServer({
      address: '127.0.0.1:0',
      activeRedirection: true,
      backendConnNum: 8,
      clock,
    }),
  );
  await Promise.all(both.map((proxy) => proxy.listen()));
  for (const [i, proxy] of both.entries()) {
    await setCluster(proxy, [], { peers: [[both[1 - i]?.address ?? '', '0-16383']] });
  }
  await using client = await RawClient.connect(both[0]?.address ?? '');
  const replies = await Promise.all([
    client.command('UMFORWARD', '4', 'GET', low),
    client.command('UMFORWARD', '3', 'GET', high),
    client.command('UMFORWARD', '3', 'MGET', low, high),
    client.command('PING'),
  ]);
  expect(replies.map(replyToString)).toEqual([
    'ERR_TOO_MANY_REDIRECTIONS',
    'ERR_TOO_MANY_REDIRECTIONS',
    'ERR_TOO_MANY_REDIRECTIONS',
    'PONG',
  ]);
  for (const proxy of both) proxy.destroy();
});

test.each([
  [['UMFORWARD'], 'Missing sub command'],
  [['UMFORWARD', Buffer.from([0xff])], 'Invalid sub command'],
  [['UMFORWARD', 'x', 'GET', 'a'], 'invalid redirection times'],
  [['UMFORWARD', '-1', 'GET', 'a'], 'invalid redirection times'],
  [['UMFORWARD', '1'], 'missing forwarded command'],
  [['UMFORWARD', '1', 'GET'], "ERR wrong number of arguments for 'get' command"],
  [
    ['UMFORWARD', '1', 'UMCTL', 'SHUTDOWN'],
    'ERR UMFORWARD supports only key commands outside transactions',
  ],
  [
    ['UMFORWARD', '1', 'NOSUCH', 'a'],
    'ERR UMFORWARD supports only key commands outside transactions',
  ],
])('rejects %j', async (args, error) => {
  expect(replyToString(await active.command(...args))).toBe(error);
});

test('requires authentication, also for forwarded commands', async () => {
  const proxy = createProxyServer({ address: '127.0.0.1:0', password: 'secret' });
  await proxy.listen();
  await using client = await RawClient.connect(proxy.address);
  expect(replyToString(await client.command('UMFORWARD', '1', 'GET', 'a'))).toMatch(/^NOAUTH/);
  proxy.destroy();
});
