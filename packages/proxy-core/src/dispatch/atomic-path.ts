// Hands commands to the commit protocol: those that `choose-path.ts` sends there, and writes that could overtake others.
// It also makes other commands wait for such operations, and for locks.
import { COMMAND_FAMILY, COMMAND_ID, FAMILY, isDedicated, isScript } from '@undermoon/commands';
import { requireDefined } from '@undermoon/runtime';
import { splitBulks } from '../commands/atomic/messages.ts';
import { followsTransaction } from '../peers/message-order.ts';
import { countReceivers } from '../commands/pubsub/publish-command.ts';
import { isError } from '../protocol/replies.ts';
import { describeCommand } from '../commands/atomic/operation.ts';
import { getOnlyReply, submit } from '../commands/atomic/submit.ts';
import { execAtomically } from '../commands/transactions/atomic-exec.ts';
import { getTransactionLimits } from '../commands/transactions/transaction-commands.ts';
import { parkForReplies } from '../forwarding/command-order.ts';
import { checkCompressionSupport, compressCommand } from '../forwarding/compressed-values.ts';
import { parkForLocks } from '../forwarding/park-for-locks.ts';
import { getKeySlots, isSharded } from '../forwarding/shard-slots.ts';
import { checkKeysServed } from '../forwarding/moved-reply.ts';
import { connectionFor } from '../forwarding/server-connection.ts';
import { mayOvertake } from '../forwarding/write-kinds.ts';
import { WRITE_KIND } from '../session/write-order.ts';
import { startCommandTimer } from '../forwarding/timed-call.ts';
import type { ScannedCall } from '../forwarding/wrap-call.ts';
import { decompressReply, getValueUse } from '../protocol/compressed-arguments.ts';
import { replyBytesMax } from '../request/buffering-sink.ts';
import type { Progress } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { SLOW_PATH } from '../session/session.ts';
import { Transaction } from '../session/transaction.ts';
import { sendScript } from './send-script.ts';
import { getMode } from '../forwarding/find-path.ts';
import type { Path } from '../forwarding/choose-path.ts';

/**
 * Checks whether a command for the shard of `slot` becomes an operation to keep its place among the client's others. A
 * pipeline of operations commits as one batch, whereas each wait for replies would cost it a round trip.
 * @param path `null` if its keys are in one slot.
 */
export function joinsOperations(
  client: Client,
  { scanner, span, id }: ScannedCall,
  slot: number,
  path: Path | null,
): boolean {
  const { context, session, tracking } = client;
  if (path === 'direct' && (session.slowPath & SLOW_PATH.OPERATIONS) !== 0) return true;
  if (slot < 0 || !mayOvertake(client, slot) || !mayDefer(client)) return false;
  if (checkKeysServed(client, id, slot, true) !== null) return false;
  // The server of a group read makes it exact, which it cannot in a transaction.
  if (!isScript(id)) return isChecked(id) && id !== COMMAND_ID.XREADGROUP;
  // A script that may use any key would lock its whole shard.
  const facts = context.scripts.findCalled(id, span.bytes, scanner)?.facts;
  return facts?.usesDeclaredKeysOnly === true && isSharded(client) && tracking === null;
}

/** Checks whether a client's late write may become an operation, which does not run on its tracking connection. */
export function mayDefer(client: Client): boolean {
  return getMode(client) === 'replicated' && client.tracking?.options.isNoLoop !== true;
}

/** Runs a command as an operation of the protocol. It must not be a blocking one. */
export function commitCommand(client: Client, call: ScannedCall): Progress {
  const { context } = client;
  const { scanner, span, id } = call;
  if (isScript(id)) return commitScript(client, call);
  const { compression } = context;
  const use = compression && getValueUse(id, span.bytes, scanner);
  const error = use && checkCompressionSupport(compression, use);
  if (error !== null) {
    client.reply(error);
    return 'done';
  }
  const stored = use && compression.codec && compressCommand(compression.codec, scanner, span, use);
  const { bytes, start, end } = stored?.span ?? span;
  const timed = startCommandTimer(client, span, id);
  submit(client, {
    commands: [describeCommand(client, Buffer.from(bytes.subarray(start, end)))],
    toReply(result) {
      const reply = getOnlyReply(result);
      timed?.end();
      return stored?.codec ? decompressReply(reply, stored.codec, replyBytesMax(context)) : reply;
    },
  });
  return 'done';
}

