// A Kvrocks replica either gets all data of its master, or does not count as in sync.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { parseProxyReport } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import { findKvrocks, freePort, RawClient, until } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test } from 'vitest';
import { RELAXED_TIMEOUTS } from './fixture.ts';
import { ManagedShard, POLL, type Side } from './lease/managed-shard.ts';
import { createProxyServer } from './program-proxy.ts';
import { query } from './use-replicated.ts';

const kvrocks = findKvrocks();
const SAFE = ['--use-rsid-psync', 'yes'];
const KEYS = Array.from({ length: 20 }, (_, index) => `key:${index}`);

interface KvrocksSide extends Side {
  readonly restart: (flags: readonly string[]) => Promise<void>;
}

/** Starts Kvrocks with these keys, and a proxy. */
async function startSide(flags: readonly string[], keys: readonly string[]): Promise<KvrocksSide> {
  const directory = mkdtempSync(path.join(tmpdir(), 'undermoon-kvrocks-'));
  const port = await freePort();
  const proxy = createProxyServer({
    ...RELAXED_TIMEOUTS,
    address: `127.0.0.1:${await freePort()}`,
    replicationCheckIntervalMs: 50,
  });
  await proxy.listen();
  const side = { proxy: proxy.address, server: `127.0.0.1:${port}` };
  let stop: (() => Promise<unknown>) | undefined;
  onTestFinished(async () => {
    proxy.destroy();
    await stop?.();
    rmSync(directory, { recursive: true, force: true });
  });
  const restart = async (extra: readonly string[]): Promise<void> => {
    await stop?.();
    // Kvrocks drops a write-ahead log at its start only if the log has expired by then.
    for (const file of readdirSync(directory, { recursive: true, encoding: 'utf8' })) {
      const modifiedAt = new Date(Date.now() - 60_000);
      if (file.endsWith('.log')) utimesSync(path.join(directory, file), modifiedAt, modifiedAt);
    }
    const args = ['--port', `${port}`, '--dir', directory, '--workers', '1', ...extra];
    const child = spawn(kvrocks!, args, { stdio: 'ignore' });
    const exited = once(child, 'exit');
    stop = () => {
      child.kill('SIGKILL');
      return exited;
    };
    await until('Kvrocks has started', () => send(side, 'PING'), { timeoutMs: POLL.timeout });
  };
  await restart(flags);
  for (const key of keys) await send(side, `SET ${key} 1`);
  return { ...side, restart };
}

/** Starts an empty server whose log has writes of its own. */
async function startUsedSide(args: Parameters<typeof startSide>[0]): Promise<Side> {
  const side = await startSide(args, ['own']);
  await send(side, 'DEL own');
  return side;
}

async function send({ server }: Side, line: string): Promise<string> {
  await using client = await RawClient.connect(server);
  return await query(client, line);
}

/** Waits until the replica counts as in sync, and lists the keys that either server lacks. */
async function listDifferences(shard: ManagedShard): Promise<string[]> {
  await shard.waitFor('in-sync');
  const listKeys = async (side: Side): Promise<string[]> =>
    (await send(side, 'KEYS *')).slice(1, -1).split(' ');
  const [master, replica] = [await listKeys(shard.master), await listKeys(shard.replica)];
  const keys = [...KEYS, ...master, ...replica];
  return keys.filter((key) => !master.includes(key) || !replica.includes(key));
}

async function expectBlocked(shard: ManagedShard, reason: string): Promise<void> {
  const fetchState = async (): Promise<unknown> => {
    const reply = await shard.call(shard.replica, 'UMCTL', 'REPORT');
    const report = parseProxyReport((reply && getReplyText(reply)) ?? '');
    return report.ok ? report.value.servers[0] : report;
  };
  await expect.poll(fetchState, POLL).toMatchObject({
    state: 'unsafe-replication',
    hasSynced: false,
    reason: expect.stringContaining(reason) as string,
  });
  const lease = await shard.call(
    shard.replica,
    'UMCTL',
    'LEASE',
    shard.master.server,
    shard.replica.server,
    '1000',
    '-',
  );
  expect(lease).toMatchObject({ items: [{ type: 'simple' }] });
  await shard.waitFor('out-of-sync');
  await using client = await RawClient.connect(shard.master.proxy);
  await expect.poll(() => query(client, 'SET served 1'), POLL).toBe('OK');
}

describe.skipIf(kvrocks === null)('a Kvrocks replica', { timeout: 60_000 }, () => {
  test('gets all keys as a new replica, an old master and a replacement, despite writes of its own', async () => {
    const first = await startSide(SAFE, KEYS);
    const shard = new ManagedShard(first, await startUsedSide(SAFE));
    expect(await listDifferences(shard)).toEqual([]);

    shard.unreachable.add(first.proxy);
    shard.promote();
    await shard.waitFor('out-of-sync');
    await send(first, 'SET unreplicated 1');
    for (const key of ['a', 'b', 'c']) await send(shard.master, `SET ${key} 1`);
    shard.resume();
    expect(await listDifferences(shard)).toEqual([]);

    shard.replaceReplica(await startUsedSide(SAFE));
    expect(await listDifferences(shard)).toEqual([]);
  });

  describe.each(['master', 'replica'] as const)('if the %s lacks use-rsid-psync', (role) => {
    test.each([false, true])('is not used (already following: %s)', async (isFollowing) => {
      const master = await startSide(role === 'master' ? [] : SAFE, KEYS);
      const replica = await startUsedSide(role === 'replica' ? [] : SAFE);
      if (isFollowing) await send(replica, `REPLICAOF ${master.server.replace(':', ' ')}`);
      const shard = new ManagedShard(master, replica);
      await expectBlocked(shard, `${shard[role].server} does not compare replication IDs`);
      const info = await send(replica, 'INFO replication');
      expect(info).toContain(isFollowing ? 'master_link_status:up' : 'role:master');
    });
  });

  test("waits until the master's log has no writes from before use-rsid-psync", async () => {
    const master = await startSide([], KEYS);
    await master.restart(SAFE);
    const shard = new ManagedShard(master, await startSide(SAFE, []));
    await expectBlocked(shard, 'has no replication ID for sequence number');
    await master.restart([...SAFE, '--rocksdb.wal_ttl_seconds', '1']);
    expect(await listDifferences(shard)).toEqual([]);
  });
});

test.skipIf(kvrocks === null)(
  'rejects other databases, which Kvrocks would store in database 0',
  async () => {
    const { server } = await startSide([], ['kept']);
    const proxy = createProxyServer({
      ...RELAXED_TIMEOUTS,
      address: '127.0.0.1:0',
      upstream: `redis://${server}`,
      databases: 2,
    });
    onTestFinished(() => proxy.destroy());
    await proxy.listen();
    await using client = await RawClient.connect(proxy.address);
    expect(await query(client, 'SELECT 1')).toMatch(/Kvrocks has only database 0/);
    expect(await query(client, 'FLUSHDB')).toMatch(/no database is selected/);
    await query(client, 'SELECT 0');
    expect(await query(client, 'COPY kept copy DB 1')).toMatch(/Kvrocks has only database 0/);
    expect(await query(client, 'KEYS *')).toBe('[kept]');
  },
);
