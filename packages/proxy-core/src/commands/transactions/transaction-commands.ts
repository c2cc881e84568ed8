import { COMMAND_ID, SLOT_NONE } from '@undermoon/commands';
import {
  errorReply,
  execAbortReply,
  REPLY_CROSSSLOT,
  REPLY_EXECABORT,
  REPLY_OK,
  REPLY_SLOT_DOWN,
  REPLY_TRANSACTION_APART,
} from '../../protocol/replies.ts';
import { Transaction, type TransactionLimits } from '../../session/transaction.ts';
import type { BackendConnection } from '../../backend/backend-connection.ts';
import type { BackendGroup } from '../../backend/backend-pool.ts';
import { composeReply } from './exec-call.ts';
import type { Client, ProxyContext, Watching } from '../../request/proxy-context.ts';
import { flushEverywhere } from '../scripts/script-commands.ts';
import { canSplit, execSplit } from './split-exec.ts';
import { isPacked, REPLY_OTHER_COMPRESSION, sendTransaction } from './send-transaction.ts';
import { noteExecuted } from '../scripts/script-calls.ts';
import { areTogether, isAnyHeld } from '../../forwarding/shard-slots.ts';
import { slotRefusal } from '../../forwarding/moved-reply.ts';
import { compressionOf } from '../../forwarding/compressed-values.ts';
import { endWatch } from '../blocking/watch-commands.ts';
import { written } from '../../request/encode-reply.ts';
import { lossReply } from '../../backend/loss-reply.ts';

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

/** Whether a command that the proxy answers runs at once between MULTI and EXEC, instead of being queued. */
export function isRunAtOnce(id: number): boolean {
  return RUN_AT_ONCE.has(id);
}

export function multi(client: Client): void {
  const { session, context } = client;
  if (session.transaction !== null) {
    client.reply(MULTI_IN_MULTI);
    return;
  }
  const transaction = new Transaction(limitsOf(client), context.isPlain ? 'shard' : 'slot');
  transaction.canBeSplit = context.isPlain && maySplit(context);
  session.beginTransaction(transaction);
  client.reply(REPLY_OK);
}

/** Whether several servers may run one transaction, each its part. */
export function maySplit({ options, compression }: ProxyContext): boolean {
  return options.splitTransactions && compression === null;
}

