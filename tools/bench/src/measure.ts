import type { Disturbance } from './disturbance.ts';
import { computeDisturbance } from './disturbance.ts';
import type { Endpoint, Fixture } from './fixture.ts';
import { type LatencyHistogram } from './latency-histogram.ts';
import { flood, openIdleConnections, offerRate, type LoadDestination } from './load.ts';
import { ownCpuUs, processCpuUs, residentBytes, systemCpu } from './os-counters.ts';
import type { LoadPart } from './redis-benchmark.ts';
import type { MetricValues } from './samples.ts';
import type { TargetName } from './targets.ts';
import type { Load, Workload } from './workloads.ts';

/** Sample durations. */
export interface Pace {
  /** Duration of a full-speed sample. */
  readonly sampleMs: number;
  /** A fixed request count to use instead of calibrating one from `sampleMs`. */
  readonly requests: number | null;
  /** Warm-up time for each slice of a fixed-rate sample. */
  readonly rateWarmUpMs: number;
  readonly rateMs: number;
}

/** One measurement of a target: a sample, or a slice of one. */
export interface Measured {
  readonly figures: MetricValues;
  readonly disturbance: Disturbance;
  /** Per-request latencies, or `null` if the load generator does not report them. */
  readonly latencies: LatencyHistogram | null;
}

export interface MeasureContext {
  readonly fixture: Fixture;
  readonly pace: Pace;
}

/** Measures one target under one workload, once. */
export async function measure(
  { load, shards }: Workload,
  target: TargetName,
  context: MeasureContext,
): Promise<Measured> {
  switch (load.kind) {
    case 'flood':
      return measureFlood(load.parts, await context.fixture.getEndpoint(target, shards), context);
    case 'rate':
      return measureRate(load, await context.fixture.getEndpoint(target, shards), context);
    case 'cold':
      return measureCold(load, target, context);
    case 'idle':
      return measureIdle(load.connections, target, context);
  }
}

const WARM_UP: readonly (readonly [requests: number, part: LoadPart])[] = [
  [60_000, warmUpPart(16, ['GET', 'v64:__rand_int__'])],
  [60_000, warmUpPart(16, ['SET', 'v64:__rand_int__', 'v'.repeat(64)])],
  [30_000, warmUpPart(1, ['GET', 'v64:__rand_int__'])],
  [60_000, warmUpPart(16, ['GET', 'v64:__rand_int__'])],
];

/** Warms up a new process until its hot paths are JIT-compiled. */
export async function warmUp(endpoint: Endpoint, { pace }: MeasureContext): Promise<void> {
  for (const [requests, part] of WARM_UP) {
    await flood([part], pace.requests ?? requests, endpoint);
  }
}

function warmUpPart(pipeline: number, args: readonly string[]): LoadPart {
  return { connections: 50, pipeline, command: args, isKeptAlive: true };
}

/**
 * A closed connection blocks its ephemeral port for a second. Linux prefers half of its 28,000 ports; once those
 * are used up it scans them all on every connect, which slows the load generator.
 */
const RECONNECTS_MAX = 10_000;

async function measureFlood(
  parts: readonly LoadPart[],
  endpoint: Endpoint,
  { fixture, pace }: MeasureContext,
): Promise<Measured> {
  const requests = pace.requests ?? (await calibrateRequestCount(parts, endpoint, pace.sampleMs));
  const meter = new Meter(endpoint, fixture);
  const { rps, p50Ms, p99Ms, maxMs } = await flood(parts, requests, endpoint);
  return meter.stop(requests, { rps, p50Ms, p99Ms, maxMs });
}

/** Estimates the number of requests that take `sampleMs`. The trial run doubles as a warm-up. */
export async function calibrateRequestCount(
  parts: readonly LoadPart[],
  destination: LoadDestination,
  sampleMs: number,
): Promise<number> {
  const [{ pipeline, isKeptAlive } = { pipeline: 1, isKeptAlive: true }] = parts;
  const trial = isKeptAlive ? 5000 + 3000 * (pipeline - 1) : 2000;
  const { rps } = await flood(parts, trial, destination);
  const requests = Math.round((rps * sampleMs) / 1000);
  return isKeptAlive ? requests : Math.min(requests, RECONNECTS_MAX);
}

