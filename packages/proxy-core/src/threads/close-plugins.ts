// The steps of a graceful shutdown (see proxy-server.ts) that wait for clients and for the `close` hooks of plugins.
import { PORT_KINDS } from '../routing/connection-label.ts';
import { type Clock, sleep } from '@undermoon/runtime';
import type { ProxyControl } from '../control/control-plane.ts';
import type { StartedPlugins } from '../plugins/start-plugins.ts';
import type { Ports } from '../sockets/ports.ts';
import type { LoopGroup } from './loop-group.ts';

const CHECK_INTERVAL_MS = 10;
/** How long to serve other proxies beyond the deadline. One whose clients stay to the end runs its hooks only then. */
const PEER_GRACE_MS = 500;
const CLIENT_GRACE_MS = 1000;

/** The shutdown of a proxy. */
interface Drain {
  readonly clock: Clock;
  /** The monotonic time at which the remaining clients are destroyed. */
  readonly deadline: number;
  readonly isClosed: () => boolean;
}

/** Returns how long clients may take to finish sending a request. It leaves time for their last replies. */
export function getClientGraceMs({ clock, deadline }: Drain): number {
  return Math.min(CLIENT_GRACE_MS, (deadline - clock.monotonicMs()) / 4);
}

/** Waits for a condition, but not beyond the deadline or the end of the proxy. */
export async function drainUntil(drain: Drain, isDone: () => boolean): Promise<void> {
  const { clock, deadline, isClosed } = drain;
  while (!isDone() && !isClosed() && clock.monotonicMs() < deadline)
    await sleep(clock, CHECK_INTERVAL_MS);
}

/**
 * Asks the other proxies to stay for this one's `close` hooks.
 * @returns A function that ends the clients and closes the plugins, while the control port still serves the plugins of
 * other proxies. `null` if there are no such hooks, and in upstream mode.
 */
export function announceClosing(
  drain: Drain,
  running: { readonly control: ProxyControl; readonly loops: LoopGroup } | null,
  plugins: StartedPlugins | null,
): ((ports: Ports) => Promise<void>) | null {
  const peers = running?.control.closingPeers;
  // `closeMs` is the longest time that the hooks take, or 0 if there are none.
  if (running === null || peers === undefined || plugins === null || plugins.closeMs === 0)
    return null;
  const { control, loops } = running;
  peers.begin(control.table, drain.deadline - drain.clock.monotonicMs() + plugins.closeMs);
  return async (ports) => {
    for (const port of PORT_KINDS) if (port !== 'control') ports.closeListener(port);
    // The scope 'clients' spares the connections to the control port.
    loops.endClients('clients', getClientGraceMs(drain));
    await drainUntil(drain, () => loops.clientCount === 0);
    await Promise.all([loops.stopServing(), plugins.close()]);
    await peers.end();
    await drainUntil({ ...drain, deadline: drain.deadline + PEER_GRACE_MS }, () => !peers.isNeeded);
  };
}
