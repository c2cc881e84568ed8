import { resolveCommand } from '@undermoon/commands';
import { encodeCommand, scanReply } from '@undermoon/resp';
import { findDenial, getRequiredPermissions } from '../../auth/authorize.ts';
import { decodeReply } from '../../protocol/compressed-arguments.ts';
import { parseSubscriptionWord } from '../pubsub/pubsub-frames.ts';
import { type Redirection, redirectionOf } from '../../routing/read-redirection.ts';
import { errorReply, execAbortReply, hasErrorCode } from '../../protocol/replies.ts';
import type { Transaction } from '../../session/transaction.ts';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import { capturedReply } from './captured-client.ts';
import type { BackendLoss, CommandOwner } from '../../backend/lost-replies.ts';
import type { AnsweredClient, Client } from '../../request/proxy-context.ts';
import { encodeReceiverCount } from '../pubsub/publish-command.ts';
import { countReceivers } from '../pubsub/receiver-count.ts';
import { replyBytesMax } from '../../request/whole-reply-sink.ts';
import { timedExec, type TimedCall } from '../../forwarding/timed-call.ts';
import { answerCommand } from '../local/local-commands.ts';

const ARRAY_MARKER = 0x2a;
const ERROR_MARKER = 0x2d;
const INTEGER_MARKER = 0x3a;
const LINE_END = 0x0a;
const ERROR_BYTES_MAX = 1024;
/** For plain clients whose transaction no proxy accepted, because their metadata did not agree for too long. */
const REPLY_MOVING = errorReply('EXECABORT Transaction discarded because its slots are moving.');

export interface ExecOwner {
  /** The connection that owes the reply to the client. */
  readonly owedBy: BackendConnection;
  /** Another proxy has the keys. Nothing was executed. */
  onRedirected(source: BackendConnection, redirection: Redirection): void;
  /** Nothing was executed, because the server cannot be reached or the routing table has changed. */
  onUnsent(): void;
}

/**
 * How a transaction is sent: as MULTI, its commands and EXEC; or as one UMCTL TRANSACTION, if it goes to another
 * proxy and has keys in several slots.
 */
export type ExecForm = 'multi' | 'packed';

/**
 * Reads the replies to one transaction. Those to MULTI and to the queued commands are only checked for errors; the
 * client gets the reply to EXEC. The packed form has only one reply.
 */
