import type { NodeAddress } from '@undermoon/cluster-meta';
import { integerOf } from '@undermoon/commands';
import {
  encodeCommand,
  textOf,
  ValueDecoder,
  type BulkValue,
  type RespValue,
} from '@undermoon/resp';
import { keySlot, SLOT_COUNT } from '@undermoon/slots';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import { REPLY_NO_CONNECTION } from '../../backend/dedicated-pool.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import { errorReply } from '../../protocol/replies.ts';
import { written } from '../../request/encode-reply.ts';
import type { AnsweredClient } from '../../request/proxy-context.ts';
import { answerWith, pause } from './ask-server.ts';

/** A server looks at so many keys at a time, which takes a fraction of a millisecond. */
const PAGE_KEYS = '500';
/** The memory that a kept key takes besides its bytes. */
const KEY_BYTES = 64;
const SLOT_MOVED = errorReply('TRYAGAIN the slots have moved while their keys were read');

/** A question about the keys of one slot. */
interface SlotQuery {
  readonly slot: number;
  /** The most keys that are wanted. Null: only their number is. */
  readonly keysMax: number | null;
}

/** CLUSTER. This answers COUNTKEYSINSLOT and GETKEYSINSLOT; the control side answers all others. */
export function clusterCommand(client: AnsweredClient, args: readonly Buffer[]): void {
  const name = String(args[1]).toLowerCase();
  const isCount = name === 'countkeysinslot';
  if (!isCount && name !== 'getkeysinslot') {
    client.context.admin.answer(client, args);
    return;
  }
  const [slot = 0, keysMax = null] = args.slice(2).map(integerOf);
  if (Number.isNaN(slot) || Number.isNaN(keysMax)) {
    client.reply(errorReply('ERR value is not an integer or out of range'));
  } else if (slot < 0 || slot >= SLOT_COUNT || (keysMax ?? 0) < 0) {
    client.reply(errorReply(`ERR Invalid slot${isCount ? '' : ' or number of keys'}`));
  } else run(client, { slot, keysMax });
}

/** The servers beside the proxy have no index of keys by slot, so all their keys have to be read. */
function run(client: AnsweredClient, query: SlotQuery): void {
  const { slotScans, options } = client.context;
  const server = query.keysMax === 0 ? undefined : serverOf(client, query.slot);
  if (server === undefined) {
    client.reply(replyOf(client, query, []));
  } else if (slotScans.count >= options.slotScansMax) {
    const limit = `${options.slotScansMax} (slot_scans_max)`;
    client.reply(
      errorReply(`ERR too many scans for keys of slots are under way: at most ${limit}`),
    );
  } else answerWith(client, scan(client, query, server));
}

async function scan(
  client: AnsweredClient,
  query: SlotQuery,
  server: NodeAddress,
): Promise<Buffer> {
  const { slotScans } = client.context;
  slotScans.count++;
  const found = await keysOfSlot(client, query, server);
  slotScans.count--;
  if (Buffer.isBuffer(found)) return found;
  return serverOf(client, query.slot) === server ? replyOf(client, query, [...found]) : SLOT_MOVED;
}

function serverOf({ context }: AnsweredClient, slot: number): NodeAddress | undefined {
  const { slots, localNodes } = context.table;
  return localNodes[slots[slot] ?? -1];
}

function replyOf(client: AnsweredClient, { keysMax }: SlotQuery, keys: readonly string[]): Buffer {
  return written(client, (writer) => {
    if (keysMax === null) writer.integer(keys.length);
    else {
      writer.array(keys.length);
      for (const key of keys) writer.bulk(Buffer.from(key, 'latin1'));
    }
  });
}

/**
 * Reads all keys of a server, page by page, over a connection of its own. After each page it waits as long as the
 * page took, so that other clients of the server never wait longer than for one page. Returns the keys, with one
 * character per byte, or an error reply.
 */
async function keysOfSlot(
  client: AnsweredClient,
  { slot, keysMax }: SlotQuery,
  server: NodeAddress,
): Promise<ReadonlySet<string> | Buffer> {
  const { clock, dedicated, options } = client.context;
  const { slotScanTimeoutMs, slotScanBytesMax } = options;
  const startedMs = clock.monotonicMs();
  await pause(client, 0);
  const reservation = dedicated.take(server, 2, { isBlocking: false });
  if (reservation === null) return REPLY_NO_CONNECTION;
  // It is a set, because SCAN may return a key twice while the server enlarges its table.
  const found = new Set<string>();
  let bytes = 0;
  try {
    for (let cursor = '0'; !client.whole.isClosed;) {
      const sentMs = clock.monotonicMs();
      if (sentMs - startedMs > slotScanTimeoutMs) {
        const limit = `within ${slotScanTimeoutMs} ms (slot_scan_timeout_ms)`;
        return errorReply(`ERR the keys of the server could not be read ${limit}`);
      }
      const page = await pageOf(reservation.connection, cursor);
      if (Buffer.isBuffer(page)) return page;
      for (const { value } of page.keys) {
        if (keySlot(value, 0, value.length) !== slot) continue;
        found.add(value.toString('latin1'));
        bytes += value.length + KEY_BYTES;
        if (found.size === keysMax) return found;
      }
      cursor = page.cursor;
      if (cursor === '0') return found;
      if (bytes > slotScanBytesMax) {
        const limit = `${slotScanBytesMax} bytes (slot_scan_bytes_max)`;
        return errorReply(`ERR the keys of this slot take more than ${limit}`);
      }
      await pause(client, Math.ceil(clock.monotonicMs() - sentMs));
    }
    return found;
  } finally {
    dedicated.give(reservation);
  }
}

interface Page {
  /** Where the next page begins. */
  readonly cursor: string;
  readonly keys: readonly BulkValue[];
}

/** Asks a server for one page of its keys. A buffer: an error reply. */
function pageOf(connection: BackendConnection, cursor: string): Promise<Page | Buffer> {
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
    if (connection.request(sink, 1, false, command, 0, command.length)) return;
    resolve(lossReply(connection, 'unreachable'));
  });
}

function readPage(reply: RespValue): Page | Buffer {
  if (reply.type === 'error') return errorReply(reply.value);
  const [cursor, keys] = reply.type === 'array' ? reply.items : [];
  return cursor?.type === 'bulk' && keys?.type === 'array' && keys.items.every(isBulk)
    ? { cursor: String(textOf(cursor)), keys: keys.items }
    : errorReply('ERR the server answered SCAN with something else');
}

function isBulk(value: RespValue): value is BulkValue {
  return value.type === 'bulk';
}
