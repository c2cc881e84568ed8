// EXEC for a transaction that takes the commit protocol: its keys or the watched ones are on several shards, or in
// several slots of another proxy, or it could overtake a write.
import { isScript, isScriptText } from '@undermoon/commands';
import { requireDefined } from '@undermoon/runtime';
import { hashScript } from '../../forwarding/script-loading.ts';
import { countHeld, holdsPipeline, noteMiss } from '../../forwarding/script-misses.ts';
import { splitBulks } from '../atomic/messages.ts';
import { createRerun } from '../atomic/script-rerun.ts';
import { getScriptUser } from '../../forwarding/bind-client.ts';
import { parkForLockedKeys, parkForSuccessor } from '../../forwarding/park-for-locks.ts';
import { isOneShard, isSharded } from '../../forwarding/shard-slots.ts';
import type { TimedCall } from '../../forwarding/timed-call.ts';
import type { AtomicCommand, OperationResult, Rerun } from '../../request/atomic.ts';
import type { Client } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import type { Transaction } from '../../session/transaction.ts';
import { needsHome } from '../atomic/plan.ts';
import { getShards } from '../../routing/slot-shards.ts';
import { getOnlyReply, submit } from '../atomic/submit.ts';
import { endWatch } from '../blocking/watch-commands.ts';
import { cacheTransactionScripts } from '../scripts/script-calls.ts';
import { flushEverywhere } from '../scripts/script-commands.ts';
import { finishReply } from './exec-call.ts';
import { findPath, getMode, getSpread, splitsTransactions } from '../../forwarding/find-path.ts';
import type { Path } from '../../forwarding/choose-path.ts';
import { checkSlotServed } from '../../forwarding/moved-reply.ts';
import { mayOvertake } from '../../forwarding/write-kinds.ts';
import { locksWholeShards } from '../cross-shard/whole-shards.ts';
import { describeForShards, describeQueued } from './describe-transaction.ts';

/** Checks whether the transaction takes the commit protocol. */
export function isCommitted(client: Client, transaction: Transaction): boolean {
  const { watching, session } = client;
  const { canBeSplit, isForAll, isPacked, hasSeveralSlots } = transaction;
  if (isPacked || transaction.database !== null) return false;
  if (needsWholeShards(client, transaction)) return true;
  if (isForAll) return false;
  if (watching === null && !hasSeveralSlots) return joinsOperations(client, transaction);
  if (!canBeSplit) return false;
  if (!isSharded(client)) return false;
  if (findExecPath(client, transaction) === 'commit') return true;
  if (watching !== null || getMode(client) !== 'replicated') return false;
  return (session.operations?.count ?? 0) > 0 || mayOvertakeWrites(client, transaction);
}

function needsWholeShards(client: Client, transaction: Transaction): boolean {
  const { isForAll, isFlushingLater, canBeSplit } = transaction;
  return (isForAll || isFlushingLater) && canBeSplit && locksWholeShards(client);
}

/** Checks whether a transaction for one slot becomes an operation, instead of waiting for the writes that it follows. */
function joinsOperations(client: Client, transaction: Transaction): boolean {
  const { context, tracking } = client;
  const { slot, hasScripts, published } = transaction;
  if (slot < 0 || !mayOvertakeWrites(client, transaction)) return false;
  if (getMode(client) !== 'replicated' || !splitsTransactions(context)) return false;
  if (tracking?.options.isNoLoop === true || (hasScripts && !isSharded(client))) return false;
  return (
    context.isStandalone ||
    (published.length === 0 && checkSlotServed(context, slot, true) === null)
  );
}

function findExecPath(client: Client, transaction: Transaction): Path {
  const { context, watching } = client;
  const { table } = context;
  const shards = getShards(table);
  const [first = -1, ...others] = [...transaction.slots, ...(watching?.listSlots() ?? [])];
  const spread = others.some((other) => shards[other] !== shards[first])
    ? 'shards'
    : getSpread(table, first);
  if (watching !== null) return findPath(client, 'watched-transaction', spread);
  const path = findPath(client, 'transaction', spread);
  // Describing the commands is expensive, so it is done only where it can matter.
  const isIndivisible =
    path === 'parts' &&
    spread === 'shards' &&
    getMode(client) !== 'unlocked' &&
    describeQueued(client, transaction).some((command) => needsHome(command, shards));
  return isIndivisible ? findPath(client, 'indivisible-transaction', spread) : path;
}

/** Returns a slot of the shard that runs the whole transaction, or -1 if there is no such shard. */
export function findShardSlot({ context }: Client, transaction: Transaction): number {
  const { isForAll, hasSeveralSlots, slots, slot } = transaction;
  return isForAll || (hasSeveralSlots && !isOneShard(context, slots)) ? -1 : slot;
}

