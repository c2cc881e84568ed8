// Helpers for the control plane's command handlers, which get their arguments as raw bytes.
import { isUtf8, type Buffer } from 'node:buffer';
import type { RespWriter } from '@undermoon/resp';

/** The character that decoding substitutes for invalid UTF-8. A client may also send it literally. */
const REPLACEMENT = '\u{fffd}';
const ERROR_TEXT_LENGTH_MAX = 512;

/** Decodes an argument. Returns `null` if it is missing or not valid UTF-8. */
export function decodeArg(args: readonly Buffer[], index: number): string | null {
  const bytes = args[index];
  if (bytes === undefined) return null;
  const text = bytes.toString();
  return text.includes(REPLACEMENT) && !isUtf8(bytes) ? null : text;
}

/** Decodes the arguments from `start` on. Returns the index of the first invalid one if any is not valid UTF-8. */
export function decodeArgs(args: readonly Buffer[], start: number): string[] | number {
  const decoded: string[] = [];
  for (let i = start; i < args.length; i++) {
    const arg = decodeArg(args, i);
    if (arg === null) return i;
    decoded.push(arg);
  }
  return decoded;
}

/** Writes an error reply, truncated because it may quote client input. */
export function writeError(writer: RespWriter, text: string): void {
  writer.error(
    text.length > ERROR_TEXT_LENGTH_MAX ? `${text.slice(0, ERROR_TEXT_LENGTH_MAX)}…` : text,
  );
}
