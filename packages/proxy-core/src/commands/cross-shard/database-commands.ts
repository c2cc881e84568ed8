import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { TAGGED_COMMANDS } from '@undermoon/migration';
import { encodeCommand } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { groupBy, sleep } from '@undermoon/runtime';
import { getKeyPrefix, isInNamespace, NAMESPACE_PREFIX } from '../../protocol/key-namespace.ts';
import { stripKeyPrefix } from '../../protocol/namespaced-reply.ts';
import {
  getBulkPayload,
  isError,
  REPLY_OK,
  REPLY_SYNTAX,
  splitElements,
} from '../../protocol/replies.ts';
import type { Client } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { replyAsync, sendEachByKey } from '../fan-out/send-by-key.ts';
import { planOnAll } from './fan-out-commands.ts';
import {
  hasValidFlushMode,
  REPLY_COUNTING,
  usesDatabaseScript,
} from '../fan-out/server-commands.ts';
import { PEER_USER } from '../../auth/principal.ts';
import { REPLY_NEEDS_SCAN, TEMPORARY_PREFIXES } from '../../protocol/default-database.ts';
import { startsWith } from '../../protocol/reserved-names.ts';
import { fetchReplies } from '../fan-out/fan-out-call.ts';

const KEYS_PER_PAGE = '1000';
/** RANDOMKEY stops scanning once it has this many candidates. */
const RANDOM_CANDIDATES = 100;
const BLOCKED_RETRY_MS = 5;
const COUNTING_RETRY_MS = 10;
/** Kvrocks does not allow FLUSHDB in scripts, and a server may have disabled EVAL or KEYS. */
const SCRIPT_REJECTED =
  /not allowed from script|^-NOPERM |unknown (?:Redis )?command|can't run this command/i;

/** The emulations of database-wide commands that scan all servers. */
const SCANS: ReadonlyMap<number, (client: Client) => Promise<Buffer>> = new Map([
  [COMMAND_ID.DBSIZE, countKeys],
  [COMMAND_ID.FLUSHALL, flushTenant],
  [COMMAND_ID.FLUSHDB, flushDatabase],
  [COMMAND_ID.RANDOMKEY, pickRandomKey],
]);

/**
 * Runs DBSIZE, FLUSHDB, RANDOMKEY or a tenant's FLUSHALL. All databases share one keyspace on the servers, so these
 * cannot be forwarded as they are.
 */
export function runInDatabase(client: Client, id: number, args: readonly Buffer[]): void {
  const scan = SCANS.get(id);
  if (scan === undefined || !hasValidFlushMode(args)) client.reply(REPLY_SYNTAX);
  else if (!usesDatabaseScript(client)) replyAsync(client, scan(client));
  else replyAsync(client, runScriptOrScan(client, id, args, scan));
}

async function runScriptOrScan(
  client: Client,
  id: number,
  args: readonly Buffer[],
  scan: (client: Client) => Promise<Buffer>,
): Promise<Buffer> {
  for (;;) {
    const reply = await sendToAll(client, id, args);
    // Another proxy waits and scans itself, because its connection is shared by many clients.
    if (client.session.principal.user === PEER_USER) return reply;
    const isRejected = isError(reply) && SCRIPT_REJECTED.test(reply.toString('latin1'));
    if (isRejected || reply.equals(REPLY_NEEDS_SCAN)) return scan(client);
    if (!reply.equals(REPLY_COUNTING) || client.isClosed) return reply;
    await sleep(client.context.clock, COUNTING_RETRY_MS);
  }
}

async function countKeys(client: Client): Promise<Buffer> {
  const { keyPrefix } = client.session;
  let count = 0;
  const error = await scanPages(client, keyPrefix, (keys) => {
    count += keys.filter((key) => isInNamespace(getBulkPayload(key), keyPrefix)).length;
  });
  return error ?? encodeClientReply(client, (writer) => writer.integer(count));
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
  const others = Array.from({ length: options.databases - 1 }, (_, i) =>
    getKeyPrefix(i + 1, tenant, options),
  );
  const error = await deleteKeys(client, keyPrefix, [keyPrefix]);
  if (error !== null || others.length === 0) return error ?? REPLY_OK;
  return (await deleteKeys(client, `${NAMESPACE_PREFIX}*:${keyPrefix}`, others)) ?? REPLY_OK;
}

/** Deletes the keys that start with the glob pattern `head` and have one of the `prefixes`. */
async function deleteKeys(
  client: Client,
  head: string,
  prefixes: readonly string[],
): Promise<Buffer | null> {
  const isOwn = (key: Buffer): boolean =>
    prefixes.some((prefix) => isInNamespace(key, prefix)) &&
    !TEMPORARY_PREFIXES.some((prefix) => startsWith(prefix, key, 0, key.length));
  const error = await scanPages(client, head, (keys) =>
    unlink(client, keys.map(getBulkPayload).filter(isOwn)),
  );
  // NOLOOP hides these deletions from the client, but does not apply to a flush.
  if (client.tracking?.options.isNoLoop === true) client.tracking.onGap(null);
  return error;
}

/** Picks one of the first keys found, so only in a small database can every key be returned. */
async function pickRandomKey(client: Client): Promise<Buffer> {
  const { keyPrefix } = client.session;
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

async function sendToAll(
  client: Client,
  id: number,
  args: readonly (string | Buffer)[],
): Promise<Buffer> {
  // The owner of a blocked slot is unknown until the handover ends.
  while (client.context.slots !== client.context.table.slots)
    await sleep(client.context.clock, BLOCKED_RETRY_MS);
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
  const groups = [...groupBy(keys, (key) => keySlot(key, 0, key.length)).values()];
  const firstKeys = groups.flatMap((group) => group.slice(0, 1));
  const name = TAGGED_COMMANDS[client.session.tenant === null ? 'flushKeys' : 'flushTenantKeys'];
  const commands = groups.map((group) => encodeCommand([name, ...group]));
  for (;;) {
    const replies = await sendEachByKey(client, firstKeys, commands);
    if (replies !== 'blocked') return replies.find((reply) => isError(reply)) ?? null;
    await sleep(client.context.clock, BLOCKED_RETRY_MS);
  }
}
