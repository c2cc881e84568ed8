import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import {
  createTestTls,
  findOpenssl,
  findRedis7,
  findRedis8,
  findValkey,
  RawClient,
  startFaultRelay,
  startRedis,
  until,
  type RedisServer,
} from '@undermoon/testkit';
import { getReplyText } from '@undermoon/resp';
import { describe, expect, it } from 'vitest';
import { readChanges, type Change, type ChangeFeed } from '../src/index.ts';
import { run, send } from './data-set.ts';

// Keep-alive pings would move the offsets at unpredictable times.
const ARGS = ['--repl-ping-replica-period', '3600'];
const toUrl = ({ address }: { address: string }): string => `redis://${address}`;

/** Returns the next change other than `disconnected`, which must have the given type. */
async function next<T extends Change['type']>(
  feed: ChangeFeed,
  type: T,
): Promise<Extract<Change, { type: T }>> {
  const isExpected = (change: Change): change is Extract<Change, { type: T }> =>
    change.type === type;
  for (;;) {
    const { value } = await feed.next();
    if (value !== undefined && isExpected(value)) return value;
    if (value?.type !== 'disconnected') throw new Error(`expected ${type}, got ${value?.type}`);
  }
}

async function nextWrite(feed: ChangeFeed): Promise<string[]> {
  const { commands } = await next(feed, 'write');
  return commands.map(({ database, name, args }) => [database, name, ...args].join(' '));
}

async function waitForInfo(client: RawClient, text: string): Promise<void> {
  const hasText = async (): Promise<boolean | undefined> =>
    getReplyText(await send(client, 'INFO', 'replication'))?.includes(text);
  await until(text, hasText, { timeoutMs: 20_000, intervalMs: 10 });
}

const engines = { 'Redis 7': findRedis7(), 'Redis 8': findRedis8(), 'Valkey 9': findValkey() };

describe.each(Object.entries(engines))('%s', (_name, engine) => {
  const start = (...args: string[]): Promise<RedisServer> =>
    startRedis({ engine: engine ?? '', args: [...ARGS, ...args] });

  it.skipIf(engine === null)('resumes after a failover and from a stored position', async () => {
    await using master = await start();
    await using replica = await start('--replicaof', master.host, `${master.port}`);
    await using client = await RawClient.connect(master);
    await using replicaClient = await RawClient.connect(replica);
    await run(client, [
      ['SELECT', '3'],
      ['SET', 'old', 'a', 'PXAT', '4000000000123'],
    ]);
    await waitForInfo(replicaClient, 'master_link_status:up');

    const urls = [master, replica].map(toUrl);
    await using feed = readChanges(urls);
    await next(feed, 'snapshot');
    const key = await next(feed, 'key');
    await next(feed, 'ready');
    await run(client, [['MULTI'], ['incr', 'n'], ['SELECT', '5'], ['INCR', 'n'], ['EXEC']]);
    expect(await nextWrite(feed)).toEqual(['3 INCR n', '5 INCR n']);
    await send(client, 'SET', 'before', '1');
    const { position } = await next(feed, 'write');
    expect(key).toMatchObject({
      database: 3,
      key: Buffer.from('old'),
      value: Buffer.from('a'),
      expiresAt: 4_000_000_000_123,
    });

    await send(client, 'SET', 'last', '1');
    const last = await next(feed, 'write');
    await waitForInfo(replicaClient, `master_repl_offset:${last.position.offset}\r`);
    await master.kill('SIGKILL');
    await run(replicaClient, [
      ['REPLICAOF', 'NO', 'ONE'],
      ['SET', 'after', '1'],
    ]);
    const stored = JSON.parse(JSON.stringify(position)) as typeof position;
    await using restarted = readChanges(urls, { from: stored });
    expect((await next(restarted, 'ready')).position.id).not.toBe(position.id);
    expect(await nextWrite(restarted)).toEqual(['5 SET last 1']);
    expect(await nextWrite(restarted)).toEqual(['0 SET after 1']);
    await next(feed, 'ready');
    expect(await nextWrite(feed)).toEqual(['0 SET after 1']);
  });

  it.skipIf(engine === null)('starts now without a backlog and knows the database', async () => {
    await using server = await start();
    await using client = await RawClient.connect(server);
    await run(client, [
      ['SELECT', '2'],
      ['SET', 'old', randomBytes(20_000)],
    ]);
    await using feed = readChanges(toUrl(server), { from: 'now' });
    await next(feed, 'ready');
    await send(client, 'SET', 'new', '1');
    expect(await nextWrite(feed)).toEqual(['2 SET new 1']);
    const stats = getReplyText(await send(client, 'INFO', 'stats')) ?? '';
    expect(Number(/total_net_repl_output_bytes:(\d+)/.exec(stats)?.[1])).toBeLessThan(10_000);
  });
});

