// Servers that are temporarily unresponsive because of a long-running command.
import { encodeCommand } from '@undermoon/resp';
import { RawClient, startRedis, toRedis7Wording } from '@undermoon/testkit';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { createProxyServer, PRODUCTION_DEFAULTS } from './program-proxy.ts';
import { ALL_SLOTS, setCluster, startFixture, SHORTEST_HOLD } from './fixture.ts';
import {
  HALVES,
  type StandalonePair,
  startStandalonePair,
  replyToString,
} from './standalone-fixture.ts';
import { recordTranscript } from './reference.ts';
import { startTickClock } from './tick-clock.ts';

const TIMEOUT_MS = 600;
/** Longer than the timeout for a server that does not reply with BUSY. */
const SCRIPT_MS = 6 * TIMEOUT_MS;
const SCRIPT = `local t = redis.call('TIME'); local e = t[1] * 1000 + t[2] / 1000 + ${SCRIPT_MS}
  repeat t = redis.call('TIME') until t[1] * 1000 + t[2] / 1000 > e return 'done'`;

test('completes a long script and the commands queued behind it', async () => {
  const options = { backendTimeoutMs: TIMEOUT_MS, failureTimeoutMs: TIMEOUT_MS };
  const pair = await startStandalonePair(options, ['--busy-reply-threshold', '100']);
  // "b" belongs to the first proxy, "a" to the second.
  const near = await pair.connect(0);
  const far = await pair.connect(1);
  const behind = await pair.connect(0);
  const waiting = await pair.connect(0);
  await near.command('SET', 'b', 'v');
  await waiting.send(encodeCommand(['BLPOP', 'list{b}', '0']));
  await using server = await RawClient.connect(pair.redis[0]?.address ?? '');
  const clients = async (): Promise<string> =>
    replyToString(await server.command('INFO', 'clients'));
  await expect.poll(clients).toContain('blocked_clients:1\r\n');
  // The script that arrives second is quick, but it waits for the first.
  const script = `if redis.call('INCR', KEYS[1]) > 1 then return 'done' end ${SCRIPT}`;
  const replies = [near, far].map((client) => client.command('EVAL', script, '1', 'runs{b}'));
  const value = behind.command('GET', 'b');
  expect((await Promise.all(replies)).map(replyToString)).toEqual(['done', 'done']);
  expect(replyToString(await value)).toBe('v');
  await near.command('RPUSH', 'list{b}', 'x');
  expect(await waiting.reply()).toMatchObject({ type: 'array' });
  await Promise.all([near, far, behind, waiting].map((client) => client.close()));
  await pair.stop();
});

test('keeps replying BUSY while it extends the timeout of a script', async () => {
  using clock = startTickClock();
  const options = {
    clock,
    backendTimeoutMs: TIMEOUT_MS,
    failureTimeoutMs: TIMEOUT_MS,
    internalLimits: { briefWaitMs: 60_000 },
  };
  const pair = await startStandalonePair(options, ['--busy-reply-threshold', '10']);
  onTestFinished(() => pair.stop());
  await using runner = await pair.connect(0);
  await using other = await pair.connect(0);
  const ping = async (): Promise<string> => replyToString(await other.command('PING')).slice(0, 4);
  await runner.send(encodeCommand(['EVAL', 'while true do end', '1', 'b']));
  await expect.poll(ping).toBe('BUSY');
  const replies = new Set<string>();
  const untilMs = clock.monotonicMs() + 2 * TIMEOUT_MS;
  while (clock.monotonicMs() < untilMs) replies.add(await ping());
  expect(replyToString(await other.command('SCRIPT', 'KILL'))).toBe('OK');
  expect(replyToString(await runner.reply())).toMatch(/killed by user/i);
  expect([...replies]).toEqual(['BUSY']);
});

test('keeps replying BUSY to PING when one endless script follows another', async () => {
  using clock = startTickClock();
  const options = { clock, internalLimits: { briefWaitMs: 60_000 } };
  const pair = await startStandalonePair(options, ['--busy-reply-threshold', '10']);
  onTestFinished(() => pair.stop());
  await using runner = await pair.connect(0);
  await using other = await pair.connect(0);
  await using server = await RawClient.connect(pair.redis[0]!.address);
  const ping = async (client: RawClient): Promise<string> =>
    replyToString(await client.command('PING')).slice(0, 4);
  const replies = new Set<string>();
  for (const observer of [other, server]) {
    await runner.send(encodeCommand(['EVAL', 'while true do end', '1', 'b']));
    await expect.poll(() => ping(observer), { interval: 5 }).toBe('BUSY');
    const untilMs = clock.monotonicMs() + 300;
    while (clock.monotonicMs() < untilMs) replies.add(await ping(other));
    await server.command('SCRIPT', 'KILL');
    await runner.reply();
  }
  expect([...replies]).toEqual(['BUSY']);
  expect(await ping(other)).toBe('PONG');
});

