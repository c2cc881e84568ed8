import { stringKeySlot } from '@undermoon/slots';
import { RawClient } from '@undermoon/testkit';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { ALL_SLOTS, setCluster, SHORTEST_HOLD } from './fixture.ts';
import { high, low, type MovingSlots, startMovingSlots } from './moving-slots.ts';
import { replyToString, replyToStrings, startStandalonePair } from './standalone-fixture.ts';
import { useServers } from './use-servers.ts';

const servers = useServers(3);
let moving: MovingSlots;
let client: RawClient;
const [key = '', other = ''] = high;

beforeEach(async () => {
  await open({});
  return closeAll;
});

async function closeAll(): Promise<void> {
  await client.close();
  moving.stop();
}

async function open(options: ProxyServerOptions): Promise<void> {
  moving = await startMovingSlots(servers, options);
  client = await RawClient.connect(moving.proxies[0]?.standaloneAddress ?? '');
}

test('follows a redirection from a proxy with newer metadata and keeps replies in order', async () => {
  await moving.makeFirstStale();
  const keys = high.flatMap((one, i) => [one, low[i] ?? one]);
  const commands = keys.flatMap((one) => [
    ['SET', one, `value of ${one}`],
    ['INCR', `n{${one}}`],
    ['GET', one],
    ['LPUSH', one, 'x'],
  ]);
  const replies = (await Promise.all(commands.map((args) => client.command(...args)))).map(
    replyToString,
  );
  keys.forEach((one, i) => {
    expect(replies[4 * i]).toBe('OK');
    expect(replies[4 * i + 2]).toBe(`value of ${one}`);
    expect(replies[4 * i + 3]).toMatch(/^WRONGTYPE/);
  });
  // No command was executed twice.
  for (const one of new Set(keys)) {
    expect(replyToString(await client.command('GET', `n{${one}}`))).toBe(
      String(keys.filter((k) => k === one).length),
    );
  }
  await using direct = await RawClient.connect(servers[2]?.address ?? '');
  expect(replyToString(await direct.command('EXISTS', ...high))).toBe(String(high.length));
});

test('passes large values and partial replies before and after a redirection', async () => {
  await moving.makeFirstStale();
  const value = 'v'.repeat(300_000);
  const commands = high.flatMap((one, i) => [
    ['SET', low[i] ?? one, value],
    ['SET', one, value],
    ['GET', low[i] ?? one],
    ['GET', one],
  ]);
  const replies = (await Promise.all(commands.map((args) => client.command(...args)))).map(
    replyToString,
  );
  replies.forEach((reply, i) => expect(reply).toBe(i % 4 < 2 ? 'OK' : value));
});

test('follows redirections for split commands, transactions and scripts', async () => {
  for (const proxy of [0, 1, 2]) await moving.sendMetadata(proxy, 2, 1);
  const digest = replyToString(await client.command('SCRIPT', 'LOAD', 'return {KEYS[1], ARGV[1]}'));
  await moving.sendMetadata(1, 2, 2);
  await moving.sendMetadata(2, 2, 2);
  const keys = [...high, ...low];
  expect(replyToString(await client.command('MSET', ...keys.flatMap((one) => [one, one])))).toBe(
    'OK',
  );
  expect(replyToStrings(await client.command('MGET', ...keys))).toEqual(keys);
  const replies = await Promise.all([
    client.command('INCR', `n{${key}}`),
    client.command('MULTI'),
    client.command('INCR', `n{${key}}`),
    client.command('INCR', `n{${key}}`),
    client.command('PING'),
    client.command('EXEC'),
    client.command('GET', `n{${key}}`),
    client.command('MULTI'),
    client.command('MSET', key, 'a', other, 'b'),
    client.command('MGET', key, other),
    client.command('EXEC'),
    client.command('GET', other),
  ]);
  expect(replyToStrings(replies[5])).toEqual(['2', '3', 'PONG']);
  expect(replies[10]).toMatchObject({ items: [{ value: 'OK' }, { type: 'array' }] });
  expect(replyToString(replies[11])).toBe('b');
  expect([0, 1, 2, 3, 6].map((i) => replyToString(replies[i]))).toEqual([
    '1',
    'OK',
    'QUEUED',
    'QUEUED',
    '3',
  ]);
  expect(replyToStrings(await client.command('EVALSHA', digest, '1', key, 'x'))).toEqual([
    key,
    'x',
  ]);
});

