import { execFileSync } from 'node:child_process';
import process from 'node:process';
import { parseArgs } from 'node:util';
import {
  startClusterPort,
  startClusterRedis,
  startPlainPort,
  startPlainRedis,
  type Target,
} from '../targets.ts';
import { numberArgument, parseToolArguments, refuseArguments } from '@undermoon/testkit';
import { fetchSuite } from './fetch-suite.ts';
import { runUnit } from './run-unit.ts';
import { SKIPPED_AT_PLAIN_PORT, SKIPPED_TAGS, SKIPPED_TESTS } from './skipped-tests.ts';
import { countShared, findMissing, type UnitReport } from './unit-report.ts';

const USAGE =
  'usage: redis-suite [--port cluster|plain|databases] [--unit unit/type/list …] [--test NAME …] [--unit-seconds N] [--jobs N] [--source DIR] [--json]';

/** Redis itself ends each test sooner than this, even on a busy machine. */
const REDIS_STALL_SECONDS = 300;
/** The suite waits for a test at the port at least so long, and so many times as long as Redis took for the whole file. */
const PORT_STALL_SECONDS = 60;
const PORT_STALL_FACTOR = 5;
/** How many tests of a file may not end before the rest of it is given up. */
const STALLED_MAX = 20;

/** A port, the kind of Redis server that it has to answer like, and what the suite is told about both. */
interface Pair {
  readonly flags: readonly string[];
  /** Names of tests that are run at neither of them. */
  readonly skipped: readonly string[];
  readonly startRedis: () => Promise<Target>;
  readonly startPort: () => Promise<Target>;
}

const FLAGS = [
  '--tags',
  Object.keys(SKIPPED_TAGS)
    .map((tag) => `-${tag}`)
    .join(' '),
];
const PAIRS: Readonly<Record<string, Pair>> = {
  cluster: {
    flags: ['--cluster-mode', ...FLAGS],
    skipped: Object.keys(SKIPPED_TESTS),
    startRedis: startClusterRedis,
    startPort: startClusterPort,
  },
  plain: {
    flags: ['--singledb', ...FLAGS],
    skipped: Object.keys({ ...SKIPPED_TESTS, ...SKIPPED_AT_PLAIN_PORT }),
    startRedis: startPlainRedis,
    startPort: startPlainPort,
  },
  databases: {
    flags: FLAGS,
    skipped: Object.keys({ ...SKIPPED_TESTS, ...SKIPPED_AT_PLAIN_PORT }),
    startRedis: startPlainRedis,
    startPort: () => startPlainPort({ databases: 16 }),
  },
};

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      port: { type: 'string', multiple: true, default: ['cluster', 'plain'] },
      unit: { type: 'string', multiple: true },
      test: { type: 'string', multiple: true, default: [] },
      'unit-seconds': { type: 'string', default: '600' },
      jobs: { type: 'string', default: '1' },
      source: { type: 'string' },
      json: { type: 'boolean', default: false },
    },
  }),
);
const unitSeconds = numberArgument(USAGE, 'unit-seconds', values['unit-seconds'], {
  isWhole: true,
  min: 1,
});
const jobs = numberArgument(USAGE, 'jobs', values.jobs, { isWhole: true, min: 1 });
const suite = values.source ?? fetchSuite((line) => console.error(line));
const units = values.unit ?? listUnits();

/** What came of the suite at one port. */
interface PortResult {
  readonly port: string;
  /** How many tests Redis itself passes. */
  redis: number;
  /** How many of those the port passes. */
  passed: number;
  readonly missing: { readonly unit: string; readonly test: string; readonly why: string }[];
}

