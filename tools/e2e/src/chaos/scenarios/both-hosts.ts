// Both hosts of a chunk fail at the same time and return with all their data.
import { setTimeout as wait } from 'node:timers/promises';
import { OWNER_SURVIVES, type Scenario } from '../scenario.ts';

const DOWN_MS = 5000;

export const switchAway: Scenario = {
  name: 'switch-away',
  title: 'both hosts of a chunk lose their network for 5 s; no process exits',
  allowance: OWNER_SURVIVES,
  outageMsMax: DOWN_MS + 5000,
  cluster: (random) => ({ brokerFlags: random.chance(0.5) ? ['--failure-quorum', '2'] : [] }),
  async inject({ cluster, fault }) {
    const { owner, partner } = await cluster.pair();
    fault();
    const heal = cluster.network.isolate([owner.host, partner.host]);
    await wait(DOWN_MS);
    heal();
  },
};

export const powerLoss: Scenario = {
  name: 'power-loss',
  title: 'both hosts of a chunk lose power for 5 s; Redis runs with appendonly yes',
  allowance: OWNER_SURVIVES,
  outageMsMax: DOWN_MS + 10_000,
  cluster: () => ({ isDurable: true }),
  async inject({ cluster, fault }) {
    const { owner, partner } = await cluster.pair();
    fault();
    await Promise.all([owner.kill(), partner.kill()]);
    await wait(DOWN_MS);
    owner.start();
    partner.start();
  },
};
