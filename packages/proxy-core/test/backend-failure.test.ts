import { encodeCommand } from '@undermoon/resp';
import { buildSlowScript, RawClient, startRedis, startScriptedPeer } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { createProxyServer } from './program-proxy.ts';
import { RELAXED_TIMEOUTS, setCluster, SHORT_HOLD, startFixture } from './fixture.ts';
import { TextClient } from './shards.ts';
import { HALVES, replyToStrings } from './standalone-fixture.ts';
import { skipRecords } from './scripted-sockets/without-records.ts';

test('fails in-flight commands when a server is killed and recovers after its restart', async () => {
  const fixture = await startFixture(['0-16383'], { ...SHORT_HOLD, backendRetryDelayMs: 10 });
  const [redis] = fixture.redis;
  const client = await fixture.connect();
  expect(await client.command('SET', 'a', '1')).toMatchObject({ value: 'OK' });
  await redis?.kill('SIGSTOP');
  const pending = client.replies(3);
  await client.send(Buffer.concat(['b', 'c', 'd'].map((key) => encodeCommand(['SET', key, '1']))));
  // Make sure that the commands reach the server's socket before it is killed.
  const other = await fixture.connect();
  await other.command('PING');
  await redis?.kill('SIGKILL');
  for (const reply of await pending) {
    expect(reply).toMatchObject({ type: 'error' });
    expect(String('value' in reply && reply.value)).toMatch(
      /^(ERR connection to .* was lost, the command may have been executed|CLUSTERDOWN )/,
    );
  }
  expect(await client.command('GET', 'a')).toMatchObject({ type: 'error' });
  expect(await client.command('PING')).toMatchObject({ value: 'PONG' });
  await redis?.restart();
  await expect
    .poll(async () => (await client.command('SET', 'a', '2')).type, { interval: 20 })
    .toBe('simple');
  await Promise.all([client.close(), other.close()]);
  await fixture.stop();
});

test.each([
  ['a compressed value', ['GET {b}']],
  ['a forwarded command', ['UMFORWARD 1 GET {a}']],
  // The unknown command breaks the connection that a queued write is probed on.
  ['a transaction', ['nosuch', 'MULTI', 'LPUSH {b} 1', 'EXEC']],
])('fails %s between two attempts to reconnect', async (_, commands) => {
  await using proxy = await createProxyServer({
    address: '127.0.0.1:0',
    activeRedirection: true,
    failureTimeoutMs: 0,
    backendRetryDelayMs: 60_000,
  }).listen();
  await setCluster(proxy, [['127.0.0.1:1', HALVES[0]]], {
    peers: [['127.0.0.1:2', HALVES[1]]],
    roles: false,
    config: [['compression_strategy', 'allow_all']],
  });
  await using client = await RawClient.connect(proxy.address);
  for (let attempt = 0; attempt < 2; attempt++) {
    expect((await new TextClient(client).query(...commands)).at(-1)).toMatch(/CLUSTERDOWN/);
  }
});

test('fails commands with a timeout error when a server is frozen', async () => {
  const fixture = await startFixture(['0-16383'], { backendTimeoutMs: 300, failureTimeoutMs: 300 });
  const client = await fixture.connect();
  await client.command('SET', 'a', '1');
  await fixture.redis[0]?.kill('SIGSTOP');
  const late = await client.command('GET', 'a');
  expect(late.type === 'error' && late.value).toMatch(/^ERR no reply from .* for too long/);
  await fixture.redis[0]?.kill('SIGCONT');
  await expect.poll(async () => (await client.command('GET', 'a')).type).toBe('bulk');
  await client.close();
  await fixture.stop();
});

