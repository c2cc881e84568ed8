import { fileURLToPath } from 'node:url';
import { CheckedWriter, RawClient, type RedisServer, startProgram } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { formatReply, query, useReplicated } from '../use-replicated.ts';
import { ManagedShard, POLL, type Side } from './managed-shard.ts';

const PROCESS = fileURLToPath(new URL('proxy-process.ts', import.meta.url));
/** Much longer than an immediate takeover, even on a loaded machine. */
const LONG_LEASE_MS = 60_000;

const { servers, startProxy, keep } = useReplicated();

function serverAt(index: number): RedisServer {
  const server = servers[index];
  if (server === undefined) throw new Error(`there is no server ${index}`);
  return server;
}

async function fetchCount({ proxy }: Side): Promise<string> {
  await using client = await RawClient.connect(proxy);
  return await query(client, 'GET count');
}

const fetchPingPeriod = (server: RawClient): Promise<string> =>
  query(server, 'CONFIG GET repl-ping-replica-period');

test.each([{ threads: 1 }, { threads: 3 }])(
  'applies every write exactly once over four switchovers under load, with $threads event loops',
  { timeout: 120_000 },
  async ({ threads }) => {
    const options = { threads };
    const first = { proxy: (await startProxy(options)).address, server: serverAt(0).address };
    const second = { proxy: (await startProxy(options)).address, server: serverAt(1).address };
    const shard = await ManagedShard.start(first, second);
    await using writer = new CheckedWriter({
      clients: { seeds: [first.proxy], retry: { errors: /^MOVED/, forMs: POLL.timeout } },
      prefix: 'takeover',
      workers: 8,
      paceMs: 2,
      commands: ['INCR'],
    });
    for (let round = 0; round < 4; round++) {
      shard.promote();
      await shard.waitFor('in-sync');
    }
    await writer.verify();
    expect(writer.getErrors()).toEqual([]);
    expect(writer.acknowledged).toBeGreaterThan(100);
  },
);

test('confirms writes with WAIT across switchovers', async () => {
  const options = { standaloneAddress: '127.0.0.1:0' };
  const proxies = [await startProxy(options), await startProxy(options)] as const;
  const shard = await ManagedShard.start(
    { proxy: proxies[0].address, server: serverAt(0).address },
    { proxy: proxies[1].address, server: serverAt(1).address },
  );
  const connect = (): Promise<RawClient[]> =>
    Promise.all(
      proxies.map(async (each) => keep(await RawClient.connect(each.standaloneAddress!))),
    );
  const [idle, busy] = [await connect(), await connect()];
  const replies = new Set<string>();
  for (let round = 0; round < 3; round++) {
    for (const client of idle) await query(client, 'INCR count');
    const state = { isDone: false };
    const loops = busy.map(async (client) => {
      while (!state.isDone) {
        await query(client, 'INCR count');
        replies.add(await query(client, 'WAIT 1 0'));
      }
    });
    shard.promote();
    await shard.waitFor('in-sync');
    state.isDone = true;
    await Promise.all(loops);
    for (const client of idle) replies.add(await query(client, 'WAIT 1 0'));
  }
  expect([...replies]).toEqual(['1']);

  for (const client of idle) await query(client, 'INCR count');
  await serverAt(1).kill();
  shard.promote();
  await expect.poll(() => query(busy[0]!, 'SET key 1'), POLL).toBe('OK');
  for (const client of idle) expect(await query(client, 'WAIT 1 0')).toMatch(/master has changed/);
});

/** Returns a shard whose replica has 100 increments. */
async function startShard(leaseMs: number, proxy?: string): Promise<ManagedShard> {
  const first = { proxy: proxy ?? (await startProxy()).address, server: serverAt(0).address };
  const second = { proxy: (await startProxy()).address, server: serverAt(1).address };
  const shard = await ManagedShard.start(first, second, { leaseMs });
  await using client = await RawClient.connect(first.proxy);
  // On a busy machine, the lease can lapse for a moment.
  await expect.poll(() => query(client, 'SET count 100'), POLL).toBe('OK');
  // Writes that have not been replicated are lost with the master.
  await using replicaClient = await RawClient.connect(second.server);
  await expect.poll(() => query(replicaClient, 'GET count'), POLL).toBe('100');
  return shard;
}

/** Kills the master's server, and waits until its proxy reports that. */
async function killMaster(shard: ManagedShard): Promise<void> {
  await serverAt(0).kill();
  await expect
    .poll(() => shard.fetchHeartbeat(shard.master), POLL)
    .toMatchObject({ servers: [{ problem: 'down' }] });
}

