// Scheduling helpers: jitter, backoff, and recurring per-proxy jobs under a concurrency limit. Each proxy has its
// own schedule, so a slow one does not delay the others.

const GOLDEN_RATIO = 0.618_033_988_749_895;

/** Returns element `index` of a low-discrepancy sequence in [0, 1) that starts at `draw`. */
export function drawAt(draw: number, index: number): number {
  return (draw + index * GOLDEN_RATIO) % 1;
}

/** Adds up to ±10% of jitter to `periodMs`, so that coordinators do not run in lockstep. */
export function jittered(periodMs: number, draw: number): number {
  return periodMs * (0.9 + 0.2 * draw);
}

/** Returns the exponential backoff after `attempts` consecutive failures, capped at `maxMs` before jitter. */
export function backoffMs(
  attempts: number,
  limits: { readonly minMs: number; readonly maxMs: number },
  draw: number,
): number {
  const doublings = Math.min(Math.max(attempts - 1, 0), 30);
  return Math.round(jittered(Math.min(limits.minMs * 2 ** doublings, limits.maxMs), draw));
}

/** The state of a request that is retried with backoff. */
export interface Retry {
  /** The ID of the effect in flight, if any. */
  readonly runningId: number | null;
  readonly attempts: number;
  readonly nextAt: number;
}

/** The schedule of a recurring request. At most one is in flight. */
export interface Job {
  /** The ID of the effect in flight, if any. */
  readonly runningId: number | null;
  readonly startedAt: number;
  readonly nextAt: number;
}

export function newJob(at: number): Job {
  return { runningId: null, startedAt: at, nextAt: at };
}

/** Returns the keys of due jobs, most overdue first, so that at most `cap` jobs run at once. */
export function dueJobs<K>(
  jobs: ReadonlyMap<K, Job>,
  at: number,
  cap: number,
  isEligible: (key: K, job: Job) => boolean,
): K[] {
  let running = 0;
  const due: { key: K; nextAt: number }[] = [];
  for (const [key, job] of jobs) {
    if (job.runningId !== null) running += 1;
    else if (job.nextAt <= at && isEligible(key, job)) due.push({ key, nextAt: job.nextAt });
  }
  due.sort((a, b) => a.nextAt - b.nextAt);
  return due.slice(0, Math.max(cap - running, 0)).map((entry) => entry.key);
}

/** Replaces some entries of a map. If nothing changes, the result is the same map. */
export function withEntries<K, V>(
  map: ReadonlyMap<K, V>,
  entries: readonly (readonly [K, V])[],
): ReadonlyMap<K, V> {
  if (entries.length === 0) return map;
  const copy = new Map(map);
  for (const [key, value] of entries) copy.set(key, value);
  return copy;
}

/** Reduces a map to the desired keys and adds a new value for each new key. Also returns the keys that were removed. */
export function retarget<K, V>(
  map: ReadonlyMap<K, V>,
  keys: ReadonlySet<K>,
  create: (key: K, index: number) => V,
): { readonly map: ReadonlyMap<K, V>; readonly gone: readonly K[] } {
  const gone = [...map.keys()].filter((key) => !keys.has(key));
  const isSame = gone.length === 0 && keys.size === map.size;
  if (isSame) return { map, gone };
  const next = new Map<K, V>();
  let index = 0;
  for (const key of keys) {
    next.set(key, map.get(key) ?? create(key, index));
    index += 1;
  }
  return { map: next, gone };
}
