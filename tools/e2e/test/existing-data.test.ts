// Every way in which a server gets into a shard, tried with data that must survive and with data that must go.
import {
  createCluster,
  getStatus,
  previewCreation,
  registerProxy,
  scaleCluster,
} from '@undermoon/admin';
import { createBroker } from '@undermoon/broker-core';
import { createCoordinator } from '@undermoon/failover';
import { createProxyServer } from '@undermoon/proxy-core';
import {
  freePort,
  type RedisServer,
  type RedisServerOptions,
  startRedis,
} from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { clusterDocument, requestBroker } from '../src/broker-http.ts';
import { queryText } from '../src/query-node.ts';

const POLL = { timeout: 30_000, interval: 25 };
const SLOW = { timeout: 90_000 };
const NOT_EMPTY = { code: 'SERVER_NOT_EMPTY' };

type Host = Awaited<ReturnType<typeof startHost>>;

async function startHost(serverCount = 1, options: RedisServerOptions = {}) {
  const servers = await Promise.all(Array.from({ length: serverCount }, () => startRedis(options)));
  const address = `127.0.0.1:${await freePort()}`;
  const listen = () =>
    createProxyServer({ address, threads: 1, replicationCheckIntervalMs: 50 }).listen();
  let proxy = await listen();
  onTestFinished(async () => {
    proxy.destroy();
    await Promise.all(servers.map((each) => each.stop()));
  });
  const stopProxy = (): void => proxy.destroy();
  const restartProxy = async (): Promise<void> => {
    stopProxy();
    proxy = await listen();
  };
  return { address, servers, server: servers[0]!, stopProxy, restartProxy };
}

async function startSite() {
  const server = await createBroker({ address: '127.0.0.1:0', storage: 'memory' }).listen();
  const broker = `http://${server.address}`;
  const start = () => createCoordinator({ brokers: [broker], disableFailover: true }).listen();
  let coordinator = await start();
  onTestFinished(async () => {
    await coordinator.close();
    await server.close({ drainTimeoutMs: 0 });
  });
  const call = (method: 'GET' | 'POST' | 'DELETE', route: string, body?: object) =>
    requestBroker(broker, method, route, body);
  const listShardServers = async (cluster = 'shop') =>
    (await clusterDocument(broker, cluster)).nodes.filter(({ repl }) => repl.sync !== undefined);
  return {
    broker,
    call,
    client: server.client,
    listShardServers,
    pause: () => coordinator.close(),
    resume: async () => void (coordinator = await start()),
    add: ({ address, servers }: Host, erase?: boolean) =>
      registerProxy({
        broker,
        address,
        host: address,
        redis: servers.map((each) => each.address),
        skipCheck: true,
        erase,
      }),
    create: (cluster: string, replicas = 0) =>
      createCluster({ broker, cluster, shards: 1, replicas }),
    waitForRefusal: ({ address }: RedisServer) =>
      expect
        .poll(async () => (await getStatus({ broker })).problems, POLL)
        .toContainEqual(expect.objectContaining({ ...NOT_EMPTY, subject: address })),
    waitForSync: () =>
      expect
        .poll(async () => (await listShardServers())[0]?.repl.sync?.state, POLL)
        .toBe('in-sync'),
  };
}

function runIn({ address }: RedisServer, database: number, ...command: string[]): Promise<unknown> {
  const script = `redis.call('SELECT', ${database}) return tostring(redis.call(unpack(ARGV)))`;
  return queryText(address, 'EVAL', script, '0', ...command);
}

const write = (server: RedisServer, database = 0) =>
  runIn(server, database, 'SET', 'order', 'kept');
const isKept = async (server: RedisServer, database = 0) =>
  (await runIn(server, database, 'GET', 'order')) === 'kept';
const waitForMark = (server: RedisServer, mark: string | RegExp) =>
  expect.poll(() => runIn(server, 15, 'GET', 'undermoon:owner'), POLL).toMatch(mark);
const waitUntilFree = ({ address }: Host) =>
  expect.poll(() => queryText(address, 'UMCTL', 'REPORT'), POLL).toContain('"role":"master"');

async function reboot(host: Host): Promise<void> {
  host.stopProxy();
  await queryText(host.server.address, 'SAVE');
  await host.server.restart();
  await host.restartProxy();
}

