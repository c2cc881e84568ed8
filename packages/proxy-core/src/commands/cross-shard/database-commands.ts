// FLUSHALL, and the commands on a whole database that have to be limited to a tenant.
//
// Database 0 is sharded by key, and every other database lives in one slot.
import { Buffer } from 'node:buffer';
import { COMMAND_ID } from '@undermoon/commands';
import { TAGGED_COMMANDS } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import { getDatabaseSlot } from '@undermoon/slots/internal';
import { groupBy, sleep } from '@undermoon/runtime';
import { getKeySlot } from '../../forwarding/shard-slots.ts';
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
import { isInCluster } from '../../request/routes.ts';
import { sendEachByKey } from '../fan-out/send-by-key.ts';
import { replyAsync } from '../../request/reply-async.ts';
import { planOnAll } from './fan-out-commands.ts';
import { hasValidFlushMode, mergeFlushReplies } from '../fan-out/server-commands.ts';
import { fetchReplies } from '../fan-out/fan-out-call.ts';
import { isOutdated, KEYS_UNKNOWN } from '../inspect/info-snapshots.ts';
import { listDatabases, toClientInfo } from '../inspect/keyspace-info.ts';

const KEYS_PER_PAGE = '1000';
/** RANDOMKEY stops scanning once it has this many candidates. */
const RANDOM_CANDIDATES = 100;
/** How often to check whether the handover of a slot to another server has ended. */
const BLOCKED_RETRY_MS = 5;
/** The delay before INFO is repeated if it lacked the current data of some server. */
const OUTDATED_RETRY_MS = 100;
const INFO_KEYSPACE = encodeCommand(['INFO', 'keyspace']);

type Handler = (client: Client, args: readonly Buffer[]) => Promise<Buffer>;

const HANDLERS: ReadonlyMap<number, Handler> = new Map<number, Handler>([
  [COMMAND_ID.DBSIZE, countKeys],
  [COMMAND_ID.FLUSHALL, flushAll],
  [COMMAND_ID.FLUSHDB, (client, args) => flushDatabase(client, client, args)],
  [COMMAND_ID.RANDOMKEY, pickRandomKey],
]);

/** Runs FLUSHALL, or a tenant's DBSIZE, FLUSHDB or RANDOMKEY. */
export function runDatabaseCommand(client: Client, id: number, args: readonly Buffer[]): void {
  const handler = HANDLERS.get(id);
  if (handler === undefined || !hasValidFlushMode(args)) client.reply(REPLY_SYNTAX);
  else replyAsync(client, handler(client, args));
}

/**
 * Checks whether FLUSHALL goes to the servers as it is, because the client may empty all that they have. An upstream
 * that denies or has renamed the command can then refuse it.
 */
export function forwardsFlushAll({ context, session }: Client): boolean {
  return context.options.servesAllDatabases && session.tenant === null;
}

/** Returns the FLUSHDB that does one database's share of FLUSHALL, which would also delete the bookkeeping database. */
export function toFlushPart(args: readonly Buffer[]): readonly (string | Buffer)[] {
  // A tagged command is spelled in a special mix of cases, from which a backup can tell why keys were deleted.
  return [TAGGED_COMMANDS.flushAll, ...args.slice(1)];
}

/** Empties all databases that the client may flush on the servers of its port. */
export async function flushAll(client: Client, args: readonly Buffer[]): Promise<Buffer> {
  if (forwardsFlushAll(client)) return sendToAll(client, COMMAND_ID.FLUSHALL, args);
  const reply = await flushDatabase(client, client, args);
  return isError(reply) ? reply : flushOtherDatabases(client, args);
}

/** Runs the part of FLUSHALL that concerns other databases than the client's. */
export async function flushOtherDatabases(
  client: Client,
  args: readonly Buffer[],
): Promise<Buffer> {
  const { context, session } = client;
  const { upstream, databases } = context.options;
  // The proxy serves only the database in the upstream's URL, so there are no others.
  if (upstream !== null && databases === upstream.database + 1) return REPLY_OK;
  // `KEYS_UNKNOWN` is the error for a server that is late. Retry for as long as a backend without slots may be silent.
  const endAtMs = context.clock.monotonicMs() + context.timeouts.slotlessMs;
  let used = await fetchUsedDatabases(client);
  while (used === KEYS_UNKNOWN && context.clock.monotonicMs() < endAtMs) {
    await sleep(context.clock, OUTDATED_RETRY_MS);
    used = await fetchUsedDatabases(client);
  }
  // The client's own database is empty already.
  if (Buffer.isBuffer(used)) return mergeFlushReplies([REPLY_OK, used]);
  // An upstream may have more databases than the proxy serves. Those are left alone.
  const others = [...used].filter(
    (database) => database !== session.database && (upstream === null || database < databases),
  );
  const replies = await Promise.all(
    others.map((database) => flushDatabase(client, context.createInternalClient(database), args)),
  );
  return mergeFlushReplies([REPLY_OK, ...replies]);
}

