// Applies the rules of `session/write-order.ts` to commands and routes.
import {
  COMMAND_FLAG,
  COMMAND_ID,
  COMMAND_NAMES,
  hasFlag,
  isWritingScript,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { errorReply } from '../protocol/replies.ts';
import type { Client } from '../request/context.ts';
import { WRITE_KIND } from '../session/write-order.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import type { Routes } from '../request/routes.ts';
import { hasOneShard } from '../routing/routing-table.ts';

export const REPLY_AFTER_FAILURE: Buffer = errorReply(
  'CLUSTERDOWN the command was not executed, because an earlier one in its pipeline may have failed',
);

const { NONE, PLAIN, ORDERED, MESSAGE } = WRITE_KIND;
/** The commands that only store a value. Every other write is ordered. */
const PLAIN_WRITES = /^(?:set|p?setex|mset|hm?set|restore)$/;
const KINDS = Uint8Array.from(COMMAND_NAMES, (name, id) => {
  if (PLAIN_WRITES.test(name)) return PLAIN;
  if (/^s?publish$/.test(name)) return MESSAGE;
  const wrapsWrites = name === 'exec' || name === 'umforward' || isWritingScript(name);
  return wrapsWrites || hasFlag(id, COMMAND_FLAG.WRITE) ? ORDERED : NONE;
});
/** The entry of `COMMON_KINDS` for a command that needs `findWriteKind`. */
export const UNCOMMON = 8;
/** The kinds of the plain commands on data, which are reads if they have none. SET may have options. */
export const COMMON_KINDS: Uint8Array = KINDS.map((kind, id) => {
  if (hasFlag(id, COMMAND_FLAG.READONLY)) return NONE;
  return hasFlag(id, COMMAND_FLAG.WRITE) ? kind : UNCOMMON;
});
const LOWER_CASE = 0x20;
const [LETTER_E, LETTER_K, LETTER_P] = [0x65, 0x6b, 0x70];

/**
 * Returns the `WRITE_KIND` of the command that was scanned last, outside MULTI.
 * @param isRead True if it needs no replica's acknowledgement.
 * @param keyIndex The scanner's index of the first argument: 0 if it has skipped the command's name, or else 1.
 */
export function findWriteKind(
  id: number,
  isRead: boolean,
  bytes: Buffer,
  { argc, argStart }: RequestScanner,
  keyIndex: number,
): number {
  const kind = id < 0 ? ORDERED : KINDS[id]!;
  if (isRead) return kind & MESSAGE;
  const optionCount = argc - keyIndex - 2;
  if (id !== COMMAND_ID.SET || optionCount <= 0) return kind;
  // SET is plain with an expiry, but not with a condition or GET. The first letter tells its options apart.
  const letter = bytes[argStart[keyIndex + 2]!]! | LOWER_CASE;
  if (optionCount === 1) return letter === LETTER_K ? PLAIN : ORDERED;
  return optionCount === 2 && (letter === LETTER_E || letter === LETTER_P) ? PLAIN : ORDERED;
}

/**
 * Names the commands for a backend that stay in order with those for `slot`. Another proxy turns single slots back, while
 * they are handed over or a key stays locked, and meanwhile runs the commands for the others.
 */
export function findLane({ table }: Routes, group: BackendGroup | undefined, slot: number): number {
  return group?.isProxy === true && !hasOneShard(table) ? slot : -1;
}

/** Checks whether the current command could overtake a write if it went to the shard of `slot`, or anywhere with -1. */
export function mayOvertake({ context, session }: Client, slot: number): boolean {
  const { writeOrder, database } = session;
  if (writeOrder.kind === NONE) return false;
  const group = slot < 0 ? undefined : context.groups[context.table.slots[slot]!];
  return writeOrder.mustWait(group ?? null, findLane(context, group, slot), database);
}

/** Must be called when the current command is sent to the shard of `slot`, or later writes to it wait needlessly. */
export function recordDestination({ context, session }: Client, slot: number): void {
  const { writeOrder, database } = session;
  if (writeOrder.kind === NONE) return;
  const group = slot < 0 ? undefined : context.groups[context.table.slots[slot]!];
  writeOrder.recordSent(group ?? null, findLane(context, group, slot), database);
}
