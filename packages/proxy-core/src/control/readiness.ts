import type { ControlState } from './control-state.ts';

/**
 * Whether all local servers are replicas, or some local slots stay here. It tells an operator when the next proxy may
 * be restarted.
 */
export function isReady(state: ControlState): boolean {
  const roles = state.replication.statuses().map(({ wanted }) => wanted.role);
  if (roles.length > 0 && !roles.includes('master')) return true;
  const slots = state.table.meta?.local.flatMap((node) => node.slots) ?? [];
  return slots.some(({ tag }) => tag.kind !== 'migrating');
}

/** Whether that is so, and each of the servers beside this proxy is a master, or gets everything from one. */
export function isWhole(state: ControlState): boolean {
  const facts = state.replication.statuses();
  const isCurrent = facts.every(
    ({ observedRole, link }) => observedRole === 'master' || link === 'connected',
  );
  return isCurrent && isReady(state);
}
