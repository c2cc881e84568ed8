import { createRequire } from 'node:module';
import { within } from '@undermoon/testkit';
import type { MixCommand } from '../command-line.ts';
import { LatencyHistogram } from '../latency-histogram.ts';
import { pinProcess } from '../machine.ts';
import { sumCpuUs } from '../os-counters.ts';
import { median } from '../statistics.ts';
import { selectByName } from '../workloads.ts';
import { type AppInstance, type Application, APPLICATIONS } from './applications.ts';
import { computeRatio, interleave, selectFigure } from './interleave.ts';
import { type Subject, Testbed } from './testbed.ts';

/** A lost job would otherwise block the run forever. */
const SAMPLE_TIMEOUT_MS = 120_000;
const FIGURES = [
  { key: 'rate', title: 'operations/s', digits: 0 },
  { key: 'p50Ms', title: 'p50, ms', digits: 1 },
  { key: 'p99Ms', title: 'p99, ms', digits: 1 },
  { key: 'cpuUs', title: 'server-side CPU, µs', digits: 1 },
  { key: 'clientCpuUs', title: 'client CPU, µs', digits: 1 },
] as const;
type Sample = Record<(typeof FIGURES)[number]['key'] | 'serverCpuUs', number>;

/** Runs `bench apps` and returns its exit code. */
export async function runApps(command: MixCommand): Promise<number> {
  const selected = selectByName(APPLICATIONS, command.only);
  await using testbed = new Testbed(command);
  const server = await testbed.startServer(testbed.cores.proxy);
  const clusters = [
    await testbed.startUndermoonCluster(testbed.cores.proxy),
    await testbed.startUndermoonCluster(testbed.cores.proxy, 'async'),
  ];
  const subjects = [
    testbed.createSubject(server.port, [server.process.pid]),
    ...clusters.map(({ standalonePort, proxyPids, serverPids }) =>
      testbed.createSubject(standalonePort, [...proxyPids, ...serverPids]),
    ),
  ];
  pinProcess(process.pid, testbed.cores.rest);
  const rows: string[][] = [];
  for (const app of selected) {
    process.stderr.write(`${app.name}\n`);
    const series = await measureApp(app, subjects, command);
    for (const { key, title, digits } of FIGURES) {
      const [plain = [], ...modes] = selectFigure(series, key);
      const cells = modes.flatMap((own) => [
        median(own).toFixed(digits),
        computeRatio(own, plain).toFixed(2),
      ]);
      rows.push([app.title, title, median(plain).toFixed(digits), ...cells]);
    }
  }
  const title = 'Applications on one server, and on a cluster of four masters and four replicas';
  const head = [
    'operation',
    'figure',
    'one server',
    'standalone port',
    'ratio',
    'with `async`',
    'ratio',
  ];
  testbed.print([{ title, head, rows }], ['bullmq', 'ioredis'].map(describePackage));
  return 0;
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
