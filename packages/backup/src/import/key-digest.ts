import { Buffer } from 'node:buffer';
import { createHash, hash as hashOnce } from 'node:crypto';

import { AdminError } from '@undermoon/admin';
import { getReplyText, type RespValue } from '@undermoon/resp';

import type { Command } from './import-client.ts';

/** A connection to a server. */
export interface DigestClient {
  /** Sends a command, and rejects if the reply is an error. */
  call(name: string, ...args: (string | Uint8Array)[]): Promise<RespValue>;
}

/** The commands that a server has, and what to read. */
export interface DigestFeatures {
  /** True if PEXPIRETIME exists. Otherwise an expiry is known only approximately. */
  readonly hasExpireTime: boolean;
  /** True if HPEXPIRETIME exists. */
  readonly hasFieldExpiry: boolean;
  /** The elements of a vector set to read. Default: all. */
  readonly vectorElements?: readonly Buffer[] | undefined;
}

/** What identifies a key's contents, whatever the server's version and encoding. */
export interface KeyDigest {
  /** As reported by TYPE: `none` if the key does not exist. */
  readonly type: string;
  /** Unix milliseconds, or negative if the key does not expire. */
  readonly expiresAt: number;
  /** When the key or one of its fields expires first, in Unix milliseconds, or `Infinity`. */
  readonly firstExpiryAt: number;
  /** A hash of the value. */
  readonly value: string;
}

/** Values are read in pages, so that neither server blocks for long. */
const PAGE_ITEMS = 256;
const PAGE_BYTES = 256 * 1024;
export const DUMP_FOOTER_BYTES = 10;
const SCAN_COMMANDS = { set: 'SSCAN', hash: 'HSCAN', zset: 'ZSCAN' } as const;

/** Reads a key. The result is meaningful only if the key is not modified meanwhile. */
export async function digestKey(
  client: DigestClient,
  key: Buffer,
  features: DigestFeatures,
): Promise<KeyDigest> {
  const [type, ttl, now] = await Promise.all([
    fetchText(client, 'TYPE', key),
    fetchText(client, features.hasExpireTime ? 'PEXPIRETIME' : 'PTTL', key),
    features.hasExpireTime ? 0 : fetchTimeMs(client),
  ]);
  const hash = createHash('sha256');
  const expiresAt = toExpiresAt(Number(ttl), now);
  let firstExpiryAt = Infinity;
  const onExpiry = (time: number): void => {
    if (time >= 0) firstExpiryAt = Math.min(firstExpiryAt, time);
  };
  onExpiry(expiresAt);
  for await (const part of readValue(client, key, type, features, onExpiry)) hash.update(part);
  return { type, expiresAt, firstExpiryAt, value: hash.digest('hex') };
}

async function fetchText(client: DigestClient, ...command: Command): Promise<string> {
  const text = getReplyText(await client.call(...command));
  if (text === null) throw createReplyError();
  return text;
}

/** Returns a server's time in Unix milliseconds. */
export async function fetchTimeMs(client: DigestClient): Promise<number> {
  const [seconds, micros] = getItems(await client.call('TIME'));
  return Number(getBytes(seconds).toString()) * 1000 + Number(getBytes(micros).toString()) / 1000;
}

/** Converts the reply to PTTL at the server's time `nowMs`, or with 0 the reply to PEXPIRETIME. */
export function toExpiresAt(ttl: number, nowMs: number): number {
  return clampTime(ttl < 0 ? -1 : nowMs + ttl);
}

/** An import shortens later times to this one. */
function clampTime(time: number): number {
  return Math.min(time, Number.MAX_SAFE_INTEGER);
}

/** Returns the source code of a server's function libraries by name. */
export async function fetchLibraries(client: DigestClient): Promise<ReadonlyMap<string, string>> {
  if (!/^number_of_libraries:[1-9]/m.test(await fetchText(client, 'INFO', 'memory')))
    return new Map();
  return new Map(
    getItems(await client.call('FUNCTION', 'LIST', 'WITHCODE')).map((library) => [
      getBytes(getField(library, 'library_name')).toString(),
      getBytes(getField(library, 'library_code')).toString('latin1'),
    ]),
  );
}

interface ScanOptions {
  /** The first cursor. */
  readonly from?: number;
  /** Further arguments, such as `TYPE hash`. */
  readonly filter?: readonly string[];
  /** The approximate number of elements that each call examines. */
  readonly count?: number;
}

/** Calls SCAN or one of its relatives until the cursor is 0. A page may repeat elements of an earlier one. */
export async function* scanPages(
  client: DigestClient,
  command: Command,
  { from = 0, filter = [], count = PAGE_ITEMS }: ScanOptions = {},
): AsyncGenerator<Buffer[]> {
  let cursor = `${from}`;
  do {
    const [next, page] = getItems(
      await client.call(...command, cursor, 'COUNT', `${count}`, ...filter),
    );
    cursor = getBytes(next).toString();
    yield getItems(page).map(getBytes);
  } while (cursor !== '0');
}

