// EXEC for a transaction that takes the commit protocol: its keys or the watched ones are on several shards, or in
// several slots of another proxy, or it has a signal that could overtake a write.
import { isScript } from '@undermoon/commands';
import { requireDefined } from '@undermoon/runtime';
import { getScriptUser } from '../../forwarding/bind-client.ts';
import { parkForLockedKeys } from '../../forwarding/park-for-locks.ts';
import { isSharded, mayCommit } from '../../forwarding/shard-slots.ts';
import { connectionFor } from '../../forwarding/server-connection.ts';
import type { TimedCall } from '../../forwarding/timed-call.ts';
import type { AtomicCommand, OperationResult } from '../../request/atomic.ts';
import type { Client } from '../../request/context.ts';
import { encodeClientReply } from '../../request/encode-reply.ts';
import { hasReadQueue } from '../../request/routes.ts';
import type { Transaction } from '../../session/transaction.ts';
import { describeCommand } from '../atomic/operation.ts';
import { needsHome } from '../atomic/plan.ts';
import { getShards } from '../../routing/slot-shards.ts';
import { getOnlyReply, submit } from '../atomic/submit.ts';
import { endWatch } from '../blocking/watch-commands.ts';
import { cacheTransactionScripts } from '../scripts/script-calls.ts';
import { flushEverywhere } from '../scripts/script-commands.ts';
import { finishReply } from './exec-call.ts';

function describe(client: Client, transaction: Transaction): AtomicCommand[] {
  const anySlot = [Math.max(0, transaction.slot)];
  return transaction.forwarded.map(({ command, slots }) =>
    describeCommand(client, command, slots.length > 0 ? slots : anySlot),
  );
}

export function needsAtomicExec(client: Client, transaction: Transaction): boolean {
  const { context, watching } = client;
  const { canBeSplit, isForAll, isPacked, hasSeveralSlots, hasScripts, slot } = transaction;
  if (!canBeSplit || isForAll || isPacked || transaction.database !== null) return false;
  if (watching === null && !hasSeveralSlots)
    return (
      mayOvertakeWrites(client, transaction) &&
      (!hasScripts || isSharded(client)) &&
      mayCommit(client)
    );
  if (!isSharded(client) || !mayCommit(client)) return false;
  const { table } = context;
  const shards = getShards(table);
  const [first = -1, ...others] = [...transaction.slots, ...(watching?.listSlots() ?? [])];
  const spansShards = others.some((other) => shards[other] !== shards[first]);
  if (watching !== null) return spansShards;
  if (!hasReadQueue(context))
    return (
      spansShards && describe(client, transaction).some((command) => needsHome(command, shards))
    );
  const hasOperations = (client.session.operations?.count ?? 0) > 0;
  return (
    spansShards ||
    hasOperations ||
    requireDefined(table.slots[slot]) >= table.peerStart ||
    mayOvertakeWrites(client, transaction)
  );
}

/** Checks whether the transaction has a signal, and the client has commands in flight on another connection. */
export function mayOvertakeWrites(client: Client, { hasSignal, slot }: Transaction): boolean {
  const { context, pendingReplies } = client;
  if (!hasSignal || pendingReplies === 0 || !context.isStandalone || !hasReadQueue(context))
    return false;
  const group = context.groups[context.table.slots[slot] ?? 0];
  return group !== undefined && client.onlyBackend !== connectionFor(client, group, slot);
}

/** Makes the EXEC of a transaction for one local server wait for the locks of its keys. See `parkForLocks`. */
export function parkExecForLocks(client: Client): Buffer | 'parked' | null {
  const { session, context, watching } = client;
  const { transaction } = session;
  if (transaction === null || !context.loop.keyLocks.hasAny) return null;
  const listKeys = (): string[] => {
    if (
      transaction.isAborted ||
      transaction.forwardedCount === 0 ||
      needsAtomicExec(client, transaction)
    )
      return [];
    return [
      ...describe(client, transaction).flatMap(({ keys }) => keys),
      ...(watching?.keys ?? []),
    ];
  };
  return parkForLockedKeys(client, listKeys, transaction.slot);
}

/** A packed transaction stands for its only command, and gets that one's reply. */
export function execAtomically(
  client: Client,
  transaction: Transaction,
  timed: TimedCall | null,
): void {
  const { session, context, watching, tracking } = client;
  cacheTransactionScripts(client, transaction);
  const commands = describe(client, transaction);
  const encodeNull = (): Buffer => encodeClientReply(client, (writer) => writer.nullArray());
  if (watching?.isBroken === true) {
    client.reply(encodeNull());
    return client.afterReplies(() => endWatch(client, false));
  }
  if (transaction.isFlushingScripts) flushEverywhere(context);
  const toReply = (result: OperationResult): Buffer | Promise<Buffer> => {
    timed?.end();
    if (watching !== null) endWatch(client, false);
    if (result === null) return encodeNull();
    if (Buffer.isBuffer(result) || transaction.isPacked) return getOnlyReply(result);
    const reply = Buffer.concat([Buffer.from(`*${result.length}\r\n`), ...result]);
    return transaction.locals.length + transaction.published.length === 0
      ? reply
      : finishReply(client, transaction, reply);
  };
  // A CLIENT CACHING in the transaction reaches no server, so all of its reads are tracked.
  if (tracking?.options.isOptIn === true) tracking.isCaching = true;
  submit(client, {
    commands,
    isTransaction: !transaction.isPacked,
    hasScripts: commands.some(({ id }) => id >= 0 && isScript(id)),
    user: transaction.hasScripts ? getScriptUser(session, transaction.mirrorKind) : null,
    watched: watching && { keys: watching.keys, isUnchanged: () => watching.check() },
    toReply,
  });
  if (tracking?.options.isOptIn === true) tracking.isCaching = false;
  // Local commands, such as SELECT, and the end of the watch change the state in which the next command runs.
  if (watching !== null || transaction.locals.length > 0) client.holdInput();
}
