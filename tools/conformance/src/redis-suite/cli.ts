import { execFileSync } from 'node:child_process';
import process from 'node:process';
import { parseArgs } from 'node:util';
import {
  startClusterPort,
  startClusterRedis,
  startStandalonePort,
  startPlainRedis,
  startUpstreamProxy,
  type Target,
} from '../targets.ts';
import { parseShape, SHAPE_FLAGS, SHAPE_USAGE, startShapedCluster } from '../shaped-cluster.ts';
import { numberArgument, parseToolArguments, exitWithUsage } from '@undermoon/testkit';
import { copyForDatabase1, fetchSuite } from './fetch-suite.ts';
import { runUnit } from './run-unit.ts';
import {
  SKIPPED_AT_STANDALONE_PORT,
  SKIPPED_IN_DATABASE_1,
  SKIPPED_TAGS,
  SKIPPED_TESTS,
  SKIPPED_WITH_UPSTREAM,
} from './skipped-tests.ts';
import { countShared, findMissing, type UnitReport } from './unit-report.ts';

const USAGE = `usage: pnpm conformance redis-suite [--port cluster|standalone|database1|upstream] [--unit unit/type/list …] [--test NAME …] [--unit-seconds N] [--jobs N] [--failures-max N] [--source DIR] ${SHAPE_USAGE} [--json]`;

/** Every test finishes sooner than this on Redis, even on a busy machine. */
const REDIS_STALL_SECONDS = 300;
/** The per-test timeout on the proxy is this minimum, or the factor times Redis' time for the entire file. */
const PORT_STALL_SECONDS = 60;
const PORT_STALL_FACTOR = 5;
/** The rest of a file is abandoned after this many stalled tests. */
const STALLED_MAX = 20;

/** A proxy port, its reference server and the suite flags for both. */
interface Pair {
  readonly flags: readonly string[];
  /** Tests to skip on both. */
  readonly skipped: readonly string[];
  readonly startRedis: () => Promise<Target>;
  readonly startPort: (unit: string) => Promise<Target>;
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
    startPort: () => (shape ? startShapedCluster(shape, 'cluster') : startClusterPort()),
  },
  standalone: {
    flags: ['--singledb', ...FLAGS],
    skipped: Object.keys({ ...SKIPPED_TESTS, ...SKIPPED_AT_STANDALONE_PORT }),
    startRedis: startPlainRedis,
    startPort: () => (shape ? startShapedCluster(shape, 'standalone') : startStandalonePort()),
  },
  database1: {
    flags: FLAGS,
    skipped: Object.keys({
      ...SKIPPED_TESTS,
      ...SKIPPED_AT_STANDALONE_PORT,
      ...SKIPPED_IN_DATABASE_1,
    }),
    startRedis: startPlainRedis,
    startPort: () => (shape ? startShapedCluster(shape, 'standalone') : startStandalonePort()),
  },
  upstream: {
    flags: FLAGS,
    skipped: Object.keys({ ...SKIPPED_TESTS, ...SKIPPED_WITH_UPSTREAM }),
    startRedis: startPlainRedis,
    startPort: (unit) => startUpstreamProxy({ upstreamScriptUsers: unit.startsWith('unit/acl') }),
  },
};

const { values } = parseToolArguments(USAGE, (args) =>
  parseArgs({
    args,
    options: {
      port: { type: 'string', multiple: true },
      unit: { type: 'string', multiple: true },
      test: { type: 'string', multiple: true, default: [] },
      'unit-seconds': { type: 'string', default: '600' },
      jobs: { type: 'string', default: '1' },
      'failures-max': { type: 'string' },
      source: { type: 'string' },
      ...SHAPE_FLAGS,
      json: { type: 'boolean', default: false },
    },
  }),
);
const unitSeconds = numberArgument(USAGE, 'unit-seconds', values['unit-seconds'], {
  isInteger: true,
  min: 1,
});
const jobs = numberArgument(USAGE, 'jobs', values.jobs, { isInteger: true, min: 1 });
const failuresMax =
  values['failures-max'] === undefined
    ? Infinity
    : numberArgument(USAGE, 'failures-max', values['failures-max'], { isInteger: true, min: 0 });
