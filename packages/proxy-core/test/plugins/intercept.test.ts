import { Duplex } from 'node:stream';
import type { Reply } from '@undermoon/resp';
import { describe, expect, expectTypeOf, onTestFinished, test } from 'vitest';
import {
  type Call,
  createProxyServer,
  type Next,
  type ProxyPlugin,
  type ProxyServer,
  type ProxyServerOptions,
} from '../../src/index.ts';
import { denyCommands, rateLimit, readOnly } from '../../src/plugins/policies/index.ts';
import { createUser } from '../fixture.ts';
import { high, startMovingSlots } from '../moving-slots.ts';
import { useServers } from '../use-servers.ts';
import {
  CONTROL_PASSWORD,
  createGate,
  encodeLines,
  open,
  read,
  run,
  startProxy,
} from './plugin-fixture.ts';

type Intercept = NonNullable<ProxyPlugin['intercept']>;

const servers = useServers(3);
const like = (pattern: RegExp): unknown => expect.stringMatching(pattern);
const hang = (): Promise<never> => new Promise(() => undefined);
const wrap = (match: string, intercept: Intercept, timeoutMs = 60_000): ProxyPlugin => ({
  name: 'p',
  match: match.split(' '),
  intercept,
  timeoutMs,
});
const users = [createUser('reader', 'on >pw ~* +@read', { maxConnections: 1 })];
const start = (plugins: ProxyPlugin | ProxyPlugin[], options: ProxyServerOptions = {}) =>
  startProxy(servers.slice(0, 1), { plugins: [plugins].flat(), ...options }, { users });

describe('an interceptor', () => {
  test('keeps pipelining, and holds later replies, invalidations and QUIT', async () => {
    const gate = createGate();
    const { client, connect } = await start(
      wrap('get', (_, next) => next().then((reply) => gate.promise.then(() => reply))),
    );
    const other = await connect();
    await run(client, 'hello 3', 'client tracking on');
    await client.send(encodeLines(['get n', 'incr n', 'rpush done 1', 'quit']));
    await run(other, 'blpop done 0');
    gate.resolve();
    const [first, ...rest] = await read(client, 5);
    expect([first, ...rest.toSorted()]).toEqual(['null', '1', '1', 'OK', '[invalidate [n]]']);
    await client.closed;
  });

  test('nests with other plugins, and has a changed command authorized', async () => {
    const { client } = await start([
      wrap('get exec', async (command, next) => ['outer', await next(command)]),
      {
        name: 'hook',
        match: ['get'],
        onReply: (reply) => ({ reply: reply instanceof Error ? reply : [reply] }),
      },
      wrap('get', async ({ keys }, next, { call }) => [
        await call('GET', ...keys),
        await next(['INCR', ...keys]),
      ]),
    ]);
    expect(await run(client, 'incr n', 'get n', 'incr n')).toEqual(['1', '[outer [[1 2]]]', '3']);
    expect(await run(client, 'multi', 'incr n', 'get n', 'exec')).toEqual([
      'OK',
      'QUEUED',
      'QUEUED',
      '[outer [4 [outer [[3 5]]]]]',
    ]);
    expect(await run(client, 'auth reader pw', 'get n')).toEqual(['OK', like(/^NOPERM.*'incr'/)]);
  });

  test.each<[string, (next: Next) => unknown, RegExp, string]>([
    ['never calls next', () => 'cached', /^cached$/, 'null'],
    ['calls next twice', async (next) => [await next(), await next()], /next\(\) works once/, '1'],
    ['does not await next', (next) => (void next(), 'early'), /^early$/, '1'],
    ['passes an invalid command', (next) => next([]), /must be an array/, 'null'],
    ['returns nothing', (next) => void next(), /type undefined/, '1'],
    [
      'throws before next',
      () => JSON.parse('private') as unknown,
      /intercept: see the proxy's log$/,
      'null',
    ],
    [
      'throws after next',
      (next) => next().then(() => Promise.reject(new Error('private'))),
      /executed\): see the proxy's log$/,
      '1',
    ],
    ['hangs before next', hang, /intercept: timed out/, 'null'],
    ['hangs after next', (next) => next().then(hang), /executed\): timed out/, '1'],
  ])('that %s affects one reply, and cannot call next later', async (_, act, reply, value) => {
    let kept!: Next;
    const { client } = await start(
      wrap('incr', (_command, next) => act((kept = next)) as Reply, 10),
    );
    expect(await run(client, 'incr n', 'ping')).toEqual([like(reply), 'PONG']);
    await expect(kept()).rejects.toThrow('works once');
    expect(await run(client, 'get n')).toEqual([value]);
  });

  test('does not time out while its command blocks', async () => {
    const { client } = await start(wrap('blpop', async (_, next) => [await next()], 1));
    expect(await run(client, 'blpop l 0.02')).toEqual(['[null]']);
  });

  test('learns why there is no reply', async () => {
    const errors: string[] = [];
    const note = ({ message }: Error): number => errors.push(message);
    const { client } = await start(wrap('get unsubscribe blpop', (_, next) => next().catch(note)));
    expect((await run(client, 'multi', 'get a', 'discard', 'unsubscribe a')).at(-1)).toBe(
      '[unsubscribe a 0]',
    );
    await client.send(encodeLines(['ping', 'blpop l 0']));
    await read(client, 1);
    await client.close();
    await expect
      .poll(() => errors)
      .toEqual([/discarded/, /not available/, /connection closed/].map(like));
  });

  test('stops its client from being read while too much output waits', async () => {
    const gate = createGate();
    const plugin = wrap('ping', (_, next) =>
      next().then((reply) => gate.promise.then(() => reply)),
    );
    const { proxy } = await start(plugin, { internalLimits: { outputPauseBytes: 65_536 } });
    let output = '';
    const stream = new Duplex({
      read() {},
      write(chunk, _, done) {
        output += String(chunk);
        done();
      },
    });
    proxy.handle(stream);
    stream.push('PING\r\n'.repeat(300));
    await expect.poll(() => stream.readableLength === 0 && stream.isPaused()).toBe(true);
    stream.push('INCR n\r\n');
    gate.resolve();
    await expect.poll(() => output).toBe(`${'+PONG\r\n'.repeat(300)}:1\r\n`);
  });
});

