import assert from 'node:assert/strict';
import { seededRandom } from '@undermoon/testkit';
import { ChaosBackup } from './chaos-backup.ts';
import { ChaosCluster, type ChaosClusterOptions } from './chaos-cluster.ts';
import type { Clients } from './clients.ts';
import { clearLogs, logEvent } from './enter-lab.ts';
import { planFaults, SHORT_TIMEOUTS } from './fault-plan.ts';
import { DEFAULT_FAILOVER_MAX_LOSS, loseHosts } from './host-failures.ts';
import { injectFaults } from './inject-faults.ts';
import { Network } from './network.ts';
import { PreloadedKeys } from './preloaded-keys.ts';
import { describeRound, type RoundOptions, type RoundResult, runRound } from './round.ts';
import type { Scenario } from './scenarios.ts';
import { drawShape, formatShape, type ShapeFlags, THREAD_COUNTS } from './shapes.ts';

const FAULTS_PER_ROUND = 40;
const PRELOADED_KEYS = 2000;
/** Database 15 has another number on the servers. */
const DATABASES = [0, 0, 0, 0, 0, 1, 1, 15];
const FILL_MS = 60_000;
/** What `async` may lose when a replica that is in sync is promoted: 2.5 leases. */
const IN_SYNC_LOSS_MS = 2500;
const BROKER_LEASE_MS = 3000;

export interface ChaosOptions {
  readonly durability: string;
  /** Seed of the first round. It is incremented for each further round. */
  readonly seed: number;
  /** The cluster setting `failover_max_loss`, in seconds. `undefined` keeps its default. */
  readonly failoverMaxLoss: number | undefined;
  /** The clients' database. `undefined` draws one for each round of random faults, and is 0 otherwise. */
  readonly database: number | undefined;
  /** Stops after the first round that fails. */
  readonly bail: boolean;
  readonly flags: ShapeFlags;
}

/**
 * Injects random faults until `faults` of them have taken effect, and prints the results. Must be called inside the lab.
 * Returns whether all rounds passed.
 */
export async function runChaos(faults: number, options: ChaosOptions): Promise<boolean> {
  const { durability, flags, bail } = options;
  const network = new Network();
  const applied: string[] = [];
  const results: RoundResult[] = [];
  for (let seed = options.seed; applied.length < faults; seed += 1) {
    const random = seededRandom(seed);
    const shape = drawShape(random, flags, durability);
    const database = options.database ?? random.fork('database').pick(DATABASES);
    const threads = random.fork('threads').pick(THREAD_COUNTS);
    const countBefore = applied.length;
    const plan = planFaults(
      random,
      shape,
      durability,
      Math.min(FAULTS_PER_ROUND, faults - countBefore),
    );
    const result = await runOnNewCluster(
      network,
      { ...options, ...shape, database, threads },
      seed,
      {
        hasBackup: true,
        async inject(cluster, clients) {
          if (plan.hostLoss !== null) {
            await loseHosts(cluster, clients, plan.hostLoss);
            applied.push(...plan.hostLoss.victims.map(() => 'lose-healthy-host'));
          }
          await injectFaults(cluster, plan.faults, (type) => applied.push(type));
        },
      },
    );
    results.push(result);
    console.info(
      `seed ${seed} (${formatShape(shape)}, threads ${threads}, database ${database}), ${applied.length} of ${faults} faults: ${describeRound(result)}`,
    );
    // A round that cannot inject anything would otherwise repeat forever.
    if (result.failures.length > 0 && (bail || applied.length === countBefore)) break;
  }
  console.info(`\n${summarize(options, applied, results)}`);
  const restores = results.flatMap(({ isRestored }) => isRestored ?? []);
  console.info(
    `${restores.filter(Boolean).length} of ${restores.length} restores matched the cluster`,
  );
  return results.every(({ failures }) => failures.length === 0);
}

interface NewRound extends Pick<RoundOptions, 'clients' | 'isTolerated'> {
  readonly hasBackup?: boolean;
  inject(cluster: ChaosCluster, clients: Clients): Promise<void>;
}

/** Starts a cluster, runs one round on it, and stops it. */
export async function runOnNewCluster(
  network: Network,
  options: ChaosClusterOptions,
  seed: number,
  round: NewRound,
): Promise<RoundResult> {
  const cluster = new ChaosCluster(network, { timeouts: SHORT_TIMEOUTS, ...options });
  const backup = round.hasBackup === true ? new ChaosBackup(cluster) : undefined;
  clearLogs();
  logEvent(`ROUND with seed ${seed}: ${formatShape(options)}, database ${cluster.database}`);
  try {
    await cluster.start();
    await using preloaded = createPreloadedKeys(cluster);
    await preloaded.fill(FILL_MS);
    await backup?.start();
    await backup?.writeExpiringKeys();
    const inject = (clients: Clients): Promise<void> => round.inject(cluster, clients);
    return await runRound({
      ...round,
      cluster,
      maxLossMs: getMaxLossMs(options),
      preloaded,
      backup,
      inject,
    });
  } finally {
    await backup?.stop();
    await cluster.stop();
  }
}

function createPreloadedKeys({ proxyAddresses, database }: ChaosCluster): PreloadedKeys {
  return new PreloadedKeys(proxyAddresses, 0, { count: PRELOADED_KEYS, database });
}

/** Returns the documented limit of what a failover may lose with `async`. */
function getMaxLossMs({
  failoverMaxLoss = DEFAULT_FAILOVER_MAX_LOSS,
}: Pick<ChaosClusterOptions, 'failoverMaxLoss'>): number {
  return failoverMaxLoss === 0 ? IN_SYNC_LOSS_MS : failoverMaxLoss * 1000 + BROKER_LEASE_MS;
}

/** Runs a scripted scenario and prints the result. Must be called inside the lab. Returns whether it passed. */
export async function runScenario(scenario: Scenario): Promise<boolean> {
  const cluster = new ChaosCluster(new Network(), {
    timeouts: SHORT_TIMEOUTS,
    ...scenario.cluster,
  });
  await scenario.beforeStart?.(cluster);
  await cluster.start();
  const preloaded = createPreloadedKeys(cluster);
  await preloaded.fill(FILL_MS);
  await cluster.untilHealthy(FILL_MS);
  const result = await runRound({
    cluster,
    maxLossMs: IN_SYNC_LOSS_MS,
    preloaded,
    inject: async (clients) => {
      const [key] = clients.keys;
      const placement = await cluster.locate(key);
      const [replica] = placement.replicas;
      assert(replica, 'scenarios need a replica');
      await scenario.inject({ cluster, clients, preloaded, key, replica, ...placement });
    },
  });
  console.info(`${scenario.name}: ${describeRound(result)}`);
  const isHelpExpected = result.interventions.join() === (scenario.intervention ?? '');
  return result.failures.length === 0 && isHelpExpected;
}

/** Formats the totals of all rounds. */
export function summarize(
  options: ChaosOptions,
  applied: readonly string[],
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

export function formatSeconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`;
}

function formatCounts(names: readonly string[]): string[] {
  return [...new Set(names)]
    .toSorted()
    .map((name) => `${String(names.filter((other) => other === name).length).padStart(6)} ${name}`);
}
