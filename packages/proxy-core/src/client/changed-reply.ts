import { Buffer } from 'node:buffer';
import { ReplyStream } from '@undermoon/resp';
import { BufferedReply } from '../protocol/buffered-reply.ts';
import type { ProxyContext } from '../request/context.ts';
import { createReplyBudget, tooLargeReply } from '../request/buffering-sink.ts';

/**
 * Buffers a client's next reply and transforms it once it is complete. It intercepts the final output, so it works
 * however the command was executed: on one server or several, in a transaction, or locally.
 */
export class ChangedReply {
  readonly #context: ProxyContext;
  readonly #change: (reply: Buffer) => Buffer;
  readonly #buffered: BufferedReply;
  readonly #stream = new ReplyStream();

  constructor(context: ProxyContext, change: (reply: Buffer) => Buffer) {
    this.#context = context;
    this.#change = change;
    this.#buffered = new BufferedReply(createReplyBudget(context));
  }

  /** Returns the transformed reply followed by any later output, or `null` while the reply is incomplete. */
  add(output: Uint8Array): Buffer | null {
    const bytes = Buffer.from(output.buffer, output.byteOffset, output.length);
    const end = this.#stream.feed(bytes, 0, bytes.length);
    this.#buffered.add(bytes, 0, end);
    if (this.#stream.isActive) return null;
    // `null` if the reply has exceeded its memory budget.
    const complete = this.#buffered.toBuffer();
    this.forget();
    const reply =
      complete === null ? tooLargeReply(this.#context, 'the reply is') : this.#change(complete);
    return end === bytes.length ? reply : Buffer.concat([reply, bytes.subarray(end)]);
  }

  /** Discards the buffered bytes and returns their memory to the reply budget. */
  forget(): void {
    this.#buffered.discard();
  }
}
