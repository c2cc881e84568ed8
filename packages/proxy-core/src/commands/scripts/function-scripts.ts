// The proxy can put its Lua checks (the wrapper) around a script, but not around a function that is stored on a server.
// So an FCALL that needs them is converted to a script. This file analyzes libraries and converts them.
import { Buffer } from 'node:buffer';
import { splitElements, getBulkPayload } from '../../protocol/replies.ts';
import { ANALYZED_BYTES_MAX, usesDeclaredKeysOnly } from '../../lua/script-guard.ts';
import { findLibraryState, sliceFunction } from '../../lua/library-state.ts';
import { analyzeScript, type ScriptFacts } from '../../lua/script-facts.ts';
import { blankCommentsAndStrings, stripCommentsAndStrings } from '../../lua/script-text.ts';
import { joinLua } from '../../protocol/join-lua.ts';
import { LINE_END } from '../../protocol/resp-bytes.ts';

const NONE = Buffer.alloc(0);
const FLAG = /[a-z]+(?:-[a-z]+)+/g;

interface KnownFunction {
  readonly name: string;
  /** Its flags, such as `no-writes`, separated by commas as in a shebang line. */
  readonly flags: string;
  /** The source of its library, without the shebang line. */
  readonly code: Buffer;
  /** The result of analyzing the whole library, since the function can call any code in it. */
  readonly facts: ScriptFacts;
  /** A variable in which the library keeps state between calls, or `null`. */
  readonly state: string | null;
}

/** A server's functions by lowercase name. */
export type KnownFunctions = ReadonlyMap<string, KnownFunction>;

/**
 * Parses a reply to FUNCTION LIST WITHCODE.
 * @returns `null` if the reply is an error or was truncated.
 */
export function parseFunctionList(reply: Buffer): KnownFunctions | null {
  const libraries = splitElements(reply);
  if (String(reply.subarray(0, reply.indexOf(LINE_END) - 1)) !== `*${libraries.length}`)
    return null;
  const found = new Map<string, KnownFunction>();
  for (const library of libraries) {
    // A library alternates names and values: library_name, engine, functions, library_code.
    const [, , , , , functions = NONE, , text = NONE] = splitElements(library);
    const body = getBulkPayload(text);
    const code = body.subarray(body.indexOf(LINE_END) + 1);
    const facts = { ...analyzeScript(code), usesDeclaredKeysOnly: isDeclaringLibrary(code) };
    const state = findLibraryState(code.toString('latin1'));
    for (const each of splitElements(functions)) {
      // So does a function: name, description, flags.
      const [, ownName = NONE, , , , flagList = NONE] = splitElements(each);
      const name = getBulkPayload(ownName).toString('latin1');
      const flags = (flagList.toString().match(FLAG) ?? []).join(',');
      // Only an unwrapped call keeps the state, so look closer at whether this function needs the guard.
      const isDeclaring =
        facts.usesDeclaredKeysOnly || (state !== null && isDeclaringFunction(code, name));
      const own = { ...facts, usesDeclaredKeysOnly: isDeclaring };
      found.set(name.toLowerCase(), { name, flags, code, facts: own, state });
    }
  }
  return found;
}

/**
 * Converts a function to an equivalent script, which can be wrapped. The script runs the
 * library's code, with line numbers preserved, and then calls the function. If that would reset the library's state, it
 * only returns an error.
 */
export function convertFunctionToScript({ name, flags, code, state }: KnownFunction): Buffer {
  if (state !== null) {
    const error = `ERR the function was not called: its library changes the local variable "${state}", which is lost when the proxy has to check its commands. Keep that state in a key`;
    return Buffer.from(`return {err='${error}'}`);
  }
  return Buffer.concat([
    Buffer.from(`#!lua${flags === '' ? '' : ` flags=${flags}`}\n${LIBRARY_START} `),
    code,
    Buffer.from(`${LIBRARY_END}['${name}'](KEYS,ARGV)`),
  ]);
}

/**
 * Gives the library a `redis.register_function` that collects its callbacks. `findKeyspaceUse` matches the last two
 * lines.
 */
const LIBRARY_START = joinLua(`
local functions_of_library = {}
local api_of_library = { register_function = function(name, callback)
  if type(name) == 'table' then
    local named = {}
    for field, value in pairs(name) do named[string.lower(field)] = value end
    name, callback = named.function_name, named.callback
  end
  functions_of_library[name] = callback
end }
local redis = setmetatable({}, {
  __index = setmetatable(api_of_library, { __index = redis }),
  __newindex = function() error('Attempt to modify a readonly table', 0) end
})
local server = redis;
(function()`);

