import {
  argumentsOf,
  COMMAND_FAMILY,
  COMMAND_ID,
  lookupCommand,
  resolveCommand,
  resolveSubcommand,
} from '@undermoon/commands';
import { FAMILIES } from './command-families.ts';
import { changeOfReply, hasDatabases } from './databases.ts';
import { authorize } from './gate.ts';
import type { CommandRunner } from '../commands/transactions/peer-transaction.ts';
import type { RequestScanner } from '@undermoon/resp';
import { SLOW_PATH } from '../session/session.ts';
import { runLearned, learnedOf } from './learned-path.ts';
import { isUnservedName } from '../forwarding/learned-lookup.ts';
import { endSkipWhenQuiet } from '../forwarding/paused-commands.ts';
import { sendDeferredNotifications } from '../request/maintenance-notifications.ts';
import type { Client, Progress, Span } from '../request/proxy-context.ts';
import { endCaching } from '../commands/tracking/tracking-commands.ts';
import { waitsForTable } from '../forwarding/waits-for-table.ts';
import { queueLocal } from '../commands/transactions/queue-commands.ts';
import { NO_CLUSTER, refusalBeforeRun, refuse } from './refusals.ts';

/** Runs every command that the fast path did not take, after checks in the order of Redis. */
export function answerOther(client: Client, scanner: RequestScanner, span: Span): Progress {
  const change = hasDatabases(client) ? changeOfReply(client, scanner, span) : null;
  const isSkipped = (client.session.slowPath & SLOW_PATH.SKIP) !== 0;
  if (change === null || isSkipped) return answerUnchanged(client, scanner, span);
  return answerChanged(client, scanner, span, change);
}

/** Replies with the error of the gate. */
export function deny(client: Client, scanner: RequestScanner, span: Span, denial: Buffer): void {
  const { session } = client;
  const isSkipped = (session.slowPath & SLOW_PATH.SKIP) !== 0;
  session.lastCommand = resolveCommand(span.bytes, scanner);
  if (isSkipped) client.beginSkip();
  refuse(client, session.lastCommand, denial);
  if (isSkipped) endSkipWhenQuiet(client);
  if ((session.slowPath & SLOW_PATH.CACHING) !== 0) endCaching(client);
}

// Cold path: only for commands whose replies name keys, in proxies with several databases.
function answerChanged(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  change: (reply: Buffer) => Buffer,
): Progress {
  if (client.owed > 0) {
    // Replies that are still to come must not be taken for this one.
    const command = Buffer.from(span.bytes.subarray(span.start, span.end));
    client.whenQuiet(() => rerun(client, command));
    return 'done';
  }
  client.changeReply(change);
  const progress = answerUnchanged(client, scanner, span);
  if (progress !== 'done') client.endChange();
  return progress;
}

function answerUnchanged(client: Client, scanner: RequestScanner, span: Span): Progress {
  if ((client.session.slowPath & SLOW_PATH.CACHING) === 0)
    return answerSkipping(client, scanner, span);
  const id = lookupCommand(span.bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
  const progress = answerSkipping(client, scanner, span);
  // As in Redis, CLIENT CACHING is never about another CLIENT command.
  if (progress === 'done' && id !== COMMAND_ID.CLIENT) endCaching(client);
  return progress;
}

function answerSkipping(client: Client, scanner: RequestScanner, span: Span): Progress {
  if ((client.session.slowPath & SLOW_PATH.SKIP) === 0) return run(client, scanner, span);
  client.beginSkip();
  const progress = run(client, scanner, span);
  if (progress === 'done') endSkipWhenQuiet(client);
  else {
    // The command comes again, and its reply will still be skipped.
    client.endSkip();
    client.session.slowPath |= SLOW_PATH.SKIP;
  }
  return progress;
}

function run(client: Client, scanner: RequestScanner, span: Span): Progress {
  const { bytes } = span;
  const container = lookupCommand(bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
  const id = resolveSubcommand(container, bytes, scanner);
  client.session.lastCommand = id;
  if ((client.session.slowPath & SLOW_PATH.NOTIFICATIONS) !== 0) {
    sendDeferredNotifications(client, container);
  }
  if (id < 0) {
    const learned = learnedOf(client, scanner, bytes, container);
    if (learned === 'waits') return 'parked';
    if (learned !== null) return runLearned(client, scanner, span, learned, rerun);
    if (isUnservedName(client, scanner, bytes, container) && waitsForTable(client)) return 'parked';
  }
  const refusal = refusalBeforeRun(client, scanner, bytes, container, id);
  if (refusal !== null) {
    // Redis reports this error only when it executes the command.
    const isLate = refusal === NO_CLUSTER && client.session.transaction !== null;
    if (isLate) queueLocal(client, argumentsOf(scanner, bytes), refusal);
    else refuse(client, id, refusal);
    return 'done';
  }
  return FAMILIES[COMMAND_FAMILY[id]!]!(client, scanner, span, id, RUNNER);
}

// Cold path: once per pause of a client.
/** Runs a command that has waited for the end of CLIENT PAUSE. */
function rerun(client: Client, command: Buffer): void {
  const { scanner } = client.context.loop;
  const end = scanner.scan(command, 0, command.length);
  const progress = answerOther(client, scanner, { bytes: command, start: 0, end });
  if (progress === 'parked') client.whenUnparked(() => rerun(client, command));
}

/** Runs a command that was wrapped in another one, and so has not passed the gate yet. */
function runUnwrapped(client: Client, scanner: RequestScanner, span: Span): Progress {
  const denial = authorize(client, scanner, span.bytes);
  if (denial === null) return run(client, scanner, span);
  deny(client, scanner, span, denial);
  return 'done';
}

/** For commands that contain other commands, or run later. */
const RUNNER: CommandRunner = { run: runUnwrapped, rerun };
