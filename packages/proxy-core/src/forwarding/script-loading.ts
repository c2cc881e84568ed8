// Loads scripts into a server on demand, so that EVALSHA works on whichever server it is routed to. `context.scripts`
// has the sources that the proxy knows, and `group.scripts` the digests that one server is known to have.

import { createHash } from 'node:crypto';
import type { BackendConnection } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Client } from '../request/context.ts';
import { sendTextCommand } from '../backend/reply-text.ts';

/**
 * Sends SCRIPT LOAD on `backend` if the proxy has the script and the server of `group` may not. Later commands on
 * the same connection can then use it.
 * @param wrappedText The source to load if the digest is that of a wrapped script: a client's script with the proxy's
 *   Lua checks around it. By default, the source comes from the proxy's cache.
 */
export function ensureScriptLoaded(
  { context }: Pick<Client, 'context'>,
  group: BackendGroup,
  backend: BackendConnection,
  digest: string,
  wrappedText: Buffer | null = null,
): void {
  const { scripts } = context;
  const { loadingScripts, options } = backend;
  if (group.scripts.has(digest) || loadingScripts.has(digest)) return;
  const body = wrappedText ?? scripts.getBody(digest);
  if (body === null) return;
  // For SCRIPT LOAD, another proxy would wait for all its servers, and so would every client of this connection.
  const command = options.kind.isProxy ? ['UMCTL', 'SCRIPT', 'PUT'] : ['SCRIPT', 'LOAD'];
  loadingScripts.add(digest);
  sendTextCommand(backend, [...command, body], (text) => {
    loadingScripts.delete(digest);
    // The script counts as loaded only once the server has replied with its digest, because a call on another
    // connection could overtake the load. A client's script that has left the cache may have been flushed since.
    if (text?.startsWith('$') === true && (wrappedText !== null || scripts.has(digest)))
      scripts.markLoaded(group, digest, wrappedText !== null);
    // A body taken from EVAL may not compile.
    if (text?.startsWith('-ERR') === true) scripts.forget(digest);
  });
}

/** Returns the SHA-1 digest that identifies a script in EVALSHA. */
export function hashScript(body: Buffer): string {
  return createHash('sha1').update(body).digest('hex');
}
