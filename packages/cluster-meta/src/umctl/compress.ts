import { Buffer } from 'node:buffer';
import { gunzipSync, gzipSync } from 'node:zlib';
import { isInstance } from '@undermoon/runtime';
import { quote } from '../quote.ts';
import { ArgsError } from './arg-cursor.ts';

const FAST_LEVEL = 1;
const UTF8 = new TextDecoder('utf-8', { fatal: true });

/** Encodes a value as JSON, gzip and padded standard base64. */
export function compressJson(value: unknown): string {
  return gzipSync(JSON.stringify(value), { level: FAST_LEVEL }).toString('base64');
}

/**
 * Reverses `compressJson`. Throws an `ArgsError` on invalid input, or as soon as the output exceeds
 * `inflatedBytesMax`.
 */
export function decompressJson(text: string, inflatedBytesMax: number): unknown {
  if (text.length > inflatedBytesMax * 2) {
    throw new ArgsError(`payload: ${text.length} characters of base64, over the limit`);
  }
  const packed = Buffer.from(text, 'base64');
  // Node.js skips invalid base64 characters, so re-encode to check that the input is canonical.
  if (packed.length === 0 || packed.toString('base64') !== text) {
    throw new ArgsError(`payload ${quote(text)}: not padded standard base64`);
  }
  const inflated = inflate(packed, inflatedBytesMax);
  try {
    return JSON.parse(UTF8.decode(inflated));
  } catch (error) {
    if (isInstance(error, SyntaxError) || isInstance(error, TypeError)) {
      throw new ArgsError('payload: not JSON in UTF-8');
    }
    throw error;
  }
}

function inflate(packed: Uint8Array, inflatedBytesMax: number): Buffer {
  try {
    return gunzipSync(packed, { maxOutputLength: inflatedBytesMax });
  } catch (error) {
    const code = isInstance(error, Error) && 'code' in error ? String(error.code) : '';
    if (code === 'ERR_BUFFER_TOO_LARGE') {
      throw new ArgsError(`payload: inflates to more than ${inflatedBytesMax} bytes`);
    }
    if (code.startsWith('Z_')) throw new ArgsError(`payload: not gzip (${code})`);
    throw error;
  }
}
