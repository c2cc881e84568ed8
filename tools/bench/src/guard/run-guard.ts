import { checkOut } from '../base-checkout.ts';
import { compareRows, type Comparison } from '../comparison.ts';
import { findBenchmark, findInPath } from '../find-program.ts';
import { coresOf } from '../machine.ts';
import { printFailure } from '../progress.ts';
import { buildProxy, REPOSITORY } from '../programs.ts';
import { KEY_COUNT } from '../redis-benchmark.ts';
import { renderText } from '../render.ts';
import { measureRounds } from '../rounds.ts';
import { comparedWorkloads, comparisonSection } from '../run-compare.ts';
import { findBase } from './guard-base.ts';
import {
  EXIT_CODES,
  FIRST_LOOK,
  GUARDED,
  judgeLooks,
  SECOND_LOOK,
  suspects,
  type GuardResult,
  type Look,
} from './guard-looks.ts';

/** Runs `bench guard` and returns its exit code: 0 for no regression, 1 for a regression, 77 if it could not judge. */
export async function runGuard(): Promise<number> {
  const { outcome, reason } = await compareWithBaseline();
  process.stdout.write(`speed guard ${outcome.toUpperCase()}: ${reason}\n`);
  return EXIT_CODES[outcome];
}

async function compareWithBaseline(): Promise<GuardResult> {
  const base = findBase(REPOSITORY, process.env['UNDERMOON_BENCH_BASE']);
  if (base.kind === 'unavailable') return { outcome: 'skipped', reason: base.reason };
  const name = `baseline ${base.ref.slice(0, 10)}`;
  if (!base.hasChanges) return { outcome: 'passed', reason: `the proxy is identical to ${name}` };
  const obstacle = findObstacle();
  if (obstacle !== null) return { outcome: 'skipped', reason: obstacle };
  const builds = build(base.ref);
  if (builds === null) return { outcome: 'skipped', reason: `${name} could not be built` };
  try {
    const first = await look(FIRST_LOOK, GUARDED, builds);
    print(name, first);
    const again = suspects(first);
    const second = again.length === 0 ? [] : await look(SECOND_LOOK, again, builds);
    if (again.length > 0) print(`${name}, second look`, second);
    return judgeLooks(first, second);
  } finally {
    builds.remove();
  }
}

interface Builds {
  readonly head: string;
  readonly base: string;
  remove(): void;
}

/** What is missing to measure anything. */
function findObstacle(): string | null {
  if (process.platform !== 'linux') return 'it needs Linux';
  if (findInPath('taskset') === null) return 'taskset is not in PATH (Debian: util-linux)';
  try {
    findBenchmark();
    coresOf('pinned');
    return null;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/** Null when the base does not build, for example without a network for its dependencies. */
function build(ref: string): Builds | null {
  const head = buildProxy(REPOSITORY);
  try {
    const checkout = checkOut(ref);
    try {
      const base = buildProxy(checkout.folder);
      return { head, base, remove: () => checkout.remove() };
    } catch (error) {
      checkout.remove();
      throw error;
    }
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
    return null;
  }
}

async function look(
  { rounds, makeUpRounds, pace, errorProbability, limitMs }: Look,
  names: readonly string[],
  { head, base }: Builds,
): Promise<readonly Comparison[]> {
  const rows = await measureRounds({
    workloads: comparedWorkloads(names),
    rounds,
    makeUpRounds,
    limitMs,
    pace,
    programs: { undermoon: head, base, nutcracker: null },
    keyCount: KEY_COUNT,
    onProgress: () => undefined,
    onFailure: printFailure,
  });
  return compareRows(rows, errorProbability);
}

function print(base: string, comparisons: readonly Comparison[]): void {
  process.stdout.write(renderText([comparisonSection(base, comparisons)]));
}
