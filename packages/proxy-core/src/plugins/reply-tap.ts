// Lets plugins and tracing see or replace replies, by tapping the bytes that are about to be written to a client.
import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { ReplyStream, scanReply } from '@undermoon/resp';
import { isThenable } from './hook-result.ts';
import { BufferedReply, type ReplyBudget } from '../protocol/buffered-reply.ts';
import { REPLY_QUEUED } from '../protocol/replies.ts';
import { ARRAY_MARKER, ERROR_MARKER, LINE_END } from '../protocol/resp-bytes.ts';

const PUSH_MARKER = 0x3e;
/** The list of expected replies is compacted once this many leading entries have been consumed. */
const COMPACT_THRESHOLD = 1024;
/** What a running interceptor adds to the size of its reply, so that small replies cause backpressure too. */
const INTERCEPTION_BYTES = 256;
const DISCARDED = 'transaction discarded';

/** What to send for a reply: `null` if it has been streamed, and a promise, which never rejects, during an interceptor. */
export type TappedReply = Buffer | null | Promise<Buffer | null>;

/** Output that waits for interceptors. */
export interface HeldOutput {
  readonly bytes: Buffer | Promise<Buffer>;
  /** The number of bytes that count towards the output limits meanwhile. */
  readonly size: number;
}

/** Waits for the reply to one command. Exactly one of `onReply` and `end` is called. */
export interface ReplyObserver {
  /** False if the observer needs only errors, so that other replies are streamed without being buffered. */
  readonly needsBytes: boolean;
  /**
   * @param reply The complete reply, or `null` if it has been streamed.
   * @returns What to send in its place.
   */
  onReply(reply: Buffer | null): TappedReply;
  /** Called if the reply will not be seen, with the reason if the command failed. */
  end(error?: string): void;
  /** Receives the address of the server that gets the command, for tracing. */
  noteServer?(address: string): void;
}

/** A command that was sent after MULTI. */
export class TransactionStep {
  readonly observer: ReplyObserver | null;
  /**
   * The command's position in the reply to EXEC if it gets queued, or 'discarded' if EXEC is certain to fail. 'end'
   * marks the command that ends the transaction, such as EXEC or DISCARD.
   */
  readonly position: number | 'discarded' | 'end';

  constructor(observer: ReplyObserver | null, position: TransactionStep['position']) {
    this.observer = observer;
    this.position = position;
  }
}

/** `null` stands for a reply that is only counted. */
export type ExpectedReply = ReplyObserver | TransactionStep | null;

let runningCount = 0;

/** Checks whether an observer is running, in the middle of a write to a client. */
export function isTapRunning(): boolean {
  return runningCount > 0;
}

/**
 * Matches a client's output to its commands by counting replies. It reads the final output, so it works however a
 * command was executed, and pipelining is kept.
 *
 * Invariant: a tap is attached while no reply is pending, and until it is idle again, every command gets an entry and
 * exactly one reply.
 */
export class ReplyTap {
  /** Collects a reply that spans several writes. It yields `null` if the reply exceeds the memory budget. */
  readonly #buffered: BufferedReply;
  readonly #createTooLargeReply: () => Buffer;
  /** Finds the end of each reply. It `isActive` in the middle of one. */
  readonly #stream = new ReplyStream();
  /** One entry per command, oldest first. Those before the index `#first` have had their replies. */
  #expected: ExpectedReply[] = [];
  #first = 0;
  /** The observers of queued commands, by their position in the reply to EXEC. */
  #queued: Map<number, ReplyObserver> | null = null;
  /** True if the current frame is a RESP3 push, which is not the reply to any command. */
  #isPush = false;
  /** True if the current reply is collected for its observer, instead of being streamed to the client. */
  #isBuffering = false;

  constructor(budget: ReplyBudget, createTooLargeReply: () => Buffer) {
    this.#buffered = new BufferedReply(budget);
    this.#createTooLargeReply = createTooLargeReply;
  }

  get isIdle(): boolean {
    return this.#first === this.#expected.length && this.#queued === null && !this.#stream.isActive;
  }

  expect(reply: ExpectedReply): void {
    this.#expected.push(reply);
  }

  /** Undoes the last `expect`, because the command will be dispatched again. */
  cancelLast(): void {
    this.#expected.pop();
  }

  /** Records the server of the last command. */
  noteServer(address: string): void {
    const last = this.#expected.at(-1);
    if (!(last instanceof TransactionStep)) last?.noteServer?.(address);
  }

