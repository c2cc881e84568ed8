import { expect, test } from 'vitest';
import { addProxies, startBroker, type RunningBroker } from './http-fixture.ts';
import { buildStatuses, proxyAt } from './store-fixture.ts';

async function startWithProxies(count: number, usedBytes = 0): Promise<RunningBroker> {
  const running: RunningBroker = await startBroker({
    proxyGateway: {
      fetchEpoch: async () => (await running.client.topology()).globalEpoch,
      fetchMemory: () => Promise.resolve({ usedBytes, maxBytes: 100, isEvicting: false }),
      fetchServers: (proxy) => Promise.resolve(proxy === proxyAt(4) ? 'legacy' : []),
    },
  });
  await addProxies(running.client, count);
  return running;
}

test('the broker carries out a change of shape by itself', async () => {
  const { broker, client } = await startWithProxies(3);
  const preview = await client.previewChange({ kind: 'createCluster', name: 'demo', shards: 3 });
  expect(preview.shape).toMatchObject({ replicas: 1, addedShards: [1, 2, 3] });
  await client.createCluster('demo', { shards: 2, replicas: 0 });
  const plan = await client.previewChange({ kind: 'changeShape', name: 'demo', shards: 3 });
  expect(plan).toMatchObject({ slotCount: 5461, addedProxies: [proxyAt(3)] });

  const started = new Promise((resolve) => broker.once('migration-started', resolve));
  const reached = new Promise((resolve) => broker.once('shape-reached', resolve));
  await client.changeShape('demo', { shards: 3 });
  await started;
  expect((await client.clusterInfo('demo')).shape).toMatchObject({ phase: 'migrating' });
  expect((await client.topology()).clusters.get('demo')?.plannedShards).toHaveLength(3);
  for (const { task } of (await client.migrations('demo')).migrations) {
    await client.commitMigration(task);
  }
  await reached;
  expect((await client.clusterInfo('demo')).shape).toEqual({
    shards: 3,
    replicas: 0,
    desiredShards: 3,
    desiredReplicas: 0,
    phase: 'complete',
    blocker: null,
  });
  const { events } = await client.events({ cluster: 'demo' });
  expect(events.map(({ message }) => message)).toEqual([
    'Cluster demo was created with 2 shards without replicas.',
    'Cluster demo is changing to 3 shards without replicas.',
    'Shard 3 was added to cluster demo.',
    'Slot migration in cluster demo started with 2 tasks.',
    'Slot migration in cluster demo finished.',
    'Cluster demo has 3 shards without replicas.',
  ]);
});

test('a scale-in needs enough memory, and no shape uses a proxy of undermoon 0.6', async () => {
  const { client } = await startWithProxies(4, 50);
  await expect(client.createCluster('demo', { shards: 4 })).rejects.toThrow(/undermoon 0\.6/);
  await client.createCluster('demo', { shards: 2 });
  await expect(client.changeShape('demo', { shards: 1 })).rejects.toMatchObject({
    code: 'INSUFFICIENT_MEMORY',
  });
  await client.changeShape('demo', { shards: 1, isForced: true });
});

test('a request for a shape with an unknown field is rejected', async () => {
  const { client, ask } = await startWithProxies(2);
  await client.createCluster('demo', { shards: 1 });
  for (const body of [{ shard: 2 }, { node_number: 4 }]) {
    expect(await ask('PUT', '/api/v3/clusters/shape/demo', body)).toMatchObject({ status: 400 });
  }
});

test('the broker cancels the migrations to a lost new shard of a cache', async () => {
  let isLost = false;
  const { broker, client }: RunningBroker = await startBroker({
    proxyGateway: {
      fetchEpoch: async () => (await client.topology()).globalEpoch,
      fetchServers: () => Promise.resolve([]),
      fetchStatus: async (proxy) =>
        isLost && proxy === proxyAt(3)
          ? null
          : (buildStatuses(await client.topology()).find((each) => each.proxy === proxy)?.servers ??
            null),
      requestCancel: () => Promise.resolve('cancelled'),
    },
  });
  await addProxies(client, 3);
  await client.createCluster('demo', { shards: 2, replicas: 0, recreateLostShards: true });
  const started = new Promise((resolve) => broker.once('migration-started', resolve));
  const cancelled = new Promise((resolve) => broker.once('migration-cancelled', resolve));
  await client.changeShape('demo', { shards: 3 });
  await started;
  isLost = true;
  await client.reportFailure(proxyAt(3), 'coordinator');
  await expect(client.failover(proxyAt(3))).rejects.toThrow('no witness');
  await cancelled;
  expect((await client.clusterInfo('demo')).shape).toMatchObject({ desiredShards: 3 });
});

test('a creation with an unknown field is rejected, unless it is one of undermoon 0.6', async () => {
  const { ask } = await startWithProxies(2);
  const create = (body: object) => ask('POST', '/api/v3/clusters/meta/demo', body);
  expect(await create({ shards: 1, replica: 0 })).toMatchObject({
    status: 400,
    text: expect.stringContaining('replica') as string,
  });
  expect(await create({ node_number: 4, comment: '' })).toMatchObject({ status: 200 });
});
