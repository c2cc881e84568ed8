// Every way in which a command can travel through the proxy passes the hooks exactly once.
import { type RedisServer, startRedis, startScriptedPeer } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { denyCommands } from '../../src/plugins/policies/index.ts';
import { createUser } from '../fixture.ts';
import { high, startMovingSlots } from '../moving-slots.ts';
import { useServers } from '../use-servers.ts';
import {
  CONTROL_PASSWORD,
  createGuard,
  encodeLines,
  open,
  read,
  run,
  startProxy,
} from './plugin-fixture.ts';

const servers = useServers(3);
let withModule: RedisServer;

beforeAll(async () => {
  const args = ['set', 'get', 'del'].flatMap((name) => ['--rename-command', name, `my.${name}`]);
  withModule = await startRedis({ args });
});
afterAll(() => withModule.stop());

describe.each(['sync', 'async', 'wrapping'] as const)('a %s hook', (mode) => {
  async function start(...[options = {}, cluster, own = servers.slice(0, 2)]: StartArguments) {
    const { plugin, seen } = createGuard(mode);
    return { seen, ...(await startProxy(own, { ...options, plugins: [plugin] }, cluster)) };
  }
  type StartArguments = [
    Parameters<typeof startProxy>[1]?,
    Parameters<typeof startProxy>[2]?,
    Parameters<typeof startProxy>[0]?,
  ];

  test('keeps the order of a pipeline over two servers, with cached command heads', async () => {
    const { client, seen } = await start();
    const rounds = Array.from({ length: 300 }, (_, i) => i + 1);
    const lines = rounds.flatMap((i) => ['incr a', 'del a', 'get s', `echo ${i}`, 'incr b']);
    await run(client, 'set s secret');
    expect(await run(client, ...lines)).toEqual(
      rounds.flatMap((i) => [`${i}`, 'DENIED', 'hidden', `${i}`, `${i}`]),
    );
    expect(seen.slice(1)).toEqual(lines);
  });

  test('sees inline commands', async () => {
    const { client, seen } = await start();
    await client.send('SET s secret\r\n\r\nDEL s\r\nGET s\r\n');
    expect(await read(client, 3)).toEqual(['OK', 'DENIED', 'hidden']);
    expect(seen).toEqual(['set s secret', 'del s', 'get s']);
  });

  test('aborts a transaction, and sees the elements of the reply to EXEC', async () => {
    const { client, seen } = await start();
    const lines = ['multi', 'set s secret', 'del s', 'get s', 'exec', 'exists s'];
    const aborted: unknown = expect.stringMatching(/^EXECABORT/);
    expect(await run(client, ...lines)).toEqual(['OK', 'QUEUED', 'DENIED', 'QUEUED', aborted, '0']);
    expect(seen).toEqual(lines);
    const queued = ['set s secret', 'echo secret', 'watch s', 'get s'];
    const replies = await run(client, 'multi', ...queued, 'exec', 'get s');
    expect(replies.slice(-2)).toEqual(['[OK hidden hidden]', 'hidden']);
  });

  test('cannot be shifted onto another reply by UNSUBSCRIBE in a transaction', async () => {
    const { client } = await start();
    const replies = await run(client, 'multi', 'unsubscribe a b', 'exec', 'echo secret');
    expect(replies[1]).toMatch(/^ERR unsubscribing in MULTI/);
    expect(replies[3]).toBe('hidden');
  });

  test('cannot be bypassed with UMFORWARD or UMCTL TRANSACTION', async () => {
    const { client } = await start();
    await run(client, 'set s secret');
    expect(await run(client, 'umforward 1 del s')).toEqual([expect.stringMatching(/^NOPERM/)]);
    const packed = await client.command('UMCTL', 'TRANSACTION', encodeLines(['del s']));
    expect(packed).toMatchObject({ value: expect.stringMatching(/^NOAUTH/) as unknown });
    expect(await run(client, 'get s')).toEqual(['hidden']);
  });

  test('is skipped only while the client is a system user', async () => {
    const { proxy, seen, connect } = await start();
    const client = await connect(proxy.controlAddress);
    const login = `auth undermoon ${CONTROL_PASSWORD}`;
    const replies = await run(client, 'set s secret', login, 'get s', 'del s', 'reset', 'del s');
    expect(replies).toEqual(['OK', 'OK', 'secret', '1', 'RESET', 'DENIED']);
    expect(seen).toEqual(['set s secret', 'del s']);
  });

  test.each([2, 3])('sees the commands of a RESP%i subscriber', async (protocol) => {
    const { client, seen, connect } = await start();
    await run(client, `hello ${protocol}`);
    const lines = ['echo secret', 'subscribe a b', 'del s', 'unsubscribe a', 'del s'];
    await client.send(encodeLines(lines));
    expect(await read(client, 6)).toEqual([
      'hidden',
      '[subscribe a 1]',
      '[subscribe b 2]',
      'DENIED',
      '[unsubscribe a 1]',
      'DENIED',
    ]);
    expect(seen).toEqual(lines);
    await run(await connect(), 'publish b hello');
    expect(await read(client, 1)).toEqual(['[message b hello]']);
    expect(await run(client, 'unsubscribe', 'echo secret')).toEqual([
      '[unsubscribe b 0]',
      'hidden',
    ]);
  });

  test('leaves invalidation messages in their place', async () => {
    const { client } = await start();
    await run(client, 'hello 3', 'client tracking on', 'set s secret');
    await client.send(encodeLines(['get s', 'set s secret', 'get s']));
    const replies = await read(client, 4);
    expect(replies[0]).toBe('hidden');
    expect(replies.toSorted()).toEqual(['OK', '[invalidate [s]]', 'hidden', 'hidden']);
  });

  test('sees commands in READONLY mode and with watched keys', async () => {
    const { client, seen } = await start();
    const lines = ['set s secret', 'readonly', 'del s', 'get s', 'watch s', 'del s', 'get s'];
    const replies = await run(client, ...lines);
    expect(replies).toEqual(['OK', 'OK', 'DENIED', 'hidden', 'OK', 'DENIED', 'hidden']);
    expect(seen).toEqual(lines);
  });

  test('sees commands whose replies are skipped or turned off', async () => {
    const { client, seen } = await start();
    const skipped = ['client reply skip', 'del s', 'client reply skip', 'get s', 'get s'];
    const off = ['client reply off', 'del s', 'get s', 'client reply on', 'get s'];
    const lines = ['set s secret', ...skipped, ...off];
    await client.send(encodeLines(lines));
    expect(await read(client, 4)).toEqual(['OK', 'hidden', 'OK', 'hidden']);
    expect(seen).toEqual(lines);
  });

  test('runs once for a command that CLIENT PAUSE delays', async () => {
    const { proxy, client, seen, connect } = await start();
    const admin = await connect(proxy.controlAddress);
    await run(admin, `auth undermoon ${CONTROL_PASSWORD}`, 'client pause 60000 write');
    const replies = run(client, 'set s secret', 'get s');
    await expect.poll(() => seen).toEqual(['set s secret']);
    expect(await run(admin, 'get s', 'client unpause')).toEqual(['null', 'OK']);
    expect(await replies).toEqual(['OK', 'hidden']);
    expect(seen).toEqual(['set s secret', 'get s']);
  });

  test('runs once for a command that is parked while its function is looked up', async () => {
    const { proxy, seen, connect } = await start({ databases: 2 }, {}, servers.slice(0, 1));
    const direct = await open(servers[0]!.address);
    const library = `#!lua name=lib\nredis.register_function('f', function() return 'secret' end)`;
    await direct.command('FUNCTION', 'LOAD', 'REPLACE', library);
    const lines = ['select 1', 'fcall f 1 s'];
    expect(await run(await connect(proxy.standaloneAddress), ...lines)).toEqual(['OK', 'hidden']);
    expect(seen).toEqual(lines);
  });

  test("runs once for a command that waits for its user's rate limit", async () => {
    const users = [createUser('slow', 'on >pw ~* +@all', { maxCommandsPerSecond: 200 })];
    const { client, seen } = await start({}, { users });
    const lines = Array.from({ length: 220 }, () => 'incr a');
    expect((await run(client, 'auth slow pw', ...lines)).at(-1)).toBe('220');
    expect(seen).toEqual(lines);
  });

  test('sees blocking commands and commands for several servers', async () => {
    const { proxy, seen, connect } = await start();
    const lines = ['mset a 1 b 2', 'mget a b', 'rpush l x', 'blpop l 0', 'dbsize', 'echo secret'];
    const replies = await run(await connect(proxy.standaloneAddress), ...lines);
    expect(replies).toEqual(['OK', '[1 2]', '1', '[l x]', '2', 'hidden']);
    expect(seen).toEqual(lines);
  });

  test('sees module commands', async () => {
    const { client, seen } = await start({}, {}, [withModule]);
    const lines = ['my.set s secret', 'my.del s', 'my.get s', 'no.such s'];
    const unknown: unknown = expect.stringMatching(/^ERR unknown command/);
    expect(await run(client, ...lines)).toEqual(['OK', 'DENIED', 'hidden', unknown]);
    expect(seen).toEqual(lines);
  });

  test('sees the commands of another database', async () => {
    const { proxy, seen, connect } = await start({ databases: 2 }, {}, servers.slice(0, 1));
    const lines = ['select 1', 'set secret secret', 'del secret', 'get secret', 'randomkey'];
    const replies = await run(await connect(proxy.standaloneAddress), ...lines);
    expect(replies).toEqual(['OK', 'OK', 'DENIED', 'hidden', 'hidden']);
    expect(seen).toEqual(lines);
  });

  test('sees uncompressed values', async () => {
    const { client, seen } = await start({}, { config: [['compression_strategy', 'allow_all']] });
    const lines = ['set s secret', 'del s', 'get s'];
    expect(await run(client, ...lines)).toEqual(['OK', 'DENIED', 'hidden']);
    expect(seen).toEqual(lines);
  });

  test('runs only on the first proxy for a command that is forwarded and redirected', async () => {
    const { plugin, seen } = createGuard(mode);
    const options = { plugins: [plugin], controlPassword: CONTROL_PASSWORD };
    const moving = await startMovingSlots(servers, options);
    onTestFinished(() => moving.stop());
    await moving.makeFirstStale();
    const client = await open(moving.proxies[0]!.standaloneAddress!);
    const lines = [`set ${high[0]} secret`, `del ${high[0]}`, `get ${high[0]}`];
    expect(await run(client, ...lines)).toEqual(['OK', 'DENIED', 'hidden']);
    expect(seen).toEqual(lines);
  });

  test('runs once for a command that is resent after a lost connection', async () => {
    await using peer = await startScriptedPeer({
      connections: [
        [{ expect: ['get', 's'], connection: 'reset' }],
        [{ expect: ['get', 's'], reply: ['$6\r\nsec', 'ret\r\n'] }],
      ],
    });
    const { client, seen } = await start({}, {}, [peer]);
    expect(await run(client, 'get s')).toEqual(['hidden']);
    expect(seen).toEqual(['get s']);
  });
});

test('a category matches module commands', async () => {
  const { client } = await startProxy([withModule], { plugins: [denyCommands(['@write'])] });
  expect(await run(client, 'my.set k v', 'my.get k')).toEqual([
    "NOPERM the 'my.set' command is disabled on this proxy",
    'null',
  ]);
});

test('every thread sets up and closes plugin modules, and runs their hooks', async () => {
  const plugins = [new URL('./thread-plugin.mjs', import.meta.url)];
  const options = { plugins, threads: 2 };
  const { proxy, client, connect } = await startProxy(servers.slice(0, 1), options);
  const lines = Array.from({ length: 50 }, () => 'incr a');
  const threads = new Set<string>();
  let count = 0;
  for (const each of [client, await connect(), await connect(), await connect()]) {
    const replies = await run(each, ...lines);
    expect(replies).toEqual(lines.map(() => `reply ${++count}`));
    const [thread = '', denied] = await run(each, 'test.thread', 'del a');
    expect(denied).toBe('DENIED');
    threads.add(thread);
  }
  expect(threads.size).toBe(2);
  await proxy.close();
  const direct = await open(servers[0]!.address);
  expect(await run(direct, 'get billed', 'sort threads')).toEqual(['200', '[0 1]']);
});
