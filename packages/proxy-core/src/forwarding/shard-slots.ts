import { COMMAND_ID, SLOT_NONE, SLOTS_DIFFER } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { splitOf } from '../protocol/split-command.ts';
import { REPLY_TRANSACTION_APART } from '../protocol/replies.ts';
import { SLOT_HELD, SLOT_UNCOVERED } from '../routing/routing-table.ts';
import type { Client, ProxyContext } from '../request/proxy-context.ts';
import type { Routes } from '../request/routes.ts';

/**
 * Whether the keys of a command may be in any slots of one server. That is so on the plain port, for transactions and
 * WATCH.
 */
export function isForShard({ context, session }: Client, id: number): boolean {
  if (session.transaction !== null) return session.transaction.scope === 'shard';
  return context.isPlain && id === COMMAND_ID.WATCH;
}

/** The slots of the keys that were found last. */
export function slotsOfKeys(
  { keys }: ProxyContext,
  { argStart, argEnd }: RequestScanner,
  bytes: Buffer,
): ReadonlySet<number> {
  const slots = new Set<number>();
  for (let i = 0; i < keys.count; i++) {
    const argument = keys.indexes[i] ?? 0;
    slots.add(keySlot(bytes, argStart[argument] ?? 0, argEnd[argument] ?? 0));
  }
  return slots;
}

/** One of the command's slots, if a single server or another proxy has all of them; else SLOTS_DIFFER. */
export function slotOfShard(
  { context, session }: Client,
  id: number,
  slots: ReadonlySet<number>,
): number {
  const [first = SLOT_NONE] = slots;
  // The command is refused anyway, wherever its keys are.
  const isRefused = id === COMMAND_ID.WATCH && session.transaction !== null;
  const isSplit = session.transaction?.canBeSplit === true && splitOf(id) !== null;
  return isRefused || isSplit || areTogether(context, slots) ? first : SLOTS_DIFFER;
}

/** Whether a single server or another proxy has all of these slots. */
export function areTogether({ table }: Routes, slots: Iterable<number>): boolean {
  let target: number | undefined;
  for (const slot of slots) {
    target ??= table.slots[slot];
    if (table.slots[slot] !== target) return false;
  }
  return true;
}

/** Whether a command for any of these slots has to wait. */
export function isAnyHeld({ slots, table }: Routes, asked: Iterable<number>): boolean {
  if (slots === table.slots) return false;
  for (const slot of asked) if (slots[slot] === SLOT_HELD) return true;
  return false;
}

/** The same for the keys that were found last. */
export function areKeysHeld(
  context: ProxyContext,
  scanner: RequestScanner,
  bytes: Buffer,
): boolean {
  if (context.slots === context.table.slots) return false;
  return isAnyHeld(context, slotsOfKeys(context, scanner, bytes));
}

/**
 * The error for keys that are at another server than the other keys of the same transaction, or than the watched
 * keys; null: they are at the same one. Clients of the cluster port get the error from EXEC, as in Redis Cluster.
 */
export function shardRefusal(client: Client, id: number, slot: number): Buffer | null {
  const { context, session, watching } = client;
  // WATCH inside of a transaction is refused anyway.
  const isRefused = id === COMMAND_ID.WATCH && session.transaction !== null;
  if (isRefused || !isForShard(client, id)) return null;
  const { slots } = context.table;
  const target = slots[slot] ?? SLOT_UNCOVERED;
  const queued = session.transaction?.slot ?? SLOT_NONE;
  const canBeSplit = session.transaction?.canBeSplit === true;
  const isElsewhere = !canBeSplit && queued !== SLOT_NONE && slots[queued] !== target;
  const isWatching = watching !== null && !watching.isBroken;
  const isUnwatched =
    !canBeSplit && isWatching && context.groups[target]?.address !== watching.address;
  return isElsewhere || isUnwatched ? REPLY_TRANSACTION_APART : null;
}
