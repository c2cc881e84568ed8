// The base class for code that needs a whole reply before it can act, for example to decompress it or to detect a
// redirect. Ordinary replies are streamed to the client instead.

import { BufferedReply, ReplyBudget } from '../protocol/buffered-reply.ts';
import { errorReply } from '../protocol/replies.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendLoss, CommandOwner } from '../backend/lost-replies.ts';
import type { Client, ProxyContext } from './context.ts';

/** Buffers the complete reply to one command, up to a size limit. */
export abstract class BufferingSink implements ReplySink {
  readonly owner: CommandOwner<BackendConnection, ReplySink>;
  readonly client: Client;
  protected readonly buffered: BufferedReply;
  /** Number of replies to buffer before `onComplete`. A sink that sends several commands sets it each time. */
  protected awaitedCount = 1;

  /** @param budget Pass one budget to several sinks to make them share the limit. */
  constructor(client: Client, budget: ReplyBudget = createReplyBudget(client.context)) {
    this.owner = client.owner;
    this.client = client;
    this.buffered = new BufferedReply(budget);
  }

  /** Called when the reply is complete in `buffered`, or has ended after exceeding the limit. */
  protected abstract onComplete(source: BackendConnection): void;
  /** Called when the reply is lost. */
  protected abstract onLoss(source: BackendConnection, count: number, loss: BackendLoss): void;

  /** Receives a chunk that ends `completed` replies. */
  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    this.buffered.add(bytes, start, end);
    this.awaitedCount -= completed;
    if (this.awaitedCount > 0) return;
    this.awaitedCount = 1;
    this.onComplete(source);
  }

  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss): void {
    this.buffered.discard();
    this.onLoss(source, count, loss);
  }

  /** Drops an incomplete reply, so that the command can be resent after a lost connection. */
  discardPartialReply(): void {
    this.buffered.discard();
  }
}

/** Creates the memory budget for buffering a client's replies, which equals its output buffer limit. */
export function createReplyBudget({ options, loop }: ProxyContext, clientCount = 1): ReplyBudget {
  return new ReplyBudget(clientCount * options.outputBytesMax, loop);
}

/** Returns the maximum size that a reply can currently have: the client's limit plus what is left to borrow. */
export function replyBytesMax({ options, loop }: ProxyContext): number {
  return options.outputBytesMax + loop.spareOutputBytes;
}

/** Builds the error that replaces an oversized reply. `subject` starts the message, e.g. "the reply is". */
export function tooLargeReply({ options }: ProxyContext, subject: string): Buffer {
  const limit = `${options.outputBytesMax} bytes (output_bytes_max)`;
  return errorReply(
    `ERR ${subject} larger than ${limit} plus the remaining output_shared_bytes_max`,
  );
}
