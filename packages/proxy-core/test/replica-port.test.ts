// Two proxies with one master and one replica each, as in a chunk before any failover. Clients reach the replicas
// through the replica port.
import { createHash } from 'node:crypto';
import { parseNodeAddress, getControlPort } from '@undermoon/cluster-meta';
import { stringKeySlot } from '@undermoon/slots';
import { RawClient, type RedisServer } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import { createCluster } from 'redis';
import { describe, expect, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { createProxyServer } from './program-proxy.ts';
import { buildMetadata, type Pair, connectReadOnly, applyMetadata } from './replicated.ts';
import { query, put, formatReply, useReplicated } from './use-replicated.ts';

// Keys in the lower and upper half of the slots.
const LOW = 'b';
const HIGH = 'a';

const { servers, startProxy, keep } = useReplicated({ replicaAddress: '127.0.0.1:0' });

/** Starts two proxies, each with one master and the replica of the other's master. */
async function startPairs(options: ProxyServerOptions = {}): Promise<[Pair, Pair]> {
  const [m1, m2, r1, r2] = servers as [RedisServer, RedisServer, RedisServer, RedisServer];
  const a = await startProxy(options);
  const b = await startProxy(options);
  const pairs: [Pair, Pair] = [
    { master: m1, replica: r1, proxy: a, replicaProxy: b, slots: [[0, 8191]] },
    { master: m2, replica: r2, proxy: b, replicaProxy: a, slots: [[8192, 16_383]] },
  ];
  applyMetadata(pairs, 1);
  return pairs;
}

async function connect(address: string): Promise<RawClient> {
  return keep(await RawClient.connect(address));
}

async function connectReader(proxy: ProxyServer, key: string): Promise<RawClient> {
  return keep(await connectReadOnly(proxy, key, replicaAt(proxy)));
}

function replicaAt({ replicaAddress }: ProxyServer): string {
  if (replicaAddress === null) throw new TypeError('the proxy has no address as a replica');
  return replicaAddress;
}

async function getCalls({ address }: RedisServer): Promise<number> {
  await using direct = await RawClient.connect(address);
  return Number(/cmdstat_get:calls=(\d+)/.exec(await query(direct, 'INFO commandstats'))?.[1] ?? 0);
}

const sha1 = (text: string): string => createHash('sha1').update(text).digest('hex');
const portAt = (address: string): number => Number(address.slice(address.lastIndexOf(':') + 1));

/** Returns the lines of CLUSTER NODES without the constant fields. */
async function nodesAt(address: string): Promise<string[]> {
  const text = await query(await connect(address), 'CLUSTER NODES');
  return text.trimEnd().split('\n');
}

describe('the replica address', () => {
  test('is listed as a separate node by every proxy, and as myself on its own port', async () => {
    const [{ proxy: a, replicaProxy: b }] = await startPairs();
    const line = (address: string, flags: string, master: string, slots: string): string =>
      `${sha1(address)} ${address}@${getControlPort(portAt(address))} ${flags} ${master} 0 0 1 connected${slots}`;
    const linesFor = (myself: string): string[] => {
      const flags = (address: string, role: string): string =>
        address === myself ? `myself,${role}` : role;
      return [
        line(a.address, flags(a.address, 'master'), '-', ' 0-8191'),
        line(b.address, flags(b.address, 'master'), '-', ' 8192-16383'),
        line(replicaAt(a), flags(replicaAt(a), 'slave'), sha1(b.address), ''),
        line(replicaAt(b), flags(replicaAt(b), 'slave'), sha1(a.address), ''),
      ].toSorted();
    };
    for (const address of [a.address, replicaAt(a), b.address, replicaAt(b)]) {
      expect((await nodesAt(address)).toSorted()).toEqual(linesFor(address));
      const client = await connect(address);
      expect(await query(client, 'CLUSTER MYID')).toBe(sha1(address));
      const master = address === replicaAt(a) ? b.address : a.address;
      const shard = [a.address, b.address].includes(address) ? address : master;
      expect(await query(client, 'CLUSTER MYSHARDID')).toBe(sha1(`shard ${shard}`));
      const replicas = await query(client, `CLUSTER REPLICAS ${sha1(a.address)}`);
      expect(replicas).toBe(`[${linesFor(address).find((text) => text.includes(replicaAt(b)))}]`);
      expect(await query(client, 'CLUSTER INFO')).toContain('cluster_known_nodes:4');
    }
  });

  test('follows its master in CLUSTER SLOTS and CLUSTER SHARDS', async () => {
    const [{ proxy: a, replicaProxy: b }] = await startPairs();
    const client = await connect(a.address);
    const node = (address: string): string => `[127.0.0.1 ${portAt(address)} ${sha1(address)} []]`;
    expect(await query(client, 'CLUSTER SLOTS')).toBe(
      `[[0 8191 ${node(a.address)} ${node(replicaAt(b))}] [8192 16383 ${node(b.address)} ${node(replicaAt(a))}]]`,
    );
    const shards = await query(client, 'CLUSTER SHARDS');
    expect(shards.match(/role (?:master|replica)/g)).toEqual(
      ['master', 'replica', 'master', 'replica'].map((role) => `role ${role}`),
    );
  });

  test('forwards only the reads of a listed replica that has not synced to its master', async () => {
    const pairs = await startPairs();
    const [low, high] = pairs;
    const proxy = low.replicaProxy;
    const client = await connectReader(proxy, LOW);
    await put(low, LOW, 'low');
    const meta = buildMetadata(proxy, pairs, 2);
    const shard = { server: parseNodeAddress(low.replica.address)!, slots: low.slots };
    const replicas = meta.replicas!.with(0, { ...meta.replicas![0]!, shard });
    proxy.setMetadata({
      ...meta,
      nodes: meta.nodes.filter(({ role }) => role === 'master'),
      replicas,
    });

    const calls = await getCalls(low.master);
    const lines = [
      `GET ${LOW}`,
      `SET ${LOW} x`,
      `MGET ${LOW}`,
      `GET ${HIGH}`,
      `GET ${LOW}`,
      'SELECT 1',
      `GET ${LOW}`,
    ];
    expect(await Promise.all(lines.map((line) => query(client, line)))).toEqual([
      'low',
      `MOVED ${stringKeySlot(LOW)} ${low.proxy.address}`,
      '[low]',
      `MOVED ${stringKeySlot(HIGH)} ${high.proxy.address}`,
      'low',
      expect.stringContaining('cluster mode'),
      'low',
    ]);
    const script = ['EVAL_RO', "return redis.call('STRLEN', KEYS[1])", '1', LOW];
    expect(formatReply(await client.command(...script))).toBe('3');
    expect(await query(await connect(replicaAt(proxy)), `GET ${LOW}`)).toMatch(/^MOVED/);

    applyMetadata(pairs, 3);
    await expect.poll(() => query(client, `GET ${LOW}`)).toBe('low');
    expect(await getCalls(low.master)).toBe(calls + 3);
  });

  test('serves READONLY clients from the replica and redirects other keys', async () => {
    const [low, high] = await startPairs();
    const client = await connectReader(low.replicaProxy, LOW);
    await put(low, LOW, 'low');
    const moved = `MOVED ${stringKeySlot(LOW)} ${low.proxy.address}`;
    expect(await query(client, `GET ${LOW}`)).toBe('low');
    expect(await query(client, `SET ${LOW} x`)).toBe(moved);
    expect(await query(client, `SET ${HIGH} x`)).toBe(
      `MOVED ${stringKeySlot(HIGH)} ${high.proxy.address}`,
    );
    expect(await query(await connect(replicaAt(high.replicaProxy)), `GET ${HIGH}`)).toBe(
      `MOVED ${stringKeySlot(HIGH)} ${high.proxy.address}`,
    );
    expect(await query(client, 'CLIENT INFO')).toContain(`laddr=${replicaAt(low.replicaProxy)} `);
    expect(await query(client, 'ROLE')).toContain(`slave 127.0.0.1 ${portAt(low.proxy.address)} `);
    expect(await query(client, 'INFO replication')).toContain('role:slave');
    const master = await connect(low.proxy.address);
    expect(await query(master, 'ROLE')).toContain('master');
    const replica = `ip=127.0.0.1,port=${portAt(low.replicaProxy.address)},state=online`;
    await expect
      .poll(() => query(master, 'INFO replication'))
      .toMatch(new RegExp(`connected_slaves:1\r\nslave0:${replica},offset=\\d+,lag=0\r\n`));
  });

  test('exposes only the keys of the replica', async () => {
    const [low, high] = await startPairs();
    const client = await connectReader(low.replicaProxy, LOW);
    await put(low, LOW, 'low');
    await put(low, `x{${LOW}}`, 'low');
    await put(high, HIGH, 'high');
    const direct = await connect(low.replica.address);
    const master = await connect(high.proxy.address);
    for (const mode of ['READONLY', 'READWRITE']) {
      expect(await query(client, mode)).toBe('OK');
      for (const line of [
        'DBSIZE',
        'SCAN 0 COUNT 100',
        'KEYS *',
        'RANDOMKEY',
        'FLUSHALL',
        'WAIT 0 0',
      ]) {
        const reply = await query(client, line);
        if (line !== 'RANDOMKEY') expect([line, reply]).toEqual([line, await query(direct, line)]);
        else expect([LOW, `x{${LOW}}`]).toContain(reply);
      }
      expect(await query(client, 'FLUSHDB')).toBe(
        "READONLY You can't write against a read only replica.",
      );
      expect(formatReply(await client.command('SCRIPT', 'LOAD', 'return 1'))).toBe(
        sha1('return 1'),
      );
      expect(await query(client, `EVALSHA ${sha1('return 1')} 0`)).toBe('1');
      expect(await query(client, 'INFO keyspace')).toContain('keys=2,');
      expect((await query(client, 'CLIENT LIST')).match(/ laddr=\S+/g)).toEqual([
        ` laddr=${replicaAt(low.replicaProxy)}`,
      ]);
    }
    expect(await query(master, 'DBSIZE')).toBe('1');
    expect(await query(client, 'FUNCTION LIST')).toBe('[]');
  });

  test("subscribes to its master's shard channels and counts only its own subscribers", async () => {
    const [low] = await startPairs();
    const client = await connectReader(low.replicaProxy, LOW);
    const other = await connect(low.replicaProxy.address);
    const master = await connect(low.proxy.address);
    expect(await query(client, `SSUBSCRIBE ${LOW}`)).toBe(`[ssubscribe ${LOW} 1]`);
    expect(await query(other, 'SUBSCRIBE news')).toBe('[subscribe news 1]');
    const second = await connect(replicaAt(low.replicaProxy));
    expect(await query(second, 'PUBSUB SHARDCHANNELS')).toBe(`[${LOW}]`);
    expect(await query(second, 'PUBSUB CHANNELS')).toBe('[]');
    expect(await query(second, 'PUBSUB NUMSUB news')).toBe('[news 0]');
    await master.command('SPUBLISH', LOW, 'hello');
    expect((await client.replies(1)).map(formatReply)).toEqual([`[smessage ${LOW} hello]`]);
  });

  test('stays a replica while its proxy has no masters, or no replicas', async () => {
    const [low, high] = await startPairs();
    // Both masters are on the second proxy.
    const flipped = {
      ...low,
      master: low.replica,
      replica: low.master,
      proxy: low.replicaProxy,
      replicaProxy: low.proxy,
    };
    applyMetadata([flipped, high], 2);
    const { proxy: a, replicaProxy: b } = low;
    for (const proxy of [a, b]) {
      const client = await connect(replicaAt(proxy));
      expect(await query(client, 'ROLE')).toContain(`slave 127.0.0.1 ${portAt(b.address)} `);
      expect(await query(client, 'HELLO')).toContain('role replica');
      // An address that is not listed identifies as its proxy.
      const self = proxy === a ? replicaAt(a) : b.address;
      expect(await query(client, 'CLUSTER MYID')).toBe(sha1(self));
      const lines = await nodesAt(replicaAt(proxy));
      expect(lines.filter((text) => text.includes('slave'))).toEqual([
        expect.stringContaining(replicaAt(a)),
      ]);
      expect(lines.find((text) => text.includes('myself'))).toContain(self);
    }
  });

  test('is listed under its announced address', async () => {
    const announceReplicaAddress = parseNodeAddress('127.0.0.1:1')!;
    const proxy = await startProxy({ announceReplicaAddress });
    const other = await startProxy();
    const [m1, m2, r1, r2] = servers as [RedisServer, RedisServer, RedisServer, RedisServer];
    const pairs: Pair[] = [
      { master: m1, replica: r1, proxy, replicaProxy: other, slots: [[0, 8191]] },
      { master: m2, replica: r2, proxy: other, replicaProxy: proxy, slots: [[8192, 16_383]] },
    ];
    const meta = buildMetadata(proxy, pairs, 1);
    const replicas = (meta.replicas ?? []).map((listed) =>
      listed.address === replicaAt(proxy) ? { ...listed, address: announceReplicaAddress } : listed,
    );
    proxy.setMetadata({ ...meta, replicas });
    const client = await connect(replicaAt(proxy));
    expect(await query(client, 'CLUSTER MYID')).toBe(sha1(announceReplicaAddress));
    expect(await query(client, 'CONFIG GET announce_replica_address')).toBe(
      `[announce_replica_address ${announceReplicaAddress}]`,
    );
  });

  test('cannot be announced without a replica port', () => {
    expect(() => createProxyServer({ announceReplicaAddress: '127.0.0.1:1' })).toThrow(
      'announceReplicaAddress: requires replicaAddress',
    );
  });

  test('is served by several event loops', async () => {
    const [low] = await startPairs({ threads: 2 });
    await put(low, LOW, 'low');
    for (let i = 0; i < 4; i++) {
      const client = await connectReader(low.replicaProxy, LOW);
      expect(await query(client, `GET ${LOW}`)).toBe('low');
      expect(await query(client, `DEL ${LOW}`)).toMatch(/^MOVED/);
      expect(await query(client, 'CLUSTER MYID')).toBe(sha1(replicaAt(low.replicaProxy)));
      expect(await query(client, 'CLIENT INFO')).toContain(`laddr=${replicaAt(low.replicaProxy)} `);
    }
  });
});

describe('clients that read from replicas', () => {
  test('lets ioredis read from both replicas and continue through a failover', async () => {
    const [low, high] = await startPairs();
    await connectReader(low.replicaProxy, LOW);
    await connectReader(high.replicaProxy, HIGH);
    await put(low, LOW, 'low');
    await put(high, HIGH, 'high');
    const cluster = new Cluster([{ host: '127.0.0.1', port: portAt(low.proxy.address) }], {
      scaleReads: 'slave',
      slotsRefreshTimeout: 5000,
      clusterRetryStrategy: () => 50,
    });
    const before = await Promise.all(servers.map(getCalls));
    for (let i = 0; i < 20; i++) {
      expect([await cluster.get(LOW), await cluster.get(HIGH)]).toEqual(['low', 'high']);
    }
    const after = await Promise.all(servers.map(getCalls));
    // The masters, then the replicas.
    expect(after.map((count, i) => count - before[i]!)).toEqual([0, 0, 20, 20]);
    low.proxy.destroy();
    await Promise.all([low.master.kill('SIGKILL'), high.replica.kill('SIGKILL')]);
    const moved = { ...low, master: low.replica, proxy: low.replicaProxy };
    const alone = [moved, high].map((pair) => ({ ...pair, replicaProxy: low.proxy }));
    low.replicaProxy.setMetadata({ ...buildMetadata(low.replicaProxy, alone, 2), replicas: [] });
    await expect.poll(() => cluster.set(LOW, 'new')).toBe('OK');
    for (let i = 0; i < 20; i++) {
      expect([await cluster.get(LOW), await cluster.get(HIGH)]).toEqual(['new', 'high']);
    }
    cluster.disconnect();
  });

  test.each([2, 3] as const)('lets node-redis read from both replicas in RESP%i', async (RESP) => {
    const [low, high] = await startPairs();
    await connectReader(low.replicaProxy, LOW);
    await connectReader(high.replicaProxy, HIGH);
    await put(low, LOW, 'low');
    await put(high, HIGH, 'high');
    const cluster = createCluster({
      rootNodes: [{ socket: { host: '127.0.0.1', port: portAt(low.proxy.address) } }],
      useReplicas: true,
      RESP,
    });
    cluster.on('error', () => undefined);
    await cluster.connect();
    expect(cluster.replicas.length).toBe(2);
    const before = await Promise.all(servers.map(getCalls));
    for (let i = 0; i < 20; i++) {
      expect([await cluster.get(LOW), await cluster.get(HIGH)]).toEqual(['low', 'high']);
    }
    const after = await Promise.all(servers.map(getCalls));
    const [m1 = 0, m2 = 0, r1 = 0, r2 = 0] = after.map((count, i) => count - before[i]!);
    expect([m1 + r1, m2 + r2]).toEqual([20, 20]);
    // node-redis rotates over all nodes of a slot, including the master.
    expect(Math.min(r1, r2)).toBeGreaterThan(5);
    expect(await cluster.set(LOW, 'new')).toBe('OK');
    await cluster.close();
  });
});
