import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { describeError, getCommandName, TRANSIENT_ERROR } from './error-replies.ts';
import { Replies } from './whole-replies.ts';
import type { WriteFrame } from './write-batch.ts';
import type { ServerLink, TakeReply } from './server-link.ts';

export interface WriterEvents {
  /** These keys differ from those at the source. */
  readonly onFailed: (keys: readonly string[]) => void;
  /** The destination refuses this write, or all writes. `reason` quotes its error. */
  readonly onRefused: (reason: string) => void;
  readonly onAnswered: () => void;
}

interface Write {
  readonly keys: readonly string[];
  readonly number: number;
  /** When the answer to the question before this command came, if there was one. */
  checkedAt: number;
  isFailed: boolean;
}

/** A key that expires sooner than this may have expired between the question and the command. */
const EXPIRY_MARGIN_MS = 1000;
/** Errors that are about all writes, not only about this one. */
const GENERAL =
  /^(OOM|READONLY|MISCONF|NOPERM|NOAUTH|NOREPLICAS|MASTERDOWN|LOADING|MOVED|CLUSTERDOWN)\b/;
/** The link must not retry anything for the writer: that would change the order. Failed keys are copied again. */
const ANY_ERROR = /^/;
/** No server can be told to accept less than this at once. */
const ACCEPTED_BYTES_MIN = 1024 * 1024;
const POOLED_BYTES_MIN = 4 * 1024;
/** Larger buffers are rare, so they are not kept. */
const POOLED_BYTES_MAX = 4 * 1024 * 1024;
const POOLED_MAX = 32;

/** Sends the writes of a copy to the destination in their order, and reads the answers. */
export class DestinationWriter {
  /** How many bytes of commands have no answer yet. */
  unansweredBytes = 0;
  readonly #pool = new BufferPool();
  readonly #link: ServerLink;
  readonly #events: WriterEvents;
  #sentCount = 0;
  #unansweredCount = 0;
  /** Writes up to this number may have used keys that were only later found to be wrong. */
  #suspectedUpTo = 0;
  /** The sizes of unanswered writes that a server may be unable to accept, the oldest first. */
  readonly #largeSizes: number[] = [];

  constructor(link: ServerLink, events: WriterEvents) {
    this.#link = link;
    this.#events = events;
  }

  /** Whether the destination has executed everything. */
  get isIdle(): boolean {
    return this.#unansweredCount === 0;
  }

  /** Adds to the reason why the destination has closed the connection what else may be to blame. */
  explain(reason: string): string {
    const [size] = this.#largeSizes;
    if (size === undefined) return reason;
    return `${reason}; it was sent ${size} bytes at once: do its "proto-max-bulk-len" and "client-query-buffer-limit" allow that?`;
  }

