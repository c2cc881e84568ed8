// What a standby outlasts, and what it refuses. standby-disasters.long.test.ts has the random campaign.
import { changeSettings, deleteUser, setUser, upgradeCluster } from '@undermoon/admin';
import {
  demoteCluster,
  getStandby,
  previewFailback,
  promoteStandby,
  undoDemotion,
} from '@undermoon/backup';
import type { LocalClusterOptions, LocalProcess } from '@undermoon/local-cluster';
import { compileModule, findProgram, SEARCH_MODULE, until } from '@undermoon/testkit';
import { expect, it, vi } from 'vitest';
import { MemoryArchive } from '../src/backup/memory-archive.ts';
import { queryFields, queryText } from '../src/query-node.ts';
import { KEY, startEmptySite, startSite, WAIT, type Site } from '../src/standby/site.ts';
import { getProxy, killAll, reviveAll } from '../src/test-cluster.ts';

vi.setConfig({ testTimeout: 240_000 });

const DATA = Object.fromEntries(Array.from({ length: 2000 }, (_, i) => [`key:${i}`, `${i}`]));
const LOAD = 'loading a snapshot';

async function startPair(options: LocalClusterOptions = {}, secondOptions = options) {
  const [primary, second] = await Promise.all([startSite(options), startEmptySite(secondOptions)]);
  const store = { isDown: false };
  const { location } = new MemoryArchive().connect(() => store.isDown);
  await primary.use((client) => client.mset(DATA));
  const archiver = await primary.startArchiver(location);
  return { primary, second, location, store, archiver };
}

/** Returns the servers of a shard, the one that others replicate from first. */
async function listServers({ local }: Site, shard: number): Promise<LocalProcess[]> {
  const { nodes } = (await local.brokerClient.cluster(local.name))!;
  const own = nodes.filter((node) => node.shard === shard);
  const servers = local.proxies.flatMap(({ redis }) => redis);
  return own
    .toSorted((a, b) => a.role.localeCompare(b.role))
    .map((node) => servers.find(({ address }) => address === node.address)!);
}

const untilProblem = (site: Site, pattern: RegExp) =>
  until(
    `${pattern}`,
    async () => expect((await site.listProblems()).join('\n')).toMatch(pattern) ?? true,
    WAIT,
  );
const untilSettled = (site: Site) => untilProblem(site, /^CLUSTER_STANDBY[^\n]*$/);

it('follows a failover, new snapshots and scaling without a reload, and says when it lacks servers', async () => {
  const shape = { serversPerProxy: 2 };
  const { primary, second, location, archiver } = await startPair(
    { ...shape, spareProxies: 2 },
    shape,
  );
  const standby = second.startStandby(location);
  await standby.reachNow();
  await archiver.stop();
  const snapshots = await primary.startArchiver(location, { snapshotIntervalMs: 1500 });
  await until(
    'new snapshots',
    async () => {
      await primary.use((client) => client.incr('counter'));
      return snapshots.countLogged('taking a snapshot') >= 5;
    },
    WAIT,
  );
  await snapshots.stop();
  await primary.startArchiver(location);
  await primary.local.restartHost(await primary.local.killHost({ key: 'key:1' }));
  await standby.reachNow();
  expect(standby.countLogged(LOAD)).toBe(2);

  await primary.local.scale({ shards: 4 });
  await untilProblem(second, /STANDBY_BEHIND.*cannot place \d shards.*need \d more server/);
  for (let i = 0; i < 2; i++) await second.local.addHost();
  await standby.reachNow();
  await primary.local.scale({ shards: 3 });
  await standby.reachNow();
  await untilSettled(second);
  expect(standby.countLogged(LOAD)).toBe(4);
  await expect(
    second.local.brokerClient.call('changeShape', {
      params: { name: 'demo' },
      body: { shards: 2 },
    }),
  ).rejects.toMatchObject({ code: 'ROLE_MISMATCH' });

  await demoteCluster(primary.options);
  const final = await primary.readStrings();
  await promoteStandby(second.options);
  expect(await second.readStrings()).toEqual(final);
  expect((await second.local.brokerClient.clusterInfo('demo')).shape).toMatchObject({
    shards: 3,
    replicas: 1,
  });
  // The servers of the removed shard are free again.
  await second.local.scale({ shards: 4 });
  expect(await second.readStrings()).toMatchObject(DATA);
});