test('refuses a server that its configuration file makes a replica', SLOW, async () => {
  const config = [`replicaof 127.0.0.1 ${await freePort()}`];
  const [site, host] = await Promise.all([startSite(), startHost(1, { config })]);
  // The server is silent during the first check, as on a busy host.
  process.kill(host.server.pid, 'SIGSTOP');
  setTimeout(() => process.kill(host.server.pid, 'SIGCONT'), 600);
  await expect(site.add(host)).rejects.toThrow(/is a replica.*Remove "replicaof"/);
  await expect(site.add(host, true)).rejects.toThrow(/cannot erase.*"replicaof"/);
  await queryText(host.server.address, 'REPLICAOF', 'NO', 'ONE');
  await queryText(host.server.address, 'CONFIG', 'REWRITE');
  await host.server.restart();
  await site.add(host);
});

test('refuses data at registration and creation, and erases it once on request', SLOW, async () => {
  const [site, host] = await Promise.all([startSite(), startHost()]);
  const { address, server } = host;
  await queryText(
    server.address,
    'FUNCTION',
    'LOAD',
    "#!lua name=a\nredis.register_function('a', function() end)",
  );
  await expect(site.add(host)).rejects.toThrow('0 keys and 1 function library');
  for (const database of [0, 3, 15]) await write(server, database);
  await queryText(server.address, 'SAVE');
  await expect(site.add(host)).rejects.toThrow(/has 3 keys.*undermoon import.*--redis \S+ --erase/);
  const body = { proxy_address: address, nodes: [server.address] };
  expect(await site.call('POST', '/proxies/meta', body)).toMatchObject({ status: 409 });
  const invalid = { ...body, erase: true, replica_address: address };
  expect(await site.call('POST', '/proxies/meta', invalid)).toMatchObject({ status: 400 });
  expect(await isKept(server)).toBe(true);

  await site.add(host, true);
  await server.restart();
  expect(await isKept(server)).toBe(false);
  await write(server, 3);
  const shape = { broker: site.broker, cluster: 'shop', shards: 1, replicas: 0 };
  await expect(previewCreation(shape)).rejects.toMatchObject(NOT_EMPTY);
  await expect(createCluster(shape)).rejects.toThrow(`proxy add ${address} --erase`);
  await site.waitForRefusal(server);
  expect(await isKept(server, 3)).toBe(true);

  await site.add(host, true);
  await site.create('shop');
  await waitForMark(server, 'shop');
  await write(server);
  await site.add(host, true);
  await site.pause();
  await host.restartProxy();
  await site.add(host, true);
  expect(await isKept(server)).toBe(true);
});

test(
  'keeps the data of a master and a replica that were down until the cluster existed',
  SLOW,
  async () => {
    const [site, ...hosts] = await Promise.all([startSite(), startHost(), startHost()]);
    for (const host of hosts) {
      await write(host.server);
      await queryText(host.server.address, 'SAVE');
      await host.server.kill();
      await expect(site.add(host, true)).rejects.toThrow('does not reply');
      await site.add(host);
      await waitUntilFree(host);
    }
    await site.pause();
    await site.create('shop', 1);
    for (const { server } of hosts) await server.restart();
    await site.resume();
    const { nodes } = await clusterDocument(site.broker, 'shop');
    for (const node of nodes) {
      const host = hosts.find(({ server }) => server.address === node.address)!;
      const readReport = () => queryText(host.address, 'UMCTL', 'REPORT');
      await expect.poll(readReport, POLL).toMatch(/"shard":1.*"kind":"foreign"/);
      if (node.repl.role === 'master') await host.restartProxy();
      else await reboot(host);
      await site.waitForRefusal(host.server);
      expect(await isKept(host.server)).toBe(true);
      await site.add(host, true);
      await waitForMark(host.server, 'shop');
    }
    await site.waitForSync();
  },
);

