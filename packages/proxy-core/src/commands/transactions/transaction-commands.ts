// MULTI, EXEC and DISCARD. Backend connections are shared, so the proxy queues the commands itself
// (`queue-commands.ts`). EXEC sends them to one backend (`send-transaction.ts`) or divides them among several
// (`split-exec.ts`).

import { COMMAND_ID, SLOT_NONE } from '@undermoon/commands';
import { encodeCommand } from '@undermoon/resp';
import {
  errorReply,
  execAbortReply,
  hasErrorCode,
  REPLY_CROSSSLOT,
  REPLY_EXECABORT,
  REPLY_OK,
  REPLY_SLOT_DOWN,
  REPLY_CROSS_SHARD_TRANSACTION,
} from '../../protocol/replies.ts';
import { Transaction, type TransactionLimits } from '../../session/transaction.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { startExecTimer } from '../../forwarding/timed-call.ts';
import { execAtomically, findShardSlot, mayOvertakeWrites, isCommitted } from './atomic-exec.ts';
import { composeReply } from './exec-call.ts';
import type { Watching } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import { flushEverywhere } from '../scripts/script-commands.ts';
import { canPipelineSplit, canSplit, execSplit } from './split-exec.ts';
import {
  canPipeline,
  isPacked,
  REPLY_OTHER_COMPRESSION,
  sendTransaction,
} from './send-transaction.ts';
import { cacheTransactionScripts } from '../scripts/script-calls.ts';
import { mayIgnoreSlots, areTogether, isAnySlotBlocked } from '../../forwarding/shard-slots.ts';
import { checkSlotServed } from '../../forwarding/moved-reply.ts';
import { recordRedirectedSlots } from '../../forwarding/sticky-redirects.ts';
import { getCompression } from '../../forwarding/compressed-values.ts';
import { endWatch } from '../blocking/watch-commands.ts';
import { flushMessages, mayPassMessages, recordMessages } from '../../peers/message-order.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import { getBackendKind } from '../../routing/backend-kind.ts';
import { bindToUser, getScriptUser, isBoundFor } from '../../forwarding/bind-client.ts';
import type { ScriptUser } from '../../protocol/binding.ts';
import { SLOW_PATH } from '../../session/session.ts';
import { recordRefusedSelect } from '../../request/refused-select.ts';
import { getMode, splitsTransactions } from '../../forwarding/find-path.ts';
import { recordDestination, REPLY_AFTER_FAILURE } from '../../forwarding/write-kinds.ts';

const REPLY_NOT_DIVISIBLE = errorReply(
  'CROSSSLOT Keys in transaction need several shards at once, which a command for all shards such as DBSIZE rules out; send that one on its own',
);
const EXEC_BEFORE_MULTI = errorReply('ERR EXEC without MULTI');
const DISCARD_BEFORE_MULTI = errorReply('ERR DISCARD without MULTI');
const MULTI_IN_MULTI = errorReply('ERR MULTI calls can not be nested');
const RUN_AT_ONCE: ReadonlySet<number> = new Set([
  COMMAND_ID.MULTI,
  COMMAND_ID.EXEC,
  COMMAND_ID.DISCARD,
  COMMAND_ID.QUIT,
  COMMAND_ID.RESET,
]);

/** Checks whether a local command runs immediately inside MULTI instead of being queued. */
export function isRunAtOnce(id: number): boolean {
  return RUN_AT_ONCE.has(id);
}

export function multi(client: Client): void {
  const { session, context } = client;
  if (session.transaction !== null) {
    client.reply(MULTI_IN_MULTI);
    return;
  }
  const transaction = new Transaction(
    getTransactionLimits(client),
    // Where the keys may be: in any slots of one server, or in one slot as in Redis Cluster.
    context.isStandalone || mayIgnoreSlots(client) ? 'shard' : 'slot',
  );
  transaction.canBeSplit = context.isStandalone && splitsTransactions(context);
  session.beginTransaction(transaction);
  client.reply(REPLY_OK);
}

/** Returns the size limits for a client's transaction. */
export function getTransactionLimits({ context }: Client): TransactionLimits {
  const { transactionBytesMax, transactionCommandsMax } = context.options;
  return { bytesMax: transactionBytesMax, commandsMax: transactionCommandsMax };
}

