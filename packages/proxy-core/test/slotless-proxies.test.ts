// Proxies that own no slots but have standalone clients: members without a master, and spares.
import { createServer } from 'node:net';
import { hashPassword } from '@undermoon/acl/internal';
import { encodeUserSet } from '@undermoon/cluster-meta';
import {
  freePort,
  RawClient,
  startRedis,
  listenAsProxy,
  startFaultRelay,
} from '@undermoon/testkit';
import { Cluster, Redis } from 'ioredis';
import { createCluster } from 'redis';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { ProxyServer } from '../src/index.ts';
import { RELAXED_TIMEOUTS, setCluster } from './fixture.ts';
import { createProxyServer } from './program-proxy.ts';
import { TextClient } from './shards.ts';

const SOON = { timeout: 20_000, interval: 10 };

async function startProxy(): Promise<ProxyServer> {
  const addresses = { address: '127.0.0.1:0', standaloneAddress: '127.0.0.1:0' };
  const options = { ...RELAXED_TIMEOUTS, ...addresses };
  const proxy = await createProxyServer(options).listen();
  onTestFinished(() => proxy.destroy());
  return proxy;
}

async function connect(address: string | null): Promise<TextClient> {
  const client = await RawClient.connect(address ?? '');
  onTestFinished(() => client.close());
  return new TextClient(client);
}

async function control(proxy: ProxyServer, ...args: readonly string[]): Promise<void> {
  await using client = await RawClient.connect(proxy.controlAddress ?? '');
  expect((await client.command('UMCTL', ...args)).type).not.toBe('error');
}

function encodeUsers(names: readonly string[], password = 'secret'): string[] {
  const rules = `on #${hashPassword(Buffer.from(password))} ~app:* resetchannels +@all`;
  const users = names.map((name) => ({ name, rules, maxConnections: 0, maxCommandsPerSecond: 0 }));
  return ['USERS', encodeUserSet({ version: 1, requestIds: [], users })];
}

async function logIn(proxy: ProxyServer, password = 'secret'): Promise<string[]> {
  await using client = await RawClient.connect(proxy.address);
  return await new TextClient(client).query(`AUTH app ${password}`);
}

/** Starts a cluster whose only master is behind `owner`, and a spare to which a coordinator suggests it. */
async function startCluster() {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const [owner, spare] = [await startProxy(), await startProxy()];
  const setUsers = (epoch: number, names: readonly string[], password?: string): Promise<void> => {
    const slots = [redis.address, '1', '0-16383'];
    return control(
      owner,
      'SETCLUSTER',
      'v2',
      `${epoch}`,
      'NOFLAG',
      'demo',
      ...slots,
      ...encodeUsers(names, password),
    );
  };
  await control(owner, 'HEARTBEAT');
  await setUsers(1, ['app']);
  await control(spare, 'SETCLUSTER', 'v2', '1', 'NOFLAG', '');
  await control(spare, 'HEARTBEAT', 'SPARE', '1', 'demo', owner.address);
  const client = await connect(spare.standaloneAddress);
  await expect.poll(() => client.query('SET app:1 one'), SOON).toEqual(['OK']);
  const setConfig = (...config: string[]): Promise<void> =>
    control(
      owner,
      ...`SETCLUSTER v2 2 NOFLAG demo ${redis.address} 1 0-16383 CONFIG`.split(' '),
      ...config,
    );
  return { owner, spare, setUsers, setConfig };
}

test('a spare serves stock clients on both ports, with the users of the cluster', async () => {
  const { spare, setUsers } = await startCluster();
  const login = { username: 'app', password: 'secret' };
  const standalone = new Redis(`redis://app:secret@${spare.standaloneAddress}/1`);
  const ioredis = new Cluster([`redis://${spare.address}`], { redisOptions: login });
  const nodeRedis = createCluster({
    rootNodes: [{ url: `redis://${spare.address}` }],
    defaults: login,
  });
  try {
    await nodeRedis.connect();
    expect([await ioredis.get('app:1'), await nodeRedis.get('app:1')]).toEqual(['one', 'one']);
    expect(await standalone.incr('app:1')).toBe(1);
    await expect(standalone.get('other')).rejects.toThrow('NOPERM');
  } finally {
    standalone.disconnect();
    ioredis.disconnect();
    nodeRedis.destroy();
  }

  await setUsers(2, []);
  await expect.poll(() => logIn(spare), SOON).toEqual([expect.stringMatching(/^WRONGPASS/)]);

  await control(spare, 'HEARTBEAT', 'SPARE', '2');
  const later = await connect(spare.standaloneAddress);
  expect(await later.query('GET app:1')).toEqual([
    expect.stringMatching(/^CLUSTERDOWN this proxy is a spare.* assigned to a cluster/),
  ]);
});