test('reports that a command for an unreachable server was not executed', async () => {
  const proxy = createProxyServer({
    ...SHORT_HOLD,
    address: '127.0.0.1:0',
    backendConnectTimeoutMs: 500,
  });
  await proxy.listen();
  const gone = await startRedis();
  await gone.stop();
  await setCluster(proxy, [[gone.address, '0-16383']]);
  const client = await RawClient.connect(proxy.address);
  await client.send(Buffer.concat([encodeCommand(['SET', 'a', '1']), encodeCommand(['PING'])]));
  expect(await client.replies(2)).toMatchObject([
    { type: 'error', value: `CLUSTERDOWN Hash slot not served: cannot reach ${gone.address}` },
    { value: 'PONG' },
  ]);
  await client.close();
  proxy.destroy();
});

test('uses another connection to a restarted server while one waits to reconnect', async () => {
  const options = { backendConnNum: 2, failureTimeoutMs: 0, backendRetryDelayMs: 60_000 };
  const fixture = await startFixture(['0-16383'], options);
  await fixture.redis[0]?.kill();
  await using first = await fixture.connect();
  expect(await first.command('INCR', 'a')).toMatchObject({ type: 'error' });
  await fixture.redis[0]?.restart();
  await using second = await fixture.connect();
  expect(await second.command('INCR', 'a')).toMatchObject({ value: 1 });
  expect(await first.command('INCR', 'a')).toMatchObject({ value: 2 });
  await fixture.stop();
});

test('resends the part of a split MGET whose reply is truncated', async () => {
  await using redis = await startRedis();
  await using peer = await startScriptedPeer({
    connections: [
      [{ expect: ['MGET', 'a'], reply: '*1\r\n$5\r\nva', connection: 'end' }],
      [{ expect: ['MGET', 'a'], reply: '*1\r\n$5\r\nvalue\r\n' }],
    ],
  });
  skipRecords();
  const proxy = createProxyServer({
    ...RELAXED_TIMEOUTS,
    address: '127.0.0.1:0',
    standaloneAddress: '127.0.0.1:0',
  });
  await proxy.listen();
  await setCluster(
    proxy,
    [
      [redis.address, '0-8191'],
      [peer.address, '8192-16383'],
    ],
    { roles: false },
  );
  await using client = await RawClient.connect(proxy.standaloneAddress ?? '');
  await client.command('SET', 'b', 'other');
  expect(replyToStrings(await client.command('MGET', 'a', 'b'))).toEqual(['value', 'other']);
  proxy.destroy();
});

test('closes the client when its reply is truncated', async () => {
  const peer = await startScriptedPeer({
    connections: [
      [
        { expect: ['GET', 'a'], reply: '$3\r\nabc\r\n' },
        { expect: ['GET', 'b'] },
        { expect: ['GET', 'c'], reply: '$10\r\nabc', connection: 'end' },
      ],
    ],
  });
  const proxy = createProxyServer({ ...SHORT_HOLD, address: '127.0.0.1:0' });
  await proxy.listen();
  await setCluster(proxy, [[peer.address, '0-16383']], { roles: false });
  const [client, waiting] = [
    await RawClient.connect(proxy.address),
    await RawClient.connect(proxy.address),
  ];
  expect(await client.command('GET', 'a')).toMatchObject({ value: Buffer.from('abc') });
  await client.send(encodeCommand(['GET', 'b']));
  await expect.poll(() => peer.requests).toContainEqual(['GET', 'b']);
  const lost = waiting.command('GET', 'c');
  await client.closed;
  expect(client.receivedBytes.toString()).toBe('$3\r\nabc\r\n$10\r\nabc');
  // The next client in the queue gets an error, because none of its reply has been sent yet.
  expect(await lost).toMatchObject({ type: 'error' });
  expect(await waiting.command('PING')).toMatchObject({ value: 'PONG' });
  await waiting.close();
  proxy.destroy();
  await peer.close();
});

