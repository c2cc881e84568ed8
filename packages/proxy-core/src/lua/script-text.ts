// Reads Lua source without parsing it.
import type { Buffer } from 'node:buffer';

const LINE_END = 0x0a;
const SHEBANG = 0x23;

/** Returns the offset after the shebang line, or 0 if there is none. */
export function findCodeStart(body: Buffer): number {
  return body[0] === SHEBANG ? body.indexOf(LINE_END) + 1 : 0;
}

/** Matches a long comment or string (`--[[…]]`, `[=[…]=]`), a line comment or a quoted string, even if unterminated. */
const COMMENT_OR_STRING =
  /(--)?\[(=*)\[[^]*?(?:\]\2\]|$)|--[^\r\n]*|"[^"\\]*(?:\\[^][^"\\]*)*"?|'[^'\\]*(?:\\[^][^'\\]*)*'?/g;
const SIMPLE_STRING = /^(['"])[\w-]*\1$/;

/**
 * Removes comments and empties all strings but simple names. Patterns can then be matched against the code without
 * being misled by text that only looks like code.
 */
export function stripCommentsAndStrings(code: string): string {
  return code.replace(COMMENT_OR_STRING, (token) => {
    if (token.startsWith('--')) return ' ';
    return SIMPLE_STRING.test(token) ? token : "''";
  });
}

/** Replaces comments with spaces, and strings with a quote and spaces, so that all offsets stay valid. */
export function blankCommentsAndStrings(code: string): string {
  return code.replace(COMMENT_OR_STRING, (token) =>
    (token.startsWith('--') ? '' : '"').padEnd(token.length),
  );
}

/** Returns the name of the function if `convertFunctionToScript` has made the script. */
export function findCalledFunction(code: string): string | undefined {
  return code.endsWith("'](KEYS,ARGV)") ? /\['(\w+)'\]\(KEYS,ARGV\)$/.exec(code)?.[1] : undefined;
}

const CALL = String.raw`(?:redis|server)\s*\.\s*p?call`;
/** Matches `local name = redis.call`. The length of the name is limited, because it becomes part of other patterns. */
const ALIAS = new RegExp(String.raw`\blocal\s+(\w{1,64})\s*=\s*${CALL}\b(?!\s*[({"'])`, 'g');
const ALIASES_MAX = 8;

/**
 * Returns a pattern for the names of `redis.call` and `redis.pcall`, including those from `local rcall = redis.call`.
 * @param code Without comments.
 */
export function getCallPattern(code: string): string {
  const aliases = [...code.matchAll(ALIAS)].slice(0, ALIASES_MAX).flatMap(([, name = '']) => {
    // An alias counts only if its declaration is its one use other than calls. Otherwise it may be reassigned.
    const otherUses = String.raw`\bfunction\s+${name}\b|(?<![\w.:])${name}\b(?!\s*\()`;
    return code.match(new RegExp(otherUses, 'g'))?.length === 1 ? [name] : [];
  });
  return String.raw`(?<![\w.:])(?:${[CALL, ...aliases].join('|')})`;
}

/**
 * Puts parentheses around the call in `return redis.call(...)`. The replacement of `redis.call` is a Lua function, so a
 * tail call would discard the script's stack frame, and with it the line for the error.
 */
export function avoidTailCalls(source: string): string {
  const code = blankCommentsAndStrings(source);
  const tokens = new RegExp(String.raw`\b(return\s+)${getCallPattern(code)}\s*\(|[()]`, 'g');
  // Matches what would continue the expression, as in `redis.call(…)[1]`, which is then left alone.
  const suffix = /\s*[.:[({"]/y;
  // One entry per open parenthesis: the offset of the call if it follows `return`, and otherwise `null`.
  const starts: (number | null)[] = [];
  const edits: [offset: number, text: string][] = [];
  for (const { 0: token, 1: keyword, index } of code.matchAll(tokens)) {
    if (token !== ')') {
      starts.push(keyword === undefined ? null : index + keyword.length);
      continue;
    }
    const start = starts.pop() ?? null;
    suffix.lastIndex = index + 1;
    if (start !== null && !suffix.test(code)) edits.push([start, '('], [index, ')']);
  }
  // Nested calls were recorded from the inside out. Insert the parentheses from left to right.
  edits.sort(([a], [b]) => a - b);
  const parts = edits.map(([offset, text], i) => source.slice(edits[i - 1]?.[0], offset) + text);
  return parts.join('') + source.slice(edits.at(-1)?.[0]);
}
