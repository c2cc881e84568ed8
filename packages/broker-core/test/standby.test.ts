import type { StandbyReport, StandbyShape } from '@undermoon/broker-api';
import { createBrokerClient } from '@undermoon/broker-api/client';
import {
  buildSetCluster,
  buildSetRepl,
  clusterConfigFields,
  isSuperseded,
} from '@undermoon/cluster-meta';
import { expect, onTestFinished, test } from 'vitest';
import { addProxies, BACKUP_REPORT, startBroker } from './http-fixture.ts';
import { address as toAddress, DEMO } from './store-fixture.ts';

const params = { name: DEMO };
const HALVES = [
  { id: 3, slots: [[0, 8191]] },
  { id: 7, slots: [[8192, 16_383]] },
] as const;
const SHAPE: StandbyShape = {
  runner: 'first',
  archiveId: 'a1',
  location: '/backup',
  shards: HALVES,
  replicas: 1,
  lostServers: [],
  replacesData: false,
};
const REPORT: StandbyReport = {
  runner: 'first',
  phase: 'following',
  pointTime: null,
  isFinal: false,
  missingReplicas: 0,
  error: null,
  hasPromotionFailed: false,
};

async function setUp() {
  const running = await startBroker();
  const { client, broker } = running;
  await addProxies(client, 3);
  return {
    ...running,
    shape: (change: Partial<StandbyShape> = {}) =>
      client.call('shapeStandby', { params, body: { ...SHAPE, ...change } }),
    report: (change: Partial<StandbyReport> = {}) =>
      client.call('reportStandby', { params, body: { ...REPORT, ...change } }),
    getRole: async () => (await client.call('clusterRoles')).roles[0],
    getShards: () => broker.state().clusters.get(DEMO)!.shards,
  };
}

test('a standby keeps its data while it grows, and its proxies get no roles for them', async () => {
  const { client, shape, getShards } = await setUp();
  await shape();
  const before = getShards();
  const add = (...ids: number[]) =>
    shape({ shards: [...HALVES, ...ids.map((id) => ({ id, slots: [] }))] });
  await expect(add(8, 9)).rejects.toThrow('need 2 more servers');
  await expect(shape({ shards: [HALVES[0]] })).rejects.toThrow('slot 8192 has no owner');
  await expect(client.changeShape(DEMO, { shards: 1 })).rejects.toMatchObject({
    code: 'ROLE_MISMATCH',
  });
  expect(getShards()).toEqual(before);
  await add(8);
  const after = getShards();
  expect(after.map(({ id, servers }) => [id, servers.length])).toEqual([
    [3, 2],
    [7, 2],
    [8, 2],
  ]);
  // The free servers are on one host, so one other must move. Every shard keeps a copy.
  const countKept = ({ servers }: (typeof before)[number], i: number): number =>
    servers.filter(({ address }) => after[i]!.servers.some((each) => each.address === address))
      .length;
  expect(before.map(countKept).toSorted((a, b) => a - b)).toEqual([1, 2]);

  const [server] = after[0]!.servers;
  const meta = (await client.proxy(server!.proxy))!;
  expect(buildSetRepl(meta).entries.map(({ nodeAddress }) => nodeAddress)).not.toContain(
    server!.address,
  );
  const { local, peers, config } = buildSetCluster(meta);
  expect([...local, ...peers].flatMap(({ slots }) => slots)).toEqual([]);
  // An earlier release must refuse the cluster, instead of serving it.
  expect(clusterConfigFields(config)).toContainEqual(['required_features', 'role']);
});

