// One event loop's part of `client-mover.ts`: sends the RESP3 push `MOVING`, which asks a client to reconnect
// elsewhere.
import { getAddressHost, getAddressPort, type NodeAddress } from '@undermoon/cluster-meta';
import { encodeMovingPush } from '../protocol/maintenance-pushes.ts';
import { getPortAddress } from '../routing/port-addresses.ts';
import type { Client } from '../request/context.ts';
import type { MoveRequest } from '../event-loop/loop-request.ts';

/** For this long, redis-py opens its new connections to the named host too. That should outlast a restart. */
const MOVING_SECONDS = 120;
/** A client that gets no address reconnects after half of this time, which must come before a shutdown closes it. */
const RECONNECT_SECONDS = 1;

/**
 * Sends `MOVING` to the standalone clients that can follow it, at most once per connection.
 * @returns The number of open connections that have been sent it, now or earlier.
 */
export function moveClients(clients: Iterable<Client>, request: MoveRequest): number {
  let count = 0;
  for (const client of clients) {
    const push = canMove(client) ? findPush(client, request) : null;
    if (push !== null) {
      client.session.maintenance.moving = 'sent';
      client.push(push);
    }
    if (client.session.maintenance.moving === 'sent') count++;
  }
  return count;
}

/** Counts the connections that have been sent `MOVING` or can be. */
export function countMovableClients(clients: Iterable<Client>): number {
  return [...clients].filter(
    (client) => canMove(client) || client.session.maintenance.moving === 'sent',
  ).length;
}

/** A client that moves repeats its handshake, but would lose any other state of its connection. */
function canMove({ session, tracking }: Client): boolean {
  const { moving } = session.maintenance;
  const { port, protocol, subscriptions, transaction, isMonitor } = session;
  if (port !== 'standalone' || protocol === 2) return false;
  // The targets are standalone ports, which do not suit the clients of these two.
  if (session.isReader || session.listener === 'single-node') return false;
  // The client must have opted in, to get a new address or only to reconnect, and not have been sent the push yet.
  if (moving !== 'address' && moving !== 'reconnect') return false;
  if (session.details.quirks.followsMoving !== true) return false;
  const hasState = subscriptions !== null || transaction !== null || tracking !== null || isMonitor;
  // `isStateful`: it has used WATCH or switched databases since its handshake, and may do so again at any moment.
  return !hasState && !session.maintenance.isStateful;
}

/** Returns the `MOVING` push for a client, or `null` if it has nowhere to go yet. */
function findPush(client: Client, { id, targets, isClosing }: MoveRequest): Buffer | null {
  // Until this proxy stops listening, a client that reconnects to its configured address may only come back.
  if (client.session.maintenance.moving === 'reconnect') {
    return isClosing ? encodeMovingPush(id, RECONNECT_SECONDS, null) : null;
  }
  const usable = targets.filter((target) => canReach(client, target));
  // Spread the clients, but send all connections of a pool to the same proxy.
  const host = client.peer.slice(0, client.peer.lastIndexOf(':'));
  const target = usable[Buffer.from(host).reduce((sum, byte) => sum + byte, 0) % usable.length];
  return target === undefined ? null : encodeMovingPush(id, MOVING_SECONDS, target);
}

function canReach({ session, context }: Client, target: NodeAddress): boolean {
  // redis-py splits the address at its first colon.
  if (getAddressHost(target).includes(':')) return false;
  // Another cluster may be listening on the port that such a client keeps.
  const own =
    context.options.announceStandaloneAddress ?? getPortAddress(context.addresses, 'standalone');
  return (
    getAddressPort(target) === getAddressPort(own) || session.details.quirks.keepsPort !== true
  );
}