test(
  'keeps the flushes, settings and growth of a cluster away from a free server with data',
  SLOW,
  async () => {
    const [site, host] = await Promise.all([startSite(), startHost(2)]);
    await site.add(host);
    await write(host.server);
    // Its own master is not ours to change either.
    await queryText(host.server.address, 'REPLICAOF', '127.0.0.1', '1');
    await site.create('shop');
    const master = host.servers[1]!;
    await waitForMark(master, 'shop');
    await site.waitForRefusal(host.server);
    expect(await queryText(host.server.address, 'INFO', 'replication')).toContain('role:slave');
    await queryText(host.server.address, 'REPLICAOF', 'NO', 'ONE');
    expect(await queryText(host.address, 'FLUSHALL')).toBe('OK');
    await expect(
      scaleCluster({ broker: site.broker, cluster: 'shop', shards: 2 }),
    ).rejects.toMatchObject(NOT_EMPTY);
    const configure = (...args: string[]) => queryText(host.address, 'CONFIG', 'SET', ...args);
    await configure('maxmemory-policy', 'allkeys-random');
    expect(await queryText(master.address, 'INFO', 'memory')).toContain('allkeys-random');
    expect(await queryText(host.server.address, 'INFO', 'memory')).toContain('noeviction');
    expect(await isKept(host.server)).toBe(true);

    for (const limit of ['1', '0'])
      await queryText(master.address, 'CONFIG', 'SET', 'maxmemory', limit);
    await waitForMark(master, 'shop');
  },
);

test.each([
  ['nothing', null],
  ['another key', 'PING'],
  ['FLUSHDB and as many keys', 'FLUSHDB'],
])(
  'reuses the server of a deleted cluster only if it is untouched: %s',
  SLOW,
  async (_, command) => {
    const [site, host] = await Promise.all([startSite(), startHost()]);
    await site.add(host);
    await site.create('shop');
    await waitForMark(host.server, 'shop');
    await runIn(host.server, 0, 'SET', 'old', '1');
    await site.call('DELETE', '/clusters/meta/shop');
    await waitForMark(host.server, 'released');
    await reboot(host);
    await waitUntilFree(host);
    if (command === null) {
      await site.create('blog');
      await waitForMark(host.server, 'blog');
      expect(await runIn(host.server, 0, 'DBSIZE')).toBe('0');
      return;
    }
    await queryText(host.server.address, command);
    await write(host.server);
    await expect(site.create('blog')).rejects.toMatchObject(NOT_EMPTY);
  },
);

test('keeps a lost cluster until it is recovered', SLOW, async () => {
  const [lost, site, host] = await Promise.all([startSite(), startSite(), startHost()]);
  await lost.add(host);
  await lost.create('shop');
  await waitForMark(host.server, 'shop');
  await write(host.server);
  await expect.poll(() => lost.listShardServers(), POLL).toHaveLength(1);
  await lost.pause();
  await reboot(host);
  await site.add(host);
  await site.waitForRefusal(host.server);
  for (const name of ['shop', 'blog'])
    await expect(site.create(name)).rejects.toThrow(
      /1 key of an earlier cluster shop.*undermoon recover.*--db/,
    );

  // The broker cannot check a server whose proxy has not seen its data yet.
  await host.server.kill();
  await host.restartProxy();
  await waitUntilFree(host);
  await site.create('shop');
  await host.server.restart();
  const readReport = () => queryText(host.address, 'UMCTL', 'REPORT');
  await expect.poll(readReport, POLL).toMatch(/"shard":1.*"kind":"unreleased"/);
  // This gives the shard a record, which must not end the refusal.
  await fetch(`${site.broker}/api/v3/epoch/recovery`, { method: 'PUT' });
  await expect.poll(readReport, POLL).toMatch(/"unreleased".*"sync":"out-of-sync"/);
  await site.waitForRefusal(host.server);

  await site.pause();
  await host.restartProxy();
  const restored = await startSite();
  await restored.client.restoreMetadata(await lost.client.metadata());
  await fetch(`${restored.broker}/api/v3/epoch/recovery`, { method: 'PUT' });
  await expect.poll(() => queryText(host.address, 'GET', 'order'), POLL).toBe('kept');
});

