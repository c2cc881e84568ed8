import { type Durability, getSyncState } from '@undermoon/cluster-meta';
import { RawClient } from '@undermoon/testkit';
import { describe, expect, test } from 'vitest';
import type { ProxyServerOptions } from '../src/index.ts';
import { ManagedShard } from './lease/managed-shard.ts';
import { begin, DEMOTED, LEASE, type Shard, SOLO, startShard } from './permits.ts';
import { awaitRetry, formatReply, freeze, query, useReplicated } from './use-replicated.ts';
import { PRODUCTION_DEFAULTS } from './program-proxy.ts';
import { ONE_CONNECTION, SHORTEST_HOLD } from './fixture.ts';

const replicated = useReplicated({ ...PRODUCTION_DEFAULTS });

const MAYBE_EXECUTED = /may have been executed/;

async function countSoloWrites({ client }: Shard): Promise<number> {
  return Number(/solo_writes:(\d+)/.exec(await query(client, 'INFO undermoon'))?.[1]);
}

test('acknowledges a write only after the replica has it', async () => {
  const shard = await startShard(replicated, 'replicated');
  const thaw = freeze(shard.replica);
  const write = begin(shard.client, 'INCR a');
  await awaitRetry(shard);
  expect(write.replies).toEqual([]);
  thaw();
  expect(await write.done).toBe('1');
  expect(await countSoloWrites(shard)).toBe(0);
});

test('runs a few windows of a pipeline while their replies wait for the replica', async () => {
  // With this limit, a window has 8 commands at first, and at most 128.
  const shard = await startShard(replicated, 'replicated', { maxmemoryClients: 2 ** 26 });
  const script = "EVAL return(redis.call('incr','a')) 1 a";
  await query(shard.client, script);
  const thaw = freeze(shard.replica);
  const count = async () => Number(await query(shard.direct, 'GET a'));
  const writes = begin(shard.client, ...Array.from({ length: 1000 }, () => script));
  await expect.poll(count).toBeGreaterThan(1 + 8);
  await awaitRetry(shard);
  expect(await count()).toBeLessThanOrEqual(1 + 4 * 128);
  expect(writes.replies).toEqual([]);
  thaw();
  await writes.done;
  expect(writes.replies).toEqual(Array.from({ length: 1000 }, (_, i) => `${i + 2}`));
});

test("acknowledges a restricted user's script like any other write", async () => {
  const shard = await startShard(replicated, 'replicated');
  const { client } = shard;
  await query(client, 'ACL SETUSER alice on nopass ~a +@all');
  expect(await query(client, 'AUTH alice any')).toBe('OK');
  expect(await query(client, "EVAL return(redis.call('incr','a')) 1 a")).toBe('1');
  const thaw = freeze(shard.replica);
  expect(await query(client, "EVAL_RO return(redis.call('get','a')) 1 a")).toBe('1');
  const write = begin(client, "EVAL return(redis.call('incr','a')) 1 a");
  await awaitRetry(shard);
  expect(write.replies).toEqual([]);
  thaw();
  expect(await write.done).toBe('2');
});

test("does not wait for the replica to answer another proxy's DBSIZE and RANDOMKEY", async () => {
  const { connect, proxy, replica } = await startShard(replicated, 'replicated');
  const client = await connect(proxy.controlAddress ?? '');
  expect(await query(client, 'AUTH undermoon-peer any')).toBe('OK');
  await query(client, 'FLUSHDB');
  await query(client, 'SET a 1');
  freeze(replica);
  expect([await query(client, 'DBSIZE'), await query(client, 'RANDOMKEY')]).toEqual(['1', 'a']);
});

test('acknowledges writes without the replica only while the master is solo', async () => {
  const shard = await startShard(replicated, 'replicated');
  const { client, direct, setPermit } = shard;
  const thaw = freeze(shard.replica);
  const waiting = begin(client, 'INCR a', 'GET a', 'INCR a');
  await awaitRetry(shard);
  setPermit(SOLO);
  expect(await waiting.done).toBe('2');
  expect(await query(client, 'INCR a')).toBe('3');
  expect(await countSoloWrites(shard)).toBe(3);
  // This write is sent solo, but its reply arrives afterwards.
  const late = begin(client, 'BLPOP list 0');
  await expect.poll(() => query(direct, 'CLIENT LIST')).toContain('cmd=blpop');
  setPermit(LEASE);
  await query(direct, 'RPUSH list a');
  await awaitRetry(shard);
  expect(late.replies).toEqual([]);
  thaw();
  expect(await late.done).toBe('[list a]');
});

