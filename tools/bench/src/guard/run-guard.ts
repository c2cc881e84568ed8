import { spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { getErrorMessage } from '@undermoon/runtime';
import { onProcessExit } from '@undermoon/testkit';
import { checkOut } from '../base-checkout.ts';
import { findInPath } from '../find-program.ts';
import { buildPrograms, REPOSITORY } from '../programs.ts';
import { renderMarkdown } from '../render.ts';
import type { Section } from '../report.ts';
import { selectByName } from '../workloads.ts';
import { withCostCache } from './cost-cache.ts';
import { findBase } from './guard-base.ts';
import {
  EXIT_CODES,
  judgeCosts,
  type Cost,
  type Costs,
  type GuardResult,
} from './guard-verdict.ts';
import { GUARD_WORKLOADS, type GuardWorkload } from './guard-workloads.ts';

/** Runs `bench guard` and returns its exit code: 0 for no regression, 1 for a regression, 77 if it could not judge. */
export async function runGuard(only: readonly string[]): Promise<number> {
  const { outcome, reason } = await compareWithBaseline(selectByName(GUARD_WORKLOADS, only));
  process.stdout.write(`speed guard ${outcome.toUpperCase()}: ${reason}\n`);
  return EXIT_CODES[outcome];
}

async function compareWithBaseline(workloads: readonly GuardWorkload[]): Promise<GuardResult> {
  const base = findBase(REPOSITORY, process.env['UNDERMOON_BENCH_BASE']);
  if (base.kind === 'unavailable') return { outcome: 'skipped', reason: base.reason };
  const name = `baseline ${base.ref.slice(0, 10)}`;
  if (!base.hasChanges) return { outcome: 'passed', reason: `the proxy is identical to ${name}` };
  if (process.platform !== 'linux') return { outcome: 'skipped', reason: 'it needs Linux' };
  if (['valgrind', 'taskset'].some((program) => findInPath(program) === null))
    return { outcome: 'skipped', reason: 'it needs the Debian packages valgrind and util-linux' };
  let before: Costs;
  try {
    before = await withCostCache(base.ref, workloads, () => measureCommit(base.ref, workloads));
  } catch (error) {
    return { outcome: 'skipped', reason: `cannot measure ${name}: ${getErrorMessage(error)}` };
  }
  const after = await measureCheckout(REPOSITORY, workloads);
  process.stdout.write(renderMarkdown([createSection(name, before, after)]));
  return judgeCosts(before, after);
}

async function measureCommit(ref: string, workloads: readonly GuardWorkload[]): Promise<Costs> {
  const checkout = checkOut(ref);
  try {
    return await measureCheckout(checkout.folder, workloads);
  } finally {
    checkout.remove();
  }
}

/** Measures the subjects at the same time, since neither disturbs the counts of the other. */
async function measureCheckout(
  folder: string,
  workloads: readonly GuardWorkload[],
): Promise<Costs> {
  const subjects = Map.groupBy(workloads, ({ subject }) => subject);
  buildPrograms(
    folder,
    workloads.some(({ subject }) => subject !== 'upstream'),
  );
  const measuring = Array.from(subjects.values(), (own) => runWorker(folder, own));
  await Promise.allSettled(measuring);
  return Object.fromEntries((await Promise.all(measuring)).flatMap((one) => Object.entries(one)));
}

async function runWorker(folder: string, workloads: readonly GuardWorkload[]): Promise<Costs> {
  const names = workloads.map(({ name }) => name);
  const args = [path.join(import.meta.dirname, 'cost-worker.ts'), folder, ...names];
  const worker = spawn(process.execPath, [...process.execArgv, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const unregister = onProcessExit(() => worker.kill());
  const [output] = await Promise.all([text(worker.stdout), once(worker, 'close')]);
  unregister();
  if (worker.exitCode !== 0) throw new Error(`the measurement of ${names.join(', ')} has failed`);
  return JSON.parse(output) as Costs;
}

function createSection(base: string, before: Costs, after: Costs): Section {
  const format = (name: string, metric: keyof Cost, digits: number): string[] => {
    const [old, now] = [before[name]?.[metric], after[name]?.[metric]];
    const change = old && now ? `${((now / old - 1) * 100).toFixed(1)} %` : '';
    return [old?.toFixed(digits) ?? '', now?.toFixed(digits) ?? '', change];
  };
  return {
    title: `Cost per request, against ${base}`,
    head: ['workload', 'instructions', 'now', 'change', 'system calls', 'now', 'change'],
    rows: Object.keys(after).map((name) =>
      [name].concat(format(name, 'instructions', 0), format(name, 'systemCalls', 3)),
    ),
  };
}
