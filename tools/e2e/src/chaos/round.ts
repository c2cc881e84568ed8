import {
  type CheckedWriter,
  seededRandom,
  slotTags,
  until,
  type Violation,
} from '@undermoon/testkit';
import { ask } from '../node-facts.ts';
import { startHostFaultWriter } from '../writers.ts';
import type { ChaosCluster } from './chaos-cluster.ts';
import { type Allowance, NOTHING, type Scenario, type Stage } from './scenario.ts';
import { Stock, type StockCount } from './stock.ts';

/** Writers run for so long before anything breaks. */
const QUIET_MS = 500;
const FILL_MS = 20_000;
const SETTLE_MS = 40_000;
const READ_MS = 20_000;
/** For so long a new master waits for a replica that it does not have yet: the default of the setting `replica_ack_timeout`. */
const REPLICA_ACK_MS = 3000;
/** What it takes from the note of a fault until it has happened. */
const STRIKE_MS = 200;

/** What one round showed. */
export interface RoundResult {
  readonly scenario: string;
  readonly seed: number;
  readonly seconds: number;
  /** Of those that were there before the fault. */
  readonly keys: StockCount;
  readonly acknowledged: number;
  /** Acknowledged writes that are gone, also those that may be. */
  readonly lost: number;
  /** Of these, those that may not be gone. */
  readonly lostWrongly: number;
  /** From the nearest fault to when the first and the last lost write was acknowledged; null when none is lost. */
  readonly lostAges: readonly [number, number] | null;
  readonly doubled: number;
  readonly earlierAnswers: number;
  readonly outageMs: number;
  /** What was promised and did not hold. */
  readonly broken: readonly string[];
}

/** Plays a scenario once, with a new cluster. */
export async function playRound(options: {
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
  const broken: string[] = [];
  await cluster.renew({ ...scenario.cluster?.(random.fork('cluster')), isReplicated });
  const proxies = cluster.dataHosts.map((host) => host.proxyAddress);
  await using stock = new Stock(proxies, seed);
  await stock.fill(FILL_MS);
  await using writers = startHostFaultWriter(proxies, seed);
  await writers.waitForWrites(performance.now() + QUIET_MS, FILL_MS);
  const stage: Stage = {
    cluster,
    random,
    stock,
    writers,
    fault: () => {
      faults.push(performance.now());
      return faults.at(-1) ?? 0;
    },
    lose: async (host) => {
      await host.kill();
      if (!scenario.keepsData) host.loseData();
    },
    expect: (isKept, promise) => void (isKept || broken.push(promise)),
  };
  await scenario.strike(stage).catch((error: unknown) => void broken.push(String(error)));
  await mend(cluster, writers, broken);
  const result = await review({ scenario, stock, writers, faults, broken });
  const seconds = (performance.now() - startedAt) / 1000;
  return { scenario: scenario.name, seed, seconds, ...result };
}

/** Ends every fault and waits until the cluster has taken note. */
async function mend(
  cluster: ChaosCluster,
  writers: CheckedWriter,
  broken: string[],
): Promise<void> {
  cluster.network.mendAll();
  cluster.start();
  await cluster.configureServers('rdb-key-save-delay', '0');
  const keep = (error: unknown): void => void broken.push(String(error));
  await writers.waitForWrites(performance.now(), SETTLE_MS).catch(keep);
  await cluster.untilCopied(SETTLE_MS).catch(keep);
  await until('nobody else serves the slots', () => isAlone(cluster), {
    timeoutMs: SETTLE_MS,
  }).catch(keep);
}

/** Whether no proxy outside of the cluster answers for keys, as an owner would that was never told. */
async function isAlone(cluster: ChaosCluster): Promise<boolean> {
  const members = await cluster.members();
  const tags = slotTags();
  for (const host of cluster.dataHosts.filter((one) => !members.includes(one))) {
    for (const tag of [tags.at(0), tags.at(-1)]) {
      const reply = await ask(host.proxyAddress, 'EXISTS', `{${tag}}`);
      if (reply.type !== 'error') return false;
    }
  }
  return true;
}

async function review(options: {
  readonly scenario: Scenario;
  readonly stock: Stock;
  readonly writers: CheckedWriter;
  readonly faults: readonly number[];
  readonly broken: readonly string[];
}): Promise<Omit<RoundResult, 'scenario' | 'seed' | 'seconds'>> {
  const { scenario, stock, writers, faults } = options;
  const outageMs = writers.getLongestPauseMs(faults[0] ?? 0);
  const violations = await writers.findViolations(READ_MS);
  const keys = await stock.count(READ_MS);
  const count = (kind: Violation['kind']): number =>
    violations.filter((one) => one.kind === kind).length;
  const lostAt = violations.filter(({ kind }) => kind === 'lost').map(({ at }) => at);
  const ages = lostAt.map((at) => ageOf(at, faults)).toSorted((left, right) => left - right);
  const doubled = count('duplicate');
  const lostWrongly = lostAt.filter((at) => !isAllowed(at, faults, scenario.allowance)).length;
  const broken = [...options.broken];
  if (keys.unreadable + count('unreadable') > 0) broken.push('keys cannot be read');
  if (keys.lost > 0) broken.push('keys that were there before the fault are gone');
  if (keys.old > 0) broken.push('keys have a value from before their last one');
  if (lostWrongly > 0) broken.push('acknowledged writes are lost beyond what the fault may cost');
  if (doubled > 0) broken.push('writes were made twice');
  if (count('reordered') > 0) broken.push('writes were reordered');
  if (count('phantom') > 0) broken.push('rejected or unknown values were written');
  if (outageMs > scenario.outageMsMax) broken.push('writes did not succeed again in time');
  return {
    keys,
    acknowledged: writers.acknowledged,
    lost: lostAt.length,
    lostWrongly,
    lostAges: ages.length === 0 ? null : [ages[0] ?? 0, ages.at(-1) ?? 0],
    doubled,
    earlierAnswers: count('stale'),
    outageMs,
    broken,
  };
}

/** Milliseconds from the nearest fault to a moment; negative before it. */
function ageOf(at: number, faults: readonly number[]): number {
  const ages = faults.map((fault) => at - fault);
  return ages.toSorted((left, right) => Math.abs(left) - Math.abs(right))[0] ?? 0;
}

function isAllowed(at: number, faults: readonly number[], allowance: Allowance): boolean {
  const { beforeMs, afterMs } = allowance;
  return faults.some((fault) => at >= fault - beforeMs && at <= fault + afterMs + STRIKE_MS);
}
