// The proxy's slow log and its CONFIG parameters.
import { encodeCommand } from '@undermoon/resp';
import type { RespValue } from '@undermoon/resp';
import { buildSlowScript, RawClient } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { ALL_SLOTS, setCluster, startFixture } from './fixture.ts';
import { startReferencePair, recordTranscript } from './reference.ts';

const ALL = { slowerThanUs: 0, sampleRate: 1 };

function toStrings(reply: RespValue): string[] {
  if (reply.type !== 'array') throw new Error(JSON.stringify(reply));
  return reply.items.map((item) => {
    if (item.type === 'array') return `[${toStrings(item).join(' ')}]`;
    return 'value' in item ? String(item.value) : item.type;
  });
}

/** Returns the commands in the slow log, newest first. */
async function listCommands(client: RawClient): Promise<string[]> {
  const reply = await client.command('SLOWLOG', 'GET', '-1');
  if (reply.type !== 'array') throw new Error(JSON.stringify(reply));
  return reply.items.map((entry) => toStrings(entry)[3] ?? '');
}

test('logs a slow command in the Redis format', async () => {
  const fixture = await startFixture([ALL_SLOTS], { slowLog: { ...ALL, slowerThanUs: -1 } });
  await using client = await fixture.connect();
  await using server = await RawClient.connect(fixture.redis[0]!.address);
  await client.command('CLIENT', 'SETNAME', 'me');
  await client.command('SET', 'a', '1');
  const before = Math.floor(Date.now() / 1000);
  // Leave a margin: on a loaded machine, earlier commands can be slow and part of the pause can pass before the
  // command arrives.
  await client.command('CONFIG', 'SET', 'slowlog-log-slower-than', '500000');
  await server.command('CLIENT', 'PAUSE', '1000', 'ALL');
  await client.command('GET', 'a');
  const reply = await client.command('SLOWLOG', 'GET');
  if (reply.type !== 'array') throw new Error(JSON.stringify(reply));
  const [id, at, micros, args, peer, name] = toStrings(reply.items[0]!);
  expect([id, args, name]).toEqual(['0', '[GET a]', 'me']);
  expect(peer).toMatch(/^127\.0\.0\.1:\d+$/);
  expect(Number(at)).toBeGreaterThanOrEqual(before);
  expect(Number(micros)).toBeGreaterThanOrEqual(500_000);
  expect(await recordTranscript(client, ['SLOWLOG LEN', 'SLOWLOG RESET', 'SLOWLOG LEN'])).toEqual([
    'SLOWLOG LEN -> :1\r\n',
    'SLOWLOG RESET -> +OK\r\n',
    'SLOWLOG LEN -> :0\r\n',
  ]);
  await fixture.stop();
});

test('samples every nth command at any pipeline position and keeps replies in order', async () => {
  const slowLog = { slowerThanUs: 1, sampleRate: 7 };
  const fixture = await startFixture([ALL_SLOTS], { slowLog });
  await using client = await fixture.connect();
  const commands = Array.from({ length: 50 }, (_, i) => ['SET', `k${i}`, `${i}`, 'GET']);
  await client.send(Buffer.concat(commands.map((args) => encodeCommand(args))));
  expect((await client.replies(50)).every(({ type }) => type === 'null')).toBe(true);
  const kept = (await listCommands(client)).toReversed();
  // The first command and then every seventh. An earlier UMCTL also counted.
  const numbers = kept.map((line) => Number(/k(\d+)/.exec(line)?.[1]));
  expect(numbers.length).toBeGreaterThanOrEqual(7);
  expect(numbers.slice(1).every((number, i) => number - (numbers[i] ?? 0) === 7)).toBe(true);
  const values = await Promise.all(commands.map(([, key = '']) => client.command('GET', key)));
  values.forEach((value, i) => expect(value).toMatchObject({ value: Buffer.from(`${i}`) }));
  await fixture.stop();
});

test.each([1, 2])('applies CONFIG SET immediately on %i event loops', async (threads) => {
  const fixture = await startFixture([ALL_SLOTS], {
    threads,
    slowLog: { ...ALL, slowerThanUs: -1 },
  });
  const clients = await Promise.all([1, 2, 3, 4].map(() => fixture.connect()));
  const [client] = clients;
  for (const each of clients) await each.command('GET', 'a');
  expect(await listCommands(client!)).toEqual([]);
  expect(
    await recordTranscript(client!, [
      'CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 3',
      'CONFIG GET slowlog*',
      'CONFIG SET slowlog_sample_rate x',
    ]),
  ).toEqual([
    'CONFIG SET slowlog-log-slower-than 0 slowlog-max-len 3 -> +OK\r\n',
    `CONFIG GET slowlog* -> *8\r\n${[
      ['slowlog-log-slower-than', '0'],
      ['slowlog-max-len', '3'],
      ['slowlog_len', '3'],
      ['slowlog_sample_rate', '1'],
    ]
      .flat()
      .map((arg) => `$${arg.length}\r\n${arg}\r\n`)
      .join('')}`,
    "CONFIG SET slowlog_sample_rate x -> -ERR CONFIG SET failed (possibly related to argument 'slowlog_sample_rate') - argument couldn't be parsed into an integer\r\n",
  ]);
  for (const each of clients) await each.command('GET', 'b');
  const kept = (await listCommands(client!)).filter((line) => line === '[GET b]');
  expect(kept).toHaveLength(3);
  const reply = await client!.command('SLOWLOG', 'GET', '-1');
  const ids = reply.type === 'array' ? reply.items.map((entry) => toStrings(entry)[0]) : [];
  expect(new Set(ids).size).toBe(ids.length);
  await Promise.all(clients.map((each) => each.close()));
  await fixture.stop();
});

