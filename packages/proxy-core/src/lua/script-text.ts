// Reads and edits the text of a script.
import type { Buffer } from 'node:buffer';

const LINE_END = 0x0a;
const SHEBANG = 0x23;

/** Returns the offset after the shebang line, or 0 if there is none. */
export function findCodeStart(body: Buffer): number {
  return body[0] === SHEBANG ? body.indexOf(LINE_END) + 1 : 0;
}

/** Returns the name of the function if `convertFunctionToScript` has made the script. */
export function findCalledFunction(code: string): string | undefined {
  return code.endsWith("'](KEYS,ARGV)") ? /\['(\w+)'\]\(KEYS,ARGV\)$/.exec(code)?.[1] : undefined;
}

/**
 * Puts parentheses around the call in `return redis.call(...)`. The replacement of `redis.call` is a Lua function, so a
 * tail call would discard the script's stack frame, and with it the line for the error.
 * @param tailCalls See `ScriptFacts`.
 */
export function avoidTailCalls(code: string, tailCalls: readonly number[]): string {
  const edits = tailCalls.map((offset, i) => [offset, i % 2 === 0 ? '(' : ')'] as const);
  edits.sort(([a], [b]) => a - b);
  const parts = edits.map(([offset, text], i) => code.slice(edits[i - 1]?.[0], offset) + text);
  return parts.join('') + code.slice(edits.at(-1)?.[0]);
}
