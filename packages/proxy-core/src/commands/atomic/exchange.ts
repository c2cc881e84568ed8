// Sends commands to a local server, and reads what became of them.
import { requireDefined } from '@undermoon/runtime';
import type { BackendConnection, ReplySink } from '../../backend/backend-connection.ts';
import { lossReply } from '../../backend/loss-reply.ts';
import type { BackendLoss } from '../../backend/lost-replies.ts';
import { NEVER_RESENT } from '../../backend/reply-text.ts';
import { encodeCommand } from '@undermoon/resp';
import { BufferedReply } from '../../protocol/buffered-reply.ts';
import { isError, splitElements } from '../../protocol/replies.ts';
import { createReplyBudget, tooLargeReply } from '../../request/buffering-sink.ts';
import type { Span } from '../../request/client.ts';
import type { ProxyContext } from '../../request/context.ts';
import { failWith, type Response, splitReplies } from './messages.ts';

export const MULTI: Buffer = encodeCommand(['MULTI']);
export const EXEC: Buffer = encodeCommand(['EXEC']);

/** The replies, or else the response for their loss. */
export type Exchanged<Replies = Buffer[]> = Replies | Response;

export interface ExchangeReader {
  /** Takes the replies in one buffer, which it may keep. */
  onExchanged(replies: Exchanged<Buffer>): void;
}

interface ExchangeOptions {
  /** True if the commands do not count in the metrics. */
  readonly isInternal?: boolean;
  /** The number of clients whose replies these are. Each adds its output limit. */
  readonly clientCount?: number;
}

/**
 * Sends `count` commands, which are never resent. A loss is `unknown` if they may have run, `rejected` if a client
 * would get its error at once, and otherwise `later`.
 */
export function exchange(
  context: ProxyContext,
  connection: BackendConnection,
  commands: readonly Buffer[],
  count: number = commands.length,
  options?: ExchangeOptions,
): Promise<Exchanged> {
  return new Promise((resolve) => {
    const bytes = commands.length === 1 ? requireDefined(commands[0]) : Buffer.concat(commands);
    const onExchanged = (replies: Exchanged<Buffer>): void =>
      resolve(Buffer.isBuffer(replies) ? splitReplies(replies) : replies);
    const sink = new ExchangeSink(context, count, { onExchanged }, options);
    sink.send(connection, { bytes, start: 0, end: bytes.length });
  });
}

/** Like `exchange`, without a promise. The span is not used after the call, during which the reader may hear of a loss. */
export function startExchange(
  context: ProxyContext,
  connection: BackendConnection,
  commands: Span,
  count: number,
  reader: ExchangeReader,
): void {
  new ExchangeSink(context, count, reader, undefined).send(connection, commands);
}

function describeLoss(connection: BackendConnection, loss: BackendLoss): Response {
  const { gate } = connection.options;
  const error = lossReply(connection, loss);
  if (loss !== 'unreachable') return failWith('unknown', error);
  const isFinal =
    gate !== null && (gate.isTimedOut || gate.acks.refusesWrites || gate.refusal.reply !== null);
  return failWith(isFinal || connection.rejection !== '' ? 'rejected' : 'later', error);
}

class ExchangeSink implements ReplySink {
  readonly owner = NEVER_RESENT;
  readonly unitSize: number;
  readonly isInternal: boolean;
  readonly #context: ProxyContext;
  readonly #buffered: BufferedReply;
  readonly #reader: ExchangeReader;
  #remaining: number;

  constructor(
    context: ProxyContext,
    count: number,
    reader: ExchangeReader,
    options: ExchangeOptions | undefined,
  ) {
    this.isInternal = options?.isInternal === true;
    this.#context = context;
    this.unitSize = this.#remaining = count;
    this.#buffered = new BufferedReply(createReplyBudget(context, options?.clientCount));
    this.#reader = reader;
  }

  send(connection: BackendConnection, { bytes, start, end }: Span): void {
    if (!connection.request(this, this.unitSize, false, bytes, start, end))
      this.#reader.onExchanged(describeLoss(connection, 'unreachable'));
  }

  onReplyBytes(
    _: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    count: number,
  ): void {
    this.#buffered.add(bytes, start, end);
    this.#remaining -= count;
    if (this.#remaining > 0) return;
    const replies = this.#buffered.toBuffer();
    this.#buffered.discard();
    if (replies !== null) return this.#reader.onExchanged(replies);
    const error = tooLargeReply(
      this.#context,
      'the command may have been executed, but its reply is',
    );
    this.#reader.onExchanged({
      ...failWith('unknown', error),
      size: this.#context.options.outputBytesMax,
    });
  }

  /** Some commands may have run even if the last were not sent. */
  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss): void {
    const isPartial = loss === 'unreachable' && count < this.unitSize;
    this.#buffered.discard();
    this.#reader.onExchanged(describeLoss(source, isPartial ? 'lost' : loss));
  }

  discardPartialReply(): void {
    this.#buffered.discard();
  }
}

/** Returns the elements of the reply to EXEC, which is at the index `at`, or `null` if nothing ran. */
export function readExec(replies: readonly Buffer[], at = -1): Buffer[] | null {
  const reply = replies.at(at);
  return reply?.[0] === 0x2a && reply[1] !== 0x2d ? splitElements(reply) : null;
}

/** Returns the first error among the replies, which is the cause if EXEC has failed. */
export function findError(replies: readonly Buffer[]): Buffer | undefined {
  return replies.find((reply) => isError(reply));
}
