// Measures what ACL users and plugins cost. Each subject has its own proxy, so that the JIT sees only that subject.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { BenchCommand } from './command-line.ts';
import { flood } from './load.ts';
import { assignCores, describeMachine } from './machine.ts';
import { calibrateRequestCount } from './measure.ts';
import { processCpuUs } from './os-counters.ts';
import { buildProxy, proxyFile, REPOSITORY } from './programs.ts';
import { type ProxyInstance, startUndermoon } from './proxy-target.ts';
import type { LoadPart } from './redis-benchmark.ts';
import { sendRedisCommand } from './redis-command.ts';
import { startRedisInstance } from './redis-target.ts';
import { renderText } from './render.ts';
import { median, medianInterval } from './statistics.ts';

interface Subject {
  readonly title: string;
  /** The key patterns of the user that the clients log in as. Default: no login. */
  readonly patterns?: readonly string[];
  /** The source of a plugin module to load. */
  readonly plugin?: string;
  /** How much the CPU time per request may exceed that of the first subject: a share, or microseconds. */
  readonly goal?: { readonly max: number; readonly unit: 'share' | 'us' };
}

interface Comparison {
  readonly title: string;
  readonly isUpstream: boolean;
  readonly subjects: readonly Subject[];
}

/** The other patterns share their first bytes with the keys, and the matching one comes last. */
const PATTERNS = [...Array.from({ length: 99 }, (_, i) => `~v6${i}x:*`), '~v64:*'];
/** Two processes of the same build differ by about this much. */
const NOT_MEASURABLE = { max: 0.02, unit: 'share' } as const;

const COMPARISONS: Readonly<Record<'acl' | 'plugins', Comparison>> = {
  acl: {
    title: 'ACL users',
    isUpstream: false,
    subjects: [
      { title: 'no login' },
      { title: 'full rights', patterns: ['~*'], goal: NOT_MEASURABLE },
      { title: '100 key patterns', patterns: PATTERNS, goal: { max: 0.08, unit: 'share' } },
    ],
  },
  plugins: {
    title: 'Plugins',
    isUpstream: true,
    subjects: [
      { title: 'no plugin' },
      {
        title: 'hook for other commands',
        plugin: "export default { name: 'a', match: ['del'], onCommand() {} };",
        goal: NOT_MEASURABLE,
      },
      {
        title: 'empty onCommand',
        plugin: "export default { name: 'a', onCommand() {} };",
        goal: { max: 1, unit: 'us' },
      },
      { title: 'empty onReply', plugin: "export default { name: 'a', onReply() {} };" },
    ],
  },
};

const LOGIN = { user: 'bench', password: 'bench' };
const LOAD: LoadPart = {
  connections: 50,
  pipeline: 16,
  command: ['GET', 'v64:__rand_int__'],
  isKeptAlive: true,
};
const WARM_UP_REQUESTS = 200_000;
/** Short slices in turn cancel out slow changes in the machine's speed. */
const SLICE_MS = 500;
const ERROR_PROBABILITY = 0.05;
const EXIT_MISSED = 1;
const EXIT_INCONCLUSIVE = 3;

interface Sample {
  readonly rps: number;
  readonly cpuUs: number;
}