const results: PortResult[] = [];
for (const port of values.port) {
  const pair = PAIRS[port];
  if (pair === undefined)
    refuseArguments(USAGE, `--port: expected cluster, plain or databases, got ${port}`);
  const result: PortResult = { port, redis: 0, passed: 0, missing: [] };
  const left = [...units];
  await Promise.all(
    Array.from({ length: jobs }, async (_, worker) => {
      for (let unit = left.shift(); unit !== undefined; unit = left.shift()) {
        await compareUnit({ unit, worker }, pair, result);
      }
    }),
  );
  results.push(result);
}
console.info(values.json ? JSON.stringify(results, null, 2) : results.map(summary).join('\n\n'));

/** A file of tests, and the number of the run among those beside it. */
interface Job {
  readonly unit: string;
  readonly worker: number;
}

async function compareUnit(job: Job, pair: Pair, result: PortResult): Promise<void> {
  const { unit } = job;
  try {
    const { redis, passed, missing, seconds } = await countUnit(job, pair);
    result.redis += redis;
    result.passed += passed;
    result.missing.push(...missing.map((each) => ({ unit, ...each })));
    // Whole files are about processes, which the suite starts itself.
    if (redis === 0) return;
    console.error(`${result.port} port: ${unit}: ${passed} of ${redis} (${seconds} s)`);
    for (const { test, why } of missing) console.error(`    ${test}: ${why.split('\n')[1] ?? why}`);
  } catch (error) {
    // The other files say what they say.
    result.missing.push({ unit, test: 'the whole file', why: String(error) });
    process.exitCode = 1;
  }
}

/** How many tests of a file Redis passes, and how many of these the port. */
async function countUnit(
  job: Job,
  pair: Pair,
): Promise<{
  readonly redis: number;
  readonly passed: number;
  readonly missing: ReturnType<typeof findMissing>;
  readonly seconds: number;
}> {
  const startedAt = performance.now();
  const secondsSince = (): number => Math.ceil((performance.now() - startedAt) / 1000);
  const reference = await runAt(pair.startRedis, job, pair, REDIS_STALL_SECONDS);
  const redis = sum(reference.passed.values());
  if (redis === 0) return { redis, passed: 0, missing: [], seconds: secondsSince() };
  const stallSeconds = Math.max(PORT_STALL_SECONDS, PORT_STALL_FACTOR * secondsSince());
  const report = await runAt(pair.startPort, job, pair, stallSeconds);
  const [passed, missing] = [countShared(reference, report), findMissing(reference, report)];
  return { redis, passed, missing, seconds: secondsSince() };
}

/** Runs a file of tests at a new server; again without the tests that do not end, so that the others count. */
async function runAt(
  start: () => Promise<Target>,
  { unit, worker }: Job,
  { flags, skipped }: Pair,
  stallSeconds: number,
): Promise<UnitReport> {
  const stalled: string[] = [];
  for (;;) {
    const target = await start();
    try {
      const report = await runUnit({
        suite,
        unit,
        worker,
        address: target.address,
        flags: [...flags, ...values.test.flatMap((name) => ['--only', name])],
        skipped: [...skipped, ...stalled],
        stallSeconds,
        timeLimitMs: unitSeconds * 1000,
      });
      if (report.stalledAt === null || stalled.length === STALLED_MAX) return report;
      stalled.push(report.stalledAt);
    } finally {
      await target.stop();
    }
  }
}

function listUnits(): readonly string[] {
  const argv = ['tests/test_helper.tcl', '--list-tests'];
  return execFileSync('tclsh', argv, { cwd: suite, encoding: 'utf8' }).trim().split('\n');
}

function summary({ port, redis, passed, missing }: PortResult): string {
  const percent = ((100 * passed) / redis).toFixed(1);
  return [
    ...missing.map(
      ({ unit, test, why }) => `${unit}: ${test}\n    ${why.replaceAll('\n', '\n    ')}`,
    ),
    `${port} port: ${passed} of the ${redis} tests that Redis passes (${percent} %)`,
  ].join('\n');
}

function sum(counts: Iterable<number>): number {
  let total = 0;
  for (const count of counts) total += count;
  return total;
}