test.each([
  ['shards', 1, { shards: 1, replicas: 1 }],
  ['chunks', 2, { nodes: 4 }],
])(
  'repairs %s with a server that returns with old keys, not with a foreign one',
  SLOW,
  async (_, servers, shape) => {
    const [site, first, second, spare] = await Promise.all([
      startSite(),
      startHost(servers),
      startHost(servers),
      startHost(servers),
    ]);
    for (const host of [first, second]) await site.add(host);
    await createCluster({ broker: site.broker, cluster: 'shop', ...shape });
    const listInSync = async () =>
      (await site.listShardServers())
        .filter(({ repl }) => repl.sync?.state === 'in-sync')
        .map(({ address }) => address);
    await expect.poll(listInSync, POLL).toHaveLength(2 * servers);
    for (const { address, repl } of await site.listShardServers())
      if (repl.role === 'master') await queryText(address, 'SET', 'old', '1');
    await expect.poll(() => runIn(second.server, 0, 'DBSIZE'), POLL).toBe('1');
    await waitForMark(second.server, 'shop');
    await site.add(spare);
    await waitUntilFree(spare);
    await write(spare.server);
    const failOver = async ({ address }: Host) =>
      JSON.stringify(await site.call('POST', `/proxies/failover/${address}`));
    const replace = (failed: Host, { server }: Host) =>
      expect.poll(() => failOver(failed).then(listInSync), POLL).toContain(server.address);

    second.stopProxy();
    await expect.poll(() => failOver(second), POLL).toContain('it is not empty');
    expect(await isKept(spare.server)).toBe(true);
    await site.add(spare, true);
    await replace(second, spare);

    await reboot(second);
    await site.add(second);
    spare.stopProxy();
    await replace(spare, second);
  },
);

test('finds the keys of a server that denies INFO or is still loading', SLOW, async () => {
  const [site, host] = await Promise.all([startSite(), startHost()]);
  const run = (...command: string[]) => queryText(host.server.address, ...command);
  await write(host.server, 3);
  await run('ACL', 'SETUSER', 'default', '-info');
  await expect(site.add(host)).rejects.toThrow('has 1 key of unknown origin');

  await using source = await startRedis({ args: ['--repl-diskless-sync-delay', '0'] });
  const fill = "for i = 1, 99999 do redis.call('SET', i, i) end return 0";
  await queryText(source.address, 'EVAL', fill, '0');
  await run('CONFIG', 'SET', 'key-load-delay', '300');
  await run('CONFIG', 'SET', 'loading-process-events-interval-bytes', '1024');
  await run('REPLICAOF', source.host, `${source.port}`);
  await expect.poll(() => run('DBSIZE').catch(String), POLL).toContain('LOADING');
  await expect(site.add(host)).rejects.toThrow('still loading');
  await run('ACL', 'SETUSER', 'default', '+info');
  await expect(site.add(host, true)).rejects.toThrow('still loading');
});

test('erases neither the replicas nor the master of a foreign server', SLOW, async () => {
  const [site, master, replica] = await Promise.all([startSite(), startHost(), startHost()]);
  await write(master.server);
  await queryText(master.server.address, 'CONFIG', 'SET', 'repl-diskless-sync-delay', '0');
  await queryText(replica.server.address, 'REPLICAOF', '127.0.0.1', `${master.server.port}`);
  await expect.poll(() => isKept(replica.server), POLL).toBe(true);
  await expect(site.add(master, true)).rejects.toThrow('REPLICAOF NO ONE');
  await expect(site.add(replica)).rejects.toMatchObject(NOT_EMPTY);
  await site.add(replica, true);
  expect(await isKept(master.server)).toBe(true);
  await site.add(master, true);
});

test('refuses a master whose proxy was down until the cluster existed', SLOW, async () => {
  const [site, host] = await Promise.all([startSite(), startHost()]);
  await write(host.server);
  await site.pause();
  host.stopProxy();
  await site.add(host);
  await site.create('shop');
  await host.restartProxy();
  await site.resume();
  const readReport = () => queryText(host.address, 'UMCTL', 'REPORT');
  await expect.poll(readReport, POLL).toContain('"kind":"foreign"');
  await reboot(host);
  await expect.poll(readReport, POLL).toContain('"kind":"foreign"');
  expect(await isKept(host.server)).toBe(true);
  await site.add(host, true);
  await waitForMark(host.server, 'shop');
});

async function startSurvivor(): Promise<Host> {
  const host = await startHost();
  await write(host.server);
  await runIn(host.server, 15, 'SET', 'undermoon:owner', 'lost member');
  await queryText(host.server.address, 'SAVE');
  return host;
}

test("takes another cluster's server only if the broker has checked it", SLOW, async () => {
  const [site, host, other] = await Promise.all([startSite(), startSurvivor(), startHost()]);
  await host.server.kill();
  await site.add(host);
  await waitUntilFree(host);
  await site.create('shop');
  await host.server.restart();
  const readReport = () => queryText(host.address, 'UMCTL', 'REPORT');
  await expect.poll(readReport, POLL).toMatch(/"shard":1.*"kind":"unreleased"/);
  expect(await isKept(host.server)).toBe(true);

  await site.add(other);
  await site.create('lost');
  await waitForMark(other.server, 'lost');
  const mark = String(await runIn(other.server, 15, 'GET', 'undermoon:owner'));
  await runIn(host.server, 15, 'SET', 'undermoon:owner', mark);
  await site.call('DELETE', '/clusters/meta/shop');
  await expect.poll(readReport, POLL).not.toContain('"shard":1');
  await site.create('blog');
  await waitForMark(host.server, 'blog');
});