/** Runs `bench proxy --acl` or `--plugins` and returns its exit code. */
export async function runOverhead(
  command: Extract<BenchCommand, { readonly kind: 'overhead' }>,
): Promise<number> {
  const program = command.isBuilt ? buildProxy(REPOSITORY) : proxyFile(REPOSITORY);
  const comparison = COMPARISONS[command.feature];
  const [baseline = [], ...others] = await measureSubjects(comparison, program, command.rounds);
  const rows = comparison.subjects.map(({ title, goal }, index) => {
    const samples = others[index - 1] ?? baseline;
    const costs = samples.map(({ cpuUs }, i) => cpuUs / (baseline[i]?.cpuUs ?? Number.NaN) - 1);
    const costsUs = samples.map(({ cpuUs }, i) => cpuUs - (baseline[i]?.cpuUs ?? Number.NaN));
    return {
      title,
      rps: median(samples.map(({ rps }) => rps)),
      cpuUs: median(samples.map(({ cpuUs }) => cpuUs)),
      cost: median(costs),
      costUs: median(costsUs),
      goal,
      outcome: goal === undefined ? '' : judge(goal.unit === 'us' ? costsUs : costs, goal.max),
    };
  });
  const percent = (share: number): string => `${(share * 100).toFixed(1)} %`;
  const section = {
    title: `${comparison.title}: GET of 64 B, 50 connections, pipeline 16`,
    head: ['subject', 'requests/s', 'proxy CPU per request', 'cost', 'goal', 'outcome'],
    rows: rows.map(({ title, rps, cpuUs, cost, costUs, goal, outcome }, index) => [
      title,
      rps.toFixed(0),
      `${cpuUs.toFixed(3)} µs`,
      index === 0 ? '' : `${costUs.toFixed(3)} µs (${percent(cost)})`,
      goal === undefined ? '' : `≤ ${goal.unit === 'us' ? `${goal.max} µs` : percent(goal.max)}`,
      outcome,
    ]),
  };
  const report = { date: new Date().toISOString(), machine: describeMachine(), rows };
  process.stdout.write(
    command.isJson ? `${JSON.stringify(report, null, 2)}\n` : renderText([section]),
  );
  if (rows.some(({ outcome }) => outcome === 'missed')) return EXIT_MISSED;
  return rows.some(({ outcome }) => outcome === 'inconclusive') ? EXIT_INCONCLUSIVE : 0;
}

function judge(costs: readonly number[], costMax: number): 'met' | 'missed' | 'inconclusive' {
  const interval = medianInterval(costs, ERROR_PROBABILITY);
  if (interval === null) return 'inconclusive';
  if (interval.low > costMax) return 'missed';
  return interval.high <= costMax ? 'met' : 'inconclusive';
}

/** Returns one sample per round for each subject. */
async function measureSubjects(
  comparison: Comparison,
  program: string,
  rounds: number,
): Promise<Sample[][]> {
  const redis = await startRedisInstance({ cores: assignCores('pinned').rest, isCluster: false });
  const results: Sample[][] = [];
  try {
    for (let i = 0; i < rounds; i++)
      results.push(await measureRound(comparison, program, redis.port));
  } finally {
    await redis.stop();
  }
  return comparison.subjects.map((_, index) =>
    results.flatMap((round) => round.slice(index, index + 1)),
  );
}

/** Starts new proxies, because processes of the same build differ in speed for as long as they run. */
async function measureRound(
  { subjects, isUpstream }: Comparison,
  program: string,
  redisPort: number,
): Promise<Sample[]> {
  const cores = assignCores('pinned');
  const targets: { proxy: ProxyInstance; part: LoadPart; slices: Sample[] }[] = [];
  const folder = mkdtempSync(path.join(tmpdir(), 'undermoon-bench-plugin-'));
  const file = path.join(folder, 'plugin.mjs');
  try {
    let requests = 0;
    for (const { patterns, plugin } of subjects) {
      writeFileSync(file, plugin ?? '');
      const args = plugin === undefined ? [] : ['--plugin', file];
      const proxy = await startUndermoon({
        cores: cores.proxy,
        redisPorts: [redisPort],
        program,
        args,
        isUpstream,
      });
      const part = patterns === undefined ? LOAD : { ...LOAD, login: LOGIN };
      targets.push({ proxy, part, slices: [] });
      if (patterns !== undefined) {
        const rules = ['on', `>${LOGIN.password}`, '&*', '+@all', ...patterns];
        await sendRedisCommand(proxy.port, 'ACL', 'SETUSER', LOGIN.user, ...rules);
      }
      const destination = { port: proxy.port, cores: cores.rest };
      await flood([part], WARM_UP_REQUESTS, destination);
      requests = await calibrateRequestCount([part], destination, SLICE_MS);
    }
    for (let first = 0; first < targets.length; first++) {
      for (const { proxy, part, slices } of [...targets.slice(first), ...targets.slice(0, first)]) {
        const beforeUs = processCpuUs(proxy.process.pid);
        const { rps } = await flood([part], requests, { port: proxy.port, cores: cores.rest });
        slices.push({ rps, cpuUs: (processCpuUs(proxy.process.pid) - beforeUs) / requests });
      }
    }
    return targets.map(({ slices }) => ({
      rps: median(slices.map(({ rps }) => rps)),
      cpuUs: median(slices.map(({ cpuUs }) => cpuUs)),
    }));
  } finally {
    await Promise.all(targets.map(({ proxy }) => proxy.stop()));
    rmSync(folder, { recursive: true });
  }
}
