// A pod can read the name of its node, but not the node's zone. So the operator tells the brokers where pods run.

import type { ControlMember } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { listMembers } from './members.ts';
import type { ObservedState } from './observed-state.ts';

/** The failure domains of a proxy. */
interface Location {
  readonly address: NodeAddress;
  readonly host: string;
  readonly zone: string | null;
}

/**
 * Lists the proxies that the broker has on another node or in another zone than their pods. A pod without a node stays
 * where it was, and so does the zone of a node that `zones` lacks.
 */
export function listMovedProxies(
  state: ObservedState,
  zones: ReadonlyMap<string, string | null>,
): Location[] {
  return listMembers(state).flatMap(({ address, proxy, pod: { node } }) => {
    if (proxy === null || node === null) return [];
    const zone = zones.has(node) ? (zones.get(node) ?? null) : proxy.zone;
    return proxy.host === node && proxy.zone === zone ? [] : { address, host: node, zone };
  });
}

/** Lists the brokers and coordinators that are ready. The others are left out, since every rollout has some. */
export function listControlMembers({ pods }: ObservedState): ControlMember[] {
  return pods
    .toSorted((a, b) => a.name.localeCompare(b.name))
    .flatMap(({ component: kind, name, node, isReady, deletionDeadline }) => {
      if (kind !== 'broker' && kind !== 'coordinator') return [];
      const isUp = isReady && deletionDeadline === null;
      return isUp && node !== null ? { kind, name, host: node, isUp } : [];
    });
}