const shape = parseShape(USAGE, values);
const ports =
  values.port ?? ((shape?.shards ?? 1) > 1 ? ['standalone'] : ['cluster', 'standalone']);
if (shape !== undefined && ports.includes('upstream'))
  exitWithUsage(USAGE, '--port upstream has no shards or replicas');
const suite = values.source ?? fetchSuite((line) => console.error(line));
const units = values.unit ?? listUnits();

/** The suite's results for one port. */
interface PortResult {
  readonly port: string;
  /** Number of tests that Redis passes. */
  redis: number;
  /** Number of those tests that the proxy passes too. */
  passed: number;
  readonly missing: { readonly unit: string; readonly test: string; readonly why: string }[];
}

const results: PortResult[] = [];
for (const port of ports) {
  const pair = PAIRS[port];
  if (pair === undefined)
    exitWithUsage(
      USAGE,
      `--port: expected cluster, standalone, database1 or upstream, got ${port}`,
    );
  const result: PortResult = { port, redis: 0, passed: 0, missing: [] };
  const directory = port === 'database1' ? copyForDatabase1(suite) : suite;
  const left = [...units];
  await Promise.all(
    Array.from({ length: jobs }, async (_, worker) => {
      for (let unit = left.shift(); unit !== undefined; unit = left.shift()) {
        await compareUnit({ directory, unit, worker }, pair, result);
      }
    }),
  );
  results.push(result);
}
console.info(
  values.json ? JSON.stringify(results, null, 2) : results.map(formatSummary).join('\n\n'),
);
for (const { port, redis, passed } of results) {
  if (redis > 0 && redis - passed <= failuresMax) continue;
  const reason = `${redis - passed} tests failed, but --failures-max is ${failuresMax}`;
  console.error(`${port} port: ${redis === 0 ? 'no test ran' : reason}`);
  process.exitCode = 1;
}

/** A test file and the index of the worker that runs it. */
interface Job {
  /** The Redis source directory. */
  readonly directory: string;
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
    // Some files only test servers that the suite starts itself, so nothing in them runs here.
    if (redis === 0) return;
    console.error(`${result.port} port: ${unit}: ${passed} of ${redis} (${seconds} s)`);
    for (const { test, why } of missing) console.error(`    ${test}: ${why.split('\n')[1] ?? why}`);
  } catch (error) {
    // Record the failure and continue with the other files.
    result.missing.push({ unit, test: 'entire file', why: String(error) });
    process.exitCode = 1;
  }
}

/** Counts the tests of a file that Redis passes, and how many of those the proxy passes. */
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
  const reference = await runAgainst(pair.startRedis, job, pair, REDIS_STALL_SECONDS);
  const redis = sum(reference.passed.values());
  if (redis === 0) return { redis, passed: 0, missing: [], seconds: secondsSince() };
  const stallSeconds = Math.max(PORT_STALL_SECONDS, PORT_STALL_FACTOR * secondsSince());
  const report = await runAgainst(() => pair.startPort(job.unit), job, pair, stallSeconds);
  const [passed, missing] = [countShared(reference, report), findMissing(reference, report)];
  return { redis, passed, missing, seconds: secondsSince() };
}

/** Runs a test file against a new server. If a test stalls, reruns the file without it so that the rest still count. */
async function runAgainst(
  start: () => Promise<Target>,
  { directory, unit, worker }: Job,
  { flags, skipped }: Pair,
  stallSeconds: number,
): Promise<UnitReport> {
  const stalled: string[] = [];
  for (;;) {
    const target = await start();
    try {
      const report = await runUnit({
        suite: directory,
        unit,
        worker,
        address: target.address,
        flags: [...flags, ...values.test.flatMap((name) => ['--only', name])],
        skipped: [...skipped, ...stalled],
        stallSeconds,
        timeLimitMs: unitSeconds * 1000,
      });
      if (report.stalledAt === null || stalled.length === STALLED_MAX) return report;
      const failure = report.failed.find((text) => text.startsWith(`${report.stalledAt} in `));
      console.error(
        `${unit}: starting again without "${report.stalledAt}": ${failure ?? 'timed out'}`,
      );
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

function formatSummary({ port, redis, passed, missing }: PortResult): string {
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
