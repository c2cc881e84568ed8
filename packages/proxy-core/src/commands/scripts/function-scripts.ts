// The proxy can put its Lua checks (the wrapper) around a script, but not around a function that is stored on a server.
// So an FCALL that needs them is converted to a script. This file analyzes libraries and converts them.
import { Buffer } from 'node:buffer';
import { requireDefined } from '@undermoon/runtime';
import { splitElements, getBulkPayload } from '../../protocol/replies.ts';
import { analyzeLibrary, type ScriptFacts } from '../../lua/script-facts.ts';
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
    const listed = splitElements(functions).map((each) => {
      // So does a function: name, description, flags.
      const [, ownName = NONE, , , , flagList = NONE] = splitElements(each);
      const name = getBulkPayload(ownName).toString('latin1');
      return { name, flags: (flagList.toString().match(FLAG) ?? []).join(',') };
    });
    const names = listed.map(({ name }) => name);
    const { state, facts } = analyzeLibrary(code.toString('latin1'), names);
    for (const [i, each] of listed.entries())
      found.set(each.name.toLowerCase(), { ...each, code, facts: requireDefined(facts[i]), state });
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

/** Gives the library a `redis.register_function` that collects its callbacks. */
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
