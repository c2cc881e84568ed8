// Receipts confirm writes. These tests lose, deny and misdirect them, and look for them as a client.
import { DEFAULT_CLUSTER_CONFIG } from '@undermoon/cluster-meta';
import { type Logger, silentLogger } from '@undermoon/runtime';
import { RawClient, type RedisServer, startFaultRelay, startRedis } from '@undermoon/testkit';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { Connector } from '../src/sockets/connector.ts';
import { SHORTEST_HOLD } from './fixture.ts';
import { ManagedShard } from './lease/managed-shard.ts';
import { begin, type Shard, SOLO, startShard } from './permits.ts';
import { buildMetadata, type Pair } from './replicated.ts';
import { awaitRetry, formatReply, freeze, put, query, useReplicated } from './use-replicated.ts';

const replicated = useReplicated({ standaloneAddress: '127.0.0.1:0' });

const POLL = { timeout: 20_000 };
const SLOW = 'writes are slow, because receipts do not arrive';

async function countCalls(server: RawClient, command: string): Promise<number> {
  const stats = await query(server, 'INFO commandstats');
  return Number(new RegExp(`cmdstat_${command}:calls=(\\d+)`).exec(stats)?.[1] ?? 0);
}

/** Returns a logger, and the reasons of its warnings about receipts. */
function watchReasons(): { logger: Logger; reasons: string[] } {
  const reasons: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    warn(fields: object, message?: string) {
      if (message === SLOW && 'reason' in fields) reasons.push(String(fields.reason));
    },
  };
  return { logger, reasons };
}

/** Leads the subscriptions on `replica` to another port, as a wrong DNS record would. */
function misdirect(replica: RedisServer, port: number): void {
  // oxlint-disable-next-line typescript/unbound-method
  const { getRemoteTarget } = Connector.prototype;
  const spy = vi.spyOn(Connector.prototype, 'getRemoteTarget');
  spy.mockImplementation(function redirect(this: Connector, address, timeoutMs) {
    const target = getRemoteTarget.call(this, address, timeoutMs);
    return address === replica.address
      ? { ...target, address: { host: '127.0.0.1', port } }
      : target;
  });
  onTestFinished(() => spy.mockRestore());
}

/** Starts a shard whose proxy has subscribed on the replica, which it does for the first write. */
async function startSubscribed(): Promise<Shard> {
  const shard = await startShard(replicated, 'replicated');
  await writeUntilSubscribed(shard);
  return shard;
}

/** Only a write opens a subscription, and none does during the backoff after a failed attempt. */
async function writeUntilSubscribed(shard: Shard): Promise<void> {
  const onReplica = await shard.connect(shard.replica.address);
  const writeAndList = async (): Promise<string> => {
    await query(shard.client, 'SET first 1');
    return query(onReplica, 'PUBSUB SHARDCHANNELS');
  };
  await expect.poll(writeAndList, POLL).toMatch(/__undermoon_/);
}

/** Checks that a write is acknowledged, but not while the replica is frozen. */
async function expectDurable(shard: Shard, key: string): Promise<void> {
  expect(await query(shard.client, `INCR ${key}`)).toBe('1');
  const thaw = freeze(shard.replica);
  const write = begin(shard.client, `INCR ${key}`);
  // Longer than two ticks and a renewal of the lease.
  await (await shard.connect()).timeOut(700);
  expect(write.replies).toEqual([]);
  thaw();
  expect(await write.done).toBe('2');
}

test('a batch of writes carries its receipt, and needs no other command', async () => {
  const { client, direct } = await startSubscribed();
  await query(client, 'INCR a');
  await query(direct, 'CONFIG RESETSTAT');
  for (let i = 0; i < 20; i++) await query(client, 'INCR a');
  expect(await countCalls(direct, 'spublish')).toBeGreaterThanOrEqual(20);
  expect(await query(direct, 'INFO commandstats')).not.toMatch(/cmdstat_(?:swapdb|wait|publish):/);
  // The last command on the connection of the writes is a receipt.
  expect(await query(direct, 'CLIENT LIST')).not.toContain('cmd=incr');
});

test('no client sees a receipt, or can publish one', async () => {
  const shard = await startSubscribed();
  const onReplica = await shard.connect(shard.replica.address);
  const channel = (await query(onReplica, 'PUBSUB SHARDCHANNELS')).slice(1, -1);
  expect(channel).toMatch(/^__undermoon_/);
  // A subscriber on the server gets all that a proxy of any release could pass on.
  const addresses = [shard.proxy, shard.replicaProxy, shard.master, shard.replica];
  const listeners = await Promise.all(addresses.map(({ address }) => shard.connect(address)));
  for (const listener of listeners) await query(listener, 'PSUBSCRIBE *');
  await query(shard.client, 'INCR a');
  await query(shard.client, 'PUBLISH news 1');
  for (const listener of listeners)
    expect(formatReply(await listener.reply())).toBe('[pmessage * news 1]');
  for (const client of [shard.client, await shard.connect(shard.replicaProxy.address)]) {
    for (const line of ['PUBSUB CHANNELS', 'PUBSUB SHARDCHANNELS'])
      expect(await query(client, line)).toBe('[]');
    for (const command of ['PUBLISH', 'SPUBLISH'])
      expect(await query(client, `${command} ${channel} 00OOOOOOOOOO`)).toMatch(/reserved/);
  }
});