test('fails a write that the replica does not acknowledge in time', async () => {
  const { client, replica } = await startShard(replicated, 'replicated', SHORTEST_HOLD);
  const thaw = freeze(replica);
  expect(await query(client, 'SET a 1')).toMatch(MAYBE_EXECUTED);
  // Other keys can still be read.
  expect(await query(client, 'GET first')).toBe('1');
  thaw();
  await expect.poll(() => query(client, 'SET a 2')).toBe('OK');
});

/** Starts a shard that has had no strict write yet, and so no recent receipt. */
async function startStrict(options: ProxyServerOptions): Promise<Shard> {
  const shard = await startShard(replicated, 'replicated', options);
  shard.setDurability('replicated_strict');
  return shard;
}

describe('replicated_strict without a working replica', () => {
  test('serves reads while a write that was sent waits', async () => {
    const shard = await startStrict(ONE_CONNECTION);
    expect(await query(shard.client, 'INCR a')).toBe('1');
    const thaw = freeze(shard.replica);
    const write = begin(shard.client, 'GET a', 'INCR a', 'GET a');
    await awaitRetry(shard);
    expect(await query(await shard.connect(), 'GET first')).toBe('1');
    expect(write.replies).toEqual(['1']);
    thaw();
    await write.done;
    expect(write.replies).toEqual(['1', '2', '2']);
  });

  test('holds writes back until the replica responds, and then runs them in order', async () => {
    const shard = await startStrict({});
    const thaw = freeze(shard.replica);
    const writes: Promise<string>[] = [];
    for (let count = 1; count <= 4; count++) {
      const client = await shard.connect();
      writes.push(query(client, 'INCR a'));
      await expect.poll(() => shard.proxy.stats().backends[0]?.pendingCount).toBe(count);
      // Writes that arrive within 100 ms of each other count as concurrent.
      await client.timeOut(150);
    }
    await awaitRetry(shard);
    expect(await query(shard.client, 'GET a')).toBe('null');
    thaw();
    expect(await Promise.all(writes)).toEqual(['1', '2', '3', '4']);
  });

  test('fails every kind of write without executing it, and serves the reads among them', async () => {
    const { client, direct, replica } = await startStrict(SHORTEST_HOLD);
    const thaw = freeze(replica);
    for (const lines of [
      ['MULTI', 'INCR a', 'EXEC'],
      ['INCR a'],
      ['MULTI', 'INCR a', 'EXEC'],
      ['WATCH a', 'MULTI', 'INCR a', 'EXEC'],
      ["EVAL return(redis.call('incr','a')) 1 a"],
      ['BLPOP a 0'],
    ])
      expect(await begin(client, ...lines).done, lines.join()).toMatch(/^NOREPLICAS /);
    expect(await begin(client, 'INCR a', 'GET first').done).toBe('1');
    expect(await begin(client, 'MULTI', 'GET first', 'EXEC').done).toBe('[1]');
    expect(await query(direct, 'EXISTS a')).toBe('0');
    thaw();
    await expect.poll(() => query(client, 'SET a 2')).toBe('OK');
  });

  test('ends a watch whose EXEC is not sent', async () => {
    const { client, direct, replica } = await startStrict(SHORTEST_HOLD);
    const thaw = freeze(replica);
    expect(await begin(client, 'MULTI', 'INCR a', 'EXEC').done).toMatch(/^NOREPLICAS /);
    expect(await begin(client, 'WATCH a', 'MULTI', 'INCR a', 'EXEC').done).toMatch(/^NOREPLICAS /);
    await query(direct, 'SET a 1');
    expect(await begin(client, 'MULTI', 'GET a', 'EXEC').done).toBe('[1]');
    thaw();
  });
});

