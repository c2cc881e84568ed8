// Promise-based helpers for commands that the proxy emulates in several steps, such as SORT across shards. A slot is
// blocked while it is being handed over to another server.
import { encodeCommand } from '@undermoon/resp';
import { sleep } from '@undermoon/runtime';
import { getBulkPayload, isError, REPLY_SLOT_DOWN } from '../../protocol/replies.ts';
import { whenKeysFree } from '../../forwarding/park-for-locks.ts';
import { getKeySlot, isAnySlotBlocked } from '../../forwarding/shard-slots.ts';
import type { Client } from '../../request/context.ts';
import { fetchReplies } from './fan-out-call.ts';

const BLOCKED_RETRY_MS = 5;
const NULL_BULK = Buffer.from('$-1\r\n');

/** Sends a command to the current owner of `key`, waiting first if its slot is blocked. */
export async function sendByKey(
  client: Client,
  key: Buffer,
  args: readonly (string | Buffer)[],
): Promise<Buffer> {
  // In an event loop that has been destroyed, the slot would stay blocked forever.
  while (!client.context.stopped.aborted) {
    const replies = await sendEachByKey(client, [key], [encodeCommand(args)]);
    if (replies !== 'blocked') return replies[0] ?? REPLY_SLOT_DOWN;
    await sleep(client.context.clock, BLOCKED_RETRY_MS);
  }
  return REPLY_SLOT_DOWN;
}

/**
 * Sends `commands[i]` to the owner of `keys[i]`. Returns `blocked`, without sending anything, if any of the slots
 * is blocked.
 */
export function sendEachByKey(
  client: Client,
  keys: readonly Buffer[],
  commands: readonly Buffer[],
): Promise<readonly Buffer[] | 'blocked'> {
  const { context } = client;
  const slots = keys.map((key) => getKeySlot(client, key, 0, key.length));
  const send = (): Promise<readonly Buffer[]> | 'blocked' => {
    if (isAnySlotBlocked(context, slots)) return 'blocked';
    // A negative target has no backend, and its command gets an error reply.
    const targets = slots.map((slot) => context.table.slots[slot] ?? -1);
    return fetchReplies(
      client,
      commands.map((command, i) => ({ target: targets[i] ?? -1, slot: slots[i], command })),
    );
  };
  // They must be sent during the wake-up, before the next transaction takes a key.
  return new Promise((resolve) => whenKeysFree(client, keys, slots, () => resolve(send())));
}

export interface RestoreOptions {
  readonly isReplacing: boolean;
  /** Default: the TTL of the source. */
  readonly ttlMs?: number;
  /** The client whose database has the destination. Default: the one that reads the source. */
  readonly writer?: Client;
}

/**
 * Copies a value with DUMP and RESTORE.
 * @returns The reply to RESTORE, or an error from the source, or a null reply if the source does not exist.
 */
export async function restoreFrom(
  client: Client,
  source: Buffer,
  destination: Buffer,
  { isReplacing, ttlMs, writer = client }: RestoreOptions,
): Promise<Buffer> {
  const [dump, ttl] = await Promise.all([
    sendByKey(client, source, ['DUMP', source]),
    ttlMs === undefined ? sendByKey(client, source, ['PTTL', source]) : Buffer.from(`:${ttlMs}`),
  ]);
  if (isError(dump) || isNothing(dump)) return dump;
  if (isError(ttl)) return ttl;
  // PTTL is -2 or 0 for a key that has expired since DUMP, and -1 without a TTL, which is 0 for RESTORE.
  const pttl = Number(ttl.toString('latin1', 1));
  if (pttl === -2 || pttl === 0) return NULL_BULK;
  const remainingMs = Math.max(0, pttl);
  const restore = ['RESTORE', destination, String(remainingMs), getBulkPayload(dump)];
  return sendByKey(writer, destination, isReplacing ? [...restore, 'REPLACE'] : restore);
}

/** Checks for a null reply or the integer 0. */
export function isNothing(reply: Buffer): boolean {
  return /^(?:\$-1|_|:0)\r/.test(reply.toString('latin1', 0, 4));
}

/** Checks for an error reply that leaves the outcome of the command unknown. */
export function isOutcomeUnknown(reply: Buffer): boolean {
  return isError(reply) && reply.includes('may have been executed');
}

/** Sending this many commands one by one takes a few milliseconds. */
export const BATCH_SIZE = 1000;

/** Calls `send` for each item, and waits for the replies after each batch, so that other clients get their turn. */
export async function sendInBatches<Item, Reply>(
  items: readonly Item[],
  send: (item: Item) => Promise<Reply>,
): Promise<Reply[]> {
  const replies: Reply[] = [];
  for (let i = 0; i < items.length; i += BATCH_SIZE)
    replies.push(...(await Promise.all(items.slice(i, i + BATCH_SIZE).map(send))));
  return replies;
}
