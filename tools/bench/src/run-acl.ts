// Measures what ACL users cost. Each kind of client has its own proxy, so that the JIT sees only that kind.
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
  /** The key patterns of the user, or `null` for clients that do not log in. */
  readonly patterns: readonly string[] | null;
  /** The goal: the largest share by which the CPU time per request may exceed that without a login. */
  readonly costMax: number;
}

/** The other patterns share their first bytes with the keys, and the matching one comes last. */
const PATTERNS = [...Array.from({ length: 99 }, (_, i) => `~v6${i}x:*`), '~v64:*'];

const SUBJECTS: readonly Subject[] = [
  { title: 'no login', patterns: null, costMax: 0 },
  // "Nothing measurable": two processes of the same build differ by about this much.
  { title: 'full rights', patterns: ['~*'], costMax: 0.02 },
  { title: '100 key patterns', patterns: PATTERNS, costMax: 0.08 },
];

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

/** Runs `bench proxy --acl` and returns its exit code. */
export async function runAcl(
  command: Extract<BenchCommand, { readonly kind: 'acl' }>,
): Promise<number> {
  const program = command.isBuilt ? buildProxy(REPOSITORY) : proxyFile(REPOSITORY);
  const [baseline = [], ...others] = await measureSubjects(program, command.rounds);
  const rows = SUBJECTS.map(({ title, costMax }, index) => {
    const samples = others[index - 1] ?? baseline;
    const costs = samples.map(({ cpuUs }, i) => cpuUs / (baseline[i]?.cpuUs ?? Number.NaN) - 1);
    return {
      title,
      rps: median(samples.map(({ rps }) => rps)),
      cpuUs: median(samples.map(({ cpuUs }) => cpuUs)),
      cost: median(costs),
      costMax,
      outcome: index === 0 ? '' : judge(costs, costMax),
    };
  });
  const percent = (share: number): string => `${(share * 100).toFixed(1)} %`;
  const section = {
    title: 'ACL users: GET of 64 B, 50 connections, pipeline 16',
    head: ['client', 'requests/s', 'proxy CPU per request', 'cost', 'goal', 'outcome'],
    rows: rows.map(({ title, rps, cpuUs, cost, costMax, outcome }) => [
      title,
      rps.toFixed(0),
      `${cpuUs.toFixed(3)} µs`,
      ...(outcome === '' ? ['', '', ''] : [percent(cost), `≤ ${percent(costMax)}`, outcome]),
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
async function measureSubjects(program: string, rounds: number): Promise<Sample[][]> {
  const redis = await startRedisInstance({ cores: assignCores('pinned').rest, isCluster: false });
  const results: Sample[][] = [];
  try {
    for (let i = 0; i < rounds; i++) results.push(await measureRound(program, redis.port));
  } finally {
    await redis.stop();
  }
  return SUBJECTS.map((_, index) => results.flatMap((round) => round.slice(index, index + 1)));
}

/** Starts new proxies, because processes of the same build differ in speed for as long as they run. */
async function measureRound(program: string, redisPort: number): Promise<Sample[]> {
  const cores = assignCores('pinned');
  const targets: { proxy: ProxyInstance; part: LoadPart; slices: Sample[] }[] = [];
  try {
    let requests = 0;
    for (const { patterns } of SUBJECTS) {
      const proxy = await startUndermoon({ cores: cores.proxy, redisPorts: [redisPort], program });
      const part = patterns === null ? LOAD : { ...LOAD, login: LOGIN };
      targets.push({ proxy, part, slices: [] });
      if (patterns !== null) {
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
  }
}
