import type { ProxyContext } from '../../request/context.ts';

// These broadcasts are not awaited: the servers are already up to date, whatever an event loop has cached.

/**
 * Caches a script on every event loop. `digest` must be lowercase.
 * @param isOnAll Whether all servers have the script.
 */
export function broadcastScriptLoaded(
  context: ProxyContext,
  digest: string,
  body: Buffer,
  isOnAll: boolean,
): void {
  recordScriptLoaded(context, digest, body, isOnAll);
  // A small Buffer is a view into Node's pool, which would be copied in full to the other threads.
  const request = { kind: 'script-loaded', digest, body: new Uint8Array(body), isOnAll } as const;
  context.loops.query(request, () => undefined);
}

/** Clears the script cache of every event loop after a SCRIPT FLUSH. */
export function broadcastScriptFlush(context: ProxyContext): void {
  clearScriptCache(context);
  context.loops.query({ kind: 'scripts-flushed' }, () => undefined);
}

/** Does this event loop's part of `broadcastScriptLoaded`. */
export function recordScriptLoaded(
  { scripts, servers, groups }: ProxyContext,
  digest: string,
  body: Buffer,
  isOnAll: boolean,
): void {
  scripts.add(digest, body);
  for (const group of servers) {
    if (isOnAll) scripts.markLoaded(group, digest);
    else group.scripts.delete(digest);
  }
  // Clients send SCRIPT LOAD to recover from NOSCRIPT, so the copies with the proxy's Lua checks may be gone too.
  scripts.expireWrapped(groups);
}

/** Clears this event loop's script cache, so that EVALSHA does not reload a flushed script. */
export function clearScriptCache({ scripts, groups }: ProxyContext): void {
  scripts.clear();
  for (const group of groups) group.scripts.clear();
}
