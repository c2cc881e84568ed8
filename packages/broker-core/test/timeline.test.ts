import { getSyncState } from '@undermoon/cluster-meta';
import { createHash, randomBytes } from 'node:crypto';
import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { metaStoreToJson, type TimelineEvent } from '@undermoon/broker-api';
import { createBrokerClient, type BrokerClient } from '@undermoon/broker-api/client';
import { silentLogger, type Logger } from '@undermoon/runtime';
import { startKubernetesStub } from '@undermoon/testkit';
import { expect, onTestFinished, test } from 'vitest';
import { emptyStore } from '../src/core/state/model.ts';
import { ConfigMapStore } from '../src/persistence/kubernetes/config-map-store.ts';
import { addProxies, bearer, startBroker, type RunningBroker } from './http-fixture.ts';
import {
  buildSyncRequest,
  DEMO,
  EXPANDING_DUMP,
  proxyAt,
  listDemoShards,
} from './store-fixture.ts';

const POLL = { timeout: 20_000, interval: 10 };

/** Returns a function that fetches the events since its last call. */
async function follow(client: BrokerClient): Promise<() => Promise<readonly TimelineEvent[]>> {
  let { cursor } = await client.events();
  return async () => {
    const page = await client.events({ cursor });
    cursor = page.cursor;
    return page.events;
  };
}

function connect({ broker }: RunningBroker, options: object): BrokerClient {
  const client = createBrokerClient({ brokers: [broker.address], ...options });
  onTestFinished(() => client.close());
  return client;
}

async function syncShards(
  running: RunningBroker,
  kind: 'mark-out-of-sync' | 'mark-in-sync',
): Promise<void> {
  await running.client.syncShards(getShards(running).map((shard) => buildSyncRequest(shard, kind)));
}

/** Starts a broker with one cluster whose replicas are all in sync. */
async function startSyncedCluster(
  size: { proxies: number; nodes: number },
  logger = silentLogger,
): Promise<RunningBroker> {
  const running = await startBroker({ logger });
  await addProxies(running.client, size.proxies);
  await running.client.createCluster(DEMO, { nodeNumber: size.nodes, durability: 'async' });
  await syncShards(running, 'mark-in-sync');
  return running;
}

function recordWarnings(): { logger: Logger; warnings: string[] } {
  const warnings: string[] = [];
  return { logger: { ...silentLogger, warn: (_, message) => warnings.push(message) }, warnings };
}

function getShards({ broker }: RunningBroker) {
  return listDemoShards(broker.state());
}

async function scrape({ broker }: RunningBroker): Promise<string> {
  return (await fetch(`http://${broker.metricsAddress}/metrics`)).text();
}

test('records a blocked failover once, and then its end', async () => {
  const { logger, warnings } = recordWarnings();
  const running = await startBroker({ failureQuorum: 1, metricsAddress: '127.0.0.1:0', logger });
  const { client } = running;
  const coordinator = connect(running, { reporterId: () => 'c1' });
  await addProxies(client, 2);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  const next = await follow(client);
  await syncShards(running, 'mark-in-sync');
  expect(await next()).toEqual([]);
  expect(await scrape(running)).toContain('undermoon_broker_failovers_total{cluster="demo"} 0\n');

  await syncShards(running, 'mark-out-of-sync');
  await coordinator.reportFailure(proxyAt(1), 'c1');
  for (let retry = 0; retry < 3; retry++) {
    await expect(coordinator.failover(proxyAt(1))).rejects.toMatchObject({
      code: 'FAILOVER_BLOCKED',
    });
  }
  expect(await next()).toMatchObject([
    {
      kind: 'replica-out-of-sync',
      severity: 'warning',
      proxy: proxyAt(2),
      master: '10.0.0.1:7001',
      replica: '10.0.0.2:7002',
    },
    { kind: 'replica-out-of-sync', proxy: proxyAt(1) },
    { kind: 'proxy-down', cluster: DEMO, actor: null },
    {
      kind: 'failover-blocked',
      severity: 'critical',
      cluster: DEMO,
      master: '10.0.0.1:7001',
      reason: 'REPLICA_OUT_OF_SYNC',
      message: expect.stringContaining('REPLICA_OUT_OF_SYNC') as string,
    },
  ]);
  expect(warnings).toEqual([
    'replica out of sync',
    'replica out of sync',
    'proxy down',
    'failover blocked',
  ]);
  expect((await scrape(running)).split('\n')).toEqual(
    expect.arrayContaining([
      'undermoon_broker_failovers_blocked{cluster="demo"} 1',
      'undermoon_broker_failovers_blocked_total{cluster="demo"} 1',
      'undermoon_broker_shard_replica_state{cluster="demo",shard="1",state="out-of-sync"} 1',
      'undermoon_broker_shard_replica_state{cluster="demo",shard="2",state="missing"} 1',
    ]),
  );

  await coordinator.withdrawReport(proxyAt(1), 'c1');
  await syncShards(running, 'mark-in-sync');
  await coordinator.failover(proxyAt(1));
  expect(await next()).toMatchObject([
    { kind: 'proxy-up' },
    { kind: 'failover-unblocked', master: '10.0.0.1:7001' },
    { kind: 'replica-in-sync' },
    { kind: 'replica-in-sync' },
    { kind: 'failover', severity: 'warning', actor: null },
  ]);
  await coordinator.failover(proxyAt(2), { isForced: true }).catch(() => undefined);
  expect((await next())[0]).toMatchObject({
    kind: 'failover',
    severity: 'critical',
    actor: 'anonymous',
  });
  expect(await scrape(running)).toContain('undermoon_broker_failovers_total{cluster="demo"} 3\n');
  await client.deleteCluster(DEMO);
  expect(await scrape(running)).not.toContain('cluster="demo"');
});

