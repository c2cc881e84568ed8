import { Buffer } from 'node:buffer';
import { encodeCommand } from '@undermoon/resp';
import { elementsOf } from '../protocol/split-command.ts';

const EMPTY = Buffer.alloc(0);
/** A command of one word begins with the line `*1`. */
const FIRST_WORD = 4;
const HASH = 0x23;
const BANG = 0x21;
const LINE_END = 0x0a;
/** A longer first line is ignored. */
const SHEBANG_BYTES_MAX = 1024;

/**
 * Whether the script `bytes[start, end)` declares that it may write, by a first line `#!lua` without the flag
 * `no-writes`. A script without such a line declares nothing, and Redis lets a replica run it until it writes.
 */
export function scriptWrites(bytes: Uint8Array, start: number, end: number): boolean {
  return flagsOf(bytes, start, end)?.includes('no-writes') === false;
}

/** Whether the script declares that it does not write. */
export function isReadOnlyScript(bytes: Uint8Array, start: number, end: number): boolean {
  return flagsOf(bytes, start, end)?.includes('no-writes') === true;
}

/** Whether a function declares that it does not write. `libraries`: a server's reply to FUNCTION LIST. */
export function isReadOnlyFunction(libraries: Buffer, name: Uint8Array): boolean {
  const wanted = wordOf(encodeCommand([name]).subarray(FIRST_WORD));
  return elementsOf(libraries).some((library) => {
    const [, , , , , functions = EMPTY] = elementsOf(library);
    return elementsOf(functions).some((each) => {
      const [, own = EMPTY, , , , flags = EMPTY] = elementsOf(each);
      return wordOf(own) === wanted && wordOf(flags).includes('no-writes');
    });
  });
}

/** As in Redis, the case of letters makes no difference. */
function wordOf(bytes: Buffer): string {
  return bytes.toString('latin1').toLowerCase();
}

/** The flags in the first line; null: there is no such line. */
function flagsOf(bytes: Uint8Array, start: number, end: number): readonly string[] | null {
  if (end - start < 2 || bytes[start] !== HASH || bytes[start + 1] !== BANG) return null;
  const lineEnd = bytes.indexOf(LINE_END, start);
  const last = Math.min(lineEnd < 0 || lineEnd > end ? end : lineEnd, start + SHEBANG_BYTES_MAX);
  const line = Buffer.from(bytes.buffer, bytes.byteOffset + start, last - start).toString('latin1');
  const flags = /\sflags=(\S*)/.exec(line)?.[1] ?? '';
  return flags.split(',');
}
