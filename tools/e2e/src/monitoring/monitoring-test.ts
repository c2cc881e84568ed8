import assert from 'node:assert/strict';
import { until } from '@undermoon/testkit';
import { untilScaled } from '../migration/scaling-faults.ts';
import { reportBackup } from '../report-backup.ts';
import { readDashboardQueries, readRules } from './files.ts';
import { fetchMetrics, fetchOperatorMetrics } from './fetch-metrics.ts';
import { type MonitoredCluster, startMonitoredCluster } from './monitored-cluster.ts';
import { type Prometheus, scaleDurations, toScaledMs } from './prometheus.ts';
import { runPromtool } from './promtool.ts';

const TIMEOUT = { timeoutMs: 120_000 };
const WAIT = { ...TIMEOUT, intervalMs: 500 };
// On a busy machine, commands really are slow. Scaling out takes the last spares, which reduces the margin for good.
const JUDGED =
  'alertname!~"UndermoonLatencyHigh|UndermoonClientsWaiting|UndermoonFailureMarginReduced"';
const FIRING = `ALERTS{alertstate="firing", ${JUDGED}}`;
const VARIABLES: Readonly<Record<string, string>> = {
  namespace: '.*',
  installation: '.*',
  cluster: 'demo',
  __rate_interval: '1m',
};
/** Matches the queries that have no data while the cluster does not change. */
const DURING_CHANGES = /proxy_migration_|broker_save_duration/;
const VALUE = 'x'.repeat(100_000);

/** Runs all checks against one cluster and one Prometheus server. Takes the paths of the two programs. */
export async function testMonitoring(programs: {
  readonly prometheus: string;
  readonly promtool: string;
}): Promise<void> {
  runPromtool(programs.promtool, ['check', 'metrics'], await fetchOperatorMetrics());
  await using testbed = await startMonitoredCluster(programs.prometheus);
  const { cluster, prometheus } = testbed;
  const step = async (title: string, alerts: string[], run: () => Promise<void>): Promise<void> => {
    const startedAt = Date.now();
    await run();
    await cluster.waitUntilHealthy(TIMEOUT);
    await waitForNone(prometheus, `ALERTS{${JUDGED}}`);
    const fired = await prometheus.query(
      `group by (alertname) (last_over_time(${FIRING}[${Date.now() - startedAt}ms]))`,
    );
    assert.deepEqual(
      fired.map(({ labels }) => labels['alertname']),
      alerts,
      title,
    );
    console.info(`ok: ${title}; fired and cleared: ${alerts.join(', ') || 'nothing'}`);
  };
  try {
    await step('a healthy cluster fills the dashboard', [], async () => {
      await reportBackup(cluster);
      await waitForData(prometheus, (expr) => !DURING_CHANGES.test(expr));
      await lintMetrics(testbed, programs.promtool);
      await checkTotals(testbed);
    });
    await step('scaling out fills the dashboard', [], () => scaleOut(testbed, programs.promtool));
    await step('draining a proxy', [], () => drainProxy(testbed));
    await step('killing a replica', ['UndermoonShardWithoutReplica'], () => killReplica(testbed));
    await step('filling a master', ['UndermoonOutOfMemory'], () => fillMaster(testbed));
    await step('stopping the backup', ['UndermoonBackupStale'], async () => {
      await reportBackup(cluster, 0);
      await waitForAlert(prometheus, 'UndermoonBackupStale');
      await reportBackup(cluster);
    });
    await step('stopping the broker', ['UndermoonBrokerDown'], () => stopBroker(testbed));
  } catch (error) {
    console.error(
      cluster.formatLogTails(),
      prometheus.readLog(),
      await prometheus.query('ALERTS or up == 0'),
    );
    throw error;
  }
}

async function scaleOut(testbed: MonitoredCluster, promtool: string): Promise<void> {
  const { cluster, client, prometheus } = testbed;
  const { brokerClient: broker, name } = cluster;
  for (let index = 0; index < 200; index += 1) await client.set(`bulk:${index}`, VALUE);
  // Slow enough to be scraped.
  await broker.changeClusterConfig(name, { migration_fixed_bytes_per_second: '200000' });
  await broker.changeShape(name, { shards: 4 });
  await waitForData(prometheus, (expr) => DURING_CHANGES.test(expr));
  await waitForData(prometheus, () => true);
  await lintMetrics(testbed, promtool);
  await broker.changeClusterConfig(name, { migration_fixed_bytes_per_second: '0' });
  await waitForNone(prometheus, 'undermoon_broker_migrations > 0');
  await untilScaled(cluster);
}

