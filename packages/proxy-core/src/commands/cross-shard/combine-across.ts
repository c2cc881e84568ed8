// Emulates commands that read several keys on one server, such as SINTER and SINTERSTORE. Values from other slots are
// first copied to temporary keys. The command itself is atomic, but the copies are not a consistent snapshot.
//
// A write runs in the slot of its destination, and its copies expire if the proxy crashes. A read runs in the slot of
// its largest input, in one script with its copies (see `copying-read.ts`).
import { randomBytes } from 'node:crypto';
import { COMMAND_FLAG, COMMAND_ID, commandName, hasFlag } from '@undermoon/commands';
import { createKeyInSameSlot } from './key-in-slot.ts';
import { COPY_PREFIX, COPYING_READ } from '../../protocol/copying-read.ts';
import { getBulkPayload, isError, REPLY_OK } from '../../protocol/replies.ts';
import { areTogether } from '../../forwarding/shard-slots.ts';
import type { Client } from '../../request/context.ts';
import { isNothing, restoreFrom, sendByKey, sendInBatches } from '../fan-out/send-by-key.ts';
import { replyAsync } from '../../request/reply-async.ts';
import { isUnavailable } from '../fan-out/available-servers.ts';
import { getBackendKind } from '../../routing/backend-kind.ts';
import { isUnsent } from '../../protocol/failure-replies.ts';

/** TTL of the temporary keys, in case they are never deleted. */
const TEMPORARY_TTL_MS = 60_000;
/** Lua passes fewer than 8000 arguments to a command. A longer read runs like a write. */
const SCRIPT_ARGS_MAX = 7000;
/** A read whose result may have as many members as a value of this size also runs like a write, where it can. */
const SCRIPT_RESULT_BYTES_MAX = 4_194_304;
const REFUSED = /^-(?:NOPERM|OOM|NOREPLICAS|MISCONF) /;

interface Command {
  readonly id: number;
  readonly args: readonly Buffer[];
  readonly keyIndexes: readonly number[];
  /** The command runs on the server of this key. */
  readonly home: Buffer;
}

/** The names of the temporary keys, by argument index. */
type Copies = ReadonlyMap<number, Buffer>;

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
 */
export function combineAcross(
  client: Client,
  id: number,
  args: readonly Buffer[],
  keys: readonly number[],
): void {
  const keyIndexes = orderDestinationFirst(id, keys);
  const home = args[keyIndexes[0] ?? 1] ?? Buffer.alloc(0);
  const command = { id, args, keyIndexes, home };
  replyAsync(client, combineWithRetry(client, command, planCopies(client, command)));
}

/** Names the temporary keys that are needed. */
function planCopies({ context }: Client, { home, args, keyIndexes }: Command): Copies {
  const { table } = context;
  const getSlot = (key: Buffer): number => context.placement.getKeySlot(key);
  const homeSlot = getSlot(home);
  const slots = keyIndexes.map((index) => getSlot(args[index] ?? home));
  const { isSingleSlot } = getBackendKind(table, table.slots[homeSlot] ?? -1);
  // No copies are needed if one server has all the keys and accepts several slots in a command.
  const isNative = areTogether(context, slots) && !isSingleSlot;
  const copies = new Map<number, Buffer>();
  for (const [i, index] of keyIndexes.entries()) {
    if (isNative || slots[i] === homeSlot) continue;
    const name = COPY_PREFIX + randomBytes(8).toString('hex');
    copies.set(index, createKeyInSameSlot(home, name, context.placement));
  }
  return copies;
}

/** Runs the command, and plans it again if it could not be sent and the routing table has changed since. */
async function combineWithRetry(client: Client, command: Command, copies: Copies): Promise<Buffer> {
  const { table } = client.context;
  const isRead =
    hasFlag(command.id, COMMAND_FLAG.READONLY) && command.args.length <= SCRIPT_ARGS_MAX;
  const reply = await (isRead && copies.size > 0 ? readAtLargest : copyAndRun)(
    client,
    command,
    copies,
  );
  // The command was never sent, and its keys may have migrated to different servers in the meantime.
  const mayRetry = copies.size === 0 && isUnsent(reply);
  if (!mayRetry || client.context.table === table) return reply;
  return combineWithRetry(client, command, planCopies(client, command));
}

/** Runs a read in the slot of its largest input. */
async function readAtLargest(client: Client, command: Command): Promise<Buffer> {
  const { args, keyIndexes, home } = command;
  const keys = keyIndexes.map((index) => args[index] ?? home);
  const usages = await sendInBatches(keys, (key) =>
    sendByKey(client, key, ['MEMORY', 'USAGE', key]),
  );
  const unreachable = usages.find(isUnavailable);
  if (unreachable !== undefined) return unreachable;
  // A missing key counts as empty, and so does one whose server rejects the command.
  const sizes = usages.map((usage) => Math.max(0, Number(usage.toString('latin1', 1)) || 0));
  const largest = { ...command, home: keys[sizes.indexOf(Math.max(...sizes))] ?? home };
  const copies = planCopies(client, largest);
  // A migration has brought the keys together in the meantime.
  if (copies.size === 0) return combineWithRetry(client, largest, copies);
  // A script is three to six times slower at returning a large result. Each way is tried if the server refuses the other.
  const name = commandName(command.id);
  const resultBytes = /union|diff/.test(name) ? Math.max(...sizes) : Math.min(...sizes);
  const isLarge = resultBytes > SCRIPT_RESULT_BYTES_MAX && !/card|count/.test(name);
  const reply = await (isLarge ? copyAndRun : readInScript)(client, largest, copies);
  if (!REFUSED.test(reply.toString('latin1', 0, 12))) return reply;
  return (isLarge ? readInScript : copyAndRun)(client, largest, copies);
}

/** Sends the values of the remote keys along with a script that runs the command in the slot of `home`. */
async function readInScript(client: Client, command: Command, copies: Copies): Promise<Buffer> {
  const { args, keyIndexes, home } = command;
  const keys = keyIndexes.map((index) => args[index] ?? home);
  const sources = [...copies.keys()].map((index) => args[index] ?? home);
  const dumps = await sendInBatches(sources, (key) => sendByKey(client, key, ['DUMP', key]));
  const failure = dumps.find((dump) => isError(dump));
  if (failure !== undefined) return failure;
  const renamed = args.map((arg, index) => copies.get(index) ?? arg);
  const inPlace = keys.filter((_, i) => !copies.has(keyIndexes[i] ?? 0));
  const call = ['EVAL', COPYING_READ, String(keys.length), ...copies.values(), ...inPlace];
  const header = [String(client.session.protocol), String(copies.size)];
  const payloads = dumps.map((dump) => (isNothing(dump) ? '' : getBulkPayload(dump)));
  return sendByKey(client, home, [...call, ...header, ...payloads, ...renamed]);
}

/** Copies the remote keys into the slot of `home`, runs the command on the copies, and deletes them. */
async function copyAndRun(
  client: Client,
  { home, args }: Command,
  copies: Copies,
): Promise<Buffer> {
  // The copies are writes, which must stay off the connections for reads. The one pending reply is this command's.
  if (copies.size > 0 && client.pendingReplies === 1) client.session.usesReadQueue = false;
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
