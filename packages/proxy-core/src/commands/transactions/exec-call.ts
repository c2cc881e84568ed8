// Reads a backend's replies to a transaction and builds the client's reply to EXEC. The server's array passes through
// unchanged, unless the proxy has to correct PUBLISH counts, decompress values, or insert the replies of local commands
// (queued commands that the proxy runs itself, after the server has run the others).

import { resolveCommand } from '@undermoon/commands';
import { encodeCommand, scanReply } from '@undermoon/resp';
import { findDenial, getRequiredPermissions } from '../../auth/authorize.ts';
import { checkUserRules } from '../../auth/user-rules.ts';
import { WITHHELD_COMMAND } from '../../protocol/withheld-command.ts';
import { decompressReply } from '../../protocol/compressed-arguments.ts';
import { parseSubscriptionCommand } from '../pubsub/pubsub-frames.ts';
import { type Redirection, parseRedirection } from '../../routing/read-redirection.ts';
import { errorReply, execAbortReply, hasAnyErrorCode } from '../../protocol/replies.ts';
import type { Transaction } from '../../session/transaction.ts';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import { captureReply } from './captured-client.ts';
import type { BackendLoss, CommandOwner } from '../../backend/lost-replies.ts';
import type { LocalClient, Client } from '../../request/context.ts';
import { countReceivers } from '../pubsub/publish-command.ts';
import { replyBytesMax } from '../../request/buffering-sink.ts';
import { startExecTimer, type TimedCall } from '../../forwarding/timed-call.ts';
import { recordDenial } from '../local/acl-log.ts';
import { handleLocalCommand } from '../local/local-commands.ts';
import type { BackendKind } from '../../routing/backend-kind.ts';
import { reportDenial } from '../local/report-denial.ts';
import { recordRefusedSelect } from '../../request/refused-select.ts';
import { ARRAY_MARKER, ERROR_MARKER, INTEGER_MARKER, LINE_END } from '../../protocol/resp-bytes.ts';

const ERROR_BYTES_MAX = 1024;
/** The reply to a redirected transaction that is not retried. */
const REPLY_MOVING = errorReply(
  'EXECABORT Transaction discarded because its slots are being migrated.',
);
const REPLY_TOO_LARGE = errorReply(
  'ERR the command was not run, because the reply to EXEC already exceeds the output limit',
);

/** Receives the reply to EXEC in place of the client. */
export interface ExecOwner extends Pick<ReplySink, 'onReplyBytes' | 'onReplyLoss'> {
  /** Called when another proxy owns the keys. Nothing was executed. */
  onRedirected(source: BackendConnection, redirection: Redirection): void;
  /**
   * Called when nothing was executed because the server is unreachable or the routing table has changed.
   * @returns `true` if the owner takes over and either routes the transaction again or answers the client.
   */
  onUnsent(): boolean;
}

/**
 * The wire format of a transaction: MULTI … EXEC, or a single UMCTL TRANSACTION for a multi-slot transaction that
 * goes to another proxy.
 */
export type ExecForm = 'multi' | 'packed';

/**
 * Consumes the replies to one transaction. The replies to MULTI and to the queued commands are only checked for
 * errors; the client gets the reply to EXEC. The packed form has a single reply.
 */
export class ExecCall implements ReplySink {
  /** Identifies the client, whose commands must stay in order if they are resent. */
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  /** The number of commands on the wire: 1 in the packed form, and otherwise the queued ones plus MULTI and EXEC. */
  readonly unitSize: number;
  readonly #client: Client;
  readonly #transaction: Transaction;
  readonly #execOwner: ExecOwner;
  readonly #form: ExecForm;
  /** The number of replies still expected before that of EXEC. */
  #queuedLeft: number;
  /** The first error among those replies, without the leading '-'. */
  #error = '';
  /** True while incoming bytes are appended to `#error`. A reply can arrive in several chunks. */
  #isInError = false;
  /** True if the next byte is the first of a reply line. */
  #isLineStart = true;
  /** The number of reply lines read so far. */
  #lines = 0;
  /** Which reply was the first error: 0 for MULTI, n for the nth queued command, or -1 if there was none. */
  #errorLine = -1;
  /** True if the reply to EXEC is collected in `#buffered` to be rewritten, instead of being streamed. */
  #isBuffering = false;
  /** True once the first byte of the reply to EXEC has arrived, which decides `#isBuffering`. */
  #isStarted = false;
  readonly #buffered: Buffer[] = [];
  /** Times the transaction for LATENCY. `null` if the slow log is disabled. */
  readonly #timed: TimedCall | null;

