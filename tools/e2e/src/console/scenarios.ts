import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import type { LocalCluster } from '@undermoon/local-cluster';
import { until } from '@undermoon/testkit';
import { reportBackup } from '../report-backup.ts';
import type { ConsolePage } from './console-page.ts';
import { BIG_KEY, HOSTILE_KEY, HOT_KEY, type ShopTraffic } from './shop-traffic.ts';

const LOAD_BYTES_MAX = 200_000;
/** The broker and the page each poll once a second, and Playwright can take another 0.5 s for each of two checks. */
const FAILOVER_DELAY_MS_MAX = 3000;
const FROZEN_BROKER_DELAY_MS_MAX = 5000;
const TIMEOUT = { timeoutMs: 60_000 };
const VIEWS = [
  'Overview',
  'Connect',
  'Topology',
  'Traffic',
  'Keys',
  'Slow log',
  'Migrations',
  'Backup',
  'Settings',
  'Timeline',
];
const TRANSFERRED_BYTES = `performance.getEntries().reduce((sum, entry) => sum + (entry.transferSize ?? 0), 0)`;

interface Testbed {
  readonly cluster: LocalCluster;
  readonly traffic: ShopTraffic;
  readonly view: ConsolePage;
}

/** The steps of the test. Each continues where the previous one ended. */
export const SCENARIOS: Record<string, (testbed: Testbed) => Promise<void>> = {
  'rejects a wrong token and accepts a valid one': signIn,
  'finds the hot key and the big key, and escapes key names': findKeys,
  'lists a slow command': findSlowCommand,
  'changes and resets settings, and warns of lower durability': changeSettings,
  'shows a missing, a stale and a current backup': showBackup,
  'shows the failover of a killed host': watchFailover,
  'scales out and follows the migration': scaleOut,
  'cancels a scale-in': cancelScaleIn,
  'fails over, drains and rebalances': maintain,
  'every view passes axe and fits a phone': checkViews,
  'stops showing a healthy status while the broker is frozen': freezeBroker,
  'reconnects after a restart of the broker, which keeps the charts and the timeline':
    restartBroker,
  'a read token gets no actions and no key names, until it is revoked': useReadToken,
  'deletes and creates a cluster': recreate,
};

async function signIn({ cluster, view }: Testbed): Promise<void> {
  await view.signIn('wrong');
  await view.page.getByRole('alert').getByText('rejected this token').waitFor();
  await view.assertAccessible();
  await view.signIn(await cluster.brokerClient.createToken('alice', { role: 'admin' }));
  await waitUntilAllRight(view);
  const bytes = await view.page.evaluate<number>(TRANSFERRED_BYTES);
  console.info(`the console loaded in ${Math.round(bytes / 1000)} kB`);
  assert.ok(bytes > 10_000 && bytes <= LOAD_BYTES_MAX);
  await view.show('Connect');
  const connect = view.page.getByRole('region', { name: 'Ports and code' });
  await connect.getByText('--tls --cacert ca.crt sentinel get-master-addr-by-name shop').waitFor();
  await connect.getByText(`rediss://default:PASSWORD@${cluster.host}:`).first().waitFor();
  await connect.getByText('{ password, tls: { ca } }').waitFor();
  await connect.getByRole('button', { name: 'redis-py' }).click();
  await connect.getByText('password = os.environ["REDIS_PASSWORD"]').waitFor();
  const password = readFileSync(cluster.credentialFiles?.password ?? '', 'utf8');
  assert.ok(!(await view.readText()).includes(password));
}

async function findKeys({ view }: Testbed): Promise<void> {
  await view.show('Keys');
  const rowsOf = (name: string) => view.page.getByRole('table', { name }).locator('tbody tr');
  await rowsOf('Hot keys').first().getByText(HOT_KEY, { exact: true }).waitFor();
  await rowsOf('Hot keys').getByText(HOSTILE_KEY).waitFor();
  await rowsOf('Big keys').first().getByText(BIG_KEY).waitFor();
  await rowsOf('Usage by prefix').getByText('session').waitFor();
  await view.page.getByRole('img', { name: 'Heat map' }).waitFor();
}

