// The last step of forwarding, once the connection is chosen. Replies go straight to the client, unless their errors
// must be inspected first: to follow a redirect, or to escape a script's error for another proxy.

import type { BackendConnection } from '../backend/backend-connection.ts';
import { lossReply } from '../backend/loss-reply.ts';
import { encodeUmforward } from '../protocol/umforward.ts';
import { readsErrors } from './escaped-errors.ts';
import type { Client } from '../request/context.ts';

/**
 * Sends `count` commands on the given connection. Returns `false` if the server is known to be unreachable. Pass
 * `mayRunLua` as `false` only if none of the commands is a script.
 */
export function forwardOver(
  client: Client,
  backend: BackendConnection,
  bytes: Buffer,
  start: number,
  end: number,
  count: number,
  mayRunLua = true,
): boolean {
  if (!readsErrors(client, backend, mayRunLua))
    return client.forward(backend, count, bytes, start, end, mayRunLua);
  const replies = client.context.redirects.getSink(client, backend);
  // `false`: the replies are not merged with those of the sink's previous request.
  if (!backend.request(replies, count, false, bytes, start, end, mayRunLua)) return false;
  client.expectReplies(backend, count);
  return true;
}

/**
 * Forwards a command to the next proxy with a decremented hop limit. A redirect from there is returned to the sender.
 */
export function forwardWithHops(
  client: Client,
  peer: BackendConnection,
  command: Buffer,
  hopsMax: number,
): void {
  const bytes = encodeUmforward(command, hopsMax - 1);
  const replies = client.context.redirects.getSink(client, peer).createVerbatimSink();
  if (peer.send(replies, bytes)) client.expectReplies(peer, 1);
  else client.reply(lossReply(peer, 'unreachable'));
}
