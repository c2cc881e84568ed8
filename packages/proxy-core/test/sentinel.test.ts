// Proxies as Sentinels, in one process. The cluster's name is "test".
import { once } from 'node:events';
import { connect as connectSocket, createServer, type Socket } from 'node:net';
import { hashPassword } from '@undermoon/acl/internal';
import { getDatabaseSlot } from '@undermoon/slots';
import { listenAsProxy, RawClient, startRedis } from '@undermoon/testkit';
import { Redis } from 'ioredis';
import { createSentinel } from 'redis';
import { expect, onTestFinished, test } from 'vitest';
import type { ProxyServer, ProxyServerOptions } from '../src/index.ts';
import { RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { createProxyServer } from './program-proxy.ts';
import { replyToString, replyToStrings } from './standalone-fixture.ts';

const SOON = { timeout: 20_000, interval: 10 };
const THIRDS = ['0-5460', '5461-10922', '10923-16383'];

const addressOf = (proxy: ProxyServer): string => proxy.standaloneAddress ?? '';
const spaced = (proxy: ProxyServer): string => addressOf(proxy).replace(':', ' ');
const toNode = (proxy: ProxyServer) => ({
  host: '127.0.0.1',
  port: Number(addressOf(proxy).split(':')[1]),
});

async function startCluster(options: ProxyServerOptions = {}) {
  const addresses = { address: '127.0.0.1:0', standaloneAddress: '127.0.0.1:0' };
  const nodes = await Promise.all(
    THIRDS.map(async () => {
      const redis = await startRedis();
      const proxy = await createProxyServer({
        ...RELAXED_TIMEOUTS,
        ...addresses,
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
  await using client = await RawClient.connect(addressOf(proxy));
  const reply = await client.command('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', name);
  return reply.type === 'array' ? replyToStrings(reply).join(':') : replyToString(reply);
}

/** Subscribes, and returns the growing list of "channel message" texts. */
async function listen(
  proxy: ProxyServer,
  subscribe: (client: Redis) => Promise<unknown>,
  lib = 'ioredis',
) {
  const client = new Redis({
    ...toNode(proxy),
    retryStrategy: null,
    enableReadyCheck: false,
    disableClientInfo: true,
  });
  onTestFinished(() => client.disconnect());
  const messages: string[] = [];
  client.on('error', () => undefined);
  client.on('message', (channel, message) => messages.push(`${channel} ${message}`));
  client.on('pmessage', (_, channel, message) => messages.push(`${channel} ${message}`));
  await client.call('CLIENT', 'SETINFO', 'LIB-NAME', lib);
  await subscribe(client);
  // The subscriber's address has been recorded once a later lookup has its reply.
  await lookUp(proxy);
  return messages;
}

const toSwitches = (client: Redis) => client.subscribe('+switch-master');

test('replies as a Sentinel in both protocols, on the standalone port only', async () => {
  const { proxies, split } = await startCluster();
  const { used, second, third } = await split();
  const client = await connect(addressOf(used));
  const text = async (...args: string[]) =>
    replyToString(await client.command('SENTINEL', ...args));
  const master = replyToStrings(await client.command('SENTINEL', 'PRIMARY', 'test'));
  expect(master.slice(0, 6).join(' ')).toBe(`name test ip 127.0.0.1 port ${toNode(used).port}`);
  expect(master.join(' ')).toContain('flags master ');
  expect(master.join(' ')).toContain('num-other-sentinels 2 ');
  expect(await client.command('SENTINEL', 'MASTERS')).toHaveProperty('items.length', 17);
  const sentinels = await client.command('SENTINEL', 'SENTINELS', 'test');
  const ports =
    sentinels.type === 'array' ? sentinels.items.map((each) => replyToStrings(each)[5]) : [];
  expect(new Set(ports)).toEqual(new Set([second, third].map((each) => `${toNode(each).port}`)));
  expect(await client.command('SENTINEL', 'REPLICAS', 'test')).toHaveProperty('items', []);
  expect(await text('CKQUORUM', 'test')).toMatch(/^OK 3 usable Sentinels/);
  expect(await text('MYID')).toMatch(/^[\da-f]{40}$/);
  expect(await text('HELP')).toContain('array');
  expect(await text('MASTER', 'test-db16')).toBe('ERR No such master with that name');
  expect(await text('MASTER')).toContain("wrong number of arguments for 'sentinel|master'");
  expect(await text('FAILOVER', 'test')).toContain('Try SENTINEL HELP');
  expect(await text('GET-MASTER-ADDR-BY-NAME', 'other')).toMatch(/null/i);
  await client.command('HELLO', '3');
  expect(await client.command('SENTINEL', 'MASTER', 'test')).toHaveProperty('type', 'map');
  await client.command('CLIENT', 'SETINFO', 'LIB-NAME', 'SE.Redis');
  expect(await text('MASTERS')).toMatch(/^ERR unknown command/);
  const main = await connect(used.address);
  expect(replyToString(await main.command('SENTINEL', 'MASTERS'))).toMatch(/^ERR unknown command/);
  const owner =
    proxies[THIRDS.findIndex((range) => getDatabaseSlot(1) <= Number(range.split('-')[1]))];
  expect((await split('test-db1')).used).toBe(owner);
});

test('needs the login of the data, and rules for it do not break scripts', async () => {
  const { nodes } = await startCluster({ password: 'secret' });
  const { proxy, redis } = nodes[0]!;
  const rules = `on #${hashPassword(Buffer.from('pw'))} ~* resetchannels +@all -sentinel +sentinel|masters`;
  const users = [{ name: 'app', rules, maxConnections: 0, maxCommandsPerSecond: 0 }];
  await setCluster(proxy, [[redis.address, '0-16383']], { epoch: 2, users });
  expect(await lookUp(proxy)).toMatch(/^NOAUTH .* Sentinel password/);
  const client = await connect(addressOf(proxy));
  await client.command('AUTH', 'app', 'pw');
  expect((await client.command('SENTINEL', 'MASTERS')).type).toBe('array');
  expect(replyToString(await client.command('SENTINEL', 'MYID'))).toMatch(/^NOPERM/);
  const script = "return redis.call('SET', KEYS[1], 1)";
  expect(replyToString(await client.command('EVAL', script, '1', 'k'))).toBe('OK');
});

test('announces a failed proxy without any Redis server, and only to Sentinel clients', async () => {
  const { nodes, split } = await startCluster();
  const { used, second, third } = await split();
  const application = await listen(second, (client) => client.psubscribe('*'));
  const lettuce = await listen(second, (client) => client.psubscribe('*'), 'Lettuce');
  const early = await listen(second, toSwitches);
  await (await connect(addressOf(third))).command('PUBLISH', '+switch-master', 'forged');
  await expect.poll(() => [...application, ...lettuce], SOON).toHaveLength(2);
  await Promise.all(nodes.map(({ redis }) => redis.stop()));
  const late = await listen(third, async (client) => {
    await client.call('SENTINEL', 'MASTER', 'test');
    await client.psubscribe('*');
  });
  used.destroy();
  await expect.poll(() => [...early, ...late], SOON).toHaveLength(3);
  const next = (await lookUp(second)).replace(':', ' ');
  expect([spaced(second), spaced(third)]).toContain(next);
  expect(early).toEqual([`+switch-master test ${spaced(used)} ${next}`]);
  expect(late[0]).toBe(early[0]);
  expect([...application, ...lettuce]).toEqual(['+switch-master forged', '+switch-master forged']);
  third.destroy();
  await expect.poll(() => lookUp(second), SOON).toMatch(/null/i);
  const client = await connect(addressOf(second));
  expect(await client.command('SENTINEL', 'MASTERS')).toHaveProperty('items', []);
  const reason = replyToString(await client.command('SENTINEL', 'MASTER', 'test'));
  expect(reason).toMatch(/^IDONTKNOW .* most of the cluster/);
});

test('ioredis and node-redis leave a drained proxy, and get no event when it returns', async () => {
  const { proxies, assign, split } = await startCluster();
  const { used, second } = await split();
  const client = new Redis({ name: 'test', sentinels: [toNode(second)], failoverDetector: true });
  onTestFinished(() => client.disconnect());
  await once(client, 'failoverSubscribed');
  const other = await createSentinel({ name: 'test', sentinelRootNodes: [toNode(used)] }).connect();
  onTestFinished(() => other.destroy());
  const events = await listen(second, toSwitches);
  const lettuce = await listen(used, (each) => each.psubscribe('*'), 'Lettuce');
  await listen(used, (each) => each.call('SENTINEL', 'REPLICAS', 'test'), 'Lettuce');
  expect(client.stream.remotePort).toBe(toNode(used).port);
  await assign(proxies.map((proxy) => (proxy === used ? second : proxy)));
  const { used: next } = await split();
  expect(next).not.toBe(used);
  await expect.poll(() => client.stream.remotePort, SOON).toBe(toNode(next).port);
  await expect.poll(() => other.getMasterNode()?.port, SOON).toBe(toNode(next).port);
  await expect
    .poll(() => lettuce, SOON)
    .toContain(`+switch-master test ${spaced(used)} ${spaced(next)}`);
  expect(await client.set('k', 'v')).toBe('OK');
  await assign(proxies);
  expect((await split()).used).toBe(used);
  await listen(second, toSwitches);
  expect(events).toEqual([`+switch-master test ${spaced(used)} ${spaced(next)}`]);
});

test('a database name follows its slot, on every event loop of a proxy that was never asked for it', async () => {
  const { proxies, assign } = await startCluster({ threads: 2 });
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

test('stops naming a proxy that no longer responds', async () => {
  const { nodes } = await startCluster();
  const { proxy, redis } = nodes[0]!;
  const hung = nodes[1]!.proxy;
  const sockets: Socket[] = [];
  const relay = createServer((socket) => {
    const target = connectSocket(Number(hung.controlAddress?.split(':')[1]), '127.0.0.1');
    sockets.push(socket, target);
    for (const each of [socket, target]) each.on('error', () => undefined);
    socket.pipe(target).pipe(socket);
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
  await expect.poll(() => lookUp(proxy, 'test-db1'), SOON).toBe(addressOf(hung));
  for (const socket of sockets) socket.unpipe();
  relay.removeAllListeners('connection').on('connection', (socket) => sockets.push(socket));
  await expect.poll(() => lookUp(proxy, 'test-db1'), SOON).toMatch(/null/i);
  const client = await connect(addressOf(proxy));
  await expect
    .poll(() => client.command('SENTINEL', 'SENTINELS', 'test'), SOON)
    .toHaveProperty('items', []);
  expect(await lookUp(proxy)).toBe(addressOf(proxy));
});
