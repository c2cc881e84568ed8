import {
  type CheckedWriter,
  seededRandom,
  slotTags,
  until,
  type Violation,
} from '@undermoon/testkit';
import { queryNode } from '../query-node.ts';
import { startHostFaultWriter } from '../writers.ts';
import type { ChaosCluster } from './chaos-cluster.ts';
import { type Allowance, NOTHING, type Scenario, type Stage } from './scenario.ts';
import { PreloadedKeys, type PreloadedKeyCounts } from './preloaded-keys.ts';

/** Time that the writers run before the first fault. */
const WARMUP_MS = 500;
const FILL_MS = 20_000;
const SETTLE_MS = 40_000;
const READ_MS = 20_000;
/** Time that a new master waits for a missing replica: the default of `replica_ack_timeout`. */
const REPLICA_ACK_MS = 3000;
/** Maximum delay between recording a fault and the fault taking effect. */
const INJECTION_MS = 200;

export interface RoundResult {
  readonly scenario: string;
  readonly seed: number;
  readonly seconds: number;
  /** State of the keys that were loaded before the fault. */
  readonly keys: PreloadedKeyCounts;
  readonly acknowledged: number;
  /** Number of lost acknowledged writes, including those within the allowance. */
  readonly lost: number;
  /** Number of lost acknowledged writes beyond the allowance. */
  readonly lostBeyondAllowance: number;
  /**
   * Acknowledgement times of the earliest and latest lost write, in milliseconds relative to the nearest fault, or
   * `null` if none was lost.
   */
  readonly lostAges: readonly [number, number] | null;
  readonly duplicated: number;
  readonly staleReads: number;
  readonly outageMs: number;
  /** Violated guarantees. Empty if the round passed. */
  readonly failures: readonly string[];
}

/** Runs a scenario once on a fresh cluster. */
export async function runRound(options: {
  readonly scenario: Scenario;
  readonly seed: number;
  readonly cluster: ChaosCluster;
  readonly isReplicated: boolean;
}): Promise<RoundResult> {
  const { seed, cluster, isReplicated } = options;
  const { allowance } = options.scenario;
  const outageMsMax = options.scenario.outageMsMax + (isReplicated ? REPLICA_ACK_MS : 0);
  const scenario = {
    ...options.scenario,
    allowance: isReplicated ? NOTHING : allowance,
    outageMsMax,
  };
  const startedAt = performance.now();
  const random = seededRandom(seed);
  const faults: number[] = [];
  const failures: string[] = [];
  await cluster.renew({ ...scenario.cluster?.(random.fork('cluster')), isReplicated });
  const proxies = cluster.dataHosts.map((host) => host.proxyAddress);
  await using preloaded = new PreloadedKeys(proxies, seed);
  await preloaded.fill(FILL_MS);
  await using writers = startHostFaultWriter(proxies, seed);
  await writers.waitForWrites(performance.now() + WARMUP_MS, FILL_MS);
  const stage: Stage = {
    cluster,
    random,
    preloaded,
    writers,
    fault: () => {
      faults.push(performance.now());
      return faults.at(-1) ?? 0;
    },
    lose: async (host) => {
      await host.kill();
      if (!scenario.keepsData) host.loseData();
    },
    expect: (isMet, description) => void (isMet || failures.push(description)),
  };
  await scenario.inject(stage).catch((error: unknown) => void failures.push(String(error)));
  await recover(cluster, writers, failures);
  const result = await review({ scenario, preloaded, writers, faults, failures });
  const seconds = (performance.now() - startedAt) / 1000;
  return { scenario: scenario.name, seed, seconds, ...result };
}

/** Removes all faults and waits for the cluster to recover. */
async function recover(
  cluster: ChaosCluster,
  writers: CheckedWriter,
  failures: string[],
): Promise<void> {
  cluster.network.healAll();
  cluster.start();
  await cluster.configureServers('rdb-key-save-delay', '0');
  const keep = (error: unknown): void => void failures.push(String(error));
  await writers.waitForWrites(performance.now(), SETTLE_MS).catch(keep);
  await cluster.untilReplicasSynced(SETTLE_MS).catch(keep);
  await until('only cluster members serve slots', () => isAlone(cluster), {
    timeoutMs: SETTLE_MS,
  }).catch(keep);
}

/** Checks that no proxy outside the cluster still serves keys, as a former owner with stale metadata would. */
async function isAlone(cluster: ChaosCluster): Promise<boolean> {
  const members = await cluster.members();
  const tags = slotTags();
  for (const host of cluster.dataHosts.filter((one) => !members.includes(one))) {
    for (const tag of [tags.at(0), tags.at(-1)]) {
      const reply = await queryNode(host.proxyAddress, 'EXISTS', `{${tag}}`);
      if (reply.type !== 'error') return false;
    }
  }
  return true;
}

async function review(options: {
  readonly scenario: Scenario;
  readonly preloaded: PreloadedKeys;
  readonly writers: CheckedWriter;
  readonly faults: readonly number[];
  readonly failures: readonly string[];
}): Promise<Omit<RoundResult, 'scenario' | 'seed' | 'seconds'>> {
  const { scenario, preloaded, writers, faults } = options;
  const outageMs = writers.getLongestPauseMs(faults[0] ?? 0);
  const violations = await writers.findViolations(READ_MS);
  const keys = await preloaded.count(READ_MS);
  const count = (kind: Violation['kind']): number =>
    violations.filter((one) => one.kind === kind).length;
  const lostAt = violations.filter(({ kind }) => kind === 'lost').map(({ at }) => at);
  const ages = lostAt
    .map((at) => getOffsetFromFault(at, faults))
    .toSorted((left, right) => left - right);
  const duplicated = count('duplicate');
  const lostBeyondAllowance = lostAt.filter(
    (at) => !isAllowed(at, faults, scenario.allowance),
  ).length;
  const failures = [...options.failures];
  if (keys.unreadable + count('unreadable') > 0) failures.push('keys cannot be read');
  if (keys.lost > 0) failures.push('preloaded keys are missing');
  if (keys.stale > 0) failures.push('preloaded keys have stale values');
  if (lostBeyondAllowance > 0) failures.push('acknowledged writes were lost beyond the allowance');
  if (duplicated > 0) failures.push('writes were duplicated');
  if (count('reordered') > 0) failures.push('writes were reordered');
  if (count('phantom') > 0) failures.push('rejected or unknown values were written');
  if (outageMs > scenario.outageMsMax) failures.push('writes did not recover in time');
  return {
    keys,
    acknowledged: writers.acknowledged,
    lost: lostAt.length,
    lostBeyondAllowance,
    lostAges: ages.length === 0 ? null : [ages[0] ?? 0, ages.at(-1) ?? 0],
    duplicated,
    staleReads: count('stale'),
    outageMs,
    failures,
  };
}

/** Returns the milliseconds from the nearest fault to `at`, negative if `at` is earlier. */
function getOffsetFromFault(at: number, faults: readonly number[]): number {
  const ages = faults.map((fault) => at - fault);
  return ages.toSorted((left, right) => Math.abs(left) - Math.abs(right))[0] ?? 0;
}

function isAllowed(at: number, faults: readonly number[], allowance: Allowance): boolean {
  const { beforeMs, afterMs } = allowance;
  return faults.some((fault) => at >= fault - beforeMs && at <= fault + afterMs + INJECTION_MS);
}
