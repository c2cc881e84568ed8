import { INCOMPLETE, lengthBytes, readLength, stringEnd, TOO_LONG, INVALID } from './rdb-length.ts';
import { STEP } from './rdb-format.ts';

const { string, length, fixed, each, again, legacyDouble, moduleFields, eachInArray, arrayValue } =
  STEP;

/** Exceeds the loop nesting depth of every type. Index 0 means outside any loop. */
const LOOPS_MAX = 8;

/** From this value on, the length byte of a legacy double encodes NaN or infinity, and no text follows. */
const SPECIAL_DOUBLE_MIN = 253;

// Type tags of module fields.
const FIELD_END = 0;
const FIELD_SIGNED = 1;
const FIELD_UNSIGNED = 2;
const FIELD_FLOAT = 3;
const FIELD_DOUBLE = 4;
const FIELD_STRING = 5;

// Type tags of array elements.
const ELEMENT_STRING = 0;
const ELEMENT_INTEGER = 1;
const ELEMENT_DOUBLE = 2;
const ELEMENT_SHORT_STRING = 3;

/**
 * Finds the end of an encoded value without decoding it. It can resume at any split in the input and never needs
 * earlier bytes again.
 */
export class ValueWalker {
  /** After INCOMPLETE, the offset to resume from. It is past the end of the input if that ended inside a string. */
  at = 0;
  readonly #stringBytesMax: number;
  readonly #onString: ((at: number, end: number) => void) | null;
  #steps: Int32Array = new Int32Array(1);
  #step = 0;
  /** Remaining iterations of each open loop. `#loop` indexes the innermost one, and is 0 outside any loop. */
  readonly #left: Float64Array = new Float64Array(LOOPS_MAX);
  #loop = 0;

  /** @param onString Gets the offsets of each encoded string. Use it only for values that are complete and valid. */
  constructor(stringBytesMax: number, onString: ((at: number, end: number) => void) | null = null) {
    this.#onString = onString;
    this.#stringBytesMax = stringBytesMax;
  }

  /** Starts a new value that is described by `steps`. */
  begin(steps: Int32Array): void {
    this.#steps = steps;
    this.#step = 0;
    this.#loop = 0;
  }

  /** Continues at `from`. Returns the end offset of the value, or INCOMPLETE, INVALID or TOO_LONG. */
  walk(bytes: Uint8Array, from: number, end: number): number {
    const steps = this.#steps;
    const stringBytesMax = this.#stringBytesMax;
    const loops = this.#left;
    let loop = this.#loop;
    // Keep the innermost loop's counter in a local for speed.
    let left = loops[loop]!;
    let step = this.#step;
    let at = from;
    for (;;) {
      let next = at;
      let following = step + 1;
      switch (steps[step]) {
        case string:
          // The first byte of a short string is its length.
          next = at < end && bytes[at]! < 0x40 ? at + 1 + bytes[at]! : stringEnd(bytes, at, end);
          break;
        case again:
          if (--left > 0) {
            following = steps[step + 1]!;
          } else {
            left = loops[--loop]!;
            following = step + 2;
          }
          break;
        case length:
          next = skipLength(bytes, at, end);
          break;
        case fixed:
          // Check that input remains although none is read, so that a huge loop count cannot run past the data.
          next = at < end ? at + steps[step + 1]! : INCOMPLETE;
          following = step + 2;
          break;
        case each:
        case eachInArray: {
          const count = readLength(bytes, at, end);
          next = (steps[step] === each ? skipLength : skipArrayHeader)(bytes, at, end);
          following = count > 0 ? step + 2 : steps[step + 1]!;
          if (next >= 0 && count > 0) {
            loops[loop++] = left;
            left = count;
          }
          break;
        }
        case legacyDouble:
        case arrayValue:
          next = (steps[step] === arrayValue ? skipArrayValue : skipLegacyDouble)(bytes, at, end);
          break;
        case moduleFields:
          next = skipModuleField(bytes, at, end);
          if (next >= 0 && bytes[at] !== FIELD_END) following = step;
          break;
        default:
          // STEP.done: the end of the value.
          if (at <= end) return at;
          next = INCOMPLETE;
      }
      if (next - at > stringBytesMax) next = TOO_LONG;
      if (next < 0) {
        loops[loop] = left;
        this.#loop = loop;
        this.#step = step;
        this.at = at;
        return next;
      }
      if (this.#onString !== null) this.#reportString(steps[step]!, bytes[at]!, at, next);
      at = next;
      step = following;
    }
  }

  #reportString(step: number, tag: number, at: number, end: number): void {
    if (step === string) this.#onString?.(at, end);
    else if (
      step === arrayValue ? tag === ELEMENT_STRING : step === moduleFields && tag === FIELD_STRING
    )
      this.#onString?.(at + 1, end);
  }
}

function skipLength(bytes: Uint8Array, at: number, end: number): number {
  const value = readLength(bytes, at, end);
  return value < 0 ? value : at + lengthBytes(bytes[at]!);
}

function skipLegacyDouble(bytes: Uint8Array, at: number, end: number): number {
  if (at >= end) return INCOMPLETE;
  return at + 1 + (bytes[at]! < SPECIAL_DOUBLE_MIN ? bytes[at]! : 0);
}

/** Skips the element count, a flag and, if the flag is 1, the insert position. */
function skipArrayHeader(bytes: Uint8Array, from: number, end: number): number {
  const at = skipLength(bytes, from, end);
  if (at < 0) return at;
  if (at >= end) return INCOMPLETE;
  if (bytes[at] === 0) return at + 1;
  return bytes[at] === 1 ? skipLength(bytes, at + 1, end) : INVALID;
}

function skipArrayValue(bytes: Uint8Array, at: number, end: number): number {
  if (at >= end) return INCOMPLETE;
  const tag = bytes[at];
  if (tag === ELEMENT_INTEGER || tag === ELEMENT_DOUBLE) return at + 9;
  const isString = tag === ELEMENT_STRING || tag === ELEMENT_SHORT_STRING;
  return isString ? stringEnd(bytes, at + 1, end) : INVALID;
}

function skipModuleField(bytes: Uint8Array, at: number, end: number): number {
  if (at >= end) return INCOMPLETE;
  switch (bytes[at]) {
    case FIELD_END:
      return at + 1;
    case FIELD_SIGNED:
    case FIELD_UNSIGNED:
      return skipLength(bytes, at + 1, end);
    case FIELD_FLOAT:
      return at + 5;
    case FIELD_DOUBLE:
      return at + 9;
    case FIELD_STRING:
      return stringEnd(bytes, at + 1, end);
    default:
      return INVALID;
  }
}
