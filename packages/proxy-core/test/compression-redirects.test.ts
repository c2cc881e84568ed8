// Compression on the slow path: commands that are redirected between proxies with different metadata, or retried
// after a lost connection.
import { decompress } from '@bokuweb/zstd-wasm';
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { RawClient, type ScriptStep, startScriptedPeer } from '@undermoon/testkit';
import { beforeEach, expect, test } from 'vitest';
import { createProxyServer } from './program-proxy.ts';
import { ALL_SLOTS, setCluster } from './fixture.ts';
import { high, low, type MovingSlots, startMovingSlots } from './moving-slots.ts';
import { replyToString, replyToStrings } from './standalone-fixture.ts';
import { useServers } from './use-servers.ts';

const COMPRESSING = [['compression_strategy', 'set_get_only']] as const;
const MAGIC = '28b52ffd';
/** The compressed form of "value". */
const VALUE_FRAME = Buffer.from('28b52ffd004829000076616c7565', 'hex');
const PARTIAL = 'ERR unsupported string command when compression is enabled';
const LONG = 'long '.repeat(1000);

const servers = useServers(3);
let moving: MovingSlots;
let client: RawClient;
const [key = '', other = ''] = high;

beforeEach(async () => {
  moving = await startMovingSlots(servers, {}, COMPRESSING);
  client = await RawClient.connect(moving.proxies[0]?.standaloneAddress ?? '');
  return closeAll;
});

async function closeAll(): Promise<void> {
  await client.close();
  moving.stop();
}

/** Runs a command directly on one of the servers. */
async function direct(server: number, ...args: string[]): Promise<RespValue> {
  await using connection = await RawClient.connect(servers[server]?.address ?? '');
  return await connection.command(...args);
}

/** Returns the stored value after decompressing it exactly once. */
async function readDecompressed(server: number, of: string): Promise<string> {
  const reply = await direct(server, 'GET', of);
  const value = 'value' in reply && Buffer.isBuffer(reply.value) ? reply.value : Buffer.alloc(0);
  if (value.toString('hex', 0, 4) !== MAGIC) return `no frame: ${value.toString('latin1')}`;
  return Buffer.from(decompress(value)).toString();
}

async function query(...commands: string[][]): Promise<RespValue[]> {
  return Promise.all(commands.map((args) => client.command(...args)));
}

test('compresses a redirected string command once, on the target proxy', async () => {
  await moving.makeFirstStale();
  const replies = await query(
    ['SET', key, LONG],
    ['GET', key],
    ['GETSET', key, 'second'],
    ['SET', key, 'third', 'GET'],
    ['SETNX', `{${key}}nx`, 'nx'],
    ['SETEX', `{${key}}ex`, '100', 'ex'],
    ['GETEX', key, 'PERSIST'],
    ['MSET', `{${key}}a`, 'a', `{${key}}b`, 'b'],
    ['GETDEL', `{${key}}b`],
  );
  expect(replies.map(replyToString)).toEqual([
    'OK',
    LONG,
    LONG,
    'second',
    '1',
    'OK',
    'third',
    'OK',
    'b',
  ]);
  for (const [of, value] of [
    [key, 'third'],
    [`{${key}}nx`, 'nx'],
    [`{${key}}ex`, 'ex'],
    [`{${key}}a`, 'a'],
  ] as const) {
    expect([of, await readDecompressed(2, of)]).toEqual([of, value]);
  }
});

test('redirects each part of a split command with its values', async () => {
  await moving.makeFirstStale();
  const keys = [...high, ...low];
  await client.command('MSET', ...keys.flatMap((one) => [one, `value of ${one}`]));
  expect(replyToStrings(await client.command('MGET', ...keys))).toEqual(
    keys.map((one) => `value of ${one}`),
  );
  for (const one of keys) expect(await readDecompressed(2, one)).toBe(`value of ${one}`);
});

test('rejects partial-value commands on the proxy they are redirected to', async () => {
  await moving.makeFirstStale();
  const replies = await query(
    ['APPEND', key, 'x'],
    ['INCR', key],
    ['STRLEN', key],
    ['GETRANGE', key, '0', '1'],
    ['SETRANGE', key, '1', 'x'],
  );
  expect(replies.map(replyToString)).toEqual(Array.from({ length: 5 }, () => PARTIAL));
  const [, queued, , executed] = await query(['MULTI'], ['SET', key, 'v'], ['INCR', key], ['EXEC']);
  expect(replyToString(queued)).toBe('QUEUED');
  expect(replyToString(executed)).toMatch(/^EXECABORT .*unsupported string command/);
  expect((await client.command('GET', key)).type).toBe('null');
});

