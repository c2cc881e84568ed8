import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { inspect } from 'node:util';
import { silentLogger } from '@undermoon/runtime';
import { describe, expect, onTestFinished, test } from 'vitest';
import {
  type Command,
  type CommandResult,
  type CommandTrace,
  createProxyServer,
  type ProxyPlugin,
  type ProxyServerOptions,
} from '../../src/index.ts';
import { denyCommands, rateLimit, readOnly } from '../../src/plugins/policies/index.ts';
import { createUser } from '../fixture.ts';
import { useServers } from '../use-servers.ts';
import { createGate, encodeLines, open, read, run, startProxy, toLine } from './plugin-fixture.ts';

const servers = useServers(1);
const start = (...plugins: ProxyPlugin[]) => startProxy(servers, { plugins });
const like = (pattern: RegExp): unknown => expect.stringMatching(pattern);

describe('hooks', () => {
  test('pass a rewritten command to later plugins and the ACL check', async () => {
    const order: string[] = [];
    const onReply = (_: unknown, { name }: Command): void => void order.push(name);
    const plugins: ProxyPlugin[] = [
      {
        name: 'a',
        match: ['GET'],
        onCommand: ({ args }) => ({ rewrite: ['INCRBY', ...args, 2] }),
        onReply,
      },
      { name: 'b', match: ['@write'], onReply },
    ];
    const users = [createUser('reader', 'on >pw ~* +@read')];
    const { client } = await startProxy(servers, { plugins }, { users });
    expect(await run(client, 'get n', 'strlen n')).toEqual(['2', '1']);
    expect(order).toEqual(['incrby', 'get']);
    expect(await run(client, 'auth reader pw', 'get n')).toEqual(['OK', like(/^NOPERM.*incrby/)]);
  });

  test('put a reply at its position in a transaction, and cannot inject replies', async () => {
    const { client } = await start({
      name: 'a',
      match: ['get', 'config|get'],
      onCommand: ({ name }) => (name === 'get' ? { reply: [1, 'x'] } : { error: 'no\r\n+OK' }),
    });
    const replies = await run(
      client,
      'multi',
      'incr n',
      'get n',
      'incr n',
      'exec',
      'config get a',
      'ping',
    );
    expect(replies.slice(4)).toEqual(['[1 [1 x] 2]', 'ERR no  +OK', 'PONG']);
  });

  test('get commands that stay valid and contain no passwords', async () => {
    const kept: Command[] = [];
    const { client } = await start({ name: 'a', onCommand: (command) => void kept.push(command) });
    const lines = [
      'mset {a}1 x {a}2 y',
      'auth u pw',
      'hello 2 auth u pw',
      'config set requirepass pw',
    ];
    for (const line of [...lines, `set b ${'v'.repeat(20_000)}`]) await run(client, line);
    expect(kept.slice(0, 2).map(toLine)).toEqual([lines[0], 'config set requirepass (redacted)']);
    expect(kept[0]!.keys.map(String)).toEqual(['{a}1', '{a}2']);
    expect(inspect(kept[0])).toContain("keys: [ '{a}1', '{a}2' ]");
    expect(kept[2]!.args[1]).toHaveLength(20_000);
  });

  test('fail one command if they throw, reject, time out or return nonsense', async () => {
    const late = createGate();
    const results: Record<string, () => unknown> = {
      throws() {
        throw new Error('private');
      },
      rejects: () => Promise.reject(new Error('private')),
      late: () => late.promise,
      nonsense: () => false,
      empty: () => ({ rewrite: [] }),
    };
    const logged: unknown[] = [];
    const logger = { ...silentLogger, warn: (fields: object) => void logged.push(fields) };
    const plugin: ProxyPlugin = {
      name: 'bad',
      match: ['incr'],
      timeoutMs: 20,
      onCommand: ({ args }) => results[String(args[0])]!() as CommandResult,
    };
    const { client } = await startProxy(servers, { plugins: [plugin], logger });
    const replies = await run(client, ...Object.keys(results).map((key) => `incr ${key}`));
    const reasons = [
      /proxy's log$/,
      /proxy's log$/,
      /timed out after 20 ms$/,
      /exactly one of/,
      /must be an array/,
    ];
    expect(replies).toEqual(reasons.map(like));
    late.resolve();
    expect(await run(client, 'randomkey')).toEqual(['null']);
    expect(logged).toContainEqual(
      expect.objectContaining({ plugin: 'bad', error: like(/private/) }),
    );
  });

  test('cannot rewrite a command beyond the protocol limits', async () => {
    const rewrite = ['SET', 'a', 'v'.repeat(2000)];
    const plugins = [{ name: 'a', match: ['get'], onCommand: () => ({ rewrite }) }];
    const { client } = await startProxy(servers, { plugins, limits: { bulkBytesMax: 1000 } });
    expect(await run(client, 'get a', 'exists a')).toEqual([like(/protocol limits$/), '0']);
  });

  test('replace the reply with an error if onReply is async', async () => {
    const onReply = (() => Promise.reject(new Error('x'))) as unknown as () => undefined;
    const { client } = await start({ name: 'bad', match: ['get'], onReply });
    expect(await run(client, 'get a', 'ping')).toEqual([like(/must not be async/), 'PONG']);
  });

  test('hold only their own client, which may disconnect meanwhile', async () => {
    const [entered, release] = [createGate(), createGate()];
    const { client, connect } = await start({
      name: 'slow',
      match: ['get'],
      timeoutMs: 60_000,
      onCommand: () => (entered.resolve(), release.promise),
    });
    const other = await connect();
    await client.send(encodeLines(['client setname slow', 'get n', 'incr n']));
    await entered.promise;
    expect(await run(other, 'exists n', 'client kill type normal')).toEqual(['0', like(/^[1-9]/)]);
    await client.closed;
    release.resolve();
    expect(await run(other, 'exists n')).toEqual(['0']);
  });

  test('can close the client after their error', async () => {
    const { client, connect } = await start({
      name: 'kick',
      match: ['del'],
      onCommand: (_, info) => (info.close(), { error: 'BYE' }),
    });
    expect(await run(client, 'incr n', 'del n')).toEqual(['1', 'BYE']);
    await client.closed;
    expect(await run(await connect(), 'get n')).toEqual(['1']);
  });

  test('see large replies whole, between replies that they do not match', async () => {
    const { client } = await start({
      name: 'size',
      match: ['get'],
      onReply: (reply) => ({ reply: (reply as Buffer).length }),
    });
    await run(client, `set a ${'v'.repeat(500_000)}`);
    const replies = await run(client, 'incr n', 'get a', 'incr n', 'ping', 'get a', 'incr n');
    expect(replies).toEqual(['1', '500000', '2', 'PONG', '500000', '3']);
  });
});

