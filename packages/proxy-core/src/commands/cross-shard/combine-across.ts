// Emulates commands that read several keys on one server, such as SINTERSTORE. Values from other slots are first
// copied to temporary keys in the slot of the first key; these expire if the proxy crashes. The command itself is
// atomic, but the copies are not a consistent snapshot.
import { randomBytes } from 'node:crypto';
import { COMMAND_ID } from '@undermoon/commands';
import { keySlot } from '@undermoon/slots';
import { createKeyInSameSlot } from './key-in-slot.ts';
import { isError, REPLY_OK } from '../../protocol/replies.ts';
import { areTogether } from '../../forwarding/shard-slots.ts';
import type { Client } from '../../request/context.ts';
import { replyAsync, restoreFrom, sendByKey, sendInBatches } from '../fan-out/send-by-key.ts';
import { getBackendKind } from '../../routing/backend-kind.ts';
import { isUnsent } from '../../protocol/failure-replies.ts';

/** TTL of the temporary keys, in case they are never deleted. */
const TEMPORARY_TTL_MS = 60_000;

/** Each of these writes to at most one key (see `orderDestinationFirst`), and none returns key names. */
export const MULTI_SOURCE_COMMANDS: ReadonlySet<number> = new Set([
  COMMAND_ID.BITOP,
  COMMAND_ID.GEORADIUS,
  COMMAND_ID.GEORADIUSBYMEMBER,
  COMMAND_ID.GEOSEARCHSTORE,
  COMMAND_ID.LCS,
  COMMAND_ID.PFCOUNT,
  COMMAND_ID.PFMERGE,
  COMMAND_ID.SDIFF,
  COMMAND_ID.SDIFFSTORE,
  COMMAND_ID.SINTER,
  COMMAND_ID.SINTERCARD,
  COMMAND_ID.SINTERSTORE,
  COMMAND_ID.SUNION,
  COMMAND_ID.SUNIONSTORE,
  COMMAND_ID.ZDIFF,
  COMMAND_ID.ZDIFFSTORE,
  COMMAND_ID.ZINTER,
  COMMAND_ID.ZINTERCARD,
  COMMAND_ID.ZINTERSTORE,
  COMMAND_ID.ZRANGESTORE,
  COMMAND_ID.ZUNION,
  COMMAND_ID.ZUNIONSTORE,
]);

/**
 * Puts the destination key first. That is the last key for GEORADIUS … STORE, and the first key for all other
 * commands.
 */
function orderDestinationFirst(id: number, keyIndexes: readonly number[]): readonly number[] {
  const isLast = id === COMMAND_ID.GEORADIUS || id === COMMAND_ID.GEORADIUSBYMEMBER;
  return isLast ? keyIndexes.toSorted((a, b) => b - a) : keyIndexes;
}

/**
 * Runs a command whose keys are in several slots.
 * @param keys The indexes of the keys in `args`.
 * @returns `false` if no temporary key can be placed in the required slot.
 */
export function combineAcross(
  client: Client,
  id: number,
  args: readonly Buffer[],
  keys: readonly number[],
): boolean {
  const keyIndexes = orderDestinationFirst(id, keys);
  // The command runs on the server of this key.
  const home = args[keyIndexes[0] ?? 1] ?? Buffer.alloc(0);
  const copies = planCopies(client, home, args, keyIndexes);
  if (copies === null) return false;
  replyAsync(client, combineWithRetry(client, { home, args, keyIndexes }, copies));
  return true;
}

/**
 * Names the temporary keys that are needed, by argument index. Returns `null` if no name maps to the slot of
 * `home`.
 */
function planCopies(
  { context }: Client,
  home: Buffer,
  args: readonly Buffer[],
  keyIndexes: readonly number[],
): ReadonlyMap<number, Buffer> | null {
  const { table } = context;
  const getSlot = (key: Buffer): number => keySlot(key, 0, key.length);
  const homeSlot = getSlot(home);
  const slots = keyIndexes.map((index) => getSlot(args[index] ?? home));
  const { isSingleSlot } = getBackendKind(table, table.slots[homeSlot] ?? -1);
  // No copies are needed if one server has all the keys and accepts several slots in a command.
  const isNative = areTogether(context, slots) && !isSingleSlot;
  const copies = new Map<number, Buffer>();
  for (const [i, index] of keyIndexes.entries()) {
    if (isNative || slots[i] === homeSlot) continue;
    const copy = createKeyInSameSlot(home, `undermoon:reading:${randomBytes(8).toString('hex')}`);
    if (copy === null) return null;
    copies.set(index, copy);
  }
  return copies;
}

/** Runs the command, and plans it again if it could not be sent and the routing table has changed since. */
async function combineWithRetry(
  client: Client,
  command: {
    readonly home: Buffer;
    readonly args: readonly Buffer[];
    readonly keyIndexes: readonly number[];
  },
  copies: ReadonlyMap<number, Buffer>,
): Promise<Buffer> {
  const { home, args, keyIndexes } = command;
  const { table } = client.context;
  const reply = await copyAndRun(client, home, args, copies);
  // The command was never sent, and its keys may have migrated to different servers in the meantime.
  const mayRetry = copies.size === 0 && isUnsent(reply);
  if (!mayRetry || client.context.table === table) return reply;
  const nextCopies = planCopies(client, home, args, keyIndexes);
  return nextCopies === null ? reply : combineWithRetry(client, command, nextCopies);
}

/** Copies the remote keys into the slot of `home`, runs the command on the copies, and deletes them. */
async function copyAndRun(
  client: Client,
  home: Buffer,
  args: readonly Buffer[],
  copies: ReadonlyMap<number, Buffer>,
): Promise<Buffer> {
  // `restoreFrom` uses DUMP and RESTORE. A missing key gives a null reply, and its copy is then missing too.
  const copied = await sendInBatches([...copies], ([index, copy]) =>
    restoreFrom(client, args[index] ?? copy, copy, {
      isReplacing: true,
      ttlMs: TEMPORARY_TTL_MS,
    }),
  );
  const failure = copied.find((reply) => isError(reply));
  const reply =
    failure ??
    (await sendByKey(
      client,
      home,
      args.map((arg, index) => copies.get(index) ?? arg),
    ));
  const created = [...copies.values()].filter((_, i) => copied[i]?.equals(REPLY_OK) === true);
  if (created.length > 0) await sendByKey(client, home, ['UNLINK', ...created]);
  return reply;
}
