import { setTimeout as wait } from 'node:timers/promises';
import { removeFreeNodes } from '@undermoon/admin';
import { seededRandom } from '@undermoon/testkit';
import { ChaosBackup } from './chaos-backup.ts';
import { ChaosCluster } from './chaos-cluster.ts';
import type { Clients } from './clients.ts';
import { DEGRADATIONS, degradeHost, planDegradation } from './degrade.ts';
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
/** What `async` may lose when a replica that is in sync is promoted: 2.5 leases. */
const IN_SYNC_LOSS_MS = 2500;
const BROKER_LEASE_MS = 3000;
const DEFAULT_FAILOVER_MAX_LOSS = 30;
const DEGRADED_MS_MIN = 1000;
const DEGRADED_MS_MAX = 10_000;

export interface ChaosOptions {
  readonly durability: string;
  /** Seed of the first round. It is incremented for each further round. */
  readonly seed: number;
  /** The cluster setting `failover_max_loss`, in seconds. `undefined` keeps its default. */
  readonly failoverMaxLoss: number | undefined;
  /** Stops after the first round that fails. */
  readonly bail: boolean;
}

/**
 * Injects random faults until `faults` of them have taken effect, and prints the results. Must be called inside the lab.
 * Returns whether all rounds passed.
 */
export async function runChaos(faults: number, options: ChaosOptions): Promise<boolean> {
  const { durability, failoverMaxLoss, bail } = options;
  const maxLossMs = getMaxLossMs(options);
  const cluster = new ChaosCluster(new Network(), {
    chunks: 2,
    spares: DATA_HOSTS - 4,
    durability,
    failoverMaxLoss,
  });
  const preloaded = new PreloadedKeys(cluster.proxyAddresses, 0, { count: PRELOADED_KEYS });
  const backup = new ChaosBackup(cluster);
  const applied: FaultType[] = [];
  const results: RoundResult[] = [];
  // A full disk can leave an AOF corrupt, and the crashes of a later round could then take both copies of a shard.
  let hadFullDisk = false;
  for (let seed = options.seed; applied.length < faults; seed += 1) {
    const previous = results.at(-1);
    if (bail && previous !== undefined && previous.failures.length > 0) break;
    if (
      previous === undefined ||
      previous.failures.length > 0 ||
      cluster.hasLosses ||
      hadFullDisk
    ) {
      await backup.stop();
      await cluster.start();
      await preloaded.fill(FILL_MS);
      await backup.start();
    } else await resetCluster(cluster);
    await backup.writeExpiringKeys();
    logEvent(`ROUND with seed ${seed}`);
    const plan = planFaults(
      seededRandom(seed),
      Math.min(FAULTS_PER_ROUND, faults - applied.length),
    );
    hadFullDisk = plan.some(({ type }) => type === 'fill-disk');
    const countBefore = applied.length;
    const inject = (): Promise<void> => injectFaults(cluster, plan, (type) => applied.push(type));
    const result = await runRound({ cluster, maxLossMs, preloaded, backup, inject });
    results.push(result);
    console.info(`seed ${seed}, ${applied.length} of ${faults} faults: ${describeRound(result)}`);
    // Without this, a round that cannot inject anything would repeat forever.
    if (applied.length === countBefore && result.failures.length > 0) break;
  }
  await backup.stop();
  console.info(`\n${summarize(options, applied, results)}`);
  const restores = results.flatMap(({ isRestored }) => isRestored ?? []);
  console.info(
    `${restores.filter(Boolean).length} of ${restores.length} restores matched the cluster`,
  );
  return results.every(({ failures }) => failures.length === 0);
}

/** Undoes what a round leaves behind: failed spares, free nodes, and the coordinators' memory of flapping proxies. */
async function resetCluster(cluster: ChaosCluster): Promise<void> {
  for (const coordinator of cluster.coordinators) (await coordinator.crash())();
  // This completes a scale-in. It is rejected if every node has slots.
  await removeFreeNodes({ ...cluster.admin(), cluster: cluster.name }).catch(() => undefined);
  await cluster.repair(FILL_MS);
}

/**
 * In each round, degrades a host of a new cluster for 1 to 10 s and then loses it for good. Must be called inside the
 * lab. Returns whether all rounds passed without an operator.
 */
