import { encodeSlotMemoryStep, encodeSlotTraffic } from '@undermoon/cluster-meta';
import { err, ok } from '@undermoon/runtime';
import { EventEmitter, once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { createBroker } from '../src/index.ts';
import type { FetchSlotStats } from '../src/proxies/sample-cluster.ts';

const MB = 1_000_000;

async function startWith(fetchSlotStats: FetchSlotStats) {
  const broker = createBroker({
    proxyGateway: {
      fetchSlotStats,
      fetchRunIds: async () => [],
      fetchExistingData: async () => [],
      fetchRoles: async () => null,
      fetchStatus: async () => null,
    },
  });
  onTestFinished(() => broker.close());
  const { client } = await broker.start();
  for (const n of [1, 2]) {
    const nodes = [`10.0.0.${n}:7001`, `10.0.0.${n}:7002`] as const;
    await client.addProxy({ proxyAddress: `10.0.0.${n}:6001`, nodes });
  }
  await client.createCluster('demo', { nodeNumber: 4 });
  return client;
}

/** The first master has 10 MB in each of four slots. The second is empty. */
function reportMemory(proxy: string, maxBytes: number): ReturnType<FetchSlotStats> {
  const slots =
    proxy === '10.0.0.1:6001' ? [0, 1, 2, 3].map((slot) => [slot, 10 * MB] as const) : [];
  const sizes = { datasetBytes: slots.length * 10 * MB, usedBytes: slots.length * 10 * MB };
  const scan = { cursor: '0', scannedKeys: slots.length, keyCount: slots.length, slots };
  return Promise.resolve(
    ok(encodeSlotMemoryStep({ ...scan, ...sizes, maxBytes, isEvicting: false })),
  );
}

test('plans within maxmemory, and applies the plan', async () => {
  const client = await startWith((proxy) => reportMemory(proxy, 20 * MB));
  const plan = await client.planRebalance('demo', { by: 'memory' });
  expect(plan.masters.map(({ after }) => after.bytes)).toEqual([30 * MB, 10 * MB]);
  expect(plan.warnings).toMatchObject([{ code: 'INSUFFICIENT_MEMORY', master: '10.0.0.1:7001' }]);
  await client.moveSlots('demo', plan.moves);
  const { migrations } = await client.migrations('demo');
  expect(migrations.map(({ task }) => task.slots.ranges)).toEqual([plan.moves[0]?.ranges]);
  await expect(client.planRebalance('demo', { by: 'memory' })).rejects.toMatchObject({
    code: 'MIGRATION_RUNNING',
  });
});

test('counts only the traffic during the measurement, and names a hot slot', async () => {
  let reads = 0;
  const client = await startWith(async (proxy, [metric]) => {
    if (metric === 'MEMORY') return reportMemory(proxy, 0);
    const slots = proxy === '10.0.0.1:6001' ? [[1, 1e9] as const, [2, 1e6 * ++reads] as const] : [];
    return ok(encodeSlotTraffic({ bootId: 'a', slots }));
  });
  expect(await client.planRebalance('demo', { by: 'traffic', sampleSeconds: 1 })).toMatchObject({
    moves: [],
    warnings: [{ code: 'SLOT_TOO_LARGE', slot: 2 }],
  });
});

test('never takes a proxy that fails for an idle one', async () => {
  const client = await startWith(async (proxy) =>
    proxy === '10.0.0.1:6001' ? reportMemory(proxy, 0) : err('FAILED', 'timed out'),
  );
  await expect(client.planRebalance('demo', { by: 'memory' })).rejects.toMatchObject({
    code: 'STATS_UNAVAILABLE',
    message: expect.stringContaining('10.0.0.2:6001: timed out') as string,
  });
});

test('measures once at a time, and discards a measurement of an outdated layout', async () => {
  const events = new EventEmitter();
  const [started, released] = [once(events, 'started'), once(events, 'released')];
  const client = await startWith(async (proxy) => {
    events.emit('started');
    await released;
    return reportMemory(proxy, 0);
  });
  const plan = () =>
    client.planRebalance('demo', { by: 'memory' }).catch((error: unknown) => error);
  const first = plan();
  await started;
  expect(await plan()).toMatchObject({
    message: expect.stringContaining('already being measured') as string,
  });
  const { nodes } = (await client.cluster('demo'))!;
  const [from, to] = nodes.filter(({ role }) => role === 'master').map(({ address }) => address);
  await client.moveSlots('demo', [{ from: from!, to: to!, ranges: [[0, 0]] }]);
  events.emit('released');
  expect(await first).toMatchObject({
    message: expect.stringContaining('changed during') as string,
  });
  await client.commitMigration((await client.migrations('demo')).migrations[0]!.task);
  expect(await plan()).toMatchObject({ by: 'memory' });
});