describe('a master that has yielded', { timeout: 60_000 }, () => {
  /** Connects to the first master, and resets its statistics. Its ACL rules and memory limit are restored after the test. */
  async function connectOldMaster(): Promise<RawClient> {
    const old = await RawClient.connect(serverAt(0).address);
    onTestFinished(async () => {
      await query(old, 'ACL SETUSER default +@all');
      await query(old, 'CONFIG SET maxmemory 0 maxmemory-policy noeviction');
      await old.close();
    });
    await query(old, 'CONFIG RESETSTAT');
    return old;
  }

  /** Yields the master for the next epoch, and starts a write that the pause blocks. */
  async function blockWrite(
    shard: ManagedShard,
    old: RawClient,
  ): Promise<{ reply: Promise<string> }> {
    shard.pause();
    const args = ['UMCTL', 'YIELD', `${shard.epoch + 1}`, shard.master.server];
    await expect
      .poll(() => shard.call(shard.master, ...args), POLL)
      .toMatchObject({ type: 'array' });
    const reply = query(keep(await RawClient.connect(shard.master.server)), 'INCR count');
    await expect.poll(() => query(old, 'INFO clients'), POLL).toContain('blocked_clients:1');
    return { reply };
  }

  test('expires and evicts no keys, and therefore follows its successor without a full sync', async () => {
    const shard = await startShard(1000);
    const old = await connectOldMaster();
    await using successor = await RawClient.connect(shard.replica.server);
    await query(successor, 'CONFIG RESETSTAT');
    await query(old, 'SET session 1 PX 500');
    shard.unreachable.add(shard.master.proxy);
    shard.promote();
    await expect.poll(() => fetchCount(shard.master), POLL).toBe('100');
    // A read deletes an expired key, unless writes are paused.
    await expect.poll(() => query(old, 'EXISTS session'), POLL).toBe('0');
    expect(await query(old, 'CONFIG SET maxmemory 1 maxmemory-policy allkeys-random')).toBe('OK');
    expect(await query(old, 'GET count')).toBe('100');
    await query(old, 'CONFIG SET maxmemory 0');
    // The pause is renewed for as long as the demotion is delayed.
    const countPauses = async (): Promise<number> =>
      Number(/client\|pause:calls=(\d+)/.exec(await query(old, 'INFO commandstats'))?.[1] ?? 0);
    const pauseCount = await countPauses();
    await expect.poll(countPauses, POLL).toBeGreaterThan(pauseCount);
    expect(await fetchPingPeriod(old)).toContain(' 1000000010]');
    shard.resume();
    await shard.waitFor('in-sync');
    await expect.poll(() => fetchPingPeriod(old), POLL).toContain(' 10]');
    expect(await query(successor, 'INFO stats')).toContain('sync_full:0');
    expect(await query(old, 'INFO commandstats')).toContain('client|unpause:calls=1,');
  });

  test('accepts writes again when the switchover is reversed', async () => {
    const shard = await startShard(1000);
    const old = await connectOldMaster();
    const { reply } = await blockWrite(shard, old);
    shard.promote();
    shard.promote();
    shard.resume();
    expect(await reply).toBe('101');
    expect(await query(old, 'INFO commandstats')).toContain('client|unpause:calls=1,');
  });

  test('accepts writes again after its proxy has died', async () => {
    const proxy = await startProxy();
    const shard = await startShard(1000, proxy.address);
    const { reply } = await blockWrite(shard, await connectOldMaster());
    proxy.destroy();
    expect(await reply).toBe('101');
  });

  test('is replaced although it rejects CLIENT PAUSE', async () => {
    const shard = await startShard(LONG_LEASE_MS);
    const old = await connectOldMaster();
    await query(old, 'ACL SETUSER default -client|pause');
    shard.promote();
    await shard.waitFor('in-sync');
    expect(await fetchCount(shard.master)).toBe('100');
    const stats = await query(old, 'INFO commandstats');
    expect(stats).toMatch(/client\|pause:calls=0,.*rejected_calls=1,/);
    expect(stats).not.toContain('client|unpause');
  });
});

