import type { ClusterName } from '@undermoon/cluster-meta';
import { clearScriptCache } from '../commands/scripts/script-broadcast.ts';
import type { ProxyContext } from '../request/context.ts';

/** Keeps the key names and arguments that an event loop has recorded in one cluster from the users of the next. */
export class FormerKeys {
  /** The cluster that was served last, or `undefined` before the first. */
  #cluster: ClusterName | null | undefined;

  /** Must be called for each routing table, with the cluster that it serves. */
  onCluster(next: ClusterName | null, context: ProxyContext): void {
    const { sampler, slowLog, denialLog, loop } = context;
    const served = this.#cluster;
    this.#cluster = served === undefined ? (next ?? undefined) : next;
    loop.meter.window.forget(served !== next);
    if (served === undefined || served === next) return;
    clearScriptCache(context);
    context.functions.forget();
    sampler.recent.clear(loop.nowMs);
    slowLog.clear();
    denialLog.clear();
  }
}