test('a spare ignores a coordinator that is behind, or has not read its assignment yet', async () => {
  const { spare } = await startCluster();
  const client = await connect(spare.standaloneAddress);
  await control(spare, 'HEARTBEAT');
  await control(spare, 'HEARTBEAT', 'SPARE', '0');
  expect(await client.query('GET app:1')).toEqual(['one']);
});

test('a member finds and flushes the scripts that were loaded on a spare', async () => {
  const { owner, spare } = await startCluster();
  const [near, far] = [await connect(spare.address), await connect(owner.address)];
  const [digest] = await near.query('SCRIPT LOAD return(7)');
  await expect.poll(() => far.query(`EVALSHA ${digest} 0`), SOON).toEqual(['7']);
  expect(await far.query('SCRIPT FLUSH')).toEqual(['OK']);
  const standalone = await connect(spare.standaloneAddress);
  expect((await standalone.query(`EVALSHA ${digest} 1 k`))[0]).toMatch(/^NOSCRIPT/);
  // The member would retry after an error, and keep its client waiting.
  await control(spare, 'SCRIPT', 'FLUSH');
});

test('a spare does not delay the commands that members send to all proxies', async () => {
  const { owner, spare } = await startCluster();
  const client = await connect(owner.standaloneAddress);
  await (await connect(spare.standaloneAddress)).query('CLIENT SETNAME slotless');
  await expect
    .poll(async () => String(await client.query('CLIENT LIST')), SOON)
    .toContain('=slotless');
  const lines = ['SCRIPT KILL', 'FUNCTION KILL', 'SCRIPT FLUSH', 'PUBSUB NUMPAT', 'PUBLISH c m'];
  const replies = client.query(...lines, `EVALSHA ${'0'.repeat(40)} 0`);
  const listCodes = async () => (await replies).map((reply) => reply.split(' ')[0]);
  // Retries would last several times as long.
  await expect(vi.waitFor(listCodes, 5000)).resolves.toEqual([
    'NOTBUSY',
    'NOTBUSY',
    'OK',
    '0',
    '0',
    'NOSCRIPT',
  ]);
});

test('a spare leaves a member that gets no more metadata for the one that coordinators name', async () => {
  const { owner, spare } = await startCluster();
  const member = await startProxy();
  const peers = ['PEER', owner.address, '1', '0-16383', ...encodeUsers(['app'], 'new')];
  await control(member, 'SETCLUSTER', 'v2', '2', 'NOFLAG', 'demo', ...peers);
  await control(spare, 'HEARTBEAT', 'SPARE', '1', 'demo', member.address);
  await expect.poll(() => logIn(spare), SOON).toEqual([expect.stringMatching(/^WRONGPASS/)]);
  const client = await connect(spare.standaloneAddress);
  expect(await client.query('AUTH app new', 'GET app:1')).toEqual(['OK', 'one']);
});

test('a spare ends a login with a password that was revoked while it did not follow the cluster', async () => {
  const { owner, spare, setUsers } = await startCluster();
  await control(spare, 'HEARTBEAT', 'SPARE', '1', 'demo');
  await setUsers(2, ['app'], 'new');
  const client = await connect(spare.standaloneAddress);
  expect(await client.query('AUTH app secret')).toEqual(['OK']);
  await control(spare, 'HEARTBEAT', 'SPARE', '1', 'demo', owner.address);
  await expect.poll(() => logIn(spare, 'new'), SOON).toEqual(['OK']);
  await client.client.closed;
});

test("a spare that joins another cluster hides that one's clients from the first", async () => {
  const { owner, spare } = await startCluster();
  const admin = await connect(owner.standaloneAddress);
  await control(spare, 'SETCLUSTER', 'v2', '2', 'NOFLAG', 'other');
  const client = await connect(spare.standaloneAddress);
  await client.query('CLIENT SETNAME foreign');
  await control(owner, 'ATTACH', spare.address);
  const [list] = await admin.query('CLIENT LIST');
  expect(list).toContain('id=');
  expect(list).not.toContain('foreign');
});