describe('custom commands', () => {
  const app: ProxyPlugin = {
    name: 'app',
    commands: {
      'app.whoami': { arity: 1, run: (_, { client }) => Promise.resolve(client.user) },
      'app.twice': {
        arity: 2,
        categories: ['@write'],
        keys: { first: 1 },
        async run({ keys: [key = ''] }, { call }) {
          await call('INCR', key);
          return Promise.all([call('INCR', key), call('KEYS', '*')]);
        },
      },
      'app.call': { arity: -2, run: ({ args }, { call }) => call(...args) },
    },
  };

  test('run in order, in transactions, and appear in COMMAND', async () => {
    const { client } = await start(app);
    const replies = await run(
      client,
      'incr n',
      'APP.TWICE n',
      'get n',
      'app.twice',
      'app.call multi',
    );
    expect(replies).toEqual([
      '1',
      '[3 [n]]',
      '3',
      like(/wrong number/),
      like(/only data commands/),
    ]);
    const queued = await run(client, 'multi', 'app.whoami', 'incr n', 'app.twice n', 'exec');
    expect(queued.at(-1)).toBe('[default 4 ERR this command is not available in a transaction]');
    expect(await run(client, 'command info app.twice', 'command list')).toEqual([
      like(/^\[\[app.twice 2 \[write\] 1 1 1 \[@write\]/),
      like(/app\.whoami/),
    ]);
  });

  test('are rejected in subscriber mode', async () => {
    const { client } = await start(app);
    const replies = await run(client, 'subscribe c', 'app.whoami');
    expect(replies[1]).toBe("ERR Can't execute 'app.whoami' in subscriber mode");
  });

  test('are subject to ACL rules, as are their calls', async () => {
    const users = [createUser('u', 'on >pw ~mine* +@all -@write +app.twice')];
    const { client } = await startProxy(servers, { plugins: [app] }, { users });
    const replies = await run(
      client,
      'auth u pw',
      'app.whoami',
      'app.twice other',
      'app.twice mine',
    );
    expect(replies).toEqual(['OK', 'u', like(/^NOPERM.* key/), like(/^NOPERM.*'incr'/)]);
  });

  test("call commands with a tenant's prefix in upstream mode", async () => {
    await using proxy = await createProxyServer({
      address: '127.0.0.1:0',
      upstream: `redis://${servers[0]!.address}`,
      authenticate: ({ username }) => ({ rules: '~* +@all', keyPrefix: `${username}:` }),
      plugins: [app],
    }).listen();
    const client = await open(proxy.address);
    expect(await run(client, 'auth t pw', 'app.twice n')).toEqual(['OK', '[2 [n]]']);
    expect(await run(await open(servers[0]!.address), 'get t:n')).toEqual(['2']);
  });
});

describe('built-in plugins', () => {
  test('readOnly allows only reads, also in scripts', async () => {
    const { client } = await start(readOnly({ allow: ['PUBLISH'] }));
    const denied = ['set a 1', 'flushall', 'client kill id 1', 'script flush', 'no.such'];
    expect(await run(client, ...denied)).toEqual(denied.map(() => like(/^NOPERM/)));
    const scripts = ["eval return(redis.call('incr','a')) 1 a", 'eval return(7) 1 a'];
    expect(await run(client, 'get a', 'publish c m', ...scripts)).toEqual([
      'null',
      '0',
      like(/read-only/),
      '7',
    ]);
  });

  test.each([false, true])('denyCommands with allowScripts: %s', async (allowScripts) => {
    const { client } = await start(denyCommands(['object'], { allowScripts }));
    expect(await run(client, 'object encoding a', 'incr a', 'eval return(7) 1 a')).toEqual([
      like(/^NOPERM the 'object\|encoding'/),
      '1',
      allowScripts ? '7' : like(/^NOPERM the 'eval' .* a script could run .*allowScripts/),
    ]);
  });

  test('rateLimit rejects the excess of each key, and forgets old keys', async () => {
    const key = (_: unknown, { keys }: Command): string => String(keys[0]);
    const { client } = await start(rateLimit({ perSecond: 0.001, burst: 2, maxKeys: 2, key }));
    const replies = await run(
      client,
      ...['a', 'a', 'a', 'b', 'c', 'd', 'a'].map((name) => `incr ${name}`),
    );
    expect(replies).toEqual(['1', '2', like(/^RATELIMIT/), '1', '1', '1', '3']);
  });

  test('rateLimit can delay instead', async () => {
    const { client } = await start(rateLimit({ perSecond: 50, burst: 1, maxDelayMs: 1000 }));
    const startMs = performance.now();
    expect(await run(client, 'incr a', 'incr a', 'incr a')).toEqual(['1', '2', '3']);
    expect(performance.now() - startMs).toBeGreaterThan(30);
  });
});

test('the channels report every command once, without passwords', async () => {
  const { client } = await startProxy(servers, {});
  const started = new Set<unknown>();
  const ended: CommandTrace[] = [];
  const listeners = {
    'undermoon:command:start': (trace: unknown) => void started.add(trace),
    'undermoon:command:end': (trace: unknown) => void ended.push(trace as CommandTrace),
  };
  for (const [name, listener] of Object.entries(listeners)) {
    subscribe(name, listener);
    onTestFinished(() => void unsubscribe(name, listener));
  }
  await run(
    client,
    'set a x',
    'incr a',
    'auth u pw',
    'multi',
    'incr a',
    'exec',
    'multi',
    'get a',
    'discard',
  );
  await client.send(encodeLines(['ping', 'blpop l 0']));
  await read(client, 1);
  await expect.poll(() => started.size).toBe(11);
  await client.close();
  await expect.poll(() => ended.length).toBe(11);
  const { address } = servers[0]!;
  expect(ended.map(({ command, error, server }) => [toLine(command), error, server])).toEqual([
    ['set a x', undefined, address],
    ['incr a', like(/not an integer/), address],
    ['auth (redacted) (redacted)', like(/^[A-Z]+ /), undefined],
    ['multi', undefined, undefined],
    ['incr a', like(/not an integer/), undefined],
    ['exec', undefined, undefined],
    ['multi', undefined, undefined],
    ['get a', 'transaction discarded', undefined],
    ['discard', undefined, undefined],
    ['ping', undefined, undefined],
    ['blpop l 0', 'connection closed', undefined],
  ]);
  expect(ended.every((trace) => started.has(trace) && trace.durationMs! >= 0)).toBe(true);
});

test("the channels report a plugin's error that the client does not get", async () => {
  const { client } = await start(denyCommands(['del']));
  const errors: unknown[] = [];
  const listener = (trace: unknown): void => {
    const { command, error } = trace as CommandTrace;
    if (command.name === 'del') errors.push(error);
  };
  subscribe('undermoon:command:end', listener);
  onTestFinished(() => void unsubscribe('undermoon:command:end', listener));
  await client.send(encodeLines(['client reply skip', 'del a', 'ping']));
  expect(await read(client, 1)).toEqual(['PONG']);
  expect(errors).toEqual([like(/^NOPERM the 'del'.*\S$/)]);
});

test.each<[unknown, string, ProxyServerOptions?]>([
  [readOnly, 'got a function; call it first'],
  [{ name: 'a', onComand() {} }, 'did you mean "onCommand"?'],
  [{ name: 'a', intercept() {}, onReply() {} }, 'cannot be combined'],
  [{ name: 'a', match: ['flushal'] }, 'unknown command "flushal", did you mean "flushall"?'],
  [{ name: 'a', match: ['@wirte'] }, 'did you mean "@write"?'],
  [{ name: 'a', match: ['auth'] }, 'never reach plugins'],
  [{ name: 'a', commands: { get: { arity: 2, run() {} } } }, 'cannot shadow'],
  [{ name: 'a', commands: { 'a.b': { arity: 1, keys: { first: 1 }, run() {} } } }, 'positions'],
  [{ name: 'a' }, 'cannot move to other threads', { threads: 2 }],
  ['missing.js', 'For a file, write "./missing.js"'],
])('rejects the plugin %o', async (plugin, message, options = {}) => {
  const listen = async (): Promise<unknown> =>
    createProxyServer({
      ...options,
      address: '127.0.0.1:0',
      controlPassword: 'control-secret',
      plugins: [plugin as ProxyPlugin],
    }).listen();
  await expect(listen()).rejects.toMatchObject({
    code: 'INVALID_OPTION',
    message: expect.stringContaining(message) as unknown,
  });
});