/** How much a client may queue. */
export function limitsOf({ context }: Client): TransactionLimits {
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

/** Forgets the queued commands and the watched keys. */
export function abandon(client: Client): void {
  client.session.endTransaction();
  if (client.watching !== null) client.whenQuiet(() => endWatch(client, false));
}

/** EXEC: the server gets everything that was queued as one piece between MULTI and EXEC, or nothing. */
export function exec(client: Client): void {
  const { session } = client;
  const { transaction } = session;
  if (transaction === null) {
    client.reply(EXEC_BEFORE_MULTI);
    return;
  }
  session.endTransaction();
  const refusal = execRefusal(client, transaction);
  if (refusal !== null) refuseExec(client, refusal);
  else if (transaction.forwardedCount > 0 || client.watching !== null) {
    // An earlier reply of another proxy may still wait for a redirected command.
    const isLate =
      isForPeer(client, transaction) ||
      isForSeveral(client, transaction) ||
      (transaction.canBeSplit && client.watching !== null);
    if (isLate) client.whenQuiet(() => execLate(client, transaction));
    else execOn(client, transaction);
  }
  // The proxy's own answers may depend on replies that are still to come.
  else client.whenQuiet(() => execHere(client, transaction));
}

/** The routing table may have changed while earlier replies came. */
function execLate(client: Client, transaction: Transaction): void {
  const { context } = client;
  if (isAnyHeld(context, transaction.slots)) {
    context.park(client);
    client.whenUnparked(() => execLate(client, transaction));
    return;
  }
  const refusal = execRefusal(client, transaction);
  if (refusal === null) execOn(client, transaction);
  else refuseExec(client, refusal);
}

function refuseExec(client: Client, refusal: Buffer): void {
  client.reply(refusal);
  if (client.watching !== null) client.whenQuiet(() => endWatch(client, false));
}

function isForPeer({ context, watching }: Client, { slot }: Transaction): boolean {
  const { slots, peerStart } = context.table;
  if (watching === null) return slot !== SLOT_NONE && (slots[slot] ?? 0) >= peerStart;
  const index = context.groups.findIndex(({ address }) => address === watching.address);
  return index < 0 || index >= peerStart;
}

function isApart({ context }: Client, { slots }: Transaction): boolean {
  return !areTogether(context, slots);
}

/** Whether several servers have to run it. One server behind the plain port does not know that port's cursors. */
function isForSeveral(client: Client, transaction: Transaction): boolean {
  const { servers, isPlain } = client.context;
  const isForAll =
    transaction.isForAll && (servers.length > 1 || (isPlain && maySplit(client.context)));
  return isForAll || isApart(client, transaction);
}

function execOn(client: Client, transaction: Transaction): void {
  const { watching } = client;
  // Another proxy may have the keys at several servers.
  const isOpen =
    transaction.canBeSplit && transaction.hasSeveralSlots && isForPeer(client, transaction);
  if (watching === null && (isOpen || isForSeveral(client, transaction))) {
    runSplitExec(client, transaction);
  } else if (watching === null) execOnServer(client, transaction);
  else execWatched(client, transaction, watching);
}

/** Runs a transaction for several servers. */
function runSplitExec(client: Client, transaction: Transaction): void {
  noteExecuted(client, transaction);
  if (transaction.isFlushingScripts) flushEverywhere(client.context);
  execSplit(client, transaction);
}

/** Runs a transaction without a command for a server. */
function execHere(client: Client, transaction: Transaction): void {
  client.deferReply();
  void composeReply(client, transaction, Buffer.alloc(0)).then((reply) =>
    client.replyDeferred(reply),
  );
}

function execRefusal(client: Client, transaction: Transaction): Buffer | null {
  if (transaction.scope === 'slot' && transaction.hasSeveralSlots) return REPLY_CROSSSLOT;
  const { slot, slots, needsMaster } = transaction;
  for (const one of slots) {
    const refusal = slotRefusal(client.context, one, needsMaster);
    if (refusal !== null) return refusal;
  }
  // The keys were at one server when the commands were queued, or the commands could be split.
  if (isForSeveral(client, transaction) && !canSplit(client, transaction)) {
    return execAbortReply(REPLY_TRANSACTION_APART);
  }
  if (transaction.isAborted) return abortOf(client, transaction);
  const { compression, isMixed } = transaction;
  const isSame = compression === undefined || compression === compressionOf(client.context, slot);
  return isSame && !isMixed ? null : REPLY_OTHER_COMPRESSION;
}

/** As in Redis, EXEC tells of a script only as long as that runs. */
function abortOf({ context }: Client, { refusal }: Transaction): Buffer {
  const isBusy = refusal?.toString('latin1').startsWith('-BUSY ') === true;
  const isRunning = isBusy && context.servers.some(({ isSilent }) => isSilent);
  return refusal !== null && isRunning ? execAbortReply(refusal) : REPLY_EXECABORT;
}

/** The connection that watches the keys decides whether anything runs, even if no command is for its server. */
function execWatched(client: Client, transaction: Transaction, watching: Watching): void {
  const group = groupOf(client, transaction);
  const isElsewhere =
    transaction.forwardedCount > 0 && group !== undefined && group.address !== watching.address;
  const isSplit = isForSeveral(client, transaction) || (isElsewhere && transaction.canBeSplit);
  if (isSplit && !watching.isBroken) {
    runSplitExec(client, transaction);
    return;
  }
  if (isElsewhere || watching.isBroken) {
    // A server cannot compare the watched keys of another one.
    const isChanged = watching.isBroken;
    client.reply(isChanged ? written(client, (writer) => writer.nullArray()) : REPLY_CROSSSLOT);
    client.whenQuiet(() => endWatch(client, false));
    return;
  }
  const { connection } = watching;
  if (sendOrRefuse(client, transaction, connection)) {
    // A proxy of an older version, which does not know this form, goes on watching.
    const isClean = !isPacked(transaction, connection);
    client.whenQuiet(() => endWatch(client, isClean));
  }
}

function execOnServer(client: Client, transaction: Transaction): void {
  const group = groupOf(client, transaction);
  if (group === undefined) {
    client.reply(REPLY_SLOT_DOWN);
    return;
  }
  const backend = client.backendOf(group);
  const isSent = sendOrRefuse(client, transaction, backend);
  if (isSent && isStalling(transaction, backend)) client.whenQuiet(doNothing);
}

/** Whether the reply may come later than the server's own. */
function isStalling(transaction: Transaction, backend: BackendConnection): boolean {
  return transaction.locals.length > 0 || backend.options.isPeer;
}

/** The server of the transaction's keys; the first server if there are none. */
function groupOf({ context }: Client, { slot }: Transaction): BackendGroup | undefined {
  return context.groups[slot === SLOT_NONE ? 0 : (context.table.slots[slot] ?? 0)];
}

/** False: the client was told that the server cannot be reached. */
function sendOrRefuse(
  client: Client,
  transaction: Transaction,
  backend: BackendConnection,
): boolean {
  const group = groupOf(client, transaction);
  noteExecuted(client, transaction);
  if (transaction.isFlushingScripts) flushEverywhere(client.context);
  const isSent = group !== undefined && sendTransaction(client, transaction, group, backend);
  if (!isSent) client.reply(lossReply(backend, 'unreachable'));
  // Invalidations that the server sends after the reply must not overtake it.
  else if (isStalling(transaction, backend)) client.tracking?.hold();
  return isSent;
}

/** As the action of `whenQuiet` it only makes later commands wait until EXEC is answered. */
function doNothing(): void {}