test('redirects a transaction as a unit and does not compress script writes', async () => {
  await moving.makeFirstStale();
  const script = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])";
  const replies = await query(
    ['MULTI'],
    ['SET', key, LONG],
    ['GET', key],
    ['SET', key, 'after', 'GET'],
    ['RPUSH', `{${key}}list`, 'element'],
    ['EXEC'],
    ['GET', key],
    ['EVAL', script, '1', other, 'by a script'],
    ['GET', other],
  );
  expect(replyToStrings(replies[5])).toEqual(['OK', LONG, LONG, '1']);
  expect(replies.slice(6).map(replyToString)).toEqual(['after', 'by a script', 'by a script']);
  expect(await readDecompressed(2, key)).toBe('after');
  expect(await readDecompressed(2, other)).toBe('no frame: by a script');
});

test("compresses and decompresses commands that are redirected back to the client's proxy", async () => {
  // The second proxy has assigned the upper half to the first, whose metadata is stale.
  await moving.sendMetadata(0, 1, 1);
  await moving.sendMetadata(2, 1, 0);
  await moving.sendMetadata(1, 1, 0);
  const waiting = query(
    ['SET', key, LONG],
    ['GET', key],
    ['GETSET', key, 'second'],
    ['APPEND', key, 'x'],
  );
  const split = client.command('MSET', other, 'of a split command', low[0] ?? '', 'at the second');
  await waitForRejections(1, 1);
  await moving.sendMetadata(0, 1, 0);
  expect((await waiting).map(replyToString)).toEqual(['OK', LONG, LONG, PARTIAL]);
  expect(replyToString(await split)).toBe('OK');
  expect(await readDecompressed(0, key)).toBe('second');
  expect(await readDecompressed(0, other)).toBe('of a split command');
  expect(await readDecompressed(1, low[0] ?? '')).toBe('at the second');
  expect(replyToStrings(await client.command('MGET', key, other, low[0] ?? ''))).toEqual([
    'second',
    'of a split command',
    'at the second',
  ]);
});

test('discards a transaction that was queued for another proxy and is redirected back', async () => {
  await moving.sendMetadata(0, 1, 1);
  await moving.sendMetadata(2, 1, 0);
  await moving.sendMetadata(1, 1, 0);
  const waiting = query(['MULTI'], ['SET', key, 'never'], ['EXEC'], ['GET', key]);
  await waitForRejections(1, 1);
  await moving.sendMetadata(0, 1, 0);
  const [, queued, executed, value] = await waiting;
  expect(replyToString(queued)).toBe('QUEUED');
  expect(replyToString(executed)).toMatch(/^EXECABORT .*compression/);
  expect(value?.type).toBe('null');
});

/** Sends `commands` through a proxy to a fake server that follows one script per connection. */
async function play(
  connections: readonly (readonly ScriptStep[])[],
  commands: readonly (readonly string[])[],
): Promise<string[]> {
  await using peer = await startScriptedPeer({ connections });
  const proxy = createProxyServer({ address: '127.0.0.1:0' });
  await proxy.listen();
  await setCluster(proxy, [[peer.address, ALL_SLOTS]], { roles: false, config: COMPRESSING });
  await using at = await RawClient.connect(proxy.address);
  await at.send(Buffer.concat(commands.map((args) => encodeCommand(args))));
  const replies = await at.replies(commands.length);
  await peer.done;
  proxy.destroy();
  return replies.map(replyToString);
}

const FRAME = Buffer.concat([Buffer.from('$14\r\n'), VALUE_FRAME, Buffer.from('\r\n')]);
const LOST: unknown = expect.stringMatching(/was lost, the command may have been executed$/);

test('retries and decompresses a read whose reply was lost, but does not retry a write', async () => {
  const replies = await play(
    [
      [
        { expect: ['GET', 'a'], reply: FRAME },
        { expect: ['GETEX', 'a', 'PERSIST'] },
        { expect: ['GET', 'a'], connection: 'reset' },
      ],
      [{ expect: ['GET', 'a'], reply: FRAME }],
    ],
    [
      ['GET', 'a'],
      ['GETEX', 'a', 'PERSIST'],
      ['GET', 'a'],
    ],
  );
  expect(replies).toEqual(['value', LOST, 'value']);
});

test('retries a read whose reply arrived only partially', async () => {
  const replies = await play(
    [
      [{ expect: ['GET', 'a'], reply: FRAME.subarray(0, 10), connection: 'end' }],
      [{ expect: ['GET', 'a'], reply: FRAME }],
    ],
    [['GET', 'a']],
  );
  expect(replies).toEqual(['value']);
});

/** Resolves once a proxy has rejected `count` commands. */
async function waitForRejections(proxy: number, count: number): Promise<void> {
  await using admin = await RawClient.connect(moving.proxies[proxy]?.address ?? '');
  await expect
    .poll(async () => {
      const stats = replyToString(await admin.command('INFO', 'stats'));
      return Number(/internal_error_replies:(\d+)/.exec(stats)?.[1]);
    })
    .toBeGreaterThanOrEqual(count);
}
