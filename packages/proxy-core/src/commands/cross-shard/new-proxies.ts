// A cluster client sends a command without keys to every proxy in its slot map, and no redirect tells it that the map
// is outdated. It misses keys if another proxy has got its first slots since. So if the map may be older than such a
// new proxy, the command covers that one too: the result may repeat keys, but misses none.
//
// Only a connection that has read the map shows how old it is. Libraries read it on one connection and use others, so
// theirs may predate any change. It is enough that the former owners of a new proxy's slots cover it then.
import { Buffer } from 'node:buffer';
import type { NodeAddress } from '@undermoon/cluster-meta';
import { COMMAND_ID, commandName } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import { errorReply, getBulkPayload, isError, splitElements } from '../../protocol/replies.ts';
import { filterKeyList } from '../../protocol/key-list.ts';
import { concatReplies, pickFirstReply } from '../../protocol/split-command.ts';
import { isPeerProxy } from '../../forwarding/escaped-errors.ts';
import type { Client } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { isHiddenKey } from '../../request/internal-keys.ts';
import { fetchReplies } from '../fan-out/fan-out-call.ts';
import { isNothing } from '../fan-out/send-by-key.ts';
import { isScannedForTenant, mergeFlushReplies } from '../fan-out/server-commands.ts';
import { flushAll, sendToAll } from './database-commands.ts';
import { formatCursor, parseCursor } from './scan-cursor.ts';

const { FLUSHALL, FLUSHDB, KEYS, RANDOMKEY, SCAN } = COMMAND_ID;
/** These do no harm if the client sends them to the new proxy too. */
const REPEATABLE = new Set<number>([FLUSHALL, FLUSHDB, KEYS, RANDOMKEY, SCAN]);
const UNREPEATABLE = /^(?:dbsize|function\|(?:delete|flush|load|restore))$/;
const OUTDATED = errorReply('CLUSTERDOWN A node was added; refresh the slot map and retry');
/** Added to a cursor on another proxy. Local cursors are smaller, and the sum normally fits a JavaScript number. */
const CURSOR_MARK = 2n ** 51n;
/** The position of the newest proxy in such a cursor. It counts down, unlike the low bits of a cursor of Kvrocks. */
const TOP = 16_383;

/** Returns an error that makes the client refresh its slot map, once, if the command cannot cover the new proxies. */
export function checkSlotMap(client: Client, id: number): Buffer | null {
  const { session } = client;
  const isConfined = session.transaction !== null || isScannedForTenant(client, id);
  if (REPEATABLE.has(id) ? !isConfined : !UNREPEATABLE.test(commandName(id))) return null;
  if (
    listNewProxies(client, Math.max(session.maintenance.slotMapMs, session.maintenance.refreshedMs))
      .length === 0
  )
    return null;
  session.maintenance.refreshedMs = client.context.clock.monotonicMs();
  return OUTDATED;
}

/**
 * Starts a command here and on the new proxies. Returns `null` if it concerns only this proxy.
 * @param ownReply If set, it stands in for the reply of the local servers.
 */
export function runWithNewProxies(
  client: Client,
  id: number,
  args: readonly Buffer[],
  ownReply: Buffer | null,
): Promise<Buffer> | null {
  if (!REPEATABLE.has(id) || isScannedForTenant(client, id)) return null;
  const text = id === SCAN ? String(args[1]) : '';
  const cursor = /^\d{16,28}$/.test(text) ? parseCursor(`${BigInt(text) - CURSOR_MARK}`) : null;
  const index = TOP - (cursor?.position ?? 0);
  const all = listNewProxies(client, -Infinity);
  const proxies = listUnknownProxies(client, all);
  // A client with a pool may continue a scan on a newer connection, so the cursor alone decides.
  const scanned = all[index];
  if (cursor !== null && scanned !== undefined) {
    const command = args.with(1, Buffer.from(`${cursor.inner}`));
    return runOn(client, scanned, command).then((page) => continueScan(client, page, index));
  }
  if (proxies.length === 0) return null;
  const own = ownReply ?? (id === FLUSHALL ? flushAll(client, args) : sendToAll(client, id, args));
  return Promise.resolve(own).then(async (reply) => {
    if (isError(reply) || (id === RANDOMKEY && !isNothing(reply))) return reply;
    if (id === SCAN) return continueScan(client, reply, proxies.length, true);
    const others = await Promise.all(proxies.map((proxy) => runOn(client, proxy, args)));
    if (id === FLUSHALL || id === COMMAND_ID.FLUSHDB) return mergeFlushReplies([reply, ...others]);
    const error = others.find((each) => isError(each));
    if (error !== undefined) return error;
    if (id === KEYS) return filterKeys(client, concatReplies([], [reply, ...others]));
    return others.find((each) => !isNothing(each)) ?? reply;
  });
}

/** Lists the other proxies that have got their first slots after this time, newest first. */
function listNewProxies(client: Client, sinceMs: number): NodeAddress[] {
  if (client.session.port !== 'cluster' || isPeerProxy(client)) return [];
  const arrivals = [...client.context.masterChanges.arrivals].filter(([, at]) => at > sinceMs);
  return arrivals.toSorted(([, a], [, b]) => b - a).map(([proxy]) => proxy);
}

/** Returns the start of `all` up to the last proxy that the client may not know. A cursor counts through that range. */
function listUnknownProxies(client: Client, all: readonly NodeAddress[]): readonly NodeAddress[] {
  const { slotMapMs, hasReadSlotMap } = client.session.maintenance;
  const { libraryName } = client.session.details;
  const { arrivals, successors } = client.context.masterChanges;
  // Tools such as redis-cli name no library, and address one node on purpose.
  const isUndated = !hasReadSlotMap && libraryName !== '';
  const isUnknown = (proxy: NodeAddress): boolean =>
    (arrivals.get(proxy) ?? -Infinity) > slotMapMs || (isUndated && successors.has(proxy));
  return all.slice(0, all.findLastIndex(isUnknown) + 1);
}

async function runOn(client: Client, proxy: NodeAddress, args: readonly Buffer[]): Promise<Buffer> {
  const parts = [{ target: -1, command: encodeCommand(args) }];
  const connection = client.context.dedicated.control(proxy);
  return pickFirstReply(parts, await fetchReplies(client, parts, [connection]));
}

/** Rewrites a page from the proxy with this index. Its last page leads to the next lower index, down to 0. */
function continueScan(client: Client, page: Buffer, index: number, isOwn = false): Buffer {
  const [head, keys] = splitElements(page);
  if (isError(page) || head === undefined || keys === undefined) return page;
  const inner = BigInt(String(getBulkPayload(head)));
  const position = TOP - (inner === 0n ? index - 1 : index);
  const isPlain = position > TOP || (isOwn && inner !== 0n);
  const cursor = isPlain ? inner : CURSOR_MARK + BigInt(formatCursor({ inner, position }));
  const start = encodeClientReply(client, (writer) => writer.array(2).bulk(`${cursor}`));
  return Buffer.concat([start, filterKeys(client, keys)]);
}

/** Other proxies show this one their internal keys. They have removed their stray keys themselves. */
function filterKeys(client: Client, keys: Buffer): Buffer {
  return filterKeyList(keys, (bytes, start, end) => !isHiddenKey(client, bytes, start, end));
}
