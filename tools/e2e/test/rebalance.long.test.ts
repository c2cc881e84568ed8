import { planRebalance, rebalanceCluster } from '@undermoon/admin';
import { keySlot, startProgram, until } from '@undermoon/testkit';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { untilHealthy } from '../src/cluster-state.ts';
import { openIoredis } from '../src/ioredis-client.ts';
import { queryFields, queryText } from '../src/query-node.ts';
import { crashHost, getProxy, startTestCluster } from '../src/test-cluster.ts';
import { Workload } from '../src/workload.ts';
import { printedSeed, startNodes, useCluster } from './use-cluster.ts';

const CLI = fileURLToPath(new URL('../../../apps/undermoon/src/cli.ts', import.meta.url));
const TIMEOUT = { timeout: 400_000 };
const WAIT = { timeoutMs: 120_000 };

const running = useCluster(() => startTestCluster({ shards: 4 }));

const runCli = (...argv: string[]) =>
  startProgram(CLI, [
    'cluster',
    'rebalance',
    running().name,
    ...argv,
    '--broker',
    running().brokerUrl,
  ]).ended;

async function listMasters() {
  const cluster = await running().brokerClient.cluster(running().name);
  return (cluster?.nodes ?? []).filter(({ role }) => role === 'master');
}

/** Returns the highest value of the masters' Redis servers, relative to their average. */
async function measureSkew(read: (address: string) => Promise<number>): Promise<number> {
  const values = await Promise.all((await listMasters()).map(({ address }) => read(address)));
  console.info(values.join(' '));
  return (Math.max(...values) * values.length) / values.reduce((sum, value) => sum + value, 0);
}

const readMemory = async (address: string): Promise<number> =>
  Number((await queryFields(address, 'INFO', 'memory')).get('used_memory_dataset'));

/** Runs an action under a workload that must see no error and no wrong value. */
async function underLoad(label: string, action: () => Promise<void>): Promise<void> {
  const client = await openIoredis({ nodes: startNodes(running()).slice(0, 2), protocol: 2 });
  const workload = new Workload({ client, seed: printedSeed(label), label });
  workload.start();
  await action();
  await workload.pause();
  await workload.verify();
  expect([workload.violations, workload.stats.errors]).toEqual([[], 0]);
  await client.close();
}

/** Keys in the slots of the first master. */
const SKEWED_KEYS = Array.from({ length: 32_000 }, (_, i) => `big:${i}`).filter(
  (key) => keySlot(key) < 4096,
);