test('leaves a frozen spare out of CLIENT LIST', async () => {
  const { owner, setConfig } = await startCluster();
  let [openCount, wasProbed] = [0, false];
  const frozen = createServer((socket) => {
    // The probe has a connection of its own.
    if (++openCount > 1) wasProbed = true;
    socket.on('error', () => undefined).on('close', () => openCount--);
    socket.resume();
  });
  onTestFinished(() => void frozen.close());
  const address = await listenAsProxy(frozen);
  await setConfig('redis.backend_timeout', '100');
  const client = await connect(owner.standaloneAddress);
  // A command that does not probe the spare waits for a hundred times the timeout.
  const isProbed = async (): Promise<boolean> => {
    await control(owner, 'ATTACH', address);
    expect(await client.query('CLIENT LIST')).toEqual([expect.stringMatching(/^id=/)]);
    return wasProbed;
  };
  await vi.waitUntil(isProbed, SOON);
});

test('counts the clients of proxies without slots on every standalone port', async () => {
  const { owner, spare } = await startCluster();
  const member = await startProxy();
  const peers = ['PEER', owner.address, '1', '0-16383'];
  await control(member, 'SETCLUSTER', 'v2', '1', 'NOFLAG', 'demo', ...peers);
  for (const proxy of [spare, member]) {
    const subscriber = await connect(proxy.standaloneAddress);
    await subscriber.query('CLIENT SETNAME listener');
    await subscriber.client.send('SUBSCRIBE news\r\n');
  }
  for (const proxy of [owner, spare, member]) {
    const client = await connect(proxy.standaloneAddress);
    await expect.poll(() => client.query('PUBSUB NUMSUB news'), SOON).toEqual(['[news 2]']);
    const [channels, list] = await client.query('PUBSUB CHANNELS', 'CLIENT LIST');
    expect(channels).toBe('[news]');
    expect(list?.match(/name=listener/g)).toHaveLength(2);
  }
  member.destroy();
  const client = await connect(owner.standaloneAddress);
  await expect.poll(() => client.query('PUBSUB NUMSUB news'), SOON).toEqual(['[news 1]']);
});

test('redirects to defaultRedirectionAddress until the proxy belongs to a cluster', async () => {
  const options = { address: '127.0.0.1:0', defaultRedirectionAddress: '10.0.0.1:6000' };
  await using proxy = await createProxyServer(options).listen();
  await using client = await RawClient.connect(proxy.address);
  expect(await client.command('GET', 'a')).toMatchObject({ value: 'MOVED 15495 10.0.0.1:6000' });
  await setCluster(proxy, [], { peers: [['10.0.0.2:6000', '0-16383']] });
  expect(await client.command('GET', 'a')).toMatchObject({ value: 'MOVED 15495 10.0.0.2:6000' });
});

test('a spare keeps serving during a stall of its links', async () => {
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  const port = await freePort();
  const relay = await startFaultRelay({ target: { port }, isProxy: true });
  onTestFinished(() => relay.close());
  const owner = createProxyServer({ address: `127.0.0.1:${port}`, announceAddress: relay.address });
  onTestFinished(() => owner.destroy());
  await owner.listen();
  const spare = await startProxy();
  await control(owner, 'HEARTBEAT');
  const metadata = `SETCLUSTER v2 1 NOFLAG demo ${redis.address} 1 0-16383`.split(' ');
  await control(owner, ...metadata, ...encodeUsers(['app']));
  await control(spare, 'SETCLUSTER', 'v2', '1', 'NOFLAG', '');
  await control(spare, 'HEARTBEAT', 'SPARE', '1', 'demo', relay.address);
  const [client, seeded] = [await connect(spare.standaloneAddress), await connect(spare.address)];
  await expect.poll(() => client.query('SET a 1'), SOON).toEqual(['OK']);
  relay.delay(2500, ['up']);
  const info = seeded.query('CLUSTER INFO');
  const first = await client.query('INCR a');
  relay.delay(0, ['up']);
  expect([...first, ...(await client.query('INCR a'))]).toEqual(['2', '3']);
  expect(await info).toEqual([expect.stringContaining('cluster_state')]);
});
