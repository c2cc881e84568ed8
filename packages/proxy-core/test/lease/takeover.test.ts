import { fileURLToPath } from 'node:url';
import { CheckedWriter, RawClient, type RedisServer, startProgram } from '@undermoon/testkit';
import { describe, expect, test } from 'vitest';
import { query, useReplicated } from '../use-replicated.ts';
import { ScriptedCoordinator } from './lease-fixture.ts';

const PROCESS = fileURLToPath(new URL('proxy-process.ts', import.meta.url));
/** Much longer than an immediate takeover, even on a loaded machine. */
const LEASE_MS = 5000;
const POLL = { timeout: 30_000 };

const { servers, startProxy } = useReplicated();

/** A proxy and its local server. */
interface Side {
  readonly proxy: string;
  readonly server: string;
}

function serverAt(index: number): RedisServer {
  const server = servers[index];
  if (server === undefined) throw new Error(`there is no server ${index}`);
  return server;
}

/** Sends one proxy its role and the owner of all slots, like a coordinator. */
async function assignRole(side: Side, other: Side, role: 'master' | 'replica', epoch: number) {
  await using client = await RawClient.connect(side.proxy);
  const own = role === 'master' ? [side.server, '1', '0-16383'] : [];
  const peers = role === 'master' ? [] : ['PEER', other.proxy, '1', '0-16383'];
  const roles = [role, 'test', side.server, '1', other.server, other.proxy];
  for (const args of [
    ['SETREPL', `${epoch}`, 'NOFLAG', ...roles],
    ['SETCLUSTER', 'v2', `${epoch}`, 'NOFLAG', 'test', ...own, ...peers],
  ]) {
    expect(await client.command('UMCTL', ...args)).toMatchObject({ type: 'simple' });
  }
}

/** Synchronizes the replica with the master and enables leases on both proxies. */
async function join(master: Side, replica: Side): Promise<void> {
  for (const { proxy } of [master, replica]) {
    await using client = await RawClient.connect(proxy);
    await client.command('UMCTL', 'LEASE', '0', `${LEASE_MS}`, '1');
  }
  await assignRole(master, replica, 'master', 1);
  await assignRole(replica, master, 'replica', 1);
  await using client = await RawClient.connect(replica.proxy);
  const isSynced = async () => /last_in_sync_ago_ms:\d/.test(await query(client, 'UMCTL INFOREPL'));
  await expect.poll(isSynced, POLL).toBe(true);
}

async function fetchRole(server: string): Promise<string> {
  await using client = await RawClient.connect(server);
  return (await query(client, 'ROLE')).slice(1, 7);
}

/** Renews the lease until the proxy serves the expected `count`, and returns the time at which it did. */
async function waitUntilServed(side: Side, count: string, epoch: number): Promise<number> {
  await using coordinator = await ScriptedCoordinator.connect(side.proxy);
  await using client = await RawClient.connect(side.proxy);
  const served = async (): Promise<string> => {
    await coordinator.lease(LEASE_MS, `${epoch}`);
    return query(client, 'GET count');
  };
  await expect.poll(served, POLL).toBe(count);
  return performance.now();
}

test.each([{ threads: 1 }, { threads: 3 }])(
  'applies every write exactly once over ten failovers under load, with $threads event loops',
  { timeout: 120_000 },
  async ({ threads }) => {
    const options = { threads, balanceClients: 'at-once' as const };
    const first = { proxy: (await startProxy(options)).address, server: serverAt(0).address };
    const second = { proxy: (await startProxy(options)).address, server: serverAt(1).address };
    await join(first, second);
    await using writer = new CheckedWriter({
      clients: { seeds: [first.proxy], retry: { errors: /^MOVED/, forMs: POLL.timeout } },
      prefix: 'takeover',
      workers: 8,
      commands: ['INCR'],
    });
    let [master, replica] = [first, second];
    for (let epoch = 2; epoch < 12; epoch++) {
      [master, replica] = [replica, master];
      await assignRole(master, replica, 'master', epoch);
      await assignRole(replica, master, 'replica', epoch);
      await expect.poll(() => fetchRole(replica.server), POLL).toBe('slave ');
      await expect.poll(() => fetchRole(master.server), POLL).toBe('master');
      await using client = await RawClient.connect(replica.proxy);
      await expect.poll(() => query(client, 'UMCTL INFOREPL'), POLL).toMatch(/state:ok/);
    }
    await writer.verify();
    expect(writer.getErrors()).toEqual([]);
    expect(writer.acknowledged).toBeGreaterThan(100);
  },
);

