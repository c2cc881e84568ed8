import { readFileSync } from 'node:fs';

/** Reads a UTF-8 file. Throws a Node.js error if it is unreadable or not valid UTF-8. */
export function readTextFile(path: string): string {
  return new TextDecoder('utf-8', { fatal: true }).decode(readFileSync(path));
}
