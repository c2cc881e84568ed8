import {
  argumentsOf,
  COMMAND_FLAG,
  COMMAND_ID,
  commandName,
  containerOf,
  FAMILY,
  hasFlag,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { REPLY_READONLY } from '../protocol/replies.ts';
import { connectionCommand } from '../commands/local/connection-commands.ts';
import { forwardQuestion } from '../commands/fan-out/command-command.ts';
import { isWaitingForScripts } from '../commands/scripts/script-calls.ts';
import { scriptsCommand } from '../commands/scripts/script-commands.ts';
import { answerCommand } from '../commands/local/local-commands.ts';
import { takeConfigOfServers } from '../commands/fan-out/config-of-servers.ts';
import { isAboutOneDatabase, runInDatabase } from '../commands/fan-out/database-commands.ts';
import { runOnAll } from '../commands/fan-out/fan-out-commands.ts';
import { takeInfo } from '../commands/fan-out/info-command.ts';
import {
  channelSlot,
  pubsubRefusal,
  runPubsub,
  subscriberRefusal,
  SUBSCRIPTIONS,
  waitsToPublish,
} from '../commands/pubsub/pubsub-commands.ts';
import { waitsForQueuedReceivers } from '../commands/pubsub/receiver-count.ts';
import type { CommandRunner } from '../commands/transactions/peer-transaction.ts';
import {
  queueAnswered,
  queuePubsub,
  refusalToQueue,
} from '../commands/transactions/queue-commands.ts';
import {
  discard,
  exec,
  isRunAtOnce,
  multi,
} from '../commands/transactions/transaction-commands.ts';
import { holdIfPaused } from '../forwarding/paused-commands.ts';
import { endWhenAnswered, timedCommand } from '../forwarding/timed-call.ts';
import {
  waitsForServers,
  waitsForSlot,
  waitsForSlots,
  waitsForTable,
} from '../forwarding/waits-for-table.ts';
import type { Client, Progress, Span } from '../request/proxy-context.ts';
import { isReplicaNode } from '../request/routes.ts';
import { hasDatabases, refusalOfDatabase } from './databases.ts';
import { refuse } from './refusals.ts';
import { runAtServer } from './to-server.ts';
import { answerUmctl } from './umctl.ts';
import { runForwarded } from './umforward.ts';

/**
 * Runs the commands of one family. A column of the command table tells the family of each command. The scanner knows
 * the words.
 */
type Run = (
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
  runner: CommandRunner,
) => Progress;

const askControlTimed = timed(askControl);

const BY_NUMBER: Readonly<Record<(typeof FAMILY)[keyof typeof FAMILY], Run>> = {
  [FAMILY.KEYS]: runAtServer,
  [FAMILY.CHANNELS]: runPubsubCommand,
  [FAMILY.UMFORWARD]: runForwarded,
  [FAMILY.ALL_SERVERS]: withoutKeys((client, scanner, { bytes }, id) => {
    const isAboutOne = hasDatabases(client) && isAboutOneDatabase(id);
    (isAboutOne ? runInDatabase : runOnAll)(client, id, argumentsOf(scanner, bytes));
  }),
  // Commands for all servers are timed where they are sent.
  [FAMILY.SCRIPTS]: withoutKeys(answerScripts),
  [FAMILY.UMCTL]: checked(answerUmctl),
  [FAMILY.CONFIG]: withoutKeys((client, scanner, span, id) => {
    if (!takeConfigOfServers(client, scanner, span, id)) askControlTimed(client, scanner, span, id);
  }),
  [FAMILY.CONTROL]: withoutKeys(askControlTimed),
  [FAMILY.INFO]: withoutKeys(timed(takeInfo)),
  [FAMILY.TRANSACTIONS]: withoutKeys(timed(runTransaction)),
  [FAMILY.CONNECTION]: withoutKeys(timed(connectionCommand)),
  [FAMILY.COMMAND]: withoutKeys(timed(answerAboutCommands)),
  [FAMILY.LOCAL]: withoutKeys(timed(answerLocally)),
};

/** The index is a number of `COMMAND_FAMILY`. */
export const FAMILIES: readonly Run[] = Object.values(BY_NUMBER);

type Answer = (client: Client, scanner: RequestScanner, span: Span, id: number) => void;

function withoutKeys(answer: Answer): Run {
  return checked((client, scanner, span, id) => {
    answer(client, scanner, span, id);
    return 'done';
  });
}

function checked(run: Run): Run {
  return (client, scanner, span, id, runner) =>
    checkWithoutKeys(client, scanner, span, id, runner) ?? run(client, scanner, span, id, runner);
}

/**
 * The checks before a command without keys and channels runs, in the order of Redis. Keys and channels have checks of
 * their own, because those depend on the slot. Null: it may run now.
 */
function checkWithoutKeys(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
  { rerun }: CommandRunner,
): Progress | null {
  const { context, session } = client;
  const { transaction } = session;
  // Writes with keys are redirected to their master instead.
  const isAtReplica = hasFlag(id, COMMAND_FLAG.WRITE) && isReplicaNode(context);
  const refusal = subscriberRefusal(client, id) ?? (isAtReplica ? REPLY_READONLY : null);
  if (refusal !== null) {
    refuse(client, id, refusal);
    return 'done';
  }
  if (isWaitingForScripts(client, id, scanner, span.bytes)) return 'parked';
  if (waitsForServers(client, id)) return 'parked';
  if (id === COMMAND_ID.EXEC && waitsForSlots(client, transaction?.slots ?? [])) return 'parked';
  if (holdIfPaused(client, id, span, rerun)) return 'paused';
  if (id === COMMAND_ID.EXEC && waitsForQueuedReceivers(client)) return 'parked';
  if (transaction === null || isRunAtOnce(id)) return null;
  const refusalInMulti = refusalToQueue(id) ?? refusalOfDatabase(client, id, scanner, span);
  if (refusalInMulti === null) queueAnswered(client, scanner, span, id);
  else refuse(client, id, refusalInMulti);
  return 'done';
}

/** Times the command for the slow log. */
function timed(answer: Answer): Answer {
  return (client, scanner, span, id) => {
    const call = timedCommand(client, span, id);
    answer(client, scanner, span, id);
    if (call !== null) endWhenAnswered(client, call);
  };
}

function askControl(client: Client, scanner: RequestScanner, span: Span, id: number): void {
  if (commandName(id).endsWith('|help')) answerLocally(client, scanner, span, id);
  else client.context.admin.take(client, scanner, span);
}

function answerLocally(client: Client, scanner: RequestScanner, { bytes }: Span, id: number): void {
  answerCommand(client, commandName(containerOf(id)), argumentsOf(scanner, bytes));
}

function answerScripts(client: Client, scanner: RequestScanner, span: Span, id: number): void {
  if (commandName(id).endsWith('|help')) answerLocally(client, scanner, span, id);
  else scriptsCommand(client, commandName(containerOf(id)), argumentsOf(scanner, span.bytes));
}

/** COMMAND, partly about commands that only a server knows. */
function answerAboutCommands(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): void {
  const isForwarded = forwardQuestion(client, argumentsOf(scanner, span.bytes));
  if (!isForwarded) answerLocally(client, scanner, span, id);
}

function runTransaction(client: Client, _scanner: RequestScanner, _span: Span, id: number): void {
  if (id === COMMAND_ID.MULTI) multi(client);
  else if (id === COMMAND_ID.EXEC) exec(client);
  else discard(client);
}

/** PUBLISH, SUBSCRIBE and similar commands. */
function runPubsubCommand(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
  { rerun }: CommandRunner,
): Progress {
  const slot = channelSlot(client, scanner, span, id);
  if (waitsForSlot(client, slot)) return 'parked';
  if (id === COMMAND_ID.PUBLISH && waitsForTable(client)) return 'parked';
  const refusal = pubsubRefusal(client, id, slot) ?? refusalOfDatabase(client, id, scanner, span);
  if (refusal !== null) refuse(client, id, refusal);
  else if (holdIfPaused(client, id, span, rerun)) return 'paused';
  else {
    const isQueued = client.session.transaction !== null;
    const args = argumentsOf(scanner, span.bytes);
    if (!isQueued && waitsToPublish(client, id, { slot, args })) return 'parked';
    // What is published is in the slow log of a server.
    const call = isQueued || !SUBSCRIPTIONS.has(id) ? null : timedCommand(client, span, id);
    (isQueued ? queuePubsub : runPubsub)(client, id, span, { slot, args });
    if (call !== null) endWhenAnswered(client, call);
  }
  return 'done';
}