test('follows redirections for SPUBLISH and keeps replies in order', async () => {
  await moving.makeFirstStale();
  await using subscriber = await RawClient.connect(moving.proxies[2]?.address ?? '');
  await subscriber.command('SSUBSCRIBE', key);
  const texts = Array.from({ length: 20 }, (_, i) => `message ${i}`);
  const commands = texts.flatMap((text) => [
    ['INCR', `n{${key}}`],
    ['SPUBLISH', key, text],
    ['ECHO', text],
    ['GET', `n{${key}}`],
  ]);
  const replies = await Promise.all(commands.map((args) => client.command(...args)));
  expect(replies.map(replyToString)).toEqual(
    texts.flatMap((text, i) => [String(i + 1), '1', text, String(i + 1)]),
  );
  const messages = await subscriber.replies(texts.length);
  expect(messages.map((message) => replyToStrings(message)[2])).toEqual(texts);
  // Redirect to a local server, which counts subscribed proxies rather than clients.
  await moving.sendMetadata(1, 0, 0);
  await moving.sendMetadata(0, 2, 1);
  await moving.sendMetadata(2, 0, 0);
  const waiting = client.command('SPUBLISH', key, 'here');
  await moving.sendMetadata(0, 0, 0);
  expect(replyToString(await waiting)).toBe('0');
});

test('aborts EXEC when WATCH was sent to a proxy that no longer owns the slot', async () => {
  await moving.makeFirstStale();
  expect(replyToString(await client.command('WATCH', key))).toBe('OK');
  const replies = await Promise.all([
    client.command('SET', key, 'mine'),
    client.command('GET', key),
    client.command('MULTI'),
    client.command('SET', key, 'never'),
    client.command('EXEC'),
    client.command('GET', key),
  ]);
  expect([0, 1, 5].map((i) => replyToString(replies[i]))).toEqual(['OK', 'mine', 'mine']);
  expect(replies[4]).toMatchObject({ type: 'null' });
  await moving.sendMetadata(0, 2, 2);
  await client.command('WATCH', key);
  await client.command('MULTI');
  await client.command('SET', key, 'now');
  expect(replyToStrings(await client.command('EXEC'))).toEqual(['OK']);
});

test('sends a blocking command to the current owner of the slot', async () => {
  await moving.makeFirstStale();
  const helper = await RawClient.connect(moving.proxies[2]?.standaloneAddress ?? '');
  const popped = client.command('BLPOP', key, '0');
  await helper.command('RPUSH', key, 'element');
  expect(replyToStrings(await popped)).toEqual([key, 'element']);
  expect(replyToString(await client.command('PING'))).toBe('PONG');
  await helper.close();
});

test('keeps a command blocked on the new owner when its slot migrates', async () => {
  await moving.sendMetadata(1, 2, 1);
  await moving.sendMetadata(2, 2, 1);
  await moving.sendMetadata(0, 2, 1);
  const popped = client.command('BLPOP', key, '0');
  await waitUntilBlocked(1);
  await moving.sendMetadata(2, 2, 2);
  await moving.sendMetadata(1, 2, 2);
  await moving.sendMetadata(0, 2, 2);
  await waitUntilBlocked(2);
  await using direct = await RawClient.connect(servers[2]?.address ?? '');
  await direct.command('RPUSH', key, 'element');
  expect(replyToStrings(await popped)).toEqual([key, 'element']);
});

test('keeps a command blocked when its peer leaves the routing table', async () => {
  // The peer rejects this login, which is meant for the servers.
  const login = { backendUsername: 'proxy', backendPassword: 'secret' };
  const pair = await startStandalonePair(login, '--user proxy on >secret ~* &* +@all'.split(' '));
  onTestFinished(() => pair.stop());
  await using worker = await pair.connect(0);
  await using near = await RawClient.connect(pair.redis[0]!.address);
  await using far = await RawClient.connect(pair.redis[1]!.address);
  const popped = worker.command('BLPOP', 'a', '0');
  const fetchInfo = async (): Promise<string> =>
    replyToString(await far.command('INFO', 'clients'));
  await expect.poll(fetchInfo).toContain('blocked_clients:1');

  await near.command('RPUSH', 'a', 'element');
  await setCluster(pair.proxies[0]!, [[pair.redis[0]!.address, ALL_SLOTS]], { epoch: 100 });

  expect(replyToStrings(await popped)).toEqual(['a', 'element']);
});