  /** Returns the output to write: `output` itself if nothing was buffered or replaced. */
  filter(output: Uint8Array): Uint8Array | HeldOutput {
    const bytes = Buffer.isBuffer(output)
      ? output
      : Buffer.from(output.buffer, output.byteOffset, output.length);
    const parts: TappedReply[] = [];
    let heldBytes = 0;
    // `parts` stands for `bytes[0, copied)`. What follows is unchanged so far.
    let copied = 0;
    for (let pos = 0; pos < bytes.length;) {
      const isStart = !this.#stream.isActive;
      if (isStart) this.#begin(bytes[pos]);
      const start = pos;
      pos = this.#stream.feed(bytes, pos, bytes.length);
      assert(pos >= 0, 'malformed output');
      const isComplete = !this.#stream.isActive;
      if (!this.#isBuffering) {
        if (isComplete && !this.#isPush) void this.#complete(null);
        continue;
      }
      const whole = isStart && isComplete ? bytes.subarray(start, pos) : null;
      if (whole === null) this.#buffered.add(bytes, start, pos);
      const original = isComplete ? (whole ?? this.#takeBuffered()) : null;
      const reply = original === null ? null : this.#complete(original);
      // The observer has left the reply as it was, so it can stay in place.
      if (whole !== null && reply === whole) continue;
      // The part of the reply in this write is already included in `bytes.length`.
      if (isThenable(reply))
        heldBytes += (original?.length ?? 0) + INTERCEPTION_BYTES - (pos - start);
      parts.push(bytes.subarray(copied, start), reply);
      copied = pos;
    }
    if (parts.length === 0) return output;
    const joined = join([...parts, bytes.subarray(copied)]);
    return isThenable(joined) ? { bytes: joined, size: bytes.length + heldBytes } : joined;
  }

  /** Ends all observers, which will get no reply. */
  end(reason: string): void {
    this.#buffered.discard();
    this.#endQueued(reason);
    for (const reply of this.#expected.splice(this.#first)) getObserver(reply)?.end(reason);
  }

  /** Decides, from the type byte of a new frame, whether to buffer it. */
  #begin(marker: number | undefined): void {
    const reply = this.#expected[this.#first] ?? null;
    this.#isPush = marker === PUSH_MARKER;
    this.#isBuffering =
      !this.#isPush && reply !== null && (marker === ERROR_MARKER || this.#needsBytes(reply));
  }

  #needsBytes(reply: ReplyObserver | TransactionStep): boolean {
    if (!(reply instanceof TransactionStep)) return reply.needsBytes;
    // Replies after MULTI are compared with QUEUED, and the reply to EXEC is split among the queued observers.
    return reply.position !== 'end' || this.#queued !== null || reply.observer?.needsBytes === true;
  }

  #takeBuffered(): Buffer {
    const reply = this.#buffered.toBuffer() ?? this.#createTooLargeReply();
    this.#buffered.discard();
    return reply;
  }

  /** Passes a complete reply (`null` if it was streamed) to the oldest entry, and returns what to send. */
  #complete(bytes: Buffer | null): TappedReply {
    const reply = this.#expected[this.#first];
    if (reply === undefined) return bytes;
    if (++this.#first > COMPACT_THRESHOLD && 2 * this.#first > this.#expected.length) {
      this.#expected = this.#expected.slice(this.#first);
      this.#first = 0;
    }
    if (reply === null) return bytes;
    runningCount++;
    try {
      return reply instanceof TransactionStep ? this.#step(reply, bytes) : reply.onReply(bytes);
    } finally {
      runningCount--;
    }
  }

  /** Handles a reply after MULTI. The observer of a queued command skips QUEUED, and waits for the reply to EXEC. */
  #step({ observer, position }: TransactionStep, reply: Buffer | null): TappedReply {
    let bytes: TappedReply = reply;
    if (position === 'end') {
      if (reply?.[0] === ARRAY_MARKER) bytes = this.#filterExecReply(reply);
      this.#endQueued(reply?.[0] === ERROR_MARKER ? reply.toString().slice(1, -2) : DISCARDED);
    } else if (observer !== null && reply?.equals(REPLY_QUEUED) === true) {
      if (position === 'discarded') observer.end(DISCARDED);
      else (this.#queued ??= new Map()).set(position, observer);
      return bytes;
    }
    if (observer === null) return bytes;
    return isThenable(bytes) ? bytes.then((all) => observer.onReply(all)) : observer.onReply(bytes);
  }

  /** Passes each element of the reply to EXEC through the observer of its command. */
  #filterExecReply(reply: Buffer): TappedReply {
    const queued = this.#queued;
    if (queued === null) return reply;
    let pos = reply.indexOf(LINE_END) + 1;
    const parts: TappedReply[] = [reply.subarray(0, pos)];
    for (let position = 0; pos < reply.length; position++) {
      const element = reply.subarray(pos, scanReply(reply, pos, reply.length));
      parts.push(queued.get(position)?.onReply(element) ?? element);
      queued.delete(position);
      pos += element.length;
    }
    return join(parts);
  }

  #endQueued(reason: string): void {
    const queued = this.#queued;
    this.#queued = null;
    for (const observer of queued?.values() ?? []) observer.end(reason);
  }
}

/** Concatenates output. The buffers are valid only during the call. */
function join(parts: readonly TappedReply[]): Buffer | Promise<Buffer> {
  if (!parts.some((part) => isThenable(part)))
    return Buffer.concat(parts.filter((part) => Buffer.isBuffer(part)));
  const copies = parts.map((part) =>
    Promise.resolve(Buffer.isBuffer(part) ? Buffer.from(part) : part),
  );
  return Promise.all(copies).then(join);
}

function getObserver(reply: ExpectedReply): ReplyObserver | null {
  return reply instanceof TransactionStep ? reply.observer : reply;
}
