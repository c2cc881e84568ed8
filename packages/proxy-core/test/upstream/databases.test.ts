// A client never works in a database that it did not ask for.
import { COMMAND_NAMES } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { RawClient } from '@undermoon/testkit';
import { describe, expect, test } from 'vitest';
import type { ProxyServerOptions } from '../../src/index.ts';
import { expandArguments, fetchCommandDocs } from '../command-forms.ts';
import { ALL_SLOTS, setCluster } from '../fixture.ts';
import { useClient, useProxy, useRedis } from './helpers.ts';

const NO_DATABASE = /^-ERR no database is selected: /;

test.each([4, 16, 100])('serves all %i databases of the upstream, and no more', async (count) => {
  const redis = await useRedis({
    args: ['--databases', `${count}`, '--rename-command', 'CONFIG', 'HIDDEN'],
  });
  const direct = await useClient(redis);
  const send = await useClient(await useProxy({ upstream: `redis://${redis.address}` }));
  await send('SET', 'job', '1');
  expect(await send('SELECT', `${count - 1}`)).toBe('OK');
  await send('FLUSHDB');
  expect(await direct('GET', 'job')).toBe('1');
  // As in Redis, the client continues in its database.
  expect(await send('SELECT', `${count}`)).toBe(await direct('SELECT', `${count}`));
  expect(await send('SET', 'cached', '2')).toBe('OK');
  await direct('SELECT', `${count - 1}`);
  expect(await direct('GET', 'cached')).toBe('2');
  expect(await send('CONFIG', 'GET', 'databases')).toEqual(['databases', `${count}`]);
});

test('serves the database in the URL only to clients that select it', async () => {
  const redis = await useRedis();
  const direct = await useClient(redis);
  const proxy = await useProxy({ upstream: `redis://${redis.address}/3` });
  expect(proxy.url).toBe(`redis://${proxy.address}/3`);
  const send = await useClient(proxy);
  await direct('SET', 'job', '1');
  for (const leave of [['PING'], ['SELECT', '0'], ['SELECT', '4'], ['RESET']]) {
    await send(...leave);
    expect(await send('FLUSHDB'), leave.join(' ')).toMatch(/^-ERR no database .* Send SELECT 3/);
    expect(await send('SELECT', '3')).toBe('OK');
    expect(await send('INCR', 'job')).toBe(1);
    expect(await send('COPY', 'job', 'copy', 'DB', '0')).toMatch(/serves only database 3/);
    expect(await send('FLUSHALL')).toBe('OK');
  }
  expect(await direct('KEYS', '*')).toEqual(['job']);
  await direct('SET', 'hidden', '1');
  await send('SET', 'served', '1');
  const report = JSON.stringify(await proxy.keyStats({ scanMs: 60_000 }));
  expect([report.includes('served'), report.includes('hidden')]).toEqual([true, false]);
});

test.each([1, 2])('runs FLUSHALL on %i servers only if they allow it', async (count) => {
  const servers = await Promise.all(Array.from({ length: count }, () => useRedis()));
  const direct = await Promise.all(servers.map(useClient));
  const upstream = servers.map(({ address }) => `redis://${address}`);
  const send = await useClient(await useProxy({ upstream, upstreamSplitWrites: true }));
  const run = (lines: string[]) => Promise.all(lines.map((line) => send(...line.split(' '))));
  const runInEach = (line: string) => run([0, 1, 2].flatMap((i) => [`SELECT ${i}`, line]));
  for (const isAllowed of [true, false]) {
    for (const each of direct)
      await each('ACL', 'SETUSER', 'default', `${isAllowed ? '+' : '-'}flushall`);
    for (const flush of [['FLUSHALL'], ['MULTI', 'FLUSHALL', 'EXEC']]) {
      for (const database of [0, 1]) {
        await runInEach('MSET a 1 b 2');
        const replies = await run([`SELECT ${database}`, ...flush]);
        expect(String(replies.at(-1))).toMatch(isAllowed ? /^OK$/ : /NOPERM|EXECABORT/);
        const size = isAllowed ? 0 : 2;
        expect(await runInEach('DBSIZE')).toEqual(['OK', size, 'OK', size, 'OK', size]);
      }
    }
  }
});

