// Estimates how old a cluster client's slot map is. It may be as old as its connection, or older: redis-py reads the
// map from any proxy, disconnects, and connects again when it has a command. So each proxy remembers when it was last
// asked for the map by each origin, which is a client library on a host.
import type { Buffer } from 'node:buffer';
import { sendTextCommand } from '../../backend/reply-text.ts';
import type { Client, ProxyContext } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { queryLoops } from '../../request/query-loops.ts';
import { getAllPeers } from '../../routing/routing-table.ts';

const ORIGINS_MAX = 10_000;
const LIBRARY_LENGTH_MAX = 64;

/** Records that the client is reading the slot map, or has been told to. */
export function recordRefresh(client: Client): void {
  const { slotMapReads: reads, clock } = client.context;
  const origin = getOrigin(client);
  client.session.refreshedMs = clock.monotonicMs();
  // The map is ordered by time, so the oldest origin is evicted first.
  reads.delete(origin);
  reads.set(origin, client.session.refreshedMs);
  if (reads.size > ORIGINS_MAX) reads.delete(reads.keys().next().value ?? '');
}

/** Returns the time since the last refresh of an origin on this event loop, or `Infinity` if there was none. */
export function getSlotMapAgeMs({ clock, slotMapReads }: ProxyContext, origin: string): number {
  return clock.monotonicMs() - (slotMapReads.get(origin) ?? -Infinity);
}

/** Parks the client and returns `true` while all proxies are asked about its origin, once per connection. */
export function parkForSlotMapAge(client: Client): boolean {
  const { session, context } = client;
  // Tools such as redis-cli name no library, and address one node on purpose.
  if (session.isSlotMapDated || session.libraryName === '') return false;
  const origin = getOrigin(client);
  const askedMs = context.clock.monotonicMs();
  const own = new Promise<number>((resolve) =>
    context.loops.query({ kind: 'slot-map-age', origin }, resolve),
  );
  const others = getAllPeers(context.owners).map(
    (peer) =>
      new Promise<number>((resolve) => {
        const connection = context.dedicated.query(peer, 'noServer');
        sendTextCommand(connection, ['UMCTL', 'SLOTMAPAGE', origin], (text) =>
          resolve(text?.[0] === '+' ? Number(text) : Infinity),
        );
      }),
  );
  void Promise.all([own, ...others]).then((ages) => {
    const readMs = askedMs - Math.min(...ages);
    if (readMs > -Infinity && readMs < session.slotMapMs) session.slotMapMs = readMs;
    session.isSlotMapDated = true;
    return client.unpark();
  });
  client.park();
  return true;
}

/** Handles UMCTL SLOTMAPAGE <origin>: replies with the milliseconds since its last refresh here, or `Infinity`. */
export function handleSlotMapAge(client: Client, args: readonly Buffer[]): void {
  queryLoops(client, { kind: 'slot-map-age', origin: String(args[2]) }, (ageMs) =>
    encodeClientReply(client, (writer) => writer.simple(`${ageMs}`)),
  );
}

function getOrigin({ peer, session }: Client): string {
  return [peer.replace(/:\d+$/, ''), session.libraryName.slice(0, LIBRARY_LENGTH_MAX)].join(' ');
}
