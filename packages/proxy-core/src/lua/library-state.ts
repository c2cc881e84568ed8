// A function that needs the wrapper runs as a script, which executes its library's code again for every call. So what a
// function stores in a variable of its library would be lost. This file finds such variables by following Lua's scopes.
import { blankCommentsAndStrings } from './script-text.ts';

const TOKEN = /[A-Za-z_]\w*|\d[\w.]*|[=~<>]=|\.\.\.?|\S/g;
const NAME = /^[A-Za-z_]/;
const CLOSERS: ReadonlySet<string> = new Set(['end', 'until', ')', ']', '}']);
const OPENERS: ReadonlySet<string> = new Set(['do', 'if', 'repeat', '(', '[', '{']);
/** The code before the first argument of a function that changes that argument. */
const MUTATOR = /(?:table\.(?:insert|remove)|rawset)\($/;
/** Bounds the work for each name. */
const LOOKAHEAD_MAX = 64;

/** A block, a function or a pair of brackets. */
interface Scope {
  readonly opener: string;
  readonly isInFunction: boolean;
  readonly names: Set<string>;
}

/**
 * Returns a local variable of the library that one of its functions assigns to, or whose table it changes. It does not
 * follow a table through other variables.
 */
export function findLibraryState(code: string): string | null {
  const tokens = blankCommentsAndStrings(code).match(TOKEN) ?? [];
  let scope: Scope = { opener: '', isInFunction: false, names: new Set() };
  const outer: Scope[] = [];
  const open = (opener: string, names: readonly string[]): void => {
    outer.push(scope);
    scope = {
      opener,
      isInFunction: scope.isInFunction || opener === 'function',
      names: new Set(names),
    };
  };
  let loopNames: readonly string[] = [];
  for (let at = 0; at < tokens.length; at++) {
    const token = tokens[at] ?? '';
    if (token === 'function') {
      if (tokens[at - 1] === 'local') scope.names.add(tokens[at + 1] ?? '');
      while (at < tokens.length && tokens[at] !== '(') at++;
      open(token, listNames(tokens, at + 1));
      while (at < tokens.length && tokens[at] !== ')') at++;
    } else if ((token === 'local' && tokens[at + 1] !== 'function') || token === 'for') {
      const names = listNames(tokens, at + 1);
      if (token === 'for') loopNames = names;
      else for (const name of names) scope.names.add(name);
      at += Math.max(0, 2 * names.length - 1);
    } else if (OPENERS.has(token)) open(token, token === 'do' ? loopNames : []);
    else if (CLOSERS.has(token)) scope = outer.pop() ?? scope;
    else if (scope.isInFunction && NAME.test(token) && isChanged(tokens, at, scope.opener)) {
      const owner = [...outer, scope].findLast(({ names }) => names.has(token));
      if (owner?.isInFunction === false) return token;
    }
    if (token === 'do') loopNames = [];
  }
  return null;
}

/** Returns the function that starts at the beginning of `code`, which has no comments, up to its `end`. */
export function sliceFunction(code: string): string {
  let depth = 0;
  for (const { 0: token, index } of blankCommentsAndStrings(code).matchAll(TOKEN)) {
    if (token === 'function' || OPENERS.has(token)) depth++;
    else if (CLOSERS.has(token) && --depth === 0) return code.slice(0, index + token.length);
  }
  return code;
}

/** Returns the names of a list such as `a, b, c`. */
function listNames(tokens: readonly string[], start: number): string[] {
  const names: string[] = [];
  for (let at = start; NAME.test(tokens[at] ?? ''); at += 2) {
    names.push(tokens[at] ?? '');
    if (tokens[at + 1] !== ',') break;
  }
  return names;
}

/** Checks whether the name at `start` is a variable that is assigned to, or a table that is changed. */
function isChanged(tokens: readonly string[], start: number, opener: string): boolean {
  if (tokens[start - 1] === '.' || tokens[start - 1] === ':') return false;
  if (MUTATOR.test(tokens.slice(Math.max(0, start - 4), start).join(''))) return true;
  // An assignment is a statement, so inside brackets `=` belongs to a table's field.
  if ('([{'.includes(opener)) return false;
  // Skip fields, indexes and the other targets of the assignment.
  let depth = 0;
  for (let at = start + 1; at < start + LOOKAHEAD_MAX; at++) {
    const token = tokens[at];
    if (token === '[') depth++;
    else if (depth > 0) depth -= Number(token === ']');
    else if (token === '.' || token === ',') at++;
    else return token === '=';
  }
  return false;
}
