import { removeFreeNodes } from '@undermoon/admin';
import { seededRandom } from '@undermoon/testkit';
import { ChaosCluster } from './chaos-cluster.ts';
import { logEvent } from './enter-lab.ts';
import { DATA_HOSTS, type FaultType, planFaults } from './fault-plan.ts';
import { injectFaults } from './inject-faults.ts';
import { Network } from './network.ts';
import { PreloadedKeys } from './preloaded-keys.ts';
import { describeRound, type RoundResult, runRound } from './round.ts';
import type { Scenario } from './scenarios.ts';

const FAULTS_PER_ROUND = 40;
const PRELOADED_KEYS = 2000;
const FILL_MS = 60_000;

export interface ChaosOptions {
  /** Number of faults that must take effect. */
  readonly faults: number;
  readonly durability: string;
  /** Seed of the first round. It is incremented for each further round. */
  readonly seed: number;
  /** See `checkHistory`. */
  readonly maxLossMs: number;
  /** Stops after the first round that fails. */
  readonly bail: boolean;
}

/** Injects random faults and prints the results. Must be called inside the lab. Returns whether all rounds passed. */
export async function runChaos(options: ChaosOptions): Promise<boolean> {
  const { faults, durability, maxLossMs, bail } = options;
  const cluster = new ChaosCluster(new Network(), {
    chunks: 2,
    spares: DATA_HOSTS - 4,
    durability,
  });
  const preloaded = new PreloadedKeys(cluster.proxyAddresses, 0, { count: PRELOADED_KEYS });
  const applied: FaultType[] = [];
  const results: RoundResult[] = [];
  for (let seed = options.seed; applied.length < faults; seed += 1) {
    const previous = results.at(-1);
    if (previous === undefined || previous.failures.length > 0) {
      if (previous !== undefined && bail) break;
      await cluster.start();
      await preloaded.fill(FILL_MS);
    }
    // This completes a scale-in. It is rejected if every node has slots.
    await removeFreeNodes({ ...cluster.admin(), cluster: cluster.name }).catch(() => undefined);
    logEvent(`ROUND with seed ${seed}`);
    const plan = planFaults(
      seededRandom(seed),
      Math.min(FAULTS_PER_ROUND, faults - applied.length),
    );
    const countBefore = applied.length;
    const inject = (): Promise<void> => injectFaults(cluster, plan, (type) => applied.push(type));
    const result = await runRound({ cluster, maxLossMs, preloaded, inject });
    results.push(result);
    console.info(`seed ${seed}, ${applied.length} of ${faults} faults: ${describeRound(result)}`);
    // Without this, a round that cannot inject anything would repeat forever.
    if (applied.length === countBefore && result.failures.length > 0) break;
  }
  console.info(`\n${summarize(options, applied, results)}`);
  return results.every(({ failures }) => failures.length === 0);
}

/** Runs a scripted scenario and prints the result. Must be called inside the lab. Returns whether it passed. */
export async function runScenario(scenario: Scenario, maxLossMs: number): Promise<boolean> {
  const cluster = new ChaosCluster(new Network(), scenario.cluster);
  await scenario.beforeStart?.(cluster);
  await cluster.start();
  const preloaded = new PreloadedKeys(cluster.proxyAddresses, 0, { count: PRELOADED_KEYS });
  await preloaded.fill(FILL_MS);
  await cluster.untilHealthy(FILL_MS);
  const result = await runRound({
    cluster,
    maxLossMs,
    preloaded,
    inject: async (clients) => {
      const [key] = clients.keys;
      await scenario.inject({ cluster, clients, preloaded, key, ...(await cluster.locate(key)) });
    },
  });
  console.info(`${scenario.name}: ${describeRound(result)}`);
  return result.failures.length === 0;
}

function summarize(
  options: ChaosOptions,
  applied: readonly FaultType[],
  results: readonly RoundResult[],
): string {
  const sum = (field: 'acknowledged' | 'lost' | 'masterChanges'): number =>
    results.reduce((total, result) => total + result[field], 0);
  const failed = results.filter(({ failures }) => failures.length > 0);
  const failedKinds = failed.flatMap(({ failures }) => [
    ...new Set(failures.map(({ kind }) => kind)),
  ]);
  const lossMs = Math.max(...results.map((result) => result.lossMs));
  const recoveryMs = Math.max(...results.map((result) => result.recoveryMs ?? 0));
  return [
    `${applied.length} faults with ${options.durability} durability in ${(performance.now() / 60_000).toFixed(1)} minutes (--seed ${options.seed})`,
    ...formatCounts(applied),
    `${sum('lost')} of ${sum('acknowledged')} acknowledged writes lost${sum('lost') === 0 ? '' : ` (the oldest by ${lossMs} ms)`}`,
    `${sum('masterChanges')} master changes, summed over the lists`,
    `slowest recovery: ${(recoveryMs / 1000).toFixed(1)} s`,
    `${failed.length} of ${results.length} rounds failed`,
    ...formatCounts(failedKinds),
  ].join('\n');
}

function formatCounts(names: readonly string[]): string[] {
  return [...new Set(names)]
    .toSorted()
    .map((name) => `${String(names.filter((other) => other === name).length).padStart(6)} ${name}`);
}