/**
 * Returns the databases that have keys, or an error reply. For a cluster client, only those that its node serves count.
 */
async function fetchUsedDatabases(client: Client): Promise<ReadonlySet<number> | Buffer> {
  const reader = client.context.createInternalClient(0);
  await waitForHandover(reader);
  const { context } = reader;
  const { slots, peerStart } = context.table;
  // A target is negative without an owner, and another proxy from `peerStart` on.
  const isCovered = (target = -1): boolean =>
    !isInCluster(client) || (target >= 0 && target < peerStart);
  const parts = context.servers.map((_, target) => ({ target, command: INFO_KEYSPACE }));
  const replies = await fetchReplies(
    reader,
    parts.filter(({ target }) => isCovered(target)),
  );
  // Another proxy waits only briefly for its servers, and their last replies may lack a database.
  if (replies.some(isOutdated)) return KEYS_UNKNOWN;
  const found = replies.flatMap((reply, i) => listDatabases(toClientInfo(context, i, reply)));
  return (
    replies.find((reply) => isError(reply)) ??
    new Set(found.filter((database) => isCovered(slots[getDatabaseSlot(database)])))
  );
}

/**
 * Deletes the keys that `client` has in the database of `sender`. Tenants share their databases, so a tenant's keys are
 * found by scanning for its prefix.
 */
async function flushDatabase(
  client: Client,
  sender: Client,
  args: readonly Buffer[],
): Promise<Buffer> {
  const { tenant, keyPrefix } = client.session;
  if (tenant === null) return sendToAll(sender, COMMAND_ID.FLUSHDB, toFlushPart(args));
  const segments = keyPrefix.split(':').length - 1;
  // The tag tells a backup how many segments the tenant's prefix has.
  const tags = TAGGED_COMMANDS.flushTenantKeys;
  const name = tags[Math.min(segments, tags.length) - 1] ?? tags[0];
  const steps: Buffer[] = [];
  const error = await scanPages(sender, keyPrefix, (keys) => {
    if (keys.length > 0) steps[0] = REPLY_OK;
    return unlink(sender, name, keys.map(getBulkPayload));
  });
  // NOLOOP hides these deletions from the client, but does not apply to a flush. `onGap` invalidates its whole cache.
  if (sender.tracking?.options.isNoLoop === true) sender.tracking.onGap(null);
  return mergeFlushReplies([...steps, error ?? REPLY_OK]);
}

async function countKeys(client: Client): Promise<Buffer> {
  let count = 0;
  const error = await scanPages(client, client.session.keyPrefix, (keys) => {
    count += keys.length;
  });
  return error ?? encodeClientReply(client, (writer) => writer.integer(count));
}

/** Picks one of the first keys found, so only in a small database can every key be returned. */
async function pickRandomKey(client: Client): Promise<Buffer> {
  const { keyPrefix } = client.session;
  const found: Buffer[] = [];
  const end = await scanPages(client, keyPrefix, (keys) => {
    found.push(...keys);
    // Any buffer stops the scan. This one never reaches the client.
    return found.length < RANDOM_CANDIDATES ? null : REPLY_OK;
  });
  // A round-robin counter stands in for a random number.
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

/** Waits until no slot is blocked, because the owner of a blocked slot is unknown until its handover ends. */
async function waitForHandover({ context }: Client): Promise<void> {
  // `context.slots` is a masked copy of the table's array while any slot is blocked.
  while (context.slots !== context.table.slots) await sleep(context.clock, BLOCKED_RETRY_MS);
}

/** Runs a command on the servers that have the client's database, and resolves with the merged reply. */
export async function sendToAll(
  client: Client,
  id: number,
  args: readonly (string | Buffer)[],
): Promise<Buffer> {
  await waitForHandover(client);
  const plan = planOnAll(
    client,
    id,
    args.map((arg) => Buffer.from(arg)),
  );
  if (Buffer.isBuffer(plan)) return plan;
  return plan.merge(plan.parts, await fetchReplies(client, plan.parts));
}

/** Deletes keys with the command `name`. Resolves with the first error reply, or `null` on success. */
async function unlink(
  client: Client,
  name: string,
  keys: readonly Buffer[],
): Promise<Buffer | null> {
  if (keys.length === 0) return null;
  // Other proxies accept only one slot per command.
  const groups = [...groupBy(keys, (key) => getKeySlot(client, key, 0, key.length)).values()];
  const firstKeys = groups.flatMap((group) => group.slice(0, 1));
  const commands = groups.map((group) => encodeCommand([name, ...group]));
  for (;;) {
    const replies = await sendEachByKey(client, firstKeys, commands);
    // 'blocked': nothing was sent, because a slot is being handed over.
    if (replies !== 'blocked') return replies.find((reply) => isError(reply)) ?? null;
    await sleep(client.context.clock, BLOCKED_RETRY_MS);
  }
}