describe('an old master that has the new metadata first', { timeout: 60_000 }, () => {
  /** Connects a client that gets maintenance notifications at once. */
  async function connectListener({ proxy }: Side): Promise<RawClient> {
    const client = keep(await RawClient.connect(proxy));
    await client.command('HELLO', '3');
    await query(client, 'CLIENT SETINFO LIB-NAME node-redis');
    await query(client, 'CLIENT MAINT_NOTIFICATIONS ON');
    return client;
  }

  /** Swaps the roles, and waits until the old master's proxy knows it. */
  async function demote(shard: ManagedShard): Promise<void> {
    shard.promote();
    const { epoch, replica } = shard;
    await using client = await RawClient.connect(replica.proxy);
    const fetchEpoch = async (): Promise<number> => Number(await query(client, 'UMCTL GETEPOCH'));
    await expect.poll(fetchEpoch, POLL).toBeGreaterThanOrEqual(epoch);
  }

  /** Sends an increment, and returns once the proxy has read it. */
  async function increment({ proxy }: Side): Promise<{ reply: Promise<string> }> {
    const client = keep(await RawClient.connect(proxy));
    await client.send('PING\r\nINCR count\r\n');
    await client.reply();
    return { reply: client.reply().then(formatReply) };
  }

  const getRedirect = ({ proxy }: Side): string => `MOVED 8188 ${proxy}`;

  test.each([
    { delayed: 'unreachable', threads: 1 },
    { delayed: 'withoutRouting', threads: 2 },
  ] as const)(
    'sends no client to a successor that would send it back ($delayed, $threads event loops)',
    async ({ delayed, threads }) => {
      const shard = await startShard(LONG_LEASE_MS, (await startProxy({ threads })).address);
      const { master: first, replica: second } = shard;
      const listener = await connectListener(first);
      shard[delayed].add(second.proxy);
      await demote(shard);
      const { reply } = await increment(first);
      const onReply = vi.fn<() => void>();
      void reply.then(onReply);
      expect(await fetchCount(second)).toBe(getRedirect(first));
      expect(onReply).not.toHaveBeenCalled();
      expect(await listener.reply()).toHaveProperty('items.0.value', Buffer.from('SMIGRATING'));
      expect(await query(listener, 'PING')).toBe('PONG');
      shard.resume();
      expect(await reply).toBe(getRedirect(second));
      expect(await fetchCount(second)).toBe('100');
      expect(await listener.reply()).toHaveProperty('items.0.value', Buffer.from('SMIGRATED'));
    },
  );

  test('serves the waiting clients itself if the switchover is reversed', async () => {
    const shard = await startShard(LONG_LEASE_MS);
    shard.unreachable.add(shard.replica.proxy);
    await demote(shard);
    const { reply } = await increment(shard.replica);
    shard.promote();
    expect(await reply).toBe('101');
  });

  test('redirects after a time limit', async () => {
    const shard = await startShard(500, (await startProxy({ failureTimeoutMs: 0 })).address);
    shard.unreachable.add(shard.replica.proxy);
    await demote(shard);
    expect(await fetchCount(shard.replica)).toBe(getRedirect(shard.master));
  });

  test('redirects without waiting if its server has failed', async () => {
    const shard = await startShard(LONG_LEASE_MS);
    await killMaster(shard);
    shard.unreachable.add(shard.replica.proxy);
    await demote(shard);
    expect(await fetchCount(shard.replica)).toBe(getRedirect(shard.master));
  });
});

