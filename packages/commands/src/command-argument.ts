import type { CommandFrame } from './command-lookup.ts';

const ZERO = 48;
const NINE = 57;
const MINUS = 45;
// Any value with at most this many digits fits in a signed 64-bit integer.
const DIGITS_MAX = 18;
const INT64_MAX = 9_223_372_036_854_775_807n;

/**
 * Checks whether argument `index` equals `keyword`, which must be upper case. Like `strcasecmp` in Redis, the
 * comparison ignores case and stops at a NUL byte; otherwise a client could hide an option from the proxy.
 */
export function argumentIs(
  keyword: string,
  bytes: Uint8Array,
  frame: CommandFrame,
  index: number,
): boolean {
  const start = frame.argStart[index] ?? 0;
  const length = (frame.argEnd[index] ?? 0) - start;
  if (length < keyword.length || (length > keyword.length && bytes[start + keyword.length] !== 0))
    return false;
  for (let i = 0; i < keyword.length; i++) {
    const byte = bytes[start + i] ?? 0;
    if ((byte >= 97 && byte <= 122 ? byte - 32 : byte) !== keyword.charCodeAt(i)) return false;
  }
  return true;
}

/** No option is longer than this. */
const KEYWORD_BYTES_MAX = 32;

/**
 * Returns an argument in upper case, so that it equals a keyword exactly if `argumentIs` says so. Code that runs a
 * command must read its options like the code that authorized it. `toUpperCase` does not: it turns "ſ" into "S".
 */
export function readKeyword(arg: Buffer | undefined): string {
  const [text = ''] = (arg?.toString('latin1', 0, KEYWORD_BYTES_MAX) ?? '').split('\0');
  return text.replaceAll(/[a-z]+/g, (letters) => letters.toUpperCase());
}

/**
 * Parses argument `index` like Redis: a signed 64-bit integer without a plus sign or leading zeros.
 * @returns The value, rounded if it exceeds 53 bits, or `NaN` if the argument is not a valid integer.
 */
export function integerArgument(bytes: Uint8Array, frame: CommandFrame, index: number): number {
  return parseIntegerRange(bytes, frame.argStart[index] ?? 0, frame.argEnd[index] ?? 0);
}

/** Parses all of `bytes` by the rules of `integerArgument`. */
export function parseRedisInteger(bytes: Uint8Array): number {
  return parseIntegerRange(bytes, 0, bytes.length);
}

function parseIntegerRange(bytes: Uint8Array, start: number, end: number): number {
  const isNegative = end > start && bytes[start] === MINUS;
  const from = isNegative ? start + 1 : start;
  const length = end - from;
  if (length === 0 || length > DIGITS_MAX + 1) return Number.NaN;
  if (bytes[from] === ZERO) return length === 1 && !isNegative ? 0 : Number.NaN;
  let value = 0;
  for (let i = from; i < end; i++) {
    const byte = bytes[i] ?? 0;
    if (byte < ZERO || byte > NINE) return Number.NaN;
    value = value * 10 + (byte - ZERO);
  }
  if (length > DIGITS_MAX && isBeyondInt64(bytes.subarray(from, end), isNegative))
    return Number.NaN;
  return isNegative ? -value : value;
}

function isBeyondInt64(digits: Uint8Array, isNegative: boolean): boolean {
  const value = BigInt(String.fromCharCode(...digits));
  return value > (isNegative ? INT64_MAX + 1n : INT64_MAX);
}

/** Returns argument `index` as a lower-case latin1 string. */
export function readLowerCaseArg(bytes: Buffer, frame: CommandFrame, index: number): string {
  return bytes.toString('latin1', frame.argStart[index], frame.argEnd[index]).toLowerCase();
}

/** Returns the arguments as views into `bytes`. They are valid only until the buffer is reused. */
export function getArgViews(frame: CommandFrame, bytes: Buffer): Buffer[] {
  return Array.from({ length: frame.argc }, (_, index) =>
    bytes.subarray(frame.argStart[index], frame.argEnd[index]),
  );
}

/** Returns copies of the arguments. */
export function copyArgs(frame: CommandFrame, bytes: Buffer): Buffer[] {
  const args: Buffer[] = [];
  for (let i = 0; i < frame.argc; i++) {
    args.push(Buffer.from(bytes.subarray(frame.argStart[i], frame.argEnd[i])));
  }
  return args;
}
