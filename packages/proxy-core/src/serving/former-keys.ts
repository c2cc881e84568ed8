import type { ClusterName } from '@undermoon/cluster-meta';
import { clearScriptCache } from '../commands/scripts/script-broadcast.ts';
import type { ProxyContext } from '../request/context.ts';

/**
 * Clears an event loop's scripts, logs and key samples when the proxy leaves a cluster, so that the users of the next
 * cluster cannot see key names and arguments of the former one.
 */
export class FormerKeys {
  /** The cluster of the last routing table: `undefined` until there has been one, and `null` between clusters. */
  #cluster: ClusterName | null | undefined;

  /** Must be called for each routing table, with the cluster that it serves. */
  onCluster(next: ClusterName | null, context: ProxyContext): void {
    const { sampler, slowLog, denialLog, loop } = context;
    const served = this.#cluster;
    this.#cluster = served === undefined ? (next ?? undefined) : next;
    // Any new table drops the recent errors that an outage causes. A change of cluster drops all recent counts.
    loop.meter.window.forget(served !== next);
    if (served === undefined || served === next) return;
    clearScriptCache(context);
    context.functions.forget();
    sampler.recent.clear(loop.nowMs);
    slowLog.clear();
    denialLog.clear();
  }
}