test("does not make a lost cluster's server a witness", SLOW, async () => {
  const [site, master, survivor, spare] = await Promise.all([
    startSite(),
    startHost(),
    startSurvivor(),
    startHost(),
  ]);
  await site.add(master);
  const shape = { shards: 1, replicas: 0, recreateLostShards: true };
  await createCluster({ broker: site.broker, cluster: 'shop', ...shape });
  await site.add(survivor);
  await site.waitForRefusal(survivor.server);
  await site.add(spare);
  await expect
    .poll(async () => (await site.listShardServers())[0]?.repl.sync, POLL)
    .toMatchObject({ witness: { node: spare.server.address } });
});

test('does not rewrite the mark of a cache that evicts other keys', SLOW, async () => {
  const [site, host] = await Promise.all([startSite(), startHost()]);
  const run = (...command: string[]) => queryText(host.server.address, ...command);
  await site.add(host);
  await site.create('shop');
  await waitForMark(host.server, 'shop');
  await run('SETEX', 'cached', '999', 'x');
  await run('CONFIG', 'RESETSTAT');
  await run('CONFIG', 'SET', 'maxmemory-policy', 'volatile-lru', 'maxmemory', '1');
  await expect.poll(() => run('INFO', 'commandstats'), POLL).toMatch(/role:calls=([3-9]|\d\d)/);
  expect(await run('INFO', 'commandstats')).not.toContain('cmdstat_set:');
});

test('serves unmarked chunks from their AOFs, and erases only the replicas', SLOW, async () => {
  const [site, ...hosts] = await Promise.all([startSite(), startHost(2), startHost(2)]);
  await site.pause();
  for (const host of hosts) await site.add(host);
  await createCluster({ broker: site.broker, cluster: 'shop', nodes: 4 });
  const servers = hosts.flatMap((host) => host.servers);
  for (const server of servers) {
    await queryText(server.address, 'CONFIG', 'SET', 'appendonly', 'yes');
    await write(server);
  }
  await site.resume();
  for (const host of hosts) {
    await waitForMark(host.server, 'shop');
    await site.waitForRefusal(host.servers[1]!);
    await site.add(host, true);
  }
  for (const server of servers) await expect.poll(() => isKept(server), POLL).toBe(true);
});

const toAlias = ({ port }: RedisServer) => `localhost:${port}`;

test('refuses a server under a second name, whenever it finds that out', SLOW, async () => {
  const [site, host, second] = await Promise.all([startSite(), startHost(), startHost(0)]);
  const alias = toAlias(host.server);
  const register = (nodes: string[], erase = false) =>
    site.call('POST', '/proxies/meta', { proxy_address: second.address, nodes, erase });
  expect(await register([alias, host.server.address])).toMatchObject({ status: 409 });
  await site.add(host);
  for (const erase of [false, true])
    expect(JSON.stringify(await register([alias], erase))).toContain('already registered as');

  second.stopProxy();
  expect(await register([alias])).toMatchObject({ status: 200 });
  await second.restartProxy();
  await Promise.all([host, second].map(waitUntilFree));
  await expect(site.create('shop')).rejects.toThrow('already registered as');

  await site.call('DELETE', `/proxies/meta/${second.address}`);
  second.stopProxy();
  await site.create('shop');
  await waitForMark(host.server, 'shop');
  await write(host.server);
  await site.pause();
  await register([alias]);
  await site.create('blog');
  await second.restartProxy();
  await site.resume();
  await expect
    .poll(() => queryText(second.address, 'UMCTL', 'REPORT'), POLL)
    .toMatch(/"shard":1.*"kind":"duplicate"/);
  expect(await register([alias], true)).toMatchObject({ status: 409 });
  expect(await queryText(host.address, 'GET', 'order')).toBe('kept');
});

