import { execFileSync } from 'node:child_process';
import path from 'node:path';
import { freePort, startRedis, startRedisCluster } from '@undermoon/testkit';
import type { BenchCommand } from './command-line.ts';
import { ensureProgram, NUTCRACKER } from './debian-program.ts';
import { flood } from './load.ts';
import { assignCores, describeMachine } from './machine.ts';
import { calibrateRequestCount } from './measure.ts';
import { processCpuUs } from './os-counters.ts';
import { buildProxy, proxyFile, REPOSITORY } from './programs.ts';
import { PROBE_KEY, type ProxyInstance, startNutcracker, startProxy } from './proxy-target.ts';
import { startProcess } from './measured-process.ts';
import type { LoadPart } from './redis-benchmark.ts';
import { sendRedisCommand } from './redis-command.ts';
import { renderText } from './render.ts';
import { median } from './statistics.ts';

const THIRDS = [
  [0, 5461],
  [5462, 10_923],
  [10_924, 16_383],
];
const KEY = 'v64:__rand_int__';
const SET = ['SET', KEY, 'v'.repeat(64)];
const PIPELINES = [1, 16];
/** Enough to write 95% of the keys, and to warm up the JIT. */
const PRELOAD_REQUESTS = 300_000;
const SLICE_MS = 1500;
const EXIT_MISSED = 1;

/** Compares the proxy in front of a Redis Cluster with nutcracker in front of as many standalone servers. */
export async function runUpstream(
  command: Extract<BenchCommand, { readonly kind: 'upstream' }>,
): Promise<number> {
  const program = command.isBuilt ? buildProxy(REPOSITORY) : proxyFile(REPOSITORY);
  const note = (text: string): void => void process.stderr.write(`${text}\n`);
  const nutcracker = ensureProgram(NUTCRACKER, path.join(REPOSITORY, '.tools'), note);
  const cores = assignCores('pinned');
  const started: { stop(): Promise<void> }[] = [];
  const rows = [];
  try {
    const cluster = await startRedisCluster({ slots: THIRDS });
    started.push(cluster);
    const servers = await Promise.all(THIRDS.map(() => startRedis()));
    started.push(...servers);
    for (const { pid } of [...cluster.nodes, ...servers]) {
      execFileSync('taskset', ['-a', '-cp', cores.rest, `${pid}`]);
    }
    // A proxy counts as started once it returns this key. Only its owner in the cluster accepts it.
    const all = [...cluster.nodes, ...servers];
    await Promise.allSettled(all.map((each) => sendRedisCommand(each.port, 'SET', PROBE_KEY, 'v')));
    const port = await freePort();
    const args = [program, '--address', `127.0.0.1:${port}`];
    args.push('--upstream', `redis://${cluster.nodes[0].address}`);
    const own = await startProxy(port, (cwd) =>
      Promise.resolve(startProcess({ command: process.execPath, args, cores: cores.proxy, cwd })),
    );
    started.push(own);
    const redisPorts = servers.map((server) => server.port);
    const other = await startNutcracker({ program: nutcracker, redisPorts, cores: cores.proxy });
    started.push(other);
    for (const proxy of [own, other]) {
      await flood([createLoad(SET, 16)], PRELOAD_REQUESTS, { port: proxy.port, cores: cores.rest });
    }
    for (const request of [['GET', KEY], SET]) {
      for (const pipeline of PIPELINES) {
        const load = createLoad(request, pipeline);
        const title = `${request[0]} of 64 B, pipeline ${pipeline}`;
        rows.push({ title, ...(await compare(own, other, load, command.rounds)) });
      }
    }
  } finally {
    await Promise.all(started.map((each) => each.stop()));
  }
  const section = {
    title: 'CPU per request in front of three masters, 50 connections',
    head: ['workload', 'undermoon, Redis Cluster', 'nutcracker, standalone', 'ratio', 'goal ≤ 1'],
    rows: rows.map(({ title, ownUs, nutcrackerUs, ratio }) => [
      title,
      `${ownUs.toFixed(2)} µs`,
      `${nutcrackerUs.toFixed(2)} µs`,
      ratio.toFixed(2),
      ratio <= 1 ? 'met' : 'missed',
    ]),
  };
  const report = { date: new Date().toISOString(), machine: describeMachine(), rows };
  process.stdout.write(
    command.isJson ? `${JSON.stringify(report, null, 2)}\n` : renderText([section]),
  );
  return rows.every(({ ratio }) => ratio <= 1) ? 0 : EXIT_MISSED;
}

function createLoad(command: readonly string[], pipeline: number): LoadPart {
  return { connections: 50, pipeline, command, isKeptAlive: true };
}

/** Returns the medians of the CPU time per request, and of its ratio within a round. The proxies take turns to start. */
async function compare(own: ProxyInstance, other: ProxyInstance, load: LoadPart, rounds: number) {
  const cores = assignCores('pinned').rest;
  const requests = await calibrateRequestCount([load], { port: own.port, cores }, SLICE_MS);
  const measure = async ({ process: { pid }, port }: ProxyInstance): Promise<number> => {
    const beforeUs = processCpuUs(pid);
    await flood([load], requests, { port, cores });
    return (processCpuUs(pid) - beforeUs) / requests;
  };
  const samples = [];
  for (let round = 0; round < rounds; round++) {
    const earlyUs = round % 2 === 0 ? null : await measure(other);
    const ownUs = await measure(own);
    samples.push({ ownUs, otherUs: earlyUs ?? (await measure(other)) });
  }
  return {
    ownUs: median(samples.map(({ ownUs }) => ownUs)),
    nutcrackerUs: median(samples.map(({ otherUs }) => otherUs)),
    ratio: median(samples.map(({ ownUs, otherUs }) => ownUs / otherUs)),
  };
}