async function findSlowCommand({ traffic, view }: Testbed): Promise<void> {
  await traffic.runSlowCommand();
  await view.show('Slow log');
  await view.page.getByRole('searchbox').fill(BIG_KEY);
  await view.page
    .getByRole('table', { name: 'Slow commands' })
    .getByText(/^eval /i)
    .first()
    .waitFor();
}

async function changeSettings({ cluster, view }: Testbed): Promise<void> {
  const fetchConfig = async () => (await cluster.brokerClient.cluster(cluster.name))?.config;
  await view.show('Settings');
  await view.page.getByRole('row', { name: /^maxmemory 256 MiB/ }).waitFor();
  const names = await view.page.locator('tbody td:first-child').allInnerTexts();
  assert.deepEqual(names.slice(0, 3), ['maxmemory', 'maxmemory-policy', 'durability']);
  assert.equal(await view.page.getByText('migration_scan_count').count(), 0);
  const dialog = await view.openAction('Change durability');
  const preview = () => dialog.getByRole('button', { name: 'Preview' }).click();
  await dialog.getByRole('button', { name: 'async', exact: true }).click();
  await view.assertAccessible();
  await preview();
  await dialog.getByText('that no replica has').waitFor();
  await view.confirm('Change', cluster.name);
  await view.waitForSuccess('Change durability');
  assert.equal((await fetchConfig())?.durability, 'async');

  await view.openAction('Add Redis setting');
  await dialog.getByLabel('Parameter').fill('maxmemory-sample');
  await dialog.getByLabel('Value').fill('7');
  await preview();
  await dialog.getByRole('alert').getByText('did you mean').waitFor();
  await dialog.getByLabel('Parameter').fill('maxmemory-samples');
  await preview();
  await view.confirm('Add Redis setting');
  await view.waitForSuccess('Change maxmemory-samples');
  assert.equal((await fetchConfig())?.redis?.['maxmemory-samples'], '7');

  await view.openAction('Change maxmemory');
  await dialog.getByLabel('Value').fill('512');
  await preview();
  await dialog.getByText('did you mean 512mb?').waitFor();
  assert.ok(await dialog.getByRole('button', { name: 'Change', exact: true }).isDisabled());
  await dialog.getByRole('button', { name: 'Cancel' }).click();

  await view.openAction('Change maxmemory-policy');
  assert.equal(await dialog.getByRole('textbox').count(), 0);
  await dialog.getByRole('button', { name: 'volatile-ttl' }).waitFor();
  await view.assertAccessible();
  await dialog.getByRole('button', { name: 'Cancel' }).click();

  await view.openAction('Reset durability');
  await view.confirm('Reset');
  await view.waitForSuccess('Reset durability');
  assert.equal((await fetchConfig())?.durability, 'replicated');
}

async function showBackup({ cluster, view }: Testbed): Promise<void> {
  await view.show('Backup');
  await view.page.getByText('This cluster has no backup').waitFor();
  await view.assertAccessible();
  await reportBackup(cluster, 0);
  const warning = view.page.getByText('The backup of cluster shop is');
  await warning.waitFor();
  await view.page.getByRole('row', { name: /Gap.*1 h/ }).waitFor();
  const time = new Date(Date.now() - 3_600_000).toISOString();
  await view.page.getByLabel('Point in time').fill('2001-01-01T00:00:00Z');
  await view.page.getByText('Enter a time within a restorable period').waitFor();
  await view.page.getByLabel('Point in time').fill(time);
  const flags = `--at ${time} --on-conflict skip --key-file /etc/undermoon/backup.key --dry-run`;
  await view.page.getByText(`backup restore s3://backups/shop shop ${flags}`).waitFor();
  const beforeLoss = view.page.getByRole('row', { name: /120,450/ }).getByRole('button');
  await beforeLoss.click();
  await view.page.getByText(`shop --at ${await beforeLoss.innerText()}`).waitFor();
  await view.assertAccessible();
  await reportBackup(cluster);
  await warning.waitFor({ state: 'detached' });
}

