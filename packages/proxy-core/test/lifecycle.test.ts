import { encodeCommand } from '@undermoon/resp';
import { systemClock } from '@undermoon/runtime/node';
import { freePort, freePorts, RawClient, startRedis, until } from '@undermoon/testkit';
import { expect, test } from 'vitest';
import { createProxyServer } from './program-proxy.ts';
import { setCluster, startFixture } from './fixture.ts';

test('runs several independent proxies in one process', async () => {
  const fixtures = await Promise.all([startFixture(['0-16383']), startFixture(['0-16383'])]);
  const clients = await Promise.all(fixtures.map((fixture) => fixture.connect()));
  await Promise.all(clients.map((client, i) => client.command('SET', 'who', `proxy ${i}`)));
  const values = await Promise.all(clients.map((client) => client.command('GET', 'who')));
  expect(values).toMatchObject([
    { value: Buffer.from('proxy 0') },
    { value: Buffer.from('proxy 1') },
  ]);
  await Promise.all(clients.map((client) => client.close()));
  await Promise.all(fixtures.map((fixture) => fixture.stop()));
});

test('replies to received commands before closing; close and destroy are idempotent', async () => {
  const fixture = await startFixture(['0-16383']);
  const client = await fixture.connect();
  await client.command('PING');
  await client.send(
    Buffer.concat(Array.from({ length: 500 }, (_, i) => encodeCommand(['SET', 'k', `${i}`]))),
  );
  // The first reply shows that the whole batch, sent in one write, has been read.
  await client.reply();
  const closed = Promise.all([fixture.proxy.close(), fixture.proxy.close()]);
  await client.closed;
  await closed;
  expect(client.receivedBytes.toString().match(/\+OK/g)?.length).toBe(500);
  fixture.proxy.destroy();
  await fixture.proxy.close();
  await expect(RawClient.connect(fixture.proxy.address)).rejects.toThrow('ECONNREFUSED');
  await fixture.stop();
});

test('lets a new connection finish its handshake and first command before closing it', async () => {
  // Time stands still, so the connection stays new.
  const fixture = await startFixture(['0-16383'], {
    clock: { ...systemClock, monotonicMs: () => 1 },
  });
  const [old, fresh] = [await fixture.connect(), await fixture.connect()];
  await Promise.all([old.command('GET', 'k'), fresh.command('HELLO')]);
  const closed = fixture.proxy.close();
  await old.closed;
  await fresh.command('CLIENT', 'SETNAME', 'app');
  expect(await fresh.command('SET', 'k', '1')).toMatchObject({ value: 'OK' });
  await Promise.all([fresh.closed, closed]);
  await fixture.stop();
});

test('leaves no active handles after closing', async () => {
  const count = (): number =>
    process.getActiveResourcesInfo().filter((name) => name === 'Timeout' || name.startsWith('TCP'))
      .length;
  const redis = await startRedis();
  const before = count();
  for (const stop of ['close', 'destroy'] as const) {
    const proxy = createProxyServer({ address: '127.0.0.1:0' });
    await proxy.listen();
    await setCluster(proxy, [[redis.address, '0-16383']]);
    const client = await RawClient.connect(proxy.address);
    await client.command('SET', 'a', '1');
    expect(count()).toBeGreaterThan(0);
    await proxy[stop]();
    await client.close();
  }
  // `expect.poll` has a timer of its own, which would be counted.
  await until('all handles are closed', () => count() <= before, { timeoutMs: 30_000 });
  await redis.stop();
});

test('serves clients that connect during startup, on every port', async () => {
  const [port = 0, standalonePort = 0] = await freePorts(2);
  const proxy = createProxyServer({
    address: `127.0.0.1:${port}`,
    standaloneAddress: `127.0.0.1:${standalonePort}`,
  });
  const early = [connectAsap(port), connectAsap(standalonePort)];
  await proxy.listen();
  const clients = await Promise.all(early);
  for (const client of clients)
    expect(await client.command('PING')).toMatchObject({ value: 'PONG' });
  await Promise.all(clients.map((client) => client.close()));
  await proxy.close();
});

/** Connects as soon as the port is listening. */
async function connectAsap(port: number): Promise<RawClient> {
  for (;;) {
    const client = await RawClient.connect({ port }).catch(() => null);
    if (client !== null) return client;
  }
}

test('names the port in use or the invalid option in the error', async () => {
  const first = createProxyServer({ address: `127.0.0.1:${await freePort()}` });
  await first.listen();
  const second = createProxyServer({ address: first.address });
  await expect(second.listen()).rejects.toThrow(
    `cannot listen on ${first.address}: address already in use`,
  );
  expect(() => createProxyServer({ address: 'nonsense' })).toThrow(
    'address: expected host:port, got "nonsense"',
  );
  expect(() => createProxyServer({ backendConnNum: 0 })).toThrow('backendConnNum');
  first.destroy();
  await expect(first.listen()).rejects.toThrow('closed');
});

test('delivers the pending replies of a removed server and connects to its replacement', async () => {
  const fixture = await startFixture(['0-16383']);
  const next = await startRedis();
  const client = await fixture.connect();
  await client.send(
    Buffer.concat(Array.from({ length: 300 }, () => encodeCommand(['INCR', 'counter']))),
  );
  const replies = client.replies(300);
  await setCluster(fixture.proxy, [[next.address, '0-16383']], { epoch: 2 });
  const values = (await replies).map((reply) => ('value' in reply ? reply.value : null));
  expect(values.every((value) => typeof value === 'number')).toBe(true);
  expect(await client.command('SET', 'where', 'new')).toMatchObject({ value: 'OK' });
  const direct = await RawClient.connect(next.address);
  expect(await direct.command('GET', 'where')).toMatchObject({ value: Buffer.from('new') });
  expect(fixture.proxy.epoch).toBe(2);
  await Promise.all([direct.close(), client.close()]);
  await fixture.stop();
  await next.stop();
});

test('replies to UMCTL SHUTDOWN and stops the proxy', async () => {
  const fixture = await startFixture(['0-16383']);
  const client = await fixture.connect();
  expect(await client.command('UMCTL', 'SHUTDOWN')).toMatchObject({ value: 'OK' });
  await client.closed;
  await fixture.stop();
});

test('closes an idle session after the timeout, but not an active one', async () => {
  const fixture = await startFixture(['0-16383'], { sessionTimeoutMs: 300 });
  const idle = await fixture.connect();
  const used = await fixture.connect();
  const state = { isIdleClosed: false };
  void idle.closed.then(() => (state.isIdleClosed = true));
  while (!state.isIdleClosed) expect(await used.command('PING')).toMatchObject({ value: 'PONG' });
  await used.close();
  await fixture.stop();
});