export function mayOvertakeWrites(client: Client, transaction: Transaction): boolean {
  return mayOvertake(client, findShardSlot(client, transaction));
}

/** Makes the EXEC of a transaction for one local server wait for the locks of its keys. See `parkForLocks`. */
export function parkExecForLocks(client: Client): Buffer | 'parked' | null {
  const { session, context, watching } = client;
  const { transaction } = session;
  if (transaction === null) return null;
  const [watchedSlot = -1] = watching?.slots ?? [];
  if (watching !== null && parkForSuccessor(client, watchedSlot)) return 'parked';
  if (!context.loop.keyLocks.hasAny) return null;
  if (transaction.isAborted || transaction.forwardedCount === 0) return null;
  if (isCommitted(client, transaction)) return null;
  const commands = describeQueued(client, transaction);
  const keys = [...commands.flatMap((command) => command.keys), ...(watching?.keys ?? [])];
  const usesAnyKey = commands.some((command) => command.usesAnyKey);
  return parkForLockedKeys(client, { keys, usesAnyKey }, transaction.slot);
}

/** Only a script without other commands can run again, because they would have passed it. */
function findRerun(client: Client, commands: readonly AtomicCommand[]): Rerun | null {
  const [command] = commands;
  if (commands.length > 1 || command?.usesAnyKey !== true || !isScriptText(command.id)) return null;
  const body = requireDefined(splitBulks(command.bytes)[1]);
  const { scripts } = client.context;
  const script = scripts.findRun(body, 0, body.length) ?? scripts.addRun(hashScript(body), body);
  if (!holdsPipeline(client, script, 'apart')) return null;
  countHeld(script, 'apart');
  return createRerun(client, script, command.bytes);
}

/** A packed transaction stands for its only command, and gets that one's reply. */
export function execAtomically(
  client: Client,
  transaction: Transaction,
  timed: TimedCall | null,
): void {
  const { session, context, watching, tracking } = client;
  cacheTransactionScripts(client, transaction);
  const isForShards = needsWholeShards(client, transaction);
  // Next to a client's script, the proxy's own would be confined to one database too.
  const flushesAll = isForShards && transaction.isFlushingLater && !transaction.hasScripts;
  if (flushesAll) transaction.isFlushingLater = false;
  let description = isForShards ? describeForShards(client, transaction, flushesAll) : null;
  const describeAgain = (): readonly AtomicCommand[] =>
    (description = describeForShards(client, transaction, flushesAll)).commands;
  const commands = description?.commands ?? describeQueued(client, transaction);
  const encodeNull = (): Buffer => encodeClientReply(client, (writer) => writer.nullArray());
  if (watching?.isBroken === true) {
    client.reply(encodeNull());
    return client.afterReplies(() => endWatch(client, false));
  }
  if (transaction.isFlushingScripts) flushEverywhere(context);
  const join = (replies: readonly Buffer[]): Buffer | Promise<Buffer> => {
    const reply = Buffer.concat([Buffer.from(`*${replies.length}\r\n`), ...replies]);
    return transaction.locals.length + transaction.published.length === 0
      ? reply
      : finishReply(client, transaction, reply);
  };
  const toReply = (result: OperationResult): Buffer | Promise<Buffer> => {
    timed?.end();
    if (transaction.hasScripts && !Buffer.isBuffer(result))
      for (const reply of result ?? []) noteMiss(context, reply);
    if (watching !== null) endWatch(client, false);
    if (result === null) return encodeNull();
    if (Buffer.isBuffer(result) || transaction.isPacked) return getOnlyReply(result);
    return description === null ? join(result) : description.merge(result).then(join);
  };
  // A CLIENT CACHING in the transaction reaches no server, so all of its reads are tracked.
  if (tracking?.options.isOptIn === true) tracking.isCaching = true;
  submit(client, {
    commands,
    isTransaction: !transaction.isPacked,
    hasScripts: commands.some(({ id }) => id >= 0 && isScript(id)),
    user: transaction.hasScripts ? getScriptUser(session, transaction.mirrorKind) : null,
    watched: watching && {
      keys: watching.keys,
      isUnchanged: () => watching.check(),
      mayBeUnchanged: () => watching.peek(),
    },
    toReply,
    rerun: watching === null ? findRerun(client, commands) : null,
    ...(isForShards && { describeAgain }),
  });
  if (tracking?.options.isOptIn === true) tracking.isCaching = false;
  // Local commands, such as SELECT, and the end of the watch change the state in which the next command runs.
  if (watching !== null || transaction.locals.length > 0) client.holdInput();
}