  constructor(client: Client, transaction: Transaction, form: ExecForm, owner: ExecOwner) {
    this.#client = client;
    this.#form = form;
    this.owner = client.owner;
    this.#transaction = transaction;
    this.#execOwner = owner;
    this.#timed = startExecTimer(client);
    this.#queuedLeft = form === 'packed' ? 0 : transaction.forwardedCount + 1;
    this.unitSize = this.#queuedLeft + 1;
  }

  /**
   * Called after a lost connection. Returns `true` if `#execOwner` takes over, so that the connection does not resend.
   */
  replan(): boolean {
    return this.#execOwner.onUnsent();
  }

  /** Resends the unexecuted transaction to another proxy. Returns `false` if it cannot be sent. */
  sendPacked(peer: BackendConnection): boolean {
    const call = new ExecCall(this.#client, this.#transaction, 'packed', this.#execOwner);
    const { packed } = this.#transaction;
    return peer.send(call, packed);
  }

  /** Receives a chunk that ends `completed` replies. The reply to EXEC never shares a chunk with the earlier ones. */
  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    if (this.#queuedLeft > 0) {
      this.#queuedLeft -= completed;
      this.#readQueued(bytes, start, end);
      return;
    }
    if (!this.#isStarted) {
      this.#isStarted = true;
      const isError = bytes[start] === ERROR_MARKER;
      const { locals, published, compressedReplies: stored } = this.#transaction;
      const isComposed = locals.length + published.length + stored.size > 0;
      this.#isBuffering = isError || isComposed;
    }
    if (!this.#isBuffering) {
      this.#execOwner.onReplyBytes(source, bytes, start, end, completed);
      if (completed > 0) this.#timed?.end();
    } else {
      this.#buffered.push(Buffer.from(bytes.subarray(start, end)));
      if (completed > 0) this.#deliver(source);
    }
  }

