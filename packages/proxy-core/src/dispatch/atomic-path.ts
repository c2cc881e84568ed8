// Chooses the commands that take the commit protocol: those whose keys are in several slots, and signals that could
// overtake a write. It also makes other commands wait for such operations, and for locks.
import {
  COMMAND_FAMILY,
  COMMAND_ID,
  FAMILY,
  isDedicated,
  isFannedOut,
  isScript,
  SLOTS_DIFFER,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { requireDefined } from '@undermoon/runtime';
import { uncheckedKeySlot } from '@undermoon/slots/internal';
import { splitBulks } from '../commands/atomic/messages.ts';
import { followsTransaction } from '../peers/message-order.ts';
import { countReceivers } from '../commands/pubsub/publish-command.ts';
import { isError } from '../protocol/replies.ts';
import { describeCommand } from '../commands/atomic/operation.ts';
import { getShards } from '../routing/slot-shards.ts';
import { getOnlyReply, submit } from '../commands/atomic/submit.ts';
import { isPop } from '../commands/cross-shard/pop-across.ts';
import { isStreamRead } from '../commands/cross-shard/read-streams.ts';
import { execAtomically } from '../commands/transactions/atomic-exec.ts';
import { getTransactionLimits } from '../commands/transactions/transaction-commands.ts';
import { parkForReplies } from '../forwarding/command-order.ts';
import { checkCompressionSupport, compressCommand } from '../forwarding/compressed-values.ts';
import { parkForEarlierLocks, parkForLocks } from '../forwarding/park-for-locks.ts';
import { getKeySlots, mayCommit, maySplitCommands } from '../forwarding/shard-slots.ts';
import { mayOvertake, SIGNALS } from '../forwarding/signal-order.ts';
import { startCommandTimer } from '../forwarding/timed-call.ts';
import type { ScannedCall } from '../forwarding/wrap-call.ts';
import { decompressReply, getValueUse } from '../protocol/compressed-arguments.ts';
import { getSplitRule, lacksLastValue } from '../protocol/split-command.ts';
import { replyBytesMax } from '../request/buffering-sink.ts';
import type { Progress } from '../request/client.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import { hasReadQueue, isInCluster } from '../request/routes.ts';
import { hasOneShard, type RoutingTable } from '../routing/routing-table.ts';
import { SLOW_PATH } from '../session/session.ts';
import { Transaction } from '../session/transaction.ts';
import { sendScript } from './send-script.ts';

/** Checks whether the command with the keys in `context.keys` takes the protocol. It must not be a blocking one. */
export function needsCommit(
  client: Client,
  { scanner, span, id }: ScannedCall,
  slot: number,
): boolean {
  const { context, session } = client;
  if (slot !== SLOTS_DIFFER) {
    const isSignal =
      SIGNALS[id] === 1 &&
      mayOvertake(client, id, context.groups[context.table.slots[slot] ?? -1], slot);
    return isSignal && mayCommit(client);
  }
  if (!maySplitCommands(client) || id === COMMAND_ID.WATCH || lacksLastValue(id, scanner))
    return false;
  const divides = getSplitRule(id, span.bytes, scanner) !== null;
  if (!divides && (!context.isStandalone || (isScript(id) && isInCluster(client)))) return false;
  const { table } = context.splitBy ?? context;
  const hasOperations = (session.slowPath & SLOW_PATH.OPERATIONS) !== 0;
  // `forwardSplit` sends a local server such a command whole.
  if (divides && table.peerStart === 1 && hasOneShard(table)) return false;
  if (!mayCommit(client)) return false;
  // These check one key after the other, which copies nothing.
  const isPolled = isPop(id) || isStreamRead(id);
  if (!divides && !isPolled) return true;
  const shard = findCommonShard(context, table, scanner, span.bytes);
  if (shard === null) return divides && hasReadQueue(context);
  return isPolled || hasOperations || (table.slots[shard] ?? -1) >= table.peerStart;
}

/** Returns a slot of the shard that has all keys in `context.keys`, or `null` if none has. Allocates nothing. */
function findCommonShard(
  { keys }: ProxyContext,
  table: RoutingTable,
  { argStart, argEnd }: RequestScanner,
  bytes: Buffer,
): number | null {
  const shards = getShards(table);
  let first = -1;
  for (let i = 0; i < keys.count; i++) {
    const index = keys.indexes[i] ?? 0;
    const slot = uncheckedKeySlot(bytes, argStart[index] ?? 0, argEnd[index] ?? 0);
    if (i === 0) first = slot;
    else if (shards[slot] !== shards[first]) return null;
  }
  return first;
}

/** Runs a command for which `needsCommit` holds. */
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
  if (SIGNALS[id] !== 1 || session.transaction !== null) return false;
  if (pendingReplies === 0 && session.sentMessages === null) return false;
  const channel = span.bytes.subarray(scanner.argStart[1], scanner.argEnd[1]);
  if (slot < 0 && followsTransaction(client, channel) && mayCommit(client)) return true;
  if (pendingReplies === 0) return false;
  if ((session.slowPath & SLOW_PATH.OPERATIONS) !== 0) return true;
  const group =
    slot < 0
      ? context.pubsub.findPublisher(channel)
      : context.groups[context.table.slots[slot] ?? -1];
  return mayOvertake(client, id, group, slot);
}

export function publishLater(client: Client, { span, id }: ScannedCall): Progress {
  if (id !== COMMAND_ID.PUBLISH || !mayCommit(client))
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

/** Parks a client with operations in flight if its command cannot be checked against their keys. */
export function parkForOperations(client: Client, id: number): boolean {
  const { slowPath, transaction } = client.session;
  if ((slowPath & SLOW_PATH.OPERATIONS) === 0) return false;
  if (transaction !== null || id === COMMAND_ID.MULTI || id === COMMAND_ID.PUBLISH) return false;
  const hasOtherKeys =
    id === COMMAND_ID.COPY || id === COMMAND_ID.SORT || id === COMMAND_ID.SORT_RO;
  const isChecked =
    id >= 0 && COMMAND_FAMILY[id] === FAMILY.KEYS && !isDedicated(id) && !hasOtherKeys;
  return !isChecked && parkForReplies(client);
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
  const { keys, scripts, groups, table } = context;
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
  // The protocol is not available, so the signal waits with the client.
  if (
    transaction === null &&
    SIGNALS[id] === 1 &&
    mayOvertake(client, id, groups[table.slots[slot] ?? -1], slot) &&
    parkForReplies(client)
  )
    return 'parked';
  const verdict = slot < 0 ? null : parkForLocks(client, scanner, span.bytes, slot);
  if (verdict !== null) return verdict;
  const isUnchecked =
    context.loop.keyLocks.hasAny || (session.slowPath & SLOW_PATH.LOCKS_AWAITED) !== 0;
  if (!isUnchecked) return null;
  const mayUseAnyKey =
    isFannedOut(id) ||
    id === COMMAND_ID.SORT ||
    id === COMMAND_ID.SORT_RO ||
    (isScript(id) &&
      scripts.findCalled(id, span.bytes, scanner)?.facts.usesDeclaredKeysOnly !== true);
  // Only database 0 has transactions that reply before they run.
  return mayUseAnyKey && session.database === 0 ? parkForEarlierLocks(client, slot) : null;
}