/** Resolves once a client is blocked on the Redis server. */
async function waitUntilBlocked(server: number): Promise<void> {
  await using direct = await RawClient.connect(servers[server]?.address ?? '');
  while (!replyToString(await direct.command('INFO', 'clients')).includes('blocked_clients:1'));
}

test.each([
  [{}],
  // With active redirection, both proxies could forward to each other over the same connections.
  [{ activeRedirection: true }],
])('retries while two proxies redirect to each other until one is updated, %o', async (options) => {
  await closeAll();
  await open(options);
  await moving.makeThirdStale();
  const replies = Promise.all([
    client.command('SET', key, 'a'),
    client.command('SET', other, 'b'),
    client.command('MGET', key, other, low[0] ?? ''),
    client.command('PING'),
  ]);
  await using direct = await RawClient.connect(moving.proxies[2]?.address ?? '');
  const asked = async (): Promise<string> => replyToString(await direct.command('INFO', 'stats'));
  while (!/internal_error_replies:[3-9]/.test(await asked()));
  await moving.sendMetadata(2, 1, 2);
  const [first, second, list, pong] = await replies;
  expect([first, second, pong].map(replyToString)).toEqual(['OK', 'OK', 'PONG']);
  expect(replyToStrings(list).slice(0, 2)).toEqual(['a', 'b']);
});

test('replies with an error rather than MOVED when the proxies never agree', async () => {
  await closeAll();
  await open(SHORTEST_HOLD);
  await moving.makeThirdStale();
  const replies = await Promise.all([
    client.command('SET', key, 'a'),
    client.command('MSET', key, 'a', other, 'b'),
    client.command('BLPOP', key, '0'),
    client.command('PING'),
  ]);
  const slot = stringKeySlot(key);
  for (const reply of replies.slice(0, 3)) {
    expect(replyToString(reply)).toMatch(/^CLUSTERDOWN no proxy served slot \d+ within 600 ms/);
  }
  expect(replyToString(replies[0])).toContain(`slot ${slot}`);
  expect(replyToString(replies[3])).toBe('PONG');
  expect(replyToString(await client.command('EXISTS', low[0] ?? ''))).toBe('0');
});

test('follows redirects for commands that exceed redirectBytesMax', async () => {
  await closeAll();
  await open({ internalLimits: { redirectBytesMax: 1000 } });
  await moving.makeFirstStale();
  const large = 'v'.repeat(2000);
  const replies = await Promise.all([
    client.command('SET', key, large),
    client.command('SPUBLISH', key, large),
    client.command('STRLEN', key),
  ]);
  expect(replies.map(replyToString)).toEqual(['OK', '0', '2000']);
});

test('tolerates a client that disconnects while its command is being redirected', async () => {
  await moving.makeThirdStale();
  const going = await RawClient.connect(moving.proxies[0]?.standaloneAddress ?? '');
  await going.send(Buffer.from(`SET ${key} gone\r\nBLPOP ${key} 0\r\n`));
  await going.close();
  const reply = client.command('SET', key, 'here');
  await moving.sendMetadata(2, 1, 2);
  expect(replyToString(await reply)).toBe('OK');
});

test('follows redirections when all proxies announce the same host to clients', async () => {
  await closeAll();
  await open({ clientHost: 'clients.example' });
  await moving.makeFirstStale();
  for (const one of high)
    expect(replyToString(await client.command('SET', one, 'value'))).toBe('OK');
  const [first, ...others] = moving.proxies;
  await using direct = await RawClient.connect(first?.address ?? '');
  const moved = replyToString(await direct.command('GET', key));
  const port = /^MOVED \d+ clients\.example:(\d+)$/.exec(moved)?.[1];
  expect(others.map(({ address }) => address.split(':')[1])).toContain(port);
  expect(JSON.stringify(await direct.command('CLUSTER', 'SHARDS'))).not.toContain('127.0.0.1');
});
