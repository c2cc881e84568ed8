import { createRequire } from 'node:module';
import { CLUSTER_DEFAULTS, HOST_PORTS } from '@undermoon/cluster-meta';
import { ChaosCluster } from '@undermoon/e2e/chaos/chaos-cluster';
import { LabRedis } from '@undermoon/e2e/chaos/data-host';
import { initLab, isInLab } from '@undermoon/e2e/chaos/enter-lab';
import type { HostProcess } from '@undermoon/e2e/chaos/host-process';
import { findDistanceBlocker, Network, ZONE_ROUND_TRIP_MS } from '@undermoon/e2e/chaos/network';
import { findRedis8, SKIPPED_EXIT_CODE, within } from '@undermoon/testkit';
import type { MixCommand } from '../command-line.ts';
import { enterLab, note } from '../failover/run-failover.ts';
import { LatencyHistogram } from '../latency-histogram.ts';
import { sumCpuUs } from '../os-counters.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';
import { selectByName } from '../workloads.ts';
import {
  type AppInstance,
  type Application,
  APPLICATIONS,
  listZoneApplications,
} from './applications.ts';
import { computeRatio, interleave, selectFigure } from './interleave.ts';
import { type Subject, Testbed } from './testbed.ts';

/** A lost job would otherwise block the run forever. */
const SAMPLE_TIMEOUT_MS = 120_000;
const LATENCIES = [
  { key: 'p50Ms', title: 'p50, ms', digits: 2 },
  { key: 'p99Ms', title: 'p99, ms', digits: 2 },
] as const;
const FIGURES = [
  { key: 'rate', title: 'operations/s', digits: 0 },
  ...LATENCIES,
  { key: 'cpuUs', title: 'server-side CPU, µs', digits: 1 },
  { key: 'clientCpuUs', title: 'client CPU, µs', digits: 1 },
] as const;
type Sample = Record<(typeof FIGURES)[number]['key'] | 'serverCpuUs', number>;

/** Runs `bench apps` and returns its exit code. */
export async function runApps(command: MixCommand): Promise<number> {
  const zoneApplications = listZoneApplications(({ port }) => port === HOST_PORTS.firstRedis);
  const selected = selectByName([...APPLICATIONS, ...zoneApplications], command.only);
  const blocker = findDistanceBlocker();
  if (blocker !== null) {
    note(`skipped: ${blocker}`);
    return SKIPPED_EXIT_CODE;
  }
  if (!isInLab()) return enterLab(command);
  initLab();
  await using testbed = new Testbed({ ...command, isBuilt: false });
  const redis8 = findRedis8();
  const network = new Network({ roundTripMs: ZONE_ROUND_TRIP_MS });
  const comparisons = [
    {
      title: `Applications on one server, and on three hosts with ${ZONE_ROUND_TRIP_MS} ms between them`,
      columns: ['one server', 'standalone port', 'ratio', 'with `async`', 'ratio'],
      apps: selected.filter((app) => APPLICATIONS.includes(app)),
      start: () => startSubjects(network, testbed),
    },
    {
      title: `One client next to a master whose replica is ${ZONE_ROUND_TRIP_MS} ms away`,
      columns: [
        'Valkey with `WAIT`',
        'standalone port',
        'ratio',
        ...(redis8 ? ['Redis 8 with `WAIT`', 'ratio'] : []),
      ],
      apps: selected.filter((app) => zoneApplications.includes(app)),
      start: () => startZoneSubjects(network, testbed, redis8),
    },
  ];
  const sections: Section[] = [];
  for (const { title, columns, apps, start } of comparisons) {
    if (apps.length === 0) continue;
    const rows = await measureRows(apps, await start(), command);
    sections.push({ title, head: ['operation', 'in flight', 'figure', ...columns], rows });
  }
  testbed.print(sections, ['bullmq', 'ioredis'].map(describePackage));
  return 0;
}

/** Returns the rows of a table that compares the other subjects with the first. */
async function measureRows(
  apps: readonly Application[],
  subjects: readonly Subject[],
  command: MixCommand,
): Promise<string[][]> {
  const rows: string[][] = [];
  for (const app of apps) {
    note(app.name);
    const series = await measureApp(app, subjects, command);
    const clients = app.instanceCount * app.concurrency;
    for (const { key, title, digits } of clients === 1 ? LATENCIES : FIGURES) {
      const [plain = [], ...modes] = selectFigure(series, key);
      const cells = modes.flatMap((own) => [
        median(own).toFixed(digits),
        computeRatio(own, plain).toFixed(2),
      ]);
      rows.push([app.title, `${clients}`, title, median(plain).toFixed(digits), ...cells]);
    }
  }
  return rows;
}