export async function runDegradedLoss(rounds: number, options: ChaosOptions): Promise<boolean> {
  const { durability, failoverMaxLoss, bail } = options;
  const maxLossMs = getMaxLossMs(options);
  const cluster = new ChaosCluster(new Network(), {
    chunks: 1,
    spares: 1,
    durability,
    failoverMaxLoss,
  });
  const applied: FaultType[] = [];
  const results: RoundResult[] = [];
  for (let seed = options.seed; results.length < rounds; seed += 1) {
    const random = seededRandom(seed);
    const type = DEGRADATIONS[seed % DEGRADATIONS.length] ?? 'packet-loss';
    const durationMs = DEGRADED_MS_MIN + random.int(DEGRADED_MS_MAX - DEGRADED_MS_MIN);
    await cluster.start();
    await using preloaded = new PreloadedKeys(cluster.proxyAddresses, 0, { count: PRELOADED_KEYS });
    await preloaded.fill(FILL_MS);
    logEvent(`ROUND with seed ${seed}`);
    const inject = async ({ keys }: Clients): Promise<void> => {
      await cluster.untilHealthy(FILL_MS);
      const { master } = await cluster.locate(keys[0]);
      const heal = degradeHost(cluster.network, master, type, planDegradation(random));
      await wait(durationMs);
      await cluster.lose(master);
      heal();
    };
    const result = await runRound({ cluster, maxLossMs, preloaded, inject });
    applied.push(type);
    results.push(result);
    const fault = `${type} for ${formatSeconds(durationMs)}`;
    console.info(
      `seed ${seed}, ${fault}: outage ${formatSeconds(result.outageMs)}, ${describeRound(result)}`,
    );
    if (bail && !isUneventful(result)) break;
  }
  const outages = results.map(({ outageMs }) => outageMs).toSorted((a, b) => a - b);
  const [median, longest] = [Math.floor(outages.length / 2), -1].map((at) =>
    formatSeconds(outages.at(at) ?? NaN),
  );
  console.info(`\n${summarize(options, applied, results)}`);
  console.info(`write outage after the loss of the host: median ${median}, maximum ${longest}`);
  return results.every(isUneventful);
}

/** Returns the documented limit of what a failover may lose with `async`. */
function getMaxLossMs({ failoverMaxLoss = DEFAULT_FAILOVER_MAX_LOSS }: ChaosOptions): number {
  return failoverMaxLoss === 0 ? IN_SYNC_LOSS_MS : failoverMaxLoss * 1000 + BROKER_LEASE_MS;
}

function isUneventful({ failures, interventions }: RoundResult): boolean {
  return failures.length === 0 && interventions.length === 0;
}

/** Runs a scripted scenario and prints the result. Must be called inside the lab. Returns whether it passed. */
export async function runScenario(scenario: Scenario): Promise<boolean> {
  const cluster = new ChaosCluster(new Network(), scenario.cluster);
  await scenario.beforeStart?.(cluster);
  await cluster.start();
  const preloaded = new PreloadedKeys(cluster.proxyAddresses, 0, { count: PRELOADED_KEYS });
  await preloaded.fill(FILL_MS);
  await cluster.untilHealthy(FILL_MS);
  const result = await runRound({
    cluster,
    maxLossMs: IN_SYNC_LOSS_MS,
    preloaded,
    inject: async (clients) => {
      const [key] = clients.keys;
      await scenario.inject({ cluster, clients, preloaded, key, ...(await cluster.locate(key)) });
    },
  });
  console.info(`${scenario.name}: ${describeRound(result)}`);
  const isHelpExpected = result.interventions.join() === (scenario.intervention ?? '');
  return result.failures.length === 0 && isHelpExpected;
}

function summarize(
  options: ChaosOptions,
  applied: readonly FaultType[],
  results: readonly RoundResult[],
): string {
  const sum = (
    field: 'acknowledged' | 'lost' | 'givenUp' | 'restorable' | 'moves' | 'masterChanges',
  ): number => results.reduce((total, result) => total + result[field], 0);
  const failed = results.filter(({ failures }) => failures.length > 0);
  const helped = results.filter(({ interventions }) => interventions.length > 0);
  const failedKinds = failed.flatMap(({ failures }) => [
    ...new Set(failures.map(({ kind }) => kind)),
  ]);
  const lossMs = Math.max(...results.map((result) => result.lossMs));
  const recoveryMs = Math.max(...results.map((result) => result.recoveryMs ?? 0));
  return [
    `${applied.length} faults with ${options.durability} durability in ${(performance.now() / 60_000).toFixed(1)} minutes (--seed ${options.seed})`,
    ...formatCounts(applied),
    `${sum('lost')} of ${sum('acknowledged')} acknowledged writes lost${sum('lost') === 0 ? '' : ` (the oldest by ${lossMs} ms)`}`,
    options.durability === 'async'
      ? `limit: ${getMaxLossMs(options)} ms of writes`
      : 'limit: no lost write',
    `${sum('masterChanges')} master changes, summed over the lists; ${sum('moves')} jobs moved`,
    `slowest recovery: ${formatSeconds(recoveryMs)}`,
    `${helped.length} of ${results.length} rounds needed an operator, who gave up ${sum('givenUp')} more writes (${sum('restorable')} restorable)`,
    ...formatCounts(helped.flatMap(({ interventions }) => interventions)),
    `${failed.length} of ${results.length} rounds failed`,
    ...formatCounts(failedKinds),
  ].join('\n');
}

function formatSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(1)} s`;
}

function formatCounts(names: readonly string[]): string[] {
  return [...new Set(names)]
    .toSorted()
    .map((name) => `${String(names.filter((other) => other === name).length).padStart(6)} ${name}`);
}