/** Keeps a host down for longer than the alerts about replicas and proxies wait. */
async function drainProxy({ cluster, prometheus }: MonitoredCluster): Promise<void> {
  const proxy = (await cluster.getMembers()).at(-1);
  assert(proxy !== undefined);
  await cluster.brokerClient.drainProxy(proxy.address);
  await cluster.killHost(proxy, TIMEOUT);
  await waitUntilLasted(prometheus, 'undermoon_broker_shard_replica_state{state="drained"}');
  await Promise.all(proxy.redis.map((server) => server.start()));
  await proxy.start();
  await cluster.brokerClient.undrainProxy(proxy.address);
  await cluster.waitUntilHealthy(TIMEOUT);
  await cluster.brokerClient.balanceCluster(cluster.name);
}

async function killReplica({ cluster, prometheus }: MonitoredCluster): Promise<void> {
  // A proxy that runs no master would be marked as failed, which is another alert.
  const [sample] = await prometheus.query(
    'undermoon_proxy_server_up{role="replica"} and on (instance) undermoon_proxy_server_serving',
  );
  const replica = cluster.processes.find(({ address }) => address === sample?.labels['backend']);
  assert(replica !== undefined);
  await replica.kill();
  await waitForAlert(prometheus, 'UndermoonShardWithoutReplica');
  await replica.start();
}

async function fillMaster({ client, prometheus }: MonitoredCluster): Promise<void> {
  const isFull = (): Promise<boolean> =>
    client.rpush('filler', VALUE).then(
      () => false,
      (error: unknown) => {
        assert.match(String(error), /OOM/);
        return true;
      },
    );
  while (!(await isFull()));
  await waitForAlert(prometheus, 'UndermoonOutOfMemory', isFull);
  await client.del('filler');
}

async function stopBroker({ cluster, prometheus }: MonitoredCluster): Promise<void> {
  await cluster.broker.kill('SIGTERM');
  await waitForAlert(prometheus, 'UndermoonBrokerDown');
  await waitUntilLasted(prometheus, 'up{job="undermoon-broker"} == 0');
  await cluster.broker.start();
}

async function lintMetrics({ cluster }: MonitoredCluster, promtool: string): Promise<void> {
  for (const { metricsAddress } of [cluster.broker, ...cluster.coordinators, ...cluster.proxies]) {
    runPromtool(promtool, ['check', 'metrics'], await fetchMetrics(metricsAddress));
  }
}

/** Checks that commands are counted once, although the proxies forward about half of them to each other. */
async function checkTotals({ client, prometheus }: MonitoredCluster): Promise<void> {
  const count = 100;
  for (let index = 0; index < count; index += 1) await client.sadd(`set:${index}`, 'member');
  const expr = `sum(undermoon_proxy_requests_total{family="set"})`;
  await until(
    `${expr} is ${count}`,
    async () => (await prometheus.query(expr))[0]?.value === count,
    WAIT,
  );
}

/** Waits until each selected query of the dashboard has returned a number. */
async function waitForData(
  prometheus: Prometheus,
  select: (expr: string) => boolean,
): Promise<void> {
  for (const { title, expr } of readDashboardQueries().filter((query) => select(query.expr))) {
    const query = scaleDurations(
      expr.replaceAll(/\$(\w+)/g, (same, name: string) => VARIABLES[name] ?? same),
    );
    const hasData = async (): Promise<boolean> =>
      (await prometheus.query(query)).some(({ value }) => Number.isFinite(value));
    await until(`"${title}" has data: ${query}`, hasData, WAIT);
  }
}

async function waitForAlert(
  prometheus: Prometheus,
  name: string,
  meanwhile?: () => Promise<unknown>,
): Promise<void> {
  const isFiring = async (): Promise<boolean> => {
    await meanwhile?.();
    return (await prometheus.query(FIRING)).some(({ labels }) => labels['alertname'] === name);
  };
  await until(`${name} fires`, isFiring, WAIT);
}

/** Waits until a condition has lasted long enough for the warnings about missing replicas and processes to fire. */
async function waitUntilLasted(prometheus: Prometheus, condition: string): Promise<void> {
  const rule = readRules().find(({ alert }) => alert === 'UndermoonShardWithoutReplica');
  const seconds = Math.round((1.1 * toScaledMs(rule?.for ?? '')) / 1000);
  const expr = `count_over_time((${condition})[${2 * seconds}s:1s]) > ${seconds}`;
  await until(expr, async () => (await prometheus.query(expr)).length > 0, WAIT);
}

async function waitForNone(prometheus: Prometheus, expr: string): Promise<void> {
  await until(`${expr} is empty`, async () => (await prometheus.query(expr)).length === 0, WAIT);
}
