import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import {
  getDatabasePrefix,
  isInNamespace,
  NAMESPACE_PREFIX,
} from '../../protocol/key-namespace.ts';
import { stripKeyPrefix } from '../../protocol/namespaced-reply.ts';
import { splitElements, getBulkPayload } from '../../protocol/split-command.ts';
import { isError, REPLY_OK, REPLY_SYNTAX } from '../../protocol/replies.ts';
import type { Client } from '../../request/proxy-context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { replyAsync, sendEachByKey, pause } from './send-by-key.ts';
import { planOnAll } from './fan-out-commands.ts';
import { countOtherDatabases, planInfo } from './keyspace-info.ts';
import { fetchReplies } from './fan-out-call.ts';

const KEYS_PER_PAGE = '1000';
/** RANDOMKEY stops scanning once it has this many candidates. */
const RANDOM_CANDIDATES = 100;
/** In database 0, RANDOMKEY asks the servers this many times before it scans. */
const RANDOM_TRIES = 4;
/** DBSIZE in database 0 is exact up to this number of keys in all databases. */
const SCANNED_KEYS_MAX = 100_000;
const INFO_KEYSPACE = encodeCommand(['INFO', 'keyspace']);
const BLOCKED_RETRY_MS = 5;
/** Temporary keys of cross-slot commands in flight, which may belong to a client of another database. */
const TEMPORARY = /^undermoon:(?:moving|reading):/;

/**
 * Database-wide commands. All databases share one keyspace on the servers, so these cannot be forwarded as they
 * are.
 */
const DATABASE_HANDLERS: ReadonlyMap<number, (client: Client) => Promise<Buffer>> = new Map([
  [COMMAND_ID.DBSIZE, countKeys],
  [COMMAND_ID.FLUSHDB, flushDatabase],
  [COMMAND_ID.RANDOMKEY, pickRandomKey],
]);

export function isDatabaseCommand(id: number): boolean {
  return DATABASE_HANDLERS.has(id);
}

/** Emulates DBSIZE, FLUSHDB, RANDOMKEY or a tenant's FLUSHALL by scanning all servers. */
export function runInDatabase(client: Client, id: number, args: readonly Buffer[]): void {
  const run = id === COMMAND_ID.FLUSHALL ? flushTenant : DATABASE_HANDLERS.get(id);
  const isValid = args.length === 1 || (args.length === 2 && /^a?sync$/i.test(String(args[1])));
  if (run === undefined || !isValid) client.reply(REPLY_SYNTAX);
  else replyAsync(client, run(client));
}

async function countKeys(client: Client): Promise<Buffer> {
  const { keyPrefix } = client.session;
  const count =
    keyPrefix === '' ? await countDefaultDatabase(client) : await countByScan(client, keyPrefix);
  return Buffer.isBuffer(count)
    ? count
    : encodeClientReply(client, (writer) => writer.integer(count));
}

/** Subtracts the other databases from the servers' DBSIZE. A large keyspace is sampled instead of scanned. */
async function countDefaultDatabase(client: Client): Promise<number | Buffer> {
  const reply = await sendToAll(client, COMMAND_ID.DBSIZE, ['DBSIZE']);
  if (isError(reply)) return reply;
  const total = Number(reply.toString('latin1', 1));
  const isScanned = total <= SCANNED_KEYS_MAX || client.context.options.upstream !== null;
  const others = await (isScanned ? countByScan(client, NAMESPACE_PREFIX) : countBySample(client));
  return Buffer.isBuffer(others) ? others : Math.max(0, total - others);
}

async function countByScan(client: Client, prefix: string): Promise<number | Buffer> {
  let count = 0;
  const error = await scanPages(client, prefix, (keys) => {
    count += keys.length;
  });
  return error ?? count;
}

async function countBySample(client: Client): Promise<number | Buffer> {
  const { parts, toTexts } = planInfo(client.context, INFO_KEYSPACE, true);
  const replies = await fetchReplies(client, parts);
  return replies.find((reply) => isError(reply)) ?? countOtherDatabases(toTexts(replies));
}

async function flushDatabase(client: Client): Promise<Buffer> {
  const { keyPrefix } = client.session;
  return (await deleteKeys(client, keyPrefix, [keyPrefix])) ?? REPLY_OK;
}

