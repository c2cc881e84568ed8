import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { LocalCluster } from '@undermoon/local-cluster';
import type { ConsolePage } from './console-page.ts';

interface Testbed {
  /** It starts with three shards and one replica each, on two hosts and a spare, with four servers each. */
  readonly cluster: LocalCluster;
  readonly view: ConsolePage;
}

/** The steps that change the numbers of shards and replicas. Each continues where the previous one ended. */
export const SHAPE_SCENARIOS: Record<string, (testbed: Testbed) => Promise<void>> = {
  'shows three shards': (testbed) => checkShape(testbed, 3, 1),
  'explains an impossible shape': async ({ cluster, view }) => {
    const dialog = await preview(view, `Scale ${cluster.name}`, 5, 2);
    await dialog.getByText(/more servers/).waitFor();
    await dialog.getByRole('button', { name: 'Cancel' }).click();
  },
  'adds a second replica': (testbed) => scale(testbed, 3, 2, /any 2 hosts can fail/),
  'removes all replicas': (testbed) =>
    scale(testbed, 3, 0, /takes shards down/, testbed.cluster.name),
  'adds a single shard': (testbed) => scale(testbed, 4, 0, /migrate 4096 slots/),
  'creates a cluster by shards and replicas': async (testbed) => {
    const { cluster, view } = testbed;
    await view.show('Overview');
    await view.openAction(`Delete cluster ${cluster.name}`);
    await view.confirm('Delete cluster', cluster.name);
    await view.waitForSuccess(`Delete cluster ${cluster.name}`);
    await view.page.getByText('No clusters yet').waitFor();
    await preview(view, 'Create cluster', 5, 1, cluster.name);
    await view.confirm('Create cluster');
    await view.waitForSuccess('Create cluster');
    await checkShape(testbed, 5, 1);
  },
  'opens on the cluster that has a problem': showSecondCluster,
  'shows another cluster once the selected one is deleted': async ({ cluster, view }) => {
    const selection = view.page.getByRole('combobox', { name: 'Cluster' });
    await selection.selectOption(cluster.name);
    await view.perform('Delete cluster', cluster.name, cluster.name);
    await view.show('Traffic');
    await view.page.getByRole('button', { name: 'Scale sessions' }).waitFor();
    assert.equal(await selection.inputValue(), 'sessions');
  },
};

async function showSecondCluster({ cluster, view }: Testbed): Promise<void> {
  const { page } = view;
  // By name and by age, it comes last.
  const name = 'sessions';
  const hosts = [await cluster.addHost(name), await cluster.addHost(name)] as const;
  await view.show('Overview');
  await page.getByText('5 proxies').waitFor();
  const dialog = await view.openAction('Create cluster');
  await dialog.getByLabel('Name').fill(name);
  await dialog
    .getByRole('group', { name: 'Sharding' })
    .getByRole('button', { name: 'off' })
    .click();
  await view.assertAccessible();
  await dialog.getByRole('button', { name: 'Preview' }).click();
  await view.confirm('Create cluster');
  await view.waitForSuccess('Create cluster');
  const created = await cluster.brokerClient.cluster(name);
  assert.equal(created?.config.sharding, false);
  const master = created?.nodes.find(({ role }) => role === 'master')?.proxyAddress;
  const [lost, survivor] = hosts[0].address === master ? hosts : [hosts[1], hosts[0]];
  await page.getByText('Replicas 6/6').waitFor();

  // A view of one cluster stays on it, whatever happens to another.
  await page.getByText('Everything is all right').waitFor();
  await view.show('Settings');
  const selection = page.getByRole('combobox', { name: 'Cluster' });
  const selected = await selection.inputValue();
  assert.equal(selected, cluster.name);
  await lost.kill();
  await page.getByRole('link', { name: /\d problem/ }).waitFor();
  assert.equal(await selection.inputValue(), selected);
  await page.reload();
  assert.equal(await selection.inputValue(), name);

  await view.show('Overview');
  const chart = page.getByRole('region', { name: 'Throughput' }).getByText(`${name} ·`);
  await chart.waitFor();
  const links = page.getByRole('table', { name: 'Clusters' }).getByRole('link');
  assert.deepEqual(await links.allInnerTexts(), [name, cluster.name]);
  const titles = await page.getByRole('heading', { level: 2 }).allInnerTexts();
  assert.deepEqual(titles.slice(0, 2), ['Problems', 'Clusters']);
  await view.assertAccessible();
  await view.show('Connect');
  await page.getByText(`redis://${survivor.address}`).waitFor();
  // Without sharding, the code must accept keys of any slots.
  const code = await page.getByText('new Redis(').innerText();
  const script = `${code}\nconsole.log(await client.mset('a', 1, 'b', 2), await client.mget('a', 'b'));client.disconnect();`;
  const args = ['--input-type=module', '--eval', script];
  const { stdout } = await promisify(execFile)(process.execPath, args, {
    cwd: import.meta.dirname,
  });
  assert.equal(stdout, "OK [ '1', '2' ]\n");

  await view.show('Topology');
  const first = page.locator('section').first();
  await first.getByRole('heading', { name: `Cluster ${name}` }).waitFor();
  assert.equal(await first.getByRole('article').count(), hosts.length);
  await page.getByRole('heading', { name: `Cluster ${cluster.name}` }).waitFor();
  await view.assertAccessible();

  // Once both are healthy, the recent incident decides.
  await lost.start();
  await view.show('Overview');
  await page.getByText('Everything is all right').waitFor();
  await page.reload();
  await chart.waitFor();
}

async function preview(
  view: ConsolePage,
  action: string,
  shards: number,
  replicas: number,
  name?: string,
) {
  const dialog = await view.openAction(action);
  if (name !== undefined) await dialog.getByLabel('Name').fill(name);
  await dialog.getByLabel('Shards', { exact: true }).fill(String(shards));
  await dialog.getByRole('button', { name: String(replicas || 'None'), exact: true }).click();
  await dialog.getByRole('button', { name: 'Preview' }).click();
  return dialog;
}

async function scale(
  testbed: Testbed,
  shards: number,
  replicas: number,
  text: RegExp,
  confirmText?: string,
): Promise<void> {
  const { cluster, view } = testbed;
  const dialog = await preview(view, `Scale ${cluster.name}`, shards, replicas);
  await dialog.getByText(text).waitFor();
  await view.confirm('Scale', confirmText);
  await view.waitForSuccess(`Scale ${cluster.name}`);
  await checkShape(testbed, shards, replicas);
}

async function checkShape(
  { cluster, view }: Testbed,
  shards: number,
  replicas: number,
): Promise<void> {
  const { page } = view;
  await cluster.waitUntilHealthy();
  const { shape } = await cluster.brokerClient.clusterInfo(cluster.name);
  assert.deepEqual([shape?.shards, shape?.replicas], [shards, replicas]);
  await view.show('Overview');
  await page.getByText('Everything is all right').waitFor();
  await page
    .getByText(
      replicas === 0 ? 'has no replicas' : `Replicas ${shards * replicas}/${shards * replicas}`,
    )
    .waitFor();
  await view.show('Topology');
  await page
    .locator('.role.master')
    .nth(shards - 1)
    .waitFor();
  assert.equal(await page.locator('.role.replica').count(), shards * replicas);
  await view.show('Traffic');
  await page
    .getByRole('button', { name: `Shard ${shards}`, exact: true })
    .last()
    .waitFor();
  await view.assertAccessible();
}
