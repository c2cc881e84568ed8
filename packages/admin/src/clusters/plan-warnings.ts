import type { ClusterPlan } from '@undermoon/broker-api/client';

import { runAbortable, type AdminOptions } from '../context.ts';
import { warnOfLastSpare } from '../proxies/list-proxies.ts';

/** Returns the warnings for a preview: it migrates slots from or to a proxy that is down, or takes the last spare. */
export function warnOfPlan(
  options: AdminOptions & { readonly plan: ClusterPlan },
): Promise<string[]> {
  return runAbortable(options, ['plan'], async ({ broker, signal }) => {
    const { tasks, shape, addedProxies } = options.plan;
    const { failedProxies, failures } = await broker.topology();
    const ends = tasks.flatMap(({ slots: { tag } }) =>
      tag.kind === 'none' ? [] : [tag.meta.srcProxyAddress, tag.meta.dstProxyAddress],
    );
    const down = [...new Set(ends)]
      .filter((proxy) => failedProxies.has(proxy) || failures.has(proxy))
      .map(
        (proxy) =>
          `Proxy ${proxy} or one of its servers is down. Slots cannot migrate from or to a master that is down, so the change may wait until it is back or failed over.`,
      );
    // A spare cannot replace a master that has no replica.
    if (shape?.replicas === 0) return down;
    return [...down, ...(await warnOfLastSpare({ broker, signal, proxies: addedProxies }))];
  });
}