export function discard(client: Client): void {
  if (client.session.transaction === null) {
    client.reply(DISCARD_BEFORE_MULTI);
    return;
  }
  abandon(client);
  client.reply(REPLY_OK);
}

/** Discards the queued commands and unwatches all keys. `endWatch` with `false` sends UNWATCH to the server. */
export function abandon(client: Client): void {
  client.session.endTransaction();
  if (client.watching !== null) client.afterReplies(() => endWatch(client, false));
}

/** Handles EXEC. The server receives either the entire MULTI … EXEC block at once or none of it. */
export function exec(client: Client): void {
  const { session } = client;
  const { transaction } = session;
  if (transaction === null) {
    client.reply(EXEC_BEFORE_MULTI);
    return;
  }
  session.endTransaction();
  // The backend connection is shared. It returns to its database inside the transaction, so all SELECTs run or none
  // does.
  if (transaction.database !== null)
    transaction.appendHidden(encodeCommand(['SELECT', `${session.database}`]));
  const isAtomic = !transaction.isAborted && isCommitted(client, transaction);
  const error = isAtomic ? null : checkExec(client, transaction);
  if (error !== null) rejectExec(client, transaction, error);
  // A watch is complete only once the earlier replies have arrived.
  else if (isAtomic && client.watching !== null)
    client.afterReplies(() => execAtomically(client, transaction, startExecTimer(client)));
  else if (isAtomic) execAtomically(client, transaction, startExecTimer(client));
  else if (transaction.forwardedCount > 0 || client.watching !== null) {
    // EXEC first waits for the client's pending replies if it could get out of order with them: when it needs the
    // connections of another server user, or could not be retried in order after a redirect.
    const { table } = client.context;
    const kind = getBackendKind(table, table.slots[transaction.slot] ?? 0);
    const mayReorder = isSplit(client, transaction)
      ? !canPipelineSplit(client, transaction)
      : (mayBeRedirected(client, transaction) && !canPipeline(client, transaction, kind)) ||
        (transaction.canBeSplit && client.watching !== null);
    const mustFollow =
      (session.slowPath & SLOW_PATH.OPERATIONS) !== 0 ||
      mayOvertakeWrites(client, transaction) ||
      mayPassMessages(client, transaction);
    if (!mayReorder && !mustFollow && isBoundFor(session, transaction.mirrorKind))
      return routeExec(client, transaction);
    // The transaction runs as the user that it was authorized for, even if that is deleted while it waits.
    const user = getScriptUser(session, transaction.mirrorKind);
    client.afterReplies(() => execLate(client, transaction, user));
  }
  // Local commands may depend on the effects of earlier commands that are still in flight.
  else client.afterReplies(() => execLocally(client, transaction));
}

/** Runs a delayed EXEC, checking it again because the routing table may have changed in the meantime. */
function execLate(client: Client, transaction: Transaction, user: ScriptUser | null): void {
  const { context, session } = client;
  // A slot is blocked while it waits for a new routing table, as in a handover. Suspend the client until then.
  if (isAnySlotBlocked(context, transaction.slots)) {
    context.park(client);
    client.whenUnparked(() => execLate(client, transaction, user));
    return;
  }
  if (session.writeOrder.followsFailure)
    return rejectExec(client, transaction, execAbortReply(REPLY_AFTER_FAILURE));
  // The keys may be on several shards by now.
  if (!transaction.isAborted && isCommitted(client, transaction))
    return execAtomically(client, transaction, startExecTimer(client));
  const error = checkExec(client, transaction);
  if (error !== null) return rejectExec(client, transaction, error);
  if (mayPassMessages(client, transaction)) {
    client.park();
    client.whenUnparked(() => execLate(client, transaction, user));
    return void flushMessages(client, transaction).then(() => client.unpark());
  }
  // Switch to the backend connections of the server user as which the transaction's scripts must run.
  bindToUser(client, user);
  // If the client's rules have changed since `user` was determined, its next command must leave these connections.
  if (user !== null && user.rules !== getScriptUser(session, user.kind)?.rules)
    session.slowPath |= SLOW_PATH.REBIND;
  routeExec(client, transaction);
}

