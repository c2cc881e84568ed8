// Queues commands between MULTI and EXEC. The proxy replies QUEUED itself and sends nothing until EXEC. A command is
// either forwarded (a server will run it) or local (the proxy will run it).

import {
  copyArgs,
  COMMAND_FAMILY,
  COMMAND_ID,
  commandName,
  FAMILY,
  isFannedOut,
  formatUnsupportedError,
  SLOT_NONE,
} from '@undermoon/commands';
import { encodeCommand, type RequestScanner } from '@undermoon/resp';
import { buildServerConfigGet } from '../fan-out/server-config.ts';
import { hasValidFlushMode } from '../fan-out/server-commands.ts';
import {
  flushOtherDatabases,
  forwardsFlushAll,
  toFlushPart,
} from '../cross-shard/database-commands.ts';
import { recordQueuedScripts } from '../scripts/script-calls.ts';
import { errorReply, REPLY_QUEUED, REPLY_OK, REPLY_SYNTAX } from '../../protocol/replies.ts';
import type { Span } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import type { QueuedReply, Transaction } from '../../session/transaction.ts';
import { getGroupsById, getRemovedCommands, isBeyondMirrors } from '../../lua/mirror-rules.ts';
import { MAY_BE_SLOW } from '../../stats/command-families.ts';
import { getTransactionLimits } from './transaction-commands.ts';
import { SUBSCRIPTIONS } from '../pubsub/pubsub-commands.ts';
import { mayWrite } from '../../forwarding/paused-commands.ts';
import { getServerKind } from '../../routing/backend-kind.ts';
import { validateCaching } from '../../session/tracking-options.ts';
import { parseDatabase } from '../../request/parse-database.ts';
import { recordRefusedSelect } from '../../request/refused-select.ts';
import { hasAllDatabases, mayNameDatabases } from '../../request/single-server.ts';

const NO_MONITOR = errorReply("ERR MONITOR isn't allowed for DENY BLOCKING client");
const OTHER_CONNECTIONS =
  'it switches the backend connections that the queued commands would use; send it before MULTI';
const OTHER_REPLIES = 'the reply mode cannot change in the middle of the EXEC reply';
const SCRIPT_PERMISSIONS =
  "the whole transaction runs with the script's permissions; send it outside MULTI";
const SELECT_AFTER_FLUSH = errorReply(
  formatUnsupportedError(
    'SELECT after FLUSHALL in MULTI',
    'it serves only some databases, and empties the others after EXEC; use FLUSHDB',
  ),
);
const NO_SSUBSCRIBE = errorReply("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");

/** Queues a Pub/Sub command that has passed all checks. */
export function queuePubsub(
  client: Client,
  id: number,
  span: Span,
  { slot, args }: { readonly slot: number; readonly args: readonly Buffer[] },
): void {
  if (!SUBSCRIPTIONS.has(id)) {
    queuePublish(client, id, span, { slot, channel: args[1] });
    return;
  }
  if (slot !== SLOT_NONE) client.session.transaction?.noteSlot(slot);
  queueLocal(client, args, id === COMMAND_ID.SSUBSCRIBE ? NO_SSUBSCRIBE : null);
}

/** Checks whether SCRIPT FLUSH has no option, or one that the server accepts. */
function isValidFlush({ bytes, start, end }: Span): boolean {
  return /^\*2\r|^\*3\r\n(?:.*\r\n){5}a?sync\r\n$/i.test(bytes.toString('latin1', start, end));
}

/**
 * Queues a command for a server and replies to the client. Records what EXEC must know: whether it may write, which
 * matters for CLIENT PAUSE WRITE, whether it runs on all servers, and which permissions it needs.
 */
export function queueForwarded(client: Client, id: number, span: Span, slot: number): void {
  const { transaction } = client.session;
  if (transaction === null) return replyQueued(client, false);
  const isQueued = transaction.queueForwarded(span.bytes, span.start, span.end, slot);
  if (isQueued && mayWrite(client, id, span)) transaction.isWriting = true;
  if (isFannedOut(id) && slot === SLOT_NONE) transaction.isForAll = true;
  if (MAY_BE_SLOW[id] !== 0) transaction.mayBeSlow = true;
  if (id === COMMAND_ID.SCRIPT_FLUSH) transaction.isFlushingScripts ||= isValidFlush(span);
  noteCommandGroups(client, transaction, id);
  replyQueued(client, isQueued, checkMirror(transaction));
}