async function watchFailover({ cluster, traffic, view }: Testbed): Promise<void> {
  const { brokerClient } = cluster;
  await view.show('Overview');
  const killing = cluster.killHost();
  const failover = await until(
    'the broker records a failover',
    async () => (await brokerClient.events()).events.find(({ kind }) => kind === 'failover'),
    TIMEOUT,
  );
  await view.page.getByRole('heading', { level: 1, name: 'attention' }).waitFor();
  const events = view.page.getByRole('region', { name: 'Incidents' });
  await events.getByText(`Failed over shard ${failover.shard} to ${failover.replica}`).waitFor();
  const delayMs = Date.now() - failover.time;
  console.info(`the page showed the failover ${delayMs} ms after the broker recorded it`);
  assert.ok(delayMs <= FAILOVER_DELAY_MS_MAX);
  await events.getByText(new RegExp(`shard (?!${failover.shard} )\\d+ lost a replica`)).waitFor();
  const killed = await killing;
  await view.page
    .getByRole('region', { name: 'Problems' })
    .getByText(killed.host, { exact: true })
    .first()
    .waitFor();
  await view.capture('problem');
  await view.assertAccessible();

  await view.show('Topology');
  const tile = view.page.getByRole('article', { name: `Proxy ${killed.address}` });
  await tile.getByText('Failed').waitFor();
  await view.capture('topology', 'light');
  await view.show('Overview');
  await events.getByRole('link', { name: 'Charts' }).first().click();
  await view.page
    .getByRole('group', { name: 'Legend of Errors' })
    .getByText('All clients')
    .waitFor();
  for (const name of ['Legend of Proxy CPU', 'Legend of Server CPU'])
    await view.page
      .getByRole('group', { name })
      .getByText(/[1-9]0?%/)
      .first()
      .waitFor();
  await view.page.getByRole('button', { name: '24 hours' }).click();
  const markers = view.page.getByRole('table', { name: 'Markers' });
  await markers.getByText(failover.message).waitFor();
  await markers.getByText('Incident', { exact: true }).first().waitFor();
  await view.page.getByText('No data before').waitFor();
  await traffic.runFailingCommand();
  const errors = view.page.getByRole('table', { name: 'Error types' });
  await errors.getByRole('row', { name: /^WRONGTYPE LPUSH/ }).waitFor();
  await view.page.getByRole('button', { name: '5 minutes' }).click();
  const restartedAt = Date.now();
  await cluster.restartHost(killed);
  await waitUntilAllRight(view);
  // Clients were served again long before, but the incident lasted until the host was back.
  const badge = await events
    .getByText(/^Resolved after/)
    .first()
    .innerText();
  const [, minutes = 0, seconds = 0] = /after(?: (\d+) min)?(?: (\d+) s)?/.exec(badge) ?? [];
  const resolvedMs = 1000 * (60 * Number(minutes) + Number(seconds));
  assert.ok(resolvedMs + 1000 >= restartedAt - failover.time, badge);
}

async function scaleOut({ cluster, view }: Testbed): Promise<void> {
  const { name } = cluster;
  await setSpeed(cluster, 200_000);
  await view.show('Migrations');
  const dialog = await view.openAction(`Scale ${name}`);
  await dialog.getByLabel('Shards', { exact: true }).fill('4');
  await dialog.getByRole('button', { name: 'Preview' }).click();
  await dialog.getByRole('list', { name: 'Steps' }).waitFor();
  assert.equal((await cluster.getMembers()).length, 2, 'a preview changes nothing');
  await view.capture('preview', 'light');
  await view.assertAccessible();
  await view.confirm('Scale');

  const progress = view.page.getByRole('progressbar', { name: 'All migrations' });
  const isUnderWay = async () => {
    const done = Number(await progress.getAttribute('value'));
    return done > 0.2 && done < 1;
  };
  await until('the migration makes progress', isUnderWay, TIMEOUT);
  await view.page.getByText(/^About .+ left$/).waitFor();
  await view.capture('migration');
  await view.assertAccessible();
  await view.perform('Pause migrations');
  await assertRecorded(cluster, 'migration-paused');
  await view.perform('Resume migrations');
  await setSpeed(cluster, 0);
  await view.waitForSuccess(`Scale ${name}`);
  await view.page.getByText('No slots are migrating').waitFor();
  assert.equal((await cluster.getMembers()).length, 4);
  await assertRecorded(cluster, 'shape-requested');
}