describe.each(['standalone', 'cluster'] as const)('over the %s port', (port) => {
  let pair: StandalonePair;
  let clients: RawClient[] = [];

  beforeAll(async () => {
    pair = await startStandalonePair(PRODUCTION_DEFAULTS, ['--busy-reply-threshold', '100']);
  });

  afterEach(async () => {
    await Promise.all(clients.map((client) => client.close()));
    clients = [];
  });

  afterAll(() => pair.stop());

  async function connect(): Promise<RawClient> {
    const [proxy] = pair.proxies;
    const address = port === 'standalone' ? proxy?.standaloneAddress : proxy?.address;
    const client = await RawClient.connect(address ?? '');
    clients.push(client);
    return client;
  }

  /** Waits until the proxy has marked the server busy, so that no command uses the script's connection. */
  async function waitUntilBusy(): Promise<void> {
    await using server = await RawClient.connect(pair.redis[0]?.address ?? '');
    await expect.poll(async () => replyToString(await server.command('PING'))).toMatch(/^BUSY /);
    const until = performance.now() + 500;
    await expect.poll(() => performance.now() > until).toBe(true);
  }

  test.each([
    ['EVAL', 'SCRIPT', ['EVAL', 'while true do end', '1', 'b']],
    ['FCALL', 'FUNCTION', ['FCALL', 'endless', '1', 'b']],
  ])(
    'replies BUSY to other clients during an endless %s until %s KILL stops it',
    async (...row) => {
      const [, container, command] = row;
      const [runner, other] = [await connect(), await connect()];
      const library = "redis.register_function('endless', function() while true do end end)";
      await runner.command('FUNCTION', 'LOAD', 'REPLACE', `#!lua name=endless\n${library}`);
      const ended = runner.command(...command);
      await waitUntilBusy();
      for (const line of ['GET b', 'SET b 1', 'EXISTS b', 'PING', 'PING a']) {
        expect(toRedis7Wording(replyToString(await other.command(...line.split(' '))))).toMatch(
          /^BUSY Redis is busy running/,
        );
      }
      const replies = await recordTranscript(other, [
        'MULTI',
        'SET b 1',
        'EXEC',
        `${container} KILL`,
      ]);
      expect(replies[2]).toMatch(/^EXEC -> -EXECABORT Transaction discarded because of: BUSY /);
      expect(replies[3]).toBe(`${container} KILL -> +OK\r\n`);
      expect(replyToString(await ended)).toMatch(/killed by user/i);
      await expect.poll(async () => replyToString(await other.command('PING'))).toBe('PONG');
      expect(await recordTranscript(other, ['EXISTS b', `${container} KILL`])).toEqual([
        'EXISTS b -> :0\r\n',
        expect.stringMatching(/-> -NOTBUSY /),
      ]);
    },
  );

  test('FUNCTION KILL ends a script only once a function has run as one', async () => {
    const [runner, other] = [await connect(), await connect()];
    const script = runner.command('EVAL', 'while true do end', '1', 'b');
    await waitUntilBusy();
    expect(replyToString(await other.command('FUNCTION', 'KILL'))).toMatch(/^BUSY .* SCRIPT KILL /);
    expect(replyToString(await other.command('SCRIPT', 'KILL'))).toBe('OK');
    await script;

    // It uses an undeclared key, so it needs the guard.
    const body = "while true do redis.call('EXISTS', args[1]) end";
    const library = `redis.register_function('guarded', function(_, args) ${body} end)`;
    await runner.command('FUNCTION', 'LOAD', `#!lua name=guarded\n${library}`);
    const call = runner.command('FCALL', 'guarded', '1', 'b', 'b');
    await waitUntilBusy();
    expect(replyToString(await other.command('FUNCTION', 'KILL'))).toBe('OK');
    expect(replyToString(await call)).toMatch(/killed by user with SCRIPT KILL/);
  });

  test('cannot kill a script that has written', async () => {
    const [runner, other] = [await connect(), await connect()];
    const ended = runner.command('EVAL', `redis.call('SET', KEYS[1], 1) ${SCRIPT}`, '1', 'b');
    await waitUntilBusy();
    expect(replyToString(await other.command('SCRIPT', 'KILL'))).toMatch(/^UNKILLABLE /);
    expect(replyToString(await ended)).toBe('done');
  });
});

test('waits for a busy server on a new connection too', async () => {
  const redis = await startRedis({ requirepass: 'hidden' });
  const proxy = createProxyServer({
    address: '127.0.0.1:0',
    backendPassword: 'hidden',
    ...SHORTEST_HOLD,
    backendTimeoutMs: 60_000,
  });
  await proxy.listen();
  await setCluster(proxy, [[redis.address, ALL_SLOTS]], { roles: false });
  await using client = await RawClient.connect(proxy.address);
  await redis.kill('SIGSTOP');
  const replies = client.replies(2);
  await client.send(encodeCommand(['SET', 'a', '1']));
  // Wait for more than ten ticks of the timer that expires queued commands.
  const until = performance.now() + 1000;
  await expect.poll(() => performance.now() > until).toBe(true);
  await client.send(encodeCommand(['GET', 'a']));
  await redis.kill('SIGCONT');
  expect((await replies).map(replyToString)).toEqual(['OK', '1']);
  proxy.destroy();
  await redis.stop();
});

test('stops waiting for an unresponsive server that no longer owns slots', async () => {
  using clock = startTickClock();
  const fixture = await startFixture([ALL_SLOTS], {
    clock,
    backendTimeoutMs: 1000,
    failureTimeoutMs: 1000,
  });
  await using client = await fixture.connect();
  await client.command('SET', 'a', '1');
  await fixture.redis[0]?.kill('SIGSTOP');
  await client.send(encodeCommand(['INCR', 'a']));
  const peers = [['127.0.0.1:1', HALVES[0]]] as const;
  await setCluster(fixture.proxy, [], { epoch: 2, peers, roles: false });
  const startMs = clock.monotonicMs();
  expect(replyToString(await client.reply())).toMatch(/^ERR no reply from/);
  // A server that owns slots gets five times the timeout.
  expect(clock.monotonicMs() - startMs).toBeLessThan(4000);
  await fixture.redis[0]?.kill('SIGCONT');
  await fixture.stop();
});
