import { Buffer } from 'node:buffer';
import { elementsOf, textIn } from '../../protocol/split-command.ts';
import { ANALYZED_BYTES_MAX, usesDeclaredKeysOnly } from '../../session/script-guard.ts';
import { stripCommentsAndStrings } from '../../session/script-sandbox.ts';

const LINE_END = 0x0a;
const NONE = Buffer.alloc(0);
const FLAG = /[a-z]+(?:-[a-z]+)+/g;

/** A function that may use keys which it is not given. */
interface FreeFunction {
  readonly name: string;
  readonly flags: string;
  /** The code of its library, without the first line. */
  readonly code: Buffer;
}

/** The functions of a server by their names in lower case; null: the function uses only the keys that it is given. */
export type KnownFunctions = ReadonlyMap<string, FreeFunction | null>;

/**
 * Reads a server's reply to FUNCTION LIST WITHCODE. Null: it was cut, or is an error.
 * @param guardsAll Whether to treat every function as one that may use other keys.
 */
export function functionsIn(reply: Buffer, guardsAll = false): KnownFunctions | null {
  const libraries = elementsOf(reply);
  if (String(reply.subarray(0, reply.indexOf(LINE_END) - 1)) !== `*${libraries.length}`)
    return null;
  const found = new Map<string, FreeFunction | null>();
  for (const library of libraries) {
    const [, , , , , functions = NONE, , text = NONE] = elementsOf(library);
    const body = textIn(text);
    const code = body.subarray(body.indexOf(LINE_END) + 1);
    const isDeclaring = !guardsAll && isDeclaringLibrary(code);
    for (const each of elementsOf(functions)) {
      const [, ownName = NONE, , , , flagList = NONE] = elementsOf(each);
      const name = textIn(ownName).toString('latin1');
      const flags = (flagList.toString().match(FLAG) ?? []).join(',');
      found.set(name.toLowerCase(), isDeclaring ? null : { name, flags, code });
    }
  }
  return found;
}

/**
 * A script that does what the function does, so that its keys can be checked as those of scripts. It runs the code of
 * the library, whose lines keep their numbers, and then the function.
 */
export function scriptOfFunction({ name, flags, code }: FreeFunction): Buffer {
  return Buffer.concat([
    Buffer.from(`#!lua${flags === '' ? '' : ` flags=${flags}`}\n${LIBRARY_START}`),
    code,
    Buffer.from(`${LIBRARY_END}['${name}'](KEYS,ARGV)`),
  ]);
}

const LIBRARY_START = `
local functions_of_library={}
local api_of_library={register_function=function(n,f)
if type(n)=='table' then
local t={}
for k,v in pairs(n) do t[string.lower(k)]=v end
n,f=t.function_name,t.callback
end
functions_of_library[n]=f
end}
local redis=setmetatable({},{
__index=setmetatable(api_of_library,{__index=redis}),
__newindex=function() error('Attempt to modify a readonly table',0) end
})
local server=redis;
(function() `.replaceAll('\n', ' ');

const LIBRARY_END = `
end)()
api_of_library.register_function=function()
error('redis.register_function can only be called on FUNCTION LOAD command',0)
end
return functions_of_library`;

const REGISTER = /\b(?:redis|server)\s*\.\s*register_function\b/g;
const REGISTRATION = String.raw`(?<![.:]\s*)\b(?:redis|server)\s*\.\s*register_function\s*`;
const SIMPLE_FIELD = String.raw`\w+\s*=\s*(?:'[\w-]*'|"[\w-]*"|\{[\s,]*(?:(?:'[\w-]*'|"[\w-]*")[\s,]*)*\})\s*,\s*`;
/** Where a function is written, or named, that the server calls with the keys of the client. */
const CALLBACK = String.raw`${REGISTRATION}(?:\(\s*(?:'\w+'|"\w+")\s*,\s*|(?:\(\s*)?\{\s*(?:${SIMPLE_FIELD})*callback\s*=\s*)`;
const WRITTEN = new RegExp(String.raw`(${CALLBACK})function\s*\(\s*(?:keys|KEYS)\b`, 'g');
const NAMED = new RegExp(
  String.raw`(?:${CALLBACK})\w+(?=\s*[,)}])|\bfunction_name\s*=\s*(?:'\w+'|"\w+")`,
  'g',
);
const WITH_KEYS = /\bfunction\s+(\w+)\s*\(\s*(?:keys|KEYS)\b/g;

function isDeclaringLibrary(code: Buffer): boolean {
  if (code.length > ANALYZED_BYTES_MAX) return false;
  const text = stripCommentsAndStrings(code.toString('latin1'));
  // A metamethod could capture a callback on its way to being registered, and call it with other keys.
  if (/\b[gs]etmetatable\b/.test(text)) return false;
  return usesDeclaredKeysOnly(Buffer.from(asScript(text), 'latin1'));
}

/**
 * The code of a library with the keys under the name that they have in scripts, wherever it is certain that they are
 * those which a client gives. In libraries they are usually called `keys`.
 */
function asScript(code: string): string {
  const text = code.replace(WRITTEN, '$1function(');
  const counts = new Map<string, number>();
  for (const [word] of text.replace(NAMED, ' ').matchAll(/\w+/g)) {
    counts.set(word, (counts.get(word) ?? 0) + 1);
  }
  return (
    text
      // Named once means that nobody else calls it, with other keys.
      .replace(WITH_KEYS, (start, name: string) => (counts.get(name) === 1 ? 'function(' : start))
      .replace(REGISTER, ' ')
      .replaceAll(/\bkeys\b/g, 'KEYS')
  );
}
