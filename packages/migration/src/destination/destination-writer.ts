import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { describeError, getCommandName, TRANSIENT_ERROR } from '../protocol/error-replies.ts';
import { ReplyReader } from '../protocol/reply-reader.ts';
import type { WriteFrame } from './write-batch.ts';
import type { ServerLink, ReplyCallback, SendOptions } from '../protocol/server-link.ts';
import type { WriteTranslator } from './write-translator.ts';

export interface WriterEvents {
  /** Called with keys that may differ from the source and must be copied again. */
  readonly onFailed: (keys: readonly string[]) => void;
  /** Called when the destination rejects a write permanently. `reason` quotes its error. */
  readonly onRejected: (reason: string) => void;
  readonly onProgress: () => void;
}

interface Write {
  readonly keys: readonly string[];
  readonly number: number;
  /** Time of the reply to the preceding PTTL check, or 0 if there was none. */
  checkedAt: number;
  isFailed: boolean;
}

/** A key with a shorter TTL may expire between the PTTL check and the command. */
const EXPIRY_MARGIN_MS = 1000;
/** Errors that affect all writes, not just the current one. */
const SERVER_WIDE_ERROR =
  /^(OOM|READONLY|MISCONF|NOPERM|NOAUTH|NOREPLICAS|MASTERDOWN|LOADING|MOVED|CLUSTERDOWN)\b/;
/** The link must not retry the writer's commands, as that would reorder them. Failed keys are copied again instead. */
const ANY_ERROR = /^/;
/** The lowest value that a server's request size limits can be set to. */
const ACCEPTED_BYTES_MIN = 1024 * 1024;
const POOLED_BYTES_MIN = 4 * 1024;
/** Larger buffers are rare and are not pooled. */
const POOLED_BYTES_MAX = 4 * 1024 * 1024;
const POOLED_MAX = 32;
const FLUSH = encodeCommand(['FLUSHDB', 'ASYNC']);

/** Sends the writes of a transfer to the destination in order and checks the replies. */
export class DestinationWriter {
  /** Total size of the commands in flight. */
  inFlightBytes = 0;
  readonly #pool = new BufferPool();
  readonly #link: ServerLink;
  readonly #events: WriterEvents;
  readonly #translator: WriteTranslator;
  #sentCount = 0;
  #inFlightCount = 0;
  /** Writes up to this sequence number may have read keys that were later found to be out of sync. */
  #suspectedUpTo = 0;
  /** Sizes of the in-flight writes that may exceed the server's limits, oldest first. */
  readonly #largeSizes: number[] = [];

  constructor(link: ServerLink, events: WriterEvents, translator: WriteTranslator) {
    this.#translator = translator;
    this.#link = link;
    this.#events = events;
  }

  /** True if no commands are in flight. */
  get isIdle(): boolean {
    return this.#inFlightCount === 0;
  }

  /** Appends a hint to a disconnect reason if an oversized write may have caused it. */
  explain(reason: string): string {
    const [size] = this.#largeSizes;
    if (size === undefined) return reason;
    return `${reason}; a write of ${size} bytes was in flight. Check that "proto-max-bulk-len" and "client-query-buffer-limit" allow this size.`;
  }

