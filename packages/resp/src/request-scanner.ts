import { checkSpan } from './arguments.ts';
import { isBlank } from './inline.ts';
import { LENGTH_GROWS_MAX, lengthLineBytes, readLength } from './length-line.ts';
import { DEFAULT_RESP_LIMITS, resolveLimits } from './limits.ts';
import type { RespLimits } from './limits.ts';
import { CR, LF } from './reply-grammar.ts';
import { INCOMPLETE, MALFORMED } from './scan-result.ts';

const ASTERISK = 42;
const DOLLAR = 36;
const MINUS = 45;
const NINE = 9;

const INVALID_COUNT = 'invalid multibulk length';

/** Error text, without `-ERR `, for an inline command that `splitInline` rejected. */
export const UNBALANCED_QUOTES_TEXT = 'Protocol error: unbalanced quotes in request';

/** Shortest argument, `$0\r\n\r\n`, and shortest header line, `*0\r\n`. */
const ARGUMENT_BYTES_MIN = 6;
const HEADER_BYTES_MIN = 4;

/** Offsets are kept as 32-bit integers. */
const BUFFER_BYTES_MAX = 2 ** 31 - 1;
const INITIAL_ARG_CAPACITY = 64;

/**
 * Finds the boundaries of request frames and their arguments. It retains no bytes,
 * and its fields describe only the last scan, so one scanner serves all connections of an event
 * loop. It rejects every frame that Redis would reject, so accepted frames can share a connection.
 *
 * ```text
 *   *2\r\n $3\r\n GET \r\n $3\r\n key \r\n
 *                 ^  ^            ^  ^
 *      argStart[0]┘  │ argStart[1]┘  └argEnd[1]
 *           argEnd[0]┘
 * ```
 */
export class RequestScanner {
  /** Arguments of the last complete multibulk frame; 0 for inline frames and frames to be ignored. */
  argc: number;
  /** Offsets of the first byte of each argument. Replaced when it grows: read it after each scan. */
  argStart: Int32Array;
  /** Offsets after the last byte of each argument. Replaced when it grows: read it after each scan. */
  argEnd: Int32Array;
  /** True if the frame is a non-empty inline command. Use `splitInline` to get its arguments. */
  isInline: boolean;
  /** After MALFORMED: the text of Redis' error reply, without `-ERR `. */
  errorText: string;
  /** After INCOMPLETE: the number of arguments remaining, or -1 for an incomplete header line or inline command. */
  argsLeft: number;
  /** After INCOMPLETE: the offset, relative to the start of the frame, at which `resume` continues. */
  resumeOffset: number;
  /** After INCOMPLETE: a lower bound on the frame size. Do not rescan until this many bytes have arrived. */
  neededBytes: number;

  readonly #bulkBytesMax: number;
  readonly #arrayLengthMax: number;
  readonly #lineBytesMax: number;

  /** Limits default to those of Redis. Throws a RangeError if a limit is invalid. */
  constructor(limits?: Partial<RespLimits>) {
    const resolved = resolveLimits(limits, DEFAULT_RESP_LIMITS);
    this.argc = 0;
    this.argStart = new Int32Array(INITIAL_ARG_CAPACITY);
    this.argEnd = new Int32Array(INITIAL_ARG_CAPACITY);
    this.isInline = false;
    this.errorText = '';
    this.argsLeft = 0;
    this.resumeOffset = 0;
    this.neededBytes = 0;
    this.#bulkBytesMax = resolved.bulkBytesMax;
    this.#arrayLengthMax = resolved.arrayLengthMax;
    this.#lineBytesMax = resolved.inlineBytesMax;
  }