it('moves a server to make room for a new shard, without loading its shard again', async () => {
  const { primary, second, location } = await startPair({ serversPerProxy: 2, spareProxies: 1 });
  const standby = second.startStandby(location);
  await standby.reachNow();
  await untilSettled(second);
  await primary.local.scale({ shards: 3 });
  await standby.reachNow();
  await untilSettled(second);
  expect(standby.countLogged(LOAD)).toBe(3);
  await demoteCluster(primary.options);
  await promoteStandby(second.options);
  expect(await second.readStrings()).toEqual(DATA);
});

it('replays functions, streams and flushes, also through a rolling restart of its hosts', async () => {
  const { primary, second, location } = await startPair();
  const standby = second.startStandby(location);
  await standby.reachNow();
  await primary.use(async (client) => {
    const body = "redis.register_function('answer', function() return 42 end)";
    await client.function('LOAD', `#!lua name=library\n${body}`);
    await client.publish('channel', 'message');
    await client.xadd('stream', '1-1', 'field', 'value');
    await client.xgroup('CREATE', 'stream', 'group', '0');
    await client.xreadgroup('GROUP', 'group', 'consumer', 'STREAMS', 'stream', '>');
    await client.select(2);
    await client.set('flushed', 'key');
    await client.flushdb();
    await client.set('large', Buffer.alloc(40 * 2 ** 20, 'v'));
  });
  await standby.reachNow();
  await upgradeCluster({
    ...second.options,
    async restart(address) {
      const proxy = getProxy(second.local, address);
      await killAll([proxy, ...proxy.redis]);
      await reviveAll([...proxy.redis, proxy]);
    },
  });
  await standby.reachNow();
  await demoteCluster(primary.options);
  await promoteStandby(second.options);
  await second.use(async (client) => {
    expect(await client.fcall('answer', 1, 'key:1')).toBe(42);
    expect(await client.xpending('stream', 'group')).toEqual([
      1,
      '1-1',
      '1-1',
      [['consumer', '1']],
    ]);
    await client.select(2);
    expect([await client.dbsize(), await client.strlen('large')]).toEqual([1, 40 * 2 ** 20]);
  });
});

it('outlasts the loss of its servers, proxies and broker, and expires nothing by itself', async () => {
  const { primary, second, location } = await startPair({}, { spareProxies: 1 });
  await primary.use((client) => client.set('session', 'alive', 'PX', 4000));
  const expiresBy = Date.now() + 4000;
  const first = second.startStandby(location);
  await until('a point', () => first.time > 0, WAIT);
  await primary.use((client) => client.pexpire('session', 600_000));
  await first.stop();
  await until('the first TTL has passed', () => Date.now() > expiresBy, WAIT);
  const standby = second.startStandby(location);
  await standby.reachNow();
  await untilSettled(second);

  const rival = second.startStandby(location);
  await until('the rival is refused', () => rival.countLogged('another process runs') > 0, WAIT);
  await rival.stop();
  const { broker, proxies } = second.local;
  await killAll([broker, ...proxies]);
  await reviveAll([broker, ...proxies]);
  await standby.reachNow();
  await untilSettled(second);

  const [head] = await listServers(second, 1);
  await head!.kill();
  await primary.use((client) => client.mset({ a: 'one', b: 'one' }));
  await standby.reachNow();
  await untilProblem(second, /STANDBY_BEHIND/);
  await until('it is replaced', async () => !(await listServers(second, 1)).includes(head!), WAIT);
  await head!.start();
  await untilSettled(second);
  expect(standby.countLogged(LOAD)).toBe(0);

  const servers = await listServers(second, 2);
  await killAll(servers);
  await reviveAll(servers);
  // An idle shard's loss shows only at the next check of its servers.
  await until('the shard is loaded', () => standby.countLogged(LOAD) > 0, WAIT);
  await standby.reachNow();
  await untilSettled(second);
  expect(standby.log.filter((line) => line.includes(LOAD))).toEqual([
    expect.stringContaining('"shard":2'),
  ]);

  const countFullSyncs = async (): Promise<unknown[]> => {
    const all = second.local.proxies.flatMap(({ redis }) => redis);
    return Promise.all(
      all.map(async ({ address }) =>
        (await queryFields(address, 'INFO', 'stats')).get('sync_full'),
      ),
    );
  };
  const fullSyncs = await countFullSyncs();
  await demoteCluster(primary.options);
  await promoteStandby(second.options);
  await second.local.waitUntilHealthy();
  expect(await second.readStrings()).toEqual({ ...DATA, a: 'one', b: 'one', session: 'alive' });
  expect(await countFullSyncs()).toEqual(fullSyncs);
});

