// Minor Redis behaviours that clients and users rely on.
import { encodeCommand, type RespValue } from '@undermoon/resp';
import { buildSlowScript, RawClient } from '@undermoon/testkit';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ALL_SLOTS, type Fixture, startFixture } from './fixture.ts';
import { replyToString, replyToStrings } from './standalone-fixture.ts';

/** Returns the arguments of a slow log entry. */
function getEntryArgs(entry: RespValue): string[] {
  return entry.type === 'array' ? replyToStrings(entry.items[3]) : [];
}

let fixture: Fixture;
let client: RawClient;
let server: RawClient;

beforeAll(async () => {
  fixture = await startFixture([ALL_SLOTS]);
  client = await fixture.connect();
  server = await RawClient.connect(fixture.redis[0]!.address);
});

afterAll(async () => {
  await Promise.all([client.close(), server.close()]);
  await fixture.stop();
});

test('does not accept the internal name of a subcommand as a command', async () => {
  const args = ['config|get', 'x'];
  expect(await client.command(...args)).toEqual(await server.command(...args));
});

test('reports a running function in FUNCTION STATS in RESP2 and RESP3', async () => {
  const library = `#!lua name=lib
    redis.register_function('wait', function()
      while redis.call('EXISTS', 'never') == 0 do end
    end)`;
  await client.command('FUNCTION', 'LOAD', 'REPLACE', library);
  // The server answers other clients only after the function has run for this long.
  await server.command('CONFIG', 'SET', 'busy-reply-threshold', '100');
  const caller = await fixture.connect();
  for (const protocol of ['2', '3']) {
    await Promise.all([caller, server].map((each) => each.command('HELLO', protocol)));
    const idle = await caller.command('FUNCTION', 'STATS');
    expect(idle).toEqual(await server.command('FUNCTION', 'STATS'));
    const running = client.command('FCALL', 'wait', '1', 'a');
    const text = async (): Promise<string> =>
      JSON.stringify(await caller.command('FUNCTION', 'STATS'), (_, value: unknown) =>
        Buffer.isBuffer(value) ? value.toString() : value,
      );
    await expect.poll(text).not.toBe(JSON.stringify(idle));
    expect((await caller.command('FUNCTION', 'STATS')).type).toBe(
      protocol === '2' ? 'array' : 'map',
    );
    await expect
      .poll(async () => replyToString(await caller.command('FUNCTION', 'KILL')))
      .toBe('OK');
    expect(await running).toMatchObject({ type: 'error' });
  }
  await caller.close();
  await server.command('CONFIG', 'SET', 'busy-reply-threshold', '5000');
  await server.command('HELLO', '2');
});

test('runs read-only scripts during CLIENT PAUSE WRITE', async () => {
  const script = "#!lua flags=no-writes\nreturn redis.call('GET', KEYS[1])";
  const digest = replyToString(await client.command('SCRIPT', 'LOAD', script));
  await client.command('SET', 'a', '1');
  await using writer = await fixture.connect();
  await client.command('CLIENT', 'PAUSE', '100000', 'WRITE');
  await writer.send(encodeCommand(['EVAL', "return redis.call('SET', KEYS[1], '2')", '1', 'a']));
  expect(replyToString(await client.command('EVAL', script, '1', 'a'))).toBe('1');
  expect(replyToString(await client.command('EVALSHA', digest, '1', 'a'))).toBe('1');
  await client.command('MULTI');
  await client.command('EVAL', script, '1', 'a');
  await client.command('EVALSHA', digest, '1', 'a');
  expect((await client.command('EXEC')).type).toBe('array');
  await client.command('CLIENT', 'UNPAUSE');
  expect(replyToString(await writer.reply())).toBe('OK');
});

test('runs read-only functions during CLIENT PAUSE WRITE', async () => {
  const library = `#!lua name=pausing
    redis.register_function{
      function_name = 'reads', callback = function(keys) return redis.call('GET', keys[1]) end,
      flags = {'no-writes'}}
    redis.register_function('writes', function(keys) return redis.call('SET', keys[1], '2') end)`;
  await client.command('FUNCTION', 'LOAD', 'REPLACE', library);
  await client.command('SET', 'a', '1');
  await using writer = await fixture.connect();
  await client.command('CLIENT', 'PAUSE', '100000', 'WRITE');
  await writer.send(encodeCommand(['FCALL', 'writes', '1', 'a']));
  for (const name of ['reads', 'READS']) {
    expect(replyToString(await client.command('FCALL', name, '1', 'a'))).toBe('1');
  }
  await client.command('CLIENT', 'UNPAUSE');
  expect(replyToString(await writer.reply())).toBe('OK');
  await client.command('FUNCTION', 'DELETE', 'pausing');
});

test("lists each entry of the servers' slow logs once", async () => {
  const before: RespValue = await client.command('SLOWLOG', 'RESET');
  expect(before).toMatchObject({ value: 'OK' });
  const script = buildSlowScript(60);
  for (const key of ['a', 'b']) await client.command('EVAL', script, '1', key);
  // A loaded machine may add other entries.
  const reply = await client.command('SLOWLOG', 'GET', '-1');
  const entries = reply.type === 'array' ? reply.items.map(getEntryArgs) : [];
  const scripts = entries.filter(([name]) => name === 'EVAL').map((args) => args.at(-1));
  expect(scripts).toEqual(['b', 'a']);
  await client.command('SLOWLOG', 'RESET');
  expect(replyToString(await client.command('SLOWLOG', 'GET'))).not.toContain('EVAL');
});