async function* readValue(
  client: DigestClient,
  key: Buffer,
  type: string,
  features: DigestFeatures,
  onExpiry: (time: number) => void,
): AsyncGenerator<Buffer | string> {
  switch (type) {
    case 'none':
      return;
    case 'string':
      for (let at = 0; ; at += PAGE_BYTES) {
        const page = getBytes(
          await client.call('GETRANGE', key, `${at}`, `${at + PAGE_BYTES - 1}`),
        );
        yield page;
        if (page.length < PAGE_BYTES) return;
      }
    case 'list':
      for (let at = 0; ; at += PAGE_ITEMS) {
        const page = getItems(await client.call('LRANGE', key, `${at}`, `${at + PAGE_ITEMS - 1}`));
        yield serialize(page);
        if (page.length < PAGE_ITEMS) return;
      }
    case 'set':
    case 'hash':
    case 'zset':
      return yield* await digestElements(client, key, type, features, onExpiry);
    case 'stream':
      return yield* readStream(client, key);
    case 'vectorset':
      return yield* readVectorSet(client, key, features);
    default: {
      const payload = await client.call('DUMP', key);
      if (payload.type !== 'null') yield getBytes(payload).subarray(0, -DUMP_FOOTER_BYTES);
    }
  }
}

/** Returns the sorted digests of the elements, because their order depends on the server. */
async function digestElements(
  client: DigestClient,
  key: Buffer,
  type: keyof typeof SCAN_COMMANDS,
  { hasFieldExpiry }: DigestFeatures,
  onExpiry: (time: number) => void,
): Promise<string[]> {
  const digests = new Set<string>();
  const stride = type === 'set' ? 1 : 2;
  for await (const page of scanPages(client, [SCAN_COMMANDS[type], key])) {
    const names = page.filter((_, i) => i % stride === 0);
    const expiries =
      type === 'hash' && hasFieldExpiry && names.length > 0
        ? getItems(await client.call('HPEXPIRETIME', key, 'FIELDS', `${names.length}`, ...names))
        : [];
    for (const [i, name] of names.entries()) {
      const text = type === 'set' ? '' : (page[2 * i + 1]?.toString('latin1') ?? '');
      // Versions format the same score differently.
      const value = type === 'zset' ? `${Number(text.replace('inf', 'Infinity'))}` : text;
      const expiry = expiries[i];
      const expiresAt = expiry === undefined ? -1 : clampTime(Number(getReplyText(expiry)));
      // -2: the field has expired since the scan.
      onExpiry(expiresAt === -2 ? 0 : expiresAt);
      const element = [name.toString('latin1'), value, expiresAt];
      digests.add(hashOnce('sha256', JSON.stringify(element), 'base64'));
    }
  }
  return [...digests].toSorted();
}

/** Yields each element with its vector and attributes. DUMP would include the search graph, which RESTORE renumbers. */
async function* readVectorSet(
  client: DigestClient,
  key: Buffer,
  { vectorElements }: DigestFeatures,
): AsyncGenerator<string, void> {
  const count = await fetchText(client, 'VCARD', key);
  yield count;
  const names = (
    vectorElements ?? getItems(await client.call('VRANDMEMBER', key, count)).map(getBytes)
  ).toSorted((a, b) => a.compare(b));
  const read = async (name: Buffer): Promise<string> =>
    serialize([
      { type: 'bulk', value: name },
      ...(await Promise.all([client.call('VEMB', key, name), client.call('VGETATTR', key, name)])),
    ]);
  for (let at = 0; at < names.length; at += PAGE_ITEMS)
    yield* await Promise.all(names.slice(at, at + PAGE_ITEMS).map(read));
}

/** Yields the entries and the last ID, then each group's position and the owners of its pending entries. */
async function* readStream(client: DigestClient, key: Buffer): AsyncGenerator<string, void> {
  const count = `${PAGE_ITEMS}`;
  yield* readIdRange((from) => client.call('XRANGE', key, from, '+', 'COUNT', count));
  yield serialize([getField(await client.call('XINFO', 'STREAM', key), 'last-generated-id')]);
  for (const group of getItems(await client.call('XINFO', 'GROUPS', key))) {
    const name = getField(group, 'name');
    yield serialize([name, getField(group, 'last-delivered-id')]);
    yield* readIdRange((from) => client.call('XPENDING', key, getBytes(name), from, '+', count));
  }
}

/** Pages through rows that start with a stream ID, and yields the ID and the next column of each. */
async function* readIdRange(
  fetchPage: (from: string) => Promise<RespValue>,
): AsyncGenerator<string> {
  // Redis 5 has no exclusive ranges, so each page starts with the last row of the previous one.
  for (let from = '-'; ;) {
    const rows = getItems(await fetchPage(from)).map((row) => getItems(row).slice(0, 2));
    yield* rows.map(serialize);
    if (rows.length < PAGE_ITEMS) return;
    from = getBytes(rows.at(-1)?.[0]).toString();
  }
}

function serialize(values: readonly RespValue[]): string {
  const parts = values.map((value) => {
    if (value.type === 'array') return serialize(value.items);
    if (value.type === 'null') return 'null';
    if (value.type === 'integer') return `${value.value}`;
    return JSON.stringify(getBytes(value).toString('latin1'));
  });
  return `[${parts.join()}]`;
}

function getField(reply: RespValue, name: string): RespValue {
  const items = getItems(reply);
  const index = items.findIndex((item, i) => i % 2 === 0 && getBytes(item).toString() === name);
  const value = index < 0 ? undefined : items[index + 1];
  if (value === undefined) throw createReplyError();
  return value;
}

function getItems(reply: RespValue | undefined): readonly RespValue[] {
  if (reply?.type !== 'array') throw createReplyError();
  return reply.items;
}

function getBytes(reply: RespValue | undefined): Buffer {
  if (reply?.type === 'simple') return Buffer.from(reply.value);
  if (reply?.type !== 'bulk') throw createReplyError();
  return reply.value;
}

function createReplyError(): AdminError {
  return new AdminError('IMPORT', 'Cannot compare a key: a server sent an unexpected reply.');
}
