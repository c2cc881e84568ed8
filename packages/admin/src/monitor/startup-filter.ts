// A new cluster is not ready until its servers have their roles. That takes seconds on a busy machine, and is no incident.
import type { TimelineEvent } from '@undermoon/broker-api/client';

import { getProblemKind } from '../status/problem-codes.ts';
import type { Problem } from '../status/problem.ts';
import type { ProxyStatus } from '../status/snapshot.ts';
import type { MonitorView } from '../status/view.ts';

const STARTUP_MS_MAX = 30_000;

/** Leaves out the problems that every new cluster passes through, until it has been without them or really fails. */
export class StartupFilter {
  /** The IDs of the recent `cluster-created` events whose cluster is past its startup. */
  #started = new Set<number>();

  /** @param creations The `cluster-created` events of the timeline. */
  select(
    { time, problems, snapshot }: MonitorView,
    creations: readonly TimelineEvent[],
  ): Problem[] {
    const proxies = snapshot?.proxies ?? [];
    const created = creations.filter((event) => Math.abs(time - event.time) < STARTUP_MS_MAX);
    const before = this.#started;
    const hidden = new Set<Problem>();
    this.#started = new Set();
    for (const { id, cluster } of created) {
      // The view may be older than the event.
      if (!proxies.some((proxy) => proxy.cluster === cluster)) continue;
      const own = problems.filter((problem) => problem.cluster === cluster);
      const expected = own.filter((problem) => occursInStartup(problem, proxies));
      const hasFailed = own.some(
        (each) => each.severity === 'critical' && !expected.includes(each),
      );
      if (before.has(id) || expected.length === 0 || hasFailed) this.#started.add(id);
      else for (const problem of expected) hidden.add(problem);
    }
    return problems.filter((problem) => !hidden.has(problem));
  }
}

function occursInStartup(
  { code, subject, failures = [] }: Problem,
  proxies: readonly ProxyStatus[],
): boolean {
  if (code === 'SHARD_UNAVAILABLE') return failures.every(({ isPortDown }) => !isPortDown);
  if (code === 'MASTER_UNREACHABLE' || code === 'REPLICA_UNREACHABLE') {
    // Its proxy has not checked it yet.
    const servers = proxies.flatMap(({ report }) => report?.servers ?? []);
    return servers.some(({ address, downForMs }) => address === subject && downForMs === 0);
  }
  return code === 'PROXY_NOT_SERVING' || getProblemKind(code).occursInRoleChange === true;
}
