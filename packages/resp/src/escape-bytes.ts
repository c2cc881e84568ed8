import { invalidArgument, toBytes } from './arguments.ts';

const ESCAPES: ReadonlyMap<number, string> = new Map([
  [0x5c, '\\\\'],
  [0x22, '\\"'],
  [0x0a, '\\n'],
  [0x0d, '\\r'],
  [0x09, '\\t'],
  [0x07, '\\a'],
  [0x08, '\\b'],
]);

const ESCAPED: readonly string[] = Array.from({ length: 256 }, (_, byte) => {
  const isPrintable = byte >= 0x20 && byte < 0x7f;
  const hex = `\\x${byte.toString(16).padStart(2, '0')}`;
  return ESCAPES.get(byte) ?? (isPrintable ? String.fromCharCode(byte) : hex);
});

/** Returns the text that `escapeBytes` uses for one byte. */
export function escapeByte(byte: number): string {
  if (typeof byte !== 'number') throw invalidArgument('byte', 'a number', byte);
  return ESCAPED[byte] ?? '';
}

/**
 * Turns a key or an argument into printable ASCII, as redis-cli does, but without the quotes. The result is safe for a
 * terminal, and redis-cli reads it back between double quotes. HTML needs its own escaping.
 */
export function escapeBytes(bytes: string | Uint8Array): string {
  let text = '';
  for (const byte of toBytes('bytes', bytes)) text += escapeByte(byte);
  return text;
}
