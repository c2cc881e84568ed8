import { toBytes } from './arguments.ts';
import { byteAt } from './byte-at.ts';
import { RespProtocolError, type RespErrorCode } from './errors.ts';
import { InputBuffer } from './input-buffer.ts';
import { decodeLeaf, isNull } from './leaf-decoder.ts';
import { lengthLineBytes, readLength } from './length-line.ts';
import { DEFAULT_RESP_LIMITS, resolveLimits, type RespLimits } from './limits.ts';
import {
  ATTRIBUTE,
  isAggregate,
  getElementKind,
  LF,
  MAP,
  NUMBER_LINE,
  TEXT_LINE,
  UNKNOWN,
} from './reply-grammar.ts';
import { scanReply } from './reply-scanner.ts';
import type { RespPairs, RespValue } from './resp-value.ts';
import { INCOMPLETE, MALFORMED } from './scan-result.ts';

/** Allowance on top of `bulkBytesMax` for a header line or the longest number line. */
const LINE_SLACK_BYTES = 16 * 1024;

/** A partially decoded aggregate. */
interface OpenAggregate {
  readonly type: number;
  readonly items: RespValue[];
  /** Elements remaining; a map entry counts as two. */
  left: number;
  /** Attributes that preceded the aggregate. */
  readonly attributes: RespPairs | null;
}

/**
 * Decodes replies from arbitrarily split chunks. Aggregates are kept on an explicit stack, so an incomplete reply
 * is never parsed again from its start. `arrayLengthMax` applies to the total number of elements in a reply. Memory
 * is never preallocated from a declared length.
 */
export class ValueDecoder {
  readonly #limits: RespLimits;
  #input: InputBuffer;
  readonly #stack: OpenAggregate[];
  /** Attributes for the value that comes next. */
  #attributes: RespPairs | null;
  /** Total number of elements declared by the headers of the current reply. */
  #elements: number;
  /** Bytes of the current text line that were already searched for LF. */
  #searched: number;
  #failure: RespProtocolError | null;

  constructor(limits?: Partial<RespLimits>) {
    this.#limits = resolveLimits(limits, DEFAULT_RESP_LIMITS);
    this.#input = new InputBuffer();
    this.#stack = [];
    this.#attributes = null;
    this.#elements = 0;
    this.#searched = 0;
    this.#failure = null;
  }

  /**
   * Appends a copy of the bytes, or a string as UTF-8. Call `next` until it returns `undefined` before pushing more; if the unread input
   * exceeds the maximum bulk size, this throws INPUT_NOT_DRAINED.
   */
  push(bytes: string | Uint8Array): void {
    if (this.#failure !== null) throw this.#failure;
    const unread = this.#input.end - this.#input.start;
    if (unread > this.#limits.bulkBytesMax + LINE_SLACK_BYTES) {
      this.#fail('INPUT_NOT_DRAINED', 'call next() until it returns undefined before push()');
    }
    this.#input.append(toBytes('bytes', bytes));
  }

  /**
   * Returns the next complete reply, or `undefined` if more input is needed.
   * @throws RespProtocolError if the input violates the protocol or a limit. Later calls throw the same error.
   */
  next(): RespValue | undefined {
    if (this.#failure !== null) throw this.#failure;
    const input = this.#input;
    while (input.start < input.end) {
      const kind = getElementKind(byteAt(input.bytes, input.start));
      const value = isAggregate(kind) ? this.#open(kind) : this.#readLeaf(kind);
      if (value === undefined) return undefined;
      const reply = value === null ? undefined : this.#addToParent(value);
      if (reply !== undefined) return reply;
    }
    return undefined;
  }

  /**
   * Starts an aggregate. Returns its value if it is empty or null, `null` if elements follow, or `undefined` if the
   * header is incomplete.
   */
  #open(kind: number): RespValue | null | undefined {
    const { bytes, start, end } = this.#input;
    if (end - start > 1 && isNull(bytes, start)) return this.#readLeaf(kind);
    const length = readLength(bytes, start + 1, end);
    if (length === INCOMPLETE) return undefined;
    if (length === MALFORMED) return this.#failMalformed(kind);
    const left = kind === MAP || kind === ATTRIBUTE ? 2 * length : length;
    this.#elements += left;
    const { arrayLengthMax, nestingDepthMax } = this.#limits;
    if (this.#elements > arrayLengthMax) {
      this.#fail(
        'TOO_MANY_ELEMENTS',
        `reply has more elements than arrayLengthMax ${arrayLengthMax}`,
      );
    }
    if (this.#stack.length >= nestingDepthMax) {
      this.#fail('TOO_DEEP', `reply is nested deeper than nestingDepthMax ${nestingDepthMax}`);
    }
    const opened = {
      type: byteAt(bytes, start),
      items: [],
      left,
      attributes: this.#takeAttributes(),
    };
    this.#input.consume(start + 1 + lengthLineBytes(length));
    if (left === 0) return this.#close(opened);
    this.#stack.push(opened);
    return null;
  }