test('a standby has the key prefixes of its point, and no others', async () => {
  const { client, shape, getShards } = await setUp();
  const getPrefixes = async () => (await client.cluster(DEMO))?.config.keyPrefixes;
  await shape();
  expect(await getPrefixes()).toBeUndefined();
  await shape({ keyPrefixes: 'rq:*' });
  expect(await getPrefixes()).toEqual(['rq:']);
  await expect(shape({ keyPrefixes: 'rq' })).rejects.toThrow('key_prefixes');
  const shards = getShards().map(({ id, slots, servers }) => ({
    id,
    slots,
    servers: servers.map(({ address }) => ({ address, runId: 'a'.repeat(40) })),
  }));
  await client.call('promoteStandby', {
    params,
    body: { runner: 'first', shards, keyPrefixes: 'bull:*' },
  });
  expect(await getPrefixes()).toEqual(['bull:']);
  // A failback replaces them.
  await client.call('changeRole', { params, body: { from: 'primary', to: 'fenced' } });
  await shape({ archiveId: 'a2', replacesData: true });
  expect(await getPrefixes()).toBeUndefined();
});

test('in ordered mode, the shards of a standby have the servers of their positions', async () => {
  const { client, broker } = await startBroker({ enableOrderedProxy: true });
  for (const index of [0, 1, 3, 4, 6, 7]) {
    const host = `10.0.0.${index}`;
    await client.addProxy({
      proxyAddress: `${host}:6001`,
      nodes: [toAddress(`${host}:7001`)],
      index,
    });
  }
  const shape = async (ids: number[], replicas = 1): Promise<string[]> => {
    const shards = ids.map((id, i) => ({ id, slots: i === 0 ? [[0, 16_383] as const] : [] }));
    await client.call('shapeStandby', { params, body: { ...SHAPE, shards, replicas } });
    const { clusters, proxies } = broker.state();
    return clusters
      .get(DEMO)!
      .shards.map(
        ({ id, servers }) =>
          `${id}: ${servers.map(({ proxy }) => proxies.get(proxy)!.index).join()}`,
      );
  };
  expect(await shape([3, 7])).toEqual(['3: 0,1', '7: 4,3']);
  expect(await shape([3, 7, 8])).toEqual(['3: 0,1', '7: 4,3', '8: 6,7']);
  await expect(shape([3, 7, 8, 9])).rejects.toThrow('raise spec.shards');
  expect(await shape([7, 8])).toEqual(['8: 0,1', '7: 4,3']);
  expect(await shape([7, 8], 0)).toEqual(['8: 0', '7: 3']);
});

test('one process runs a standby at a time, and a request for its promotion expires', async () => {
  const { client, clock, shape, report, getRole } = await setUp();
  await shape();
  await report({ pointTime: Math.floor(clock.now()) - 2000 });
  expect(await client.call('metrics')).toMatch(
    /standby_ready\{cluster="demo"\} 1\n[^]*standby_lag_seconds\{cluster="demo"\} 2/,
  );
  await expect(report({ runner: 'second' })).rejects.toMatchObject({ code: 'IN_USE' });
  await expect(shape({ runner: 'second' })).rejects.toMatchObject({ code: 'IN_USE' });
  await client.call('requestPromotion', { params, body: { mode: 'forced' } });
  expect(await getRole()).toMatchObject({ isRunning: true, promotion: 'forced' });
  clock.pass(61);
  expect(await getRole()).toMatchObject({
    isRunning: false,
    promotion: null,
    lagMs: expect.closeTo(63_000, -4) as number,
  });
  await report({ runner: 'second' });
  const promoting = client.call('promoteStandby', {
    params,
    body: { runner: 'first', shards: [] },
  });
  await expect(promoting).rejects.toMatchObject({ code: 'IN_USE' });
});

test('a cluster whose standby was promoted is fenced, and loses its data only with consent', async () => {
  const { client, shape, getRole } = await setUp();
  await client.createCluster(DEMO, { shards: 2 });
  await client.changeClusterConfig(DEMO, { backup_archive_id: 'a1' });
  await expect(shape({ replacesData: true })).rejects.toThrow('demote it first');
  await client.reportBackup(DEMO, { ...BACKUP_REPORT, isSuperseded: true });
  await client.reportBackup(DEMO, BACKUP_REPORT);
  expect(await getRole()).toMatchObject({ role: 'fenced', isSuperseded: true });
  const resuming = client.call('changeRole', { params, body: { from: 'fenced', to: 'primary' } });
  await expect(resuming).rejects.toThrow('both would take writes');
  await expect(shape()).rejects.toThrow('has data that is not from this archive');
  await shape({ archiveId: 'a2', replacesData: true });
  expect(await getRole()).toMatchObject({ role: 'standby', isSuperseded: false });
  expect(await client.backups()).toEqual([]);
});

