import { readdirSync, statSync, truncateSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { until } from '@undermoon/testkit';
import { LAB_DIR, logEvent, saveLogs } from '../chaos/enter-lab.ts';
import { DrillClients } from './clients.ts';
import { DrillNetwork } from './drill-network.ts';
import { injectFault, killHost } from './inject.ts';
import {
  checkHostLoss,
  checkOutages,
  checkRecovery,
  claimsMargin,
  hasPassed,
  namesTarget,
  OUTAGE_MS,
  type RoundResult,
  type Violation,
} from './oracles.ts';
import { chooseVictim, formatPlan, isUnused, planRound, type RoundPlan } from './plan.ts';
import { DrillSite } from './site.ts';

/** When `status` runs after the start of a fault. By the last time, it must name the target. */
const STATUS_TIMES_MS = [4000, 8000, 13_000, 20_000, 30_000];
/** Every client completes an attempt within this time. */
const ATTEMPT_MS = 4000;
/** Service must be back this long after the loss of a host. */
const HOST_LOSS_MS = 20_000;
const RECOVERY_MS = 90_000;
/** While the broker still sees a problem, `status` runs only this often. */
const RECOVERY_STATUS_MS = 15_000;
/** A Redis server without descriptors logs megabytes per second. */
const LOG_BYTES_MAX = 2 ** 20;

interface Round extends RoundResult {
  /** The time from the fault to the start of the first `status` that named it. */
  readonly namedAfterMs: number | null;
  readonly hadOutage: boolean;
  readonly killedHost: string | null;
}

/** Runs rounds on one cluster, and prints the results. Must be called inside the lab. Returns whether the run passed. */
export async function runDrill(seed: number, numbers: readonly number[]): Promise<boolean> {
  const site = new DrillSite(new DrillNetwork());
  const rounds: Round[] = [];
  console.info(`seed ${seed}; replay a round with: pnpm e2e drill --seed ${seed} --round N`);
  // The clients need to know which proxies are in service. During a fault, the last known layout may have to do.
  setInterval(() => void site.refreshLayout().catch(() => undefined), 1000).unref();
  try {
    let isHealthy = false;
    for (const number of numbers) {
      if (!isHealthy) {
        await site.rebuild();
        const violation = await recover(site);
        if (violation !== null) throw new Error(`a new cluster is unhealthy: ${violation.detail}`);
      }
      truncateLogs(0);
      await site.refreshLayout();
      const plan = planRound(seed, number, site.layout);
      const startedAt = performance.now();
      const faulty = await runFault(site, plan);
      const repairedAt = performance.now();
      const violation = await recover(site);
      isHealthy = violation === null;
      const round = { ...faulty, violations: [...faulty.violations, violation ?? []].flat() };
      rounds.push(round);
      const times = `${toSeconds(repairedAt - startedAt)} + ${toSeconds(performance.now() - repairedAt)} s`;
      console.info(`round ${number} (${times}): ${formatPlan(plan)}: ${formatRound(round)}`);
      for (const { kind, detail } of round.violations) console.info(`  ${kind}: ${detail}`);
      truncateLogs(LOG_BYTES_MAX);
      if (!hasPassed([round])) console.info(`  logs: ${saveLogs(`drill-${seed}-${number}`)}`);
    }
  } catch (error) {
    console.error(`the drill cannot continue; logs: ${saveLogs(`drill-${seed}`)}`);
    throw error;
  } finally {
    await site.stop();
    console.info(`\n${summarize(rounds)}`);
  }
  return hasPassed(rounds);
}

/** Injects a fault, keeps it until every oracle can judge, and ends it. */
async function runFault(site: DrillSite, plan: RoundPlan): Promise<Round> {
  await using clients = await startClients(site);
  logEvent(`FAULT ${formatPlan(plan)}; ${JSON.stringify(site.layout)}`);
  const wasUnused = isUnused(plan.target, site.layout);
  const heal = injectFault(site, plan);
  const injectedAt = performance.now();
  const violations: Violation[] = [];
  let namedAfterMs: number | null = null;
  let hadOutage = false;
  let canKill = false;
  for (const [index, timeMs] of STATUS_TIMES_MS.entries()) {
    const elapsedMs = performance.now() - injectedAt;
    // A slow `status` does not extend the round.
    if (elapsedMs > (STATUS_TIMES_MS[index + 1] ?? Infinity)) continue;
    await wait(Math.max(0, timeMs - elapsedMs));
    const startedAt = performance.now();
    const isLong = ({ since }: { since: number }): boolean => startedAt - since > OUTAGE_MS;
    const isPending = clients.listOutages().length > 0 && !clients.listOutages().some(isLong);
    // An outage can start after its cause has been named, so a fault lasts long enough for one.
    const isEarly = timeMs < OUTAGE_MS;
    const canWait = isEarly || (isPending && index < STATUS_TIMES_MS.length - 1);
    if (namedAfterMs !== null && canWait) continue;
    const status = await site.runStatus();
    const isHarmless = wasUnused && clients.listOutages().length === 0;
    if (namesTarget(status, plan, isHarmless)) namedAfterMs ??= startedAt - injectedAt;
    // An outage may have ended just before `status` looked, so each client gets the time for another attempt.
    if (checkOutages(status, startedAt, clients.listOutages()) !== null) await wait(ATTEMPT_MS);
    const outages = clients.listOutages();
    const violation = checkOutages(status, startedAt, outages);
    if (violation !== null && violations.length === 0) violations.push(violation);
    hadOutage ||= outages.some(isLong);
    canKill = plan.killsHost && claimsMargin(status);
    if (namedAfterMs !== null && outages.every(isLong) && (canKill || !isEarly)) break;
  }
  const killedHost = canKill ? chooseVictim(plan.target, site.layout) : null;
  if (killedHost !== null) violations.push(...(await loseHost(site, clients, killedHost)));
  logEvent('REPAIR');
  heal();
  return { isNamed: namedAfterMs !== null, namedAfterMs, hadOutage, killedHost, violations };
}

/** Kills a host until service has returned, or should have. */
async function loseHost(
  site: DrillSite,
  clients: DrillClients,
  host: string,
): Promise<Violation[]> {
  const before = clients.listOutages();
  const deadline = performance.now() + HOST_LOSS_MS;
  const restart = await killHost(site, host);
  await wait(ATTEMPT_MS);
  const check = (): Violation | null => checkHostLoss(before, clients.listOutages());
  while (check() !== null && performance.now() < deadline) await wait(100);
  const violation = check();
  if (violation !== null) await site.runStatus();
  restart();
  return violation === null ? [] : [violation];
}

/** Repairs the site until `status` is healthy and clients work. Returns what is still wrong at the deadline. */
async function recover(site: DrillSite): Promise<Violation | null> {
  const deadline = performance.now() + RECOVERY_MS;
  let statusAt = performance.now();
  for (;;) {
    await wait(1000);
    const isQuiet = await site
      .repair()
      .then(() => site.isQuiet())
      .catch((error: unknown) => logEvent(`cannot repair yet: ${String(error)}`));
    if (isQuiet !== true && performance.now() - statusAt < RECOVERY_STATUS_MS) continue;
    statusAt = performance.now();
    await using clients = await startClients(site);
    const violation = checkRecovery(await site.runStatus(), clients.listOutages());
    if (violation === null || performance.now() > deadline) return violation;
    await wait(1000);
  }
}

async function startClients(site: DrillSite): Promise<DrillClients> {
  const clients = new DrillClients([...site.machines.keys()], () => site.layout);
  await until('the clients have started', () => clients.hasStarted, { timeoutMs: 30_000 });
  return clients;
}

function truncateLogs(bytes: number): void {
  for (const name of readdirSync(LAB_DIR)) {
    const file = path.join(LAB_DIR, name);
    if (name.endsWith('.log') && statSync(file).size > bytes) truncateSync(file, bytes);
  }
}

function formatRound({ namedAfterMs, hadOutage, killedHost, violations }: Round): string {
  return [
    namedAfterMs === null ? 'NOT NAMED' : `named after ${toSeconds(namedAfterMs)} s`,
    ...(hadOutage ? ['clients failed'] : []),
    ...(killedHost === null ? [] : [`killed ${killedHost}`]),
    ...(violations.length === 0 ? [] : ['FAILED']),
  ].join(', ');
}

function summarize(rounds: readonly Round[]): string {
  const count = (test: (round: Round) => boolean): number => rounds.filter(test).length;
  const violated = (kind: Violation['kind']): number =>
    count(({ violations }) => violations.some((violation) => violation.kind === kind));
  return [
    `${rounds.length} rounds in ${(performance.now() / 60_000).toFixed(1)} minutes`,
    `${count(({ isNamed }) => isNamed)} named the faulty component (90 % must)`,
    `${count(({ hadOutage }) => hadOutage)} had clients fail for more than ${toSeconds(OUTAGE_MS)} s; status missed ${violated('unreported-outage')}`,
    `${count(({ killedHost }) => killedHost !== null)} killed a host that status said could fail; ${violated('false-margin')} had an outage`,
    `${violated('no-recovery')} did not return to healthy`,
  ].join('\n');
}

function toSeconds(ms: number): number {
  return Math.round(ms / 1000);
}