export class ExecCall implements ReplySink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  readonly unitSize: number;
  readonly #client: Client;
  readonly #transaction: Transaction;
  readonly #owner: ExecOwner | null;
  readonly #form: ExecForm;
  /** How many replies are still to come before that to EXEC. */
  #queuedLeft: number;
  /** The first error among them, without its '-'. */
  #error = '';
  #isInError = false;
  #isLineStart = true;
  /** How many replies came before the error. */
  #lines = 0;
  #errorLine = -1;
  #isHeld = false;
  #isStarted = false;
  readonly #held: Buffer[] = [];
  readonly #timed: TimedCall | null;

  constructor(
    client: Client,
    transaction: Transaction,
    form: ExecForm,
    owner: ExecOwner | null = null,
  ) {
    this.#client = client;
    this.#form = form;
    this.owner = client.owner;
    this.#transaction = transaction;
    this.#owner = owner;
    this.#timed = timedExec(client);
    this.#queuedLeft = form === 'packed' ? 0 : transaction.forwardedCount + 1;
    this.unitSize = this.#queuedLeft + 1;
  }

  replan(): boolean {
    this.#owner?.onUnsent();
    return this.#owner !== null;
  }

  sendPacked(peer: BackendConnection): boolean {
    const call = new ExecCall(this.#client, this.#transaction, 'packed');
    const { packed } = this.#transaction;
    return peer.request(call, 1, false, packed, 0, packed.length);
  }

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
      const { locals, published, stored } = this.#transaction;
      const isComposed = locals.length + published.length + stored.size > 0;
      const isReadError = this.#errorLine >= 0 || this.#owner !== null || this.#form === 'packed';
      this.#isHeld = isError ? isReadError : isComposed;
    }
    if (!this.#isHeld) {
      this.#client.onReplyBytes(this.#owner?.owedBy ?? source, bytes, start, end, completed);
      if (completed > 0) this.#timed?.end();
    } else {
      this.#held.push(Buffer.from(bytes.subarray(start, end)));
      if (completed > 0) this.#deliver(source);
    }
  }

  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    const queued = Math.min(this.#queuedLeft, count);
    this.#queuedLeft -= queued;
    if (queued === count) return;
    const isPassedInPart = isCut && this.#isStarted && !this.#isHeld;
    this.#client.onReplyLoss(this.#owner?.owedBy ?? source, 1, loss, isPassedInPart);
    this.#timed?.end();
  }

  /** Reads the replies before that to EXEC. Each is a line: +OK, +QUEUED or an error. */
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
      this.#isInError = false;
      this.#lines++;
    }
  }

  #deliver(source: BackendConnection): void {
    const reply = Buffer.concat(this.#held);
    if (reply[0] !== ARRAY_MARKER || reply[1] === ERROR_MARKER) {
      const redirection = this.#redirectionIn(reply);
      if (redirection !== null) this.#owner?.onRedirected(source, redirection);
      else if (this.#form === 'packed') this.#pass(source, packedRefusalOf(source, reply));
      else this.#pass(source, this.#refusalOf(reply));
      return;
    }
    const counted = withReceivers(this.#client, this.#transaction, reply);
    // Without commands of the proxy the reply is ready at once, so it stays ahead of what the server sends next.
    if (this.#transaction.locals.length > 0) void this.#compose(source, counted);
    else this.#pass(source, assembled(this.#client, this.#transaction, counted, []));
  }

  async #compose(source: BackendConnection, reply: Buffer): Promise<void> {
    this.#pass(source, await composeReply(this.#client, this.#transaction, reply));
    this.#client.context.loop.output.flush();
  }

  #pass(source: BackendConnection, answer: Buffer): void {
    this.#client.onReplyBytes(this.#owner?.owedBy ?? source, answer, 0, answer.length, 1);
    this.#timed?.end();
  }

  /** The redirection in the reply to EXEC, or in the error that made EXEC fail. */
  #redirectionIn(reply: Buffer): Redirection | null {
    if (this.#owner === null) return null;
    return redirectionOf(reply) ?? this.#errorRedirection();
  }

  #refusalOf(reply: Buffer): Buffer {
    if (this.#errorLine < 0) return reply;
    if (this.#errorLine === 0) return createMultiRejectedReply(this.#error);
    const error = Buffer.from(`-${this.#error}`);
    const isMoved = this.#client.context.isPlain && this.#errorRedirection() !== null;
    return isMoved ? REPLY_MOVING : execAbortReply(error);
  }

  /** The redirection in the error to a queued command. */
  #errorRedirection(): Redirection | null {
    return redirectionOf(Buffer.from(`-${this.#error}`, 'latin1'));
  }
}

/** Makes the client's reply to EXEC. `reply`: the array that the servers returned. */
export function finishReply(
  client: Client,
  transaction: Transaction,
  reply: Buffer,
): Promise<Buffer> {
  return composeReply(client, transaction, withReceivers(client, transaction, reply));
}

/** The reply to EXEC if the server rejected MULTI. It is not EXECABORT, because the commands were sent regardless. */
export function createMultiRejectedReply(cause: string): Buffer {
  const text = 'the server refuses MULTI, the commands may have been executed one by one';
  return errorReply(`ERR ${text}: ${cause}`);
}

/** What the client gets if another proxy did not return an array. */
export function packedRefusalOf({ options }: BackendConnection, reply: Buffer): Buffer {
  if (reply[0] !== ERROR_MARKER) return reply;
  if (redirectionOf(reply) !== null) return REPLY_MOVING;
  if (hasErrorCode(reply)) return reply;
  const what = `proxy ${options.address} takes keys of one slot only in a transaction`;
  return errorReply(`EXECABORT Transaction discarded because of: CROSSSLOT ${what}`);
}