/** A script is queued in a transaction of its own, which finds its source and the user that confines it. */
function commitScript(client: Client, call: ScannedCall): Progress {
  const { context, session } = client;
  const slots = getKeySlots(context, call.scanner, call.span.bytes);
  const [slot = 0] = slots;
  // `true` keeps QUEUED from the client.
  const transaction = new Transaction(getTransactionLimits(client), 'shard', true);
  transaction.canBeSplit = true;
  transaction.noteSlots(slots);
  session.beginTransaction(transaction);
  const target = Math.max(0, context.table.slots[slot] ?? 0);
  const progress = sendScript(client, { ...call, target, isKeyless: false }, slot);
  session.endTransaction();
  if (progress !== 'done') return progress;
  if (transaction.error === null)
    execAtomically(client, transaction, startCommandTimer(client, call.span, call.id));
  else client.reply(transaction.error);
  return 'done';
}

/** Checks whether a Pub/Sub command publishes a message that must follow the client's commands in flight. */
export function isLateMessage(
  client: Client,
  { scanner, span, id }: ScannedCall,
  slot: number,
): boolean {
  const { context, session, pendingReplies } = client;
  const isPublish = id === COMMAND_ID.PUBLISH || id === COMMAND_ID.SPUBLISH;
  if (!isPublish || session.transaction !== null) return false;
  if (pendingReplies === 0 && session.sentMessages === null) return false;
  const channel = span.bytes.subarray(scanner.argStart[1], scanner.argEnd[1]);
  if (slot < 0 && followsTransaction(client, channel) && getMode(client) !== 'unlocked')
    return true;
  if (pendingReplies === 0) return false;
  if ((session.slowPath & SLOW_PATH.OPERATIONS) !== 0) return true;
  const group =
    slot < 0
      ? context.pubsub.findPublisher(channel)
      : context.groups[context.table.slots[slot] ?? -1];
  if (group === undefined || !session.writeOrder.followsWrite) return false;
  return client.onlyBackend !== connectionFor(client, group, slot);
}

export function publishLater(client: Client, { span, id }: ScannedCall): Progress {
  if (id !== COMMAND_ID.PUBLISH || !client.context.isStandalone || getMode(client) === 'unlocked')
    return parkForReplies(client) ? 'parked' : 'done';
  const bytes = Buffer.from(span.bytes.subarray(span.start, span.end));
  const encodeCount = countReceivers(client, {
    channel: requireDefined(splitBulks(bytes)[1]),
    isSharded: false,
  });
  submit(client, {
    commands: [describeCommand(client, bytes)],
    toReply(result) {
      const reply = getOnlyReply(result);
      return isError(reply) ? reply : encodeCount(Number(reply.toString('latin1', 1)));
    },
  });
  return 'done';
}

/** Parks a client with operations or writes in flight if the handler of its command does not keep the order itself. */
export function parkForOperations(client: Client, id: number): boolean {
  const { slowPath, transaction, writeOrder } = client.session;
  const isLate = writeOrder.kind !== WRITE_KIND.MESSAGE && writeOrder.followsWrite;
  if (((slowPath & SLOW_PATH.OPERATIONS) === 0 && !isLate) || transaction !== null) return false;
  if (id < 0 || id === COMMAND_ID.MULTI || id === COMMAND_ID.PUBLISH) return false;
  return !isChecked(id) && parkForReplies(client);
}

/** Checks whether a command uses only the keys that it names, on the connections that clients share. */
function isChecked(id: number): boolean {
  const hasOtherKeys =
    id === COMMAND_ID.COPY || id === COMMAND_ID.SORT || id === COMMAND_ID.SORT_RO;
  return COMMAND_FAMILY[id] === FAMILY.KEYS && !isDedicated(id) && !hasOtherKeys;
}

/**
 * Makes a command that does not take the protocol wait for the client's operations, and for locks.
 * @returns `null` if it may continue, or the error if it has waited too long.
 */
export function parkBehindOthers(
  client: Client,
  { scanner, span, id }: ScannedCall,
  slot: number,
): Buffer | 'parked' | null {
  const { context, session } = client;
  const { keys } = context;
  const { operations, transaction } = session;
  if (transaction === null && operations !== null && operations.count > 0) {
    const isTaken = (index: number): boolean =>
      operations.hasKey(
        span.bytes.toString('latin1', scanner.argStart[index], scanner.argEnd[index]),
      );
    if (slot < 0 || isScript(id) || keys.indexes.subarray(0, keys.count).some(isTaken))
      return parkForReplies(client) ? 'parked' : null;
    if (operations.isOverdue) {
      client.park();
      operations.resume = () => client.unpark();
      return 'parked';
    }
  }
  // A command with keys on several shards is split next, and its parts meet the locks at their connections.
  if (slot < 0 && keys.count > 0) return null;
  return parkForLocks(client, { id, bytes: span.bytes, scanner }, slot);
}
