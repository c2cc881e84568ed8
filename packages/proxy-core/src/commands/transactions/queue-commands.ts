import {
  argumentsOf,
  COMMAND_FAMILY,
  COMMAND_ID,
  commandName,
  FAMILY,
  isFannedOut,
  refusalText,
  SLOT_NONE,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { buildServerConfigGet } from '../fan-out/config-of-servers.ts';
import { encodeForServers } from '../fan-out/fan-out-commands.ts';
import { noteQueued } from '../scripts/script-calls.ts';
import { errorReply, REPLY_QUEUED } from '../../protocol/replies.ts';
import type { Client, Span } from '../../request/proxy-context.ts';
import { limitsOf } from './transaction-commands.ts';
import { SUBSCRIPTIONS } from '../pubsub/pubsub-commands.ts';
import { mayWrite } from '../../forwarding/paused-commands.ts';

const NO_MONITOR = errorReply("ERR MONITOR isn't allowed for DENY BLOCKING client");
const OTHER_CONNECTIONS =
  'it changes the connections to servers, and commands for one of them are queued; send it before MULTI';
const OTHER_REPLIES =
  'it changes what becomes of replies, which cannot be done inside the one of EXEC';
const NO_SSUBSCRIBE = errorReply("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client");

/** Queues a command that publishes or changes subscriptions, after all checks. */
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

export function queueForwarded(client: Client, id: number, span: Span, slot: number): void {
  const { transaction } = client.session;
  const isQueued = transaction?.queueForwarded(span.bytes, span.start, span.end, slot) === true;
  if (transaction !== null && isQueued && mayWrite(client, id, span)) transaction.isWriting = true;
  if (transaction !== null && isFannedOut(id)) transaction.isForAll = true;
  if (transaction !== null && id === COMMAND_ID.SCRIPT_FLUSH) transaction.isFlushingScripts = true;
  answerQueued(client, isQueued);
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
  transaction.published.push({ index, channel, isSharded: id === COMMAND_ID.SPUBLISH });
}

/** The error for a command that may not be queued; null: it may. */
export function refusalToQueue(id: number): Buffer | null {
  if (id === COMMAND_ID.CLIENT_TRACKING) {
    return errorReply(refusalText('CLIENT TRACKING in MULTI', OTHER_CONNECTIONS));
  }
  return id === COMMAND_ID.CLIENT_REPLY
    ? errorReply(refusalText('CLIENT REPLY in MULTI', OTHER_REPLIES))
    : null;
}

/** The error that a queued command returns at EXEC, as in Redis; null: it runs. */
function refusalInExec(id: number): Buffer | null {
  return id === COMMAND_ID.MONITOR ? NO_MONITOR : null;
}

/** Queues a command that the proxy runs itself. `refusal`: the error that it will return instead. */
export function queueLocal(client: Client, args: readonly Buffer[], refusal: Buffer | null): void {
  answerQueued(client, client.session.transaction?.queueLocal(args, refusal) === true);
}

function answerQueued(client: Client, isQueued: boolean): void {
  const { transaction } = client.session;
  const refusal = isQueued ? null : tooLarge(client);
  if (refusal !== null) transaction?.abort(refusal);
  if (transaction?.isWhole !== true) client.reply(refusal ?? REPLY_QUEUED);
}

function tooLarge(client: Client): Buffer {
  const { commandsMax, bytesMax } = limitsOf(client);
  return errorReply(
    `ERR the transaction is larger than ${commandsMax} commands or ${bytesMax} bytes`,
  );
}

/** Queues a command without keys and channels, for a server or for the proxy itself. */
export function queueAnswered(
  client: Client,
  scanner: RequestScanner,
  span: Span,
  id: number,
): void {
  const configGet = buildServerConfigGet(scanner, span, id);
  if (configGet !== null) queueForwarded(client, id, configGet, SLOT_NONE);
  else if (isForServer(client, id)) {
    noteQueued(client, id, scanner, span.bytes);
    const bytes = encodeForServers(id, argumentsOf(scanner, span.bytes));
    queueForwarded(client, id, { bytes, start: 0, end: bytes.length }, SLOT_NONE);
  } else queueLocal(client, argumentsOf(scanner, span.bytes), refusalInExec(id));
}

/** Whether a command without keys goes to the server of the transaction, as if there were only this one. */
function isForServer(client: Client, id: number): boolean {
  if (isFannedOut(id)) return true;
  // Only the server knows which commands around it are tracked.
  if (id === COMMAND_ID.CLIENT_CACHING) return client.tracking !== null;
  return COMMAND_FAMILY[id] === FAMILY.SCRIPTS && !commandName(id).endsWith('|help');
}
