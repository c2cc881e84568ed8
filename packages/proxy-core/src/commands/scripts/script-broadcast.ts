import type { ProxyContext } from '../../request/context.ts';

// These broadcasts are not awaited: the servers are already up to date, whatever an event loop has cached.

/** Notifies every event loop that all servers have the script. `digest` must be lowercase. */
export function broadcastScriptLoaded(context: ProxyContext, digest: string, body: Buffer): void {
  recordScriptLoaded(context, digest, body);
  // A small Buffer is a view into Node's pool, which would be copied in full to the other threads.
  const request = { kind: 'script-loaded', digest, body: new Uint8Array(body) } as const;
  context.loops.query(request, () => undefined);
}

/** Clears the script cache of every event loop after a SCRIPT FLUSH. */
export function broadcastScriptFlush(context: ProxyContext): void {
  clearScriptCache(context);
  context.loops.query({ kind: 'scripts-flushed' }, () => undefined);
}

/** Records on this event loop that all servers have the script. */
export function recordScriptLoaded(
  { scripts, servers, groups }: ProxyContext,
  digest: string,
  body: Buffer,
): void {
  scripts.add(digest, body);
  for (const group of servers) scripts.markLoaded(group, digest);
  // Clients send SCRIPT LOAD to recover from NOSCRIPT.
  scripts.expireWrapped(groups);
}

/** Clears this event loop's script cache, so that EVALSHA does not reload a flushed script. */
export function clearScriptCache({ scripts, groups }: ProxyContext): void {
  scripts.clear();
  for (const group of groups) group.scripts.clear();
}
