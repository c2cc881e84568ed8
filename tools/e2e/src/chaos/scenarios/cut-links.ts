// Network partitions between running processes.
import { setTimeout as wait } from 'node:timers/promises';
import { REPLICA_IS_STALE, OWNER_IS_CUT_OFF, OWNER_SURVIVES, type Scenario } from '../scenario.ts';
import { untilSteady } from '../steady.ts';

const CUT_OFF_MS = 12_000;
/** Longer than the maximum lag of a replica that may be promoted. */
const LINK_DOWN_MS = 14_000;
const PROXY_AWAY_MS = 3000;
const ONE_WAY_MS = 8000;

/** Split-brain: the old owner still has clients while its replica is promoted. */
export const cutOffOwner: Scenario = {
  name: 'cut-off-owner',
  title:
    'a proxy is partitioned from the coordinators, the broker and the other proxies for 12 s, but not from clients',
  allowance: OWNER_IS_CUT_OFF,
  outageMsMax: 12_000,
  async inject({ cluster, fault }) {
    const { owner } = await cluster.pair();
    fault();
    const heal = cluster.network.isolate([owner.host], [cluster.network.client]);
    await wait(CUT_OFF_MS);
    heal();
  },
};

/** The replica is stale, and the proxy that could report this restarts. */
export const linkDown: Scenario = {
  name: 'link-down',
  title:
    "replication is down for 14 s, then the master's proxy is down for 3 s while its Redis servers keep running",
  allowance: OWNER_SURVIVES,
  pairAllowance: REPLICA_IS_STALE,
  outageMsMax: 12_000,
  async inject({ cluster, fault }) {
    const { owner, partner } = await cluster.pair();
    fault();
    cluster.network.cut(owner.host, partner.host);
    await wait(LINK_DOWN_MS);
    fault();
    await owner.proxy.kill();
    await wait(PROXY_AWAY_MS);
    owner.proxy.start();
    await wait(PROXY_AWAY_MS);
  },
};

/** A single coordinator sees a false failure. */
export const oneWayCut: Scenario = {
  name: 'one-way-cut',
  title: 'traffic between one of two coordinators and a proxy is dropped in one direction for 8 s',
  allowance: OWNER_SURVIVES,
  outageMsMax: 1500,
  async inject(stage) {
    const { cluster, random } = stage;
    const { owner } = await cluster.pair();
    const [coordinator] = cluster.coordinators;
    if (coordinator === undefined) throw new Error('no coordinator');
    const ends = [coordinator.host, owner.host] as const;
    const [from, to] = random.chance(0.5) ? ends : ([ends[1], ends[0]] as const);
    stage.fault();
    cluster.network.cutOneWay(from, to);
    await untilSteady(stage, ONE_WAY_MS);
  },
};
