import type { ClusterSample } from '../src/shard-meter.ts';
import type { Sample } from '../src/track.ts';

/** Creates a sample whose throughput, latency and memory have this value. */
export function createSample(value: number | null): Sample {
  return {
    ops: value,
    opsLow: value,
    opsHigh: value,
    p99: value,
    memory: value,
    errors: null,
    connections: null,
    hits: null,
    misses: null,
    evictions: null,
    lag: null,
    proxyCpu: null,
    serverCpu: null,
  };
}

/** Makes samples those of the shards 1, 2, …. The first is also the total. */
export function toClusterSample(samples: readonly Sample[]): ClusterSample {
  const shards = new Map(samples.map((sample, index) => [index + 1, sample]));
  return { total: samples[0] ?? createSample(null), shards };
}
