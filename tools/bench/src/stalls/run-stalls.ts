import { setTimeout as wait } from 'node:timers/promises';
import { DURABILITIES } from '@undermoon/admin/internal';
import { initLab, isInLab, logEvent, saveLogs } from '@undermoon/e2e/chaos/enter-lab';
import { Network } from '@undermoon/e2e/chaos/network';
import { getErrorMessage, requireDefined } from '@undermoon/runtime';
import { findEtcd, findValkey, SKIPPED_EXIT_CODE } from '@undermoon/testkit';
import type { BenchCommand } from '../command-line.ts';
import { startBusyLoops } from '../failover/measurements.ts';
import { enterLab, note } from '../failover/run-failover.ts';
import { renderMarkdown } from '../render.ts';
import { buildSections, listViolations, type Outcome } from './outcome.ts';
import { OPERATIONS, planStalls, selectNamed, type Stall, STALL_KINDS } from './plan.ts';
import { StrictClients } from './strict-clients.ts';
import {
  CLUSTERS,
  startUndermoon,
  startValkey,
  VALKEY_KINDS,
  type StallSubject,
} from './subjects.ts';

type StallsCommand = Extract<BenchCommand, { kind: 'stalls' }>;

const SYSTEMS = ['undermoon', 'valkey-15000', 'valkey-5000'];
const CLUSTER_NAMES = Object.keys(CLUSTERS) as (keyof typeof CLUSTERS)[];
const BUSY_LOOPS = 8;
/** A reaction may come after the stall has ended. */
const OBSERVE_MS = 1000;

interface Trial {
  readonly kind: Outcome['kind'];
  readonly title: string;
  readonly durability: string;
  run(subject: StallSubject): Promise<void>;
}

/** A column of the result. Its clusters run concurrently, and take the trials in turn. */
interface System {
  readonly title: string;
  readonly hasGoals: boolean;
  readonly subjects: readonly StallSubject[];
  readonly trials: readonly Trial[];
  readonly outcomes: Outcome[];
}

/** Runs `bench stalls` and returns its exit code: 1 when a goal is missed. */
export async function runStalls(command: StallsCommand): Promise<number> {
  const names = [...SYSTEMS, ...DURABILITIES, ...CLUSTER_NAMES, ...STALL_KINDS, ...OPERATIONS];
  if (command.only.some((name) => !names.includes(name)))
    throw new Error(`--only must be one of ${names.join(', ')}`);
  if (findEtcd() === null || findValkey() === null) {
    note('skipped: etcd or Valkey not found; set UNDERMOON_ETCD and UNDERMOON_VALKEY');
    return SKIPPED_EXIT_CODE;
  }
  if (!isInLab()) return enterLab(command);
  initLab();
  note(`--seed ${command.seed}`);
  let hasPassed = false;
  try {
    const systems = await startSystems(new Network(), command);
    const results = await Promise.all(
      systems.flatMap((system) => system.subjects.map((subject) => runTrials(system, subject))),
    );
    const sections = buildSections(
      new Map(systems.map(({ title, outcomes }) => [title, outcomes])),
    );
    const missed = results.flat().map((text) => `missed: ${text}\n`);
    process.stdout.write(renderMarkdown(sections) + missed.join(''));
    hasPassed = missed.length === 0;
  } finally {
    if (!hasPassed) note(`logs: ${saveLogs('stalls')}`);
  }
  return hasPassed ? 0 : 1;
}

async function startSystems(
  network: Network,
  { seed, count, only, busyMinutes }: StallsCommand,
): Promise<System[]> {
  const undermoon = { title: 'undermoon', hasGoals: true, outcomes: [] };
  if (busyMinutes !== null) {
    const durability = DURABILITIES.find((mode) => only.includes(mode)) ?? 'replicated';
    const subjects = [await startUndermoon(network, 'three-brokers')];
    const run = (): Promise<void> => wait(busyMinutes * 60_000).finally(startBusyLoops(BUSY_LOOPS));
    return [
      {
        ...undermoon,
        subjects,
        trials: [{ kind: 'busy', durability, title: `busy for ${busyMinutes} minutes`, run }],
      },
    ];
  }
  const stalls = planStalls(seed, count, only);
  const start = async (name: string): Promise<System> => {
    if (name === 'undermoon') {
      const subjects = await Promise.all(
        selectNamed(CLUSTER_NAMES, only).map((each) => startUndermoon(network, each)),
      );
      return { ...undermoon, subjects, trials: stalls.map(toTrial) };
    }
    const timeoutMs = Number(name.split('-')[1]);
    return {
      title: `Valkey Cluster, node timeout ${timeoutMs / 1000} s`,
      hasGoals: false,
      subjects: [
        await startValkey(network, name, timeoutMs, requireDefined(findValkey() ?? undefined)),
      ],
      trials: stalls
        .filter(({ kind }) => VALKEY_KINDS.includes(kind))
        .map((stall) => toTrial({ ...stall, durability: 'async', during: null })),
      outcomes: [],
    };
  };
  return Promise.all(selectNamed(SYSTEMS, only).map(start));
}

function toTrial(stall: Stall): Trial {
  const { kind, durability, durationMs, slot, during, leadMs } = stall;
  const operation = during === null ? '' : `, ${leadMs} ms into a ${during}`;
  const title = `${kind} for ${durationMs} ms (${durability}, slot ${slot})${operation}`;
  return { kind, title, durability, run: (subject) => subject.stall(stall) };
}

/** Runs one cluster's share of the trials, and returns the missed goals. It ends early if the cluster does not recover. */
async function runTrials(system: System, subject: StallSubject): Promise<string[]> {
  const { subjects, trials, outcomes, hasGoals } = system;
  const missed: string[] = [];
  let context = subject.name;
  try {
    await subject.untilHealthy();
    await using clients = new StrictClients(subject.nodes, subject.standaloneNodes);
    await clients.untilServed();
    for (const trial of trials.filter(
      (_, index) => subjects[index % subjects.length] === subject,
    )) {
      await subject.setDurability(trial.durability);
      context = `${new Date().toISOString()} ${subject.name}: ${trial.title}`;
      logEvent(`STALL ${subject.name}: ${trial.title}`);
      const countReactions = await subject.watch();
      const startedAt = performance.now();
      await trial.run(subject);
      await Promise.all([wait(OBSERVE_MS), clients.untilServed()]);
      await subject.untilHealthy();
      const outcome = {
        kind: trial.kind,
        startedAt,
        ...(await clients.collect()),
        ...(await countReactions()),
      };
      outcomes.push(outcome);
      const violations = hasGoals ? listViolations(outcome, trial.durability === 'async') : [];
      const text = [
        `${context}: slowest command ${Math.round(outcome.pauseMs)} ms`,
        ...violations,
      ].join('\n  ');
      note(text);
      if (violations.length > 0) missed.push(text);
    }
  } catch (error) {
    missed.push(`${context}: ${getErrorMessage(error)}`);
  }
  await subject.stop();
  return missed;
}