test('keeps a master that gets a second name while its proxy is down', SLOW, async () => {
  const [site, host, second] = await Promise.all([startSite(), startHost(), startHost(0)]);
  const body = { proxy_address: second.address, nodes: [toAlias(host.server)] };
  await site.add(host);
  await site.create('shop');
  await waitForMark(host.server, 'shop');
  await write(host.server);
  const isRecorded = async () => (await site.listShardServers())[0]?.repl.sync !== undefined;
  await expect.poll(isRecorded, POLL).toBe(true);
  host.stopProxy();
  expect(await site.call('POST', '/proxies/meta', body)).toMatchObject({ status: 409 });

  await queryText(host.server.address, 'SAVE');
  await host.server.restart();
  const fetchFailures = async () => JSON.stringify(await site.call('GET', '/failures'));
  await expect.poll(fetchFailures, POLL).toContain(host.address);
  expect(await site.call('POST', '/proxies/meta', body)).toMatchObject({ status: 200 });
  await waitUntilFree(second);
  await expect(site.create('blog')).rejects.toThrow('may be its missing master');
  expect(await isKept(host.server)).toBe(true);
});

async function startPair() {
  const [site, ...hosts] = await Promise.all([startSite(), startHost(), startHost()]);
  for (const host of hosts) await site.add(host);
  await site.create('shop', 1);
  await site.waitForSync();
  const nodes = await site.listShardServers();
  const { address } = nodes.find(({ repl }) => repl.role === 'master')!;
  const [master, replica] = hosts[0].server.address === address ? hosts : [hosts[1], hosts[0]];
  await write(master.server);
  await expect.poll(() => isKept(replica.server), POLL).toBe(true);
  return { site, master, replica };
}

test('leaves a replica alone that gets a second name while its proxy is down', SLOW, async () => {
  const [{ site, replica }, second] = await Promise.all([startPair(), startHost(0)]);
  replica.stopProxy();
  const nodes = [toAlias(replica.server)];
  // Otherwise the broker would find its run ID in the shard's record.
  second.stopProxy();
  await site.call('POST', '/proxies/meta', { proxy_address: second.address, nodes });
  await second.restartProxy();
  await expect
    .poll(() => queryText(second.address, 'UMCTL', 'REPORT'), POLL)
    .toContain('not-reset');
  await expect(site.create('blog')).rejects.toThrow('still replicating');
  expect(await queryText(replica.server.address, 'INFO')).toContain('master_link_status:up');
});

test('resyncs a rebooted replica whose mark was evicted', SLOW, async () => {
  const { site, master, replica } = await startPair();
  const run = (...command: string[]) => queryText(replica.server.address, ...command);
  replica.stopProxy();
  // Two new replication IDs leave no history in common with the master, as after loading an AOF.
  for (const target of ['NO ONE', '127.0.0.1 1', 'NO ONE'])
    await run('REPLICAOF', ...target.split(' '));
  await run('CONFIG', 'SET', 'maxmemory-policy', 'allkeys-random', 'maxmemory', '1');
  await expect.poll(() => run('INFO', 'keyspace'), POLL).not.toContain('db');
  await run('CONFIG', 'SET', 'maxmemory', '0');
  await run('SET', 'cached', 'old');
  await expect
    .poll(async () => (await site.listShardServers())[0]?.repl.sync?.state, POLL)
    .toBe('out-of-sync');
  await reboot(replica);
  await site.waitForSync();
  expect([await isKept(master.server), await isKept(replica.server)]).toEqual([true, true]);
});

test('tells clusters of one name apart, and recovers the ID from the proxies', SLOW, async () => {
  const [lost, site, host, other] = await Promise.all([
    startSite(),
    startSite(),
    startHost(),
    startHost(),
  ]);
  await lost.add(host);
  await lost.create('shop');
  await waitForMark(host.server, 'shop');
  await write(host.server);
  await lost.pause();
  const recovered = await startSite();
  await recovered.pause();
  await recovered.add(host);
  const readId = async ({ client }: typeof site) =>
    /"id":"([\w-]{36})"/.exec(JSON.stringify(await client.metadata()))?.[1];
  await waitForMark(host.server, `shop/${await readId(lost)} member`);
  await expect.poll(() => readId(recovered), POLL).toBe(await readId(lost));

  await site.add(other);
  await site.create('shop');
  await reboot(host);
  await site.add(host);
  await site.waitForRefusal(host.server);
  await expect(
    scaleCluster({ broker: site.broker, cluster: 'shop', replicas: 1 }),
  ).rejects.toMatchObject(NOT_EMPTY);
  expect(await isKept(host.server)).toBe(true);
});
