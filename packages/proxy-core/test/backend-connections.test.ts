import { encodeCommand } from '@undermoon/resp';
import { RawClient, startRedis, toRedis7Wording } from '@undermoon/testkit';
import { expect, onTestFinished, test, vi } from 'vitest';
import { BackendConnection } from '../src/backend/backend-connection.ts';
import { startProxies } from './pubsub/pubsub-fixture.ts';
import { RecordingLogger } from './control/control-fixture.ts';
import { createProxyServer, PRODUCTION_DEFAULTS } from './program-proxy.ts';
import { ALL_SLOTS, setCluster, startFixture } from './fixture.ts';
import { POLL } from './lease/managed-shard.ts';
import { query } from './use-replicated.ts';

const SOCKETS = ['raw-handle', 'shared-buffer', 'data-events'] as const;

test.each(SOCKETS)('connects to servers over a Unix socket (%s)', async (sockets) => {
  const redis = await startRedis({ unixSocket: true });
  const path = redis.unixSocketPath ?? '';
  const backendSocketPath = path.replace(`${redis.port}`, '{port}');
  const proxy = createProxyServer({ address: '127.0.0.1:0', sockets, backendSocketPath });
  await proxy.listen();
  await setCluster(proxy, [[redis.address, ALL_SLOTS]]);
  const client = await RawClient.connect(proxy.address);
  const big = Buffer.alloc(1024 * 1024, 'x');
  expect(await client.command('SET', 'key', big)).toMatchObject({ value: 'OK' });
  const got = await client.command('GET', 'key');
  expect('value' in got && Buffer.isBuffer(got.value) && got.value.equals(big)).toBe(true);
  const direct = await RawClient.connect(redis.address);
  const list = await direct.command('CLIENT', 'LIST');
  expect('value' in list && toRedis7Wording(String(list.value))).toContain(`addr=${path}:0`);
  proxy.destroy();
  await redis.stop();
});

