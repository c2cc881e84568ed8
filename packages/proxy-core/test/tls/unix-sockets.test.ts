// Each proxy has a fixed socket path, as on hosts whose servers share port numbers. A connection to another proxy's
// server that used it would reach the wrong server.
import { once } from 'node:events';
import { renameSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import {
  createTestTls,
  RawClient,
  readTlsFiles,
  type RedisServer,
  startRedis,
  type TestTls,
} from '@undermoon/testkit';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { ALL_SLOTS, setCluster } from '../fixture.ts';
import { ManagedShard, POLL } from '../lease/managed-shard.ts';
import { MigrationFixture } from '../migration/migration-fixture.ts';
import { connectTo } from '../program-proxy.ts';
import { formatReply, query } from '../use-replicated.ts';
import { startProxy } from './tls-fixture.ts';

let tls: TestTls;

beforeAll(async () => {
  tls = await createTestTls();
  return () => tls[Symbol.asyncDispose]();
});

async function startHost(threads = 1) {
  const server = await startRedis({ tls: tls.options, unixSocket: true });
  onTestFinished(() => server.stop());
  const backendSocketPath = server.unixSocketPath!;
  const proxy = await startProxy({
    tls: tls.options,
    backendTls: true,
    backendSocketPath,
    threads,
  });
  return { server, proxy, side: { proxy: proxy.address, server: server.address } };
}

const connectDirectly = ({ address }: RedisServer): Promise<RawClient> =>
  RawClient.connectTls(address, readTlsFiles(tls.options));

/** Lists the flags of the server's other connections: `U` for the Unix socket, `S` and `M` for replication, `N` for none. */
async function listFlags(server: RedisServer): Promise<string[]> {
  await using direct = await connectDirectly(server);
  const id = await query(direct, 'CLIENT ID');
  const lines = (await query(direct, 'CLIENT LIST')).matchAll(/^id=(\d+) .*? flags=(\w+)/gm);
  const others = [...lines].filter((line) => line[1] !== id);
  // `e`, for CLIENT NO-EVICT, does not matter here.
  return [...new Set(others.map((line) => line[2]!.replace('e', '') || 'N'))].toSorted();
}

test('uses the socket for everything but replication, and fails over', async () => {
  const [first, second] = await Promise.all([startHost(), startHost(2)]);
  const shard = await ManagedShard.start(first.side, second.side, {
    tls: readTlsFiles(tls.options),
    leaseMs: 5000,
  });
  await using before = await connectTo(first.proxy);
  await expect.poll(() => query(before, 'SET key 1'), POLL).toBe('OK');
  await expect.poll(() => listFlags(first.server), POLL).toEqual(['S', 'U']);
  await expect.poll(() => listFlags(second.server), POLL).toEqual(['M', 'U']);

  shard.promote();
  await shard.waitFor('in-sync');
  await using after = await connectTo(second.proxy);
  await expect.poll(() => query(after, 'GET key'), POLL).toBe('1');
  await expect.poll(() => listFlags(second.server), POLL).toEqual(['S', 'U']);
});

test('migrates slots from its own server to that of another host', async () => {
  const options = { tls: tls.options, backendTls: true };
  const fixture = await MigrationFixture.start(2, options, { usesSockets: true });
  onTestFinished(() => fixture.stop());
  await fixture.sendMetadata(['0-16383', null]);
  // `bar` is in slot 5061, and `foo` in slot 12182.
  for (const key of ['bar', 'foo']) await fixture.query(0, 'SET', key, key);

  await fixture.sendMetadata(['0-8191', null], [{ range: '8192-16383', from: 0, to: 1, epoch: 2 }]);
  await expect.poll(() => fixture.finished(1), POLL).toHaveLength(1);
  await fixture.sendMetadata(['0-8191', '8192-16383']);
  await using source = await connectDirectly(fixture.redis[0]!);
  await using destination = await connectDirectly(fixture.redis[1]!);
  await expect.poll(() => query(source, 'MGET bar foo'), POLL).toBe('[bar null]');
  expect(await query(destination, 'MGET bar foo')).toBe('[null foo]');
});

test('tracks, monitors and kills clients, whose server connections have no address', async () => {
  const { server, proxy } = await startHost();
  await setCluster(proxy, [[server.address, ALL_SLOTS]]);
  await using client = await connectTo(proxy);
  await using other = await connectTo(proxy);

  await query(other, 'HELLO 3');
  expect(await query(other, 'CLIENT TRACKING ON')).toBe('OK');
  await query(other, 'GET key');
  await query(client, 'SET key 1');
  expect(await other.reply()).toMatchObject({ type: 'push', items: { length: 2 } });

  const [, address] = / addr=(\S+)/.exec(await query(other, 'CLIENT INFO')) ?? [];
  await query(other, 'CLIENT TRACKING OFF');
  await other.send('BLPOP list 0\r\n');
  await expect.poll(() => listFlags(server), POLL).toContain('bU');
  expect(await query(client, `CLIENT KILL ADDR ${address}`)).toBe('1');
  await expect.poll(() => listFlags(server), POLL).not.toContain('bU');

  await using monitor = await connectTo(proxy);
  expect(await query(monitor, 'MONITOR')).toBe('OK');
  await expect.poll(() => listFlags(server), POLL).toContain('OU');
  await client.command('EVAL', "return redis.call('GET', KEYS[1])", '1', 'key');
  const lines = [formatReply(await monitor.reply()), formatReply(await monitor.reply())];
  expect(lines.join('\n')).toMatch(/\[0 127\.0\.0\.1:\d+\] "EVAL".*\n.*\[0 lua\] "GET" "key"$/);
});

async function leaveStaleSocket(path: string): Promise<void> {
  const listener = createServer().listen(`${path}.old`);
  await once(listener, 'listening');
  renameSync(`${path}.old`, path);
  await once(listener.close(), 'close');
}

test.each([
  ['has been deleted', rmSync, 1],
  ['is left over from an earlier run', leaveStaleSocket, 1],
  ['is left over, in a worker thread', leaveStaleSocket, 2],
])('manages and serves a running server whose socket %s', async (_, breakSocket, threads) => {
  const [first, second] = await Promise.all([startHost(threads), startHost()]);
  await breakSocket(first.server.unixSocketPath!);
  await ManagedShard.start(first.side, second.side, {
    tls: readTlsFiles(tls.options),
    leaseMs: 5000,
  });
  await using client = await connectTo(first.proxy);
  await expect.poll(() => query(client, 'SET key 1'), POLL).toBe('OK');
  await expect.poll(() => listFlags(first.server), POLL).toEqual(['N', 'S']);
});