  /**
   * Sends a command of the source. `isChecked`: if one of its keys is gone, or expires soon, the result counts as
   * wrong.
   */
  forward(frame: Buffer, keys: readonly string[], isChecked: boolean): void {
    const write: Write = { keys, number: ++this.#sentCount, checkedAt: 0, isFailed: false };
    for (const key of isChecked ? keys : []) {
      const question = encodeCommand(['PTTL', Buffer.from(key, 'latin1')]);
      const take = (bytes: Buffer, start: number): void => this.#onCheck(write, bytes, start);
      this.#send(question, take, () => (write.isFailed = true));
    }
    const size = frame.length;
    this.#onSent(size);
    const onReply = (): void => {
      this.#onExecuted(size);
      this.#onForwarded(write);
    };
    // The link keeps the frame, and the caller's is only valid during the call.
    this.#send(Buffer.from(frame), onReply, () => {
      write.isFailed = true;
      onReply();
    });
  }

  /** Sends a command that only reads. Unless its reply is the one that the source gave, the keys count as wrong. */
  compare(frame: Buffer, expected: Buffer, keys: readonly string[]): void {
    const reply = Buffer.from(expected);
    this.#unansweredCount += 1;
    const onReply = (isEqual: boolean): void => {
      if (!isEqual) this.#fail(keys);
      this.#onAnswered();
    };
    const take: TakeReply = (bytes, start, end) =>
      onReply(reply.equals(bytes.subarray(start, end)));
    this.#send(frame, take, () => onReply(false));
  }

  /** Returns a buffer of at least so many bytes, for `replace`. */
  buffer(bytes: number): Buffer {
    return this.#pool.take(bytes);
  }

  /** Writes values of the source. */
  replace({ bytes: frame, length, commands }: WriteFrame, keys: () => readonly string[]): void {
    if (commands === 0) {
      this.#pool.give(frame);
      return;
    }
    this.#sentCount += 1;
    this.#onSent(length);
    const onReply = (): void => {
      this.#onExecuted(length);
      // The command was answered, so its buffer is free.
      this.#pool.give(frame);
      this.#onAnswered();
    };
    const onError = (error: string, index: number): void => {
      if (TRANSIENT_ERROR.test(error) && !GENERAL.test(error)) this.#fail(keys());
      else this.#refuse(getCommandName(frame, index), error);
      onReply();
    };
    const expected = { pattern: ANY_ERROR, onError };
    this.#link.send(frame.subarray(0, length), onReply, { skipped: commands - 1, expected });
  }

  /** Sends one command. `onFailed` is called instead of `take` for any error; a general one also ends the copy. */
  #send(frame: Buffer, take: TakeReply, onFailed: () => void): void {
    const onError = (error: string): void => {
      if (GENERAL.test(error)) this.#refuse(getCommandName(frame), error);
      onFailed();
    };
    this.#link.send(frame, take, { expected: { pattern: ANY_ERROR, onError } });
  }

  #refuse(command: string, error: string): void {
    this.#events.onRefused(describeError(command, this.#link.address, error));
  }

  #onSent(size: number): void {
    this.unansweredBytes += size;
    this.#unansweredCount += 1;
    if (size > ACCEPTED_BYTES_MIN) this.#largeSizes.push(size);
  }

  #onExecuted(size: number): void {
    this.unansweredBytes -= size;
    if (size > ACCEPTED_BYTES_MIN) this.#largeSizes.shift();
  }

  #onCheck(write: Write, bytes: Buffer, start: number): void {
    write.checkedAt = this.#link.readAt;
    const ttl = new Replies(bytes, start).integer();
    if (ttl === -2 || (ttl >= 0 && ttl < EXPIRY_MARGIN_MS)) write.isFailed = true;
  }

  #onForwarded(write: Write): void {
    const { keys, number, checkedAt } = write;
    const isLate = checkedAt > 0 && this.#link.readAt - checkedAt > EXPIRY_MARGIN_MS / 2;
    const isSuspected = keys.length > 1 && number <= this.#suspectedUpTo;
    if (isLate || isSuspected || write.isFailed) this.#fail(keys);
    this.#onAnswered();
  }

  #onAnswered(): void {
    this.#unansweredCount -= 1;
    this.#events.onAnswered();
  }

  #fail(keys: readonly string[]): void {
    this.#suspectedUpTo = this.#sentCount;
    this.#events.onFailed(keys);
  }
}

/**
 * Keeps buffers that can be used again. New ones of some hundred kilobytes for each batch would cost as much time in
 * the garbage collector as all the rest.
 */
class BufferPool {
  /** The free buffers by their size, which is a power of two. */
  readonly #free = new Map<number, Buffer[]>();

  /** Returns a buffer of at least so many bytes. Its content is arbitrary. */
  take(bytes: number): Buffer {
    const size = 2 ** Math.ceil(Math.log2(Math.max(bytes, POOLED_BYTES_MIN)));
    return this.#free.get(size)?.pop() ?? Buffer.allocUnsafeSlow(size);
  }

  /** Takes a buffer back that nobody uses any more. */
  give(buffer: Buffer): void {
    const { length } = buffer;
    if (length > POOLED_BYTES_MAX) return;
    const free = this.#free.get(length) ?? [];
    if (free.length < POOLED_MAX) free.push(buffer);
    this.#free.set(length, free);
  }
}