async function cancelScaleIn({ cluster, view }: Testbed): Promise<void> {
  await setSpeed(cluster, 1000);
  const dialog = await view.openAction(`Scale ${cluster.name}`);
  await dialog.getByLabel('Shards', { exact: true }).fill('2');
  await dialog.getByRole('button', { name: 'Preview' }).click();
  await view.confirm('Scale');
  await view.perform('Cancel migrations');
  await view.page.getByText('No slots are migrating').waitFor();
  const toast = view.page.locator('.toast', { hasText: 'Cancelled' });
  await toast.getByRole('button', { name: 'Dismiss' }).click();
  await view.page.reload();
  await view.page.getByText('No slots are migrating').waitFor();
  assert.equal(await toast.count(), 0);
  await assertRecorded(cluster, 'migration-cancelled');
  assert.equal((await cluster.getMembers()).length, 4);
  await setSpeed(cluster, 0);
}

/** Sets the rate of migrations. 0 lifts the limit. */
export function setSpeed(
  { brokerClient, name }: LocalCluster,
  bytesPerSecond: number,
): Promise<unknown> {
  return brokerClient.changeClusterConfig(name, {
    migration_fixed_bytes_per_second: String(bytesPerSecond),
  });
}

async function maintain({ cluster, view }: Testbed): Promise<void> {
  const findMasters = async () =>
    (await cluster.brokerClient.cluster(cluster.name))?.nodes.filter(
      ({ role }) => role === 'master',
    ) ?? [];
  await cluster.waitUntilHealthy();
  await view.show('Traffic');
  const dialog = await view.openAction(`Rebalance ${cluster.name}`);
  await dialog.getByRole('button', { name: 'Traffic' }).click();
  await dialog.getByRole('button', { name: 'Preview' }).click();
  await view.confirm('Rebalance');
  await view.waitForSuccess(`Rebalance ${cluster.name}`);

  await cluster.waitUntilHealthy();
  const [master] = await findMasters();
  assert.ok(master);
  await view.perform('Fail over', master.address);
  assert.ok((await findMasters()).every(({ address }) => address !== master.address));

  await cluster.waitUntilHealthy();
  await view.show('Topology');
  const proxy = (await findMasters())[0]?.proxyAddress ?? '';
  await view.openAction(`Drain ${proxy}`);
  await view.confirm('Drain');
  await view.page.getByText('Its host may be stopped now').waitFor();
  await view.waitForSuccess(`Drain ${proxy}`);
  await view.show('Connect');
  await view.page.getByText('Cluster port').waitFor();
  await view.page.locator(`[title*="${proxy}"]`).waitFor({ state: 'detached' });
  await view.show('Topology');
  assert.ok((await findMasters()).every(({ proxyAddress }) => proxyAddress !== proxy));
  await assertRecorded(cluster, 'proxy-drained');
  await view.perform('Undrain', proxy);
  await view.show('Traffic');
  await view.page.getByRole('row', { name: /Switchover .+ was drained/ }).waitFor();
  await cluster.waitUntilHealthy();
  await cluster.brokerClient.balanceCluster(cluster.name);
}

async function checkViews({ cluster, view }: Testbed): Promise<void> {
  await cluster.waitUntilHealthy();
  await waitUntilAllRight(view);
  const notes = view.page.getByRole('region', { name: 'Notes' }).getByRole('listitem');
  await notes.first().waitFor({ state: 'detached' });
  for (const name of VIEWS) {
    await view.show(name);
    if (['Overview', 'Traffic', 'Keys'].includes(name)) await view.capture(name.toLowerCase());
    await view.assertAccessible();
  }
}

async function freezeBroker({ cluster, view }: Testbed): Promise<void> {
  await waitUntilAllRight(view);
  cluster.broker.pause();
  try {
    const heading = view.page.getByRole('heading', { name: 'Status unknown' });
    await heading.waitFor({ timeout: FROZEN_BROKER_DELAY_MS_MAX });
    await view.page.getByRole('alert').getByText('The broker is not responding').waitFor();
  } finally {
    cluster.broker.resume();
  }
  await waitUntilAllRight(view);
}