describe('call', () => {
  test('keeps the tenant and database of its command, also after a disconnect', async () => {
    let kept!: Call;
    const plugin = wrap('get', async (_, next, { client, call }) => {
      await next();
      kept = call;
      return [client.keyPrefix, client.database, await call('INCR', 'n'), await call('KEYS', '*')];
    });
    const { proxy, connect } = await start(plugin, {
      databases: 2,
      authenticate: ({ username }) => ({ keyPrefix: `${username}:` }),
    });
    const client = await connect(proxy.standaloneAddress);
    const replies = await run(
      client,
      'auth a pw',
      'get x',
      'select 1',
      'get x',
      'auth b pw',
      'get x',
    );
    expect(replies.filter((reply) => reply !== 'OK')).toEqual([
      '[a: 0 1 [n]]',
      '[a: 1 1 [n]]',
      '[b: 1 1 [n]]',
    ]);
    await client.close();
    expect(await kept('INCR', 'n')).toBe(2);
    const pending = kept('INCR', 'n');
    proxy.destroy();
    await expect(pending).rejects.toThrow('has closed');
  });

  test("has only the user's permissions", async () => {
    const { client } = await start(wrap('get', (_, _next, { call }) => call('INCR', 'n')));
    expect(await run(client, 'auth reader pw', 'get n')).toEqual(['OK', like(/^NOPERM.*'incr'/)]);
  });

  test('follows redirects to other proxies', async () => {
    const plugins = [wrap('ping', (_, _next, { call }) => call('INCR', high[0]!))];
    const moving = await startMovingSlots(servers, { plugins, controlPassword: CONTROL_PASSWORD });
    onTestFinished(() => moving.stop());
    await moving.makeFirstStale();
    const client = await open(moving.proxies[0]!.address);
    expect(await run(client, 'ping')).toEqual(['1']);
  });
});