  /**
   * Scans the frame that starts at `pos`, never reading at or after `end`. Ignore a frame with `argc` 0 that is not
   * inline (`*0`, a negative count, a blank line), as Redis does. The buffer may be up to 2 GiB long.
   * @returns The end offset, INCOMPLETE or MALFORMED.
   * @throws TypeError INVALID_ARGUMENT if `buf` is a string or an offset is missing.
   */
  scan(buf: Uint8Array, pos: number, end: number): number {
    if (end > BUFFER_BYTES_MAX) throw new RangeError('end must be below 2 GiB');
    this.argc = 0;
    this.isInline = false;
    if (pos + HEADER_BYTES_MIN <= end && buf[pos] === ASTERISK && buf[pos + 2] === CR) {
      const count = buf[pos + 1]! - 48;
      const isSingleDigit = count > 0 && count <= NINE && count <= this.#arrayLengthMax;
      if (isSingleDigit && buf[pos + 3] === LF) {
        return this.#scanArguments(buf, pos, pos + HEADER_BYTES_MIN, end, count);
      }
    }
    return this.#scanFrame(buf, pos, end, 0);
  }

  /**
   * Continues an INCOMPLETE frame that now starts at `frameStart`, using the `argsLeft` and `resumeOffset` of the
   * previous scan. Returns the same values as `scan` but does not record arguments, so scan the frame again once it
   * is complete. The total work is linear in the frame length, however it is split.
   */
  resume(
    buf: Uint8Array,
    frameStart: number,
    end: number,
    argsLeft: number,
    resumeOffset: number,
  ): number {
    this.argc = 0;
    this.isInline = false;
    const frameEnd =
      argsLeft < 0
        ? this.#scanFrame(buf, frameStart, end, resumeOffset)
        : this.#scanArguments(buf, frameStart, frameStart + resumeOffset, end, argsLeft);
    this.argc = 0;
    return frameEnd;
  }

  /**
   * Scans the last `count` arguments of a frame whose bytes before `pos` are already validated. They are stored
   * from index 0 of `argStart` and `argEnd`, and `argc` is set to `count`.
   * @returns The end offset, or a negative number; call `scan` on the entire frame to get the reason.
   */
  scanRest(buf: Uint8Array, pos: number, end: number, count: number): number {
    this.isInline = false;
    return this.#scanArguments(buf, pos, pos, end, count);
  }