function rejectExec(client: Client, { slots }: Transaction, error: Buffer): void {
  client.reply(error);
  recordRedirectedSlots(client, error, slots);
  if (client.watching !== null) client.afterReplies(() => endWatch(client, false));
}

/** Checks whether the transaction's backend can answer with a redirect, as proxies and Redis Cluster nodes do. */
function mayBeRedirected({ context, watching }: Client, { slot }: Transaction): boolean {
  const { table } = context;
  if (watching === null)
    return slot !== SLOT_NONE && getBackendKind(table, table.slots[slot] ?? 0).redirects;
  const index = context.groups.findIndex(({ address }) => address === watching.address);
  return index < 0 || getBackendKind(table, index).redirects;
}

function spansServers({ context }: Client, { slots }: Transaction): boolean {
  return !areTogether(context, slots);
}

/**
 * Checks whether the transaction needs the cross-shard path. On the standalone port this can apply even to a single
 * server, which cannot interpret that port's SCAN cursors.
 */
function isCrossShard(client: Client, transaction: Transaction): boolean {
  // A transaction with SELECT is only queued for a single upstream server, and must not be split.
  if (transaction.database !== null) return false;
  const { servers, isStandalone } = client.context;
  const isForAll =
    transaction.isForAll &&
    (servers.length > 1 || (isStandalone && splitsTransactions(client.context)));
  return isForAll || spansServers(client, transaction);
}

/** Checks whether a transaction without WATCH goes to `execSplit`. Another proxy may have its keys on several servers. */
function isSplit(client: Client, transaction: Transaction): boolean {
  const maySpanPeerServers =
    transaction.canBeSplit && transaction.hasSeveralSlots && mayBeRedirected(client, transaction);
  return maySpanPeerServers || isCrossShard(client, transaction);
}

/** Sends a transaction that has passed `checkExec`, whole or in parts. */
function routeExec(client: Client, transaction: Transaction): void {
  recordMessages(client, transaction);
  recordDestination(client, findShardSlot(client, transaction));
  if (client.watching !== null) execWatched(client, transaction, client.watching);
  else if (isSplit(client, transaction)) runSplitExec(client, transaction);
  else execOnServer(client, transaction);
}

/** Runs a cross-shard transaction. */
function runSplitExec(client: Client, transaction: Transaction): void {
  cacheTransactionScripts(client, transaction);
  if (transaction.isFlushingScripts) flushEverywhere(client.context);
  execSplit(client, transaction);
}

/** Runs a transaction that contains only local commands. */
function execLocally(client: Client, transaction: Transaction): void {
  client.deferReply();
  void composeReply(client, transaction, Buffer.alloc(0)).then((reply) =>
    client.replyDeferred(reply),
  );
}

/** Returns the error with which EXEC fails under the current routing table, or `null` if it can run. */
function checkExec(client: Client, transaction: Transaction): Buffer | null {
  if (transaction.scope === 'slot' && transaction.hasSeveralSlots) return REPLY_CROSSSLOT;
  const { slot, slots, needsMaster } = transaction;
  for (const one of slots) {
    const error = checkSlotServed(client.context, one, needsMaster);
    if (error !== null) return error;
  }
  if (transaction.isAborted) return getAbortReply(transaction);
  // The keys may have migrated to different servers since the commands were queued.
  if (isCrossShard(client, transaction) && !canSplit(client, transaction)) {
    const lacksLocks =
      transaction.isForAll && transaction.canBeSplit && getMode(client) !== 'unlocked';
    return execAbortReply(lacksLocks ? REPLY_NOT_DIVISIBLE : REPLY_CROSS_SHARD_TRANSACTION);
  }
  // Values were compressed, or not, when they were queued. That must match the current setting for all of them.
  // `undefined` means that no command has values.
  const { compression, isMixed } = transaction;
  const isSame = compression === undefined || compression === getCompression(client.context, slot);
  return isSame && !isMixed ? null : REPLY_OTHER_COMPRESSION;
}

/** Returns the error for an aborted transaction. It names the cause only if the client has not seen that. */
function getAbortReply({ error }: Transaction): Buffer {
  return error !== null && hasErrorCode(error, 'EXECABORT') ? error : REPLY_EXECABORT;
}