describe('RESP types', () => {
  const match = 'lpop geopos zscore zrange eval';
  const verbatim = "eval return{verbatim_string={format='txt',string='a'}} 1 z";

  async function receive(address: string, ...lines: string[]): Promise<string> {
    const client = await open(address);
    await run(client, 'del z', 'zadd z 1 a 1.1 b 3 c', lines[0]!);
    const { length } = client.receivedBytes;
    await run(client, ...lines.slice(1));
    return client.receivedBytes.subarray(length).toString();
  }

  test.each<[string, ProxyPlugin]>([
    ['next', wrap(match, (_, next) => next())],
    ['call', wrap(match, ({ name, args }, _, { call }) => call(name, ...args))],
    ['onReply', { name: 'p', onReply: (reply) => ({ reply }) }],
  ])('pass through %s', async (_, plugin) => {
    const { proxy } = await start(plugin);
    for (const hello of ['hello 2', 'hello 3']) {
      const lines = [
        hello,
        'lpop no 2',
        'geopos z no',
        'zscore z a',
        'zrange z 0 -1 withscores',
        verbatim,
        "eval return{err='lower'} 1 z",
      ];
      expect(await receive(proxy.address, ...lines)).toBe(
        await receive(servers[0]!.address, ...lines),
      );
    }
  });

  test('survive edits and caching', async () => {
    let cached: Promise<Reply> | undefined;
    const { proxy } = await start([
      wrap('zrange', async (_, next) => ((await next()) as Reply[]).slice(2)),
      wrap('eval', (_, next) => next().then(() => 'bb')),
      wrap('zmscore', (_, next) => (cached ??= next())),
    ]);
    const lines = ['hello 3', 'zrange z 0 -1 withscores', verbatim, 'zmscore z a', 'zmscore z a'];
    expect((await receive(proxy.address, ...lines)).replaceAll('\r\n', ' ')).toBe(
      '*1 *2 $1 c ,3 =6 txt:bb *1 ,1 *1 ,1 ',
    );
  });
});

describe('setup and close', () => {
  const record = (events: string[], name: string): ProxyPlugin => ({
    name,
    setup: () => events.push(`setup ${name}`),
    close: () => events.push(`close ${name}`),
  });

  test.each(['close', 'destroy'] as const)(
    'run once with %s, even if a plugin hangs',
    async (end) => {
      const events: string[] = [];
      const { proxy } = await start([
        record(events, 'a'),
        { name: 'hangs', timeoutMs: 10, close: hang },
        record(events, 'b'),
      ]);
      await Promise.all([proxy[end](), proxy.close()]);
      expect(events).toEqual(['setup a', 'setup b', 'close b', 'close a']);
    },
  );

  test('close the earlier plugins if a setup fails', async () => {
    const events: string[] = [];
    const failing: ProxyPlugin = {
      ...record(events, 'b'),
      setup: () => Promise.reject(new Error('no')),
    };
    await expect(start([record(events, 'a'), failing])).rejects.toThrow(/"b" failed in setup: no/);
    expect(events).toEqual(['setup a', 'close a']);
  });
});

test('stock plugins keep the inferred type of client.data', () => {
  const shared = readOnly();
  const create = () =>
    createProxyServer({
      authenticate: ({ username }) => ({ data: { plan: username } }),
      plugins: [
        shared,
        denyCommands(['keys']),
        rateLimit({ perSecond: 1 }),
        rateLimit<{ plan: string }>({ perSecond: 1, key: ({ data }) => data?.plan ?? null }),
        { name: 'p', intercept: (_, next, { client }) => client.data?.plan ?? next() },
      ],
    });
  expectTypeOf(create).returns.toEqualTypeOf<ProxyServer<{ plan: string }>>();
});