it('fences a primary that returns, and shows the writes that a failback discards', async () => {
  const { primary, second, location, archiver } = await startPair();
  await second.startStandby(location).reachNow();
  await expect(primary.startStandby(location).ended).rejects.toThrow('is a primary');
  await archiver.stop();
  await promoteStandby({ ...second.options, force: true });
  await primary.use((client) => client.set('orphan', 'lost'));
  await second.use((client) => client.set('fresh', 'kept'));
  await primary.startArchiver(location);
  await untilProblem(primary, /CLUSTER_DEMOTED.*its standby has been promoted/);
  await demoteCluster(primary.options);
  await expect(
    primary.use((client) => client.eval('return redis.call("del", KEYS[1])', 1, 'orphan')),
  ).rejects.toThrow(/^READONLY/);

  const back = new MemoryArchive().connect().location;
  await second.startArchiver(back);
  const failback = { previousLocation: location };
  const preview = await previewFailback({
    ...primary.options,
    ...failback,
    location: back,
    key: KEY,
  });
  expect(preview).toMatchObject({ isLossless: false, writeCount: 1, warnings: [] });
  expect(preview?.writes).toMatchObject([{ command: 'SET', keys: [Buffer.from('orphan')] }]);
  await expect(primary.startStandby(location).ended).rejects.toThrow('itself');
  await expect(primary.startStandby(back, failback).ended).rejects.toThrow(
    /archived 1 writes.*options.discard/,
  );
  const servers = primary.local.proxies.flatMap(({ redis }) => redis);
  const keyspaces = await Promise.all(
    servers.map(({ address }) => queryText(address, 'EXISTS', 'orphan')),
  );
  expect(keyspaces).toContain('1');

  await primary.startStandby(back, { ...failback, discard: true }).reachNow();
  await demoteCluster(second.options);
  await promoteStandby(primary.options);
  expect(await primary.readStrings()).toEqual({ ...DATA, fresh: 'kept' });
});

it('stays demoted through restarts and a failover, until that is undone', async () => {
  const { primary } = await startPair({ spareProxies: 1 });
  const write = () => primary.use((client) => client.set('key:1', 'changed'));
  await demoteCluster(primary.options);
  const { broker, proxies } = primary.local;
  await killAll([broker, ...proxies]);
  await reviveAll([broker, ...proxies]);
  await primary.local.waitUntilHealthy();
  await primary.local.killHost({ key: 'key:1' });
  await expect(write()).rejects.toThrow(/^READONLY/);
  await expect(
    primary.use((client) => client.multi().del('key:1').del('key:2').exec()),
  ).rejects.toThrow('EXECABORT');
  await expect(
    primary.local.brokerClient.changeClusterConfig('demo', { role: 'primary' }),
  ).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
  expect(await primary.readStrings()).toEqual(DATA);
  await undoDemotion(primary.options);
  expect(await write()).toBe('OK');
});

