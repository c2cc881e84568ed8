import {
  LATENCY_BOUNDS_MS,
  type BackendTraffic,
  type NodeAddress,
  type ProxyReport,
} from '@undermoon/cluster-meta';

import type { Traffic } from '../view.ts';

/** Events per second. Unlike percentiles, rates can be added, even if they cover different periods. */
export interface Rates {
  readonly requests: number;
  readonly errors: number;
  /** One for each latency bucket. */
  readonly buckets: readonly number[];
}

/** The rates of the commands from a proxy's clients, and of those to each of its Redis servers. */
export interface ProxyRates {
  readonly clients: Rates | null;
  readonly commands: readonly (readonly [name: string, perSecond: number])[];
  readonly servers: ReadonlyMap<NodeAddress, Rates | null>;
}

/** Returns the rates between two reports, or `null` unless both are from the same process. */
export function computeRates(
  before: ProxyReport | null,
  after: ProxyReport | null,
): ProxyRates | null {
  if (before === null || after === null || before.bootId !== after.bootId) return null;
  const seconds = (after.uptimeMs - before.uptimeMs) / 1000;
  if (seconds <= 0) return null;
  const servers = after.servers.map(({ address, traffic }) => {
    const earlier = before.servers.find((server) => server.address === address)?.traffic;
    return [address, earlier === undefined ? null : subtract(earlier, traffic, seconds)] as const;
  });
  return {
    clients: subtract(getClientTotals(before), getClientTotals(after), seconds),
    commands: Object.entries(after.commands ?? {}).map(([name, total]) => [
      name,
      (total - (before.commands?.[name] ?? 0)) / seconds,
    ]),
    servers: new Map(servers),
  };
}

/** Adds rates and derives the percentiles. Returns `null` if none of the rates is known. */
export function toTraffic(all: readonly (Rates | null | undefined)[]): Traffic | null {
  // This runs for every shard of every view, so it creates no intermediate arrays.
  let total: { requests: number; errors: number; readonly buckets: number[] } | null = null;
  for (const rates of all) {
    if (rates === null || rates === undefined) continue;
    total ??= { requests: 0, errors: 0, buckets: rates.buckets.slice().fill(0) };
    total.requests += rates.requests;
    total.errors += rates.errors;
    const { buckets } = total;
    for (let i = 0; i < buckets.length; i++)
      buckets[i] = (buckets[i] ?? 0) + (rates.buckets[i] ?? 0);
  }
  if (total === null) return null;
  return {
    opsPerSecond: total.requests,
    errorsPerSecond: total.errors,
    p50Ms: estimateQuantile(total.buckets, 0.5),
    p99Ms: estimateQuantile(total.buckets, 0.99),
  };
}

/** Adds numbers, skipping those that are unknown. */
export function sum(values: readonly (number | null)[]): number {
  return values.reduce<number>((total, value) => total + (value ?? 0), 0);
}

function getClientTotals({ requests, errors, latency }: ProxyReport): BackendTraffic {
  // Clients handle redirects and NOSCRIPT by themselves. A redirected command counts where it is served.
  const { redirect = 0, noscript = 0 } = errors;
  return {
    requestsTotal: sum(Object.values(requests)) - redirect,
    errorsTotal: sum(Object.values(errors)) - redirect - noscript,
    latency,
  };
}

/** Returns `null` if the counters were reset in between. */
function subtract(before: BackendTraffic, after: BackendTraffic, seconds: number): Rates | null {
  const requests = (after.requestsTotal - before.requestsTotal) / seconds;
  const errors = (after.errorsTotal - before.errorsTotal) / seconds;
  const buckets = after.latency.counts.map(
    (count, i) => (count - (before.latency.counts[i] ?? 0)) / seconds,
  );
  // A redirect can be counted one report later than its request.
  if (Math.min(errors, ...buckets) < 0) return null;
  return { requests: Math.max(0, requests), errors, buckets };
}

/** Interpolates linearly within a bucket, like `histogram_quantile` in Prometheus. */
function estimateQuantile(buckets: readonly number[], quantile: number): number | null {
  let remaining = sum(buckets) * quantile;
  if (remaining === 0) return null;
  let lower = 0;
  for (const [index, upper] of LATENCY_BOUNDS_MS.entries()) {
    const count = buckets[index] ?? 0;
    if (remaining <= count) return lower + ((upper - lower) * remaining) / count;
    remaining -= count;
    lower = upper;
  }
  return lower;
}
