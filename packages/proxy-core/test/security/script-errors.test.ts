// Line breaks in the errors of scripts must not turn into replies on a shared connection.
import { findEngine, findRedis8, type RedisServer, startRedis } from '@undermoon/testkit';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { createProxyServer } from '../../src/index.ts';
import { connect, pipeline, send } from './tenant-fixture.ts';

const INJECTED = ['+forged', '$1000000\r\n', '*5\r\n', '>1\r\n+forged', '*2\r\n+forged'].map(
  (text) => `x\r\n${text}`,
);
const FAIL = ['EVAL', 'error(ARGV[1])', '1', 'k'];
const LIBRARY = "#!lua name=l\nredis.register_function('f', function(_, a) error(a[1]) end)";
const redis8 = findRedis8();

async function connectThroughProxy(redis: RedisServer, login = '') {
  const upstream = `redis://${login}${redis.address}`;
  // Each connection learns separately whether the server rejects MULTI, and a client may move between them.
  const options = {
    address: '127.0.0.1:0',
    protectedMode: false,
    upstream,
    backendConnNum: 1,
    backendConnNumLarge: 1,
  };
  const proxy = await createProxyServer(options).listen();
  onTestFinished(() => proxy.close({ drainTimeoutMs: 0 }));
  const client = await connect(proxy.address);
  await send(client, 'SET', 'k', 'v');
  return client;
}

describe.skipIf(redis8 === null)('Redis 8', () => {
  let redis: RedisServer;

  beforeAll(async () => {
    redis = await startRedis({ engine: redis8 ?? '' });
  });
  afterAll(() => redis.stop());

  test.each(['2', '3'])('the error of a script is one reply in RESP%s', async (protocol) => {
    const client = await connectThroughProxy(redis);
    await send(client, 'HELLO', protocol);
    await send(client, 'FUNCTION', 'LOAD', 'REPLACE', LIBRARY);
    const sha = await send(client, 'SCRIPT', 'LOAD', 'error(ARGV[1])');
    for (const call of [FAIL, ['EVALSHA', sha, '1', 'k'], ['FCALL', 'f', '1', 'k']]) {
      for (const text of INJECTED) {
        expect(await pipeline(client, 'GET k', [...call, text], 'GET k')).toEqual([
          'v',
          expect.stringContaining(text.replaceAll('\r\n', '  ')),
          'v',
        ]);
      }
    }
  });

  test('a transaction gets an error instead of forged replies', async () => {
    const client = await connectThroughProxy(redis);
    const run = (text: string) =>
      pipeline(client, 'MULTI', [...FAIL, text], 'GET k', 'EXEC', 'GET k');
    for (const text of INJECTED) {
      expect((await run(text)).slice(3)).toEqual([
        expect.stringMatching(/^ERR the transaction was executed/),
        'v',
      ]);
    }
    expect((await run('one line')).slice(3)).toEqual([expect.stringMatching(/one line.*v/), 'v']);
  });
});

test('a transaction does not run for an upstream user without MULTI', async () => {
  const redis = await startRedis({ engine: redis8 ?? findEngine().path });
  onTestFinished(() => redis.stop());
  const direct = await connect(redis.address);
  await pipeline(direct, 'ACL SETUSER app on >pw ~* &* +@all -multi');
  const client = await connectThroughProxy(redis, 'app:pw@');
  const run = async (text: string) =>
    (await pipeline(client, 'MULTI', 'INCR n', [...FAIL, text], 'EXEC', 'GET k')).slice(3);
  expect(await run('x\r\n+forged')).toEqual([expect.stringMatching(/^EXECABORT .*NOPERM/), 'v']);
  await pipeline(direct, 'ACL SETUSER app +multi');
  // This transaction is still withheld, but its MULTI succeeds.
  expect(await run('x')).toEqual([expect.stringMatching(/^EXECABORT/), 'v']);
  expect(await send(direct, 'EXISTS', 'n')).toBe('0');
  expect(await run('x')).toEqual([expect.stringMatching(/^\[1 ERR/), 'v']);
  await pipeline(direct, 'ACL SETUSER app -multi');
  // The script runs on its own this time, so the proxy closes the connection to a server that keeps line breaks.
  const replies = await pipeline(client, 'MULTI', [...FAIL, 'x\r\n$1000000'], 'EXEC');
  expect(replies[2]).toMatch(redis8 === null ? /connection|executed individually/ : /connection/);
  await expect.poll(() => send(client, 'GET', 'k')).toBe('v');
});

test('the error of FUNCTION LOAD is one reply', async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const client = await connectThroughProxy(redis);
  const load = ['FUNCTION', 'LOAD', '#!lua name=l\nreturn 1 "x\\r\\n+forged"'];
  expect(await pipeline(client, load, 'GET k')).toEqual([
    expect.stringContaining('x  +forged'),
    'v',
  ]);
});
