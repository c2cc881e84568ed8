// The slow path. The `runWith…` layers apply the state that concerns one command only: a transform of its reply, CLIENT
// CACHING and CLIENT REPLY SKIP. Then `run` validates the command and calls the handler of its family.
//
// A command whose client is parked is dispatched again from the start, so each layer must then leave its state as it
// was.
//
// `container` is the id of the first word alone, such as CLIENT in CLIENT LIST.
import {
  COMMAND_FAMILY,
  COMMAND_ID,
  copyArgs,
  integerArgument,
  isFannedOut,
  isOptional,
  lookupCommand,
  resolveCommand,
  resolveSubcommand,
} from '@undermoon/commands';
import { parkForOperations } from './atomic-path.ts';
import { endsConnection } from './cluster-role.ts';
import { FAMILIES } from './command-families.ts';
import { getReplyTransform } from './databases.ts';
import { authorize, reauthorizeOrReport } from './authorize-command.ts';
import type { CommandRunner } from '../commands/transactions/peer-transaction.ts';
import type { RequestScanner } from '@undermoon/resp';
import { SLOW_PATH } from '../session/session.ts';
import { FLUSH_REQUESTS } from '../stats/loop-counters.ts';
import {
  checkOptionalCommand,
  lookupDiscoveredCommand,
  runDiscoveredCommand,
} from './discovered-path.ts';
import { isUnservedName } from '../forwarding/discovered-lookup.ts';
import { endSkipAfterReplies } from '../forwarding/paused-commands.ts';
import { seesInternalKeys } from '../request/internal-keys.ts';
import { sendDeferredNotifications, stopForwarding } from '../request/maintenance-notifications.ts';
import type { Progress, Span } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import { recordRefusedSelect } from '../request/refused-select.ts';
import { endCaching } from '../commands/tracking/tracking-commands.ts';
import { parkForTable } from '../forwarding/park-for-table.ts';
import { queueLocal } from '../commands/transactions/queue-commands.ts';
import { NO_CLUSTER, validateCommand, rejectCommand } from './validate-command.ts';
import { parkForReplicaReads } from '../forwarding/replica-reads.ts';
import { parkForOtherDatabases } from '../forwarding/database-order.ts';
import { parkToLeaveMirror } from '../forwarding/bind-client.ts';
import { addReadonlyErrors } from './reader-port.ts';
import { REPLY_AFTER_FAILURE } from '../forwarding/write-kinds.ts';
import { parkForMovingKeys } from './moving-keys.ts';
import { parkForPlacedKeys } from '../forwarding/placed-keys.ts';

/** Runs any command that the fast path did not handle, applying checks in the same order as Redis. */
export function handleSlowPath(client: Client, scanner: RequestScanner, span: Span): Progress {
  // Outside a transaction, internal keys are removed where the replies of the servers are merged.
  const { transaction, database, tenant } = client.session;
  const mayListKeys =
    transaction !== null && (transaction.database ?? database) === 0 && !seesInternalKeys(client);
  let change = tenant !== null || mayListKeys ? getReplyTransform(client, scanner, span) : null;
  if (client.session.isReader) change = addReadonlyErrors(client, scanner, span, change);
  const isSkipped = (client.session.slowPath & SLOW_PATH.SKIP) !== 0;
  if (change === null || isSkipped) return runWithCaching(client, scanner, span);
  return runWithTransform(client, scanner, span, change);
}

/** Replies to a command that is not executed, by default with an error. */
export function deny(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  denial: Buffer,
  reply: typeof rejectCommand = rejectCommand,
): void {
  const { session } = client;
  const isSkipped = (session.slowPath & SLOW_PATH.SKIP) !== 0;
  session.lastCommand = resolveCommand(span.bytes, scanner);
  // After a denied SELECT, data commands must fail instead of running in the wrong database. That does not apply before
  // the login or with a wrong number of arguments, where Redis refuses the SELECT too.
  const isSelect = session.lastCommand === COMMAND_ID.SELECT && scanner.argc === 2;
  if (isSelect && session.isAuthenticated)
    recordRefusedSelect(client, integerArgument(span.bytes, scanner, 1));
  if (isSkipped) client.beginSkip();
  reply(client, session.lastCommand, denial);
  if (isSkipped) endSkipAfterReplies(client);
  if ((session.slowPath & SLOW_PATH.CACHING) !== 0) endCaching(client);
  // The implicit login failed at the user's connection limit. Close the connection, so that a reconnect tries again.
  if (session.principal.loginError !== undefined) client.endAfterReplies();
  else if (endsConnection(client, denial)) client.endAfterReplies();
}

// Cold path: only for replies that contain key names, and for scripts on the reader port.
/** Runs a command whose reply passes through `change` before it is sent. */
function runWithTransform(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  change: (reply: Buffer) => Buffer,
): Progress {
  if (client.pendingReplies > 0) {
    // Wait for the pending replies, so that the transform is not applied to one of them.
    const command = Buffer.from(span.bytes.subarray(span.start, span.end));
    client.afterReplies(() => rerun(client, command));
    return 'done';
  }
  client.changeReply(change);
  const progress = runWithCaching(client, scanner, span);
  if (progress !== 'done') client.endChange();
  return progress;
}

