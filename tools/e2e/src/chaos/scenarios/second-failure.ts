// A host comes back and is in step; then the other one fails.
import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@undermoon/testkit';
import { askBroker } from '../../broker-http.ts';
import { OWNER_IS_LOST, OWNER_LIVES, type Scenario, type Stage } from '../scenario.ts';

const AWAY_MS = 4000;
/** A host that is back has to be well for ten seconds before it counts. */
const RETURN_MS = 30_000;
const TAKE_OVER_MS = 10_000;
const WAIT_MS = 30_000;

/** The second one comes back empty. */
export const rebootedHost: Scenario = {
  name: 'rebooted-host',
  title:
    'no spare, no persistence: a host reboots and is back for up to 30 s, then the other host reboots',
  allowance: OWNER_IS_LOST,
  outageMsMax: TAKE_OVER_MS,
  cluster: () => ({ dataHosts: 2 }),
  async strike(stage) {
    const { owner, partner } = await stage.cluster.pair();
    stage.fault();
    await owner.kill();
    await wait(AWAY_MS);
    owner.start();
    await untilBack(stage);
    const failedAt = stage.fault();
    await partner.kill();
    await wait(AWAY_MS);
    partner.start();
    await expectWrites(stage, failedAt);
  },
};

/** The second one does not come back. */
export const noSpare: Scenario = {
  name: 'no-spare',
  title: 'no spare: a proxy dies and is back for up to 30 s, then the other proxy dies for good',
  allowance: OWNER_LIVES,
  outageMsMax: TAKE_OVER_MS,
  cluster: () => ({ dataHosts: 2 }),
  async strike(stage) {
    const { owner, partner } = await stage.cluster.pair();
    stage.fault();
    await owner.proxy.kill();
    await wait(AWAY_MS);
    owner.proxy.start();
    await untilBack(stage);
    const failedAt = stage.fault();
    await partner.proxy.kill();
    await expectWrites(stage, failedAt);
  },
};

/** What one coordinator said, and cannot take back, counts on. */
export const staleReport: Scenario = {
  name: 'stale-report',
  title:
    'a coordinator reports a proxy that only it cannot reach, and restarts; then the other host of the chunk dies',
  allowance: OWNER_IS_LOST,
  outageMsMax: TAKE_OVER_MS,
  // With failover switched on, a quorum of one would take the proxy out of service at once.
  cluster: () => ({ coordinatorFlags: [['--disable-failover'], []] }),
  async strike(stage) {
    const { cluster } = stage;
    const { owner, partner } = await cluster.pair();
    const [mistaken] = cluster.coordinators;
    if (mistaken === undefined) throw new Error('no coordinator');
    const mend = cluster.network.cut(mistaken.host, partner.host);
    const isReported = async (): Promise<boolean> => {
      const { json } = await askBroker(cluster.brokerUrl, 'GET', '/metadata');
      const { failures } = json as { readonly failures: Readonly<Record<string, unknown>> };
      return failures[partner.proxyAddress] !== undefined;
    };
    await until('the proxy is reported', isReported, { timeoutMs: WAIT_MS });
    await mistaken.process.kill();
    mend();
    mistaken.process.start();
    await wait(AWAY_MS);
    const failedAt = stage.fault();
    await stage.lose(owner);
    await expectWrites(stage, failedAt);
  },
};

/** Waits until the broker counts on all proxies again, or long enough to expect that. */
async function untilBack({ cluster }: Stage): Promise<void> {
  const isBack = async (): Promise<boolean> => (await cluster.failedProxies()).length === 0;
  const endsAt = performance.now() + RETURN_MS;
  await until('all are back', isBack, { timeoutMs: RETURN_MS }).catch(() => undefined);
  await cluster.untilCopied(endsAt - performance.now()).catch(() => undefined);
}

async function expectWrites({ writers, expect }: Stage, from: number): Promise<void> {
  const isServed = await writers.waitForWrites(from + 1000, TAKE_OVER_MS).then(
    () => true,
    () => false,
  );
  expect(isServed, `the other host takes over within ${TAKE_OVER_MS / 1000} s`);
}