test('records no warning for a drain', async () => {
  const running = await startSyncedCluster({ proxies: 2, nodes: 4 });
  const { client } = running;
  const next = await follow(client);

  await client.drainProxy(proxyAt(1));
  const promoting = getShards(running).filter(({ sync }) => getSyncState(sync) === 'promoting');
  await client.syncShards(promoting.map((shard) => buildSyncRequest(shard, 'mark-out-of-sync')));
  expect(await next()).toMatchObject([
    { kind: 'proxy-drained', severity: 'info' },
    { kind: 'replica-out-of-sync', severity: 'info' },
  ]);
});

test('records no warning for the restart of a drained proxy', async () => {
  const { logger, warnings } = recordWarnings();
  const running = await startSyncedCluster({ proxies: 2, nodes: 4 }, logger);
  await running.client.drainProxy(proxyAt(1));
  await syncShards(running, 'mark-in-sync');
  const next = await follow(running.client);
  await syncShards(running, 'mark-out-of-sync');
  await running.client.reportFailure(proxyAt(1), 'c1');
  expect((await next()).map(({ severity }) => severity)).toEqual(['info', 'info', 'info']);
  expect(warnings).toEqual([]);
});

test('records no warning for the replicas of shards that receive their first slots', async () => {
  const running = await startBroker();
  await running.client.restoreMetadata(EXPANDING_DUMP);
  await syncShards(running, 'mark-in-sync');
  const next = await follow(running.client);
  await syncShards(running, 'mark-out-of-sync');
  expect((await next()).map(({ severity }) => severity)).toEqual([
    'warning',
    'warning',
    'info',
    'info',
  ]);
});

test('records that a master has restarted, even if its replica stays in sync', async () => {
  const running = await startSyncedCluster({ proxies: 2, nodes: 4 });
  const { client } = running;
  const next = await follow(client);
  const [shard] = getShards(running);
  await client.syncShards([
    { ...buildSyncRequest(shard!, 'mark-in-sync'), masterRunId: 'f'.repeat(40) },
  ]);
  expect(await next()).toMatchObject([
    {
      kind: 'master-restarted',
      severity: 'critical',
      proxy: shard?.masterProxy,
      master: shard?.master,
    },
  ]);
});

test('records a clean restart only if it interrupted a promotion with async durability', async () => {
  const running = await startSyncedCluster({ proxies: 2, nodes: 4 });
  const next = await follow(running.client);
  const restart = async (index: number): Promise<string[]> => {
    const request = buildSyncRequest(getShards(running)[index]!, 'mark-in-sync');
    await running.client.syncShards([
      { ...request, masterRunId: 'f'.repeat(40), isCleanRestart: true },
    ]);
    return (await next()).map(({ kind }) => kind);
  };
  expect(await restart(0)).toEqual([]);
  await running.client.drainProxy(getShards(running)[1]!.masterProxy);
  expect(await restart(1)).toContain('master-restarted');
});

