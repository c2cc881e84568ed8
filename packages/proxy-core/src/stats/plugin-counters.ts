/** The counters of the stock plugins. Those of a plugin that is not in use are `null`. */
export interface PluginStats {
  /** Reads that the cache has answered. */
  readonly cacheHitsTotal: number | null;
  /** Cacheable reads that went to a server. */
  readonly cacheMissesTotal: number | null;
  /** Records that the audit log has written. */
  readonly auditWrittenTotal: number | null;
  /** Records that it has lost. */
  readonly auditDroppedTotal: number | null;
}

export type CountEvent = (counter: keyof PluginStats, amount?: number) => void;

const INDEXES = {
  cacheHitsTotal: 0,
  cacheMissesTotal: 1,
  auditWrittenTotal: 2,
  auditDroppedTotal: 3,
} as const satisfies Record<keyof PluginStats, number>;
/** Includes padding, so that two threads never share a cache line. */
const COUNTERS_PER_THREAD = 16;

export function createPluginCounters(threads: number): Float64Array {
  const bytes = threads * COUNTERS_PER_THREAD * Float64Array.BYTES_PER_ELEMENT;
  return new Float64Array(threads > 1 ? new SharedArrayBuffer(bytes) : new ArrayBuffer(bytes));
}

/** Returns the function with which one thread counts. */
export function countOnThread(counters: Float64Array, thread: number): CountEvent {
  return (counter, amount = 1) => {
    const index = thread * COUNTERS_PER_THREAD + INDEXES[counter];
    counters[index] = (counters[index] ?? 0) + amount;
  };
}

/** Sums the counters of all threads. */
export function readPluginStats(
  plugins: Record<'cache' | 'auditLog', object | null> & { counters: Float64Array },
): PluginStats {
  const { cache, auditLog, counters } = plugins;
  const sum = (plugin: object | null, counter: keyof PluginStats): number | null =>
    plugin &&
    counters.reduce((n, x, i) => (i % COUNTERS_PER_THREAD === INDEXES[counter] ? n + x : n), 0);
  return {
    cacheHitsTotal: sum(cache, 'cacheHitsTotal'),
    cacheMissesTotal: sum(cache, 'cacheMissesTotal'),
    auditWrittenTotal: sum(auditLog, 'auditWrittenTotal'),
    auditDroppedTotal: sum(auditLog, 'auditDroppedTotal'),
  };
}