describe('a replica is promoted', { timeout: 60_000 }, () => {
  test.each([
    { backlog: '1mb', resync: 'a full resync', state: 'is demoted' },
    { backlog: '200mb', resync: 'a partial resync', state: 'has old metadata' },
    { backlog: '1mb', resync: 'a full resync', state: 'has left the cluster' },
  ])(
    'with all writes although its link breaks twice: it gets $resync, and the old master $state',
    async ({ backlog, state }) => {
      const shard = await startShard(1000);
      const { master: first, replica: second } = shard;
      await using old = await RawClient.connect(first.server);
      await old.command('CONFIG', 'SET', 'repl-backlog-size', backlog);
      const cut = () => query(old, 'CLIENT KILL TYPE replica');
      shard.pause();
      process.kill(serverAt(1).pid, 'SIGSTOP');
      // More data than can be in flight when the connection breaks.
      const value = 'x'.repeat(1 << 20);
      for (let n = 0; n < 40; n++) await old.command('SET', `large:${n}`, value);
      expect(await query(old, 'INCR count')).toBe('101');
      await cut();
      shard.promote();
      shard.unreachable.delete(second.proxy);
      if (state === 'is demoted') shard.resume();
      if (state === 'has left the cluster') {
        await shard.call(
          first,
          'UMCTL',
          'SETREPL',
          '99',
          'NOFLAG',
          'master',
          '',
          first.server,
          '0',
        );
        await shard.call(first, 'UMCTL', 'SETCLUSTER', 'v2', '99', 'NOFLAG', '');
      }
      process.kill(serverAt(1).pid, 'SIGCONT');
      const isBack = async () => /slave0:/.test(await query(old, 'INFO replication'));
      await expect.poll(isBack, { ...POLL, interval: 1 }).toBe(true);
      await cut();
      await expect.poll(() => fetchCount(second), POLL).toBe('101');
      await using replicaClient = await RawClient.connect(second.server);
      expect(await query(replicaClient, 'DBSIZE')).toBe('41');
    },
  );

  test('without waiting for the lease when the old proxy confirms that its master is down', async () => {
    const shard = await startShard(LONG_LEASE_MS);
    await killMaster(shard);
    shard.promote();
    await expect.poll(() => fetchCount(shard.master), POLL).toBe('100');
  });

  test('when the old master hangs, and its late replies are discarded', async () => {
    const shard = await startShard(1000, (await startProxy({ failureTimeoutMs: 500 })).address);
    await using client = await RawClient.connect(shard.master.proxy);
    process.kill(serverAt(0).pid, 'SIGSTOP');
    const late = query(client, 'INCR count');
    shard.promote();
    await expect.poll(() => fetchCount(shard.master), POLL).toBe('100');
    process.kill(serverAt(0).pid, 'SIGCONT');
    expect(await late).not.toBe('101');
    await shard.waitFor('in-sync');
  });

  test('by a proxy that finds the old master yielded already, while commands wait', async () => {
    const shard = await startShard(1000);
    const { master: first, replica: second } = shard;
    await using client = await RawClient.connect(first.proxy);
    await using peer = await RawClient.connect(first.proxy);
    const yieldAt = (epoch: number, node = first.server) =>
      query(peer, `UMCTL YIELD ${epoch} ${node}`);
    expect(await yieldAt(shard.epoch - 1)).toBe('OLD_EPOCH');
    expect(await yieldAt(shard.epoch + 1, second.server)).toMatch(/^ERR/);
    expect(await yieldAt(shard.epoch + 1)).toMatch(/^\[[0-9a-f]{40} \d+\]$/);
    const waiting = query(client, 'INCR count');
    shard.promote();
    expect(await waiting).toMatch(new RegExp(`^MOVED \\d+ ${second.proxy}$`));
    await shard.waitFor('in-sync');
    expect(await fetchCount(second)).toBe('100');
    // The shard's epoch has risen since, but the server is still demoted.
    expect(await yieldAt(1)).not.toBe('OLD_EPOCH');
  });

  test('when the other proxy is frozen, which serves nothing once resumed', async () => {
    await using program = startProgram(PROCESS, ['2']);
    const shard = await startShard(1000, await program.firstLine);
    await using client = await RawClient.connect(shard.master.proxy);
    await expect.poll(() => query(client, 'GET count'), POLL).toBe('100');
    // A master that has gone solo after a lapse of its lease would serve when it resumes.
    await shard.waitFor('in-sync');
    shard.unreachable.add(shard.master.proxy);
    process.kill(program.pid, 'SIGSTOP');
    shard.promote();
    await expect.poll(() => fetchCount(shard.master), POLL).toBe('100');
    const late = query(client, 'INCR count');
    process.kill(program.pid, 'SIGCONT');
    expect(await late).toMatch(/^CLUSTERDOWN/);
    await using old = await RawClient.connect(shard.replica.server);
    expect(await query(old, 'GET count')).toBe('100');
  });
});

test(
  'a master whose proxy has crashed resumes with a partial sync although keys expire',
  { timeout: 60_000 },
  async () => {
    const proxy = await startProxy();
    const { address } = proxy;
    const shard = await startShard(500, address);
    await shard.waitFor('in-sync');
    await using old = await RawClient.connect(shard.master.server);
    await using successor = await RawClient.connect(shard.replica.server);
    await successor.command('CONFIG', 'RESETSTAT');
    await old.command('EVAL', "for n = 1, 500 do redis.call('SET', n, 1, 'PX', 100 * n) end", '0');
    proxy.destroy();
    shard.promote();
    await shard.waitFor('out-of-sync');
    const count = async (): Promise<number> => Number(await query(successor, 'DBSIZE'));
    const before = await count();
    await expect.poll(count, POLL).toBeLessThan(before - 2);
    // A master that is not paused deletes the expired keys that are read.
    await old.command('MGET', ...Array.from({ length: 500 }, (_, n) => `${n + 1}`));
    await expect.poll(() => fetchPingPeriod(old), POLL).toContain(' 1000000010]');
    await startProxy({ address });
    await shard.waitFor('in-sync');
    await expect.poll(() => fetchPingPeriod(old), POLL).toContain(' 10]');
    expect(await query(successor, 'INFO stats')).toContain('sync_full:0');
  },
);
