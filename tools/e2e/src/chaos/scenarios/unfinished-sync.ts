// A second failure occurs before the replacement host has finished its full sync.
import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@undermoon/testkit';
import { queryFields } from '../../query-node.ts';
import type { DataHost } from '../data-host.ts';
import { OWNER_IS_LOST, type Scenario, type Stage } from '../scenario.ts';

const WAIT_MS = 30_000;
const PROXY_AWAY_MS = 3000;
/**
 * Delay per key. It stretches the sync of half the preloaded keys to ten seconds, like a data set of several
 * gigabytes.
 */
const SYNC_DELAY_US = 2000;

/** The replacement host starts empty. */
export const copyInterrupted: Scenario = {
  name: 'copy-interrupted',
  title:
    "a host fails; while its replacement is syncing, the other host's proxy is down for 3 s but its Redis servers keep running",
  allowance: OWNER_IS_LOST,
  outageMsMax: 15_000,
  async inject(stage) {
    const { owner } = await stage.cluster.pair();
    await loseHostThenProxy(stage, owner);
  },
};

/** The replacement host served the same slots earlier and still has that stale data. */
export const formerLife: Scenario = {
  name: 'former-life',
  title:
    'like copy-interrupted, but the replacement was a member before and its Redis servers still have stale keys',
  allowance: OWNER_IS_LOST,
  outageMsMax: 15_000,
  cluster: () => ({ dataHosts: 3 }),
  async inject(stage) {
    const { cluster, preloaded } = stage;
    const { owner: former } = await cluster.pair();
    stage.fault();
    await cluster.replace(former);
    await cluster.register(former);
    await cluster.untilReplicasSynced(WAIT_MS);
    await preloaded.fill(WAIT_MS);
    const { owner, partner } = await cluster.pair();
    const successor = cluster.dataHosts[2] === owner ? owner : partner;
    await loseHostThenProxy(stage, successor);
  },
};

async function loseHostThenProxy(stage: Stage, lost: DataHost): Promise<void> {
  const { cluster } = stage;
  const { owner, partner } = await cluster.pair();
  const survivor = owner === lost ? partner : owner;
  await cluster.configureServers('rdb-key-save-delay', `${SYNC_DELAY_US}`);
  stage.fault();
  await stage.lose(lost);
  await until('the replacement starts a full sync', () => isSyncing(survivor), {
    timeoutMs: WAIT_MS,
  });
  stage.fault();
  await survivor.proxy.kill();
  await wait(PROXY_AWAY_MS);
  survivor.proxy.start();
  await wait(PROXY_AWAY_MS);
}

async function isSyncing({ serverAddresses }: DataHost): Promise<boolean> {
  for (const server of serverAddresses) {
    const info = await queryFields(server, 'INFO');
    if (info.get('connected_slaves') !== '0' && info.get('rdb_bgsave_in_progress') === '1')
      return true;
  }
  return false;
}
