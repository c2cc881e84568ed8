import type { BackendConnection } from '../backend/backend-connection.ts';
import { readsErrors } from './escaped-errors.ts';
import type { Client } from '../request/context.ts';

/** Sends `count` commands on the given connection. Returns `false` if the server is known to be unreachable. */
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
  if (!backend.request(replies, count, false, bytes, start, end, mayRunLua)) return false;
  client.expectReplies(backend, count);
  return true;
}
