import { checkSpan, toBytes } from './arguments.ts';
import { byteAt } from './byte-at.ts';

const DOUBLE_QUOTE = 34;
const SINGLE_QUOTE = 39;
const BACKSLASH = 92;
const LOWER_X = 120;

/** Escape sequences inside double quotes: the letter after the backslash, and the byte it produces. */
const ESCAPES: Readonly<Record<number, number>> = { 97: 7, 98: 8, 110: 10, 114: 13, 116: 9 };

/**
 * Splits an inline command into arguments like Redis' `sdssplitargs`. Arguments are separated by whitespace. Double
 * quotes support `\n \r \t \b \a \xHH` and `\` before any other byte; single quotes support only `\'`. A closing
 * quote must be followed by whitespace or the end of the input. The line may include its terminator.
 * @returns Copies of the arguments, or `null` if the quotes are unbalanced.
 */
export function splitInline(buf: Uint8Array, pos: number, end: number): Buffer[] | null {
  checkSpan(buf, pos, end);
  const args: Buffer[] = [];
  // Unescaping never makes an argument longer, so one scratch buffer of the line's length is enough.
  const arg = Buffer.allocUnsafe(Math.max(end - pos, 0));
  let at = pos;
  while (at < end) {
    if (isBlank(byteAt(buf, at))) {
      at++;
      continue;
    }
    let length = 0;
    while (at < end && !endsArg(byteAt(buf, at))) {
      const c = byteAt(buf, at++);
      if (c !== DOUBLE_QUOTE && c !== SINGLE_QUOTE) {
        arg[length++] = c;
        continue;
      }
      const target = { buf: arg, length };
      at =
        c === DOUBLE_QUOTE
          ? readDoubleQuoted(buf, at, end, target)
          : readSingleQuoted(buf, at, end, target);
      if (at < 0) return null;
      length = target.length;
      break;
    }
    args.push(Buffer.from(arg.subarray(0, length)));
  }
  return args;
}

/** Matches C's `isspace`, which Redis uses to skip whitespace between arguments. */
export function isBlank(c: number): boolean {
  return c === 32 || (c >= 9 && c <= 13);
}

/** Checks for a byte that ends an unquoted argument. As in Redis, vertical tab and form feed do not. */
function endsArg(c: number): boolean {
  return c === 32 || c === 9 || c === 10 || c === 13;
}

interface ArgBuffer {
  readonly buf: Buffer;
  length: number;
}

/** Reads up to the closing quote; returns the offset after it, or -1. */
function readDoubleQuoted(buf: Uint8Array, from: number, end: number, arg: ArgBuffer): number {
  let at = from;
  while (at < end) {
    const c = byteAt(buf, at++);
    if (c === DOUBLE_QUOTE) return isAtArgBoundary(buf, at, end) ? at : -1;
    if (c !== BACKSLASH || at >= end) {
      arg.buf[arg.length++] = c;
      continue;
    }
    const escaped = byteAt(buf, at++);
    const high = escaped === LOWER_X && at + 1 < end ? hexDigit(byteAt(buf, at)) : -1;
    const low = high >= 0 ? hexDigit(byteAt(buf, at + 1)) : -1;
    if (low >= 0) {
      arg.buf[arg.length++] = high * 16 + low;
      at += 2;
    } else {
      arg.buf[arg.length++] = ESCAPES[escaped] ?? escaped;
    }
  }
  return -1;
}

function readSingleQuoted(buf: Uint8Array, from: number, end: number, arg: ArgBuffer): number {
  let at = from;
  while (at < end) {
    const c = byteAt(buf, at++);
    if (c === SINGLE_QUOTE) return isAtArgBoundary(buf, at, end) ? at : -1;
    if (c === BACKSLASH && at < end && buf[at] === SINGLE_QUOTE) {
      arg.buf[arg.length++] = SINGLE_QUOTE;
      at++;
    } else {
      arg.buf[arg.length++] = c;
    }
  }
  return -1;
}

function isAtArgBoundary(buf: Uint8Array, at: number, end: number): boolean {
  return at >= end || isBlank(byteAt(buf, at));
}

function hexDigit(c: number): number {
  if (c >= 48 && c <= 57) return c - 48;
  const letter = c | 32;
  return letter >= 97 && letter <= 102 ? letter - 87 : -1;
}

/**
 * Checks whether a command name comes from an HTTP request. A web page can make a browser send one to any address, and
 * its body would run as commands. A server has to close such a connection, as Redis does.
 */
export function isHttpCommand(name: string | Uint8Array): boolean {
  const bytes = toBytes('name', name);
  return bytes.length <= 5 && /^(?:post|host:)$/i.test(String.fromCharCode(...bytes));
}
