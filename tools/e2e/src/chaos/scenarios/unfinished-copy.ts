// A replacement is asked to take over before it has a copy of what it would own.
import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@undermoon/testkit';
import { askFields } from '../../node-facts.ts';
import type { DataHost } from '../data-host.ts';
import { OWNER_IS_LOST, type Scenario, type Stage } from '../scenario.ts';

const WAIT_MS = 30_000;
const PROXY_AWAY_MS = 3000;
/** For each key: the copy of half of the stock takes ten seconds, as that of some gigabytes does. */
const COPY_DELAY_US = 2000;

/** The replacement is as new. */
export const copyInterrupted: Scenario = {
  name: 'copy-interrupted',
  title:
    "a host dies; while its replacement still copies, the other host's proxy restarts in 3 s, its Redis servers run on",
  allowance: OWNER_IS_LOST,
  outageMsMax: 15_000,
  async strike(stage) {
    const { owner } = await stage.cluster.pair();
    await loseHostThenProxy(stage, owner);
  },
};

/** The replacement served the same slots before, and still has what they were then. */
export const formerLife: Scenario = {
  name: 'former-life',
  title:
    'the same with a replacement that served before, and whose Redis servers still hold keys of that time',
  allowance: OWNER_IS_LOST,
  outageMsMax: 15_000,
  cluster: () => ({ dataHosts: 3 }),
  async strike(stage) {
    const { cluster, stock } = stage;
    const { owner: former } = await cluster.pair();
    stage.fault();
    await cluster.replace(former);
    await cluster.register(former);
    await cluster.untilCopied(WAIT_MS);
    await stock.fill(WAIT_MS);
    const { owner, partner } = await cluster.pair();
    const successor = cluster.dataHosts[2] === owner ? owner : partner;
    await loseHostThenProxy(stage, successor);
  },
};

async function loseHostThenProxy(stage: Stage, lost: DataHost): Promise<void> {
  const { cluster } = stage;
  const { owner, partner } = await cluster.pair();
  const survivor = owner === lost ? partner : owner;
  await cluster.configureServers('rdb-key-save-delay', `${COPY_DELAY_US}`);
  stage.fault();
  await stage.lose(lost);
  await until('the replacement begins to copy', () => isCopying(survivor), { timeoutMs: WAIT_MS });
  stage.fault();
  await survivor.proxy.kill();
  await wait(PROXY_AWAY_MS);
  survivor.proxy.start();
  await wait(PROXY_AWAY_MS);
}

async function isCopying({ serverAddresses }: DataHost): Promise<boolean> {
  for (const server of serverAddresses) {
    const info = await askFields(server, 'INFO');
    if (info.get('connected_slaves') !== '0' && info.get('rdb_bgsave_in_progress') === '1')
      return true;
  }
  return false;
}
