// Notices flushes and role changes that bypassed the proxy, for the timeline. No decision of the proxy depends on them,
// and a change that could have come from the proxy or its clients is not reported.
import type { DirectChange } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { LogOptions } from '@undermoon/runtime';
import { getHealth, getMaster, type NodeAssignment, type ObservedRole } from './replication.ts';

/** The interval at which command statistics are read while nothing suggests a flush. */
const SAMPLE_INTERVAL_MS = 10_000;
/** A client's flush can wait this long before it runs, as in a transaction or during a pause. */
const FLUSH_WAIT_MS = 60_000;
const CHANGES_MAX = 4;

export interface DirectChangeOptions extends LogOptions {
  /** Returns the total number of flushes that clients have sent to this proxy. */
  readonly countFlushRequests?: () => number;
}

/** What is known since the server was first seen in its current role, on the current connection. */
interface Baseline {
  /** The cluster, shard, role and master, joined for comparison. */
  readonly assignment: string;
  /** The server's command counters as of `sampledAt` (monotonic), or `null` before the first sample. */
  calls: Record<'flushall' | 'flushdb' | 'scripts', number> | null;
  /** The keys at the last observation. Losing more than half of them suggests a flush. */
  keyCount: number;
  sampledAt: number;
}

/** Compares successive observations of a server. */
export class DirectChangeWatch {
  /** The latest changes, oldest first. */
  changes: readonly DirectChange[] | undefined;
  readonly #client: RedisControlClient;
  readonly #options: DirectChangeOptions;
  /** The cluster to which `changes` belong, or `null` while the server is free. */
  #cluster: string | null = null;
  /** `null` until the server has been seen in its assigned role. No change is reported before then. */
  #baseline: Baseline | null = null;
  /** The last result of `countFlushRequests`: how many flushes this proxy has received from clients. */
  #flushRequests = 0;
  /**
   * Set while a flush that the proxy has received may still run. `hasRun` means that the statistics have shown it.
   * Otherwise it is given up at the monotonic time `until`.
   */
  #expected: { readonly until: number; hasRun: boolean } | null = null;

  constructor(client: RedisControlClient, options: DirectChangeOptions) {
    this.#client = client;
    this.#options = options;
  }

  /** Called before the proxy resets the server, and for a new connection, which may lead to another process. */
  forget(): void {
    this.#baseline = null;
  }

  /** Called with each observation. The proxy changes a role only after it has observed a wrong one. */
  observe(desired: NodeAssignment, observed: ObservedRole, keyCount: number | null): void {
    const { clusterName, shard, role } = desired;
    if (clusterName !== this.#cluster) this.changes = undefined;
    this.#cluster = clusterName;
    const assignment = [clusterName, shard, role, getMaster(desired)?.nodeAddress].join();
    if (clusterName === null || this.#baseline?.assignment !== assignment) this.forget();
    if (clusterName === null) return;
    const health = getHealth(desired, observed);
    if (health === 'wrong-role' || health === 'wrong-master') {
      const target =
        observed.kind === 'replica' ? `${observed.masterHost} ${observed.masterPort}` : 'NO ONE';
      if (this.#baseline !== null) this.#record(`REPLICAOF ${target}`);
      this.forget();
    } else if (health === 'ok' || health === 'link-down') {
      this.#baseline ??= { assignment, calls: null, keyCount: 0, sampledAt: -Infinity };
      // A replica also counts the flushes that it replicates.
      if (role === 'master' && keyCount !== null) void this.#checkFlushes(this.#baseline, keyCount);
    }
  }

  /** Reports flushes in the server's command statistics that no client, script or migration explains. Never rejects. */
  async #checkFlushes(baseline: Baseline, keyCount: number): Promise<void> {
    const now = this.#options.clock.monotonicMs();
    const hasShrunk = keyCount < baseline.keyCount / 2;
    baseline.keyCount = keyCount;
    this.#noteRequests(now);
    const isDue = now - baseline.sampledAt >= SAMPLE_INTERVAL_MS;
    if (!isDue && !hasShrunk && this.#expected === null) return;
    baseline.sampledAt = now;
    const reply = await this.#client.request(['INFO', 'commandstats']);
    if (!reply.ok || baseline !== this.#baseline) return;
    const stats = getReplyText(reply.value) ?? '';
    const before = baseline.calls;
    const calls = {
      flushall: countCalls(stats, 'flushall'),
      flushdb: countCalls(stats, 'flushdb'),
      // Failed calls count too, because a script can flush before it fails.
      scripts: countCalls(stats, 'eval|evalsha|fcall', true),
    };
    baseline.calls = calls;
    if (before === null) return;
    // The proxy turns every FLUSHALL into FLUSHDB.
    if (calls.flushall > before.flushall) this.#record('FLUSHALL');
    this.#noteRequests(now);
    const hasFlushed = calls.flushdb > before.flushdb;
    const expected = this.#expected;
    if (expected !== null) {
      // One FLUSHALL becomes a series of FLUSHDB, so it is over only once a sample shows no further one.
      if (!hasFlushed && (expected.hasRun || now >= expected.until)) this.#expected = null;
      expected.hasRun ||= hasFlushed;
    } else if (hasFlushed && calls.scripts === before.scripts && !(await this.#isReceivingKeys())) {
      this.#record('FLUSHDB');
    }
  }

  /** Starts to expect a flush on the server if a client has sent one to the proxy since the last call. */
  #noteRequests(now: number): void {
    const count = this.#options.countFlushRequests?.() ?? 0;
    if (count !== this.#flushRequests)
      this.#expected = { until: now + FLUSH_WAIT_MS, hasRun: false };
    this.#flushRequests = count;
  }

  /** Checks whether a migration may be writing to the server. It would replay the flushes of its source. */
  async #isReceivingKeys(): Promise<boolean> {
    const reply = await this.#client.request(['CLIENT', 'LIST']);
    return !reply.ok || (getReplyText(reply.value) ?? '').includes(' name=um-copy-');
  }

  #record(command: string): void {
    const { clock, logger } = this.#options;
    // Two changes never share a time, which identifies them in the timeline.
    const time = Math.max(Math.floor(clock.now()), (this.changes?.at(-1)?.time ?? 0) + 1);
    this.changes = [...(this.changes ?? []), { command, time }].slice(-CHANGES_MAX);
    const fields = { node: this.#client.address, command };
    logger.warn(fields, 'a command was sent directly to a Redis server, bypassing the proxy');
  }
}

/** Sums the calls of some commands in INFO commandstats. `names` is a regular expression. */
function countCalls(stats: string, names: string, includesFailed = false): number {
  const lines = new RegExp(
    String.raw`^cmdstat_(?:${names}):calls=(\d+)(?:.*failed_calls=(\d+))?`,
    'gm',
  );
  let count = 0;
  for (const [, calls, failed = '0'] of stats.matchAll(lines))
    count += Number(calls) - (includesFailed ? 0 : Number(failed));
  return count;
}
