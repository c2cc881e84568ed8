import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { createTestTls, freePort, RawClient, type TestTls, until } from '@undermoon/testkit';
import type { BenchCommand } from '../command-line.ts';
import { ensureProgram, STUNNEL } from '../debian-program.ts';
import { flood, type LoadDestination, openIdleConnections } from '../load.ts';
import { assignCores, describeMachine } from '../machine.ts';
import { calibrateRequestCount } from '../measure.ts';
import { type MeasuredProcess, startProcess } from '../measured-process.ts';
import { residentBytes } from '../os-counters.ts';
import { parseProcessCpu } from '../proc-text.ts';
import { buildProxy, proxyFile, REPOSITORY } from '../programs.ts';
import { startUndermoon } from '../proxy-target.ts';
import { startRedisInstance } from '../redis-target.ts';
import { renderText } from '../render.ts';
import type { Section } from '../report.ts';
import { median } from '../statistics.ts';

const PIPELINES = [1, 16] as const;
const TARGETS = ['redis', 'stunnel', 'undermoon'] as const;
const PACE = { sampleMs: 2000, idleConnections: 3000 };
const QUICK_PACE = { sampleMs: 500, idleConnections: 1000 };

type Target = (typeof TARGETS)[number];
type Pipeline = (typeof PIPELINES)[number];

interface Sample {
  readonly rps: number;
  /** CPU time per request of the process that terminates TLS. */
  readonly cpuUs: number;
}

interface Round {
  readonly samples: Readonly<Record<`${Target}/${Pipeline}`, Sample>>;
  /** Growth of the proxy's resident memory per idle connection. */
  readonly idleBytes: number;
}

interface Plan {
  readonly undermoon: string;
  readonly stunnel: string;
  readonly tls: TestTls;
  readonly pace: typeof PACE;
}

interface Goal {
  readonly name: string;
  readonly bound: 'at most' | 'at least';
  readonly limit: number;
  readonly read: (round: Round) => number;
}

const GOALS: readonly Goal[] = [
  ...PIPELINES.map((pipeline): Goal => ({
    name: `CPU per request ÷ stunnel, pipeline ${pipeline}`,
    bound: 'at most',
    limit: 0.8,
    read: ({ samples }) =>
      samples[`undermoon/${pipeline}`].cpuUs / samples[`stunnel/${pipeline}`].cpuUs,
  })),
  ...PIPELINES.map((pipeline): Goal => ({
    name: `throughput ÷ TLS port of Redis, pipeline ${pipeline}`,
    bound: 'at least',
    limit: pipeline === 1 ? 0.5 : 0.8,
    read: ({ samples }) => samples[`undermoon/${pipeline}`].rps / samples[`redis/${pipeline}`].rps,
  })),
  {
    name: 'kB per idle connection',
    bound: 'at most',
    limit: 45,
    read: ({ idleBytes }) => idleBytes / 1000,
  },
];

const note = (text: string): void => void process.stderr.write(`${text}\n`);

/** Runs `bench proxy --tls` and returns its exit code: 1 if a goal is missed. */
export async function runTls(
  command: Extract<BenchCommand, { readonly kind: 'tls' }>,
): Promise<number> {
  const stunnel = ensureProgram(STUNNEL, path.join(REPOSITORY, '.tools'), note);
  const undermoon = command.isBuilt ? buildProxy(REPOSITORY) : proxyFile(REPOSITORY);
  await using tls = await createTestTls();
  const plan = { undermoon, stunnel, tls, pace: command.isQuick ? QUICK_PACE : PACE };
  const rounds: Round[] = [];
  while (rounds.length < command.rounds) {
    note(`round ${rounds.length + 1} of ${command.rounds}`);
    rounds.push(await measureRound(plan, rounds.length));
  }
  const goals = GOALS.map(({ read, ...goal }) => {
    const values = rounds.map(read);
    const value = median(values);
    return {
      ...goal,
      value,
      values,
      isMet: goal.bound === 'at most' ? value <= goal.limit : value >= goal.limit,
    };
  });
  const report = { date: new Date().toISOString(), machine: describeMachine(), rounds, goals };
  const goalSection = {
    title: 'Goals, medians of the rounds',
    head: ['', 'median', 'range', 'goal', ''],
    rows: goals.map(({ name, value, values, bound, limit, isMet }) => [
      name,
      value.toFixed(2),
      `${Math.min(...values).toFixed(2)} to ${Math.max(...values).toFixed(2)}`,
      `${bound} ${limit}`,
      isMet ? 'met' : 'missed',
    ]),
  };
  process.stdout.write(
    command.isJson
      ? `${JSON.stringify(report, null, 2)}\n`
      : renderText([buildSampleSection(rounds), goalSection]),
  );
  return goals.every(({ isMet }) => isMet) ? 0 : 1;
}

