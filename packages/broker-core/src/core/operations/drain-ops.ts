import type { NodeAddress } from '@undermoon/cluster-meta';
import { canHostMasters, isInSync, promotionsAwayFrom } from '../placement/promotion.ts';
import {
  done,
  rejected,
  type StoreCommand,
  type StoreEvent,
  type StoreStep,
} from '../state/command.ts';
import { bumpGlobal } from '../state/epoch.ts';
import {
  findMember,
  positionAwayFrom,
  withChunk,
  withKey,
  type StoreState,
} from '../state/model.ts';
import { hostsMaster, storeRoleChange, getPartner } from './failover-ops.ts';

/**
 * Drains a proxy so that it can be stopped: moves its masters to its partner and excludes it from new chunks.
 * Changes nothing unless the partner's replicas are in sync.
 */
export function drain(
  state: StoreState,
  { address, statuses }: Extract<StoreCommand, { kind: 'drain' }>,
): StoreStep {
  if (!state.proxies.has(address)) return unknownProxy(state, address);
  const member = findMember(state, address);
  if (member === null || !hostsMaster(member)) return setDrained(state, address, true);
  const { cluster, chunk, chunkIndex, half } = member;
  const partner = getPartner(member);
  if (!canHostMasters(state, partner)) {
    const message = `partner proxy ${partner} is drained or down`;
    return rejected(state, 'NO_AVAILABLE_RESOURCE', message);
  }
  const behind = promotionsAwayFrom(chunk, half).find(
    (promotion) => !isInSync(promotion, statuses),
  );
  if (behind !== undefined) {
    const message = `the replica ${behind.nodeAddress} is not in sync with ${behind.masterAddress}`;
    return rejected(state, 'PROXY_NOT_SYNC', message);
  }
  const changed = { ...chunk, rolePosition: positionAwayFrom(half) };
  const moved = storeRoleChange(state, cluster, withChunk(cluster, chunkIndex, changed));
  return setDrained(moved, address, true, [
    { kind: 'roles-flipped', name: cluster.name, from: address },
  ]);
}

/** Returns the proxies whose status must be fetched before `address` is drained. */
export function listProxiesToCheckForDrain(
  state: StoreState,
  address: NodeAddress,
): readonly NodeAddress[] {
  const member = findMember(state, address);
  return member !== null && hostsMaster(member) ? member.chunk.proxyAddresses : [];
}

/** Allows a proxy to host masters again. It gets them back when its cluster is balanced. */
export function undrain(state: StoreState, address: NodeAddress): StoreStep {
  return state.proxies.has(address)
    ? setDrained(state, address, false)
    : unknownProxy(state, address);
}

export function drainedProxies(state: StoreState): NodeAddress[] {
  return [...state.proxies.values()]
    .filter(({ isDrained }) => isDrained)
    .map(({ proxyAddress }) => proxyAddress)
    .toSorted();
}

function setDrained(
  state: StoreState,
  address: NodeAddress,
  isDrained: boolean,
  events: readonly StoreEvent[] = [],
): StoreStep {
  const proxy = state.proxies.get(address);
  if (proxy === undefined || proxy.isDrained === isDrained) return done(state, events);
  const proxies = withKey(state.proxies, address, { ...proxy, isDrained });
  const kind = isDrained ? 'proxy-drained' : 'proxy-undrained';
  return done(bumpGlobal({ ...state, proxies }), [...events, { kind, address }]);
}

function unknownProxy(state: StoreState, address: NodeAddress): StoreStep {
  return rejected(state, 'PROXY_NOT_FOUND', `proxy ${address} is not registered`);
}
