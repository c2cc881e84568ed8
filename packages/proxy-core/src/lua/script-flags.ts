// Finds out whether a script or a function declares the `no-writes` flag.
import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { splitElements } from '../protocol/replies.ts';

const EMPTY = Buffer.alloc(0);
/**
 * Length of the `*1` header line that precedes the argument of a one-argument command.
 */
const ARRAY_HEADER_BYTES = 4;
const HASH = 0x23;
const BANG = 0x21;
const LINE_END = 0x0a;
/** The rest of a longer shebang line is ignored. */
const SHEBANG_BYTES_MAX = 1024;

/**
 * Checks whether the script `bytes[start, end)` has a `#!lua` shebang without the `no-writes` flag. A script
 * without a shebang declares nothing, and Redis runs it on a replica until it tries to write.
 */
export function scriptWrites(bytes: Uint8Array, start: number, end: number): boolean {
  return parseShebangFlags(bytes, start, end)?.includes('no-writes') === false;
}

/** Checks whether the script declares the `no-writes` flag. */
export function isReadOnlyScript(bytes: Uint8Array, start: number, end: number): boolean {
  return parseShebangFlags(bytes, start, end)?.includes('no-writes') === true;
}

/** Checks whether a function declares the `no-writes` flag. `libraries` is a server's reply to FUNCTION LIST. */
export function isReadOnlyFunction(libraries: Buffer, name: Uint8Array): boolean {
  const expected = toLowerText(encodeCommand([name]).subarray(ARRAY_HEADER_BYTES));
  return splitElements(libraries).some((library) => {
    // Both levels alternate names and values: library_name, engine, functions; then name, description, flags.
    const [, , , , , functions = EMPTY] = splitElements(library);
    return splitElements(functions).some((each) => {
      const [, own = EMPTY, , , , flags = EMPTY] = splitElements(each);
      return toLowerText(own) === expected && toLowerText(flags).includes('no-writes');
    });
  });
}

/** Function names are case-insensitive, as in Redis. */
function toLowerText(bytes: Buffer): string {
  return bytes.toString('latin1').toLowerCase();
}

/** Returns the flags of the shebang line, or `null` if there is none. */
function parseShebangFlags(
  bytes: Uint8Array,
  start: number,
  end: number,
): readonly string[] | null {
  if (end - start < 2 || bytes[start] !== HASH || bytes[start + 1] !== BANG) return null;
  const lineEnd = bytes.indexOf(LINE_END, start);
  const last = Math.min(lineEnd < 0 || lineEnd > end ? end : lineEnd, start + SHEBANG_BYTES_MAX);
  const line = Buffer.from(bytes.buffer, bytes.byteOffset + start, last - start).toString('latin1');
  const flags = /\sflags=(\S*)/.exec(line)?.[1] ?? '';
  return flags.split(',');
}
