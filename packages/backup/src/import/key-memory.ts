// Estimates the memory of keys before they are written. Measuring them on the cluster could already evict its keys.
import type { Buffer } from 'node:buffer';

import { AdminError, type NodeAccess } from '@undermoon/admin';
import { throwIfAborted } from '@undermoon/admin/internal';
import { parseServerUsage, type ServerUsage } from '@undermoon/cluster-meta';
import type { RdbEntry } from '@undermoon/replication-stream';
import { getReplyItems, getReplyText, parseInfo } from '@undermoon/resp';

import { ImportClient, withClient } from './import-client.ts';
import type { ConflictPolicy } from './import-options.ts';
import { scanPages } from './key-digest.ts';
import { NOTHING_WRITTEN } from './outcome.ts';
import { listSourceDatabases, ownsKey, type SourceServer } from './source-server.ts';
import { getTargetDatabase, TargetClients, type TargetServers } from './target-clients.ts';
import {
  canLoseKeys,
  describeShortage,
  fetchMasters,
  projectMemory,
  type MasterMemory,
} from './target-memory.ts';

// The sizes are those of Redis 7.0. Later servers need less.
const TABLE_ENTRY_BYTES = 44;
const OBJECT_BYTES = 16;
const TABLE_BYTES = 96;
const STREAM_BYTES = 600;
const SKIPLIST_BYTES = 700;
const RDB_TYPE_INTSET = 11;
/** What an element of a packed value adds if the server converts the value to a hash table. */
const UNPACKED_BYTES = { set: 56, hash: 72, zset: 112 };
const LISTPACK_SETTINGS = {
  set: 'set-max-listpack-entries',
  hash: 'hash-max-listpack-entries',
  zset: 'zset-max-listpack-entries',
};
/** The least that a string takes in a listpack, a ziplist or an intset. */
const PACKED_BYTES_MIN = 2;
/** How many times larger a value can get without its compact encoding. */
const GROWTH_MAX = 100;
/** MEMORY USAGE extrapolates from the first elements. Measuring all of a huge value would block the server. */
const ELEMENTS_SAMPLED = '10000';
/** What each string of a value takes apart from its contents, by RDB type. The other types are one compact string. */
const ELEMENT_BYTES: Readonly<Record<number, number>> = {
  2: 44,
  3: 100,
  4: 22,
  5: 100,
  14: 48,
  18: 48,
  22: 40,
  24: 40,
};
/** For the parts of a value that are not strings, such as pending stream entries and the data of modules. */
const OPAQUE_FACTOR = 3;

/** Returns the allocation for a string and its header. jemalloc has four size classes per power of two. */
function getAllocation(length: number): number {
  const bytes = length + (length < 256 ? 4 : 10);
  const step = Math.max(16, 1 << (29 - Math.clz32(bytes)));
  return step * Math.ceil(bytes / step);
}

/** The settings that decide which values a server stores compactly. Empty if it does not tell. */
export type Encodings = ReadonlyMap<string, number>;

export function fetchEncodings(address: string, access: NodeAccess): Promise<Encodings> {
  return withClient(address, access, async (client) => {
    const encodings = new Map<string, number>();
    for (const pattern of ['*-max-*-entries', 'list-compress-depth']) {
      const reply = await client.tryCall('CONFIG', 'GET', pattern);
      const texts = reply.ok
        ? getReplyItems(reply.value).map((item) => getReplyText(item) ?? '')
        : [];
      for (const [i, name] of texts.entries())
        if (i % 2 === 0) encodings.set(name.replace('ziplist', 'listpack'), Number(texts[i + 1]));
    }
    return encodings;
  });
}

function estimateUnpacking(entry: RdbEntry, encodings: Encodings): number {
  const { kind, type } = entry;
  if (encodings.size === 0 || (kind !== 'set' && kind !== 'hash' && kind !== 'zset')) return 0;
  const setting = type === RDB_TYPE_INTSET ? 'set-max-intset-entries' : LISTPACK_SETTINGS[kind];
  const limit = encodings.get(setting) ?? 0;
  const stringsPerElement = kind === 'set' ? 1 : 2;
  // Counting would decompress the value.
  if (entry.stringBytes <= limit * stringsPerElement * PACKED_BYTES_MIN) return 0;
  const count = entry.countPackedStrings() / stringsPerElement;
  return count > limit ? TABLE_BYTES + count * UNPACKED_BYTES[kind] : 0;
}

/** Estimates the memory of a key of an RDB file on a server with `encodings`, in bytes. */
export function estimateEntry(entry: RdbEntry, encodings: Encodings): number {
  let bytes = TABLE_ENTRY_BYTES + OBJECT_BYTES + getAllocation(entry.keyEnd - entry.keyStart);
  if (entry.expiresAt !== -1) bytes += TABLE_ENTRY_BYTES;
  const { stringBytes } = entry;
  if (stringBytes === -1) return bytes + estimateElements(entry);
  return bytes + getAllocation(stringBytes) + estimateUnpacking(entry, encodings);
}

