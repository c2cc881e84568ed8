import type { CommandFrame } from './command-lookup.ts';

const ZERO = 48;
const NINE = 57;
const MINUS = 45;
// All values with so many digits are exact and fit into 64 bits.
const DIGITS_MAX = 18;
const INT64_MAX = 9_223_372_036_854_775_807n;

/**
 * Checks whether argument `index` is the option `word`, which has to be in upper case. It compares as Redis does with
 * `strcasecmp`: regardless of case, and only up to a zero byte. Otherwise a client could hide an option from the proxy.
 */
export function argumentIs(
  word: string,
  bytes: Uint8Array,
  frame: CommandFrame,
  index: number,
): boolean {
  const start = frame.argStart[index] ?? 0;
  const length = (frame.argEnd[index] ?? 0) - start;
  if (length < word.length || (length > word.length && bytes[start + word.length] !== 0))
    return false;
  for (let i = 0; i < word.length; i++) {
    const byte = bytes[start + i] ?? 0;
    if ((byte >= 97 && byte <= 122 ? byte - 32 : byte) !== word.charCodeAt(i)) return false;
  }
  return true;
}

/**
 * Reads argument `index` as Redis reads integers: 64 bits, with '-' as the only sign and without leading zeros. NaN:
 * it is none. Values beyond 53 bits are rounded.
 */
export function integerArgument(bytes: Uint8Array, frame: CommandFrame, index: number): number {
  return integerIn(bytes, frame.argStart[index] ?? 0, frame.argEnd[index] ?? 0);
}

/** Reads all of `bytes` in the same way. */
export function integerOf(bytes: Uint8Array): number {
  return integerIn(bytes, 0, bytes.length);
}

function integerIn(bytes: Uint8Array, start: number, end: number): number {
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

/** Argument `index` as text in lower case, with one character per byte. */
export function wordAt(bytes: Buffer, frame: CommandFrame, index: number): string {
  return bytes.toString('latin1', frame.argStart[index], frame.argEnd[index]).toLowerCase();
}

/** The words of a command as views of its bytes, which last only as long as these are not overwritten. */
export function argumentViewsOf(frame: CommandFrame, bytes: Buffer): Buffer[] {
  return Array.from({ length: frame.argc }, (_, index) =>
    bytes.subarray(frame.argStart[index], frame.argEnd[index]),
  );
}

/** Copies of the words of a command. */
export function argumentsOf(frame: CommandFrame, bytes: Buffer): Buffer[] {
  const args: Buffer[] = [];
  for (let i = 0; i < frame.argc; i++) {
    args.push(Buffer.from(bytes.subarray(frame.argStart[i], frame.argEnd[i])));
  }
  return args;
}
