import { MALFORMED, ReplyStream, scanReply } from '@undermoon/resp';
import { REPLY_SLOT_DOWN } from '../protocol/replies.ts';
import { SLAB_BYTES } from '../sockets/slab.ts';
import { PUSH_MARKER, type PushFrames } from './push-frames.ts';
import { RunQueue } from './run-queue.ts';
import { ReplyDelimiters } from './reply-delimiters.ts';

const ERROR_MARKER = 0x2d;
const MOVED_PREFIX = Buffer.from('-MOVED ');

/** Receives reply bytes, which are valid only during the call. */
export interface ReplyReceiver<Source> {
  /** True for the proxy's own commands, which are not counted in the metrics. */
  readonly isInternal?: boolean;
  /** True if no client sees the data in the reply, which therefore need not be confirmed. See `held-reads.ts`. */
  readonly ignoresMarks?: boolean;
  /** Discards a partially received reply after the connection was lost. */
  discardPartialReply?(): void;
  /** Like `discardPartialReply`, for a receiver that buffers only some replies. Returns `false` if it is too late. */
  tryDiscardPartialReply?(source: Source): boolean;
  /**
   * `bytes[start, end)` completes `completed` replies and may end with the beginning of the next. If it is larger than
   * a slab, all of it belongs to one reply, so that the limits on the size of a reply can be applied.
   */
  onReplyBytes(source: Source, bytes: Buffer, start: number, end: number, completed: number): void;
}

/** May keep a delivery from its receiver for a while. */
export interface ReplyHolder<Receiver> {
  /** Called before each delivery. Returns how many of the receiver's next `count` replies it may contain. */
  limit(receiver: Receiver, count: number): number;
  /** Takes the arguments of `onReplyBytes`, and returns `true` if it has copied the bytes to deliver them later. */
  hold(receiver: Receiver, bytes: Buffer, start: number, end: number, completed: number): boolean;
}

/** Distributes a server's reply stream to the waiting receivers without copying or retaining it. */
export class ReplyDemux<Source, Receiver extends ReplyReceiver<Source>> {
  /** The receivers of the pending replies, oldest first. */
  readonly queue: RunQueue<Receiver> = new RunQueue<Receiver>();
  /** Receives push frames. If `null`, a push is a protocol error. */
  pushes: PushFrames | null = null;
  /** Sees each delivery first. `null` while no reply can have to wait. */
  holder: ReplyHolder<Receiver> | null = null;
  /** True if the bytes delivered last are an error reply or part of one. An error is always delivered on its own. */
  isError = false;
  /** The extra commands in flight that mark where the reply of a script ends. */
  readonly delimiters: ReplyDelimiters = new ReplyDelimiters();
  /** Number of replies delivered completely. */
  repliedCount = 0;
  /** Number of error replies delivered since the caller last reset it. */
  errorCount = 0;
  /** True if an error that may be a proxy's redirect has been delivered since the caller last reset it. */
  mayHaveRedirect = false;
  /** Parses a reply that spans several reads. It is active until that reply is complete. */
  readonly #stream = new ReplyStream();

  /** True while a reply is partially delivered. */
  get isCut(): boolean {
    return this.#stream.isActive;
  }

  // Cold path: once per lost connection.
  /**
   * Returns `true` if a client has received a partial reply. Receivers that buffer complete replies have not forwarded
   * anything and discard the partial one.
   */
  abandonPartialReply(source: Source): boolean {
    const receiver = this.queue.headSink();
    if (!this.isCut || receiver?.tryDiscardPartialReply?.(source) === true) return false;
    if (receiver?.discardPartialReply === undefined) return true;
    receiver.discardPartialReply();
    return false;
  }

  /** Creates an empty demultiplexer with the same settings, for the next connection. */
  next(): ReplyDemux<Source, Receiver> {
    const next = new ReplyDemux<Source, Receiver>();
    next.pushes = this.pushes;
    next.pushes?.reset();
    return next;
  }

