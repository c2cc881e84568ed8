import { checkSpan } from './arguments.ts';
import { LENGTH_GROWS_MAX } from './length-line.ts';
import { LENGTH_CEILING, PASS_THROUGH_LIMITS, resolveLimits } from './limits.ts';
import type { RespLimits } from './limits.ts';
import {
  ATTRIBUTE,
  COLON,
  CR,
  hasNullForm,
  isAggregate,
  KINDS,
  LF,
  MAP,
  NUMBER_ENDS,
  NUMBER_LINE,
  NUMBER_STARTS,
  NUMBER_STEPS,
  numberBytesMax,
  TEXT_LINE,
  UNKNOWN,
  VERBATIM,
  VERBATIM_PREFIX,
} from './reply-grammar.ts';
import { scanReply } from './reply-scanner.ts';
import { MALFORMED } from './scan-result.ts';

/*
 * Parser states and their transitions:
 *
 *   TYPE          -> TEXT | NUMBER | LENGTH_FIRST
 *   TEXT          -> TEXT | VALUE_LF (at CR)
 *   NUMBER        -> NUMBER | VALUE_LF (at CR)
 *   LENGTH_FIRST  -> LENGTH | NULL_ONE (at "-")
 *   LENGTH        -> LENGTH | LENGTH_LF (at CR)
 *   NULL_ONE      -> NULL_CR -> VALUE_LF
 *   LENGTH_LF     -> PREFIX (verbatim) | PAYLOAD | VALUE_CR (empty bulk) | TYPE (aggregate)
 *   PREFIX        -> PREFIX | PAYLOAD | VALUE_CR
 *   PAYLOAD       -> PAYLOAD | VALUE_CR
 *   VALUE_CR      -> VALUE_LF
 *   VALUE_LF      -> TYPE
 *
 * The reply is complete when no element remains after VALUE_LF, or after LENGTH_LF of an empty aggregate.
 */
const TYPE = 0;
const TEXT = 1;
const NUMBER = 2;
const LENGTH_FIRST = 3;
const LENGTH = 4;
const NULL_ONE = 5;
const NULL_CR = 6;
const LENGTH_LF = 7;
const PREFIX = 8;
const PAYLOAD = 9;
const VALUE_CR = 10;
const VALUE_LF = 11;
const BROKEN = 12;

/**
 * Tracks reply boundaries across arbitrarily split chunks in constant memory, for replies that are forwarded as
 * they arrive. Only `bulkBytesMax` and `arrayLengthMax` apply. Both default to just under 2^31, because replies can
 * be larger than any acceptable request.
 */
export class ReplyStream {
  /** True between the first and the last byte of a reply. */
  isActive: boolean;
  #phase: number;
  /** Elements remaining in the reply, including the current one. */
  #remaining: number;
  #type: number;
  #kind: number;
  /** The length being parsed, then the number of payload bytes remaining. */
  #left: number;
  #numberState: number;
  /** Bytes consumed of the current number line or verbatim format prefix. */
  #counted: number;
  readonly #bulkBytesMax: number;
  readonly #arrayLengthMax: number;

  constructor(limits?: Partial<RespLimits>) {
    const resolved = resolveLimits(limits, PASS_THROUGH_LIMITS);
    this.isActive = false;
    this.#phase = TYPE;
    this.#remaining = 0;
    this.#type = 0;
    this.#kind = 0;
    this.#left = 0;
    this.#numberState = 0;
    this.#counted = 0;
    this.#bulkBytesMax = resolved.bulkBytesMax;
    this.#arrayLengthMax = resolved.arrayLengthMax;
  }

  /**
   * Consumes bytes of the current reply, or starts a new one if none is active.
   * @returns The offset after the last consumed byte, which is `end` if the reply continues (`isActive`), or
   * MALFORMED. After MALFORMED, all later calls fail too.
   */
  feed(buf: Uint8Array, pos: number, end: number): number {
    checkSpan(buf, pos, end);
    let q = pos;
    while (q < end) {
      if (this.#phase === TYPE) {
        q = this.#begin(buf, q, end);
      } else if (this.#phase === PAYLOAD) {
        q = this.#skipPayload(q, end);
      } else if (this.#phase === TEXT) {
        q = this.#skipText(buf, q, end);
      } else {
        q = this.#step(buf[q]!) ? q + 1 : MALFORMED;
      }
      if (q < 0) return this.#fail();
      if (!this.isActive) return q;
    }
    return end;
  }