  /**
   * Replays a source command.
   * @param isChecked If set, the write counts as failed when one of its keys is missing or about to expire.
   */
  forward(frame: Buffer, keys: readonly string[], isChecked: boolean): void {
    const write: Write = { keys, number: ++this.#sentCount, checkedAt: 0, isFailed: false };
    for (const key of isChecked ? keys : []) {
      const request = encodeCommand(['PTTL', Buffer.from(key, 'latin1')]);
      const onSuccess = (bytes: Buffer, start: number): void => this.#onCheck(write, bytes, start);
      this.#send(request, onSuccess, () => (write.isFailed = true));
    }
    const size = frame.length;
    this.#onSent(size);
    const onReply = (): void => {
      this.#onExecuted(size);
      this.#onForwarded(write);
    };
    // The link retains the frame, but the caller's buffer is valid only during this call.
    this.#send(Buffer.from(frame), onReply, () => {
      write.isFailed = true;
      onReply();
    });
  }

  /** Empties the database. Copying keys again cannot make up for a failure, so that calls `onFailed`. */
  flush(onFailed: () => void): void {
    this.#inFlightCount += 1;
    this.#send(FLUSH, () => this.#onCompleted(), onFailed);
  }

  /** Sends a read command and reports the keys as failed unless the reply equals `expected`. */
  compare(frame: Buffer, expected: Buffer, keys: readonly string[]): void {
    const reply = Buffer.from(expected);
    this.#inFlightCount += 1;
    const onReply = (isEqual: boolean): void => {
      if (!isEqual) this.#fail(keys);
      this.#onCompleted();
    };
    const onSuccess: ReplyCallback = (bytes, start, end) =>
      onReply(reply.equals(bytes.subarray(start, end)));
    this.#send(frame, onSuccess, () => onReply(false));
  }

  /** Returns a pooled buffer of at least `bytes` bytes for use with `replace`. */
  buffer(bytes: number): Buffer {
    return this.#pool.acquire(bytes);
  }

  /** Writes a batch of values read from the source. */
  replace({ bytes: frame, length, commands }: WriteFrame, keys: () => readonly string[]): void {
    if (commands === 0) {
      this.#pool.release(frame);
      return;
    }
    this.#sentCount += 1;
    this.#onSent(length);
    const onReply = (): void => {
      this.#onExecuted(length);
      // The reply proves that the socket is done with the buffer.
      this.#pool.release(frame);
      this.#onCompleted();
    };
    const onError = (error: string, index: number): void => {
      if (TRANSIENT_ERROR.test(error) && !SERVER_WIDE_ERROR.test(error)) this.#fail(keys());
      else this.#reject(getCommandName(frame, index), error);
      onReply();
    };
    const expected = { pattern: ANY_ERROR, onError };
    this.#sendTranslated(frame.subarray(0, length), onReply, { skipped: commands - 1, expected });
  }

  /**
   * Sends one command. On any error, `onFailed` is called instead of `onSuccess`; server-wide errors also end the
   * transfer.
   */
  #send(frame: Buffer, onSuccess: ReplyCallback, onFailed: () => void): void {
    const onError = (error: string): void => {
      if (SERVER_WIDE_ERROR.test(error)) this.#reject(getCommandName(frame), error);
      onFailed();
    };
    this.#sendTranslated(frame, onSuccess, { expected: { pattern: ANY_ERROR, onError } });
  }

  #sendTranslated(frame: Buffer, onReply: ReplyCallback, options: SendOptions): void {
    const translated = this.#translator.translate(frame);
    if (typeof translated === 'string') this.#events.onRejected(translated);
    else this.#link.send(translated, onReply, options);
  }

  #reject(command: string, error: string): void {
    this.#events.onRejected(describeError(command, this.#link.address, error));
  }

  #onSent(size: number): void {
    this.inFlightBytes += size;
    this.#inFlightCount += 1;
    if (size > ACCEPTED_BYTES_MIN) this.#largeSizes.push(size);
  }

  #onExecuted(size: number): void {
    this.inFlightBytes -= size;
    if (size > ACCEPTED_BYTES_MIN) this.#largeSizes.shift();
  }

  #onCheck(write: Write, bytes: Buffer, start: number): void {
    write.checkedAt = this.#link.readAt;
    const ttl = new ReplyReader(bytes, start).integer();
    if (ttl === -2 || (ttl >= 0 && ttl < EXPIRY_MARGIN_MS)) write.isFailed = true;
  }

  #onForwarded(write: Write): void {
    const { keys, number, checkedAt } = write;
    const isLate = checkedAt > 0 && this.#link.readAt - checkedAt > EXPIRY_MARGIN_MS / 2;
    const isSuspected = keys.length > 1 && number <= this.#suspectedUpTo;
    if (isLate || isSuspected || write.isFailed) this.#fail(keys);
    this.#onCompleted();
  }

  #onCompleted(): void {
    this.#inFlightCount -= 1;
    this.#events.onProgress();
  }

  #fail(keys: readonly string[]): void {
    this.#suspectedUpTo = this.#sentCount;
    this.#events.onFailed(keys);
  }
}

/**
 * Reuses write buffers. Allocating hundreds of kilobytes per batch would cost as much in garbage collection as all
 * other work combined.
 */
class BufferPool {
  /** Free buffers by size, which is always a power of two. */
  readonly #free = new Map<number, Buffer[]>();

  /** Returns an uninitialized buffer of at least `bytes` bytes. */
  acquire(bytes: number): Buffer {
    const size = 2 ** Math.ceil(Math.log2(Math.max(bytes, POOLED_BYTES_MIN)));
    return this.#free.get(size)?.pop() ?? Buffer.allocUnsafeSlow(size);
  }

  /** Returns a buffer to the pool. The caller must not use it afterwards. */
  release(buffer: Buffer): void {
    const { length } = buffer;
    if (length > POOLED_BYTES_MAX) return;
    const free = this.#free.get(length) ?? [];
    if (free.length < POOLED_MAX) free.push(buffer);
    this.#free.set(length, free);
  }
}