/** Replaces the number of proxies that got a message by the number of clients. */
function withReceivers(client: Client, transaction: Transaction, reply: Buffer): Buffer {
  const { locals, published } = transaction;
  if (published.length === 0) return reply;
  const pieces: Buffer[] = [];
  let pos = reply.indexOf(LINE_END) + 1;
  let copied = 0;
  let element = 0;
  for (const queued of published) {
    const { index } = queued;
    // The server did not get the commands that the proxy runs itself, so they have no place in its array.
    const place = index - locals.filter((local) => local.index < index).length;
    for (; element < place; element++) pos = scanReply(reply, pos, reply.length);
    if (reply[pos] !== INTEGER_MARKER) continue;
    pieces.push(reply.subarray(copied, pos), encodeReceiverCount(countReceivers(client, queued)));
    pos = scanReply(reply, pos, reply.length);
    copied = pos;
    element++;
  }
  return Buffer.concat([...pieces, reply.subarray(copied)]);
}

/**
 * Makes the array that EXEC returns. Runs the commands that the proxy answers itself, one after another, and puts
 * their replies between those of the server.
 */
export async function composeReply(
  client: Client,
  transaction: Transaction,
  reply: Buffer,
): Promise<Buffer> {
  const answers: Buffer[] = [];
  for (const { args, refusal } of transaction.locals) {
    const name = String(args[0]).toLowerCase();
    const run = (inner: AnsweredClient): void => {
      if (!answerUnsubscribe(client, inner, name, args)) answerCommand(inner, name, args);
    };
    answers.push(refusal ?? reauthorize(client, args) ?? (await capturedReply(client, run)));
  }
  return assembled(client, transaction, reply, answers);
}

/** A queued AUTH changes the principal in the middle of EXEC, so each local command is authorized when it runs. */
function reauthorize({ context, session }: Client, args: readonly Buffer[]): Buffer | null {
  const { secondScanner: frame } = context;
  const bytes = encodeCommand(args);
  frame.scan(bytes, 0, bytes.length);
  const required = getRequiredPermissions(resolveCommand(bytes, frame), bytes, frame);
  return findDenial(session.principal, required);
}

/**
 * UNSUBSCRIBE and its like. As in Redis, all confirmations stand in the place of one reply. False: it is another
 * command.
 */
function answerUnsubscribe(
  client: Client,
  inner: AnsweredClient,
  name: string,
  args: readonly Buffer[],
): boolean {
  const word = parseSubscriptionWord(name);
  if (word === null || word.isOn) return false;
  const names = args.slice(1).map((topic) => topic.toString('latin1'));
  inner.reply(client.context.pubsub.endSubscriptions(client, word.kind, names));
  return true;
}

/** `answers`: the replies to the proxy's own commands. */
function assembled(
  client: Client,
  transaction: Transaction,
  reply: Buffer,
  answers: readonly Buffer[],
): Buffer {
  const pieces: Buffer[] = [Buffer.from(`*${transaction.count}\r\n`)];
  let pos = reply.indexOf(LINE_END) + 1;
  let nextIndex = 0;
  const passElements = (end: number): void => {
    for (; nextIndex < end; nextIndex++) {
      const start = pos;
      pos = scanReply(reply, pos, reply.length);
      const element = reply.subarray(start, pos);
      pieces.push(
        transaction.stored.has(nextIndex) ? decoded(client, transaction, element) : element,
      );
    }
  };
  transaction.locals.forEach(({ index }, i) => {
    passElements(index);
    nextIndex = index + 1;
    pieces.push(answers[i] ?? Buffer.alloc(0));
  });
  passElements(transaction.count);
  return Buffer.concat(pieces);
}

/** Decompresses the values in one element. */
function decoded(client: Client, { compression }: Transaction, element: Buffer): Buffer {
  const codec = compression?.codec;
  if (codec === null || codec === undefined) return element;
  return decodeReply(element, codec, replyBytesMax(client.context));
}
