import { Buffer } from 'node:buffer';

import { getKeyPlacement } from '@undermoon/cluster-meta';
import {
  MoveResolver,
  type DumpedValue,
  type InternalKey,
  type Resolution,
} from '@undermoon/migration';
import { classifyInternalKey, JOURNAL_BYTES_MAX } from '@undermoon/migration/internal';
import { getReplyText } from '@undermoon/resp';

import { ImportClient } from './import-client.ts';
import { fetchTimeMs } from './key-digest.ts';
import { ownsKey, type SourceServer } from './source-server.ts';

/** An internal key that a running source had. Its origin is the server's address. */
export type FoundKey = Omit<InternalKey, 'value'>;

/** Resolves the unfinished moves of running sources, without changing them. */
export async function resolveSourceMoves(
  servers: readonly SourceServer[],
  found: readonly FoundKey[],
): Promise<Resolution> {
  const clients = new Map<string, ImportClient>(
    servers.map((server) => [server.address, new ImportClient(server.address, server, 0)]),
  );
  const fetch = async (origin: string, key: string): Promise<DumpedValue | null> => {
    const client = clients.get(origin);
    return client === undefined ? null : fetchValue(client, toKeyBytes(key));
  };
  try {
    const internalKeys: InternalKey[] = [];
    let journalBytes = 0;
    for (const one of found) {
      const kind = classifyInternalKey(one.database, one.key);
      const bytes = kind === 'journal' ? await measure(clients.get(one.origin), one.key) : 0;
      if (kind === 'other' || journalBytes + bytes > JOURNAL_BYTES_MAX) {
        internalKeys.push({ ...one, value: null });
        continue;
      }
      journalBytes += bytes;
      const value = await fetch(one.origin, one.key);
      // A journal exists only while it has entries.
      if (kind !== 'journal' || value !== null) internalKeys.push({ ...one, value });
    }
    // Only the proxies of 0.1 left such moves, and they knew no prefixes.
    const resolver = new MoveResolver(internalKeys, getKeyPlacement({}), () => true);
    for (const key of resolver.neededKeys) {
      for (const server of servers) {
        const { address, slots } = server;
        const isOwner = ownsKey({ server, slots }, toKeyBytes(key.key));
        const value = isOwner ? await fetch(address, key.key) : null;
        if (value !== null) resolver.hold(address, key, () => value);
      }
    }
    return resolver.finish();
  } finally {
    for (const client of clients.values()) client.close();
  }
}

/** Returns the memory that a key takes. One that cannot be measured counts as too large. */
async function measure(client: ImportClient | undefined, key: string): Promise<number> {
  const reply = await client?.tryCall('MEMORY', 'USAGE', toKeyBytes(key), 'SAMPLES', '0');
  return reply?.ok === true ? Number(getReplyText(reply.value) ?? 0) : Infinity;
}

/** Returns the bytes of a latin1 key. */
export function toKeyBytes(key: string): Buffer {
  return Buffer.from(key, 'latin1');
}

/** Returns `null` if the key does not exist. */
export async function fetchValue(client: ImportClient, key: Buffer): Promise<DumpedValue | null> {
  const [now, ttl, dump] = await Promise.all([
    fetchTimeMs(client),
    client.callText('PTTL', key),
    client.call('DUMP', key),
  ]);
  if (dump.type !== 'bulk') return null;
  return { payload: dump.value, expiresAt: Number(ttl) < 0 ? -1 : Math.floor(now) + Number(ttl) };
}
