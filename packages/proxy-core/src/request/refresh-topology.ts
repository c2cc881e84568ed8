// In upstream mode, lets the data path report signs of a failover or a slot migration to the control loop.

import type { BackendConnection } from '../backend/backend-connection.ts';
import { sendOnce } from '../backend/reply-text.ts';
import type { ProxyContext } from './context.ts';

/**
 * The command with which an event loop makes the control loop check the upstream's topology, through
 * `AdminCommands.execute`. Clients cannot send it, because it is not in the command table.
 */
export const REFRESH_TOPOLOGY = 'REFRESH-TOPOLOGY';

const READONLY = '-READONLY ';

/** The `loop.nowMs` of the last request of each event loop or connection. That clock advances once per tick. */
const requestedAtMs = new WeakMap<object, number>();

/** Has the topology of the upstream checked, at most once per tick. Does nothing without an upstream. */
export function refreshTopology({ options, loop, admin }: ProxyContext): void {
  if (options.upstream === null || requestedAtMs.get(loop) === loop.nowMs) return;
  requestedAtMs.set(loop, loop.nowMs);
  admin.execute([REFRESH_TOPOLOGY], () => undefined);
}

/** Has the topology checked because a connection to the master at `address` leads to a replica. */
export function reportDemotion({ admin }: ProxyContext, address: string): void {
  admin.execute([REFRESH_TOPOLOGY, address], () => undefined);
}

/**
 * Reports a demotion if the error at `start` is READONLY. A script can forge that, so the server is asked for its role.
 */
export function checkForDemotion(
  context: ProxyContext,
  source: BackendConnection,
  bytes: Buffer,
  start: number,
): void {
  const { isExternal, address } = source.options;
  // Only upstream servers are checked, and each connection at most once per tick.
  if (isExternal !== true || requestedAtMs.get(source) === context.loop.nowMs) return;
  if (bytes.toString('latin1', start, start + READONLY.length) !== READONLY) return;
  requestedAtMs.set(source, context.loop.nowMs);
  sendOnce(source, ['HELLO'], (reply) => {
    if (reply?.includes('\r\nreplica\r\n') === true) reportDemotion(context, address);
  });
}