/** Estimates a value that is not stored as one string. */
function estimateElements(entry: RdbEntry): number {
  const elementBytes = ELEMENT_BYTES[entry.type] ?? 0;
  let bytes = entry.kind === 'stream' ? STREAM_BYTES : 0;
  if (entry.kind === 'zset' && elementBytes > 0) bytes += SKIPLIST_BYTES;
  let opaqueBytes = entry.valueEnd - entry.valueStart;
  entry.measureStrings((size, encodedBytes) => {
    bytes += elementBytes + getAllocation(size);
    // A module can build any structure from its strings.
    if (entry.kind !== 'module') opaqueBytes -= encodedBytes;
  });
  return bytes + (elementBytes > 0 ? TABLE_BYTES : OPAQUE_FACTOR * opaqueBytes);
}

/** Estimates what running sources add to each master. It measures every key, unless any one master could take them all. */
export async function estimateSources(
  servers: readonly SourceServer[],
  target: TargetServers,
  onConflict: ConflictPolicy,
  signal: AbortSignal,
): Promise<MasterMemory[]> {
  const masters = await fetchMasters(target);
  const usages = await Promise.all(servers.map(fetchUsage));
  const totalBytes = usages.reduce((sum, { usedBytes }) => sum + usedBytes, 0);
  for (const master of masters.filter(canLoseKeys)) {
    if (master.usedBytes + GROWTH_MAX * totalBytes > master.maxBytes)
      await checkEncodings(servers, await fetchEncodings(master.address, target.access));
  }
  const worstCase = masters.map((master) => projectMemory(master, totalBytes, totalBytes));
  if (describeShortage(worstCase) === null) return worstCase;
  const [added, sent] = [new Map<string, number>(), new Map<string, number>()];
  for (const from of listSourceDatabases(servers)) {
    const { server, database, serverDatabase } = from;
    const { usedBytes, startupBytes, keyCount } = await fetchUsage(server);
    const averageBytes = (usedBytes - startupBytes) / Math.max(1, keyCount);
    const source = new ImportClient(server.address, server, serverDatabase);
    const clients = new TargetClients(target);
    const add = async (key: Buffer): Promise<void> => {
      if (!ownsKey(from, key)) return;
      const master = clients.locate(getTargetDatabase(target, database), key);
      const [bytes = averageBytes, existing = 0] = await Promise.all([
        measureKey(source, key),
        measureKey(master, key),
      ]);
      if (existing > 0 && onConflict === 'skip') return;
      added.set(master.address, (added.get(master.address) ?? 0) + bytes - existing);
      sent.set(master.address, (sent.get(master.address) ?? 0) + bytes);
    };
    try {
      for await (const page of scanPages(source, ['SCAN'])) {
        throwIfAborted(signal);
        await Promise.all(page.map(add));
      }
    } finally {
      source.close();
      clients.close();
    }
  }
  return masters.map((master) =>
    projectMemory(master, added.get(master.address) ?? 0, sent.get(master.address) ?? 0),
  );
}

/** A source's own memory is no estimate if it stores values more compactly than the cluster. */
async function checkEncodings(servers: readonly SourceServer[], own: Encodings): Promise<void> {
  for (const server of servers) {
    const settings = [...(await fetchEncodings(server.address, server))]
      .filter(([name, value]) => value > (own.get(name) ?? value))
      .map(([name, value]) => `${name} ${value}`);
    if (settings.length === 0) continue;
    const message = `cannot tell whether the cluster would evict keys, because ${server.address} stores values more compactly, with ${settings.join(', ')}. Give the cluster the same settings with "undermoon cluster config set". To try anyway, pass --force. ${NOTHING_WRITTEN}`;
    throw new AdminError('IMPORT', message);
  }
}

async function fetchUsage(server: SourceServer): Promise<ServerUsage> {
  const info = await withClient(server.address, server, (client) => client.callText('INFO'));
  return parseServerUsage(parseInfo(info), null);
}

/** Returns 0 if the key does not exist, and `undefined` if the server does not tell, as some managed ones do not. */
async function measureKey(client: ImportClient, key: Buffer): Promise<number | undefined> {
  const reply = await client.tryCall('MEMORY', 'USAGE', key, 'SAMPLES', ELEMENTS_SAMPLED);
  if (!reply.ok) return undefined;
  // MEMORY USAGE leaves out the key's bucket and its expiry time.
  return reply.value.type === 'integer' ? Number(reply.value.value) + TABLE_ENTRY_BYTES : 0;
}
