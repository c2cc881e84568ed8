import { setMaxListeners } from 'node:events';
import type { ClusterName, NodeAddress } from '@undermoon/cluster-meta';
import { nameSome, sleep } from '@undermoon/runtime';
import type { StoreError } from '../core/state/command.ts';
import { isMigrating } from '../core/state/model.ts';
import { listAbsentProxies } from '../core/operations/replacement-delay.ts';
import { hasIdleShard } from '../core/operations/scale-ops.ts';
import { BATCH_SIZE } from '../proxies/proxy-command.ts';
import type { Origin } from '../store/mutation.ts';
import type { JobOptions } from './job-options.ts';

/** Options for `ScaleJobs`. */
export interface ScaleJobsOptions extends JobOptions {
  /** Maximum time for all proxies to receive the metadata with the new nodes. */
  readonly scaleSyncTimeoutMs: number;
}

/** The result of a scaling job. */
export type ScaleOutcome = { readonly ok: true } | StoreError;

/** Coordinators push new metadata within milliseconds, so the first rounds follow each other quickly. */
const ROUND_INTERVAL_MS_MIN = 10;
const ROUND_INTERVAL_MS_MAX = 1000;

/**
 * Scales a cluster in one request. To scale out, it adds nodes, waits for the proxies to receive the new metadata
 * and plans the migrations; to scale in, it plans migrations off the surplus nodes. While a job runs, other node
 * changes to the same cluster are rejected.
 */
export class ScaleJobs {
  readonly #options: ScaleJobsOptions;
  readonly #busy = new Set<ClusterName>();
  readonly #stopping = new AbortController();

  constructor(options: ScaleJobsOptions) {
    this.#options = options;
    // Every waiting job listens to it.
    setMaxListeners(0, this.#stopping.signal);
  }

  /** Returns NODE_NUMBER_CHANGING if the cluster has a running job, otherwise `null`. */
  findConflict(name: ClusterName): StoreError | null {
    if (!this.#busy.has(name)) return null;
    const message = `the nodes of cluster ${name} are being changed by another request`;
    return { ok: false, code: 'NODE_NUMBER_CHANGING', message };
  }

  /**
   * Scales a cluster to `nodeNumber` nodes. Returns PROXY_NOT_SYNC if its proxies take too long; the new nodes then
   * stay in the cluster, and a retry continues from there.
   */
  async scale(name: ClusterName, nodeNumber: number, origin: Origin | null): Promise<ScaleOutcome> {
    const conflict = this.findConflict(name);
    if (conflict !== null) return conflict;
    this.#busy.add(name);
    try {
      return await this.#scale(name, nodeNumber, origin);
    } finally {
      this.#busy.delete(name);
    }
  }

  /** Interrupts all waiting jobs. Idempotent. */
  stop(): void {
    this.#stopping.abort();
  }

  async #scale(
    name: ClusterName,
    nodeNumber: number,
    origin: Origin | null,
  ): Promise<ScaleOutcome> {
    const { runner } = this.#options;
    const step = await runner.run({ kind: 'scale', name, nodeNumber }, origin);
    if (!step.outcome.ok) return step.outcome;
    const scaled = step.state.clusters.get(name);
    // A scale-in is already fully planned, and its masters without slots are about to be removed.
    if (scaled === undefined || isMigrating(scaled) || !hasIdleShard(scaled)) return { ok: true };
    const synced = await this.#waitForProxies(name);
    if (!synced.ok) return synced;
    const { outcome } = await runner.run({ kind: 'expand', name }, origin);
    return outcome.ok ? { ok: true } : outcome;
  }

  /** Waits until every proxy of the cluster, except absent ones, has reached the cluster's current epoch. */
  async #waitForProxies(name: ClusterName): Promise<ScaleOutcome> {
    const { runner, clock, scaleSyncTimeoutMs, proxyGateway } = this.#options;
    const epoch = runner.state.clusters.get(name)?.epoch ?? 0;
    const upToDate = new Set<NodeAddress>();
    const deadlineMs = clock.monotonicMs() + scaleSyncTimeoutMs;
    let intervalMs = ROUND_INTERVAL_MS_MIN;
    for (;;) {
      const cluster = runner.state.clusters.get(name);
      if (cluster === undefined) {
        return { ok: false, code: 'CLUSTER_NOT_FOUND', message: `cluster ${name} does not exist` };
      }
      const absent = listAbsentProxies(runner.state, cluster);
      const pending = cluster.proxies.filter(
        (address) => !upToDate.has(address) && !absent.has(address),
      );
      if (pending.length === 0) return { ok: true };
      // Query at most one concurrent batch per round, so that a round takes no longer than one timeout.
      const batch = pending.slice(0, BATCH_SIZE);
      const epochs = await Promise.all(batch.map((address) => proxyGateway.fetchEpoch(address)));
      for (const [index, address] of batch.entries()) {
        if ((epochs[index] ?? -1) >= epoch) upToDate.add(address);
      }
      const lagging = batch.filter((address) => !upToDate.has(address));
      if (lagging.length === 0) continue;
      if (this.#stopping.signal.aborted) {
        return { ok: false, code: 'SHUTTING_DOWN', message: 'the broker is shutting down' };
      }
      if (clock.monotonicMs() >= deadlineMs) return notInSync(lagging);
      await sleep(clock, intervalMs, this.#stopping.signal);
      intervalMs = Math.min(1.5 * intervalMs, ROUND_INTERVAL_MS_MAX);
    }
  }
}

function notInSync(lagging: readonly NodeAddress[]): StoreError {
  const message = `${nameSome(lagging)} did not receive the metadata in time; the nodes were added, so retry the request to continue`;
  return { ok: false, code: 'PROXY_NOT_SYNC', message };
}