/** Starts a plain server and a cluster for each durability. No distance lies between the clients and any of them. */
async function startSubjects(network: Network, testbed: Testbed): Promise<Subject[]> {
  const server = startServer(network, testbed, 'server');
  const subjects = [toSubject(testbed, server.address, [server])];
  for (const durability of ['replicated', 'async']) {
    const shape = { layout: 'shards', shards: 3, replicas: 1, hosts: [2, 2, 2] } as const;
    const options = { ...shape, durability, prefix: `${durability}-`, isOptimized: true };
    const cluster = testbed.track(new ChaosCluster(network, options));
    await cluster.start();
    const processes = cluster.dataHosts.flatMap((host) => host.processes);
    subjects.push(toSubject(testbed, cluster.dataHosts[0]?.standaloneAddress ?? '', processes));
  }
  return subjects;
}

/** Starts plain masters and one shard with default settings, each with a replica on another host. */
async function startZoneSubjects(
  network: Network,
  testbed: Testbed,
  redis8: string | null,
): Promise<Subject[]> {
  const startPair = (name: string, program?: string): Subject => {
    const plain = startServer(network, testbed, `${name}-master`, { program });
    const flags = ['--replicaof', ...plain.address.split(':')];
    startServer(network, testbed, `${name}-replica`, { program, flags });
    return toSubject(testbed, plain.address, [plain]);
  };
  const valkey = startPair('v');
  const others = redis8 ? [startPair('r', redis8)] : [];
  const shape = { layout: 'shards', shards: 1, replicas: 1, hosts: [1, 1] } as const;
  const options = {
    ...shape,
    durability: CLUSTER_DEFAULTS.durability,
    prefix: 'zone-',
    isOptimized: true,
  };
  const cluster = testbed.track(new ChaosCluster(network, options));
  await cluster.start();
  const { master } = await cluster.locate('key');
  return [valkey, toSubject(testbed, master.standaloneAddress, master.processes), ...others];
}

function startServer(
  network: Network,
  testbed: Testbed,
  host: string,
  options: ConstructorParameters<typeof LabRedis>[3] = {},
): LabRedis {
  const server = new LabRedis(network, network.host(host), HOST_PORTS.firstRedis, options);
  server.start();
  testbed.track({ stop: () => server.kill() });
  return server;
}

function toSubject(testbed: Testbed, address: string, processes: readonly HostProcess[]): Subject {
  const [host = '', port] = address.split(':');
  const pids = processes.flatMap(({ pid }) => pid ?? []);
  return { ...testbed.createSubject(Number(port), pids), host };
}

/** Returns one sample per round for each subject. Rejects if an operation has a wrong result. */
export async function measureApp(
  app: Application,
  subjects: readonly Subject[],
  { rounds, scale }: MixCommand,
): Promise<Sample[][]> {
  const sides = subjects.map((subject) => ({ ...subject, instances: [] as AppInstance[] }));
  try {
    for (const { instances, ...subject } of sides) {
      for (let i = 0; i < app.instanceCount; i += 1) instances.push(await app.start(subject, i));
    }
    const series = await interleave(sides, rounds, ({ instances, ...subject }) => {
      const clients = Array.from({ length: app.concurrency }, () => instances).flat();
      const perClient = Math.ceil((app.operations * scale) / clients.length);
      return within(
        `a sample of ${app.name}`,
        takeSample(clients, perClient, subject),
        SAMPLE_TIMEOUT_MS,
      );
    });
    for (const instance of sides.flatMap(({ instances }) => instances)) await instance.verify?.();
    return series;
  } finally {
    await Promise.all(sides.flatMap(({ instances }) => instances.map((one) => one.stop())));
  }
}

/** Runs a closed loop: each client starts its next operation when the previous one has finished. */
async function takeSample(
  clients: readonly AppInstance[],
  operationsPerClient: number,
  { pids, serverPids = [] }: Subject,
): Promise<Sample> {
  const latencies = new LatencyHistogram();
  const beforeUs = sumCpuUs(pids);
  const serverBeforeUs = sumCpuUs(serverPids);
  const clientBeforeUs = sumCpuUs([process.pid]);
  const startedAt = performance.now();
  await Promise.all(
    clients.map(async (client) => {
      for (let i = 0; i < operationsPerClient; i += 1) {
        const sentAt = performance.now();
        await client.operate();
        latencies.record((performance.now() - sentAt) * 1000);
      }
    }),
  );
  return {
    rate: (latencies.count * 1000) / (performance.now() - startedAt),
    p50Ms: latencies.quantileUs(0.5) / 1000,
    p99Ms: latencies.quantileUs(0.99) / 1000,
    cpuUs: (sumCpuUs(pids) - beforeUs) / latencies.count,
    serverCpuUs: (sumCpuUs(serverPids) - serverBeforeUs) / latencies.count,
    clientCpuUs: (sumCpuUs([process.pid]) - clientBeforeUs) / latencies.count,
  };
}

function describePackage(name: string): string {
  const { version } = createRequire(import.meta.url)(`${name}/package.json`) as { version: string };
  return `${name} ${version}`;
}