describe('a replica is promoted', { timeout: 60_000 }, () => {
  async function startSides(): Promise<readonly [Side, Side, () => void]> {
    const proxy = await startProxy();
    const first = { proxy: proxy.address, server: serverAt(0).address };
    const second = { proxy: (await startProxy()).address, server: serverAt(1).address };
    await join(first, second);
    await using client = await RawClient.connect(first.proxy);
    for (let n = 1; n <= 100; n++) expect(await query(client, 'INCR count')).toBe(`${n}`);
    // Writes that have not been replicated are lost with the master.
    await using replicaClient = await RawClient.connect(second.server);
    await expect.poll(() => query(replicaClient, 'GET count'), POLL).toBe('100');
    return [first, second, () => proxy.destroy()];
  }

  test('immediately when the other proxy is down', async () => {
    const [first, second, end] = await startSides();
    end();
    const promotedAt = performance.now();
    await assignRole(second, first, 'master', 2);
    expect((await waitUntilServed(second, '100', 2)) - promotedAt).toBeLessThan(LEASE_MS);
  });

  /** The metadata that the old master's proxy has while the replica is still catching up. */
  const METADATA_UPDATES = {
    nothing: () => Promise.resolve(),
    'that the master is demoted': (first: Side, second: Side) =>
      assignRole(first, second, 'replica', 2),
    'that it has left the cluster': async ({ proxy, server }: Side) => {
      await using client = await RawClient.connect(proxy);
      for (const args of [
        ['SETREPL', '3', 'NOFLAG', 'master', '', server, '0'],
        ['SETCLUSTER', 'v2', '3', 'NOFLAG', ''],
      ]) {
        expect(await client.command('UMCTL', ...args)).toMatchObject({ type: 'simple' });
      }
    },
  };

  test.each(
    Object.entries(METADATA_UPDATES).flatMap(([name, update]) => [
      { name, update, backlog: '1mb', resync: 'a full resync' },
      { name, update, backlog: '200mb', resync: 'a partial resync' },
    ]),
  )(
    'with all writes although its link breaks twice: it gets $resync, and the other proxy knows $name',
    async ({ update, backlog }) => {
      const [first, second] = await startSides();
      await using old = await RawClient.connect(first.server);
      await old.command('CONFIG', 'SET', 'repl-backlog-size', backlog);
      const cut = () => query(old, 'CLIENT KILL TYPE replica');
      await using client = await RawClient.connect(first.proxy);
      process.kill(serverAt(1).pid, 'SIGSTOP');
      // More data than can be in flight when the connection breaks.
      const value = 'x'.repeat(1 << 20);
      for (let n = 0; n < 40; n++) await client.command('SET', `large:${n}`, value);
      expect(await query(client, 'INCR count')).toBe('101');
      await cut();
      const promotion = assignRole(second, first, 'master', 2);
      await update(first, second);
      process.kill(serverAt(1).pid, 'SIGCONT');
      await promotion;
      const isBack = async () => /slave0:/.test(await query(old, 'INFO replication'));
      await expect.poll(isBack, { ...POLL, interval: 1 }).toBe(true);
      await cut();
      await waitUntilServed(second, '101', 2);
      await using replicaClient = await RawClient.connect(second.server);
      expect(await query(replicaClient, 'DBSIZE')).toBe('41');
    },
  );

  test('immediately when the old master is down', async () => {
    const [first, second] = await startSides();
    await serverAt(0).kill();
    const promotedAt = performance.now();
    await assignRole(second, first, 'master', 2);
    expect((await waitUntilServed(second, '100', 2)) - promotedAt).toBeLessThan(LEASE_MS);
  });

  test('after the lease expires when the old master hangs, and its late replies are discarded', async () => {
    const [first, second] = await startSides();
    await using client = await RawClient.connect(first.proxy);
    process.kill(serverAt(0).pid, 'SIGSTOP');
    const late = query(client, 'INCR count');
    const promotedAt = performance.now();
    await assignRole(second, first, 'master', 2);
    const servedAt = await waitUntilServed(second, '100', 2);
    process.kill(serverAt(0).pid, 'SIGCONT');
    expect(servedAt - promotedAt).toBeGreaterThanOrEqual(LEASE_MS);
    expect(await late).not.toMatch(/^\d+$/);
    await assignRole(first, second, 'replica', 2);
    await expect.poll(() => fetchRole(serverAt(0).address), POLL).toBe('slave ');
    await waitUntilServed(second, '100', 2);
  });

  test('through a proxy that restarted during the takeover, while commands wait', async () => {
    const first = { proxy: (await startProxy()).address, server: serverAt(0).address };
    const successor = await startProxy();
    const second = { proxy: successor.address, server: serverAt(1).address };
    await join(first, second);
    await using client = await RawClient.connect(first.proxy);
    await using yielding = await RawClient.connect(first.proxy);
    expect(await query(client, 'INCR count')).toBe('1');
    // The only step that the successor completed before its restart.
    expect(await query(yielding, `UMCTL YIELD 2 ${first.server}`)).toMatch(
      /^\[[0-9a-f]{40} \d+\]$/,
    );
    const waiting = query(client, 'INCR count');
    successor.destroy();
    await startProxy({ address: second.proxy });
    await assignRole(second, first, 'master', 2);
    await assignRole(first, second, 'replica', 2);
    expect(await waiting).toMatch(new RegExp(`^MOVED \\d+ ${second.proxy}$`));
    await waitUntilServed(second, '1', 2);
    expect(await query(yielding, `UMCTL YIELD 1 ${first.server}`)).toBe('OLD_EPOCH');
  });

  test('after the lease expires when the other proxy is frozen, which serves nothing once resumed', async () => {
    await using program = startProgram(PROCESS, ['1']);
    const first = { proxy: await program.firstLine, server: serverAt(0).address };
    const second = { proxy: (await startProxy()).address, server: serverAt(1).address };
    await join(first, second);
    await using client = await RawClient.connect(first.proxy);
    expect(await query(client, 'INCR count')).toBe('1');
    process.kill(program.pid, 'SIGSTOP');
    const late = query(client, 'INCR count');
    const promotedAt = performance.now();
    await assignRole(second, first, 'master', 2);
    const servedAt = await waitUntilServed(second, '1', 2);
    process.kill(program.pid, 'SIGCONT');
    expect(servedAt - promotedAt).toBeGreaterThanOrEqual(LEASE_MS);
    expect(await late).toMatch(/^CLUSTERDOWN/);
    await waitUntilServed(second, '1', 2);
  });
});
