// Turns the views of a cluster into the samples of its charts.
import {
  type ClusterView as MonitoredCluster,
  type ProxyStatus,
  type Traffic,
} from '@undermoon/admin';
import type { ServerUsage } from '@undermoon/cluster-meta';

import type { Sample } from './track.ts';

type Rates = Pick<Sample, 'hits' | 'misses' | 'evictions' | 'serverCpu'>;

/** A server's counters, and their rates since the previous reading. */
export interface Reading {
  readonly usage: ServerUsage;
  readonly runId: string | null;
  readonly rates: Rates | null;
}

/** The samples of one view. */
export interface ClusterSample {
  readonly total: Sample;
  readonly shards: ReadonlyMap<number, Sample>;
}

/** Remembers the counters of a cluster's Redis servers, to derive their rates. */
export class ShardMeter {
  #readings = new Map<string, Reading>();

  /** Turns a view of the cluster into samples. `proxies` are those of the cluster. */
  measure(cluster: MonitoredCluster, proxies: readonly ProxyStatus[]): ClusterSample {
    const previous = this.#readings;
    this.#readings = new Map();
    for (const { address, usage, runId } of proxies.flatMap(({ report }) => report?.servers ?? []))
      if (usage !== null) this.#readings.set(address, advance(previous.get(address), usage, runId));
    const byAddress = new Map(proxies.map((proxy) => [proxy.address, proxy]));
    const shards = new Map<number, Sample>();
    for (const { id, master, replicas, traffic } of cluster.shards) {
      const rates = [master, ...replicas].map(({ address }) => this.#readings.get(address)?.rates);
      // Ignore key lookups while there is no client traffic, because they are undermoon's own.
      const lookups = traffic?.opsPerSecond ? rates : [];
      shards.set(id, {
        ...toTrafficFields(traffic, master.replication === null),
        memory: master.memoryBytes,
        connections: byAddress.get(master.proxy)?.clientCount ?? null,
        hits: sumKnown(lookups.map((each) => each?.hits)),
        misses: sumKnown(lookups.map((each) => each?.misses)),
        evictions: rates[0]?.evictions ?? null,
        lag: maxKnown(replicas.map(({ lagMs }) => lagMs)),
        proxyCpu: byAddress.get(master.proxy)?.report?.busyShare ?? null,
        serverCpu: maxKnown(rates.map((each) => each?.serverCpu)),
      });
    }
    const all = [...shards.values()];
    const total = {
      ...toTrafficFields(
        cluster.traffic,
        all.every(({ opsLow }) => opsLow === 0),
      ),
      memory: cluster.memoryBytes,
      connections: sumKnown(proxies.map(({ clientCount }) => clientCount)),
      hits: sumKnown(all.map(({ hits }) => hits)),
      misses: sumKnown(all.map(({ misses }) => misses)),
      evictions: sumKnown(all.map(({ evictions }) => evictions)),
      lag: maxKnown(all.map(({ lag }) => lag)),
      proxyCpu: maxKnown(proxies.map(({ report }) => report?.busyShare)),
      serverCpu: maxKnown(all.map(({ serverCpu }) => serverCpu)),
    };
    return { total, shards };
  }
}

/**
 * Converts traffic to the fields of a sample. A server that is down reports nothing, but must still lower the minimum
 * of its point.
 */
export function toTrafficFields(
  traffic: Traffic | null,
  isDown: boolean,
): Pick<Sample, 'ops' | 'opsLow' | 'opsHigh' | 'errors' | 'p99'> {
  const { opsPerSecond: ops = null, errorsPerSecond: errors = null, p99Ms = null } = traffic ?? {};
  return { ops, opsLow: ops ?? (isDown ? 0 : null), opsHigh: ops, errors, p99: p99Ms };
}

/** Returns the reading that follows `last`. */
export function advance(
  last: Reading | undefined,
  usage: ServerUsage,
  runId: string | null,
): Reading {
  if (last?.runId !== runId) return { usage, runId, rates: null };
  const before = last.usage;
  const seconds =
    usage.backlog && before.backlog
      ? (usage.backlog.time - before.backlog.time) / 1000
      : usage.uptimeSeconds - before.uptimeSeconds;
  // The proxy has not been polled since, or has not read the counters again.
  if (seconds === 0) return last;
  const rates = {
    hits: (usage.hitsTotal - before.hitsTotal) / seconds,
    misses: (usage.missesTotal - before.missesTotal) / seconds,
    evictions: (usage.evictedKeysTotal - before.evictedKeysTotal) / seconds,
  };
  // A negative value means that CONFIG RESETSTAT has reset the counters, or that the clock was set back.
  const isReset = Math.min(seconds, ...Object.values(rates)) < 0;
  const serverCpu =
    usage.cpuSeconds && before.cpuSeconds ? (usage.cpuSeconds - before.cpuSeconds) / seconds : null;
  return { usage, runId, rates: isReset ? null : { ...rates, serverCpu } };
}

/** Adds up the known values, or returns `null` if there is none. */
export function sumKnown(values: readonly (number | null | undefined)[]): number | null {
  let sum: number | null = null;
  for (const value of values) if (typeof value === 'number') sum = (sum ?? 0) + value;
  return sum;
}

function maxKnown(values: readonly (number | null | undefined)[]): number | null {
  const known = values.filter((value) => typeof value === 'number');
  return known.length === 0 ? null : Math.max(...known);
}