test('logs fan-out and failed commands, and supports the undermoon 0.6 format', async () => {
  const fixture = await startFixture(['0-8191', '8192-16383'], {
    slowLog: ALL,
    backendTimeoutMs: 300,
    failureTimeoutMs: 300,
  });
  await using client = await fixture.connect();
  await client.command('KEYS', '*');
  await using server = await RawClient.connect(fixture.redis[0]!.address);
  await server.command('CLIENT', 'PAUSE', '60000', 'WRITE');
  expect((await client.command('SET', 'b', '1')).type).toBe('error');
  await server.command('CLIENT', 'UNPAUSE');
  expect((await listCommands(client)).slice(0, 2)).toEqual(['[SET b 1]', '[KEYS *]']);
  const reply = await client.command('UMCTL', 'SLOWLOG', 'GET', '1');
  const lines = reply.type === 'array' ? toStrings(reply.items[0]!) : [];
  expect(lines.map((line) => line.slice(0, line.indexOf(':')))).toEqual([
    'session_id',
    'created',
    'sent_to_migration_backend',
    'sent_to_cluster',
    'sent_to_queue',
    'queue_received',
    'sent_to_backend',
    'received_from_backend',
    'wait_done',
    'command',
  ]);
  expect(lines[9]).toBe('command: KEYS *');
  expect(
    await recordTranscript(client, ['UMCTL SLOWLOG X', 'UMCTL SLOWLOG', 'UMCTL SLOWLOG RESET']),
  ).toEqual([
    'UMCTL SLOWLOG X -> -invalid slowlog sub-command\r\n',
    'UMCTL SLOWLOG -> -Missing sub command\r\n',
    'UMCTL SLOWLOG RESET -> +OK\r\n',
  ]);
  expect(await listCommands(client)).toEqual([]);
  await fixture.stop();
});

test('matches the errors and lengths of Redis and can be read by ioredis', async () => {
  const twins = await startReferencePair();
  const [proxied, direct] = await twins.connect();
  const lines = [
    'SLOWLOG GET x',
    'SLOWLOG GET -2',
    'SLOWLOG GET 0',
    'SLOWLOG',
    'SLOWLOG X',
    'SLOWLOG LEN 1',
  ];
  await direct.command('SLOWLOG', 'RESET');
  expect(await recordTranscript(proxied, lines)).toEqual(await recordTranscript(direct, lines));
  const port = Number(twins.fixture.proxy.address.split(':')[1]);
  const io = new Redis({ port });
  await io.config('SET', 'slowlog-log-slower-than', '0');
  await io.config('SET', 'slowlog_sample_rate', '1');
  await io.set('x', 'v'.repeat(200));
  expect(JSON.stringify(await io.slowlog('GET', 1))).toContain('... (72 more bytes)');
  await io.quit();
  await Promise.all([proxied.close(), direct.close()]);
  await twins.stop();
});

test('logs every command with a threshold of 0, like Redis', async () => {
  const twins = await startReferencePair();
  const lines = [
    'PING|SET a 1|GET a|GET a|MGET a a|EVAL return{KEYS[1]} 1 a|DBSIZE|CLIENT SETNAME x',
    'CONFIG GET port|SUBSCRIBE ch|UNSUBSCRIBE ch|PUBLISH ch x|MULTI|SET a 2|EXEC|WATCH a|GET a',
    'UNWATCH|BLPOP l 0.01|SCAN 0|HELLO 3 AUTH x secret|AUTH secret|hello 2 SETNAME y|TIME',
  ].flatMap((line) => line.split('|'));
  const [ours = [], theirs = []] = await Promise.all(
    (await twins.connect()).map(async (client) => {
      await client.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
      await recordTranscript(client, ['SLOWLOG RESET', ...lines]);
      const commands = await listCommands(client);
      await client.close();
      return commands;
    }),
  );
  const left = [...ours];
  const missing = theirs.filter((line) => {
    const index = left.indexOf(line);
    if (index >= 0) left.splice(index, 1);
    return index < 0;
  });
  expect(missing).toEqual([]);
  // The proxy's own SLOWLOG requests to the server are not logged.
  expect(ours.filter((line) => /^.slowlog/i.test(line))).toEqual(['[SLOWLOG RESET]']);
  // As in Redis, the commands of a transaction are logged, but EXEC is not.
  expect(ours).toContain('[SET a 2]');
  expect(ours).not.toContain('[EXEC]');
  expect(theirs.length).toBeGreaterThan(20);
  expect(ours.join(' ')).not.toContain('secret');
  await twins.stop();
});

