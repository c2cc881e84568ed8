import { setImmediate as nextTurn } from 'node:timers/promises';
import { COMMAND_ID, resolveCommand } from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import {
  isOneCommand,
  type PackedCommand,
  PackedCommands,
} from '../../session/packed-transaction.ts';
import { redirectionOf } from '../../routing/read-redirection.ts';
import { errorReply, execAbortReply, movedReply } from '../../protocol/replies.ts';
import { peerTargetOf } from '../../routing/routing-table.ts';
import { Transaction } from '../../session/transaction.ts';
import { holdIfPaused, type Rerun } from '../../forwarding/paused-commands.ts';
import type { Client, Progress, Span } from '../../request/proxy-context.ts';
import { abandon, exec, isRunAtOnce, limitsOf, maySplit } from './transaction-commands.ts';

const NO_COMMANDS = errorReply('ERR UMCTL TRANSACTION without commands');
const ONLY_DATABASE_0 = errorReply('ERR UMCTL TRANSACTION is available in database 0 only');
const FOR_SERVERS = errorReply('ERR UMCTL TRANSACTION is for commands that servers execute');

/** A command with more words or bytes than this is queued over several turns of the event loop. */
const WORDS_AT_ONCE_MAX = 100;
const BYTES_AT_ONCE_MAX = 65_536;

/** The cost of queueing a command, in microseconds or so. Many words cost more. */
const COMMAND_ITEMS = 8;
const BYTES_PER_ITEM = 32;
const ITEMS_PER_TURN = 1000;

/** How to run a command, now or after a pause. */
export interface CommandRunner {
  /** Authorizes and runs a command that was wrapped in another one. */
  readonly run: (client: Client, scanner: RequestScanner, span: Span) => Progress;
  readonly rerun: Rerun;
}

/**
 * UMCTL TRANSACTION command…: a transaction from another proxy's plain port, in which each word is a whole command.
 * Its keys may be in all slots of one server. The reply is that of EXEC; or MOVED, and then nothing was executed. A
 * long transaction is queued over several turns of the event loop, so that other clients do not wait for it.
 */
export function takePacked(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  runner: CommandRunner,
): Progress {
  const refusal = refusalOf(client, scanner);
  if (refusal !== null) {
    client.reply(refusal);
    return 'done';
  }
  const isLong = scanner.argc > WORDS_AT_ONCE_MAX || span.end - span.start > BYTES_AT_ONCE_MAX;
  const commands = new PackedCommands(scanner, span, isLong);
  if (isLong) {
    queueLater(client, commands, runner);
    return 'done';
  }
  const isQueued = queueFrom(client, commands, runner, { next: 0, itemsMax: Infinity });
  return isQueued === true ? execQueued(client, commands, runner) : 'parked';
}

function queueLater(client: Client, commands: PackedCommands, runner: CommandRunner): void {
  client.park();
  void queueInParts(client, commands, runner);
}

async function queueInParts(
  client: Client,
  commands: PackedCommands,
  runner: CommandRunner,
): Promise<void> {
  let progress: number | boolean = 0;
  while (typeof progress === 'number') {
    await nextTurn();
    if (client.isClosed) return;
    const part = { next: progress, itemsMax: ITEMS_PER_TURN };
    progress = queueFrom(client, commands, runner, part);
  }
  const goOn = progress ? execQueued : queueLater;
  client.whenUnparked(() => goOn(client, commands, runner));
  // Otherwise the client goes on when what it waits for has come.
  if (progress) client.unpark();
  client.context.loop.output.flush();
}

/**
 * Queues commands from number `next` on. True: all are queued. A number: that one is next, in a later turn. False:
 * the client has to wait, and nothing is queued.
 */
function queueFrom(
  client: Client,
  commands: PackedCommands,
  runner: CommandRunner,
  { next, itemsMax }: { readonly next: number; readonly itemsMax: number },
): boolean | number {
  const { session, context } = client;
  if (next === 0) {
    const transaction = new Transaction(limitsOf(client), 'shard', true);
    transaction.canBeSplit = maySplit(context);
    session.beginTransaction(transaction);
  }
  let items = 0;
  for (let i = next; i < commands.count && session.transaction?.isAborted === false; i++) {
    if (items >= itemsMax) return i;
    const command = commands.at(i);
    if (!queueOne(client, context.loop.scanner, command, runner)) {
      session.endTransaction();
      return false;
    }
    items += COMMAND_ITEMS + (command.end - command.start) / BYTES_PER_ITEM;
  }
  return true;
}

function execQueued(client: Client, commands: PackedCommands, runner: CommandRunner): Progress {
  const { session } = client;
  const { transaction } = session;
  if (transaction === null) return 'done';
  noteElsewhere(client, transaction);
  if (holdIfPaused(client, COMMAND_ID.EXEC, commands.frame, runner.rerun)) {
    session.endTransaction();
    return 'paused';
  }
  if (transaction.refusal === null) exec(client);
  else {
    abandon(client);
    const isMoved = redirectionOf(transaction.refusal) !== null;
    client.reply(isMoved ? transaction.refusal : execAbortReply(transaction.refusal));
  }
  return 'done';
}

function refusalOf({ session }: Client, { argc }: RequestScanner): Buffer | null {
  if (session.database !== 0) return ONLY_DATABASE_0;
  return argc < 3 ? NO_COMMANDS : null;
}

/** False: the client has to wait. */
function queueOne(
  client: Client,
  scanner: RequestScanner,
  command: PackedCommand,
  runner: CommandRunner,
): boolean {
  const { transaction } = client.session;
  if (transaction === null || transaction.isAborted) return true;
  if (!isOneCommand(scanner, command)) {
    const place = `word ${command.number} behind UMCTL TRANSACTION`;
    transaction.abort(errorReply(`ERR ${place} is not one whole command`));
    return true;
  }
  const { count } = transaction;
  if (isNotForServers(resolveCommand(command.bytes, scanner))) transaction.abort(FOR_SERVERS);
  else if (runner.run(client, scanner, command) === 'parked') return false;
  // The command was not queued for a server, so it is one that the proxy would run itself. Those do not belong here.
  if (transaction.count === count || transaction.locals.length > 0) transaction.abort(FOR_SERVERS);
  return true;
}

/** Whether a command would run at once, or be answered, although a transaction is open. */
function isNotForServers(id: number): boolean {
  return (
    isRunAtOnce(id) ||
    id === COMMAND_ID.WATCH ||
    id === COMMAND_ID.UMCTL ||
    id === COMMAND_ID.UMFORWARD
  );
}

/** Refuses keys of a third proxy: a transaction is passed on only once. */
function noteElsewhere({ context }: Client, transaction: Transaction): void {
  if (!context.isPlain) return;
  const { slots, peerStart } = context.table;
  for (const slot of transaction.slots) {
    const target = slots[slot] ?? -1;
    const group = context.groups[target];
    if (target < peerStart || group === undefined) continue;
    transaction.abort(movedReply(slot, peerTargetOf(group.address).movedSuffix));
  }
}