  /** Called when the next `count` replies will not arrive. `isCut` means that part of the first one has. */
  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    const queued = Math.min(this.#queuedLeft, count);
    this.#queuedLeft -= queued;
    // The client expects only the reply to EXEC, so the loss of the earlier replies is not reported.
    if (queued === count) return;
    const { database } = this.#transaction;
    // The transaction had a SELECT, which the session has not followed. Later commands must not use the old database.
    if (database !== null) recordRefusedSelect(this.#client, database);
    const isPartlyForwarded = isCut && this.#isStarted && !this.#isBuffering;
    this.#execOwner.onReplyLoss(source, 1, loss, isPartlyForwarded);
    this.#timed?.end();
  }

  /** Reads the replies that precede that of EXEC. Each is one line: +OK, +QUEUED or an error. */
  #readQueued(bytes: Buffer, start: number, end: number): void {
    for (let i = start; i < end; i++) {
      const byte = bytes[i] ?? 0;
      if (this.#isLineStart && byte === ERROR_MARKER && this.#errorLine < 0) {
        this.#errorLine = this.#lines;
        this.#isInError = true;
      } else if (this.#isInError && this.#error.length < ERROR_BYTES_MAX) {
        this.#error += String.fromCharCode(byte);
      }
      this.#isLineStart = byte === LINE_END;
      if (!this.#isLineStart) continue;
      // After a rejected MULTI, the next reply shows whether the commands ran.
      this.#isInError &&= this.#lines === 0;
      this.#lines++;
    }
  }

  /** Handles the complete, buffered reply to EXEC. */
  #deliver(source: BackendConnection): void {
    const reply = Buffer.concat(this.#buffered);
    // The reply is an error, or a null (`*-1` in RESP2) because a watched key has changed.
    if (reply[0] !== ARRAY_MARKER || reply[1] === ERROR_MARKER) {
      const redirection = this.#findRedirection(source, reply);
      if (redirection !== null) this.#execOwner.onRedirected(source, redirection);
      else if (this.#form === 'packed') this.#forward(source, translatePackedError(source, reply));
      else this.#forward(source, this.#toClientError(reply));
      return;
    }
    const counted = withReceivers(this.#client, this.#transaction, reply);
    // Without local commands the reply is built synchronously, which keeps it ahead of the server's next reply.
    if (this.#transaction.locals.length > 0) void this.#compose(source, counted);
    else this.#forward(source, assembleReply(this.#client, this.#transaction, counted, []));
  }

  async #compose(source: BackendConnection, reply: Buffer): Promise<void> {
    this.#forward(source, await composeReply(this.#client, this.#transaction, reply));
    this.#client.context.loop.output.flush();
  }

  #forward(source: BackendConnection, reply: Buffer): void {
    this.#execOwner.onReplyBytes(source, reply, 0, reply.length, 1);
    this.#timed?.end();
  }

  /** Finds a redirect in the reply to EXEC, or in the error that aborted the transaction. */
  #findRedirection({ options }: BackendConnection, reply: Buffer): Redirection | null {
    // If MULTI itself was rejected, some of the commands may have run.
    if (this.#errorLine === 0 && options.kind.redirectsPerCommand) return null;
    return parseRedirection(reply, options.kind) ?? this.#errorRedirection(options.kind);
  }

  /** Explains a failed EXEC with the first error before it, which the client has not seen. */
  #toClientError(reply: Buffer): Buffer {
    if (this.#errorLine < 0) return reply;
    if (this.#errorLine === 0) return createMultiRejectedReply(this.#error);
    const error = Buffer.from(`-${this.#error}`);
    // A standalone client cannot follow a redirect, so it must not see one.
    const isMoved = this.#client.context.isStandalone && this.#errorRedirection() !== null;
    return isMoved ? REPLY_MOVING : execAbortReply(error);
  }

  /** Parses the error of a queued command as a redirect. */
  #errorRedirection(kind?: BackendKind): Redirection | null {
    return parseRedirection(Buffer.from(`-${this.#error}`, 'latin1'), kind);
  }
}

/** Builds the client's reply to EXEC from the array that the servers returned. */
export function finishReply(
  client: Client,
  transaction: Transaction,
  reply: Buffer,
): Promise<Buffer> {
  return composeReply(client, transaction, withReceivers(client, transaction, reply));
}

/**
 * The reply to EXEC if the server rejected MULTI. It is EXECABORT only if the commands were withheld.
 * @param replies The replies to MULTI and to at least the next command, without the first marker.
 */
export function createMultiRejectedReply(replies: string): Buffer {
  const [cause = '', next = ''] = replies.split('\r\n');
  // If a server is known to reject MULTI, the connection withholds each command by sending an unknown one instead.
  const text = next.startsWith(`-ERR unknown command '${WITHHELD_COMMAND}'`)
    ? 'EXECABORT Transaction discarded because the server rejected MULTI'
    : 'ERR the server rejected MULTI, the commands may have been executed individually';
  return errorReply(`${text}: ${cause}`);
}

/** Translates a peer's non-array reply to UMCTL TRANSACTION into the reply for the client. */
export function translatePackedError({ options }: BackendConnection, reply: Buffer): Buffer {
  if (reply[0] !== ERROR_MARKER) return reply;
  if (parseRedirection(reply) !== null) return REPLY_MOVING;
  if (hasAnyErrorCode(reply)) return reply;
  // An error without a code comes from undermoon 0.6, which lacks UMCTL TRANSACTION.
  const reason = `proxy ${options.address} only supports single-slot transactions`;
  return errorReply(`EXECABORT Transaction discarded because of: CROSSSLOT ${reason}`);
}

/** Replaces each PUBLISH result, which counts this event loop's clients as one, with the count for the client. */
function withReceivers(client: Client, transaction: Transaction, reply: Buffer): Buffer {
  const { locals, published } = transaction;
  if (published.length === 0) return reply;
  const chunks: Buffer[] = [];
  let pos = reply.indexOf(LINE_END) + 1;
  let copied = 0;
  let element = 0;
  for (const queued of published) {
    const { index } = queued;
    // Local commands were not sent to the server, so they are missing from its array.
    const position =
      index - locals.filter((local) => local.index < index && local.isCompletion !== true).length;
    for (; element < position; element++) pos = scanReply(reply, pos, reply.length);
    if (reply[pos] !== INTEGER_MARKER) continue;
    const end = scanReply(reply, pos, reply.length);
    const reportedCount = Number(reply.toString('latin1', pos + 1, end));
    chunks.push(reply.subarray(copied, pos), countReceivers(client, queued)(reportedCount));
    copied = pos = end;
    element++;
  }
  return Buffer.concat([...chunks, reply.subarray(copied)]);
}

/** Builds the EXEC array: runs the local commands in order and interleaves their replies with the server's. */
export async function composeReply(
  client: Client,
  transaction: Transaction,
  reply: Buffer,
): Promise<Buffer> {
  const localReplies: Buffer[] = [];
  let bytesLeft = replyBytesMax(client.context);
  for (const { args, reply: given } of transaction.locals) {
    const name = String(args[0]).toLowerCase();
    const run = (inner: LocalClient): void => {
      if (!handleUnsubscribe(client, inner, name, args)) handleLocalCommand(inner, name, args);
    };
    // `given` is a fixed reply, a function that produces it, or `null` to run the built-in command.
    let localReply: Buffer;
    if (Buffer.isBuffer(given)) localReply = given;
    else if (bytesLeft < 0) localReply = REPLY_TOO_LARGE;
    else if (given !== null) localReply = await given();
    else localReply = reauthorize(client, args) ?? (await captureReply(client, run));
    localReplies.push(localReply);
    bytesLeft -= localReply.length;
  }
  return assembleReply(client, transaction, reply, localReplies);
}

/**
 * Returns the error for a local command that the client may not run, or else `null`. A queued AUTH changes the user in
 * the middle of EXEC, so the check at queueing time is not enough.
 */
function reauthorize(client: Client, args: readonly Buffer[]): Buffer | null {
  const { context, session } = client;
  const { secondScanner: frame } = context;
  const bytes = encodeCommand(args);
  frame.scan(bytes, 0, bytes.length);
  const id = resolveCommand(bytes, frame);
  let error = findDenial(session.principal, getRequiredPermissions(id, bytes, frame));
  const denial =
    error === null && session.acl ? checkUserRules(session.acl, id, bytes, frame) : null;
  if (denial !== null) error = recordDenial(client, denial, bytes, frame);
  if (error !== null) reportDenial(client, args, error);
  return error;
}

/**
 * Handles UNSUBSCRIBE and its variants. As in Redis, all confirmations together take the place of one reply.
 * Returns `false` for any other command.
 */
function handleUnsubscribe(
  client: Client,
  inner: LocalClient,
  name: string,
  args: readonly Buffer[],
): boolean {
  const command = parseSubscriptionCommand(name);
  if (command === null || command.isOn) return false;
  const names = args.slice(1).map((topic) => topic.toString('latin1'));
  inner.reply(client.context.pubsub.endSubscriptions(client, command.kind, names));
  return true;
}

/** Interleaves the server's array with `localReplies`, decompressing values where needed. */
function assembleReply(
  client: Client,
  transaction: Transaction,
  reply: Buffer,
  localReplies: readonly Buffer[],
): Buffer {
  const chunks: Buffer[] = [Buffer.from(`*${transaction.count}\r\n`)];
  let pos = reply.indexOf(LINE_END) + 1;
  let nextIndex = 0;
  const passElements = (end: number): void => {
    for (; nextIndex < end; nextIndex++) {
      const start = pos;
      pos = scanReply(reply, pos, reply.length);
      const element = reply.subarray(start, pos);
      chunks.push(
        transaction.compressedReplies.has(nextIndex)
          ? decodeElement(client, transaction, element)
          : element,
      );
    }
  };
  // A completion is the proxy's follow-up to a forwarded command. It has no element of its own, but its error replaces
  // the element of that command.
  transaction.locals.forEach(({ index, isCompletion = false }, i) => {
    const localReply = localReplies[i] ?? Buffer.alloc(0);
    passElements(isCompletion ? index + 1 : index);
    nextIndex = index + 1;
    if (!isCompletion) chunks.push(localReply);
    else if (localReply[0] === ERROR_MARKER) chunks.splice(-1, 1, localReply);
  });
  passElements(transaction.count);
  return Buffer.concat(chunks);
}

/** Decompresses the values in one element of the EXEC array. */
function decodeElement(client: Client, { compression }: Transaction, element: Buffer): Buffer {
  const codec = compression?.codec;
  if (codec === null || codec === undefined) return element;
  return decompressReply(element, codec, replyBytesMax(client.context));
}
