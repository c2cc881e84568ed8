// Outdated replication roles reappear in the metadata.
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@undermoon/testkit';
import { requestBroker } from '../../broker-http.ts';
import { OWNER_SURVIVES, type Scenario } from '../scenario.ts';

const WAIT_MS = 30_000;
const LATER_MS = 3000;

/** The broker loses all changes made since a backup. */
export const brokerRestored: Scenario = {
  name: 'broker-restored',
  title:
    'the broker is restored from a backup taken before a failover, then its epoch is recovered',
  allowance: OWNER_SURVIVES,
  outageMsMax: 10_000,
  cluster: (random) =>
    random.chance(0.5)
      ? { coordinatorFlags: [['--auto-recover-epochs'], ['--auto-recover-epochs']] }
      : {},
  async inject({ cluster, preloaded, fault }) {
    const { brokerUrl, brokerDir, broker } = cluster;
    const backup = (await requestBroker(brokerUrl, 'GET', '/metadata')).text;
    const { owner } = await cluster.pair();
    fault();
    await cluster.replace(owner);
    await cluster.untilReplicasSynced(WAIT_MS);
    await preloaded.fill(WAIT_MS);
    await wait(LATER_MS);
    await broker.kill();
    for (const file of readdirSync(brokerDir)) rmSync(path.join(brokerDir, file));
    writeFileSync(path.join(brokerDir, 'metadata'), backup);
    broker.start();
    const recover = async (): Promise<boolean> =>
      (await requestBroker(brokerUrl, 'PUT', '/epoch/recovery')).status < 500;
    await until('the broker handles the epoch recovery request', recover, { timeoutMs: WAIT_MS });
    await wait(LATER_MS);
  },
};
