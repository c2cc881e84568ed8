import { assignCores } from '../machine.ts';
import { flood } from '../load.ts';
import type { MeasuredProcess } from '../measured-process.ts';
import { startUndermoon } from '../proxy-target.ts';
import { type RedisInstance, startRedisInstance } from '../redis-target.ts';
import type { AllocationLoad } from './allocation-loads.ts';
import { queryHeap, PROBE_FLAGS } from './heap-request.ts';

/** The proxy's allocations under one load. */
export interface AllocationRow {
  readonly load: AllocationLoad;
  readonly requests: number;
  /** Excludes the cost of setting up the load's connections. */
  readonly allocatedBytes: number;
  /** Iterations of the proxy's event loop. */
  readonly turns: number;
  readonly seconds: number;
  readonly scavenges: number;
  /** Growth of heap and external memory between two full garbage collections. */
  readonly growthBytes: number;
  /** Allocation sites with bytes per request. Empty unless `hasSites` is set. */
  readonly sites: readonly (readonly [string, number])[];
}

export interface AllocationPlan {
  /** Path of the undermoon-proxy build. */
  readonly program: string;
  readonly loads: readonly AllocationLoad[];
  /** Fraction of each load's requests to send. */
  readonly share: number;
  /** Also sample allocation sites. */
  readonly hasSites: boolean;
  readonly keyCount: number;
  readonly onProgress: (load: AllocationLoad) => void;
}

/** Enough for JIT compilation. Unpipelined requests are slower, so fewer are sent. */
const WARM_UP_REQUESTS = 200_000;
const WARM_UP_REQUESTS_UNPIPELINED = 40_000;
/** A baseline run that measures little more than connection setup. */
const SHORT_REQUESTS = 2000;
const SAMPLED_REQUESTS = 200_000;

/** Measures the allocations under each load in turn. Loads with the same number of servers share a proxy process. */
export async function measureAllocation(plan: AllocationPlan): Promise<readonly AllocationRow[]> {
  const rows: AllocationRow[] = [];
  for (const shards of new Set(plan.loads.map((load) => load.shards ?? 1))) {
    const loads = plan.loads.filter((load) => (load.shards ?? 1) === shards);
    rows.push(...(await measureProxy({ ...plan, loads }, shards)));
  }
  return rows;
}

async function measureProxy(plan: AllocationPlan, shards: number): Promise<AllocationRow[]> {
  const cores = assignCores('pinned');
  const { program, keyCount } = plan;
  const servers: RedisInstance[] = [];
  try {
    while (servers.length < shards) {
      servers.push(await startRedisInstance({ cores: cores.rest, keyCount }));
    }
    const proxy = await startUndermoon({
      program,
      cores: cores.proxy,
      redisPorts: servers.map(({ port }) => port),
      isStandalone: shards > 1,
      nodeFlags: PROBE_FLAGS,
      // Commands are still timed, but a busy machine must not add slow log entries to the measurement.
      args: ['--slowlog-log-slower-than', '60000000'],
      hasChannel: true,
    });
    try {
      const target = {
        process: proxy.process,
        make: async ({ part }: AllocationLoad, requests: number): Promise<void> => {
          await flood([part], requests, { port: proxy.port, cores: cores.rest });
        },
      };
      // Warm up every load first, so that no measurement includes JIT compilation.
      for (const load of plan.loads) {
        const isPipelined = load.part.pipeline > 1;
        const requests = isPipelined ? WARM_UP_REQUESTS : WARM_UP_REQUESTS_UNPIPELINED;
        await target.make(load, Math.min(requests, load.requests / 10));
      }
      const rows: AllocationRow[] = [];
      for (const load of plan.loads) {
        plan.onProgress(load);
        rows.push(await measureLoad(load, target, plan));
      }
      return rows;
    } finally {
      await proxy.stop();
    }
  } finally {
    await Promise.all(servers.map((server) => server.stop()));
  }
}

interface Target {
  readonly process: MeasuredProcess;
  make(load: AllocationLoad, requests: number): Promise<void>;
}

async function measureLoad(
  load: AllocationLoad,
  target: Target,
  { share, hasSites }: AllocationPlan,
): Promise<AllocationRow> {
  const requests = Math.ceil(load.requests * share);
  const short = await count(load, Math.min(SHORT_REQUESTS, load.requests / 500), target);
  const before = await queryHeap(target.process, 'collect');
  const startedAt = performance.now();
  const long = await count(load, requests, target);
  const seconds = (performance.now() - startedAt) / 1000;
  const after = await queryHeap(target.process, 'collect');
  return {
    load,
    requests,
    allocatedBytes: Math.max(0, long.allocatedBytes - short.allocatedBytes),
    turns: Math.max(0, long.turns - short.turns),
    seconds,
    scavenges: long.scavenges,
    growthBytes: after.heapBytes + after.externalBytes - before.heapBytes - before.externalBytes,
    sites: hasSites ? await sampleSites(load, target) : [],
  };
}

async function count(load: AllocationLoad, requests: number, target: Target) {
  await queryHeap(target.process, 'start');
  await target.make(load, requests);
  return queryHeap(target.process, 'stop');
}

async function sampleSites(load: AllocationLoad, target: Target): Promise<AllocationRow['sites']> {
  const requests = Math.min(SAMPLED_REQUESTS, load.requests / 5);
  await queryHeap(target.process, 'sample');
  await target.make(load, requests);
  const { sites } = await queryHeap(target.process, 'sampled');
  return sites.map(([site, bytes]) => [site, bytes / requests]);
}