/** Runs EXEC after WATCH. The watching connection decides whether anything runs, even if its server has no commands. */
function execWatched(client: Client, transaction: Transaction, watching: Watching): void {
  const group = getTargetGroup(client, transaction);
  // The commands belong to another server than the one that watches the keys. `isAsking` means that the watch has
  // followed ASK to a Redis Cluster node that is importing the slot.
  const isElsewhere =
    !watching.isAsking &&
    transaction.forwardedCount > 0 &&
    group !== undefined &&
    group.address !== watching.address;
  const isDivided = isCrossShard(client, transaction) || (isElsewhere && transaction.canBeSplit);
  // A broken watch makes EXEC reply with null, as if a key had changed. A transaction with SELECT cannot be split. The
  // routing table does not show an importing node, so only a transaction for the watched slot can run there.
  const isBroken =
    watching.isBroken ||
    watching.listSlots().length > watching.slots.size ||
    (isElsewhere && transaction.database !== null) ||
    (watching.isAsking &&
      (isDivided || [...transaction.slots].some((slot) => !watching.slots.has(slot))));
  if (isDivided && !isBroken) {
    runSplitExec(client, transaction);
    return;
  }
  if (isElsewhere || isBroken) {
    // A server cannot check keys that are watched on another server.
    client.reply(
      isBroken ? encodeClientReply(client, (writer) => writer.nullArray()) : REPLY_CROSSSLOT,
    );
    client.afterReplies(() => endWatch(client, false));
    return;
  }
  // Another proxy may have the watched slot on a different server, so it must then get UMCTL TRANSACTION.
  transaction.watchesOtherSlot =
    transaction.canBeSplit &&
    transaction.slot !== SLOT_NONE &&
    [...watching.slots].some((slot) => slot !== transaction.slot);
  const { connection } = watching;
  const isSent = sendOrReject(client, transaction, connection);
  // An older proxy that does not support UMCTL TRANSACTION keeps watching, so it needs an UNWATCH.
  const isClean = isSent && !isPacked(transaction, connection);
  client.afterReplies(() => endWatch(client, isClean));
}

function execOnServer(client: Client, transaction: Transaction): void {
  const group = getTargetGroup(client, transaction);
  if (group === undefined) {
    client.reply(REPLY_SLOT_DOWN);
    return;
  }
  const backend = client.getBackend(group, group.pickSlot(transaction.slots));
  const isSent = sendOrReject(client, transaction, backend);
  const isPipelined = canPipeline(client, transaction, backend.options.kind);
  // Make the client's next command wait for the reply to EXEC, so that it cannot overtake the transaction.
  if (isSent && !isPipelined && mayReplyLate(transaction, backend)) client.holdInput();
}

/** Checks whether the client's reply can lag behind the server's, because of local commands or redirects. */
function mayReplyLate(transaction: Transaction, backend: BackendConnection): boolean {
  return transaction.locals.length > 0 || backend.options.kind.redirects;
}

/** Returns the server that owns the transaction's keys, or the first server if it has no keys. */
function getTargetGroup({ context }: Client, { slot }: Transaction): BackendGroup | undefined {
  return context.groups[slot === SLOT_NONE ? 0 : (context.table.slots[slot] ?? 0)];
}

/** Sends the transaction. If the server is unreachable, replies with an error and returns `false`. */
function sendOrReject(
  client: Client,
  transaction: Transaction,
  backend: BackendConnection,
): boolean {
  const group =
    client.watching?.isAsking === true
      ? client.context.groups.find(({ address }) => address === backend.options.address)
      : getTargetGroup(client, transaction);
  cacheTransactionScripts(client, transaction);
  if (transaction.isFlushingScripts) flushEverywhere(client.context);
  const isSent = group !== undefined && sendTransaction(client, transaction, group, backend);
  if (!isSent) {
    // A queued SELECT has not run. Reject further data commands, which would use the wrong database.
    if (transaction.database !== null) recordRefusedSelect(client, transaction.database);
    client.reply(lossReply(backend, 'unreachable'));
  }
  // Invalidations that the server sends after the reply must not overtake it.
  else if (mayReplyLate(transaction, backend)) client.tracking?.hold();
  return isSent;
}
