import type { StoredCluster } from '@undermoon/broker-api';
import type { ClusterName } from '@undermoon/cluster-meta';
import { apply } from '../core/operations/apply.ts';
import { listStrandedTasks } from '../core/operations/migration-control.ts';
import { listProxiesToCheckForReconcile } from '../core/operations/reconcile.ts';
import { isMigrating } from '../core/state/model.ts';
import { findBackendStatus, type ProxyStatus } from '../core/state/proxy-status.ts';
import { listShards } from '../core/state/shard.ts';
import { collectStatuses } from '../proxies/fetch-status.ts';
import { mapInBatches } from '../proxies/proxy-command.ts';
import type { LoopOptions } from './job-options.ts';

interface ReconcileOptions extends LoopOptions {
  readonly switchingClusters: ReadonlySet<ClusterName>;
}

/** The interval right after a change. It is short, because coordinators push new metadata within milliseconds. */
const INTERVAL_MS_MIN = 50;
const INTERVAL_MS_MAX = 1000;
/** The longest interval while migrated keys are being deleted. Only a round notices the end of that. */
const CLEANUP_INTERVAL_MS_MAX = 200;
/**
 * How long a change waits for a cleanup that deletes no key. Proxies start deleting within seconds, and do not pause.
 * Those of the remaining shards keep trying afterwards.
 */
const STALL_MS_MAX = 15_000;

/** Polls the proxies of the clusters that are changing or degraded, and submits what they report as `reconcile`. */
export class ReconcileLoop {
  readonly #options: ReconcileOptions;
  /** The key counts that show the progress of each cluster's cleanup, and since when they have not changed. */
  readonly #cleanups = new Map<ClusterName, { counts: string; since: number }>();
  #intervalMs = INTERVAL_MS_MIN;
  #cancel: (() => void) | null = null;
  #state: 'idle' | 'running' | 'stopped' = 'idle';

  constructor(options: ReconcileOptions) {
    this.#options = options;
  }

  /** Starts a round soon. Call it at startup and after every change. */
  wake(): void {
    const { clusters } = this.#options.runner.state;
    if (![...clusters.values()].some(({ layout }) => layout === 'shards')) return;
    const isDue = this.#cancel !== null && this.#intervalMs === INTERVAL_MS_MIN;
    this.#intervalMs = INTERVAL_MS_MIN;
    if (this.#state === 'idle' && !isDue) this.#schedule();
  }

  stop(): void {
    this.#state = 'stopped';
    this.#cancel?.();
  }

  #schedule(): void {
    this.#cancel?.();
    this.#cancel = this.#options.clock.after(this.#intervalMs, () => void this.#runRound());
  }

  async #runRound(): Promise<void> {
    const { runner, logger, clock, isActive } = this.#options;
    this.#cancel = null;
    this.#state = 'running';
    this.#intervalMs = Math.min(1.5 * this.#intervalMs, INTERVAL_MS_MAX);
    const { state } = runner;
    for (const name of this.#cleanups.keys())
      if (!state.clusters.get(name)?.plannedShards) this.#cleanups.delete(name);
    const clusters = [...state.clusters.values()].filter(
      (cluster) => listProxiesToCheckForReconcile(state, cluster).length > 0,
    );
    await mapInBatches(isActive() ? clusters : [], (cluster) =>
      // The runner logs a failed save, and the next round tries again.
      this.#reconcile(cluster).catch((error: unknown) =>
        logger.debug({ cluster: cluster.name, error }, 'failed to reconcile'),
      ),
    );
    if (this.#state !== 'running') return;
    this.#state = 'idle';
    const now = clock.monotonicMs();
    if (this.#cleanups.values().some(({ since }) => now - since <= STALL_MS_MAX))
      this.#intervalMs = Math.min(this.#intervalMs, CLEANUP_INTERVAL_MS_MAX);
    if (clusters.length > 0 || runner.state !== state) this.#schedule();
  }

  async #reconcile(cluster: StoredCluster): Promise<void> {
    const { runner, proxyGateway, context } = this.#options;
    const proxies = listProxiesToCheckForReconcile(runner.state, cluster);
    // Fetch the epochs first, so that each status reflects at least that metadata.
    const entries = await mapInBatches(
      cluster.plannedShards || cluster.config.recreateLostShards ? proxies : [],
      async (proxy) => [proxy, await proxyGateway.fetchEpoch(proxy)] as const,
    );
    const statuses = await collectStatuses(proxies, proxyGateway.fetchStatus);
    // Ask last, so that a source's confirmation is stored at once.
    const stranded = listStrandedTasks(runner.state, cluster, context());
    const results = await mapInBatches(stranded, proxyGateway.requestCancel);
    const command = {
      kind: 'reconcile',
      name: cluster.name,
      epochs: Object.fromEntries(entries),
      statuses,
      isCleanupStalled: this.#isCleanupStalled(cluster, statuses),
      isSwitching: this.#options.switchingClusters.has(cluster.name),
      agreed: stranded.filter((_, index) => results[index] === 'cancelled'),
    } as const;
    const { state } = runner;
    if (
      apply(state, command, { ...context(), servers: undefined, legacyProxies: [] }).state === state
    )
      return;
    if (this.#state === 'running') await runner.run(command);
  }

  #isCleanupStalled(cluster: StoredCluster, statuses: readonly ProxyStatus[]): boolean {
    const planned = new Set((cluster.plannedShards ?? cluster.shards).map(({ id }) => id));
    const counts = listShards(cluster)
      .flatMap(({ id, hasSlots, masterProxy, master }) => {
        const status = findBackendStatus(statuses, masterProxy, master);
        if (hasSlots || planned.has(id)) return status?.cleanedKeyCount ?? [];
        return status?.keyCount || [];
      })
      .join();
    const now = this.#options.clock.monotonicMs();
    const last = this.#cleanups.get(cluster.name);
    if (counts === '' || isMigrating(cluster)) this.#cleanups.delete(cluster.name);
    else if (counts === last?.counts) return now - last.since > STALL_MS_MAX;
    else this.#cleanups.set(cluster.name, { counts, since: now });
    return false;
  }
}
