import { setTimeout as wait } from 'node:timers/promises';
import type { SeededRandom } from '@undermoon/testkit';
import { OWNER_IS_CUT_OFF, type Scenario, type Stage } from './scenario.ts';

/** Maximum delay between the first and the second fault. */
const APART_MS_MAX = 4000;
/** Downtime of a host that the scenario would otherwise lose permanently. */
const AWAY_MS = 5000;

/** Combines two different, randomly chosen scenarios. */
export function pickPair(scenarios: readonly Scenario[], random: SeededRandom): Scenario {
  const first = random.pick(scenarios);
  return combineScenarios(first, random.pick(scenarios.filter((scenario) => scenario !== first)));
}

/**
 * Combines two scenarios into one. Lost hosts come back with their data, because two permanent losses could destroy
 * both the master and its replica.
 */
export function combineScenarios(first: Scenario, second: Scenario): Scenario {
  return {
    name: `${first.name}+${second.name}`,
    title: `${first.title}; and ${second.title}`,
    allowance: first.pairAllowance ?? second.pairAllowance ?? OWNER_IS_CUT_OFF,
    outageMsMax: first.outageMsMax + second.outageMsMax + AWAY_MS,
    keepsData: true,
    cluster: (choice) => ({
      ...first.cluster?.(choice),
      ...second.cluster?.(choice),
      dataHosts: 4,
      isDurable: true,
    }),
    async inject(stage) {
      const returns: Promise<void>[] = [];
      const shared: Stage = {
        ...stage,
        async lose(host) {
          await stage.lose(host);
          // The other fault may have taken down the only other host with this data, so this one has to return.
          returns.push(wait(AWAY_MS).then(() => host.start()));
        },
        // One fault can prevent what the other expects or waits for, so only the final state is checked.
        expect: () => undefined,
      };
      const later = wait(stage.random.int(APART_MS_MAX)).then(() => second.inject(shared));
      await Promise.allSettled([first.inject(shared), later]);
      await Promise.all(returns);
    },
  };
}