test.each(['frozen', 'disconnected'])(
  'ignores other replicas while its own is %s',
  async (fault) => {
    const shard = await startShard(replicated, 'replicated');
    const { client, direct, master, replica, setPermit } = shard;
    expect(await query(client, 'INCR a')).toBe('1');
    // This one even claims the same port.
    const other = await shard.connect(replicated.servers[2]!.address);
    await query(
      other,
      `CONFIG SET replica-announce-ip other replica-announce-port ${replica.port}`,
    );
    await query(other, 'CONFIG SET masteruser default masterauth any');
    await query(other, `REPLICAOF 127.0.0.1 ${master.port}`);
    await query(direct, 'INCR b');
    expect(await query(direct, 'WAIT 2 10000')).toBe('2');
    expect(await query(client, 'INCR a')).toBe('2');
    if (fault === 'frozen') freeze(replica);
    else await replica.kill();
    const write = begin(client, 'INCR a');
    await expect.poll(() => query(other, 'GET a')).toBe('3');
    await awaitRetry(shard);
    expect(write.replies).toEqual([]);
    setPermit(SOLO);
    expect(await write.done).toBe('3');
  },
);

test.each<[string, (shard: Shard) => unknown]>([
  ['is demoted', ({ setPermit }) => setPermit(DEMOTED)],
  ['becomes a replica', ({ direct }) => query(direct, 'REPLICAOF 127.0.0.1 1')],
  ['leaves the routing table', ({ swapRoles, proxy }) => swapRoles(proxy)],
  ['dies', ({ master }) => master.kill()],
])('fails an unreplicated write if the master %s', async (_, fault) => {
  const shard = await startShard(replicated, 'replicated');
  freeze(shard.replica);
  const write = begin(shard.client, 'INCR a');
  await awaitRetry(shard);
  await fault(shard);
  expect(await write.done).toMatch(MAYBE_EXECUTED);
});

test('fails no write when the replica is lost and the master becomes solo', async () => {
  const [master, replica] = replicated.servers;
  const [proxy, replicaProxy] = [await replicated.startProxy(), await replicated.startProxy()];
  const shard = await ManagedShard.start(
    { proxy: proxy.address, server: master!.address },
    { proxy: replicaProxy.address, server: replica!.address },
    { durability: 'replicated' },
  );
  const client = replicated.keep(await RawClient.connect(proxy.address));
  expect(await query(client, 'INCR a')).toBe('1');
  freeze(replica!);
  expect(await query(client, 'INCR a')).toBe('2');
  expect(getSyncState(shard.sync)).toBe('out-of-sync');
});

test('preserves the order of pipelines, transactions, blocking commands and large replies', async () => {
  const { client } = await startShard(replicated, 'replicated');
  const large = 'x'.repeat(3_000_000);
  const commands = [
    ['SET', '{t}large', large],
    ['GET', '{t}large'],
    ['MULTI'],
    ['INCR', '{t}n'],
    ['INCR', '{t}n'],
    ['EXEC'],
    ['RPUSH', '{t}list', 'a', 'b'],
    ['BLPOP', '{t}list', '0'],
    ['EVAL', 'return redis.call("INCR", KEYS[1])', '1', '{t}n'],
    ['GET', '{t}none'],
  ];
  const replies = await Promise.all(commands.map((args) => client.command(...args)));
  expect(replies.map(formatReply)).toEqual([
    'OK',
    large,
    'OK',
    'QUEUED',
    'QUEUED',
    '[1 2]',
    '2',
    '[{t}list a]',
    '3',
    'null',
  ]);
});

test('can be switched on and off while clients are writing', async () => {
  const { client, setDurability } = await startShard(replicated, 'async');
  const modes: readonly Durability[] = ['replicated', 'async', 'replicated_strict', 'async'];
  let count = 0;
  for (const mode of modes) {
    const writes = Array.from({ length: 200 }, () => client.command('INCR', 'n'));
    setDurability(mode);
    writes.push(...Array.from({ length: 200 }, () => client.command('INCR', 'n')));
    for (const reply of await Promise.all(writes)) expect(formatReply(reply)).toBe(String(++count));
  }
});

test('fails a write that was held in a stall if the grace period ends with a promotion', async () => {
  const shard = await startShard(replicated, 'async');
  freeze(shard.replica);
  await query(shard.direct, 'CLIENT PAUSE 60000 WRITE');
  const write = begin(shard.client, 'INCR a');
  await expect.poll(() => query(shard.direct, 'INFO clients')).toContain('blocked_clients:1');
  shard.setPermit({ ...DEMOTED, until: Date.now() - 1 });
  await query(shard.direct, 'CLIENT UNPAUSE');
  await awaitRetry(shard);
  // A stalled thread cannot tell whether the server has copied another master's data in between.
  shard.setPermit(SOLO);
  expect(await write.done).toMatch(MAYBE_EXECUTED);
});