test('records no warning for the sync after a clean restart', async () => {
  const running = await startSyncedCluster({ proxies: 2, nodes: 4 });
  const next = await follow(running.client);
  const [restarted, other] = getShards(running).map((shard) =>
    buildSyncRequest(shard, 'mark-out-of-sync'),
  );
  await running.client.syncShards([
    { ...restarted!, masterRunId: 'f'.repeat(40), isCleanRestart: true },
    other!,
  ]);
  expect((await next()).map(({ severity }) => severity)).toEqual(['info', 'warning']);
});

test('records one event per operation on a large cluster', async () => {
  const running = await startSyncedCluster({ proxies: 8, nodes: 12 });
  const { client } = running;
  const next = await follow(client);
  await syncShards(running, 'mark-out-of-sync');
  await client.addNodes(DEMO, 4);
  await client.expandCluster(DEMO);
  for (;;) {
    const ranges = (await client.cluster(DEMO))?.nodes.flatMap((node) => node.slots);
    const slots = ranges?.find(({ tag }) => tag.kind === 'migrating');
    if (slots === undefined) break;
    await client.commitMigration({ clusterName: DEMO, slots });
  }
  const events = await next();
  expect(events.filter(({ master, replica }) => master ?? replica)).toEqual([]);
  expect(events.map(({ message }) => message)).toEqual([
    '6 replicas in cluster demo are out of sync.',
    '4 nodes were added to cluster demo.',
    expect.stringMatching(/^Slot migration in cluster demo started with \d+ tasks\.$/),
    'Slot migration in cluster demo finished.',
  ]);
});

test('names the actor, contains no secrets, and shows a limited token only its clusters', async () => {
  const running = await startBroker({ token: 'bootstrap secret' });
  const { client, ask } = running;
  await addProxies(client, 4);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  await client.createCluster('other', { nodeNumber: 4 });
  const token = await client.createToken('team', { role: 'admin', clusters: [DEMO] });
  // Claiming to be a coordinator does not hide the caller.
  const team = connect(running, { token, reporterId: () => 'c1' });
  await team.setUser(DEMO, 'app\u202E', { rules: ['on', '>app secret'] });
  await team.failover(proxyAt(1), { node: '10.0.0.1:7001' });
  expect((await team.events()).events).toMatchObject([
    { kind: 'cluster-created', actor: 'bootstrap' },
    {
      kind: 'user-set',
      actor: 'token:team',
      message: expect.stringContaining('app\uFFFD') as string,
    },
    { kind: 'failover', actor: 'token:team' },
  ]);
  expect((await team.events({ cluster: 'other' })).events).toEqual([]);
  const { text } = await ask('GET', '/api/v3/events', undefined, bearer('bootstrap secret'));
  for (const secret of [token, 'app secret']) {
    expect(text).not.toContain(secret);
    expect(text).not.toContain(createHash('sha256').update(secret).digest('hex'));
  }
});

test('a new cluster does not inherit the events of a former one with its name', async () => {
  const running = await startBroker({ token: 'bootstrap secret' });
  const { client } = running;
  await addProxies(client, 2);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  await client.setUser(DEMO, 'former', { rules: ['on'] });
  await client.deleteCluster(DEMO);
  const token = await client.createToken('next', { role: 'admin', clusters: [DEMO] });
  const next = connect(running, { token });
  expect((await client.events({ cluster: DEMO })).events).toHaveLength(3);
  expect((await next.events()).events).toMatchObject([{ kind: 'cluster-deleted' }]);

  await next.createCluster(DEMO, { nodeNumber: 4 });
  expect((await next.events()).events).toMatchObject([{ actor: 'token:next' }]);
  expect((await client.events({ cluster: DEMO })).events).toHaveLength(1);
  expect((await client.events()).events).toContainEqual(
    expect.objectContaining({ kind: 'user-set', cluster: null }),
  );
});