test('times compressed and locally handled commands and redacts passwords', async () => {
  const fixture = await startFixture([ALL_SLOTS], { slowLog: ALL });
  const [redis] = fixture.redis;
  await using client = await fixture.connect();
  await client.command('HELLO', '2', 'AUTH', 'default', 'secret');
  await client.command('AUTH', 'default', 'secret');
  await recordTranscript(client, [
    'SLOWLOG RESET',
    'MULTI',
    'SET a 1',
    'PING',
    'EXEC',
    'CLUSTER NODES',
  ]);
  // As in Redis, SLOWLOG RESET itself is logged.
  expect(await listCommands(client)).toEqual(['[CLUSTER NODES]', '[MULTI]', '[SLOWLOG RESET]']);
  await setCluster(fixture.proxy, [[redis!.address, ALL_SLOTS]], {
    epoch: 2,
    config: [['compression_strategy', 'allow_all']],
  });
  await client.command('SLOWLOG', 'RESET');
  await client.command('SET', 'a', 'v'.repeat(300));
  expect(await client.command('GET', 'a')).toMatchObject({ value: Buffer.from('v'.repeat(300)) });
  await client.command('BLPOP', 'b', '0.01');
  expect((await listCommands(client))[0]).toBe('[GET a]');
  await fixture.stop();
});

test('times a transaction until its reply arrives', async () => {
  const fixture = await startFixture([ALL_SLOTS], { latencyMonitorThresholdMs: 40 });
  await using client = await fixture.connect();
  await using server = await RawClient.connect(fixture.redis[0]!.address);
  await recordTranscript(client, ['SET a 1', 'MULTI', 'INCR a']);
  await server.command('CLIENT', 'PAUSE', '600', 'ALL');
  expect(await recordTranscript(client, ['EXEC'])).toEqual(['EXEC -> *1\r\n:2\r\n']);
  expect(await fetchSlowestMs(client)).toBeGreaterThanOrEqual(40);
  await fixture.stop();
});

test('times a transaction without a reply until it times out', async () => {
  const fixture = await startFixture([ALL_SLOTS], {
    latencyMonitorThresholdMs: 40,
    backendTimeoutMs: 300,
    failureTimeoutMs: 300,
  });
  await using client = await fixture.connect();
  await using server = await RawClient.connect(fixture.redis[0]!.address);
  await recordTranscript(client, ['MULTI', 'INCR a']);
  await server.command('CLIENT', 'PAUSE', '60000', 'WRITE');
  expect((await client.command('EXEC')).type).toBe('error');
  await server.command('CLIENT', 'UNPAUSE');
  expect(await fetchSlowestMs(client)).toBeGreaterThanOrEqual(40);
  await fixture.stop();
});

/** Returns the duration of the slowest sampled command in milliseconds. Needed because the slow log omits EXEC. */
async function fetchSlowestMs(client: RawClient): Promise<number> {
  const [latest] = toStrings(await client.command('LATENCY', 'LATEST'));
  return Number(/^\[command \d+ \d+ (\d+)\]$/.exec(latest ?? '')?.[1]);
}

test.each([
  ['timed', 1, 'RESET'],
  ['timed', 1, 'CLIENT SETNAME later'],
  ['found', 1e9, 'RESET'],
  ['found', 1e9, 'CLIENT SETNAME later'],
  ['found', 1e9, 'HELLO 2 SETNAME later'],
])('names the sender of a command that is %s (rate %i) before %s', async (_, sampleRate, line) => {
  const fixture = await startFixture([ALL_SLOTS], { slowLog: { ...ALL, sampleRate } });
  onTestFinished(() => fixture.stop());
  await using client = await fixture.connect();
  // The first command is always timed.
  await client.command('GET', 'a');
  const script = buildSlowScript(40);
  const slow = (key: string) => ['EVAL', script, '1', key];
  const commands = [['CLIENT', 'SETNAME', 'first'], slow('a'), line.split(' '), slow('b')];
  await client.send(Buffer.concat(commands.map((args) => encodeCommand(args))));
  await client.replies(commands.length);
  const reply = await client.command('SLOWLOG', 'GET', '-1');
  const entries = reply.type === 'array' ? reply.items.map(toStrings) : [];
  const getName = (key: string) => entries.find((each) => each[3]?.endsWith(` 1 ${key}]`))?.[5];
  expect([getName('a'), getName('b')]).toEqual(['first', line === 'RESET' ? '' : 'later']);
});
