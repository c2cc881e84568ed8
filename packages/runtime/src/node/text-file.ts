// Every text that a user supplies in a file or on stdin is read here.
import { Buffer } from 'node:buffer';
import { closeSync, openSync, readSync } from 'node:fs';
import { CodedError } from '../coded-error.ts';
import { getErrorCode, getErrorMessage } from '../error-details.ts';
import { formatBytes } from '../units.ts';
import { invalidLine, invalidOption } from '../invalid-option.ts';

/** Several times the size of a system's bundle of public CAs. */
const BYTES_MAX = 4 * 2 ** 20;
const CHUNK_BYTES = 65_536;
const NOT_UTF8 =
  'not UTF-8 text. Save it as UTF-8; in Windows PowerShell, use "Set-Content -Encoding utf8" instead of ">"';
const READ_ERRORS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EISDIR: 'it is a directory',
  ENOENT: 'no such file',
};

/**
 * Reads a file or a pipe as `decodeText` does, but never more than `bytesMax` of it.
 * @throws Error with the system's code, such as ENOENT, or INVALID_OPTION if it is too large or not text
 */
export function readTextFile(path: string, bytesMax: number = BYTES_MAX): string {
  const chunks: Buffer[] = [];
  let size = 0;
  let fd: number | undefined;
  try {
    fd = openSync(path, 'r');
    for (let count = 1; count > 0 && size <= bytesMax; size += count) {
      const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
      count = readSync(fd, chunk);
      chunks.push(chunk.subarray(0, count));
    }
  } catch (cause) {
    const code = getErrorCode(cause);
    const reason = READ_ERRORS[code] ?? getErrorMessage(cause);
    throw new CodedError(code, `cannot read ${path}: ${reason}`, { cause });
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
  if (size > bytesMax) throw tooLarge(path, bytesMax);
  return decodeText(Buffer.concat(chunks), path);
}

/**
 * Reads a stream such as stdin as `decodeText` does.
 * @throws Error INVALID_OPTION if it exceeds `bytesMax` or is not text
 */
export async function readTextStream(
  stream: AsyncIterable<Uint8Array>,
  name: string,
  bytesMax: number = BYTES_MAX,
): Promise<string> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of stream) {
    size += chunk.length;
    if (size > bytesMax) throw tooLarge(name, bytesMax);
    chunks.push(chunk);
  }
  return decodeText(Buffer.concat(chunks), name);
}

/**
 * Decodes UTF-8. The result has no byte order mark, and its lines end in `\n`.
 * @throws Error INVALID_OPTION with `name` and the line, but none of the text
 */
export function decodeText(bytes: Buffer, name: string): string {
  let text: string;
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(bytes).replaceAll(/\r\n?/g, '\n');
  } catch {
    throw invalidLine(name, findLine(bytes.toString(), '\uFFFD'), NOT_UTF8);
  }
  if (text.includes('\0')) throw invalidLine(name, findLine(text, '\0'), NOT_UTF8);
  return text;
}

function findLine(text: string, character: string): number {
  return text.slice(0, text.indexOf(character)).split('\n').length;
}

function tooLarge(name: string, bytesMax: number): Error {
  return invalidOption(`${name} is larger than the limit of ${formatBytes(bytesMax)}`);
}
