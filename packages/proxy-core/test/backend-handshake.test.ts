import { encodeCommand, getReplyText } from '@undermoon/resp';
import { RawClient, startRedis, startScriptedPeer } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import type { LogFields } from '@undermoon/runtime';
import { createProxyServer } from './program-proxy.ts';
import { setCluster, SHORT_HOLD, startFixture } from './fixture.ts';

test('times out when a server accepts the connection but never completes the handshake', async () => {
  const fixture = await startFixture(['0-16383'], { backendTimeoutMs: 300, failureTimeoutMs: 300 });
  const client = await fixture.connect();
  await client.command('HELLO', '3');
  await fixture.redis[0]?.kill('SIGSTOP');
  expect(await client.command('GET', 'a')).toMatchObject({
    type: 'error',
    value: `CLUSTERDOWN Hash slot not served: cannot reach ${fixture.redis[0]?.address}`,
  });
  await fixture.redis[0]?.kill('SIGCONT');
  await client.close();
  await fixture.stop();
});

test('queues any amount of client input while the backend is connecting', async () => {
  const redis = await startRedis({ requirepass: 'hidden' });
  const proxy = createProxyServer({
    address: '127.0.0.1:0',
    backendPassword: 'hidden',
    internalLimits: { backendQueuedBytesMax: 10_000 },
  });
  await proxy.listen();
  await setCluster(proxy, [[redis.address, '0-16383']], { roles: false });
  await redis.kill('SIGSTOP');
  const clients = await Promise.all(
    Array.from({ length: 20 }, () => RawClient.connect(proxy.address)),
  );
  const value = Buffer.alloc(8000, 'v');
  const replies = clients.map((client, i) => client.command('SET', `k${i}`, value));
  // A reply on another connection shows that the proxy has read the earlier input.
  const probe = await RawClient.connect(proxy.address);
  for (let i = 0; i < 10; i++) await probe.command('PING');
  await redis.kill('SIGCONT');
  for (const reply of await Promise.all(replies)) expect(reply).toMatchObject({ value: 'OK' });
  await Promise.all([...clients, probe].map((client) => client.close()));
  proxy.destroy();
  await redis.stop();
});

test('keeps the new backend connection when the previous one finishes closing', async () => {
  // The first connection violates the protocol while a command waits behind a barrier. That command opens the
  // second connection before the first socket has closed.
  const peer = await startScriptedPeer({
    connections: [
      [{ expect: ['INCR', 'a'], reply: '!garbage\r\n' }],
      [{ expect: ['GET', 'b'], reply: '$1\r\nb\r\n' }],
    ],
  });
  const proxy = createProxyServer({ address: '127.0.0.1:0' });
  await proxy.listen();
  await setCluster(proxy, [[peer.address, '0-16383']], { roles: false });
  const client = await RawClient.connect(proxy.address);
  await client.send(
    Buffer.concat([['INCR', 'a'], ['RESET'], ['GET', 'b']].map((args) => encodeCommand(args))),
  );
  const [lost, reset, value] = await client.replies(3);
  expect(lost?.type === 'error' && lost.value).toContain('was lost');
  expect([reset, value]).toMatchObject([{ value: 'RESET' }, { value: Buffer.from('b') }]);
  await client.close();
  proxy.destroy();
  await peer.close();
});

test('does not insert an error into a partial reply when garbage follows its remainder', async () => {
  const peer = await startScriptedPeer({
    connections: [
      [
        { expect: ['GET', 'a'], reply: '$10\r\nabc' },
        { expect: ['GET', 'b'], reply: 'defghij\r\n!garbage\r\n' },
      ],
    ],
  });
  const proxy = createProxyServer({ ...SHORT_HOLD, address: '127.0.0.1:0' });
  await proxy.listen();
  await setCluster(proxy, [[peer.address, '0-16383']], { roles: false });
  const client = await RawClient.connect(proxy.address);
  await client.send(encodeCommand(['GET', 'a']));
  await expect.poll(() => client.receivedBytes.toString()).toBe('$10\r\nabc');
  await client.send(encodeCommand(['GET', 'b']));
  const [complete, lost] = await client.replies(2);
  expect(complete).toMatchObject({ value: Buffer.from('abcdefghij') });
  expect(lost).toMatchObject({ type: 'error' });
  await client.close();
  proxy.destroy();
  await peer.close();
});

