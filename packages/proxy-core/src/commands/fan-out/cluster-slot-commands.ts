import type { NodeAddress } from '@undermoon/cluster-meta';
import { parseRedisInteger } from '@undermoon/commands';
import {
  type BulkValue,
  encodeCommand,
  getReplyItems,
  getReplyText,
  type RespValue,
  ValueDecoder,
} from '@undermoon/resp';
import { SLOT_COUNT } from '@undermoon/slots';
import { sleep } from '@undermoon/runtime';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import { REPLY_NO_CONNECTION } from '../../backend/dedicated-pool.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import { errorReply } from '../../protocol/replies.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { isHiddenKey } from '../../request/internal-keys.ts';
import type { LocalClient } from '../../request/context.ts';
import { replyAsync } from '../../request/reply-async.ts';

/** The COUNT for each SCAN. A page of this size takes a fraction of a millisecond. */
const PAGE_KEYS = '500';
/** Estimated memory overhead per collected key. */
const KEY_BYTES = 64;
const SLOT_MOVED = errorReply('TRYAGAIN the slot was migrated during the scan');

/** A COUNTKEYSINSLOT or GETKEYSINSLOT request. */
interface SlotQuery {
  readonly slot: number;
  /** Maximum number of keys to return, or `null` to count them instead. */
  readonly keysMax: number | null;
}

/** Handles CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT. All other subcommands go to the admin handler. */
export function clusterCommand(client: LocalClient, args: readonly Buffer[]): void {
  const name = String(args[1]).toLowerCase();
  const isCount = name === 'countkeysinslot';
  if (!isCount && name !== 'getkeysinslot') {
    client.context.admin.handleArgs(client, args);
    return;
  }
  const [slot = 0, keysMax = null] = args.slice(2).map(parseRedisInteger);
  if (Number.isNaN(slot) || Number.isNaN(keysMax)) {
    client.reply(errorReply('ERR value is not an integer or out of range'));
  } else if (slot < 0 || slot >= SLOT_COUNT || (keysMax ?? 0) < 0) {
    client.reply(errorReply(`ERR Invalid slot${isCount ? '' : ' or number of keys'}`));
  } else run(client, { slot, keysMax });
}

/** The local servers do not run in cluster mode and have no per-slot index, so this scans their entire keyspace. */
function run(client: LocalClient, query: SlotQuery): void {
  const { slotScans, options } = client.context;
  const server = query.keysMax === 0 ? undefined : getLocalOwner(client, query.slot);
  // As in Redis Cluster, a node has no keys in a slot that it does not serve.
  if (server === undefined) {
    client.reply(encodeSlotReply(client, query, []));
  } else if (slotScans.count >= options.slotScansMax) {
    const limit = options.slotScansMax;
    client.reply(errorReply(`ERR too many slot scans in progress: at most ${limit}`));
  } else replyAsync(client, scan(client, query, server));
}

/** Runs the scan, and discards its result if the slot has left `server` meanwhile. `slotScans` counts running scans. */
async function scan(client: LocalClient, query: SlotQuery, server: NodeAddress): Promise<Buffer> {
  const { slotScans } = client.context;
  slotScans.count++;
  const found = await scanSlotKeys(client, query, server);
  slotScans.count--;
  if (Buffer.isBuffer(found)) return found;
  return getLocalOwner(client, query.slot) === server
    ? encodeSlotReply(client, query, [...found])
    : SLOT_MOVED;
}

function getLocalOwner({ context }: LocalClient, slot: number): NodeAddress | undefined {
  const { slots, localNodes } = context.table;
  return localNodes[slots[slot] ?? -1];
}

function encodeSlotReply(
  client: LocalClient,
  { keysMax }: SlotQuery,
  keys: readonly string[],
): Buffer {
  return encodeClientReply(client, (writer) => {
    if (keysMax === null) writer.integer(keys.length);
    else {
      writer.array(keys.length);
      for (const key of keys) writer.bulk(Buffer.from(key, 'latin1'));
    }
  });
}

/**
 * Scans a server for the keys of one slot on a dedicated connection. After each page it sleeps as long as the page
 * took, so other clients never wait for more than one page.
 * @returns The keys as latin1 strings, or an error reply.
 */
async function scanSlotKeys(
  client: LocalClient,
  { slot, keysMax }: SlotQuery,
  server: NodeAddress,
): Promise<ReadonlySet<string> | Buffer> {
  const { clock, dedicated, options, placement } = client.context;
  const { slotScanTimeoutMs, slotScanBytesMax } = options;
  const startedMs = clock.monotonicMs();
  await sleep(client.context.clock, 0);
  // RESP2 and database 0, the only database whose keys are spread over slots.
  const reservation = dedicated.acquire(server, 2, 0, { isBlocking: false });
  if (reservation === null) return REPLY_NO_CONNECTION;
  // SCAN may return duplicates while the server rehashes.
  const found = new Set<string>();
  let bytes = 0;
  try {
    for (let cursor = '0'; !client.underlying.isClosed;) {
      const sentMs = clock.monotonicMs();
      if (sentMs - startedMs > slotScanTimeoutMs) {
        const limit = `within ${slotScanTimeoutMs} ms (slot_scan_timeout_ms)`;
        return errorReply(`ERR slot scan did not finish ${limit}`);
      }
      const page = await fetchPage(reservation.connection, cursor);
      if (Buffer.isBuffer(page)) return page;
      for (const { value } of page.keys) {
        if (placement.getKeySlot(value) !== slot || isHiddenKey(client, value, 0, value.length))
          continue;
        found.add(value.toString('latin1'));
        bytes += value.length + KEY_BYTES;
        if (found.size === keysMax) return found;
      }
      cursor = page.cursor;
      if (cursor === '0') return found;
      if (bytes > slotScanBytesMax) {
        const limit = `${slotScanBytesMax} bytes`;
        return errorReply(`ERR the keys in this slot exceed ${limit}`);
      }
      await sleep(clock, Math.ceil(clock.monotonicMs() - sentMs));
    }
    return found;
  } finally {
    dedicated.release(reservation);
  }
}

interface Page {
  /** The cursor of the next page. */
  readonly cursor: string;
  readonly keys: readonly BulkValue[];
}

/** Fetches one SCAN page. Resolves to a buffer with an error reply on failure. */
function fetchPage(connection: BackendConnection, cursor: string): Promise<Page | Buffer> {
  return new Promise((resolve) => {
    const decoder = new ValueDecoder();
    const sink: ReplySink = {
      owner: null,
      onReplyBytes(_, bytes, start, end) {
        decoder.push(bytes.subarray(start, end));
        const reply = decoder.next();
        if (reply !== undefined) resolve(readPage(reply));
      },
      onReplyLoss: (source, _, loss) => resolve(lossReply(source, loss)),
    };
    const command = encodeCommand(['SCAN', cursor, 'COUNT', PAGE_KEYS]);
    if (connection.send(sink, command)) return;
    resolve(lossReply(connection, 'unreachable'));
  });
}

function readPage(reply: RespValue): Page | Buffer {
  if (reply.type === 'error') return errorReply(reply.value);
  const [cursor, keys] = getReplyItems(reply);
  return cursor?.type === 'bulk' && keys?.type === 'array' && keys.items.every(isBulk)
    ? { cursor: String(getReplyText(cursor)), keys: keys.items }
    : errorReply('ERR unexpected reply to SCAN from the server');
}

function isBulk(value: RespValue): value is BulkValue {
  return value.type === 'bulk';
}