/**
 * Queues a SELECT of another database for a single upstream server. The client follows once the transaction has run.
 * @returns `false` if the proxy has to handle the command itself.
 */
export function queueSelect(
  client: Client,
  transaction: Transaction,
  scanner: RequestScanner,
  span: Span,
): boolean {
  if (!mayNameDatabases(client)) return false;
  const { session } = client;
  const database = parseDatabase(
    client,
    span.bytes.subarray(scanner.argStart[1], scanner.argEnd[1]),
  );
  if (typeof database !== 'number') return false;
  // This is the first SELECT, and it changes nothing.
  if (transaction.database === null && database === session.database) return false;
  transaction.database = database;
  // The single server has all slots, so slot 0 routes the SELECT to it.
  if (transaction.isFlushingLater) replyQueued(client, true, SELECT_AFTER_FLUSH);
  else queueForwarded(client, COMMAND_ID.SELECT, span, 0);
  if (transaction.isAborted) return true;
  // The callback runs after the server has executed the transaction.
  transaction.completeLocally([], () => {
    session.select(database);
    return Promise.resolve(REPLY_OK);
  });
  return true;
}

/**
 * Records which permissions the command needs. A transaction with a script runs entirely as one mirror, so that user
 * must be allowed to run all of its commands.
 */
function noteCommandGroups({ session }: Client, transaction: Transaction, id: number): void {
  transaction.commandGroups |= getGroupsById(id);
  if (isBeyondMirrors(id, session.tenant)) transaction.commandBeyondMirrors = id;
  if (transaction.mirrorKind !== 'strict') return;
  // The strict mirror lacks some groups of commands. If one of them is queued, the sandbox mirror has to be used.
  const removed = getRemovedCommands(session.acl, session.tenant);
  if ((transaction.commandGroups & removed) !== 0) transaction.mirrorKind = 'sandbox';
}

/**
 * Returns an error if the transaction has both a script and a command that no mirror may run. The proxy must check
 * this, because a server would reject only its own part of the transaction, and the other parts would run.
 */
function checkMirror({ mirrorKind, commandBeyondMirrors, isAborted }: Transaction): Buffer | null {
  if (mirrorKind === null || commandBeyondMirrors < 0 || isAborted) return null;
  const name = `${commandName(commandBeyondMirrors)} in MULTI with a script`;
  return errorReply(formatUnsupportedError(name, SCRIPT_PERMISSIONS));
}

/** Queues PUBLISH or SPUBLISH for the server of `slot`. */
function queuePublish(
  client: Client,
  id: number,
  span: Span,
  { slot, channel }: { readonly slot: number; readonly channel: Buffer | undefined },
): void {
  const { transaction } = client.session;
  const index = transaction?.count ?? 0;
  queueForwarded(client, id, span, slot);
  if (transaction === null || transaction.isAborted || channel === undefined) return;
  transaction.published.push({
    index,
    channel: transaction.retain(channel),
    isSharded: id === COMMAND_ID.SPUBLISH,
  });
}

/** Returns the error for a command that is not allowed in MULTI, or `null` if it can be queued. */
export function checkQueueable(id: number): Buffer | null {
  if (id === COMMAND_ID.CLIENT_TRACKING) {
    return errorReply(formatUnsupportedError('CLIENT TRACKING in MULTI', OTHER_CONNECTIONS));
  }
  return id === COMMAND_ID.CLIENT_REPLY
    ? errorReply(formatUnsupportedError('CLIENT REPLY in MULTI', OTHER_REPLIES))
    : null;
}

/** Returns the error for a command that Redis queues but rejects at EXEC, or `null` if it can run. */
function findExecError(id: number): Buffer | null {
  return id === COMMAND_ID.MONITOR ? NO_MONITOR : null;
}

/** Queues a command that the proxy runs itself. If `reply` is set, EXEC returns it instead of running the command. */
export function queueLocal(client: Client, args: readonly Buffer[], reply: QueuedReply): void {
  replyQueued(client, client.session.transaction?.queueLocal(args, reply) === true);
}

