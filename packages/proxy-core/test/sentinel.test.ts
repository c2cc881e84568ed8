// Proxies as Sentinels, in one process. The cluster's name is "test".
import { once } from 'node:events';
import { connect as connectSocket, createServer, type Socket } from 'node:net';
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import { getDatabaseSlot } from '@undermoon/slots/internal';
import { listenAsProxy, RawClient, startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { createSentinel } from 'redis';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { createProxyServer } from './program-proxy.ts';
import { replyToString, replyToStrings } from './standalone-fixture.ts';
import { useProxy, useRedis } from './upstream/helpers.ts';
import { query } from './use-replicated.ts';

const SOON = { timeout: 20_000, interval: 10 };
const ANY = '127.0.0.1:0';
const ADDRESSES = {
  address: ANY,
  standaloneAddress: ANY,
  sentinelAddress: ANY,
  readerAddress: ANY,
};
const CLOSED = /closed|ended|destroyed|after end|ECONNRESET|EPIPE/;
const THIRDS = ['0-5460', '5461-10922', '10923-16383'];

const addressOf = (proxy: ProxyServer): string => proxy.standaloneAddress ?? '';
const spaced = (proxy: ProxyServer): string => addressOf(proxy).replace(':', ' ');
const sentinelOf = (proxy: ProxyServer): string => proxy.sentinelAddress ?? '';
const toNode = (address: string) => ({ host: '127.0.0.1', port: Number(address.split(':')[1]) });

async function startCluster(options: ProxyServerOptions = {}) {
  const nodes = await Promise.all(
    THIRDS.map(async () => {
      const redis = await startRedis();
      const proxy = await createProxyServer({
        ...RELAXED_TIMEOUTS,
        ...ADDRESSES,
        ...options,
      }).listen();
      onTestFinished(async () => {
        proxy.destroy();
        await redis.stop();
      });
      return { redis, proxy };
    }),
  );
  const proxies = nodes.map(({ proxy }) => proxy);
  let epoch = 0;
  /** Gives each range to a proxy, and sends that to the `recipients`. */
  const assign = async (owners: readonly ProxyServer[], recipients = proxies): Promise<void> => {
    epoch++;
    for (const { proxy, redis } of nodes.filter((node) => recipients.includes(node.proxy))) {
      const ranges = owners.map((owner, i) => [owner.address, THIRDS[i]!] as const);
      const local = ranges.filter(([owner]) => owner === proxy.address);
      const peers = ranges.filter(([owner]) => owner !== proxy.address);
      await setCluster(
        proxy,
        local.map(([, range]) => [redis.address, range]),
        { peers, epoch },
      );
    }
  };
  await assign(proxies);
  /** Splits the proxies into the one that a name resolves to, and the others. */
  const split = async (name = 'test') => {
    const all = () => Promise.all(proxies.map((proxy) => lookUp(proxy, name)));
    await expect
      .poll(async () => [...new Set(await all())].join(' '), SOON)
      .toMatch(/^[\d.]+:\d+$/);
    const address = await lookUp(proxies[0]!, name);
    const used = proxies.find((proxy) => addressOf(proxy) === address)!;
    const [second, third] = proxies.filter((proxy) => proxy !== used);
    return { used, second: second!, third: third! };
  };
  return { nodes, proxies, assign, split };
}

async function connect(address: string): Promise<RawClient> {
  const client = await RawClient.connect(address);
  onTestFinished(() => client.close());
  return client;
}

async function lookUp(proxy: ProxyServer, name = 'test'): Promise<string> {
  await using client = await RawClient.connect(sentinelOf(proxy));
  const reply = await client.command('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name);
  return reply.type === 'array' ? replyToStrings(reply).join(':') : replyToString(reply);
}

/** Subscribes, and returns the growing list of "channel message" texts. */
async function listen(
  proxy: ProxyServer,
  subscribe: (client: Redis) => Promise<unknown>,
  address = sentinelOf(proxy),
) {
  const client = new Redis({
    ...toNode(address),
    retryStrategy: null,
    enableReadyCheck: false,
    disableClientInfo: true,
  });
  onTestFinished(() => client.disconnect());
  const messages: string[] = [];
  client.on('error', () => undefined);
  client.on('message', (channel, message) => messages.push(`${channel} ${message}`));
  client.on('pmessage', (_, channel, message) => messages.push(`${channel} ${message}`));
  await subscribe(client);
  return messages;
}

const toSwitches = (client: Redis) => client.subscribe('+switch-master');

test('a proxy in front of the Sentinel ports keeps transactions across shards, and databases', async () => {
  const { proxies, split } = await startCluster();
  await split();
  const sentinel = proxies.map((proxy) => `redis://${sentinelOf(proxy)}`);
  const front = await useProxy({ upstream: { sentinel, name: 'test' } });
  const client = await connect(front.address);
  const lines = 'MULTI, INCR a, INCRBY b 2, EXEC, SELECT 1, INCRBY a 5, SELECT 0, MGET a b';
  const replies = await Promise.all(lines.split(', ').map((line) => query(client, line)));
  expect(replies).toEqual(['OK', 'QUEUED', 'QUEUED', '[1 2]', 'OK', '5', 'OK', '[1 2]']);
});

test('names the standalone, Sentinel and reader ports', async () => {
  const { proxies, split } = await startCluster();
  const { used, second, third } = await split();
  const client = await connect(sentinelOf(used));
  const text = async (...args: string[]) =>
    replyToString(await client.command('SENTINEL', ...args));
  const master = replyToStrings(await client.command('SENTINEL', 'PRIMARY', 'test'));
  expect(master.slice(0, 6).join(' ')).toBe(
    `name test ip 127.0.0.1 port ${toNode(addressOf(used)).port}`,
  );
  expect(master.join(' ')).toContain('flags master ');
  expect(master.join(' ')).toContain('num-other-sentinels 2 ');
  expect(await client.command('SENTINEL', 'MASTERS')).toHaveProperty('items.length', 17);
  const list = async (subcommand: string) => {
    const items = getReplyItems(await client.command('SENTINEL', subcommand, 'test')) ?? [];
    return new Set(items.map(replyToStrings).map((fields) => `${fields[3]}:${fields[5]}`));
  };
  expect(await list('SENTINELS')).toEqual(new Set([second, third].map(sentinelOf)));
  expect(await list('REPLICAS')).toEqual(new Set(proxies.map((each) => each.readerAddress)));
  expect(await text('CKQUORUM', 'test')).toMatch(/^OK 3 usable Sentinels/);
  expect(await text('MYID')).toMatch(/^[\da-f]{40}$/);
  expect(await text('HELP')).toContain('array');
  expect(await text('MASTER', 'test-db16')).toBe('ERR No such master with that name');
  expect(await text('MASTER')).toContain("wrong number of arguments for 'sentinel|master'");
  expect(await text('FAILOVER', 'test')).toContain('Try SENTINEL HELP');
  const owner =
    proxies[THIRDS.findIndex((range) => getDatabaseSlot(1) <= Number(range.split('-')[1]))];
  expect((await split('test-db1')).used).toBe(owner);
});

/** Fields whose values differ between any two Sentinels. Only their format is compared. */
const VARIABLE =
  /^(?:id|version|name|runid|(?:master-)?port|last-.*|link-.*|.*-(?:time|epoch|refresh|offset))$/;

function normalize(reply: RespValue, previous?: RespValue): unknown {
  if (reply.type === 'map')
    return { map: reply.entries.map(([key, value]) => [normalize(key), normalize(value, key)]) };
  if ('items' in reply)
    return { [reply.type]: reply.items.map((item, i, all) => normalize(item, all[i - 1])) };
  const text =
    reply.type === 'integer' ? `${reply.value}` : (getReplyText(reply) ?? JSON.stringify(reply));
  const isVariable = previous && VARIABLE.test(getReplyText(previous) ?? '');
  return `${reply.type} ${isVariable ? text.replaceAll(/[\da-f]{40}/g, 'ID').replaceAll(/\d+/g, 'N') : text}`;
}

const run = (client: RawClient, line: string) => client.command(...line.split(' '));

test('replies like Redis Sentinel, field by field, in both protocols', async ({ skip }) => {
  const data = await useRedis();
  const engine = replyToString(await run(await connect(data.address), 'INFO server'));
  skip(/valkey_version|redis_version:6/.test(engine), 'the reference is Redis 7 or later');
  const { nodes, proxies } = await startCluster({
    password: 'data',
    announceReaderAddress: '127.0.0.1:1',
  });
  const { proxy, redis } = nodes[0]!;
  proxies[2]!.destroy();
  const replica = await useRedis({ replicaOf: data });
  const onReplica = await connect(replica.address);
  await expect
    .poll(async () => replyToString(await run(onReplica, 'INFO')), SOON)
    .toContain('link_status:up');
  const monitor = [
    `sentinel monitor test 127.0.0.1 ${data.port} 1`,
    'sentinel down-after-milliseconds test 2000',
  ];
  const other = await useRedis({ sentinel: [] });
  const sentinel = await useRedis({
    sentinel: [
      ...monitor,
      `sentinel known-sentinel test 127.0.0.1 ${other.port} ${'a'.repeat(40)}`,
    ],
  });
  const [ours, real] = [await connect(sentinelOf(proxy)), await connect(sentinel.address)];
  const lines =
    `SENTINEL REPLICAS test, SENTINEL SLAVES test, SENTINEL SENTINELS test, SENTINEL MASTER test,
    SENTINEL CKQUORUM test, SENTINEL GET-MASTER-ADDR-BY-NAME x, SENTINEL MASTER x, SENTINEL REPLICAS x,
    SENTINEL SENTINELS x, SENTINEL CKQUORUM x, SENTINEL, SENTINEL MASTER, SENTINEL x, PING, PING a, PING a b,
    AUTH a, AUTH default a, AUTH a b, HELLO 4, CLIENT GETNAME, CLIENT SETNAME a, CLIENT GETNAME, CLIENT TRACKING ON OPTIN,
    CLIENT NO-EVICT ON, INFO replication, get k, SET k v, SELECT 0, ECHO a, CONFIG GET a, CLUSTER NODES, UMCTL INFO,
    PUBLISH +switch-master a, SUBSCRIBE a, PSUBSCRIBE b, PING, CLIENT GETNAME, UNSUBSCRIBE, UNSUBSCRIBE, PUNSUBSCRIBE b`.split(
      /,\s+/,
    );
  for (const line of ['HELLO 2', ...lines, 'HELLO 3', ...lines]) {
    const compare = async () => {
      const expected = normalize(await run(real, line));
      expect([line, normalize(await run(ours, line))]).toEqual([line, expected]);
    };
    // Both need a moment to reach the instances that they monitor.
    await (line.endsWith(' test') ? vi.waitFor(compare, SOON) : compare());
  }
  const read = async (client: RawClient) => {
    const [role, names] = getReplyItems(await run(client, 'ROLE')) ?? [];
    const text = getReplyText(await run(client, 'INFO')) ?? '';
    const info = text.replaceAll(
      /^master[1-9].*\r\n|(?<=run_id:|_version:|_masters:|_port:|in_seconds:|0\.1:)[\w.]+/gm,
      '',
    );
    return {
      role: [role, getReplyItems(names)?.[0]],
      info: info.split('\r\n'),
    };
  };
  const [actual, expected] = [await read(ours), await read(real)];
  expect(actual.role).toEqual(expected.role);
  expect(actual.info).toContain('redis_mode:sentinel');
  expect(actual.info.filter((line) => !expected.info.includes(line))).toEqual([]);
  const rejection = await run(await connect(redis.address), 'SENTINEL MASTERS');
  for (const address of [proxy.address, addressOf(proxy), proxy.readerAddress!]) {
    const client = await connect(address);
    await run(client, 'AUTH data');
    expect(await run(client, 'SENTINEL MASTERS')).toEqual(rejection);
  }
});

async function startAlone(options: ProxyServerOptions): Promise<ProxyServer> {
  const proxy = await createProxyServer({ ...ADDRESSES, ...options }).listen();
  onTestFinished(() => proxy.destroy());
  return proxy;
}

test('has its own password, which opens no data', async () => {
  const proxy = await startAlone({ password: 'data', sentinelPassword: 'own' });
  const client = await connect(sentinelOf(proxy));
  const text = async (line: string) => replyToString(await run(client, line));
  for (const line of ['PING', 'HELLO 3', 'INFO', 'SENTINEL MASTERS', 'SUBSCRIBE a'])
    expect(await text(line)).toMatch(/^NOAUTH/);
  expect((await run(client, 'HELLO 3 AUTH default own')).type).toBe('map');
  expect(await text('PING')).toBe('PONG');
  for (let i = 0; i < 5; i++) expect(await text('AUTH data')).toMatch(/^WRONGPASS/);
  await expect(text('AUTH own')).rejects.toThrow(CLOSED);
  expect(replyToString(await run(await connect(addressOf(proxy)), 'AUTH own'))).toMatch(
    /^WRONGPASS/,
  );
});

test('limits its connections, subscriptions and input, and takes no place of a data client', async () => {
  const proxy = await startAlone({ clientsMax: 1 });
  const oldest = await connect(sentinelOf(proxy));
  await oldest.send('PING\r\n'.repeat(2000));
  expect(new Set((await oldest.replies(2000)).map(replyToString))).toEqual(new Set(['PONG']));
  const client = await connect(sentinelOf(proxy));
  for (let i = 0; i < 64; i++) await run(client, `SUBSCRIBE ${i}`);
  expect(replyToString(await run(client, 'PSUBSCRIBE *'))).toContain('allows 64 subscriptions');
  await expect(run(oldest, 'PING')).rejects.toThrow(CLOSED);
  expect(replyToString(await run(await connect(addressOf(proxy)), 'ECHO a'))).toBe('a');
  await client.send('a'.repeat(5000));
  expect(replyToString(await client.reply())).toContain('too large');
});

test('calls no name unknown before it has metadata', async () => {
  await expect(lookUp(await startAlone({}))).rejects.toThrow(CLOSED);
  const proxy = await startAlone({ metadataWaitMs: 60_000 });
  const lookup = lookUp(proxy);
  const redis = await useRedis();
  await setCluster(proxy, [[redis.address, '0-16383']]);
  expect(await lookup).toBe(addressOf(proxy));
});

test('announces a failed proxy without any Redis server, and keeps an address for every name', async () => {
  const { nodes, split } = await startCluster();
  const { used, second, third } = await split();
  const application = await listen(second, toSwitches, addressOf(second));
  const early = await listen(second, toSwitches);
  await (await connect(addressOf(third))).command('PUBLISH', '+switch-master', 'forged');
  await expect.poll(() => application, SOON).toHaveLength(1);
  await Promise.all(nodes.map(({ redis }) => redis.stop()));
  const late = await listen(third, (client) => client.psubscribe('*'));
  used.destroy();
  await expect.poll(() => [...early, ...late], SOON).toHaveLength(4);
  const next = (await lookUp(second)).replace(':', ' ');
  expect([spaced(second), spaced(third)]).toContain(next);
  expect(early).toEqual([`+switch-master test ${spaced(used)} ${next}`]);
  expect(late[0]).toBe(early[0]);
  expect(late[2]).toContain(`+sdown slave ${used.readerAddress} `);
  expect(application).toEqual(['+switch-master forged']);
  for (let i = 0; i < 16; i++)
    expect([second, third].map(addressOf)).toContain(await lookUp(second, `test-db${i}`));
  third.destroy();
  const client = await connect(sentinelOf(second));
  await expect
    .poll(async () => replyToString(await run(client, 'SENTINEL CKQUORUM test')), SOON)
    .toMatch(/^NOQUORUM .* most of the cluster/);
  expect([used, third].map(addressOf)).toContain(await lookUp(second));
  expect(replyToStrings(await run(client, 'SENTINEL MASTER test'))).toContain('s_down,master');
  expect(await run(client, 'SENTINEL MASTERS')).toHaveProperty('items.length', 17);
});

test('ioredis and node-redis leave a drained proxy, and the answer stays when it returns', async () => {
  const { proxies, assign, split } = await startCluster();
  const { used, second } = await split();
  const client = new Redis({
    name: 'test',
    sentinels: [toNode(sentinelOf(second))],
    failoverDetector: true,
  });
  onTestFinished(() => client.disconnect());
  await once(client, 'failoverSubscribed');
  const other = await createSentinel({
    name: 'test',
    sentinelRootNodes: [toNode(sentinelOf(used))],
  }).connect();
  onTestFinished(() => other.destroy());
  const events = await listen(second, toSwitches);
  const lettuce = await listen(used, (each) => each.psubscribe('*'));
  expect(client.stream.remotePort).toBe(toNode(addressOf(used)).port);
  await assign(proxies.map((proxy) => (proxy === used ? second : proxy)));
  const { used: next } = await split();
  expect(next).not.toBe(used);
  await expect.poll(() => client.stream.remotePort, SOON).toBe(toNode(addressOf(next)).port);
  await expect.poll(() => other.getMasterNode()?.port, SOON).toBe(toNode(addressOf(next)).port);
  await expect
    .poll(() => lettuce, SOON)
    .toContain(`+switch-master test ${spaced(used)} ${spaced(next)}`);
  expect(await client.set('k', 'v')).toBe('OK');
  await assign(proxies);
  expect((await split()).used).toBe(next);
  await listen(second, toSwitches);
  expect(events).toEqual([`+switch-master test ${spaced(used)} ${spaced(next)}`]);
});

test('a proxy that has missed its own failover learns the answer from the others', async () => {
  const { proxies, assign, split } = await startCluster();
  const { used, second, third } = await split();
  await assign(
    proxies.map((proxy) => (proxy === used ? second : proxy)),
    [second, third],
  );
  const next = await lookUp(second);
  await assign(proxies);
  expect(addressOf((await split()).used)).toBe(next);
});

test('a database name follows its slot, also on a proxy that was never asked for it', async () => {
  const { proxies, assign } = await startCluster();
  const index = THIRDS.findIndex((range) => getDatabaseSlot(1) <= Number(range.split('-')[1]));
  const [owner, heir] = [proxies[index]!, proxies[(index + 1) % 3]!];
  await expect.poll(() => lookUp(owner, 'test-db1'), SOON).toBe(addressOf(owner));
  const events = [await listen(heir, toSwitches), await listen(heir, toSwitches)];
  await assign(proxies.with(index, heir).with((index + 1) % 3, owner));
  const expected = [`+switch-master test-db1 ${spaced(owner)} ${spaced(heir)}`];
  await expect.poll(() => events, SOON).toEqual([expected, expected]);
});

test('a proxy that shuts down announces that while it still serves', async () => {
  const { split } = await startCluster();
  const { used, second } = await split();
  const events = [await listen(used, toSwitches), await listen(second, toSwitches)];
  await used.close();
  await expect.poll(() => events[1], SOON).toHaveLength(1);
  expect(events[0]).toEqual(events[1]);
});

test('names a slow proxy, but not one that no longer responds', async () => {
  const { nodes } = await startCluster();
  const { proxy, redis } = nodes[0]!;
  const hung = nodes[1]!.proxy;
  const sockets: Socket[] = [];
  const relay = createServer((socket) => {
    const target = connectSocket(Number(hung.controlAddress?.split(':')[1]), '127.0.0.1');
    sockets.push(socket, target);
    for (const each of [socket, target]) each.on('error', () => undefined);
    setTimeout(() => socket.pipe(target).pipe(socket), 700);
  });
  const address = await listenAsProxy(relay);
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    relay.close();
  });
  const slot = getDatabaseSlot(1);
  await setCluster(proxy, [[redis.address, '0-0']], {
    epoch: 2,
    peers: [[address, `${slot}-${slot}`]],
  });
  expect(await lookUp(proxy, 'test-db1')).toBe(addressOf(hung));
  for (const socket of sockets) socket.unpipe();
  relay.removeAllListeners('connection').on('connection', (socket) => sockets.push(socket));
  const stalledAt = performance.now();
  await expect.poll(() => lookUp(proxy, 'test-db1'), SOON).toBe(addressOf(proxy));
  expect(performance.now() - stalledAt).toBeGreaterThan(3000);
  const client = await connect(sentinelOf(proxy));
  await expect
    .poll(() => client.command('SENTINEL', 'SENTINELS', 'test'), SOON)
    .toHaveProperty('items', []);
  expect(await lookUp(proxy)).toBe(addressOf(proxy));
});
