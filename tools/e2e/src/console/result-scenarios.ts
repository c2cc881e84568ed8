import assert from 'node:assert/strict';
import { getStatus } from '@undermoon/admin';
import type { NodeMeta } from '@undermoon/cluster-meta';
import type { LocalCluster } from '@undermoon/local-cluster';
import { until } from '@undermoon/testkit';
import { Cluster } from 'ioredis';
import type { ConsolePage } from './console-page.ts';
import { setSpeed } from './scenarios.ts';

interface Testbed {
  /** It starts empty, with two shards and one replica each, on two hosts and a spare. */
  readonly cluster: LocalCluster;
  readonly view: ConsolePage;
}

const TIMEOUT = { timeoutMs: 90_000 };
/** Coordinators register a proxy again after 10 s, and move masters back after at most 20 s. */
const HEALING_MS = 25_000;
const [OLD_KEYS, NEW_KEYS] = [20_000, 5000];

/** Steps whose results and figures are checked against the cluster. Each continues where the previous one ended. */
export const RESULT_SCENARIOS: Record<string, (testbed: Testbed) => Promise<void>> = {
  'names the master after the failover of a shard, and keeps it': async (testbed) => {
    const { cluster, view } = testbed;
    await view.page.getByText('Everything is all right').waitFor();
    const [master] = await fetchMasters(cluster);
    assert.ok(master);
    await view.show('Traffic');
    const result = await view.perform('Fail over', master.address);
    assert.ok(result.includes(`${master.peers[0]?.nodeAddress} is the master of shard 1`), result);
    await assertLasts(testbed);
  },
  'takes no spare in the failover of a healthy proxy, and keeps its masters away': failOverProxy,
  'counts each key once during a slow migration, whose progress follows the keys': countKeys,
  'says that a cancellation after the last slot is too late': async ({ cluster, view }) => {
    const { brokerClient, name } = cluster;
    const dialog = await view.openAction('Cancel migrations');
    await dialog.getByRole('region', { name: 'Preview' }).waitFor();
    await setSpeed(cluster, 0);
    // The sources then keep their keys for two seconds, and the change of shape lasts as long.
    const hasEnded = async () => (await brokerClient.migrations(name)).migrations.length === 0;
    await until('all slots have migrated', hasEnded, TIMEOUT);
    await view.confirm('Cancel migrations');
    await view.page.locator('.toast').getByText('Too late: all slots').waitFor();
    await view.waitForSuccess(`Scale ${name}`);
    await view.assertAccessible();
  },
};

async function failOverProxy(testbed: Testbed): Promise<void> {
  const { cluster, view } = testbed;
  const [master] = await fetchMasters(cluster);
  assert.ok(master);
  await view.show('Topology');
  const dialog = await view.openAction(`Fail over ${master.proxyAddress}`);
  await dialog.getByText('Keep the servers of the proxy as replicas').waitFor();
  assert.doesNotMatch(await dialog.innerText(), /spare/);
  await view.confirm('Fail over');
  const result = await view.waitForSuccess(`Fail over ${master.proxyAddress}`);
  assert.ok(result.includes(`${master.peers[0]?.nodeAddress} is the master of shard 1`), result);
  assert.equal((await cluster.getMembers()).length, 2);
  await assertLasts(testbed);
}

/** Checks that the masters stay where they are, until a rebalance in the console moves them back. */
async function assertLasts({ cluster, view }: Testbed): Promise<void> {
  const listMasters = async () => (await fetchMasters(cluster)).map(({ address }) => address);
  const chosen = await listMasters();
  await cluster.waitUntilHealthy();
  const dueAt = Date.now() + HEALING_MS;
  await until('coordinators would have undone it', () => Date.now() > dueAt, TIMEOUT);
  assert.deepEqual(await listMasters(), chosen);

  await view.show('Traffic');
  const dialog = await view.openAction(`Rebalance ${cluster.name}`);
  await dialog.getByRole('button', { name: 'Masters' }).click();
  await dialog.getByRole('button', { name: 'Preview' }).click();
  await view.confirm('Rebalance');
  await view.waitForSuccess(`Rebalance ${cluster.name}`);
  assert.ok((await fetchMasters(cluster)).every(({ isDisplaced }) => isDisplaced !== true));
  await cluster.waitUntilHealthy();
}

async function countKeys({ cluster, view }: Testbed): Promise<void> {
  const { page } = view;
  await writeKeys(cluster, 0, OLD_KEYS);
  await setSpeed(cluster, 2000);
  const dialog = await view.openAction(`Scale ${cluster.name}`);
  await dialog.getByLabel('Shards', { exact: true }).fill('3');
  await dialog.getByRole('button', { name: 'Preview' }).click();
  await view.confirm('Scale');
  await view.show('Migrations');
  const row = page.getByRole('row', { name: /Copying/ }).first();
  const readCopied = async () => Number(await row.locator('[data-label=Keys]').innerText());
  await until('keys are being copied', async () => (await readCopied()) > 0, TIMEOUT);
  // Each of the two sources gives up a sixth of all keys.
  const done = Number(await row.getByRole('progressbar').getAttribute('value'));
  const share = (await readCopied()) / (OLD_KEYS / 6);
  assert.ok(Math.abs(done - share) < 0.1, `progress ${done} after ${share} of the keys`);

  const total = OLD_KEYS + NEW_KEYS;
  await writeKeys(cluster, OLD_KEYS, total);
  const fetchCounts = async () => {
    const [status] = (await getStatus(cluster.adminOptions)).clusters;
    return status?.keyCount === total && status.shards.map(({ master }) => master.keyCount);
  };
  assert.equal((await until('status has the total', fetchCounts, TIMEOUT))[2], 0);
  await view.show('Overview');
  await page.getByText(/25(\.0)?k keys/).waitFor();
  await view.show('Traffic');
  const cells = page.getByRole('table', { name: 'Shards' }).locator('[data-label=Keys]');
  await cells.nth(2).waitFor();
  assert.match((await cells.allInnerTexts()).join(), /^12\.\dk,12\.\dk,0$/);
  await view.show('Migrations');
  await view.assertAccessible();
}

async function writeKeys({ seeds }: LocalCluster, from: number, to: number): Promise<void> {
  const redis = new Cluster(seeds);
  try {
    const keys = Array.from({ length: to - from }, (_, index) => `key:${from + index}`);
    await Promise.all(keys.map((key) => redis.set(key, `${key}:`.repeat(20))));
  } finally {
    redis.disconnect();
  }
}

async function fetchMasters({ brokerClient, name }: LocalCluster): Promise<NodeMeta[]> {
  const nodes = (await brokerClient.cluster(name))?.nodes ?? [];
  return nodes.filter(({ role, slots }) => role === 'master' && slots.length > 0);
}
