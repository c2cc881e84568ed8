// A script can return any error, including one that makes a proxy send the script again. So a proxy escapes such an
// error from its own server when it replies to another proxy, and that proxy restores it for the client.
import { Buffer } from 'node:buffer';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { Client } from '../request/context.ts';
import { parseRedirection } from '../routing/read-redirection.ts';
import { parseNonLocalSlot } from '../lua/script-guard.ts';

const MARKER = Buffer.from('-ESCAPED ');

/** Checks whether the client is another proxy that forwards the commands of its own clients. */
export function isPeerProxy({ session }: Client): boolean {
  return session.login.isPeer;
}

/** Checks whether the errors of a backend have to be read on their way to the client, to be followed or escaped. */
export function readsErrors(client: Client, backend: BackendConnection, mayRunLua = true): boolean {
  if (backend.options.kind.redirects) return true;
  // The error of a held script must arrive in one piece.
  return mayRunLua && (isPeerProxy(client) || client.session.heldScript !== null);
}

export function isEscaped(reply: Buffer): boolean {
  return MARKER.equals(reply.subarray(0, MARKER.length));
}

/**
 * Converts the result of a command to the form that the client expects.
 * @param isFromPeer Set if the reply came from another proxy, and so may be escaped.
 */
export function translateError(client: Client, reply: Buffer, isFromPeer: boolean): Buffer {
  // From proxy to proxy the reply stays escaped, and from a server to an ordinary client it needs no escaping.
  if (isFromPeer === isPeerProxy(client)) return reply;
  const hasMarker = isEscaped(reply);
  if (isFromPeer) return hasMarker ? reply.subarray(MARKER.length) : reply;
  // The other proxy would act on a redirect, and on the error that a script's key is on another server.
  const isAmbiguous = parseRedirection(reply) !== null || parseNonLocalSlot(reply) !== null;
  return hasMarker || isAmbiguous ? Buffer.concat([MARKER, reply]) : reply;
}
