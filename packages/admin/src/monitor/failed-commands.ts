import type { ProblemEvent } from '@undermoon/broker-api/client';
import { getOrCreate } from '@undermoon/runtime';

import type { ProxyStatus } from '../status/snapshot.ts';

/** A burst has ended once no command has failed for this long. */
const END_MS = 5000;
/** The maximum number of unsaved events, which accumulate while the broker's storage is down. */
const BURSTS_MAX = 50;

interface Burst {
  /** Unix milliseconds. */
  readonly startedAt: number;
  /** The first and the last failure by the monotonic clock, so that a step of the wall clock changes no duration. */
  readonly firstAt: number;
  lastAt: number;
  count: number;
  /** The installation had a problem meanwhile. Other bursts, as from one client that overfills a transaction, get no event. */
  hasProblem: boolean;
}

/** Counts the commands that proxies fail for lack of service or memory, in bursts per cluster. */
export class FailedCommands {
  /** One event for each burst that has ended. The caller removes those that it has saved. */
  readonly events: Set<ProblemEvent> = new Set();
  readonly #bursts = new Map<string, Burst>();
  #totals = new Map<string, { readonly bootId: string; readonly total: number }>();

  /** `hasProblem` says whether the installation has a problem that started or was critical during a burst. */
  update(
    proxies: readonly ProxyStatus[],
    { time, monotonicMs }: { readonly time: number; readonly monotonicMs: number },
    hasProblem: (since: number) => boolean,
  ): void {
    const previous = this.#totals;
    this.#totals = new Map();
    for (const { address, cluster, report } of proxies) {
      const before = previous.get(address);
      const total = (report?.errors.unavailable ?? 0) + (report?.errors.oom ?? 0);
      const now = report === undefined ? before : { bootId: report.bootId, total };
      if (now !== undefined) this.#totals.set(address, now);
      if (cluster === null || before === undefined || before.bootId !== report?.bootId) continue;
      if (total <= before.total) continue;
      const create = (): Burst => ({
        startedAt: time,
        firstAt: monotonicMs,
        lastAt: monotonicMs,
        count: 0,
        hasProblem: false,
      });
      const burst = getOrCreate(this.#bursts, cluster, create);
      burst.count += total - before.total;
      burst.lastAt = monotonicMs;
    }
    for (const [cluster, burst] of this.#bursts) {
      const { startedAt, firstAt, lastAt, count } = burst;
      burst.hasProblem ||= hasProblem(startedAt - END_MS);
      if (monotonicMs - lastAt < END_MS) continue;
      this.#bursts.delete(cluster);
      if (!burst.hasProblem || this.events.size >= BURSTS_MAX) continue;
      this.events.add({
        kind: 'commands-failed',
        severity: 'warning',
        cluster,
        message: `${count} command${count === 1 ? '' : 's'} failed in cluster ${cluster}, because a shard was unavailable or out of memory.`,
        problem: {
          code: 'COMMANDS_FAILED',
          subject: cluster,
          startedAt,
          durationMs: Math.round(lastAt - firstAt),
          count,
        },
      });
    }
  }
}
