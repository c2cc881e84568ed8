import type { ProxyContext } from './context.ts';

/**
 * The command with which an event loop makes the control loop check the upstream's topology, through
 * `AdminCommands.execute`. Clients cannot send it, because it is not in the command table.
 */
export const REFRESH_TOPOLOGY = 'REFRESH-TOPOLOGY';

/** The tick of each event loop's last request. */
const requestedAtMs = new WeakMap<object, number>();

/** Has the topology of the upstream checked, at most once per tick. Does nothing without an upstream. */
export function refreshTopology({ options, loop, admin }: ProxyContext): void {
  if (options.upstream === null || requestedAtMs.get(loop) === loop.nowMs) return;
  requestedAtMs.set(loop, loop.nowMs);
  admin.execute([REFRESH_TOPOLOGY], () => undefined);
}