const LIBRARY_END = `
end)()
api_of_library.register_function=function()
error('redis.register_function can only be called on FUNCTION LOAD command',0)
end
return functions_of_library`;

const REGISTER = /\b(?:redis|server)\s*\.\s*register_function\b/g;
const REGISTRATION = String.raw`(?<![.:]\s*)\b(?:redis|server)\s*\.\s*register_function\s*`;
const SIMPLE_FIELD = String.raw`\w+\s*=\s*(?:'[\w-]*'|"[\w-]*"|\{[\s,]*(?:(?:'[\w-]*'|"[\w-]*")[\s,]*)*\})\s*,\s*`;
/** Matches a `register_function` call up to its callback, which the server invokes with the client's keys. */
const CALLBACK = String.raw`${REGISTRATION}(?:\(\s*(?:'\w+'|"\w+")\s*,\s*|(?:\(\s*)?\{\s*(?:${SIMPLE_FIELD})*callback\s*=\s*)`;
const INLINE_CALLBACK = new RegExp(String.raw`(${CALLBACK})function\s*\(\s*(?:keys|KEYS)\b`, 'g');
/** Matches the mentions of a function's name that only register it, and so cannot call it. */
const NAMED = new RegExp(
  String.raw`(?:${CALLBACK})\w+(?=\s*[,)}])|\bfunction_name\s*=\s*(?:'\w+'|"\w+")`,
  'g',
);
/** Matches the definition of a named function whose first parameter is `keys`. */
const WITH_KEYS = /\bfunction\s+(\w+)\s*\(\s*(?:keys|KEYS)\b/g;

/** Checks whether the source shows that a library accesses only the keys passed to FCALL. In doubt, it is `false`. */
function isDeclaringLibrary(code: Buffer): boolean {
  if (code.length > ANALYZED_BYTES_MAX) return false;
  const text = stripCommentsAndStrings(code.toString('latin1'));
  // A metamethod could capture a callback on its way to being registered, and call it with other keys.
  if (/\b[gs]etmetatable\b/.test(text)) return false;
  return usesDeclaredKeysOnly(Buffer.from(asScript(text), 'latin1'));
}

/** Matches the start of a call, and what is called. */
const CALLEE = /([\w.:]+|[)\]])\s*[({'"]/g;
/** Keywords and built-in functions. */
const BUILT_IN_CALLEE =
  /^(?:function|return|and|or|not|if|elseif|while|until|in|tonumber|tostring|type|i?pairs|(?:math|table)\.\w+|redis\.p?call)$/;

/** Like `isDeclaringLibrary`, for a function that is defined where it is registered, and calls no other of its library. */
function isDeclaringFunction(code: Buffer, name: string): boolean {
  if (code.length > ANALYZED_BYTES_MAX) return false;
  const text = stripCommentsAndStrings(code.toString('latin1'));
  const start = new RegExp(
    String.raw`${REGISTRATION}\(\s*['"]${name}['"]\s*,\s*(?=function\b)`,
  ).exec(text);
  if (start === null || /\b[gs]etmetatable\b/.test(text)) return false;
  const callback = sliceFunction(text.slice(start.index + start[0].length));
  const callees = [...blankCommentsAndStrings(callback).matchAll(CALLEE)];
  if (!callees.every(([, callee = '']) => BUILT_IN_CALLEE.test(callee))) return false;
  return isDeclaringLibrary(Buffer.from(`${start[0]}${callback})`, 'latin1'));
}

/**
 * Rewrites a library for the script analyzer: renames the conventional `keys` parameter to `KEYS` wherever it is
 * certain to contain the client's keys.
 */
function asScript(code: string): string {
  const text = code.replace(INLINE_CALLBACK, '$1function(');
  const counts = new Map<string, number>();
  for (const [identifier] of text.replace(NAMED, ' ').matchAll(/\w+/g)) {
    counts.set(identifier, (counts.get(identifier) ?? 0) + 1);
  }
  return text
    // A function with no other references cannot be called with different keys.
    .replace(WITH_KEYS, (start, name: string) => (counts.get(name) === 1 ? 'function(' : start))
    .replace(REGISTER, ' ')
    .replaceAll(/\bkeys\b/g, 'KEYS');
}
