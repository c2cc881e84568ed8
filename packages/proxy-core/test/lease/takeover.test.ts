import { fileURLToPath } from 'node:url';
import { CheckedWriter, RawClient, type RedisServer, startProgram } from '@undermoon/testkit';
import { describe, expect, test } from 'vitest';
import { ask, useReplicated } from '../use-replicated.ts';
import { ScriptedCoordinator } from './lease-fixture.ts';

const PROCESS = fileURLToPath(new URL('proxy-process.ts', import.meta.url));
/** Much longer than what happens at once, also on a busy machine. */
const LEASE_MS = 5000;
const POLL = { timeout: 30_000 };

const { servers, startProxy } = useReplicated();

/** A proxy and the one server beside it. */
interface Side {
  readonly proxy: string;
  readonly server: string;
}

function serverAt(index: number): RedisServer {
  const server = servers[index];
  if (server === undefined) throw new Error(`there is no server ${index}`);
  return server;
}

/** Tells one proxy who owns all slots, as a coordinator does. */
async function tell(side: Side, other: Side, role: 'master' | 'replica', epoch: number) {
  await using client = await RawClient.connect(side.proxy);
  const own = role === 'master' ? [side.server, '1', '0-16383'] : [];
  const peers = role === 'master' ? [] : ['PEER', other.proxy, '1', '0-16383'];
  const roles = [role, 'test', side.server, '1', other.server, other.proxy];
  for (const words of [
    ['SETREPL', `${epoch}`, 'NOFLAG', ...roles],
    ['SETCLUSTER', 'v2', `${epoch}`, 'NOFLAG', 'test', ...own, ...peers],
  ]) {
    expect(await client.command('UMCTL', ...words)).toMatchObject({ type: 'simple' });
  }
}

/** The second side gets a complete copy, and both serve by lease. */
async function join(master: Side, replica: Side): Promise<void> {
  for (const { proxy } of [master, replica]) {
    await using client = await RawClient.connect(proxy);
    await client.command('UMCTL', 'LEASE', '0', `${LEASE_MS}`, '1');
  }
  await tell(master, replica, 'master', 1);
  await tell(replica, master, 'replica', 1);
  await using client = await RawClient.connect(replica.proxy);
  const isCopied = async () => /last_in_sync_ago_ms:\d/.test(await ask(client, 'UMCTL INFOREPL'));
  await expect.poll(isCopied, POLL).toBe(true);
}

async function roleOf(server: string): Promise<string> {
  await using client = await RawClient.connect(server);
  return (await ask(client, 'ROLE')).slice(1, 7);
}

/** Waits until a proxy serves `count`, which has a permission from now on. Returns when that was. */
async function untilServed(side: Side, count: string, epoch: number): Promise<number> {
  await using coordinator = await ScriptedCoordinator.connect(side.proxy);
  await using client = await RawClient.connect(side.proxy);
  const served = async (): Promise<string> => {
    await coordinator.lease(LEASE_MS, `${epoch}`);
    return ask(client, 'GET count');
  };
  await expect.poll(served, POLL).toBe(count);
  return performance.now();
}

test.each([{ threads: 1 }, { threads: 3 }])(
  'with $threads event loops, a master moves ten times under load, and every write counts once',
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
      await tell(master, replica, 'master', epoch);
      await tell(replica, master, 'replica', epoch);
      await expect.poll(() => roleOf(replica.server), POLL).toBe('slave ');
      await expect.poll(() => roleOf(master.server), POLL).toBe('master');
      await using client = await RawClient.connect(replica.proxy);
      await expect.poll(() => ask(client, 'UMCTL INFOREPL'), POLL).toMatch(/state:ok/);
    }
    await writer.verify();
    expect(writer.getErrors()).toEqual([]);
    expect(writer.acknowledged).toBeGreaterThan(100);
  },
);

