import type { BenchCommand } from './command-line.ts';
import { GOALS } from './goals.ts';
import { describeMachine } from './machine.ts';
import type { Pace } from './measure.ts';
import { ensureProgram } from './debian-program.ts';
import { printFailure, progressPrinter } from './progress.ts';
import { buildProxy, proxyFile, REPOSITORY } from './programs.ts';
import { KEY_COUNT } from './redis-benchmark.ts';
import { renderMarkdown } from './render.ts';
import { computeRatios, buildSections } from './report.ts';
import { measureRounds } from './rounds.ts';
import { summarize } from './samples.ts';
import { getExitCode, judge, type Verdict } from './verdicts.ts';
import { readVersions } from './versions.ts';
import { selectByName, workloads, type Workload } from './workloads.ts';

const PACE: Pace = { sampleMs: 1000, requests: null, rateWarmUpMs: 500, rateMs: 1000 };
const QUICK_PACE: Pace = { sampleMs: 600, requests: null, rateWarmUpMs: 500, rateMs: 500 };

const EXTRA_ROUNDS_FACTOR = 2;

/** Runs `bench proxy` and returns its exit code. */
export async function runProxy(
  command: Extract<BenchCommand, { readonly kind: 'proxy' }>,
): Promise<number> {
  const { isQuick, rounds } = command;
  const selected = select(command);
  const note = (text: string): void => void process.stderr.write(`${text}\n`);
  const ensureIfUsed = (
    name: 'nutcracker' | 'stunnel',
    program: 'nutcracker' | 'stunnel4',
  ): string | null =>
    selected.some(({ targets }) => targets.includes(name))
      ? ensureProgram(program, REPOSITORY, note)
      : null;
  const nutcracker = ensureIfUsed('nutcracker', 'nutcracker');
  const stunnel = ensureIfUsed('stunnel', 'stunnel4');
  if (command.isBuilt) note('building undermoon-proxy');
  const undermoon = command.isBuilt ? buildProxy(REPOSITORY) : proxyFile(REPOSITORY);
  const measured = await measureRounds({
    workloads: selected,
    rounds,
    extraRounds: rounds * EXTRA_ROUNDS_FACTOR,
    isInconclusive: (rows) => {
      const found = judge(GOALS, rows.map(summarize), rounds);
      return found.some(
        (one) => one.outcome === 'inconclusive' || ('isClose' in one && one.isClose),
      );
    },
    pace: isQuick ? QUICK_PACE : PACE,
    programs: { undermoon, nutcracker, stunnel },
    keyCount: KEY_COUNT,
    onProgress: progressPrinter(process.stderr),
    onFailure: printFailure,
  });
  const rows = measured.map(summarize);
  const verdicts = judge(GOALS, rows, rounds);
  const ratios = computeRatios(rows, rounds);
  const sections = buildSections(selected, rows, { ratios, verdicts });
  const report = {
    date: new Date().toISOString(),
    machine: describeMachine(),
    versions: readVersions(nutcracker),
    isQuick,
    rounds,
    rows,
    ratios,
    verdicts,
  };
  process.stdout.write(
    command.isJson ? `${JSON.stringify(report, null, 2)}\n` : renderMarkdown(sections),
  );
  return reportOutcome(verdicts);
}

/** Selects the workloads to run. Throws if `--only` matches none. */
export function select({
  isQuick,
  only,
}: {
  readonly isQuick: boolean;
  readonly only: readonly string[];
}): readonly Workload[] {
  const all = workloads();
  const chosen =
    only.length > 0 ? selectByName(all, only) : all.filter((one) => one.isQuick || !isQuick);
  if (!isQuick) return chosen;
  // Keep only what the goals need: the pinned placement if there is one, and no Redis Cluster.
  return chosen.map((workload) => ({
    ...workload,
    placements: workload.placements.includes('pinned') ? ['pinned'] : workload.placements,
    targets: workload.targets.filter((target) => target !== 'redis-cluster'),
  }));
}

function reportOutcome(verdicts: readonly Verdict[]): number {
  const count = (outcome: Verdict['outcome']): number => {
    return verdicts.filter((verdict) => verdict.outcome === outcome).length;
  };
  const inconclusive = count('inconclusive');
  const outOfReach = count('out of reach');
  process.stderr.write(
    `${count('met')} goals met, ${count('missed')} missed` +
      (outOfReach === 0 ? '' : `, ${outOfReach} out of reach on this machine`) +
      (inconclusive === 0
        ? '\n'
        : `, ${inconclusive} inconclusive: the machine was disturbed or a load failed\n`),
  );
  return getExitCode(verdicts);
}
