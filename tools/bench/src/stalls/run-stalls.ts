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
import { type StallSubject, startUndermoon, startValkey, VALKEY_KINDS } from './subjects.ts';

type StallsCommand = Extract<BenchCommand, { kind: 'stalls' }>;

const SYSTEMS = ['undermoon', 'valkey-15000', 'valkey-5000'];
const REPLICAS = ['replicas-1', 'replicas-2'];
const VALKEY_CLUSTERS = 2;
const BUSY_LOOPS = 8;
/** A reaction may come after the stall has ended. */
const OBSERVE_MS = 1500;

interface Trial {
  readonly kind: Outcome['kind'];
  readonly title: string;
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
  const names = [...SYSTEMS, ...DURABILITIES, ...REPLICAS, ...STALL_KINDS, ...OPERATIONS];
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
    const subjects = [await startUndermoon(network, durability, 1)];
    const run = (): Promise<void> => wait(busyMinutes * 60_000).finally(startBusyLoops(BUSY_LOOPS));
    return [
      {
        ...undermoon,
        subjects,
        trials: [{ kind: 'busy', title: `busy for ${busyMinutes} minutes`, run }],
      },
    ];
  }
  const stalls = planStalls(seed, count, only);
  const start = async (name: string): Promise<System> => {
    if (name === 'undermoon') {
      const subjects: StallSubject[] = [];
      for (const mode of selectNamed(DURABILITIES, only)) {
        const counts = selectNamed(REPLICAS, only).map(parseSuffix);
        subjects.push(
          ...(await Promise.all(counts.map((replicas) => startUndermoon(network, mode, replicas)))),
        );
      }
      return { ...undermoon, subjects, trials: stalls.map(toTrial) };
    }
    const timeoutMs = parseSuffix(name);
    const starts = Array.from({ length: VALKEY_CLUSTERS }, (_, index) =>
      startValkey(
        network,
        `${name}-${index}`,
        timeoutMs,
        requireDefined(findValkey() ?? undefined),
      ),
    );
    return {
      title: `Valkey Cluster, node timeout ${timeoutMs / 1000} s`,
      hasGoals: false,
      subjects: await Promise.all(starts),
      trials: stalls
        .filter(({ kind }) => VALKEY_KINDS.includes(kind))
        .map((stall) => toTrial({ ...stall, during: null })),
      outcomes: [],
    };
  };
  return Promise.all(selectNamed(SYSTEMS, only).map(start));
}

function parseSuffix(name: string): number {
  return Number(name.split('-')[1]);
}

function toTrial(stall: Stall): Trial {
  const { kind, durationMs, slot, during, leadMs } = stall;
  const operation = during === null ? '' : `, ${leadMs} ms into a ${during}`;
  const title = `${kind} for ${durationMs} ms (slot ${slot})${operation}`;
  return { kind, title, run: (subject) => subject.stall(stall) };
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
      const violations = hasGoals ? listViolations(outcome, subject.isAsync) : [];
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
