import { nameSome } from '@undermoon/runtime';

import { waitForProxies } from '../clusters/wait-for-proxies.ts';
import { runOperation, type AdminOptions } from '../context.ts';
import type { ProxyStatus } from '../status/snapshot.ts';
import type { ActionResult } from './action.ts';

/**
 * Waits for the selected proxies to apply a stored change, and makes the result partial if one does not.
 * @param needsAll Also counts the proxies that are down. By default, they count only if all of them are.
 * @param epochBefore The broker's epoch before the change. Pass it for free proxies, which are not sent every later epoch.
 */
export async function confirmResult(
  admin: AdminOptions,
  result: ActionResult,
  isSelected: (proxy: ProxyStatus) => boolean,
  { needsAll = false, epochBefore = Infinity }: { needsAll?: boolean; epochBefore?: number } = {},
): Promise<ActionResult> {
  const { proxies, pending } = await runOperation(admin, [], (context) =>
    waitForProxies(context, (proxy) => {
      const isExcused = !needsAll && (proxy.isFailed || proxy.isReported);
      const desiredEpoch = Math.min(proxy.desiredEpoch, epochBefore + 1);
      return isSelected(proxy) && !isExcused && { ...proxy, desiredEpoch, settingProblems: [] };
    }),
  );
  const countsAll = needsAll || pending.length === proxies.length;
  const late = pending.flatMap(({ address, epoch }) =>
    countsAll || epoch !== null ? address : [],
  );
  return markPending(result, late);
}

/** Makes a result partial if there are proxies that lack its change. */
export function markPending(result: ActionResult, proxies: readonly string[]): ActionResult {
  if (proxies.length === 0) return result;
  const warning = `The change is stored, but not in effect yet at ${nameSome(proxies)}. It takes effect once a coordinator reaches each proxy. Check with "undermoon status" that they and undermoon-coordinator are running.`;
  return { ...result, warnings: [...(result.warnings ?? []), warning], isPartial: true };
}
