// Finds the scripts that the guard is going to stop at KEYS, SCAN or a similar command, so that they can be rejected
// before their first write. This only reads the source: whatever it misses, the guard rejects at the call.
import type { Buffer } from 'node:buffer';
import { ANALYZED_BYTES_MAX, KEYSPACE_COMMANDS } from './script-guard.ts';
import { findCalledFunction, stripCommentsAndStrings } from './script-text.ts';

/** 'pattern' means only KEYS or SCAN, which a hash tag in the pattern limits to one slot. */
export type KeyspaceUse = 'none' | 'pattern' | 'all';

const NAMED = new RegExp(`['"](?:${KEYSPACE_COMMANDS.trim().replaceAll(' ', '|')})['"]`, 'i');
const TOKEN =
  /\b(if|function|do|end)\b|(?<!\b(?:and|or)\s+)\b(?:redis|server)\.p?call\s*\(\s*['"](\w+)['"]/g;
const STRING = /'[^'\n]*'|"[^"\n]*"/g;

/** Reports the commands on the whole keyspace that a script calls outside of conditions and helper functions. */
export function findKeyspaceUse(script: Buffer): KeyspaceUse {
  if (script.length > ANALYZED_BYTES_MAX) return 'none';
  const source = script.toString('latin1');
  if (!NAMED.test(source)) return 'none';
  const code = inlineCalledFunction(stripCommentsAndStrings(source));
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
  const mayHaveTag = source.match(STRING)?.some((text) => text.includes('{')) === true;
  return hasPattern && !mayHaveTag ? 'pattern' : 'none';
}

/** Turns the library and the called function into plain blocks, because they run in any case. */
function inlineCalledFunction(code: string): string {
  const name = findCalledFunction(code);
  if (name === undefined) return code;
  const start = String.raw`(?<=server=redis;\(|['"]${name}['"]\s*,\s*(?:callback\s*=\s*)?)function\b`;
  return code.replaceAll(new RegExp(String.raw`${start}|\bfunction\s+${name}\b`, 'g'), 'do');
}