test('logs a wrong backend password once', async () => {
  const redis = await startRedis({ requirepass: 'hidden' });
  const warnings: LogFields[] = [];
  const drop = (): void => undefined;
  const proxy = createProxyServer({
    address: '127.0.0.1:0',
    backendPassword: 'wrong',
    backendRetryDelayMs: 0,
    failureTimeoutMs: 0,
    logger: { debug: drop, info: drop, error: drop, warn: (fields) => warnings.push(fields) },
  });
  await proxy.listen();
  await setCluster(proxy, [[redis.address, '0-16383']], { roles: false });
  const client = await RawClient.connect(proxy.address);
  for (let i = 0; i < 3; i++) {
    expect(await client.command('GET', 'a')).toMatchObject({ type: 'error' });
  }
  expect(warnings).toMatchObject([{ address: redis.address }]);
  expect(String(warnings[0]?.['reason'])).toMatch(/^WRONGPASS /);
  await client.close();
  proxy.destroy();
  await redis.stop();
});

test.each([
  ['*100\r\n$3\r\nSET\r\n', 'unauthenticated multibulk length'],
  ['*3\r\n$3\r\nSET\r\n$1\r\na\r\n$20000\r\n', 'unauthenticated bulk length'],
])('limits the request size of an unauthenticated client: %j', async (begin, errorText) => {
  const fixture = await startFixture(['0-16383'], {
    password: 'secret',
    allowUnauthenticatedControl: true,
  });
  const [anonymous, authenticated] = [await fixture.connect(), await fixture.connect()];
  // AUTH and a large command may arrive in the same read.
  const large = encodeCommand(['SET', 'a', Buffer.alloc(300_000, 'x')]);
  await authenticated.send(Buffer.concat([encodeCommand(['AUTH', 'secret']), large]));
  expect(await authenticated.replies(2)).toMatchObject([{ value: 'OK' }, { value: 'OK' }]);
  await anonymous.send(begin);
  expect(await anonymous.reply()).toEqual({
    type: 'error',
    value: `ERR Protocol error: ${errorText}`,
  });
  await anonymous.closed;
  // Coordinators of undermoon 0.6 do not authenticate.
  await using coordinator = await fixture.connect();
  const many = Array.from({ length: 20_000 }, () => 'x');
  const refused = await coordinator.command('UMCTL', 'SETCLUSTER', ...many);
  expect(refused.type === 'error' && refused.value).not.toContain('Protocol');
  await authenticated.close();
  await fixture.stop();
});

test('forwards a big number returned by a script without affecting other clients', async () => {
  const fixture = await startFixture(['0-16383']);
  const [odd, neighbour] = [await fixture.connect(), await fixture.connect()];
  for (const client of [odd, neighbour]) await client.command('HELLO', '3');
  const script = "redis.setresp(3) return {big_number = 'ab\\r\\nc'}";
  const replies = [odd.command('EVAL', script, '1', 'a'), neighbour.command('SET', 'a', '1')];
  expect(await Promise.all(replies)).toMatchObject([{ value: 'ab  c' }, { value: 'OK' }]);
  await Promise.all([odd.close(), neighbour.close()]);
  await fixture.stop();
});

test('subscribes without ROLE, which crashes a Kvrocks that is loading', async () => {
  const fixture = await startFixture([]);
  onTestFinished(() => fixture.stop());
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  await setCluster(fixture.proxy, [[redis.address, '0-16383']], { roles: false, epoch: 2 });
  await using subscriber = await fixture.connect();
  await using server = await RawClient.connect(redis.address);
  await subscriber.command('SUBSCRIBE', 'news');
  const stats = getReplyText(await server.command('INFO', 'commandstats'));
  expect(stats).toContain('cmdstat_subscribe');
  expect(stats).not.toContain('cmdstat_role');
});
