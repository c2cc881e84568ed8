import { checkOut } from './base-checkout.ts';
import type { BenchCommand } from './command-line.ts';
import { compareExitCode, compareRows, type Comparison } from './comparison.ts';
import { describeMachine } from './machine.ts';
import type { Pace } from './measure.ts';
import { createPart, getPreloadedPart, MIX_SHARDS } from './mix/mix-rows.ts';
import { printFailure, progressPrinter } from './progress.ts';
import { buildPrograms, proxyFile, REPOSITORY } from './programs.ts';
import { KEY_COUNT, type LoadPart } from './redis-benchmark.ts';
import { renderMarkdown } from './render.ts';
import type { Section } from './report.ts';
import { measureRounds } from './rounds.ts';
import { summarize } from './samples.ts';
import { COMPARED_DURABILITIES, TARGETS } from './targets.ts';
import { selectByName, workloads, type Workload } from './workloads.ts';

// Enough rounds for the sign test to use the fourth lowest value as its bound (second lowest with --quick).
const ROUNDS = 15;
const QUICK_ROUNDS = 9;
const PACE: Pace = { sampleMs: 1000, requests: null, rateWarmUpMs: 500, rateMs: 1000 };
const QUICK_PACE: Pace = { ...PACE, sampleMs: 500 };
const DEFAULT_WORKLOADS = [
  'get-64-c50-p1',
  'set-64-c50-p1',
  'get-64-c50-p16',
  'set-64-c50-p16',
  'get-1k-c50-p16',
  'mix-',
  'replicated-mixed-p16',
];

/** Rows of the command mix, on the standalone port of one proxy that has all shards. */
const MIX_WORKLOADS = ['get-p16', 'mget-10', 'eval-p16'].map((name): Workload => ({
  name: `mix-${name}`,
  title: name,
  load: { kind: 'flood', parts: [getPreloadedPart(name)] },
  shards: MIX_SHARDS,
  targets: ['base-standalone', 'undermoon-standalone'],
  placements: ['pinned'],
  isQuick: true,
}));

const GET = ['GET', 'v64:__rand_int__'];
const SET = ['SET', 'v64:__rand_int__', 'v'.repeat(64)];
const createShardPart = (command: string[], pipeline: number, connections = 50): LoadPart =>
  createPart(command, { pipeline, connections, keyCount: KEY_COUNT });

const SHARD_LOADS: Readonly<Record<string, readonly LoadPart[]>> = {
  'get-p1': [createShardPart(GET, 1)],
  'get-p16': [createShardPart(GET, 16)],
  'set-p1': [createShardPart(SET, 1)],
  'set-p16': [createShardPart(SET, 16)],
  // Half of the clients read, and half write.
  'mixed-p1': [createShardPart(GET, 1, 25), createShardPart(SET, 1, 25)],
  // Every client does both, with four of these sequences in each pipeline.
  'mixed-p16': [createShardPart([...GET, ';', ...GET, ';', ...SET, ';', ...GET], 4)],
};

/** Reads and writes of random keys, on the cluster port of a master that has a replica. */
const SHARD_WORKLOADS = COMPARED_DURABILITIES.flatMap((durability) =>
  Object.entries(SHARD_LOADS).map(([name, parts]): Workload => ({
    name: `${durability}-${name}`,
    title: name,
    load: { kind: 'flood', parts },
    shards: 1,
    targets: [`base-${durability}`, `undermoon-${durability}`],
    placements: ['pinned'],
    isQuick: true,
  })),
);

/** Builds the programs that these workloads need in a checkout, and returns the file of the proxy. */
function buildCompared(checkout: string, selected: readonly Workload[]): string {
  const hasCluster = selected.some(({ targets }) =>
    targets.some((name) => TARGETS[name].durability),
  );
  return buildPrograms(checkout, hasCluster);
}

/** Runs `bench compare` and returns its exit code. */
export async function runCompare(
  command: Extract<BenchCommand, { readonly kind: 'compare' }>,
): Promise<number> {
  const { base, isQuick, isJson, isBuilt, only } = command;
  const selected = comparedWorkloads(only.length > 0 ? only : DEFAULT_WORKLOADS);
  const rounds = command.rounds ?? (isQuick ? QUICK_ROUNDS : ROUNDS);
  process.stderr.write(`building undermoon-proxy of ${base}\n`);
  const checkout = checkOut(base);
  try {
    const rows = await measureRounds({
      workloads: selected,
      rounds,
      extraRounds: rounds,
      pace: isQuick ? QUICK_PACE : PACE,
      programs: {
        undermoon: isBuilt ? buildCompared(REPOSITORY, selected) : proxyFile(REPOSITORY),
        base: buildCompared(checkout.folder, selected),
      },
      keyCount: KEY_COUNT,
      onProgress: progressPrinter(process.stderr),
      onFailure: printFailure,
    });
    const comparisons = compareRows(rows);
    const report = { date: new Date().toISOString(), machine: describeMachine(), base, rounds };
    process.stdout.write(
      isJson
        ? `${JSON.stringify({ ...report, comparisons, rows: rows.map(summarize) }, null, 2)}\n`
        : renderMarkdown([comparisonSection(base, comparisons)]),
    );
    return compareExitCode(comparisons);
  } finally {
    checkout.remove();
  }
}

/** Returns the named full-speed workloads with base and head as their targets. */
function comparedWorkloads(names: readonly string[]): readonly Workload[] {
  const floods = workloads().filter(({ load }) => load.kind === 'flood');
  const compared = floods.map((workload): Workload => ({
    ...workload,
    targets: ['base', 'undermoon'],
    placements: ['pinned'],
  }));
  return selectByName([...compared, ...MIX_WORKLOADS, ...SHARD_WORKLOADS], names);
}

/** Formats comparisons as a table. */
function comparisonSection(base: string, comparisons: readonly Comparison[]): Section {
  const percent = (share: number): string => `${(share * 100).toFixed(1)} %`;
  return {
    title: `Regression against ${base} (negative values are improvements)`,
    head: ['workload', 'figure', 'loss', 'at least', 'rounds', 'outcome'],
    rows: comparisons.map(({ workload, metric, loss, lossLowerBound, rounds, outcome }) => [
      workload,
      metric === 'rps' ? 'requests/s' : 'CPU per request',
      Number.isNaN(loss) ? '' : percent(loss),
      lossLowerBound === null ? '' : percent(lossLowerBound),
      `${rounds}`,
      outcome,
    ]),
  };
}