/**
 * Replies QUEUED, or aborts the transaction with an error. Commands inside UMCTL TRANSACTION get no reply.
 * @param isQueued False if the command exceeded the size limits of the transaction.
 */
function replyQueued(client: Client, isQueued: boolean, rejection: Buffer | null = null): void {
  const { transaction } = client.session;
  const error = isQueued ? rejection : createTooLargeError(client);
  if (error !== null) {
    transaction?.abort(error);
    // Redis would have run the transaction, with any SELECT in it.
    recordRefusedSelect(client, client.session.commandDatabase);
  }
  if (transaction?.isPacked !== true) client.reply(error ?? REPLY_QUEUED);
}

function createTooLargeError(client: Client): Buffer {
  const { commandsMax, bytesMax } = getTransactionLimits(client);
  return errorReply(
    `ERR the transaction is larger than ${commandsMax} commands or ${bytesMax} bytes`,
  );
}

/** Queues a command without keys or channels, either for a server or for the proxy itself. */
export function queueKeyless(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): void {
  // `null` unless this is a CONFIG GET that names only parameters of the servers.
  const configGet = buildServerConfigGet(scanner, span, id);
  const args = copyArgs(scanner, span.bytes);
  if (configGet !== null) queueForwarded(client, id, configGet, SLOT_NONE);
  else if (id === COMMAND_ID.FLUSHALL) queueFlushAll(client, args);
  else if (id === COMMAND_ID.CLIENT_CACHING && getServerKind(client.context.table).isSingleSlot)
    queueCaching(client, args);
  else if (isForServer(client, id)) {
    recordQueuedScripts(client, id, scanner, span.bytes);
    const bytes = encodeCommand(args);
    queueForwarded(client, id, { bytes, start: 0, end: bytes.length }, SLOT_NONE);
  } else queueLocal(client, args, findExecError(id));
}

/**
 * Flushes the client's database in the transaction, and the others before its reply, unless EXEC commits them too.
 */
function queueFlushAll(client: Client, args: readonly Buffer[]): void {
  if (!hasValidFlushMode(args)) return queueLocal(client, args, REPLY_SYNTAX);
  const { transaction, databaseSlot } = client.session;
  // FLUSHALL is sent as it is only if the client may empty every database of the servers. Otherwise it becomes FLUSHDB.
  const isForwarded = forwardsFlushAll(client) || hasAllDatabases(client);
  const bytes = encodeCommand(isForwarded ? args : toFlushPart(args));
  const id = isForwarded ? COMMAND_ID.FLUSHALL : COMMAND_ID.FLUSHDB;
  queueForwarded(client, id, { bytes, start: 0, end: bytes.length }, databaseSlot);
  // `databaseSlot` is `SLOT_NONE` in database 0, which spans all servers. Any other database is on one server.
  const reachesAllServers = databaseSlot === SLOT_NONE || client.context.servers.length === 1;
  if (transaction === null || transaction.isAborted || (isForwarded && reachesAllServers)) return;
  transaction.isFlushingLater = true;
  const kept = args.map((arg) => transaction.retain(arg));
  transaction.completeLocally(kept, () =>
    transaction.isFlushingLater ? flushOtherDatabases(client, kept) : Promise.resolve(REPLY_OK),
  );
}

/**
 * Queues CLIENT CACHING in front of a Redis Cluster, where it would reach only the part for one slot. All reads of
 * the transaction are tracked instead.
 */
function queueCaching(client: Client, args: readonly Buffer[]): void {
  const { tracking } = client;
  const error = validateCaching(tracking?.options ?? null, String(args[2]));
  // '' means valid. With OPTOUT, CLIENT CACHING NO is ignored, because tracking too many keys is harmless.
  if (error === '' && tracking?.options.isOptIn === true) tracking.isCaching = true;
  queueLocal(client, args, error === '' ? REPLY_OK : errorReply(error));
}

/** Checks whether a keyless command in a transaction is forwarded rather than run by the proxy. */
function isForServer(client: Client, id: number): boolean {
  if (isFannedOut(id)) return true;
  // CLIENT CACHING affects the queued commands, so it must run on the server that tracks them.
  if (id === COMMAND_ID.CLIENT_CACHING) return client.tracking !== null;
  return COMMAND_FAMILY[id] === FAMILY.SCRIPTS && !commandName(id).endsWith('|help');
}
