// A pod can read the name of its node, but not the node's zone. So the operator tells the brokers where pods run.

import type { ControlMember } from '@undermoon/broker-api';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { getObjectNames } from '../names.ts';
import { listMembers } from './members.ts';
import type { ObservedState } from './observed-state.ts';

/** The host of a pod that is not scheduled, or does not exist. */
const NO_NODE = 'no node';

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

/** Lists the brokers and coordinators that are ready, and as many that are down as the spec has more. */
export function listControlMembers({ resource, pods }: ObservedState): ControlMember[] {
  const names = getObjectNames(resource);
  return (['broker', 'coordinator'] as const).flatMap((kind) => {
    const desired = resource.spec[`${kind}s`];
    const existing = pods
      .filter(({ component }) => component === kind)
      .toSorted((a, b) => a.name.localeCompare(b.name))
      .map(({ name, node, isReady, deletionDeadline }) => {
        return { kind, name, host: node ?? NO_NODE, isUp: isReady && deletionDeadline === null };
      });
    const absent = Array.from({ length: desired }, (_, index) => `${names[kind]}-${index}`)
      .filter((name) => !existing.some((each) => each.name === name))
      .map((name) => ({ kind, name, host: NO_NODE, isUp: false }));
    const up = existing.filter(({ isUp }) => isUp);
    const down = [...existing.filter(({ isUp }) => !isUp), ...absent];
    return [...up, ...down.slice(0, Math.max(0, desired - up.length))];
  });
}