test('disconnects a server that violates the protocol without delivering a wrong reply', async () => {
  const replies = ['!!garbage\r\n', ':1\r\n:2\r\n', '>2\r\n+a\r\n+b\r\n', '*-5\r\n'];
  for (const reply of replies) {
    const peer = await startScriptedPeer({ connections: [[{ expect: ['INCR', 'a'], reply }]] });
    const proxy = createProxyServer({ address: '127.0.0.1:0' });
    await proxy.listen();
    await setCluster(proxy, [[peer.address, '0-16383']], { roles: false });
    const client = await RawClient.connect(proxy.address);
    const first = await client.command('INCR', 'a');
    if (reply.startsWith(':')) expect(first).toMatchObject({ type: 'integer', value: 1 });
    else expect(first).toMatchObject({ type: 'error' });
    expect(await client.command('PING')).toMatchObject({ value: 'PONG' });
    await client.close();
    proxy.destroy();
    await peer.close();
  }
});

test('pauses and then closes a client that does not read, without affecting other clients', async () => {
  const fixture = await startFixture(['0-16383'], {
    internalLimits: { outputPauseBytes: 256 * 1024 },
    outputBytesMax: 4 * 1024 * 1024,
    outputSharedBytesMax: 0,
    outputWaitMs: 300,
  });
  const greedy = await fixture.connect();
  const neighbour = await fixture.connect();
  await greedy.command('SET', 'v', Buffer.alloc(100_000, 'v'));
  greedy.pause();
  const gets = Buffer.concat(Array.from({ length: 1000 }, () => encodeCommand(['GET', 'v'])));
  const sent = greedy.send(gets).catch(() => undefined);
  for (let i = 0; i < 200; i++) {
    expect(await neighbour.command('SET', 'n', String(i))).toMatchObject({ value: 'OK' });
  }
  await expect.poll(() => fixture.proxy.clientCount).toBe(1);
  await sent;
  await Promise.all([greedy.close(), neighbour.close()]);
  await fixture.stop();
});

test('pauses the clients of a saturated backend and eventually serves all of them', async () => {
  const fixture = await startFixture(['0-16383'], { internalLimits: { backendPendingMax: 100 } });
  const clients = await Promise.all(Array.from({ length: 10 }, () => fixture.connect()));
  const loads = clients.map(async (client, c) => {
    const commands = Array.from({ length: 2000 }, (_, i) =>
      encodeCommand(['SET', `k${c}`, `${i}`]),
    );
    const replies = client.replies(2000);
    await client.send(Buffer.concat(commands));
    const wrong = (await replies).filter((reply) => !('value' in reply) || reply.value !== 'OK');
    expect(wrong).toEqual([]);
    expect(await client.command('GET', `k${c}`)).toMatchObject({ value: Buffer.from('1999') });
    await client.close();
  });
  await Promise.all(loads);
  await fixture.stop();
});

test('delays only the commands for the same server while a slow script runs', async () => {
  const fixture = await startFixture(['0-8191', '8192-16383']);
  const client = await fixture.connect();
  const slow = client.command('EVAL', buildSlowScript(300), '1', 'b');
  const other = await fixture.connect();
  expect(await other.command('SET', 'foo', '1')).toMatchObject({ value: 'OK' });
  expect(await slow).toMatchObject({ value: Buffer.from('done') });
  await Promise.all([client.close(), other.close()]);
  await fixture.stop();
});

test('authenticates to a password-protected server in RESP2 and RESP3', async () => {
  const redis = await startRedis({ requirepass: 'hidden' });
  const proxy = createProxyServer({ address: '127.0.0.1:0', backendPassword: 'hidden' });
  await proxy.listen();
  await setCluster(proxy, [[redis.address, '0-16383']]);
  const client = await RawClient.connect(proxy.address);
  expect(await client.command('SET', 'a', '1')).toMatchObject({ value: 'OK' });
  await client.command('HELLO', '3');
  expect(await client.command('GET', 'a')).toMatchObject({ value: Buffer.from('1') });
  await client.close();
  proxy.destroy();
  await redis.stop();
});