  /** Delivers `buffer[0, length)`. Returns `false` on a protocol error or an unsolicited reply. */
  deliver(source: Source, buffer: Buffer, length: number): boolean {
    const { delimiters } = this;
    let pos = 0;
    // A delimiter marks the end of a script's reply, which may be malformed (see `reply-delimiters.ts`). For each
    // delimiter, deliver the replies before the script as usual, and let `delimiters` check or repair the bytes from
    // there to the delimiter.
    while (delimiters.pending.length > 0) {
      const delimiter = delimiters.pending[0]!;
      // `isReading` means that an earlier read has reached the script's reply, and `delimiters` is buffering it.
      if (!delimiters.isReading)
        pos = this.#distribute(source, buffer, pos, length, delimiter.repliesBefore);
      if (pos === MALFORMED || pos === length) return pos === length;
      if (!delimiters.isReading && delimiter.follows === 'script' && buffer[pos] !== ERROR_MARKER) {
        // Only an error can be malformed. Stream this reply as usual, and expect nothing between it and the delimiter.
        delimiter.follows = 'none';
        delimiter.repliesBefore++;
        continue;
      }
      // These entries have no delimiter on the wire, and only the reply's first byte is checked. `missing` is a reply
      // that the server has left out, usually empty, or `null` if the connection is out of sync.
      if (delimiter.follows === 'auth' || delimiter.follows === 'multi') {
        const missing = delimiters.check(buffer[pos]!);
        if (missing === null) return false;
        if (this.#distribute(source, missing, 0, missing.length, Infinity) === MALFORMED)
          return false;
        continue;
      }
      // `replies` is empty until the delimiter's own reply has arrived. `null` means that the bytes cannot be repaired.
      const delimited = delimiters.read(buffer.subarray(pos, length), this.pushes !== null);
      if (delimited === null) return false;
      const { replies } = delimited;
      // A script has exactly one reply. The proxy's own test script ('probe') has no receiver.
      const limit = delimiter.repliesBefore + (delimiter.follows === 'probe' ? 0 : 1);
      if (this.#distribute(source, replies, 0, replies.length, limit) !== replies.length)
        return false;
      pos += delimited.end;
    }
    return this.#distribute(source, buffer, pos, length, Infinity) === length;
  }

  /**
   * Delivers `buffer[from, length)`, but stops at the next reply once the connection has had `limit` replies.
   *
   * Each iteration makes one call to the next receiver. It continues a reply that began in an earlier read, and then
   * adds as many of that receiver's replies as fit into a slab. An error or a larger reply is delivered on its own. The
   * beginning of an incomplete reply is delivered at once, and `#stream` finds its end in later reads.
   * @returns The offset after the delivered bytes, or `MALFORMED`.
   */
  #distribute(source: Source, buffer: Buffer, from: number, length: number, limit: number): number {
    const queue = this.queue;
    const stream = this.#stream;
    let pos = from;
    while (pos < length) {
      const { pushes, holder } = this;
      const isContinued = stream.isActive;
      if (pushes !== null && (pushes.isActive || (buffer[pos] === PUSH_MARKER && !isContinued))) {
        pos = pushes.feed(buffer, pos, length);
        if (pos === MALFORMED) return MALFORMED;
        continue;
      }
      const allowed = limit - this.repliedCount;
      if (allowed <= 0) return pos;
      const receiver = queue.headSink();
      if (receiver === null) return MALFORMED;
      const start = pos;
      let left = holder === null ? queue.headCount() : holder.limit(receiver, queue.headCount());
      if (allowed < left) left = allowed;
      let completed = 0;
      let isValid = true;
      if (!isContinued) this.isError = buffer[pos] === ERROR_MARKER;
      if (this.isError) {
        left = 1;
        if (!isContinued && mayBeRedirect(buffer, pos, length)) this.mayHaveRedirect = true;
      }
      if (isContinued) {
        const next = stream.feed(buffer, pos, length);
        if (next === MALFORMED) return MALFORMED;
        pos = next;
        if (!stream.isActive) {
          completed = 1;
          left--;
        }
      }
      while (left > 0 && pos < length) {
        const marker = buffer[pos];
        if (marker === ERROR_MARKER && pos > start) break;
        if (marker === PUSH_MARKER) {
          // Shared connections never enable tracking, so a push is an error there. It must not be counted as a
          // reply.
          isValid = pushes !== null;
          break;
        }
        const next = scanReply(buffer, pos, length);
        if (next === MALFORMED) {
          isValid = false;
          break;
        }
        // A negative `next` means an incomplete reply. One that would overfill the slab gets a call of its own.
        if ((next < 0 ? length : next) - start > SLAB_BYTES && pos > start) break;
        if (next < 0) {
          if (stream.feed(buffer, pos, length) === MALFORMED) return MALFORMED;
          pos = length;
          break;
        }
        pos = next;
        completed++;
        left--;
      }
      if (completed > 0) queue.take(completed);
      this.repliedCount += completed;
      if (this.isError && receiver.isInternal !== true) this.errorCount += completed;
      // The replies before a protocol error are valid, and may complete one that was partially delivered.
      if (pos > start && holder?.hold(receiver, buffer, start, pos, completed) !== true)
        receiver.onReplyBytes(source, buffer, start, pos, completed);
      if (!isValid) return MALFORMED;
    }
    return pos;
  }
}

/**
 * Checks whether the error at `start` may be a proxy's redirect (MOVED, or CLUSTERDOWN for a slot without an owner),
 * judging by the part that has arrived.
 */
function mayBeRedirect(buffer: Buffer, start: number, length: number): boolean {
  return (
    mayStartWith(MOVED_PREFIX, buffer, start, length) ||
    mayStartWith(REPLY_SLOT_DOWN, buffer, start, length)
  );
}

function mayStartWith(prefix: Buffer, buffer: Buffer, start: number, length: number): boolean {
  const count = Math.min(prefix.length, length - start);
  for (let i = 0; i < count; i++) if (buffer[start + i] !== prefix[i]) return false;
  return true;
}
