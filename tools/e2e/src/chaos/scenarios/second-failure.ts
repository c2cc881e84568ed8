// One host recovers and is back in sync, then the other host of the chunk fails.
import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@undermoon/testkit';
import { requestBroker } from '../../broker-http.ts';
import { OWNER_IS_LOST, OWNER_SURVIVES, type Scenario, type Stage } from '../scenario.ts';

const DOWN_MS = 4000;
/** A returning host must be healthy for ten seconds before it is used again. */
const RETURN_MS = 30_000;
const TAKE_OVER_MS = 10_000;
const WAIT_MS = 30_000;

/** The second host restarts empty. */
export const rebootedHost: Scenario = {
  name: 'rebooted-host',
  title:
    'no spare, no persistence: a host reboots and gets up to 30 s to rejoin, then the other host reboots',
  allowance: OWNER_IS_LOST,
  outageMsMax: TAKE_OVER_MS,
  cluster: () => ({ dataHosts: 2 }),
  async inject(stage) {
    const { owner, partner } = await stage.cluster.pair();
    stage.fault();
    await owner.kill();
    await wait(DOWN_MS);
    owner.start();
    await untilBack(stage);
    const failedAt = stage.fault();
    await partner.kill();
    await wait(DOWN_MS);
    partner.start();
    await expectWrites(stage, failedAt);
  },
};

/** The second proxy never returns. */
export const noSpare: Scenario = {
  name: 'no-spare',
  title:
    'no spare: a proxy restarts and gets up to 30 s to rejoin, then the other proxy fails permanently',
  allowance: OWNER_SURVIVES,
  outageMsMax: TAKE_OVER_MS,
  cluster: () => ({ dataHosts: 2 }),
  async inject(stage) {
    const { owner, partner } = await stage.cluster.pair();
    stage.fault();
    await owner.proxy.kill();
    await wait(DOWN_MS);
    owner.proxy.start();
    await untilBack(stage);
    const failedAt = stage.fault();
    await partner.proxy.kill();
    await expectWrites(stage, failedAt);
  },
};

/** A failure report outlives the coordinator that could have withdrawn it. */
export const staleReport: Scenario = {
  name: 'stale-report',
  title:
    'a partitioned coordinator reports a healthy proxy and restarts; then the other host of the chunk fails',
  allowance: OWNER_IS_LOST,
  outageMsMax: TAKE_OVER_MS,
  // With failover enabled, a quorum of one would fail the proxy over immediately.
  cluster: () => ({ coordinatorFlags: [['--disable-failover'], []] }),
  async inject(stage) {
    const { cluster } = stage;
    const { owner, partner } = await cluster.pair();
    const [mistaken] = cluster.coordinators;
    if (mistaken === undefined) throw new Error('no coordinator');
    const heal = cluster.network.cut(mistaken.host, partner.host);
    const isReported = async (): Promise<boolean> => {
      const { json } = await requestBroker(cluster.brokerUrl, 'GET', '/metadata');
      const { failures } = json as { readonly failures: Readonly<Record<string, unknown>> };
      return failures[partner.proxyAddress] !== undefined;
    };
    await until('the proxy is reported', isReported, { timeoutMs: WAIT_MS });
    await mistaken.process.kill();
    heal();
    mistaken.process.start();
    await wait(DOWN_MS);
    const failedAt = stage.fault();
    await stage.lose(owner);
    await expectWrites(stage, failedAt);
  },
};

/** Waits until the broker has no failed proxies and replicas are in sync, but at most `RETURN_MS`. */
async function untilBack({ cluster }: Stage): Promise<void> {
  const isBack = async (): Promise<boolean> => (await cluster.failedProxies()).length === 0;
  const endsAt = performance.now() + RETURN_MS;
  await until('no proxy is marked as failed', isBack, { timeoutMs: RETURN_MS }).catch(
    () => undefined,
  );
  await cluster.untilReplicasSynced(endsAt - performance.now()).catch(() => undefined);
}

async function expectWrites({ writers, expect }: Stage, from: number): Promise<void> {
  const isServed = await writers.waitForWrites(from + 1000, TAKE_OVER_MS).then(
    () => true,
    () => false,
  );
  expect(isServed, `the other host takes over within ${TAKE_OVER_MS / 1000} s`);
}
