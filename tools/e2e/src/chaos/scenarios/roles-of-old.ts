// Roles that were given up long ago come back into force.
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@undermoon/testkit';
import { askBroker } from '../../broker-http.ts';
import { OWNER_LIVES, type Scenario } from '../scenario.ts';

const WAIT_MS = 30_000;
const LATER_MS = 3000;

/** The broker forgets what happened since a backup. */
export const brokerRestored: Scenario = {
  name: 'broker-restored',
  title:
    "the broker's file is restored from a copy from before a failover, then its epoch is raised",
  allowance: OWNER_LIVES,
  outageMsMax: 10_000,
  cluster: (random) =>
    random.chance(0.5)
      ? { coordinatorFlags: [['--auto-recover-epochs'], ['--auto-recover-epochs']] }
      : {},
  async strike({ cluster, stock, fault }) {
    const { brokerUrl, brokerDir, broker } = cluster;
    const backup = (await askBroker(brokerUrl, 'GET', '/metadata')).text;
    const { owner } = await cluster.pair();
    fault();
    await cluster.replace(owner);
    await cluster.untilCopied(WAIT_MS);
    await stock.fill(WAIT_MS);
    await wait(LATER_MS);
    await broker.kill();
    for (const file of readdirSync(brokerDir)) rmSync(path.join(brokerDir, file));
    writeFileSync(path.join(brokerDir, 'metadata'), backup);
    broker.start();
    const recover = async (): Promise<boolean> =>
      (await askBroker(brokerUrl, 'PUT', '/epoch/recovery')).status < 500;
    await until('the broker is asked to raise its epoch', recover, { timeoutMs: WAIT_MS });
    await wait(LATER_MS);
  },
};