test('warns about a missing Unix socket, and uses the address', async () => {
  const logger = new RecordingLogger();
  const fixture = await startFixture([ALL_SLOTS], {
    backendSocketPath: '/nowhere/{host}/{port}',
    logger,
  });
  const client = await fixture.connect();
  expect(await client.command('SET', 'key', '1')).toMatchObject({ value: 'OK' });
  expect(JSON.stringify(logger.lines)).toMatch(/ENOENT[^"]*\/nowhere\/127\.0\.0\.1\/\d+/);
  await fixture.stop();
});

test('neither manages nor serves another server that owns the Unix socket', async () => {
  const [own, other] = await Promise.all([startRedis(), startRedis({ unixSocket: true })]);
  onTestFinished(async () => void (await Promise.all([own.stop(), other.stop()])));
  const logger = new RecordingLogger();
  const backendSocketPath = other.unixSocketPath!;
  const proxy = createProxyServer({ address: '127.0.0.1:0', backendSocketPath, logger });
  onTestFinished(() => proxy.destroy());
  await proxy.listen();
  await using ownClient = await RawClient.connect(own.address);
  await using otherClient = await RawClient.connect(other.address);
  for (const direct of [ownClient, otherClient]) await query(direct, 'REPLICAOF 127.0.0.1 1');

  await setCluster(proxy, [[own.address, ALL_SLOTS]], { roles: true });
  await expect.poll(() => query(ownClient, 'ROLE'), POLL).toContain('master');
  expect(await query(otherClient, 'ROLE')).toContain('slave');
  expect(JSON.stringify(logger.lines)).toContain('belongs to another server');
  await using client = await RawClient.connect(proxy.address);
  await expect.poll(() => query(client, 'SET key 1'), POLL).toBe('OK');
  expect(await query(ownClient, 'GET key')).toBe('1');
});

test('does not use that Unix socket while its own server is down', async () => {
  const [own, other] = await Promise.all([startRedis(), startRedis({ unixSocket: true })]);
  onTestFinished(() => other.stop());
  const logger = new RecordingLogger();
  const backendSocketPath = other.unixSocketPath!;
  const proxy = createProxyServer({ address: '127.0.0.1:0', backendSocketPath, logger });
  onTestFinished(() => proxy.destroy());
  await proxy.listen();
  await own.stop();
  await using otherClient = await RawClient.connect(other.address);
  await query(otherClient, 'REPLICAOF 127.0.0.1 1');

  await setCluster(proxy, [[own.address, ALL_SLOTS]], { roles: true });
  const isDecided = async (): Promise<boolean> =>
    JSON.stringify(logger.lines).includes('ECONNREFUSED') ||
    (await query(otherClient, 'ROLE')).includes('master');
  await expect.poll(isDecided, POLL).toBe(true);
  expect(await query(otherClient, 'ROLE')).toContain('slave');
  expect(JSON.stringify(logger.lines)).toContain('cannot confirm');
});

/** Counts the connections to the first server that have served a request. */
async function openConnections(client: RawClient): Promise<number> {
  const info = await client.command('INFO');
  const [, count] = /connections=(\d+)/.exec('value' in info ? String(info.value) : '') ?? [];
  return Number(count);
}

test('spreads small requests over two connections by default', async () => {
  const fixture = await startFixture([ALL_SLOTS], PRODUCTION_DEFAULTS);
  const clients = await Promise.all(Array.from({ length: 4 }, () => fixture.connect()));
  for (const client of clients) await client.command('GET', 'key');
  expect(await openConnections(clients[0]!)).toBe(2);
  await fixture.stop();
});

test.each([
  [3, { backendConnNumLarge: 3 }],
  [12, PRODUCTION_DEFAULTS],
])(
  "spreads large requests over %i connections and preserves each client's order",
  async (count, options) => {
    const fixture = await startFixture([ALL_SLOTS], options);
    const observer = await fixture.connect();
    const clients = await Promise.all(Array.from({ length: 3 * count }, () => fixture.connect()));
    const value = 'v'.repeat(2000);
    const rounds = async (
      client: RawClient,
      name: string,
      isDone: () => boolean,
    ): Promise<void> => {
      // Keep two batches in flight, so that a client switches connections only when the proxy pauses it.
      let sent = 0;
      const send = (): Promise<void> => {
        const batch = Array.from({ length: 10 }, () => [
          encodeCommand(['SET', `{${name}}:value`, `${value}${(sent += 1)}`]),
          encodeCommand(['GETRANGE', `{${name}}:value`, '2000', '-1']),
        ]);
        return client.send(Buffer.concat(batch.flat()));
      };
      await send();
      for (let received = 0; ;) {
        const isLast = isDone();
        if (!isLast) await send();
        for (let i = 0; i < 10; i++) {
          await client.reply();
          received += 1;
          expect(await client.reply()).toMatchObject({ value: Buffer.from(`${received}`) });
        }
        if (isLast) return;
      }
    };
    let isSpread = false;
    const watch = async (): Promise<void> => {
      while ((await openConnections(observer)) < count) await observer.command('PING');
      isSpread = true;
    };
    await Promise.all([
      watch(),
      ...clients.map((client, i) => rounds(client, `client${i}`, () => isSpread)),
    ]);
    expect(await openConnections(observer)).toBe(count);
    await fixture.stop();
  },
);

test('estimates the round trip to each other proxy separately', async () => {
  const group = await startProxies(3);
  onTestFinished(() => group.stop());
  const request = vi.spyOn(BackendConnection.prototype, 'request');
  onTestFinished(() => request.mockRestore());
  await using client = await group.connectStandalone(0);
  // These keys are on the second and the third proxy.
  for (const key of ['c', 'a']) await query(client, `GET ${key}`);
  const connections = request.mock.contexts.filter((each) => each instanceof BackendConnection);
  const [near, far] = group.proxies
    .slice(1)
    .map(
      ({ address }) => connections.findLast(({ options }) => options.address === address)!.meter,
    );
  near!.recordRoundTrip(Number.EPSILON);
  expect(far!.roundTrip.fastestMs).toBeGreaterThan(Number.EPSILON);
});