test('a backup token fences a cluster only while a standby of its archive is enabled', async () => {
  const { client, broker } = await startBroker({ token: 'a'.repeat(32) });
  await addProxies(client, 3);
  await client.createCluster(DEMO, { shards: 2 });
  const enable = (isEnabled = true) =>
    client.call('enableStandby', { params, body: { isEnabled } });
  await expect(enable()).rejects.toMatchObject({ code: 'ARCHIVE_MISMATCH' });
  const token = await client.createToken('archiver', {
    role: 'backup',
    clusters: [DEMO],
  });
  const archiver = createBrokerClient({ brokers: [broker.url], token });
  onTestFinished(() => archiver.close());
  const tryFencing = async (): Promise<boolean> => {
    const [{ canFence } = {}] = await archiver.backups();
    await archiver.reportBackup(DEMO, { ...BACKUP_REPORT, isSuperseded: true });
    const { config } = (await client.cluster(DEMO))!;
    expect([config.role !== undefined, isSuperseded(config)]).toEqual([canFence, canFence]);
    return canFence === true;
  };
  const useArchive = (id: string) => client.changeClusterConfig(DEMO, { backup_archive_id: id });
  await useArchive('a0');
  await enable();
  await useArchive('a1');
  expect(await tryFencing()).toBe(false);
  const enabling = archiver.call('enableStandby', { params, body: { isEnabled: true } });
  await expect(enabling).rejects.toMatchObject({ code: 'FORBIDDEN' });
  await enable();
  await enable(false);
  expect(await tryFencing()).toBe(false);
  // The rejected reports have left nothing that keeps a demotion from being undone.
  await client.call('changeRole', { params, body: { from: 'primary', to: 'fenced' } });
  await client.call('changeRole', { params, body: { from: 'fenced', to: 'primary' } });
  await enable();
  expect(await tryFencing()).toBe(true);
});

test.each(['fenced', 'demoted', 'superseded'])(
  'a cluster that is %s leaves its archive only with consent',
  async (state) => {
    const { client } = await setUp();
    await client.createCluster(DEMO, { shards: 2 });
    const useArchive = (id: string) => client.changeClusterConfig(DEMO, { backup_archive_id: id });
    await useArchive('a1');
    await client.call('changeRole', { params, body: { from: 'primary', to: 'fenced' } });
    if (state === 'demoted')
      await client.call('changeRole', { params, body: { from: 'fenced', to: 'demoted' } });
    if (state === 'superseded')
      await client.reportBackup(DEMO, { ...BACKUP_REPORT, isSuperseded: true });
    for (const id of ['a2', '']) await expect(useArchive(id)).rejects.toThrow('--undo" first');
    await client.call('changeRole', { params, body: { from: 'demoted', to: 'fenced' } });
    const body = { from: 'fenced', to: 'primary', leavesArchive: true } as const;
    await client.call('changeRole', { params, body });
    const { config } = (await client.cluster(DEMO))!;
    expect([config.role, config.superseded, await client.backups()]).toEqual([
      undefined,
      undefined,
      [],
    ]);
    await useArchive('a2');
  },
);

test("a standby's last point outlasts its process, but not its archive", async () => {
  const { shape, report, getRole } = await setUp();
  const getLast = async () => (await getRole())?.lastSequence;
  await shape();
  // As 0.2 does.
  await report({ pointTime: 90 });
  await report({ phase: 'loading' });
  expect(await getLast()).toBe(90);
  await report({ pointTime: 99, sequence: 100, phase: 'stopped' });
  await shape({ runner: 'second' });
  await report({ runner: 'second', phase: 'loading' });
  expect(await getLast()).toBe(100);
  await shape({ runner: 'second', archiveId: 'a2', replacesData: true });
  expect(await getLast()).toBeUndefined();
});
