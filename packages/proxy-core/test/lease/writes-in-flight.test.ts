// Commands that are in flight during a planned switchover.
import { DEFAULT_FAILURE_TIMEOUT_MS, type Durability } from '@undermoon/cluster-meta';
import { RawClient } from '@undermoon/testkit';
import { describe, expect, test, vi } from 'vitest';
import { ServerPermits } from '../../src/event-loop/server-permits.ts';
import { formatReply, freeze, query, useReplicated } from '../use-replicated.ts';
import { ManagedShard, POLL } from './managed-shard.ts';

const { servers, startProxy, keep } = useReplicated();

const connect = async (address: string): Promise<RawClient> =>
  keep(await RawClient.connect(address));

/** Shortens the grace period to 1.5 s. */
const IMPATIENT = { failureTimeoutMs: 500 };

async function startShard({
  leaseMs = 1000,
  durability = 'replicated',
  failureTimeoutMs = DEFAULT_FAILURE_TIMEOUT_MS,
}: { leaseMs?: number; durability?: Durability; failureTimeoutMs?: number } = {}) {
  const first = {
    proxy: (await startProxy({ failureTimeoutMs })).address,
    server: servers[0]!.address,
  };
  const second = { proxy: (await startProxy()).address, server: servers[1]!.address };
  const shard = await ManagedShard.start(first, second, { leaseMs, durability });
  const [client, old] = [await connect(first.proxy), await connect(first.server)];
  expect(await query(client, 'INCR count')).toBe('1');
  // The master must not drop a frozen replica before the switchover begins.
  shard.pause();
  return { shard, client, old };
}

/** Swaps the roles, and tells only the old master's proxy. Returns the time at which its lease expires. */
async function demote(shard: ManagedShard): Promise<number> {
  using setPermit = vi.spyOn(ServerPermits.prototype, 'set');
  shard.promote();
  shard.unreachable.delete(shard.replica.proxy);
  await expect.poll(() => shard.fetchStatus(shard.replica), POLL).toHaveProperty('mode', 'replica');
  return setPermit.mock.calls.findLast(([node]) => node === shard.replica.server)![1].until;
}

async function demoteAndAwaitExpiry(shard: ManagedShard): Promise<void> {
  const until = await demote(shard);
  await vi.waitUntil(() => Date.now() > until, POLL);
}

describe('a demoted master', { timeout: 60_000 }, () => {
  test('acknowledges the writes that arrive before its new routing table', async () => {
    const { shard, client } = await startShard({ leaseMs: 60_000 });
    shard.withoutRouting.add(shard.master.proxy);
    await demote(shard);
    for (const count of ['2', '3', '4']) expect(await query(client, 'INCR count')).toBe(count);
  });

  test('acknowledges a write that its successor receives after the lease has expired', async () => {
    const { shard, client, old } = await startShard();
    const thaw = freeze(servers[1]!);
    const reply = query(client, 'INCR count');
    await expect.poll(() => query(old, 'GET count'), POLL).toBe('2');
    await demoteAndAwaitExpiry(shard);
    shard.resume();
    thaw();
    expect(await reply).toBe('2');
    await shard.waitFor('in-sync');
    expect(await query(await connect(shard.master.proxy), 'GET count')).toBe('2');
  });

  test.each(['async', 'replicated'] as const)(
    'acknowledges a write that it executes after the lease has expired, with %s',
    async (durability) => {
      const { shard, client, old } = await startShard({ durability });
      await query(old, 'CLIENT PAUSE 60000 WRITE');
      const reply = query(client, 'INCR count');
      await expect.poll(() => query(old, 'INFO clients'), POLL).toContain('blocked_clients:1');
      await demoteAndAwaitExpiry(shard);
      await query(old, 'CLIENT UNPAUSE');
      expect(await reply).toBe('2');
    },
  );

  test('fails a write that its successor does not receive', async () => {
    const { shard, client, old } = await startShard(IMPATIENT);
    freeze(servers[1]!);
    const reply = query(client, 'INCR count');
    await expect.poll(() => query(old, 'GET count'), POLL).toBe('2');
    await demote(shard);
    expect(await reply).toMatch(/may have been executed/);
  });

  test.each(['async', 'replicated'] as const)(
    'fails a write that it executes after its successor has died, with %s',
    async (durability) => {
      const { shard, client, old } = await startShard({ ...IMPATIENT, durability });
      await query(old, 'CLIENT PAUSE 60000 WRITE');
      const reply = query(client, 'INCR count');
      await expect.poll(() => query(old, 'INFO clients'), POLL).toContain('blocked_clients:1');
      await demoteAndAwaitExpiry(shard);
      await servers[1]!.kill();
      await query(old, 'CLIENT UNPAUSE');
      expect(await reply).toMatch(/may have been executed/);
    },
  );

  test('delays the takeover for a slow server, and then answers or redirects every command', async () => {
    const { shard, client } = await startShard({ durability: 'async' });
    const [former, other] = [shard.master, await connect(shard.master.proxy)];
    const thaw = freeze(servers[0]!);
    await client.send('INCR count\r\nGET count\r\n');
    await expect.poll(() => shard.fetchStatus(former), POLL).toHaveProperty('mode', 'waiting');
    const held = query(other, 'INCR count');
    shard.promote();
    shard.resume();
    await vi.waitUntil(
      async () => ((await shard.fetchStatus(former))?.downForMs ?? 0) > 3500,
      POLL,
    );
    thaw();
    expect([await client.reply(), await client.reply()].map(formatReply)).toEqual(['2', '2']);
    expect(await held).toMatch(/^MOVED/);
    await shard.waitFor('in-sync');
    expect(await query(await connect(shard.master.proxy), 'GET count')).toBe('2');
  });

  test('redirects a blocking command that had not been sent', async () => {
    const { shard, client } = await startShard({ durability: 'async' });
    const former = shard.master;
    await query(client, 'WATCH count');
    const thaw = freeze(servers[0]!);
    // The connection returns to the pool with the reply to its UNWATCH pending.
    await query(client, 'UNWATCH');
    await expect.poll(() => shard.fetchStatus(former), POLL).toHaveProperty('mode', 'waiting');
    const reply = query(client, 'BLPOP jobs 0');
    await demote(shard);
    shard.resume();
    thaw();
    expect(await reply).toMatch(/^MOVED/);
  });

  test('sends no new write after the lease has expired', async () => {
    const { shard, client, old } = await startShard();
    shard.withoutRouting.add(shard.master.proxy);
    await demoteAndAwaitExpiry(shard);
    await client.send('PING\r\nINCR count\r\n');
    await client.reply();
    shard.resume();
    expect(formatReply(await client.reply())).toMatch(/^MOVED/);
    expect(await query(old, 'GET count')).toBe('1');
  });

  test('yields only after it has redirected its blocked clients', async () => {
    const { shard, client, old } = await startShard({ leaseMs: 60_000 });
    const reply = query(client, 'BLPOP jobs 0');
    await expect.poll(() => query(old, 'INFO clients'), POLL).toContain('blocked_clients:1');
    const thaw = freeze(servers[1]!);
    await demote(shard);
    await expect.poll(() => query(old, 'INFO clients'), POLL).toContain('blocked_clients:0');
    const yielded = await shard.call(
      shard.replica,
      'UMCTL',
      'YIELD',
      `${shard.epoch}`,
      shard.replica.server,
    );
    thaw();
    shard.resume();
    expect(yielded).toHaveProperty('value', expect.stringMatching(/^TRYAGAIN/));
    expect(await reply).toMatch(/^MOVED/);
  });
});
