// A master that an operator's failover has chosen is pinned: automatic balancing leaves it where it is. Its proxy stores
// the pin, which ends when the master moves for any other reason, such as a requested balance, a drain or a failure.

import type { StoredProxy } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';
import type { StoreStep } from './command.ts';
import { bumpGlobal } from './epoch.ts';
import { withKey, type StoreState } from './model.ts';
import { findDisplacedServer, findMember, listMasterShards, type Shard } from './shard.ts';

// Every command reviews them, and most leave the proxies unchanged.
const pinningProxies = new WeakMap<StoreState['proxies'], readonly NodeAddress[]>();

export function isPinned(state: StoreState, { id, masterProxy }: Shard): boolean {
  return state.proxies.get(masterProxy)?.pinnedMasters?.includes(id) === true;
}

/** Pins or releases the current masters of these shards, given the state before a command and its result. */
export function setPinned(
  { globalEpoch }: StoreState,
  step: StoreStep,
  shards: readonly Shard[],
  isWanted: boolean,
): StoreStep {
  const changed = shards.filter((shard) => isPinned(step.state, shard) !== isWanted);
  if (changed.length === 0) return step;
  const next = changed.reduce(
    (current, { id, masterProxy }) =>
      changePins(current, masterProxy, (ids) =>
        isWanted ? [...ids, id] : ids.filter((each) => each !== id),
      ),
    step.state,
  );
  // Monitors fetch the proxies again only for a new epoch.
  return { ...step, state: next.globalEpoch === globalEpoch ? bumpGlobal(next) : next };
}

/** Drops the pins of masters that have moved, or that have become the preferred ones, which always takes a new epoch. */
export function reviewPins(state: StoreState): StoreState {
  const addresses = getOrCreate(pinningProxies, state.proxies, () =>
    [...state.proxies.values()].flatMap((proxy) => (proxy.pinnedMasters ? proxy.proxyAddress : [])),
  );
  return addresses.reduce((current, address) => {
    const member = findMember(current, address);
    const displaced = (member ? listMasterShards(member) : []).filter(findDisplacedServer);
    return changePins(current, address, (ids) =>
      ids.filter((id) => displaced.some((shard) => shard.id === id)),
    );
  }, state);
}

function changePins(
  state: StoreState,
  address: NodeAddress,
  change: (ids: readonly number[]) => number[],
): StoreState {
  const proxy = state.proxies.get(address);
  if (proxy === undefined) return state;
  const { pinnedMasters: before = [], ...fields } = proxy;
  const after = change(before);
  if (after.length === before.length) return state;
  const changed: StoredProxy = { ...fields, ...(after.length > 0 && { pinnedMasters: after }) };
  return { ...state, proxies: withKey(state.proxies, address, changed) };
}