describe('a replica takes over', { timeout: 60_000 }, () => {
  async function startSides(): Promise<readonly [Side, Side, () => void]> {
    const proxy = await startProxy();
    const first = { proxy: proxy.address, server: serverAt(0).address };
    const second = { proxy: (await startProxy()).address, server: serverAt(1).address };
    await join(first, second);
    await using client = await RawClient.connect(first.proxy);
    for (let n = 1; n <= 100; n++) expect(await ask(client, 'INCR count')).toBe(`${n}`);
    // What has not left a master is lost with it.
    await using copy = await RawClient.connect(second.server);
    await expect.poll(() => ask(copy, 'GET count'), POLL).toBe('100');
    return [first, second, () => proxy.destroy()];
  }

  test('at once when the other proxy is dead', async () => {
    const [first, second, end] = await startSides();
    end();
    const toldAt = performance.now();
    await tell(second, first, 'master', 2);
    expect((await untilServed(second, '100', 2)) - toldAt).toBeLessThan(LEASE_MS);
  });

  /** What the proxy beside the old master knows while the replica still copies what that one has. */
  const NEWS = {
    nothing: () => Promise.resolve(),
    'that the master is to follow': (first: Side, second: Side) =>
      tell(first, second, 'replica', 2),
    'that it has left the cluster': async ({ proxy, server }: Side) => {
      await using client = await RawClient.connect(proxy);
      for (const words of [
        ['SETREPL', '3', 'NOFLAG', 'master', '', server, '0'],
        ['SETCLUSTER', 'v2', '3', 'NOFLAG', ''],
      ]) {
        expect(await client.command('UMCTL', ...words)).toMatchObject({ type: 'simple' });
      }
    },
  };

  test.each(
    Object.entries(NEWS).flatMap(([name, news]) => [
      { name, news, backlog: '1mb', copy: 'a whole copy' },
      { name, news, backlog: '200mb', copy: 'the rest' },
    ]),
  )(
    'with everything, though its connection breaks twice on the way: it gets $copy, and the other proxy knows $name',
    async ({ news, backlog }) => {
      const [first, second] = await startSides();
      await using old = await RawClient.connect(first.server);
      await old.command('CONFIG', 'SET', 'repl-backlog-size', backlog);
      const cut = () => ask(old, 'CLIENT KILL TYPE replica');
      await using client = await RawClient.connect(first.proxy);
      process.kill(serverAt(1).pid, 'SIGSTOP');
      // More than what is already on its way when the connection breaks.
      const value = 'x'.repeat(1 << 20);
      for (let n = 0; n < 40; n++) await client.command('SET', `large:${n}`, value);
      expect(await ask(client, 'INCR count')).toBe('101');
      await cut();
      const told = tell(second, first, 'master', 2);
      await news(first, second);
      process.kill(serverAt(1).pid, 'SIGCONT');
      await told;
      const isBack = async () => /slave0:/.test(await ask(old, 'INFO replication'));
      await expect.poll(isBack, { ...POLL, interval: 1 }).toBe(true);
      await cut();
      await untilServed(second, '101', 2);
      await using copy = await RawClient.connect(second.server);
      expect(await ask(copy, 'DBSIZE')).toBe('41');
    },
  );

  test('at once when the old master is dead', async () => {
    const [first, second] = await startSides();
    await serverAt(0).kill();
    const toldAt = performance.now();
    await tell(second, first, 'master', 2);
    expect((await untilServed(second, '100', 2)) - toldAt).toBeLessThan(LEASE_MS);
  });

  test('after a lease when the old master hangs, whose late answers nobody gets', async () => {
    const [first, second] = await startSides();
    await using client = await RawClient.connect(first.proxy);
    process.kill(serverAt(0).pid, 'SIGSTOP');
    const late = ask(client, 'INCR count');
    const toldAt = performance.now();
    await tell(second, first, 'master', 2);
    const servedAt = await untilServed(second, '100', 2);
    process.kill(serverAt(0).pid, 'SIGCONT');
    expect(servedAt - toldAt).toBeGreaterThanOrEqual(LEASE_MS);
    expect(await late).not.toMatch(/^\d+$/);
    await tell(first, second, 'replica', 2);
    await expect.poll(() => roleOf(serverAt(0).address), POLL).toBe('slave ');
    await untilServed(second, '100', 2);
  });

  test('also by a proxy that was started again meanwhile; commands wait for that', async () => {
    const first = { proxy: (await startProxy()).address, server: serverAt(0).address };
    const successor = await startProxy();
    const second = { proxy: successor.address, server: serverAt(1).address };
    await join(first, second);
    await using client = await RawClient.connect(first.proxy);
    await using yielding = await RawClient.connect(first.proxy);
    expect(await ask(client, 'INCR count')).toBe('1');
    // All that the successor came to do.
    expect(await ask(yielding, `UMCTL YIELD 2 ${first.server}`)).toMatch(/^\[[0-9a-f]{40} \d+\]$/);
    const waiting = ask(client, 'INCR count');
    successor.destroy();
    await startProxy({ address: second.proxy });
    await tell(second, first, 'master', 2);
    await tell(first, second, 'replica', 2);
    expect(await waiting).toMatch(new RegExp(`^MOVED \\d+ ${second.proxy}$`));
    await untilServed(second, '1', 2);
    expect(await ask(yielding, `UMCTL YIELD 1 ${first.server}`)).toBe('OLD_EPOCH');
  });

  test('after a lease when the other proxy is frozen, which serves nothing when it wakes', async () => {
    await using program = startProgram(PROCESS, ['1']);
    const first = { proxy: await program.firstLine, server: serverAt(0).address };
    const second = { proxy: (await startProxy()).address, server: serverAt(1).address };
    await join(first, second);
    await using client = await RawClient.connect(first.proxy);
    expect(await ask(client, 'INCR count')).toBe('1');
    process.kill(program.pid, 'SIGSTOP');
    const late = ask(client, 'INCR count');
    const toldAt = performance.now();
    await tell(second, first, 'master', 2);
    const servedAt = await untilServed(second, '1', 2);
    process.kill(program.pid, 'SIGCONT');
    expect(servedAt - toldAt).toBeGreaterThanOrEqual(LEASE_MS);
    expect(await late).toMatch(/^CLUSTERDOWN/);
    await untilServed(second, '1', 2);
  });
});