async function measureRate(
  { requestsPerSecond, connections }: Extract<Load, { readonly kind: 'rate' }>,
  endpoint: Endpoint,
  { fixture, pace }: MeasureContext,
): Promise<Measured> {
  let meter: Meter | null = null;
  const job = {
    port: endpoint.port,
    connections,
    requestsPerSecond,
    warmUpMs: pace.rateWarmUpMs,
    measureMs: pace.rateMs,
  };
  const result = await offerRate(job, endpoint.cores, (generatorPid) => {
    meter = new Meter(endpoint, fixture, generatorPid);
  });
  if (meter === null) throw new Error('the load generator never finished its warm-up');
  const { latencies, lateShare } = result;
  const measured = (meter as Meter).stop(latencies.count, summarizeLatencies(latencies), lateShare);
  return { ...measured, latencies };
}

/** Extracts the reported percentiles from a histogram. */
export function summarizeLatencies(latencies: LatencyHistogram): MetricValues {
  if (latencies.count === 0) return {};
  return {
    p50Ms: latencies.quantileUs(0.5) / 1000,
    p99Ms: latencies.quantileUs(0.99) / 1000,
    p999Ms: latencies.quantileUs(0.999) / 1000,
    maxMs: latencies.maxUs / 1000,
  };
}

async function measureCold(
  { part, requests: usual }: Extract<Load, { readonly kind: 'cold' }>,
  target: TargetName,
  { fixture, pace }: MeasureContext,
): Promise<Measured> {
  const requests = pace.requests ?? usual;
  await using endpoint = await fixture.startEndpoint(target, 1);
  if (endpoint.proxy === null) throw new Error(`${target} is not a proxy`);
  const meter = new Meter(endpoint, fixture);
  const result = await flood([part], requests, endpoint);
  return meter.stop(requests, { ...result, startMs: endpoint.proxy.startMs });
}

/** Measures memory per idle connection. Other processes cannot affect it, so the sample is never disturbed. */
async function measureIdle(
  connections: number,
  target: TargetName,
  context: MeasureContext,
): Promise<Measured> {
  await using endpoint = await context.fixture.startEndpoint(target, 1);
  const server = endpoint.proxy ?? endpoint.redis[0];
  if (server === undefined) throw new Error('no Redis was started');
  await warmUp(endpoint, context);
  const before = residentBytes(server.pid);
  const holder = await openIdleConnections(connections, endpoint);
  const after = residentBytes(server.pid);
  await holder.stop();
  const connectionBytes = (after - before) / connections;
  const memory = endpoint.proxy === null ? { redisRssBytes: after } : { proxyRssBytes: after };
  return {
    figures: { connectionBytes, ...memory },
    disturbance: { otherCores: 0, stealCores: 0, lateShare: 0 },
    latencies: null,
  };
}

/** Measures CPU time from construction until `stop`. */
class Meter {
  readonly #endpoint: Endpoint;
  readonly #fixture: Fixture;
  readonly #before: ReturnType<typeof readCounters>;

  /** Pass the PID of an already running load generator to exclude the CPU time it has used so far. */
  constructor(endpoint: Endpoint, fixture: Fixture, generatorPid?: number) {
    this.#endpoint = endpoint;
    this.#fixture = fixture;
    this.#before = readCounters(endpoint, fixture, generatorPid);
  }

  stop(requests: number, found: MetricValues, lateShare = 0): Measured {
    const before = this.#before;
    const after = readCounters(this.#endpoint, this.#fixture);
    const { proxy, redis } = this.#endpoint;
    const figures = {
      ...found,
      redisCpuUs: (after.redisUs - before.redisUs) / requests,
      redisRssBytes: sum(redis.map(({ pid }) => residentBytes(pid))),
      ...(proxy === null
        ? {}
        : {
            proxyCpuUs: (after.proxyUs - before.proxyUs) / requests,
            proxyRssBytes: residentBytes(proxy.pid),
          }),
    };
    const disturbance = computeDisturbance({
      wallUs: after.wallUs - before.wallUs,
      busyUs: after.busyUs - before.busyUs,
      stealUs: after.stealUs - before.stealUs,
      oursUs: after.oursUs - before.oursUs,
      lateShare,
    });
    return { figures, disturbance, latencies: null };
  }
}

function readCounters(endpoint: Endpoint, fixture: Fixture, generatorPid?: number) {
  const pids = new Set(fixture.pids);
  if (generatorPid !== undefined) pids.add(generatorPid);
  const cpuUs = new Map([...pids].map((pid) => [pid, processCpuUs(pid)]));
  return {
    wallUs: performance.now() * 1000,
    proxyUs: cpuUs.get(endpoint.proxy?.pid ?? -1) ?? 0,
    redisUs: sum(endpoint.redis.map(({ pid }) => cpuUs.get(pid) ?? 0)),
    oursUs: ownCpuUs() + sum([...cpuUs.values()]),
    ...systemCpu(),
  };
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