  #readLeaf(kind: number): RespValue | undefined {
    const { bytes, start, end } = this.#input;
    if (kind === TEXT_LINE) {
      if (!this.#hasLine()) return undefined;
    } else if (
      kind > NUMBER_LINE &&
      readLength(bytes, start + 1, end) > this.#limits.bulkBytesMax
    ) {
      this.#fail('BULK_TOO_LONG', `bulk is longer than bulkBytesMax ${this.#limits.bulkBytesMax}`);
    }
    const next = scanReply(bytes, start, end);
    if (next === INCOMPLETE) return undefined;
    if (next === MALFORMED) return this.#failMalformed(kind);
    const value = withAttributes(decodeLeaf(bytes, start, next), this.#takeAttributes());
    this.#input.consume(next);
    this.#searched = 0;
    return value;
  }

  /** Checks whether the current text line is complete, searching each byte only once. */
  #hasLine(): boolean {
    const { bytes, start, end } = this.#input;
    const found = bytes.subarray(0, end).indexOf(LF, start + this.#searched);
    this.#searched = (found < 0 ? end : found) - start;
    // Allow for the type byte and a trailing CR.
    if (this.#searched > this.#limits.bulkBytesMax + 2) {
      this.#fail('LINE_TOO_LONG', `line is longer than bulkBytesMax ${this.#limits.bulkBytesMax}`);
    }
    return found >= 0;
  }

  /** Adds a value to its parent aggregate. Returns the reply if this completes it. */
  #addToParent(value: RespValue): RespValue | undefined {
    let complete: RespValue | null = value;
    while (complete !== null) {
      const parent = this.#stack.at(-1);
      if (parent === undefined) {
        this.#elements = 0;
        return complete;
      }
      parent.items.push(complete);
      parent.left--;
      if (parent.left > 0) return undefined;
      this.#stack.pop();
      complete = this.#close(parent);
    }
    return undefined;
  }

  /** Builds the value of a complete aggregate. Returns `null` for attributes, which are attached to the next value. */
  #close(aggregate: OpenAggregate): RespValue | null {
    const { type, items, attributes } = aggregate;
    if (getElementKind(type) === ATTRIBUTE) {
      const all = [...(attributes ?? []), ...toPairs(items)];
      this.#attributes = all.length === 0 ? null : all;
      return null;
    }
    return withAttributes(createAggregate(type, items), attributes);
  }

  #takeAttributes(): RespPairs | null {
    const attributes = this.#attributes;
    this.#attributes = null;
    return attributes;
  }

  #failMalformed(kind: number): never {
    const { bytes, start, end } = this.#input;
    const type = `type byte 0x${byteAt(bytes, start).toString(16).padStart(2, '0')}`;
    if (kind === UNKNOWN) this.#fail('UNKNOWN_TYPE', `reply has unknown ${type}`);
    if (kind === TEXT_LINE) this.#fail('INVALID_LINE', `line of ${type} has a bare CR or LF`);
    if (kind === NUMBER_LINE) this.#fail('INVALID_NUMBER', `line of ${type} has invalid content`);
    if (readLength(bytes, start + 1, end) === MALFORMED) {
      this.#fail('INVALID_LENGTH', `header of ${type} has no valid length`);
    }
    this.#fail(
      'INVALID_BULK',
      `bulk of ${type} does not match its declared length or has no format prefix`,
    );
  }

  #fail(code: RespErrorCode, message: string): never {
    this.#failure = new RespProtocolError(code, message);
    this.#input = new InputBuffer();
    this.#stack.length = 0;
    throw this.#failure;
  }
}

function createAggregate(type: number, items: RespValue[]): RespValue {
  if (type === 37) return { type: 'map', entries: toPairs(items) };
  return { type: type === 126 ? 'set' : type === 62 ? 'push' : 'array', items };
}

function toPairs(items: readonly RespValue[]): RespPairs {
  const pairs: [RespValue, RespValue][] = [];
  let key: RespValue | null = null;
  for (const item of items) {
    if (key !== null) pairs.push([key, item]);
    key = key === null ? item : null;
  }
  return pairs;
}

function withAttributes(value: RespValue, attributes: RespPairs | null): RespValue {
  return attributes === null ? value : { ...value, attributes };
}
