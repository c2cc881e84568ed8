// Scripts that access undeclared keys must write them to the server that owns their slot.
import { createHash } from 'node:crypto';
import { RawClient } from '@undermoon/testkit';
import { describe, expect, test } from 'vitest';
import { startFixture } from './fixture.ts';
import { startStandalonePair } from './standalone-fixture.ts';
import { query, formatReply } from './use-replicated.ts';

const NON_LOCAL_KEY_ERROR = 'Script attempted to access a non local key in a cluster node';
const WITH_HINT = `${NON_LOCAL_KEY_ERROR}, and had no effect; use the same {tag} in all its keys, or a single-slot database on the standalone port, by default redis://host:port/1. Keys: "a"`;
const SET_ARGUMENT = "return redis.call('set', ARGV[1], 'v')";
const sha1Hex = (script: string): string => createHash('sha1').update(script).digest('hex');
const KEYS = Array.from({ length: 20 }, (_, i) => `undeclared:${i}`);

async function run(client: RawClient, script: string, ...rest: string[]): Promise<string> {
  return formatReply(await client.command('EVAL', script, ...rest));
}

describe('the cluster port', () => {
  test('rejects keys of other proxies and routes local keys to their server', async () => {
    const peers = [['127.0.0.1:1', '12000-16383']] as const;
    await using fixture = await disposable(startFixture(['0-5999', '6000-11999'], {}, peers));
    await using client = await fixture.connect();
    const replies = new Set<string>();
    for (const key of KEYS) {
      const reply = await run(client, SET_ARGUMENT, '0', key);
      const found = await query(client, `GET ${key}`);
      replies.add(reply.replace(/ \(.*/, ''));
      if (reply === 'OK') expect(found).toBe('v');
      else
        expect([reply, found]).toEqual([
          expect.stringContaining(NON_LOCAL_KEY_ERROR),
          expect.stringContaining('MOVED'),
        ]);
    }
    expect([...replies].toSorted()).toEqual([`ERR ${NON_LOCAL_KEY_ERROR}`, 'OK']);
  });

  test('lets a script use undeclared keys of its server and keeps its writes', async () => {
    await using fixture = await disposable(startFixture(['0-8191', '8192-16383']));
    await using client = await fixture.connect();
    const script = "redis.call('set', KEYS[1], 1) return redis.call('set', ARGV[1], 2)";
    // "a" is on the second server, "b" on the first.
    expect(await run(client, script, '1', 'b', 'x{b}')).toBe('OK');
    expect(await run(client, script, '1', 'b', 'a')).toContain(`ERR ${WITH_HINT} script:`);
    const caught = "local r = redis.pcall('mset', KEYS[1], 1, ARGV[1], 2) return {#ARGV, r.err}";
    expect(await run(client, caught, '1', 'b', 'a')).toContain(`ERR ${WITH_HINT} script:`);
    const lines = "#!lua flags=no-writes\nreturn redis.call('exists', ARGV[1])";
    expect(await run(client, lines, '1', 'b', 'x{b}')).toBe('1');
    expect(await query(client, `EVALSHA ${sha1Hex(script)} 1 b a`)).toContain(NON_LOCAL_KEY_ERROR);
    expect(await query(client, `EVALSHA ${sha1Hex(script)} 1 a n{a}`)).toBe('OK');
    expect(await query(client, 'MGET x{b} b')).toBe('[2 1]');
    expect(await query(client, 'GET a')).toBe('1');
  });

  test('checks each key of a script that has its own wrapper', async () => {
    await using fixture = await disposable(startFixture(['0-8191', '8192-16383']));
    await using client = await fixture.connect();
    // A script of this size gets its own wrapper on its second call.
    const script = `KEYS[1] = 'a' local found = {}
      for _, args in ipairs({{'get', ARGV[1]}, {'rpoplpush', 'x{b}', ARGV[1]}, {'del', 'x{b}', ARGV[1]}}) do
        local reply = redis.pcall(args[1], unpack(args, 2))
        found[#found + 1] = type(reply) == 'table' and 'no' or 'ok'
      end
      return found --${'x'.repeat(70_000)}`;
    // This one names its commands, so its wrapper has no checks for others.
    const named = `local function check(reply) return type(reply) == 'table' and 'no' or 'ok' end
      return {check(redis.pcall('get', ARGV[1])), check(redis.pcall('rpoplpush', 'x{b}', ARGV[1])),
        check(redis.pcall('del', 'x{b}', ARGV[1]))} --${'x'.repeat(70_000)}`;
    const allowed = ['x{b}', 'x{b}1', 'y{b}', 'b', 'c'];
    const denied = ['a', '{a}x{b}', 'x{a}', 'x{b', '{}x{b}1', 'undermoon:x{b}'];
    for (const key of [...allowed, ...denied, ...allowed]) {
      const expected = allowed.includes(key) ? '[ok ok ok]' : 'had no effect';
      for (const each of [script, named])
        expect(await run(client, each, '1', 'x{b}', key), key).toContain(
          key.startsWith('undermoon:') ? '[no no no]' : expected,
        );
    }
  });

  test('checks undeclared keys in a transaction', async () => {
    await using fixture = await disposable(startFixture(['0-8191', '8192-16383']));
    await using client = await fixture.connect();
    await client.command('MULTI');
    await client.command('SET', 'b', '1');
    await run(client, SET_ARGUMENT, '0', 'x{b}');
    await run(client, SET_ARGUMENT, '0', 'a');
    await client.command('EVALSHA', sha1Hex(SET_ARGUMENT), '1', 'b', 'y{b}');
    expect(await query(client, 'EXEC')).toContain(`[OK OK ERR ${NON_LOCAL_KEY_ERROR}`);
    expect(await query(client, 'GET a')).toBe('null');
  });

  test('replies NOSCRIPT if no proxy has the source, even when the server has it cached', async () => {
    await using fixture = await disposable(startFixture(['0-8191', '8192-16383']));
    await using client = await fixture.connect();
    for (const { address } of fixture.redis) {
      await using direct = await RawClient.connect(address);
      await direct.command('SCRIPT', 'LOAD', SET_ARGUMENT);
    }
    const digest = sha1Hex(SET_ARGUMENT);
    expect(await query(client, `SCRIPT EXISTS ${digest}`)).toBe('[0]');
    expect(await query(client, `EVALSHA ${digest} 1 b a`)).toContain('NOSCRIPT');
    await client.command('SCRIPT', 'LOAD', SET_ARGUMENT);
    expect(await query(client, `SCRIPT EXISTS ${digest}`)).toBe('[1]');
    expect(await query(client, `EVALSHA ${digest} 1 b a`)).toContain(NON_LOCAL_KEY_ERROR);
  });
});

test('runs a script without declared keys on the server of its first key on the standalone port', async () => {
  await using pair = await disposable(startStandalonePair());
  await using client = await pair.connect();
  const counted = "return redis.call('incr', ARGV[1])";
  for (const key of KEYS) {
    expect(await run(client, SET_ARGUMENT, '0', key)).toBe('OK');
    expect(await query(client, `GET ${key}`)).toBe('v');
    expect(await run(client, counted, '0', `n:${key}`)).toBe('1');
    expect(await query(client, `EVALSHA ${sha1Hex(counted)} 0 n:${key}`)).toBe('2');
  }
  const both = "redis.call('set', ARGV[1], 1) return redis.call('set', ARGV[2], 2)";
  expect(await run(client, both, '0', 'a', 'b')).toBe('OK');
  expect(await query(client, 'MGET a b')).toBe('[1 2]');
});

describe('functions', () => {
  const LIBRARY = `#!lua name=lib
local calls = 0
local function write(keys, args)
  for _, key in ipairs(keys) do redis.call('set', key, 'given') end
  return redis.call('set', args[1], #args)
end
redis.register_function('write', write)
redis.register_function{Function_Name='look', callback=function(keys, args)
  return redis.pcall('get', args[1])
end, flags={'no-writes'}}
redis.register_function('spoil', function() redis.call = nil end)`;
  const COUNTING = `#!lua name=counting
local calls = 0
redis.register_function('count', function(keys, args)
  calls = calls + 1
  redis.call('set', keys[1], calls)
  return calls
end)`;

  async function load(client: RawClient, library: string): Promise<void> {
    expect((await client.command('FUNCTION', 'LOAD', 'REPLACE', library)).type).toBe('bulk');
  }

  test('fail instead of forgetting the state of their library', async () => {
    await using fixture = await disposable(startFixture(['0-8191', '8192-16383']));
    await using client = await fixture.connect();
    const derive =
      "redis.register_function('derive', function(keys) redis.call('set', keys[1] .. ':calls', calls) end)";
    await load(client, `${COUNTING}\n${derive}`);
    for (const calls of ['1', '2']) expect(await query(client, 'FCALL count 1 {a}')).toBe(calls);
    expect(await query(client, 'FCALL derive 1 {a}')).toMatch(/"calls".* Keep that state in a key/);
    expect(await query(client, 'EXISTS {a}:calls')).toBe('0');
  });

  test('can use keys of their server, but not of others', async () => {
    await using fixture = await disposable(startFixture(['0-8191', '8192-16383']));
    await using client = await fixture.connect();
    expect(await query(client, 'FCALL write 1 b x{b}')).toBe('ERR Function not found');
    await load(client, LIBRARY);
    // "a" is on the second server, "b" on the first.
    expect(await query(client, 'FCALL write 1 b x{b} y')).toBe('OK');
    expect(await query(client, 'MGET b x{b}')).toBe('[given 2]');
    expect(await query(client, 'FCALL Write 1 b a')).toContain(`ERR ${WITH_HINT} script:`);
    expect(await query(client, 'FCALL write 0 a')).toBe('OK');
    expect(await query(client, 'GET a')).toBe('1');
    expect(await query(client, 'FCALL spoil 0')).toContain('Attempt to modify a readonly table');
    expect(await query(client, 'FCALL_RO look 1 a a')).toBe('1');
    expect(await query(client, 'FCALL_RO look 1 b a')).toContain(NON_LOCAL_KEY_ERROR);
    expect(await query(client, 'FCALL_RO write 1 b b')).toContain(
      'ERR Can not execute a script with',
    );
    await client.command('MULTI');
    await client.command('FCALL', 'write', '1', 'b', 'z{b}');
    await client.command('FCALL', 'write', '1', 'b', 'a');
    await client.command('FCALL', 'nosuch', '1', 'b');
    expect(await query(client, 'EXEC')).toMatch(
      new RegExp(`^\\[OK ERR ${NON_LOCAL_KEY_ERROR}.* ERR Function not found\\]$`),
    );
  });

  test('are called unmodified if they use only declared keys', async () => {
    await using fixture = await disposable(startFixture(['0-8191', '8192-16383']));
    await using client = await fixture.connect();
    await load(client, COUNTING);
    expect(await query(client, 'FCALL count 1 a')).toBe('1');
    expect(await query(client, 'FCALL count 1 a')).toBe('2');
    await load(client, COUNTING.replace('calls + 1', 'calls - 1'));
    expect(await query(client, 'FCALL count 1 a')).toBe('-1');
    await client.command('FUNCTION', 'FLUSH');
    expect(await query(client, 'FCALL count 1 a')).toBe('ERR Function not found');
  });

  test('run on the server of their first key on the standalone port', async () => {
    await using pair = await disposable(startStandalonePair());
    await using client = await pair.connect();
    await load(client, LIBRARY);
    for (const key of KEYS) {
      expect(await query(client, `FCALL write 0 ${key}`)).toBe('OK');
      expect(await query(client, `GET ${key}`)).toBe('1');
      expect(await query(client, `FCALL_RO look 0 ${key}`)).toBe('1');
    }
  });
});

async function disposable<T extends { stop(): Promise<void> }>(
  starting: Promise<T>,
): Promise<T & AsyncDisposable> {
  const started = await starting;
  return { ...started, [Symbol.asyncDispose]: () => started.stop() };
}
