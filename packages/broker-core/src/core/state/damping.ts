// Flap damping. A proxy that has lost masters in a failure gets them back only after it has been stable for five
// replacement delays. By default that is five minutes, like Kafka's preferred leader election. Each relapse doubles the wait.
//
//   -- loses masters --> in an outage -- up and in sync --> waiting --> remembered --> forgotten
//                             ^------------- fails again -------'-----------'
//
// Damping holds back only the moves that nobody needs or has requested. A damped proxy still takes over in a failure.

import type { StoredProxy } from '@undermoon/broker-api';
import { getReplicaState, type NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';
import { isUnusable } from './client-outage.ts';
import type { ApplyContext, StoreStep } from './command.ts';
import { bumpGlobal } from './epoch.ts';
import { isDown } from './failure-reports.ts';
import { withKey, type StoreState } from './model.ts';
import { findMember } from './shard.ts';

const REPLACEMENT_DELAYS_MIN = 5;
const REPLACEMENT_DELAYS_MAX = 80;

// Every command reviews them, and most leave the proxies unchanged.
const rememberedProxies = new WeakMap<StoreState['proxies'], readonly NodeAddress[]>();

/** Checks whether a proxy has failed too recently to get its masters back. */
export function isDamped(state: StoreState, address: NodeAddress, context: ApplyContext): boolean {
  const damping = forgetIfOld(state.proxies.get(address)?.damping, context);
  return damping !== undefined && context.nowSeconds < (damping.until ?? Infinity);
}

/** Records the outages that have begun or ended, given the state before a command and its result. */
export function reviewDamping(
  { globalEpoch }: StoreState,
  { state, events }: StoreStep,
  context: ApplyContext,
): StoreState {
  const remembered = getOrCreate(rememberedProxies, state.proxies, () =>
    [...state.proxies.values()].flatMap((proxy) => (proxy.damping ? proxy.proxyAddress : [])),
  );
  const demoted = events.flatMap((event) =>
    event.kind === 'replica-promoted' ? event.address : [],
  );
  let { proxies } = state;
  for (const address of new Set([...remembered, ...demoted])) {
    const proxy = proxies.get(address);
    if (proxy === undefined) continue;
    const { damping: before, ...fields } = proxy;
    const damping = advance(state, proxy, context);
    if (damping !== before)
      proxies = withKey(proxies, address, { ...fields, ...(damping && { damping }) });
  }
  if (proxies === state.proxies) return state;
  // Monitors fetch the proxies again only for a new epoch.
  return { ...(state.globalEpoch === globalEpoch ? bumpGlobal(state) : state), proxies };
}

function advance(
  state: StoreState,
  proxy: StoredProxy,
  context: ApplyContext,
): StoredProxy['damping'] {
  const delaySeconds = context.replacementDelayMs / 1000;
  if (delaySeconds === 0) return undefined;
  const damping = forgetIfOld(proxy.damping, context);
  const isFailing = isUnusable(proxy) || isDown(state, proxy.proxyAddress, context);
  if (damping === undefined || damping.until !== undefined) {
    // A drained proxy is expected to stop.
    return isFailing && !proxy.isDrained ? { outages: (damping?.outages ?? 0) + 1 } : damping;
  }
  // A proxy is not reported for a Redis server that stays down as a replica, but its outage goes on.
  if (isFailing || hasOutOfSyncReplica(state, proxy.proxyAddress)) return damping;
  const delays = Math.min(
    REPLACEMENT_DELAYS_MIN * 2 ** (damping.outages - 1),
    REPLACEMENT_DELAYS_MAX,
  );
  return { ...damping, until: Math.floor(context.nowSeconds + delays * delaySeconds) };
}

/** Outages count until the longest wait has passed once more. A time that far in the future came from another clock. */
function forgetIfOld(
  damping: StoredProxy['damping'],
  context: ApplyContext,
): StoredProxy['damping'] {
  const { nowSeconds, replacementDelayMs } = context;
  const distanceMs = 1000 * Math.abs(nowSeconds - (damping?.until ?? nowSeconds));
  return distanceMs > (REPLACEMENT_DELAYS_MAX + 1) * replacementDelayMs ? undefined : damping;
}

function hasOutOfSyncReplica(state: StoreState, address: NodeAddress): boolean {
  return (findMember(state, address)?.shards ?? []).some(({ replicas, sync }) =>
    replicas.some(
      (each) => each.proxy === address && getReplicaState(sync, each.address) === 'out-of-sync',
    ),
  );
}