describe('sends another receipt', () => {
  test('if the subscription was lost', async () => {
    const shard = await startSubscribed();
    const onReplica = await shard.connect(shard.replica.address);
    for (let count = 1; count <= 3; count++) {
      await expect.poll(() => query(onReplica, 'CLIENT KILL TYPE pubsub'), POLL).toBe('1');
      expect(await query(shard.client, 'INCR a')).toBe(`${count}`);
      expect(await query(onReplica, 'GET a')).toBe(`${count}`);
    }
  });

  test('if the replica restarts, and gets the write in a full sync', async () => {
    const shard = await startSubscribed();
    await query(shard.client, 'INCR a');
    await shard.replica.kill();
    const write = begin(shard.client, 'INCR a');
    await awaitRetry(shard);
    expect(write.replies).toEqual([]);
    await shard.replica.restart();
    expect(await write.done).toBe('2');
    const onReplica = await shard.connect(shard.replica.address);
    expect(await query(onReplica, 'GET a')).toBe('2');
    await writeUntilSubscribed(shard);
  });

  test('on a new subscription if the old one has gone silent', async () => {
    const replica = replicated.servers[1]!;
    const relay = await startFaultRelay({ target: replica });
    onTestFinished(() => relay.close());
    misdirect(replica, relay.port);
    const shard = await startSubscribed();
    const onReplica = await shard.connect(replica.address);
    await query(onReplica, 'CONFIG RESETSTAT');
    relay.freeze();
    vi.mocked(Connector.prototype).getRemoteTarget.mockRestore();
    // Meanwhile the leases confirm the writes.
    const writeAndCount = async (): Promise<number> => {
      expect(await query(shard.client, 'SET a 1')).toBe('OK');
      return countCalls(onReplica, 'ssubscribe');
    };
    await expect.poll(writeAndCount, POLL).toBe(1);
  });
});

test.each([
  ['the master', 0],
  ['another replica', 2],
])("accepts no receipt if the replica's address leads to %s", async (_, index) => {
  const [master, replica] = replicated.servers;
  misdirect(replica!, replicated.servers[index]!.port);
  const { logger, reasons } = watchReasons();
  const shard = await startShard(replicated, 'replicated', { logger });
  // Only a lease can confirm this. It names the replica's process, which these unmanaged roles do not.
  await query(shard.client, 'SET leased 1');
  const other = await shard.connect(replicated.servers[2]!.address);
  await query(other, 'CONFIG SET masteruser default masterauth any');
  await query(other, `REPLICAOF 127.0.0.1 ${master!.port}`);
  await expect.poll(() => query(other, 'GET first'), POLL).toBe('1');
  await expectDurable(shard, 'a');
  expect(reasons).toContainEqual(expect.stringContaining('another process'));
});

test('without leases, a strict master trusts no replica whose proxy is silent', async () => {
  const [master, replica] = [replicated.servers[0]!, replicated.servers[1]!];
  const [proxy, replicaProxy] = [
    await replicated.startProxy(SHORTEST_HOLD),
    await replicated.startProxy(),
  ];
  const pair: Pair = { master, replica, proxy, replicaProxy, slots: [[0, 16_383]] };
  const clusterConfig = { ...DEFAULT_CLUSTER_CONFIG, durability: 'replicated_strict' } as const;
  const assign = (each: ProxyServer) =>
    each.setMetadata({ ...buildMetadata(each, [pair], 1), clusterConfig });
  await using onReplica = await RawClient.connect(replica.address);
  await query(onReplica, 'CONFIG SET masteruser default masterauth any');
  await query(onReplica, `REPLICAOF 127.0.0.1 ${master.port}`);
  await put(pair, 'first', '1');
  assign(proxy);
  await using client = await RawClient.connect(proxy.address);
  await expect.poll(() => query(client, 'GET first'), POLL).toBe('1');
  expect(await query(client, 'SET a 1')).toMatch(/none of its replicas responds/);
  assign(replicaProxy);
  await expect.poll(() => query(client, 'SET a 1'), POLL).toBe('OK');
});