describe('after a SELECT that only the proxy refuses', () => {
  const denySelect = {
    name: 'deny',
    match: ['select'],
    onCommand: ({ args }: { readonly args: readonly Buffer[] }) =>
      String(args[0]) === '1' ? { error: 'ERR no' } : undefined,
  };
  const cases: Record<
    string,
    { options?: ProxyServerOptions; commands?: string[]; rule?: string }
  > = {
    'a limit on the databases': { options: { databases: 1 } },
    'a cached key': { options: { databases: 1, plugins: [{ use: 'cache', keys: ['job'] }] } },
    'a plugin': { options: { plugins: [denySelect] } },
    "a rule of the proxy's user": { rule: '-select' },
    "a rule of the client's user": {
      commands: ['ACL SETUSER default -select +select|0', 'SELECT 1'],
    },
    'a transaction with a confined script': {
      options: { upstreamScriptUsers: true },
      commands: ['ACL SETUSER default -debug', 'MULTI', 'SELECT 1', 'EVAL return 0', 'EXEC'],
    },
    'a transaction with a partial FLUSHALL': {
      options: { databases: 2 },
      commands: ['MULTI', 'FLUSHALL', 'SELECT 1', 'EXEC'],
    },
    'a transaction and a limit': {
      options: { databases: 1 },
      commands: ['MULTI', 'SELECT 1', 'FLUSHDB', 'EXEC'],
    },
  };

  test.each(Object.entries(cases))(
    'data commands fail until the next one, with %s',
    async (_, { options, commands = ['SELECT 1'], rule }) => {
      const redis = await useRedis();
      if (rule !== undefined) await (await useClient(redis))('ACL', 'SETUSER', 'default', rule);
      const send = await useClient(
        await useProxy({ upstream: `redis://${redis.address}`, ...options }),
      );
      await send('SET', 'job', '1');
      await send('GET', 'job');
      const pipeline = [...commands, 'GET job', 'FLUSHDB', 'PING', 'SELECT 0', 'GET job'];
      const replies = await Promise.all(pipeline.map((line) => send(...line.split(' '))));
      const refused: unknown = expect.stringMatching(NO_DATABASE);
      expect(replies.slice(commands.length)).toEqual([refused, refused, 'PONG', 'OK', '1']);
    },
  );

  test('no command on the standalone port of a cluster reads or changes a key', async () => {
    const redis = await useRedis();
    const [direct, docs] = await Promise.all([useClient(redis), fetchCommandDocs(redis)]);
    const proxy = await useProxy({ standaloneAddress: '127.0.0.1:0', databases: 1 });
    await setCluster(proxy, [[redis.address, ALL_SLOTS]]);
    const send = await useClient({ address: proxy.standaloneAddress ?? '' });
    expect(await send('MSET', 'job', 'private', 'private', '1')).toBe('OK');
    // On a busy machine, the slow log can have that MSET. As in Redis, it belongs to no database.
    expect(await send('SLOWLOG', 'RESET')).toBe('OK');
    const skipped =
      /^(?:quit|reset|sync|monitor|multi|pfselftest|.?subscribe|client\|(?:kill|pause))$/;
    const commands = COMMAND_NAMES.filter((name) => !skipped.test(name)).map((name) => [
      ...name.split('|'),
      ...(expandArguments(docs(name), 'job')[0] ?? []),
    ]);
    await using client = await RawClient.connect(proxy.standaloneAddress ?? '');
    const pipeline = [['SELECT', '1'], ...commands, ['QUIT']];
    await client.send(Buffer.concat(pipeline.map((args) => encodeCommand(args))));
    await client.closed;
    const received = client.receivedBytes.toString();
    expect(received.split('no database is selected').length).toBeGreaterThan(150);
    expect(received).not.toContain('\r\nprivate\r\n');
    expect([await direct('GET', 'job'), await direct('TTL', 'job')]).toEqual(['private', -1]);
  });
});
