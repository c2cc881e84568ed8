// Decides whether clients wait for too long. It remembers recent waits, so that a single report or scrape sees a fault
// that comes and goes, or whose commands have just timed out.
import type { CommandWait } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';

/** A stall is a period in which the oldest unanswered command is at least this old. */
const STALL_MS = 1000;
/** A single stall is a problem while its command is this old. */
const PROBLEM_MS = 3000;
/** A wait of this length stays a problem for as long again, because the next command may hang too. */
const LINGERING_MS = 5000;
/** This many stalls within `WINDOW_MS` are a problem until twice their longest interval has passed without another. */
const REPEATS_MIN = 3;
const WINDOW_MS = 90_000;
/** No problem outlasts its last stall by more than this. */
const LINGER_MS_MAX = 30_000;

interface Stall {
  /** The time of the last `record` that saw the stall. */
  readonly endMs: number;
  /** The highest age that a command reached during it. */
  readonly waitedMs: number;
}

/** The recent stalls of one event loop, by `CommandWait.backend`. */
export class WaitTracker {
  readonly #stalls = new Map<string, Stall[]>();
  /** With `#nowMs`, the arguments of the last call of `record`. */
  #ages: ReadonlyMap<string, number> = new Map();
  #nowMs = 0;

  /** Records the age of the oldest unanswered command of each backend that has one. */
  record(ages: ReadonlyMap<string, number>, nowMs: number): void {
    for (const [backend, waitedMs] of ages) {
      if (waitedMs < STALL_MS) continue;
      const stalls = getOrCreate(this.#stalls, backend, () => []);
      // A stall that was also seen by the previous call is extended, not counted again.
      const ongoing = stalls.at(-1)?.endMs === this.#nowMs ? stalls.pop() : undefined;
      stalls.push({ endMs: nowMs, waitedMs: Math.max(waitedMs, ongoing?.waitedMs ?? 0) });
    }
    for (const [backend, stalls] of this.#stalls) {
      while (nowMs - (stalls[0]?.endMs ?? nowMs) > WINDOW_MS) stalls.shift();
      if (stalls.length === 0) this.#stalls.delete(backend);
    }
    this.#ages = ages;
    this.#nowMs = nowMs;
  }

  /** Forgets the stalls so far. */
  clear(): void {
    this.#stalls.clear();
  }

  list(): CommandWait[] {
    return Array.from(this.#stalls, ([backend, stalls]) => {
      const oldestMs = Math.round(this.#ages.get(backend) ?? 0);
      return {
        backend,
        oldestMs,
        longestMs: Math.round(Math.max(...stalls.map(({ waitedMs }) => waitedMs))),
        stallCount: stalls.length,
        isProblem: oldestMs >= PROBLEM_MS || mayRecur(stalls, this.#nowMs),
      };
    });
  }
}

/** Checks whether past stalls were long or frequent enough to still count as a problem. */
function mayRecur(stalls: readonly Stall[], nowMs: number): boolean {
  const intervals = stalls.map(({ endMs }, i) => endMs - (stalls[i - 1]?.endMs ?? endMs));
  const repeatMs = stalls.length < REPEATS_MIN ? 0 : 2 * Math.max(...intervals);
  return stalls.some(({ endMs, waitedMs }) => {
    const lingerMs = Math.max(repeatMs, waitedMs < LINGERING_MS ? 0 : waitedMs);
    return nowMs - endMs < Math.min(lingerMs, LINGER_MS_MAX);
  });
}

/** Merges the waits of all event loops by backend. They see the same stalls, so the counts are not added. */
export function mergeWaits(waits: readonly CommandWait[]): CommandWait[] {
  const merged = new Map<string, CommandWait>();
  for (const wait of waits) {
    const other = merged.get(wait.backend) ?? wait;
    merged.set(wait.backend, {
      backend: wait.backend,
      oldestMs: Math.max(wait.oldestMs, other.oldestMs),
      longestMs: Math.max(wait.longestMs, other.longestMs),
      stallCount: Math.max(wait.stallCount, other.stallCount),
      isProblem: wait.isProblem || other.isProblem,
    });
  }
  return [...merged.values()];
}