test.each([
  ['the master denies publishing', 0, '-@pubsub', 1],
  ['the replica denies the channel', 1, 'resetchannels', 1],
  ['the replica denies subscribing', 1, '-@pubsub', 2],
])('confirms writes through the leases if %s (%i, %s)', async (_, index, rule, threads) => {
  const admin = await RawClient.connect(replicated.servers[index]!.address);
  const allow = () => query(admin, 'ACL SETUSER default allchannels +@all');
  onTestFinished(() => allow().then(() => admin.close()));
  await query(admin, `ACL SETUSER default ${rule}`);
  const { logger, reasons } = watchReasons();
  const shard = await startShard(replicated, 'replicated_strict', { logger, threads });
  await expectDurable(shard, 'a');
  await expect.poll(() => reasons).toContainEqual(expect.stringMatching(/^NOPERM/));
  await allow();
  const onReplica = await shard.connect(shard.replica.address);
  const writeAndList = async (): Promise<boolean> => {
    await query(shard.client, 'SET b 1');
    const isSubscribed = (await query(onReplica, 'PUBSUB SHARDCHANNELS')) !== '[]';
    return isSubscribed && (await countCalls(onReplica, 'spublish')) > 0;
  };
  await expect.poll(writeAndList, POLL).toBe(true);
});

test('uses an ordinary channel on servers without shard channels, and hides it', async () => {
  const args = ['SPUBLISH', 'SSUBSCRIBE'].flatMap((name) => ['--rename-command', name, `x${name}`]);
  const servers = await Promise.all([startRedis({ args }), startRedis({ args })]);
  onTestFinished(async () => void (await Promise.all(servers.map((server) => server.stop()))));
  const { logger, reasons } = watchReasons();
  const shard = await startShard({ ...replicated, servers }, 'replicated', { logger });
  const listener = await shard.connect();
  await query(listener, 'PSUBSCRIBE *');
  await expectDurable(shard, 'a');
  await query(shard.client, 'PUBLISH news 1');
  expect(formatReply(await listener.reply())).toBe('[pmessage * news 1]');
  expect(await countCalls(shard.direct, 'publish')).toBeGreaterThan(2);
  expect(reasons).toEqual([]);
});

test('with an AOF, the replica has a new marker before each reply, in any database', async () => {
  const settings = { args: ['--appendonly', 'yes'], requirepass: 'secret' };
  const [master, replica] = await Promise.all([startRedis(settings), startRedis(settings)]);
  onTestFinished(async () => void (await Promise.all([master.stop(), replica.stop()])));
  const { logger, reasons } = watchReasons();
  const proxyOptions = { backendPassword: 'secret', logger };
  const proxy = await replicated.startProxy(proxyOptions);
  const replicaProxy = await replicated.startProxy(proxyOptions);
  await ManagedShard.start(
    { proxy: proxy.address, server: master.address },
    { proxy: replicaProxy.address, server: replica.address },
    { durability: 'replicated_strict' },
  );
  await using client = await RawClient.connect(proxy.standaloneAddress!);
  await using onReplica = await RawClient.connect(replica.address);
  await begin(onReplica, 'AUTH secret', 'SELECT 15').done;
  const readMarker = () => query(onReplica, 'XRANGE undermoon:commit - +');
  const writeAndRead = () => query(client, 'SET first 1').then(readMarker);
  await expect.poll(writeAndRead, POLL).toContain(master.address);
  const markers = new Set<string>();
  for (const database of [0, 1, 2]) {
    await query(client, `SELECT ${database}`);
    for (const count of ['1', '2', '3']) {
      expect(await query(client, 'INCR a')).toBe(count);
      markers.add(await readMarker());
    }
  }
  expect(markers.size).toBe(9);
  expect(await query(onReplica, 'KEYS a')).toBe('[]');
  expect(reasons).toEqual([]);
});

test('fails a write if its master has been a replica for a moment', async () => {
  const shard = await startSubscribed();
  await shard.replica.kill();
  const write = begin(shard.client, 'INCR a');
  await awaitRetry(shard);
  // The proxy promotes it again, and it may have copied other data by then.
  await query(shard.direct, 'REPLICAOF 127.0.0.1 1');
  await shard.replica.restart();
  expect(await write.done).toMatch(/may have been executed/);
});

test('delivers large replies in order while receipts for them come and go', async () => {
  const shard = await startSubscribed();
  const large = 'x'.repeat(1_000_000);
  await shard.client.command('SET', 'large', large);
  const thaw = freeze(shard.replica);
  const lines = Array.from({ length: 24 }, (_, i) => (i % 2 === 0 ? 'INCR a' : 'GET large'));
  const pipeline = begin(shard.client, ...lines);
  await awaitRetry(shard);
  thaw();
  await pipeline.done;
  const expected = lines.map((_, i) => (i % 2 === 0 ? `${i / 2 + 1}` : large));
  expect(pipeline.replies.every((reply, i) => reply === expected[i])).toBe(true);
  shard.setPermit(SOLO);
  expect(await query(shard.client, 'INCR a')).toBe('13');
});