it('knows the database when it follows a replica', async () => {
  await using master = await startRedis({ args: ARGS });
  await using replica = await startRedis({ replicaOf: master });
  await using client = await RawClient.connect(master);
  await using replicaClient = await RawClient.connect(replica);
  await waitForInfo(replicaClient, 'master_link_status:up');
  await run(client, [
    ['SELECT', '4'],
    ['SET', 'a', '1'],
    ['WAIT', '1', '0'],
  ]);
  await using feed = readChanges(toUrl(replica), { from: 'now' });
  await next(feed, 'ready');
  await send(client, 'SET', 'b', '1');
  expect(await nextWrite(feed)).toEqual(['4 SET b 1']);
});

it('delivers a transaction once and whole if the connection breaks within it', async () => {
  await using server = await startRedis({ args: ARGS });
  await using relay = await startFaultRelay({ target: server });
  await using client = await RawClient.connect(server);
  await using feed = readChanges(toUrl(relay), { from: 'now' });
  await next(feed, 'ready');
  const large = 'x'.repeat(1000);
  relay.truncateAfter(500, 'down');
  await run(client, [['MULTI'], ['SET', 'a', '1'], ['SELECT', '1'], ['SET', 'b', large], ['EXEC']]);
  await next(feed, 'disconnected');
  relay.truncateAfter(Infinity, 'down');
  await next(feed, 'ready');
  expect(await nextWrite(feed)).toEqual(['0 SET a 1', `1 SET b ${large}`]);
});

it('reports lost history as a snapshot, or throws if snapshots are not accepted', async () => {
  await using server = await startRedis({ args: ARGS });
  await using feed = readChanges(toUrl(server));
  await using strict = readChanges(toUrl(server), { from: 'now' });
  await next(feed, 'snapshot');
  await next(feed, 'ready');
  await next(strict, 'ready');
  await server.restart();
  await next(feed, 'snapshot');
  await expect(next(strict, 'ready')).rejects.toMatchObject({ code: 'HISTORY_LOST' });
});

it('leaves unread writes on the server and loses none', async () => {
  await using server = await startRedis({
    args: [...ARGS, '--client-output-buffer-limit', 'replica 0 0 0'],
  });
  await using client = await RawClient.connect(server);
  await using feed = readChanges(toUrl(server), { from: 'now' });
  await next(feed, 'ready');
  // More than the socket buffers of both sides can hold.
  const count = 64;
  const value = Buffer.alloc(1024 * 1024);
  for (let i = 0; i < count; i++) await send(client, 'SET', 'key', value.fill(i));
  const replicas = getReplyText(await send(client, 'CLIENT', 'LIST', 'TYPE', 'replica'));
  expect(Number(/omem=(\d+)/.exec(replicas ?? '')?.[1])).toBeGreaterThan(8 * value.length);
  for (let i = 0; i < count; i++) {
    const { commands } = await next(feed, 'write');
    expect(commands[0]?.args[1]?.equals(value.fill(i))).toBe(true);
  }
});

it.each(['signal', 'dispose', 'break'])('disconnects from an idle server on %s', async (how) => {
  await using server = await startRedis();
  await using client = await RawClient.connect(server);
  const stop = new AbortController();
  const feed = readChanges(toUrl(server), { from: 'now', signal: stop.signal });
  if (how === 'break') for await (const { type } of feed) if (type === 'ready') break;
  if (how !== 'break') await next(feed, 'ready');
  const pending = feed.next();
  if (how === 'signal') stop.abort();
  if (how === 'dispose') await feed[Symbol.asyncDispose]();
  expect(await pending).toEqual({ done: true, value: undefined });
  await waitForInfo(client, 'connected_slaves:0');
});

it('logs in with the URL and throws for a wrong password', async () => {
  await using server = await startRedis({ requirepass: 'p@ss' });
  await using feed = readChanges(`redis://default:p%40ss@${server.address}`);
  await next(feed, 'snapshot');
  const wrong = readChanges(`redis://:wrong@${server.address}`);
  await expect(wrong.next()).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
});

it.skipIf(findOpenssl() === null)(
  'connects with TLS and throws for an untrusted certificate',
  async () => {
    await using files = await createTestTls();
    await using server = await startRedis({ tls: files.options });
    const { caFile, certFile, keyFile } = files.options;
    const tls = {
      ca: await readFile(caFile),
      cert: await readFile(certFile),
      key: await readFile(keyFile),
    };
    await using feed = readChanges(`rediss://${server.address}`, { tls });
    await next(feed, 'snapshot');
    await next(feed, 'ready');
    await expect(readChanges(`rediss://${server.address}`).next()).rejects.toThrow('certificate');
  },
);

it.each([
  ['http://a', {}, 'expected redis://'],
  ['redis://a/1', {}, 'all databases'],
  ['redis://a', { tls: {} }, 'requires a rediss:// URL'],
  ['redis://a', { form: 'now' }, 'did you mean "from"?'],
  ['redis://a', { limits: { commandByteMax: 1 } }, 'did you mean "limits.commandBytesMax"?'],
  ['redis://a', { from: { id: 'a'.repeat(40), offset: 1 } }, 'position of an earlier change'],
])('rejects %s with %j', (url, options: object, message) => {
  expect(() => readChanges(url, options)).toThrow(message);
});
