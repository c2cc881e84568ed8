import { requestBroker } from '@undermoon/e2e/broker-http';
import { untilHealthy } from '@undermoon/e2e/cluster-state';
import { startIdleCluster } from '@undermoon/e2e/test-cluster';
import type { LocalCluster } from '@undermoon/local-cluster';
import { requireDefined } from '@undermoon/runtime';
import { flood, type LoadDestination } from '../load.ts';
import { describeMachine, type Machine } from '../machine.ts';
import { listMasters, parsePort } from '../masters.ts';
import { calibrateRequestCount } from '../measure.ts';
import { processCpuUs } from '../os-counters.ts';
import { buildApp, REPOSITORY } from '../programs.ts';
import type { LoadPart } from '../redis-benchmark.ts';
import { renderMarkdown } from '../render.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';

/** Options of `bench durability`. */
export interface DurabilityCommand {
  readonly isJson: boolean;
  readonly isBuilt: boolean;
  readonly rounds: number;
}

const READY_MS = 60_000;
const SAMPLE_MS = 3000;
const DURABILITIES = ['async', 'replicated'] as const;
type Durability = (typeof DURABILITIES)[number];
/** Minimum write throughput of `replicated` relative to `async`, with 50 clients. */
const GOAL = 0.5;

interface Sample {
  readonly rps: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** CPU time per request, for the proxy and its master together. */
  readonly cpuUs: number;
}

interface Row {
  readonly pipeline: number;
  readonly durability: Durability;
  readonly samples: readonly Sample[];
}

interface DurabilityReport {
  readonly date: string;
  readonly machine: Machine;
  readonly rows: readonly Row[];
  readonly missedGoals: readonly string[];
}

/** Runs `bench durability` and returns its exit code: 1 when the goal is missed. */
export async function runDurability(command: DurabilityCommand): Promise<number> {
  const { isJson, isBuilt, rounds } = command;
  if (isBuilt) {
    for (const name of ['undermoon-broker', 'undermoon-coordinator', 'undermoon-proxy']) {
      buildApp(REPOSITORY, name);
    }
  }
  const cluster = await startIdleCluster({ preset: 'production', spareProxies: 0 });
  const rows: Row[] = [];
  try {
    for (const pipeline of [1, 16])
      rows.push(...(await measurePipeline(cluster, pipeline, rounds)));
  } finally {
    await cluster.stop();
  }
  const [asyncRps, replicatedRps] = rows.map(({ samples }) =>
    median(samples.map(({ rps }) => rps)),
  );
  const share = (replicatedRps ?? 0) / (asyncRps ?? 1);
  const missedGoals =
    share >= GOAL ? [] : [`replicated reaches ${share.toFixed(2)} of async, goal ${GOAL}`];
  const report = { date: new Date().toISOString(), machine: describeMachine(), rows, missedGoals };
  const section = buildSection(report);
  const missed = missedGoals.map((goal) => `missed: ${goal}\n`).join('');
  process.stdout.write(
    isJson ? `${JSON.stringify(report, null, 2)}\n` : `${renderMarkdown([section])}${missed}`,
  );
  return missedGoals.length === 0 ? 0 : 1;
}

async function measurePipeline(
  cluster: LocalCluster,
  pipeline: number,
  rounds: number,
): Promise<readonly Row[]> {
  const samples = new Map<Durability, Sample[]>(DURABILITIES.map((name) => [name, []]));
  for (let round = 1; round <= rounds; round++) {
    for (const [durability, found] of samples) {
      await setDurability(cluster, durability);
      found.push(await sample(cluster, pipeline));
      const rps = Math.round(found.at(-1)?.rps ?? 0);
      process.stderr.write(`pipeline ${pipeline}, ${durability} ${round}: ${rps}/s\n`);
    }
  }
  return [...samples].map(([durability, found]) => ({ pipeline, durability, samples: found }));
}

async function setDurability(cluster: LocalCluster, durability: Durability): Promise<void> {
  const path = `/clusters/config/${cluster.name}`;
  const { status, text } = await requestBroker(cluster.brokerUrl, 'PATCH', path, { durability });
  if (status !== 200) throw new Error(`durability ${durability}: ${status} ${text}`);
  await untilHealthy(cluster, READY_MS);
}

/** Measures writes to one master through its local proxy. */
async function sample(cluster: LocalCluster, pipeline: number): Promise<Sample> {
  const { proxy, server, tag } = requireDefined((await listMasters(cluster))[0]);
  const args = ['SET', `${tag}:__rand_int__`, 'v'.repeat(64)];
  const parts: readonly LoadPart[] = [
    { connections: 50, pipeline, command: args, isKeptAlive: true },
  ];
  const destination: LoadDestination = {
    port: parsePort(proxy.address),
    cores: '0-1023',
  };
  const requests = await calibrateRequestCount(parts, destination, SAMPLE_MS);
  const cpuUs = (): number => processCpuUs(proxy.pid) + processCpuUs(server.pid);
  const before = cpuUs();
  const { rps, p50Ms, p99Ms } = await flood(parts, requests, destination);
  return { rps, p50Ms, p99Ms, cpuUs: (cpuUs() - before) / requests };
}

function buildSection({ rows }: DurabilityReport): Section {
  return {
    title: 'Writes of 64 bytes by 50 clients, medians',
    head: ['', 'requests/s', 'p50', 'p99', 'CPU of proxy and master per request'],
    rows: rows.map(({ pipeline, durability, samples }) => {
      const getMedian = (figure: keyof Sample): number => median(samples.map((one) => one[figure]));
      return [
        pipeline === 1 ? durability : `${durability}, pipeline ${pipeline}`,
        Math.round(getMedian('rps')).toLocaleString('en'),
        `${getMedian('p50Ms').toFixed(2)} ms`,
        `${getMedian('p99Ms').toFixed(2)} ms`,
        `${getMedian('cpuUs').toFixed(1)} µs`,
      ];
    }),
  };
}