async function restartBroker({ cluster, view }: Testbed): Promise<void> {
  const failover = (await cluster.brokerClient.events()).events.find(
    ({ kind }) => kind === 'failover',
  );
  assert.ok(failover);
  await view.show('Overview');
  await cluster.broker.kill();
  await view.page.getByRole('alert').getByText('Disconnected').first().waitFor();
  await view.page.getByRole('heading', { name: 'Status unknown' }).waitFor();
  await view.assertAccessible();
  await cluster.broker.start();
  await waitUntilAllRight(view);
  await view.show('Traffic');
  await view.page.getByRole('button', { name: '24 hours' }).click();
  await view.page.getByRole('row', { name: /^WRONGTYPE LPUSH/ }).waitFor();
  await view.show('Timeline');
  const incident = view.page.getByRole('listitem').filter({ hasText: failover.message }).first();
  await incident.getByText(`Failed over shard ${failover.shard} to ${failover.replica}`).waitFor();
  await incident.getByText(/^\d+ events$/).click();
  await incident.getByText(failover.message).first().waitFor();
  await view.assertAccessible();
}

async function useReadToken({ cluster, view }: Testbed): Promise<void> {
  const { page } = view;
  const token = await cluster.brokerClient.createToken('wall-screen', { role: 'read' });
  const bodies: Promise<string>[] = [];
  await page.getByRole('button', { name: 'Sign out' }).click();
  await view.signIn(token);
  page.on('response', (response) => bodies.push(response.text().catch(() => '')));
  for (const name of VIEWS) {
    await view.show(name);
    assert.equal(await page.locator('[aria-haspopup=dialog]').count(), 0, `actions in ${name}`);
  }
  const received = (await Promise.all(bodies)).join('\n');
  assert.ok(received.includes(cluster.name) && !received.includes(HOT_KEY));

  // Hiding the buttons is not what protects the cluster.
  const headers = { authorization: `Bearer ${token}` };
  const api = `${cluster.brokerUrl}/api`;
  const data = { kind: 'scale', cluster: cluster.name, shards: 2, replicas: 1 };
  assert.equal((await page.request.post(`${api}/previews`, { headers, data })).status(), 403);
  const keys = await page.request.get(`${api}/clusters/${cluster.name}/keys`, { headers });
  assert.equal(keys.status(), 403);

  await cluster.brokerClient.revokeToken('wall-screen');
  await page.getByRole('heading', { name: 'Sign in' }).waitFor();
}

async function recreate({ cluster, view }: Testbed): Promise<void> {
  await view.signIn(readFileSync(cluster.credentialFiles?.brokerToken ?? '', 'utf8').trim());
  await view.show('Overview');
  await view.openAction(`Delete cluster ${cluster.name}`);
  await view.confirm('Delete cluster', cluster.name);
  await view.waitForSuccess('Delete cluster');
  await view.page.getByText('No clusters yet').waitFor();
  await view.page.getByRole('heading', { name: 'Nothing to monitor' }).waitFor();
  await view.assertAccessible();

  const creation = await view.openAction('Create cluster');
  await creation.getByLabel('Name').fill('sessions');
  await creation.getByRole('button', { name: 'replicated', exact: true, pressed: true }).waitFor();
  await creation.getByRole('button', { name: 'async' }).click();
  await creation.getByRole('button', { name: 'Preview' }).click();
  await view.confirm('Create cluster');
  await view.waitForSuccess('Create cluster');
  assert.deepEqual(await cluster.brokerClient.clusterNames(), ['sessions']);
  assert.equal((await cluster.brokerClient.cluster('sessions'))?.config.durability, 'async');
}

async function waitUntilAllRight(view: ConsolePage): Promise<void> {
  await view.show('Overview');
  await view.page.getByRole('heading', { name: 'Everything is all right' }).waitFor();
  assert.equal(await view.page.getByText(/^Ongoing for/).count(), 0);
}

/** Asserts that the timeline attributes the latest event of this kind to the user who is signed in. */
async function assertRecorded(cluster: LocalCluster, kind: string): Promise<void> {
  const { events } = await cluster.brokerClient.events();
  assert.equal(events.findLast((event) => event.kind === kind)?.actor, 'token:alice');
}