  /** The hot loop. Incomplete and malformed arguments are left to `#stopAtArgument`. */
  #scanArguments(
    buf: Uint8Array,
    frameStart: number,
    from: number,
    end: number,
    count: number,
  ): number {
    const bulkBytesMax = this.#bulkBytesMax;
    let starts = this.argStart;
    let ends = this.argEnd;
    let at = from;
    let i = 0;
    while (at + ARGUMENT_BYTES_MIN <= end && buf[at] === DOLLAR) {
      let length = buf[at + 1]! - 48;
      let c = buf[at + 2]!;
      let q = at + 3;
      if (length < 0 || length > NINE) break;
      while (c >= 48 && c <= 57 && length > 0 && length <= LENGTH_GROWS_MAX && q < end) {
        length = length * 10 + c - 48;
        c = buf[q++]!;
      }
      const stop = q + 1 + length;
      if (c !== CR || length > bulkBytesMax || stop + 2 > end) break;
      if (buf[q] !== LF || buf[stop] !== CR || buf[stop + 1] !== LF) break;
      if (i === starts.length) {
        this.#grow();
        starts = this.argStart;
        ends = this.argEnd;
      }
      starts[i] = q + 1;
      ends[i] = stop;
      at = stop + 2;
      if (++i === count) {
        this.argc = count;
        return at;
      }
    }
    return this.#stopAtArgument(buf, frameStart, at, end, count - i);
  }

  /** Scans any frame from its start. For an inline command, the first `searched` bytes are known to contain no LF. */
  #scanFrame(buf: Uint8Array, pos: number, end: number, searched: number): number {
    if (pos >= end) return this.#wait(-1, 0, 1);
    if (buf[pos] !== ASTERISK) return this.#scanInline(buf, pos, end, searched);
    const isNegative = pos + 1 < end && buf[pos + 1] === MINUS;
    const digits = isNegative ? pos + 2 : pos + 1;
    const count = readLength(buf, digits, end);
    if (count < 0) checkSpan(buf, pos, end);
    if (count === INCOMPLETE) {
      // Wait for just one more byte: a malformed header can be shorter than any valid one and must be rejected at
      // once.
      return this.#wait(-1, 0, end - pos + 1);
    }
    if (count === MALFORMED || (isNegative ? count === 0 : count > this.#arrayLengthMax)) {
      return this.#rejectLine(buf, pos, end, INVALID_COUNT);
    }
    const at = digits + lengthLineBytes(count);
    return isNegative || count === 0 ? at : this.#scanArguments(buf, pos, at, end, count);
  }

  #scanInline(buf: Uint8Array, pos: number, end: number, searched: number): number {
    checkSpan(buf, pos, end);
    const lineEndMax = pos + this.#lineBytesMax;
    const searchEnd = Math.min(end, lineEndMax + 1);
    let q = pos + searched;
    while (q < searchEnd && buf[q] !== LF) q++;
    if (q === searchEnd) {
      if (end > lineEndMax) return this.#reject('too big inline request');
      return this.#wait(-1, end - pos, end - pos + 1);
    }
    let first = pos;
    while (first < q && isBlank(buf[first]!)) first++;
    this.isInline = first < q;
    return q + 1;
  }

  /** Determines whether the argument at `at` is incomplete or malformed. */
  #stopAtArgument(
    buf: Uint8Array,
    frameStart: number,
    at: number,
    end: number,
    argsLeft: number,
  ): number {
    checkSpan(buf, at, end);
    const offset = at - frameStart;
    if (at >= end) return this.#wait(argsLeft, offset, end - frameStart + 1);
    if (buf[at] !== DOLLAR) {
      return this.#rejectLine(buf, at, end, `expected '$', got '${printable(buf[at]!)}'`);
    }
    const length = readLength(buf, at + 1, end);
    if (length === INCOMPLETE) {
      return this.#wait(argsLeft, offset, end - frameStart + 1);
    }
    if (length === MALFORMED || length > this.#bulkBytesMax) {
      return this.#rejectLine(buf, at, end, 'invalid bulk length');
    }
    const stop = at + 1 + lengthLineBytes(length) + length;
    if ((stop < end && buf[stop] !== CR) || (stop + 1 < end && buf[stop + 1] !== LF)) {
      return this.#reject('invalid bulk length');
    }
    return this.#wait(argsLeft, offset, stop + 2 - frameStart);
  }

  #wait(argsLeft: number, resumeOffset: number, neededBytes: number): number {
    this.argsLeft = argsLeft;
    this.resumeOffset = resumeOffset;
    this.neededBytes = neededBytes;
    return INCOMPLETE;
  }

  /** Redis parses a header line only once it is complete, so an overlong line gets a different error. */
  #rejectLine(buf: Uint8Array, lineStart: number, end: number, reason: string): number {
    const lineEndMax = lineStart + this.#lineBytesMax;
    const lineEnd = buf.indexOf(CR, lineStart);
    if (end <= lineEndMax || (lineEnd >= 0 && lineEnd <= lineEndMax)) return this.#reject(reason);
    const isCount = buf[lineStart] === ASTERISK && reason === INVALID_COUNT;
    return this.#reject(isCount ? 'too big mbulk count string' : 'too big bulk count string');
  }

  #reject(reason: string): number {
    this.errorText = `Protocol error: ${reason}`;
    return MALFORMED;
  }

  #grow(): void {
    const size = this.argStart.length * 2;
    const starts = new Int32Array(size);
    const ends = new Int32Array(size);
    starts.set(this.argStart);
    ends.set(this.argEnd);
    this.argStart = starts;
    this.argEnd = ends;
  }
}

/**
 * Formats a byte for an error reply. Like Redis, replaces CR and LF with a space; other non-printable bytes become
 * `?` to keep logs clean.
 */
function printable(byte: number): string {
  if (byte === CR || byte === LF) return ' ';
  return byte >= 32 && byte <= 126 ? String.fromCharCode(byte) : '?';
}