it('keeps its copy of a shard that restarts empty at the primary', async () => {
  const { primary, second, location } = await startPair({ replicas: 0 });
  await second.startStandby(location).reachNow();
  const [server] = await listServers(primary, 1);
  await server!.restart();
  await untilProblem(second, /STANDBY_BEHIND.*keeps its data.*shard 1 restarted empty/);
  await promoteStandby({ ...second.options, force: true });
  expect(await second.readStrings()).toEqual(DATA);
});

it('stops at a time, and its promotion leaves the primary alone', async () => {
  const { primary, second, location, archiver } = await startPair();
  const at = archiver.time;
  await primary.use((client) => client.flushall());
  await archiver.reachNow();
  const clone = second.startStandby(location, { at });
  await promoteStandby(
    await until('it exists', () => getStandby(second.options).then(() => second.options), WAIT),
  );
  expect(await clone.ended).toEqual({ promotedTime: at });
  expect(await second.readStrings()).toEqual(DATA);
  expect(await location.get('promotion')).toBeNull();
});

it.runIf(findProgram('cc')).each([
  ['the snapshot', 'a standby'],
  ['the log', 'a standby'],
  ['the snapshot', 'a clone'],
  ['the log', 'a clone'],
])('keeps a search index from %s as %s, on every server', async (source, kind) => {
  const shape = { shards: 1, modules: [compileModule(SEARCH_MODULE)] };
  const [primary, second] = await Promise.all([startSite(shape), startEmptySite(shape)]);
  const { location } = new MemoryArchive().connect();
  const createIndex = () => primary.use((client) => client.call('FT.CREATE', 'notes'));
  if (source === 'the snapshot') await createIndex();
  const archiver = await primary.startArchiver(location);
  if (source === 'the log') await createIndex();
  await primary.use((client) => client.hset('note', 'kind', 'memo'));
  await archiver.reachNow();
  const at = kind === 'a clone' ? archiver.time : undefined;
  if (at === undefined) await demoteCluster(primary.options);
  else await primary.use((client) => client.call('FT.DROPINDEX', 'notes'));
  await archiver.reachNow();

  second.startStandby(location, { at });
  await untilSettled(second);
  await promoteStandby(second.options);
  expect(await second.use((client) => client.call('FT.SEARCH', 'notes', '*'))).toBe(1);
  const { nodes } = (await second.local.brokerClient.cluster(second.local.name))!;
  const servers = await listServers(second, nodes.find(({ slots }) => slots.length > 0)!.shard!);
  const counts = servers.map(({ address }) => queryText(address, 'FT.SEARCH', 'notes', '*'));
  expect(await Promise.all(counts)).toEqual(['1', '1']);
});

it('is promoted without the store only if told so, with TLS and the latest users and settings', async () => {
  const { primary, second, location, store } = await startPair({ secure: true });
  const rules = ['on', '>secret', '~*', '+@all'];
  await setUser({ ...primary.options, user: 'former', rules });
  const { caFile, certFile, keyFile } = second.local.credentialFiles!.tls!;
  const standby = second.startStandby(location, {
    tls: { ...second.options.tls, caFile, certFile, keyFile },
  });
  await standby.reachNow();
  await deleteUser({ ...primary.options, user: 'former' });
  await setUser({ ...primary.options, user: 'app', rules });
  await changeSettings({ ...primary.options, settings: { 'maxmemory-policy': 'allkeys-lru' } });
  await standby.reachNow();
  await untilSettled(second);
  store.isDown = true;
  await expect(promoteStandby({ ...second.options, force: true })).rejects.toThrow(
    /not promoted.*the store is down/,
  );
  await promoteStandby({ ...second.options, force: true, unfenced: true });
  store.isDown = false;
  const { users } = await second.local.brokerClient.users('demo');
  expect(users).toEqual((await primary.local.brokerClient.users('demo')).users);
  await second.use(async (client) => {
    await client.auth('app', 'secret');
    expect(await client.get('key:1')).toBe('1');
    expect(await client.config('GET', 'maxmemory-policy')).toContain('allkeys-lru');
  });
});