test('a long poll ends with a matching event, a revoked token or a shutdown', async () => {
  const running = await startBroker({
    token: 'bootstrap secret',
    internalLimits: { watchersMax: 1 },
    metricsAddress: '127.0.0.1:0',
  });
  const { broker, client } = running;
  const isWaiting = (): Promise<void> =>
    expect.poll(() => scrape(running), POLL).toContain('undermoon_broker_watchers 1\n');
  const first = { cursor: '0', waitMs: 60_000 };
  const created = client.events({ ...first, cluster: DEMO });
  await isWaiting();
  await expect(client.events(first)).rejects.toMatchObject({ code: 'OVERLOADED' });
  await addProxies(client, 2);
  await client.createCluster(DEMO, { nodeNumber: 4 });
  expect((await created).events).toMatchObject([{ kind: 'cluster-created' }]);

  const idle = { ...first, cluster: 'other' };
  const token = await client.createToken('reader', { role: 'read' });
  const revoked = connect(running, { token })
    .events(idle)
    .catch((error: unknown) => error);
  await isWaiting();
  await client.revokeToken('reader');
  expect(await revoked).toMatchObject({ code: 'UNAUTHORIZED' });

  const last = client.events(idle);
  await isWaiting();
  await broker.close();
  expect((await last).events).toEqual([]);
});

test('file storage keeps the timeline after a crash and after a shutdown', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'undermoon-timeline-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  const start = (name: string): Promise<RunningBroker> =>
    startBroker({ storage: { kind: 'file', path: join(directory, name, 'metadata') } });
  const first = await start('a');
  await addProxies(first.client, 3);
  const page = await first.client.events();
  expect(page.events).toHaveLength(3);
  const filter = (path: string): boolean => !/\.(lock|audit)/.test(path);
  await cp(join(directory, 'a'), join(directory, 'crashed'), { recursive: true, filter });
  await first.broker.close();
  for (const name of ['a', 'crashed'])
    expect(await (await start(name)).client.events()).toEqual(page);
});

test('brokers share the timeline in a ConfigMap, which drops old events before it is full', async () => {
  const stub = await startKubernetesStub();
  onTestFinished(() => stub[Symbol.asyncDispose]());
  const place = {
    name: 'state',
    namespace: 'default',
    connection: { server: stub.server, token: null, ca: null },
  };
  const first = await startBroker({ storage: { kind: 'kubernetes', ...place } });
  const second = await startBroker({ storage: { kind: 'kubernetes', ...place } });
  const waiting = second.client.events({ cursor: '0', waitMs: 60_000 });
  await addProxies(first.client, 1);
  const { events } = await waiting;
  expect(events).toMatchObject([{ kind: 'proxy-added' }]);

  const store = new ConfigMapStore({
    ...place,
    name: 'full',
    timeoutMs: 20_000,
    stateBytesMax: 2 ** 24,
  });
  onTestFinished(() => store.close());
  const timeline = [1, 2, 3, 4].map((id) => ({
    ...events[0]!,
    id,
    message: randomBytes(300_000).toString('base64'),
  }));
  await store.initialise(metaStoreToJson({ ...emptyStore(false), timeline }));
  expect((await store.get())?.dump).toMatchObject({ timeline: [{ id: 3 }, { id: 4 }] });
});

test('a restore keeps the timeline and its cursors, and a cursor outlives the storage', async () => {
  const { client } = await startBroker();
  await addProxies(client, 1);
  const { cursor } = await client.events();
  expect(await client.metadata()).not.toHaveProperty('timeline');
  await client.restoreMetadata({ ...EXPANDING_DUMP, timeline: [] });
  expect((await client.events()).events).toHaveLength(2);
  expect((await client.events({ cursor })).events).toMatchObject([{ kind: 'metadata-restored' }]);

  const empty = await startBroker();
  empty.clock.pass(1);
  await addProxies(empty.client, 1);
  expect((await empty.client.events({ cursor })).events).toMatchObject([{ kind: 'proxy-added' }]);
});

test('a standby mirrors the timeline, and reports on the metadata only after it takes over', async () => {
  const primary = await startBroker();
  const standby = await startBroker({ metricsAddress: '127.0.0.1:0' });
  await addProxies(primary.client, 2);
  await standby.client.restoreMetadata(metaStoreToJson(primary.broker.state()), {
    isStandby: true,
  });
  expect(await standby.client.events()).toEqual(await primary.client.events());
  expect(await scrape(standby)).toContain('undermoon_broker_is_leader 0\n');
  expect(await scrape(standby)).not.toMatch(/^undermoon_broker_(proxies|clusters)/m);
  await standby.client.drainProxy(proxyAt(1));
  expect(await scrape(standby)).toContain('undermoon_broker_proxies{state="free"} 1\n');
});