/** Deletes a tenant's keys in all databases. One scan covers those other than 0. */
async function flushTenant(client: Client): Promise<Buffer> {
  const { options } = client.context;
  const { tenant } = client.session;
  assert(tenant !== null);
  const { keyPrefix } = tenant;
  const others = Array.from(
    { length: options.databases - 1 },
    (_, i) => getDatabasePrefix(i + 1, options) + keyPrefix,
  );
  const error = await deleteKeys(client, keyPrefix, [keyPrefix]);
  if (error !== null || others.length === 0) return error ?? REPLY_OK;
  return (await deleteKeys(client, `${NAMESPACE_PREFIX}*:${keyPrefix}`, others)) ?? REPLY_OK;
}

/** Deletes the keys that start with the glob pattern `head` and have one of the `prefixes`. */
function deleteKeys(
  client: Client,
  head: string,
  prefixes: readonly string[],
): Promise<Buffer | null> {
  const isOwn = (key: Buffer): boolean =>
    prefixes.some((prefix) => isInNamespace(key, prefix)) &&
    !TEMPORARY.test(key.toString('latin1'));
  return scanPages(client, head, (keys) => unlink(client, keys.map(getBulkPayload).filter(isOwn)));
}

/**
 * Returns a random key of the servers if it is in database 0. Otherwise picks one of the first keys found, so only in
 * a small database can every key be returned.
 */
async function pickRandomKey(client: Client): Promise<Buffer> {
  const { keyPrefix } = client.session;
  const tries = keyPrefix === '' ? RANDOM_TRIES : 0;
  for (let i = 0; i < tries; i++) {
    const reply = await sendToAll(client, COMMAND_ID.RANDOMKEY, ['RANDOMKEY']);
    if (isError(reply)) return reply;
    const isKey = /^\$\d/.test(reply.toString('latin1', 0, 2));
    if (isKey && isInNamespace(getBulkPayload(reply), '')) return reply;
  }
  const found: Buffer[] = [];
  const end = await scanPages(client, keyPrefix, (keys) => {
    found.push(...keys.filter((key) => isInNamespace(getBulkPayload(key), keyPrefix)));
    return found.length < RANDOM_CANDIDATES ? null : REPLY_OK;
  });
  const key = found[client.context.loop.nextTurn() % found.length];
  if (key !== undefined) return stripKeyPrefix(key, keyPrefix);
  return end ?? encodeClientReply(client, (writer) => writer.null());
}

/**
 * Scans all keys that start with `prefix`, passing each page to `onPage` as encoded bulk strings.
 * @returns An error reply, the buffer that `onPage` returned to stop early, or `null` otherwise.
 */
async function scanPages(
  client: Client,
  prefix: string,
  onPage: (keys: readonly Buffer[]) => Promise<Buffer | null> | Buffer | null | void,
): Promise<Buffer | null> {
  const options = ['MATCH', `${prefix}*`, 'COUNT', KEYS_PER_PAGE];
  let cursor = '0';
  do {
    const page = await sendToAll(client, COMMAND_ID.SCAN, ['SCAN', cursor, ...options]);
    if (isError(page)) return page;
    const [next, keys] = splitElements(page);
    cursor = next === undefined ? '0' : String(getBulkPayload(next));
    const end = keys === undefined ? null : await onPage(splitElements(keys));
    if (end instanceof Buffer) return end;
  } while (cursor !== '0' && !client.isClosed);
  return null;
}

async function sendToAll(client: Client, id: number, args: readonly string[]): Promise<Buffer> {
  // The owner of a blocked slot is unknown until the handover ends.
  while (client.context.slots !== client.context.table.slots) await pause(client, BLOCKED_RETRY_MS);
  const plan = planOnAll(
    client,
    id,
    args.map((arg) => Buffer.from(arg)),
  );
  if (Buffer.isBuffer(plan)) return plan;
  return plan.merge(plan.parts, await fetchReplies(client, plan.parts));
}

async function unlink(client: Client, keys: readonly Buffer[]): Promise<Buffer | null> {
  if (keys.length === 0) return null;
  // Other proxies accept only one slot per command.
  const bySlot = new Map<number, Buffer[]>();
  for (const key of keys) {
    const slot = keySlot(key, 0, key.length);
    const others = bySlot.get(slot);
    if (others === undefined) bySlot.set(slot, [key]);
    else others.push(key);
  }
  const groups = [...bySlot.values()];
  const firstKeys = groups.flatMap((group) => group.slice(0, 1));
  const commands = groups.map((group) => encodeCommand(['UNLINK', ...group]));
  for (;;) {
    const replies = await sendEachByKey(client, firstKeys, commands);
    if (replies !== 'blocked') return replies.find((reply) => isError(reply)) ?? null;
    await pause(client, BLOCKED_RETRY_MS);
  }
}
