// The receiving side of UMCTL TRANSACTION, in which another proxy (a peer) sends a whole transaction packed into one
// command. A parked client runs no further commands until it is unparked.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { COMMAND_ID, locateKeys, resolveCommand } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import {
  isOneCommand,
  type PackedCommand,
  PackedCommands,
} from '../../session/packed-transaction.ts';
import { parseRedirection } from '../../routing/read-redirection.ts';
import { errorReply, execAbortReply, movedReply } from '../../protocol/replies.ts';
import { createPeerTarget } from '../../routing/routing-table.ts';
import { Transaction } from '../../session/transaction.ts';
import { deferIfPaused, type Rerun } from '../../forwarding/paused-commands.ts';
import { getKeySlots } from '../../forwarding/shard-slots.ts';
import { checkStickyRedirect, recordRedirectedSlots } from '../../forwarding/sticky-redirects.ts';
import type { Progress, Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import { abandon, exec, isRunAtOnce, getTransactionLimits } from './transaction-commands.ts';
import { splitsTransactions } from '../../forwarding/find-path.ts';

const NO_COMMANDS = errorReply('ERR UMCTL TRANSACTION requires at least one command');
const FOR_SERVERS = errorReply(
  'ERR UMCTL TRANSACTION only accepts commands that run on a Redis server',
);

/** A transaction with more arguments or bytes than this is queued over several event loop turns. */
const ARGS_AT_ONCE_MAX = 100;
const BYTES_AT_ONCE_MAX = 65_536;

/** The approximate cost of queueing a command, in microseconds: a fixed amount plus one that grows with its size. */
const COMMAND_COST = 8;
const BYTES_PER_COST_UNIT = 32;
const COST_PER_TURN = 1000;

/** Callbacks that dispatch a command, either now or after a CLIENT PAUSE. */
export interface CommandRunner {
  /** Authorizes and runs a command that was wrapped in another one. */
  readonly run: (client: Client, scanner: RequestScanner, span: Span) => Progress;
  readonly rerun: Rerun;
}

/**
 * Handles UMCTL TRANSACTION, which carries a transaction from another proxy's standalone port with one encoded
 * command per argument. Its keys may be in any slots of one server. The reply is that of EXEC, or MOVED if nothing
 * was executed. Long transactions are queued over several event loop turns so as not to stall other clients.
 */
export function handlePackedTransaction(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  runner: CommandRunner,
): Progress {
  if (scanner.argc < 3) {
    client.reply(NO_COMMANDS);
    return 'done';
  }
  const isLong = scanner.argc > ARGS_AT_ONCE_MAX || span.end - span.start > BYTES_AT_ONCE_MAX;
  // A long request is copied, because the input buffer is reused before the next turn.
  const commands = new PackedCommands(scanner, span, isLong);
  if (isLong) {
    queueLater(client, commands, runner);
    return 'done';
  }
  const isQueued = queueFrom(client, commands, runner, { next: 0, costMax: Infinity });
  return isQueued === true ? execQueued(client, commands, runner) : 'parked';
}

function queueLater(client: Client, commands: PackedCommands, runner: CommandRunner): void {
  client.park();
  void queueInParts(client, commands, runner);
}

/**
 * Queues a long transaction, one part per event loop turn, while the client is parked. If a command has to wait, for
 * example for a blocked slot, queueing starts over when that wait ends.
 */
async function queueInParts(
  client: Client,
  commands: PackedCommands,
  runner: CommandRunner,
): Promise<void> {
  let progress: number | boolean = 0;
  while (typeof progress === 'number') {
    await nextTurn();
    if (client.isClosed) return;
    const part = { next: progress, costMax: COST_PER_TURN };
    progress = queueFrom(client, commands, runner, part);
  }
  const resume = progress ? execQueued : queueLater;
  client.whenUnparked(() => resume(client, commands, runner));
  // Otherwise the client is unparked by whatever it is waiting for.
  if (progress) client.unpark();
  client.context.loop.output.flush();
}

/**
 * Queues the commands from index `next` on.
 * @returns `true` if all are queued, the index to resume from in a later turn, or `false` if the client was parked
 * and the transaction discarded.
 */
function queueFrom(
  client: Client,
  commands: PackedCommands,
  runner: CommandRunner,
  { next, costMax }: { readonly next: number; readonly costMax: number },
): boolean | number {
  const { session, context } = client;
  if (next === 0) {
    // 'shard' allows keys in several slots. `true` marks it as packed, so its commands get no QUEUED replies.
    const transaction = new Transaction(getTransactionLimits(client), 'shard', true);
    transaction.canBeSplit = splitsTransactions(context);
    session.beginTransaction(transaction);
  }
  let cost = 0;
  for (let i = next; i < commands.count && session.transaction?.isAborted === false; i++) {
    if (cost >= costMax) return i;
    const command = commands.at(i);
    if (!queueOne(client, context.loop.scanner, command, runner)) {
      session.endTransaction();
      return false;
    }
    cost += COMMAND_COST + (command.end - command.start) / BYTES_PER_COST_UNIT;
  }
  return true;
}

/** Executes the queued transaction, or replies with the error that aborted it. */
function execQueued(client: Client, commands: PackedCommands, runner: CommandRunner): Progress {
  const { session } = client;
  const { transaction } = session;
  if (transaction === null) return 'done';
  abortIfRedirected(client, transaction);
  // After CLIENT PAUSE, the whole request is dispatched again, so what has been queued is discarded.
  if (deferIfPaused(client, COMMAND_ID.EXEC, commands.frame, runner.rerun)) {
    session.endTransaction();
    return 'paused';
  }
  if (transaction.error === null) exec(client);
  else {
    abandon(client);
    const isMoved = parseRedirection(transaction.error) !== null;
    client.reply(isMoved ? transaction.error : execAbortReply(transaction.error));
    if (isMoved) recordRedirectedSlots(client, transaction.error, findSlots(client, commands));
  }
  return 'done';
}

/** Returns the slots of all commands, also of those that were not queued, or `null` if those of any are unknown. */
function findSlots({ context }: Client, commands: PackedCommands): readonly number[] | null {
  const { secondScanner: scanner, keys } = context;
  const slots: ReadonlySet<number>[] = [];
  for (let i = 0; i < commands.count; i++) {
    const command = commands.at(i);
    const id = isOneCommand(scanner, command) ? resolveCommand(command.bytes, scanner) : -1;
    if (id < 0 || locateKeys(id, command.bytes, scanner, keys) <= 0) return null;
    slots.push(getKeySlots(context, scanner, command.bytes));
  }
  return slots.flatMap((each) => [...each]);
}

/** Queues one command. Returns `false` if the client was parked. */
function queueOne(
  client: Client,
  scanner: RequestScanner,
  command: PackedCommand,
  runner: CommandRunner,
): boolean {
  const { transaction } = client.session;
  if (transaction === null || transaction.isAborted) return true;
  if (!isOneCommand(scanner, command)) {
    const position = `argument ${command.number} of UMCTL TRANSACTION`;
    transaction.abort(errorReply(`ERR ${position} is not exactly one complete command`));
    return true;
  }
  const { count } = transaction;
  if (isNotForServers(resolveCommand(command.bytes, scanner))) transaction.abort(FOR_SERVERS);
  else if (runner.run(client, scanner, command) === 'parked') return false;
  // The command was not queued for a server, so it is a local command, which is not allowed here.
  if (transaction.count === count || transaction.locals.length > 0) transaction.abort(FOR_SERVERS);
  return true;
}

/** Checks whether a command would bypass the queue and run immediately inside a transaction. */
function isNotForServers(id: number): boolean {
  return (
    isRunAtOnce(id) ||
    id === COMMAND_ID.WATCH ||
    id === COMMAND_ID.UMCTL ||
    id === COMMAND_ID.UMFORWARD
  );
}

/** Aborts with MOVED if a slot stays redirected, or a third proxy owns it: a transaction is forwarded only once. */
function abortIfRedirected(client: Client, transaction: Transaction): void {
  const { isStandalone, table, groups } = client.context;
  for (const slot of transaction.slots) {
    const target = table.slots[slot] ?? -1;
    // Only standalone routes lead to other proxies. Those are the backends from index `peerStart` on.
    const peer = isStandalone && target >= table.peerStart ? groups[target] : undefined;
    const error = peer
      ? movedReply(slot, createPeerTarget(peer.address).movedSuffix)
      : checkStickyRedirect(client, slot);
    if (error !== null) transaction.abort(error);
  }
}
