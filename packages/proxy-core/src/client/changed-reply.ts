import { Buffer } from 'node:buffer';
import { ReplyStream } from '@undermoon/resp';
import { GatheredReply } from '../protocol/gathered-reply.ts';
import type { ProxyContext } from '../request/proxy-context.ts';
import { roomOf, tooLargeReply } from '../request/whole-reply-sink.ts';

/**
 * Keeps the next reply to a client until it is whole, and changes it then. It gets what would be sent, so it does not
 * matter which way the command took: to one server or several, into a transaction, or to nobody.
 */
export class ChangedReply {
  readonly #context: ProxyContext;
  readonly #change: (reply: Buffer) => Buffer;
  readonly #kept: GatheredReply;
  readonly #stream = new ReplyStream();

  constructor(context: ProxyContext, change: (reply: Buffer) => Buffer) {
    this.#context = context;
    this.#change = change;
    this.#kept = new GatheredReply(roomOf(context));
  }

  /** Returns what the client gets, with the replies behind this one; null: the reply is not whole yet. */
  add(output: Uint8Array): Buffer | null {
    const bytes = Buffer.from(output.buffer, output.byteOffset, output.length);
    const end = this.#stream.feed(bytes, 0, bytes.length);
    this.#kept.add(bytes, 0, end);
    if (this.#stream.isActive) return null;
    const whole = this.#kept.whole();
    this.forget();
    const reply =
      whole === null ? tooLargeReply(this.#context, 'the reply is') : this.#change(whole);
    return Buffer.concat([reply, bytes.subarray(end)]);
  }

  forget(): void {
    this.#kept.forget();
  }
}
