import { invalidArgument } from './arguments.ts';
import { lengthLineBytes } from './length-line.ts';

const ASTERISK = 42;
const DOLLAR = 36;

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
    if (typeof arg === 'string') out.write(arg, at);
    else if (typeof arg === 'object') out.set(arg, at);
    else out.write(String(arg), at);
    at += length;
    out[at++] = 13;
    out[at++] = 10;
  }
  return out;
}

function getByteLength(arg: string | Uint8Array | number | bigint): number {
  if (typeof arg === 'string') return Buffer.byteLength(arg);
  if (ArrayBuffer.isView(arg)) return arg.length;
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
