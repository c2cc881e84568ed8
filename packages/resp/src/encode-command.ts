import { invalidArgument } from './arguments.ts';
import { lengthLineBytes } from './length-line.ts';

const ASTERISK = 42;
const DOLLAR = 36;
const LOOP_BYTES_MAX = 24;

/**
 * Encodes a command as a multibulk request in a new buffer. Strings are encoded as UTF-8, and numbers as text.
 * @throws TypeError INVALID_ARGUMENT if `args` is not an array, or contains anything else, such as `undefined` or NaN.
 * @throws RangeError if `args` is empty, because Redis never replies to an empty request.
 */
export function encodeCommand(args: readonly (string | Uint8Array | number | bigint)[]): Buffer {
  if (typeof args?.map !== 'function' || ArrayBuffer.isView(args))
    throw invalidArgument('args', "an array, such as ['GET', 'key']", args);
  if (args.length === 0) throw new RangeError('args must contain at least the command name');
  let size = headerBytes(args.length);
  for (const arg of args) {
    const length = getByteLength(arg);
    size += headerBytes(length) + length + 2;
  }
  const out = Buffer.allocUnsafe(size);
  let at = writeHeader(out, 0, ASTERISK, args.length);
  for (const arg of args) {
    const length = getByteLength(arg);
    at = writeHeader(out, at, DOLLAR, length);
    if (typeof arg === 'object') out.set(arg, at);
    else writeText(out, at, String(arg), length);
    at += length;
    out[at++] = 13;
    out[at++] = 10;
  }
  return out;
}

/** A short text with one byte per character is ASCII, for which a loop is faster than a native call. */
function writeText(out: Buffer, at: number, text: string, byteLength: number): void {
  if (byteLength > LOOP_BYTES_MAX || byteLength !== text.length) out.write(text, at);
  else for (let i = 0; i < byteLength; i++) out[at + i] = text.charCodeAt(i);
}

function getByteLength(arg: string | Uint8Array | number | bigint): number {
  if (typeof arg === 'string') return Buffer.byteLength(arg);
  if (ArrayBuffer.isView(arg) && arg.BYTES_PER_ELEMENT === 1) return arg.length;
  if (typeof arg === 'bigint' || (typeof arg === 'number' && !Number.isNaN(arg)))
    return String(arg).length;
  throw invalidArgument('args', 'strings, Buffers or numbers', arg);
}

function headerBytes(length: number): number {
  return 1 + lengthLineBytes(length);
}

/** Returns the offset after the header. Writing the digits directly is several times faster than `Buffer#write`. */
function writeHeader(out: Buffer, start: number, marker: number, length: number): number {
  const end = start + headerBytes(length);
  out[start] = marker;
  for (let at = end - 3, rest = length; at > start; at--, rest = Math.floor(rest / 10))
    out[at] = 48 + (rest % 10);
  out[end - 2] = 13;
  out[end - 1] = 10;
  return end;
}
