/** What the proxy does per request. */
export interface Cost {
  readonly instructions: number;
  /** Those that read or write. */
  readonly systemCalls: number;
}

/** By workload. `null` if its cost did not become steady. */
export type Costs = Readonly<Record<string, Cost | null>>;

/** The result of the guard. Its reason is printed. */
export interface GuardResult {
  readonly outcome: 'passed' | 'failed' | 'skipped';
  readonly reason: string;
}

/** 77 is the conventional exit code of a skipped test (Automake, Meson). */
export const EXIT_CODES = { passed: 0, failed: 1, skipped: 77 } as const;

/** A cost that has grown by more than this is a regression. */
const LOSS_MAX = 0.02;
const LATEST_WINDOWS = 5;
/** Work that recurs less than once per batch makes steady windows alternate, by up to 1.6% as measured. */
const SPREAD_MAX = 0.025;

/**
 * Returns the mean of the latest windows without the cheapest and the dearest, unless they differ, as they do while V8
 * still compiles.
 */
export function findSteadyCost(windows: readonly Cost[]): Cost | null {
  if (windows.length < LATEST_WINDOWS) return null;
  const middle = windows
    .slice(-LATEST_WINDOWS)
    .toSorted((a, b) => a.instructions - b.instructions)
    .slice(1, -1);
  const counts = middle.map(({ instructions }) => instructions);
  if (Math.max(...counts) / Math.min(...counts) - 1 > SPREAD_MAX) return null;
  const getMean = (metric: keyof Cost): number =>
    middle.reduce((sum, cost) => sum + cost[metric], 0) / middle.length;
  return { instructions: getMean('instructions'), systemCalls: getMean('systemCalls') };
}

/** Fails if any cost has grown. Passes only if every workload of `head` could be compared. */
export function judgeCosts(base: Costs, head: Costs): GuardResult {
  const lost: string[] = [];
  const open: string[] = [];
  for (const [name, cost] of Object.entries(head)) {
    const before = base[name];
    if (!cost || !before) open.push(name);
    else if (hasGrown(before, cost, 'instructions') || hasGrown(before, cost, 'systemCalls'))
      lost.push(name);
  }
  if (lost.length > 0) return { outcome: 'failed', reason: `regression in ${lost.join(', ')}` };
  if (open.length > 0)
    return { outcome: 'skipped', reason: `no steady cost for ${open.join(', ')}` };
  if (Object.keys(head).length === 0) return { outcome: 'skipped', reason: 'nothing was measured' };
  return { outcome: 'passed', reason: 'no regression' };
}

function hasGrown(base: Cost, head: Cost, metric: keyof Cost): boolean {
  return head[metric] > base[metric] * (1 + LOSS_MAX);
}