/** Runs a command, and then ends the effect of a preceding CLIENT CACHING. */
function runWithCaching(client: Client, scanner: RequestScanner, span: Span): Progress {
  if ((client.session.slowPath & SLOW_PATH.CACHING) === 0)
    return runWithSkip(client, scanner, span);
  const id = lookupCommand(span.bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
  const progress = runWithSkip(client, scanner, span);
  // As in Redis, CLIENT CACHING never applies to another CLIENT command.
  if (progress === 'done' && id !== COMMAND_ID.CLIENT) endCaching(client);
  return progress;
}

/** Runs a command, and drops its reply if it follows CLIENT REPLY SKIP. */
function runWithSkip(client: Client, scanner: RequestScanner, span: Span): Progress {
  if ((client.session.slowPath & SLOW_PATH.SKIP) === 0) return run(client, scanner, span);
  client.beginSkip();
  const progress = run(client, scanner, span);
  if (progress === 'done') endSkipAfterReplies(client);
  else {
    // The command will be dispatched again, and its reply must still be skipped.
    client.endSkip();
    client.session.slowPath |= SLOW_PATH.SKIP;
  }
  return progress;
}

/** Runs a command, and ends its wait for locks unless it is parked again. */
function run(client: Client, scanner: RequestScanner, span: Span): Progress {
  const progress = callHandler(client, scanner, span);
  if (progress !== 'parked') client.session.slowPath &= ~SLOW_PATH.LOCKED;
  return progress;
}

/** Waits for any earlier commands that this one must not overtake, validates it, and calls its handler. */
function callHandler(client: Client, scanner: RequestScanner, span: Span): Progress {
  const { bytes } = span;
  const container = lookupCommand(bytes, scanner.argStart[0]!, scanner.argEnd[0]!);
  const id = resolveSubcommand(container, bytes, scanner);
  client.session.lastCommand = id;
  if (client.session.writeOrder.followsFailure) {
    rejectCommand(client, id, REPLY_AFTER_FAILURE);
    return 'done';
  }
  const { prefixPause, placement, isStandalone } = client.context;
  if (prefixPause.isOn && parkForMovingKeys(client, { scanner, span, id })) return 'parked';
  const mayForward =
    client.session.forwardsPlacedKeys || (!isStandalone && placement.prefixes.length > 0);
  if (mayForward && parkForPlacedKeys(client, { scanner, span, id })) return 'parked';
  if (parkForOtherDatabases(client, id) || parkForOperations(client, id)) return 'parked';
  if (id === COMMAND_ID.FLUSHDB || id === COMMAND_ID.FLUSHALL)
    client.context.counters[FLUSH_REQUESTS]!++;
  // Earlier replies must arrive before the client changes connections: from a replica to its master, or from its mirror
  // to the proxy's own user.
  if (parkForReplicaReads(client, id) || parkToLeaveMirror(client, id)) return 'parked';
  if ((client.session.slowPath & SLOW_PATH.NOTIFICATIONS) !== 0) {
    sendDeferredNotifications(client, container);
  }
  // A command that the table lacks may be known to the servers. A built-in one for all servers, such as FLUSHDB, must
  // apply to this node only, so it ends the forwarding to other proxies that follows a migration notification.
  if (id < 0) {
    const discovered = lookupDiscoveredCommand(client, scanner, bytes, container);
    if (discovered === 'parked') return 'parked';
    if (discovered !== null) return runDiscoveredCommand(client, scanner, span, discovered, rerun);
    // A proxy without a cluster has no server to ask, but its next routing table may bring one.
    if (isUnservedName(client, scanner, bytes, container) && parkForTable(client)) return 'parked';
  } else if (client.session.wantsMigrationNotifications && isFannedOut(id)) stopForwarding(client);
  // An optional command is one that only some server versions have.
  const unavailable = isOptional(id) ? checkOptionalCommand(client, scanner, bytes, id) : null;
  if (unavailable === 'parked') return 'parked';
  const error = unavailable ?? validateCommand(client, scanner, bytes, container, id);
  if (error !== null) {
    // Redis reports this error at execution time, not when queueing.
    const isLate = error === NO_CLUSTER && client.session.transaction !== null;
    if (isLate) queueLocal(client, copyArgs(scanner, bytes), error);
    else rejectCommand(client, id, error);
    return 'done';
  }
  return FAMILIES[COMMAND_FAMILY[id]!]!(client, scanner, span, id, RUNNER);
}

// Cold path: once each time a client is paused.
/** Runs a command that was delayed, for example by CLIENT PAUSE, if it is still allowed. */
function rerun(client: Client, command: Buffer): void {
  const { scanner } = client.context.loop;
  const end = scanner.scan(command, 0, command.length);
  const span = { bytes: command, start: 0, end };
  // The arguments as the client sent them. `command` may already have a tenant's key prefix.
  const { delayedCommand } = client.session;
  const denial = delayedCommand === null ? null : reauthorizeOrReport(client, delayedCommand);
  if (denial !== null) deny(client, scanner, span, denial);
  else if (handleSlowPath(client, scanner, span) === 'parked') {
    client.whenUnparked(() => rerun(client, command), command);
  }
  // Keep them only if the command is still waiting.
  if (client.isAccepting) client.session.delayedCommand = null;
}

/** Authorizes and runs a command that was wrapped in another one. */
function runUnwrapped(client: Client, scanner: RequestScanner, span: Span): Progress {
  const denial = authorize(client, scanner, span.bytes);
  if (denial === null) return run(client, scanner, span);
  deny(client, scanner, span, denial);
  return 'done';
}

/** Entry points for handlers that run nested or delayed commands. */
const RUNNER: CommandRunner = { run: runUnwrapped, rerun };