function buildSampleSection(rounds: readonly Round[]): Section {
  return {
    title: 'GET of 64 bytes by 50 TLS clients, medians',
    head: ['', 'TLS ends at', 'requests/s', 'its CPU per request'],
    rows: PIPELINES.flatMap((pipeline) =>
      TARGETS.map((target) => {
        const read = (figure: keyof Sample): number =>
          median(rounds.map(({ samples }) => samples[`${target}/${pipeline}`][figure]));
        return [
          `pipeline ${pipeline}`,
          target,
          Math.round(read('rps')).toLocaleString('en'),
          `${read('cpuUs').toFixed(2)} µs`,
        ];
      }),
    ),
  };
}

/**
 * Measures all targets with new processes. stunnel and the proxy have a core to themselves and reach Redis in
 * plaintext; Redis shares the other core with the load generator.
 */
async function measureRound(
  { undermoon, stunnel, tls, pace }: Plan,
  index: number,
): Promise<Round> {
  const cores = assignCores('pinned');
  const started: { stop(): Promise<void> }[] = [];
  const track = <T extends (typeof started)[number]>(one: T): T => {
    started.push(one);
    return one;
  };
  try {
    const [tlsPort, stunnelPort] = [await freePort(), await freePort()];
    const redis = track(
      await startRedisInstance({
        cores: cores.rest,
        isCluster: false,
        args: await tls.redisArguments(tlsPort),
      }),
    );
    const { certFile, keyFile, caFile } = tls.options;
    // The setup uses plaintext. The mode makes no difference to a TLS connection.
    const args = ['--tls-mode', 'allow', '--tls-cert-file', certFile, '--tls-key-file', keyFile];
    const proxy = track(
      await startUndermoon({
        program: undermoon,
        redisPorts: [redis.port],
        cores: cores.proxy,
        args,
      }),
    );
    const config = writeStunnelConfig(tls, stunnelPort, redis.port);
    const tunnel = track(startProcess({ command: stunnel, args: [config], cores: cores.proxy }));
    const connect = () => RawClient.connectTls({ port: stunnelPort }, { ca: tls.ca });
    await (await until('stunnel listens', connect, { timeoutMs: 15_000 })).close();
    const endpoints = {
      redis: [tlsPort, redis.process],
      stunnel: [stunnelPort, tunnel],
      undermoon: [proxy.port, proxy.process],
    } as const;
    const samples: [string, Sample][] = [];
    for (const pipeline of PIPELINES) {
      for (const target of index % 2 === 0 ? TARGETS : TARGETS.toReversed()) {
        const [port, server] = endpoints[target];
        const destination = { port, cores: cores.rest, caFile };
        samples.push([
          `${target}/${pipeline}`,
          await measureSample(server, destination, pipeline, pace.sampleMs),
        ]);
      }
    }
    const before = residentBytes(proxy.process.pid);
    track(
      await openIdleConnections(pace.idleConnections, {
        port: proxy.port,
        cores: cores.rest,
        caFile,
      }),
    );
    const idleBytes = (residentBytes(proxy.process.pid) - before) / pace.idleConnections;
    return { samples: Object.fromEntries(samples) as Round['samples'], idleBytes };
  } finally {
    for (const one of started.toReversed()) await one.stop();
  }
}

async function measureSample(
  { pid }: MeasuredProcess,
  destination: LoadDestination,
  pipeline: number,
  sampleMs: number,
): Promise<Sample> {
  const parts = [
    { connections: 50, pipeline, command: ['GET', 'v64:__rand_int__'], isKeptAlive: true },
  ];
  // The second trial also warms up the JIT compiler.
  const trial = await calibrateRequestCount(parts, destination, sampleMs / 2);
  const requests = Math.round(((await flood(parts, trial, destination)).rps * sampleMs) / 1000);
  const before = readCpuUs(pid);
  const { rps } = await flood(parts, requests, destination);
  return { rps, cpuUs: (readCpuUs(pid) - before) / requests };
}

/** Unlike `processCpuUs`, this includes threads that have exited. stunnel has one per connection. */
function readCpuUs(pid: number): number {
  return parseProcessCpu(readFileSync(`/proc/${pid}/stat`, 'utf8')).ownUs;
}

function writeStunnelConfig({ options }: TestTls, port: number, redisPort: number): string {
  const file = path.join(path.dirname(options.certFile), 'stunnel.conf');
  const global = [
    'foreground = quiet',
    'syslog = no',
    'pid =',
    'socket = l:TCP_NODELAY=1',
    'socket = r:TCP_NODELAY=1',
  ];
  const addresses = [`accept = 127.0.0.1:${port}`, `connect = 127.0.0.1:${redisPort}`];
  const service = [
    '[redis]',
    ...addresses,
    `cert = ${options.certFile}`,
    `key = ${options.keyFile}`,
  ];
  writeFileSync(file, `${[...global, ...service].join('\n')}\n`);
  return file;
}