  #begin(buf: Uint8Array, at: number, end: number): number {
    const type = buf[at]!;
    const kind = KINDS[type]!;
    if (kind === UNKNOWN) return MALFORMED;
    if (!this.isActive) {
      this.isActive = true;
      this.#remaining = 1;
    }
    // Fast path for an element that is fully buffered. Aggregates are excluded, because an incomplete one would be
    // rescanned once per nesting level.
    if (!isAggregate(kind) && end - at <= this.#bulkBytesMax) {
      const next = scanReply(buf, at, end);
      if (next === MALFORMED) return MALFORMED;
      if (next > at) {
        this.#completeElements(1);
        return next;
      }
    }
    this.#type = type;
    this.#kind = kind;
    this.#left = 0;
    this.#numberState = NUMBER_STARTS[type]!;
    this.#counted = 0;
    this.#phase = kind === TEXT_LINE ? TEXT : kind === NUMBER_LINE ? NUMBER : LENGTH_FIRST;
    return at + 1;
  }

  #skipPayload(q: number, end: number): number {
    const skipped = Math.min(this.#left, end - q);
    this.#left -= skipped;
    if (this.#left === 0) this.#phase = VALUE_CR;
    return q + skipped;
  }

  #skipText(buf: Uint8Array, from: number, end: number): number {
    for (let q = from; q < end; q++) {
      const c = buf[q]!;
      if (c === LF) return MALFORMED;
      if (c === CR) {
        this.#phase = VALUE_LF;
        return q + 1;
      }
    }
    return end;
  }

  /** Advances the state machine by one byte. Returns false if the byte is invalid in this state. */
  #step(c: number): boolean {
    switch (this.#phase) {
      case NUMBER:
        return this.#stepNumber(c);
      case LENGTH_FIRST:
        if (c === 45 && hasNullForm(this.#type)) return this.#enter(NULL_ONE);
        return c !== CR && this.#stepLength(c) && this.#enter(LENGTH);
      case LENGTH:
        return c === CR ? this.#enter(LENGTH_LF) : this.#left !== 0 && this.#stepLength(c);
      case NULL_ONE:
        return c === 49 && this.#enter(NULL_CR);
      case LENGTH_LF:
        return c === LF && this.#useLength();
      case PREFIX:
        return this.#stepPrefix(c);
      case NULL_CR:
      case VALUE_CR:
        return c === CR && this.#enter(VALUE_LF);
      case VALUE_LF:
        return c === LF && this.#completeElements(1);
      default:
        return false;
    }
  }

  #enter(phase: number): boolean {
    this.#phase = phase;
    return true;
  }

  #stepNumber(c: number): boolean {
    if (c === CR) return NUMBER_ENDS[this.#numberState] === 1 && this.#enter(VALUE_LF);
    this.#numberState = NUMBER_STEPS[(this.#numberState << 8) | c]!;
    return this.#numberState !== 0 && ++this.#counted <= numberBytesMax(this.#type);
  }

  #stepLength(c: number): boolean {
    const digit = c - 48;
    if (digit < 0 || digit > 9 || this.#left > LENGTH_GROWS_MAX) return false;
    this.#left = this.#left * 10 + digit;
    return true;
  }

  /** Handles a complete header line: continues with the payload or the elements of the aggregate. */
  #useLength(): boolean {
    const length = this.#left;
    if (isAggregate(this.#kind)) {
      const elements = this.#kind === MAP || this.#kind === ATTRIBUTE ? 2 * length : length;
      if (elements > this.#arrayLengthMax) return false;
      this.#remaining += elements;
      // An attribute does not count as an element: the value it describes is still to come.
      this.#completeElements(this.#kind === ATTRIBUTE ? 0 : 1);
      return this.#remaining <= LENGTH_CEILING;
    }
    if (length > this.#bulkBytesMax) return false;
    if (this.#kind === VERBATIM) return length >= VERBATIM_PREFIX && this.#enter(PREFIX);
    return this.#enter(length === 0 ? VALUE_CR : PAYLOAD);
  }

  #stepPrefix(c: number): boolean {
    const length = this.#left;
    this.#left = length - 1;
    this.#counted++;
    if (this.#counted < VERBATIM_PREFIX) return true;
    return c === COLON && this.#enter(this.#left === 0 ? VALUE_CR : PAYLOAD);
  }

  #completeElements(elements: number): boolean {
    this.#remaining -= elements;
    this.#phase = TYPE;
    if (this.#remaining === 0) this.isActive = false;
    return true;
  }

  #fail(): number {
    this.#phase = BROKEN;
    this.isActive = true;
    return MALFORMED;
  }
}
