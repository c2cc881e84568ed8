// Finds the scripts that the guard is going to stop at KEYS, SCAN or a similar command, so that they can be rejected
// before their first write. This only reads the source: whatever it misses, the guard rejects at the call.
//
// See `script-guard.ts` for the guard.
import type { Buffer } from 'node:buffer';
import { ANALYZED_BYTES_MAX, KEYSPACE_COMMANDS } from './script-guard.ts';
import { findCalledFunction, stripCommentsAndStrings } from './script-text.ts';

/** How a script uses the whole keyspace. 'pattern' means only KEYS or SCAN, which a hash tag can limit to one slot. */
export type KeyspaceUse = 'none' | 'pattern' | 'all';

const NAMED = new RegExp(`['"](?:${KEYSPACE_COMMANDS.trim().replaceAll(' ', '|')})['"]`, 'i');
/** Matches a keyword that opens or ends a block, or a `redis.call('name'` that does not follow `and` or `or`. */
const TOKEN =
  /\b(if|function|do|end)\b|(?<!\b(?:and|or)\s+)\b(?:redis|server)\.p?call\s*\(\s*['"](\w+)['"]/g;
const STRING = /'[^'\n]*'|"[^"\n]*"/g;

/** Reports the commands on the whole keyspace that a script calls outside of conditions and helper functions. */
export function findKeyspaceUse(script: Buffer): KeyspaceUse {
  if (script.length > ANALYZED_BYTES_MAX) return 'none';
  const source = script.toString('latin1');
  if (!NAMED.test(source)) return 'none';
  const code = inlineCalledFunction(stripCommentsAndStrings(source));
  // The keywords of the blocks that are open. Only `do` blocks count as unconditional.
  const blocks: string[] = [];
  let hasPattern = false;
  for (const [, keyword, name = ''] of code.matchAll(TOKEN)) {
    if (keyword === 'end') blocks.pop();
    else if (keyword !== undefined) blocks.push(keyword);
    else if (NAMED.test(`'${name}'`) && blocks.every((block) => block === 'do')) {
      if (!/^(?:keys|scan)$/i.test(name)) return 'all';
      hasPattern = true;
    }
  }
  // A string with a hash tag may be a pattern for one slot, so the decision is left to the guard.
  const mayHaveTag = source.match(STRING)?.some((text) => text.includes('{')) === true;
  return hasPattern && !mayHaveTag ? 'pattern' : 'none';
}

/** Turns the library and the called function into plain blocks, because they run in any case. */
function inlineCalledFunction(code: string): string {
  const name = findCalledFunction(code);
  if (name === undefined) return code;
  // Matches the `function` that `convertFunctionToScript` puts around the library, or the one registered as `name`.
  const start = String.raw`(?<=server=redis;\(|['"]${name}['"]\s*,\s*(?:callback\s*=\s*)?)function\b`;
  return code.replaceAll(new RegExp(String.raw`${start}|\bfunction\s+${name}\b`, 'g'), 'do');
}