it('evens out memory', TIMEOUT, async () => {
  const [first] = await listMasters();
  const fill = `for _, key in ipairs(ARGV) do redis.call('SET', key, string.rep('x', 8000)) end return 1`;
  // One script for all keys would block the server for seconds on a busy machine.
  for (let i = 0; i < SKEWED_KEYS.length; i += 250)
    await queryText(first!.address, 'EVAL', fill, '0', ...SKEWED_KEYS.slice(i, i + 250));
  expect(await measureSkew(readMemory)).toBeGreaterThan(3);
  const preview = await runCli('--by', 'memory', '--dry-run');
  console.info(preview.stdout);
  expect(preview.stdout).toMatch(/ 4096 -> \d+ .*Migrate \d+ slots to even out/s);
  const unconfirmed = await runCli('--by', 'memory');
  expect(unconfirmed).toMatchObject({
    code: 2,
    stdout: '',
    stderr: expect.stringContaining('--yes') as string,
  });
  await underLoad('memory', async () => {
    const { code, stdout } = await runCli('--by', 'memory', '--yes', '--json');
    expect([code, stdout]).toEqual([0, expect.stringMatching(/^\{"plan".*"done"/s)]);
  });
  const isEven = async (): Promise<boolean> => (await measureSkew(readMemory)) < 1.2;
  await until('the source has deleted the migrated keys', isEven, { ...WAIT, intervalMs: 1000 });
  expect((await runCli('--by', 'memory', '--dry-run')).stdout).toContain('No migration would');
});

it('evens out traffic by separating two hot keys', TIMEOUT, async () => {
  const options = { ...running().adminOptions, cluster: running().name };
  const keys = Array.from({ length: 4000 }, (_, i) => `hot:${i}`);
  const hot = keys.filter((key) => keySlot(key) >= 12_288).slice(0, 2);
  const others = keys.filter((key) => keySlot(key) >= 4096 && keySlot(key) < 12_288).slice(0, 300);
  // The first master has no traffic, and each hot key has almost a master's share.
  const round = [...others, ...hot.flatMap((key) => Array.from({ length: 140 }, () => key))];
  const client = await openIoredis({ nodes: startNodes(running()).slice(0, 2), protocol: 2 });
  const sendRound = () => Promise.all(round.map((key) => client.send(key, ['STRLEN', key])));
  const measureTraffic = async (): Promise<number> => {
    for (const { address } of await listMasters()) await queryText(address, 'CONFIG', 'RESETSTAT');
    await sendRound();
    return measureSkew(async (address) => {
      const stats = (await queryFields(address, 'INFO', 'commandstats')).get('cmdstat_strlen');
      return Number(/calls=(\d+)/.exec(stats ?? '')?.[1] ?? 0);
    });
  };
  expect(await measureTraffic()).toBeGreaterThan(1.9);
  const stop = new AbortController();
  const traffic = (async () => {
    while (!stop.signal.aborted) await sendRound();
  })();
  const plan = await planRebalance({ ...options, by: 'traffic' });
  await rebalanceCluster({ ...options, plan });
  stop.abort();
  await traffic;
  expect(await measureTraffic()).toBeLessThan(1.25);
  await client.close();
});

it('moves slots through a master that gives up others', TIMEOUT, async () => {
  const { brokerClient: broker, name } = running();
  const [a, b, c] = await listMasters();
  const moves = [
    [a!, b!],
    [b!, c!],
  ].map(([from, to]) => {
    const [start, end] = from!.slots[0]!.ranges[0]!;
    const ranges = [[start, Math.floor((start + end) / 2)]] as const;
    return { from: from!.address, to: to!.address, ranges };
  });
  await underLoad('chain', async () => {
    await broker.moveSlots(name, moves);
    const isDone = async () => (await broker.migrations(name)).migrations.length === 0;
    await until('the migrations have finished', isDone, WAIT);
  });
  expect((await listMasters())[2]!.slots).not.toEqual(c!.slots);
});

it(
  'moves every other slot, and moves them back before the source has deleted their keys',
  TIMEOUT,
  async () => {
    const { brokerClient: broker, name } = running();
    const [a, b] = await listMasters();
    const ranges = a!.slots[0]!.ranges.flatMap(([start, end]) =>
      Array.from({ length: (end - start) >> 1 }, (_, i) => [start + 2 * i, start + 2 * i] as const),
    );
    const isDone = async () => (await broker.migrations(name)).migrations.length === 0;
    await underLoad('return', async () => {
      for (let round = 0; round < 4; round++) {
        const [from, to] = round % 2 === 0 ? [a!, b!] : [b!, a!];
        await broker.moveSlots(name, [{ from: from.address, to: to.address, ranges }]);
        await until('the migration has finished', isDone, WAIT);
      }
    });
    expect((await listMasters())[0]!.slots).toEqual(a!.slots);
  },
);

it(
  'applies an earlier plan after both of its masters have moved to one proxy',
  TIMEOUT,
  async () => {
    const { brokerClient: broker, name } = running();
    const [a, ...others] = await listMasters();
    const b = others.find(({ proxyAddress }) => proxyAddress === a!.peers[0]?.proxyAddress);
    const [start, end] = a!.slots[0]!.ranges[0]!;
    const ranges = [[start, Math.floor((start + end) / 2)]] as const;
    const isDrained = () =>
      broker.drainProxy(a!.proxyAddress).then(
        () => true,
        () => false,
      );
    await until('the proxy is drained', isDrained, WAIT);
    await untilHealthy(running(), WAIT.timeoutMs);
    await underLoad('one proxy', async () => {
      await broker.moveSlots(name, [{ from: a!.address, to: b!.address, ranges }]);
      const isDone = async () => (await broker.migrations(name)).migrations.length === 0;
      await until('the migration has finished', isDone, WAIT);
    });
    const local = (await listMasters()).filter(
      ({ proxyAddress }) => proxyAddress === b!.proxyAddress,
    );
    expect(local).toHaveLength(2);
    expect(local.find(({ address }) => address === b!.address)!.slots).not.toEqual(b!.slots);
    await broker.undrainProxy(a!.proxyAddress);
    await untilHealthy(running(), WAIT.timeoutMs);
  },
);

it('restarts the broker, scales and fails over on the uneven layout', TIMEOUT, async () => {
  const layout = (await listMasters()).map(({ slots }) => slots);
  await running().broker.restart({ keepData: true });
  await untilHealthy(running(), WAIT.timeoutMs);
  expect((await listMasters()).map(({ slots }) => slots)).toEqual(layout);
  await underLoad('scaling', async () => {
    await running().scale({ shards: 6 }, WAIT);
    await running().scale({ shards: 2 }, WAIT);
  });
  await untilHealthy(running(), WAIT.timeoutMs);
  const options = { ...running().adminOptions, cluster: running().name };
  const plan = await planRebalance({ ...options, by: 'memory', thresholdPercent: 1 });
  await rebalanceCluster({ ...options, plan });
  await untilHealthy(running(), WAIT.timeoutMs);
  const { proxyAddress } = (await listMasters())[0]!;
  await crashHost(getProxy(running(), proxyAddress));
  const hasFailedOver = async () =>
    (await listMasters()).every((master) => master.proxyAddress !== proxyAddress);
  await until('the failover has happened', hasFailedOver, WAIT);
  await untilHealthy(running(), WAIT.timeoutMs);
  const nodes = (await listMasters()).map((master) => master.proxyAddress);
  const client = await openIoredis({ nodes, protocol: 2 });
  const lengths = await Promise.all(SKEWED_KEYS.map((key) => client.send(key, ['STRLEN', key])));
  expect(new Set(lengths.map(Number))).toEqual(new Set([8000]));
  await client.close();
});
