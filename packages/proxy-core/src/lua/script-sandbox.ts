// Code in front of a script replaces `redis.call` with a checked version. That is a boundary only if the script cannot
// reach the original, which the server keeps in the global table. Lua has lexical scope, so it is enough to shadow every
// name that leads to that table. This relies on read-only globals, which servers have since Redis 7.0.
import { Buffer } from 'node:buffer';
import { joinLua } from '../protocol/join-lua.ts';

const LINE_END = 0x0a;
const SHEBANG = 0x23;
const REMOVED = 'load,getfenv,setfenv,debug,newproxy';

/**
 * Builds Lua code to put in front of a script. It is a single line, so that errors name the right line of the script.
 *
 * `loadstring` compiles its code inside the same scope. `load`, `getfenv`, `setfenv` and `debug` are nil, and so is
 * `newproxy`, whose finalizers would run during later scripts. The final semicolon keeps the script from continuing
 * the statement, in which the original names are still visible.
 *
 * Sandboxes nest. `loadstring` first has the server's own parser check the bare code, because unbalanced code could
 * otherwise close the functions around it and reach the scope of an outer sandbox.
 *
 * @param wrapper Lua statements that see the `redis` of the server or the outer sandbox as `base`, and return the
 * replacements for `redis.call`, `redis.pcall` and, optionally, `redis.acl_check_cmd`.
 * @param globals Lua expressions that replace further globals, by name. They see the original globals.
 */
export function buildSandbox(
  wrapper: string,
  globals: Readonly<Record<string, string>> = {},
): Buffer {
  const names = Object.keys(globals);
  const shadowed = ['redis,server,_G,loadstring', ...names, REMOVED].join();
  const values = ['api,api,env,compile', ...names.map((name) => `own.${name}`)].join();
  const code = `
local ${shadowed} = (function(outer, base, call, pcall, aclCheck)
  local function readonly() error('Attempt to modify a readonly table', 2) end

  -- The script's "redis". Even if it removes the replacements with rawset, it does not get the originals.
  local api = setmetatable({ call = call, pcall = pcall, acl_check_cmd = aclCheck }, {
    __metatable = false, __newindex = readonly,
    __index = function(_, name) if name ~= 'call' and name ~= 'pcall' then return base[name] end end
  })
  local env, own = {}, { ${names.map((name) => `${name} = ${globals[name]}`).join()} }

  -- The script's "loadstring". A nested sandbox passes isCheck to have only the syntax checked.
  local function compile(code, name, isCheck)
    if type(code) ~= 'string' then error('bad argument #1 to loadstring (string expected)', 2) end
    local chunk, err = outer.loadstring(' ' .. code, name or code, true) -- The space rules out bytecode.
    if not chunk then return nil, err end
    if isCheck then return true end
    chunk, err = outer.loadstring('local ${shadowed}=... return function(...) ' .. code .. '\\nend', name or code)
    if not chunk then return nil, err end
    return (chunk(${values}))
  end

  -- The script's "_G", which has the same replacements as its scope.
  setmetatable(env, { __metatable = false, __newindex = readonly, __index = function(_, name)
    if name == 'redis' or name == 'server' then return api end
    if name == '_G' then return env end
    if name == 'loadstring' then return compile end
    if own[name] then return own[name] end
    if type(name) == 'string' and not string.find(',${shadowed},', ',' .. name .. ',', 1, true) then
      return outer[name]
    end
  end })
  return ${values} -- The remaining names become nil.
end)(_G, redis, (function(base, KEYS, ARGV)
  ${wrapper}
end)(redis, KEYS, ARGV));`;
  return Buffer.from(joinLua(code));
}

/** Prepends code to a script, after the shebang line if there is one. */
export function prependCode(code: Buffer, body: Buffer): Buffer {
  const start = findCodeStart(body);
  return Buffer.concat([body.subarray(0, start), code, body.subarray(start)]);
}

/** Returns what follows this code if `prependCode` has added it to the script, or else `null`. */
export function skipCode(code: Buffer, body: Buffer): Buffer | null {
  const start = findCodeStart(body);
  const end = start + code.length;
  const isMatch = body[end - 1] === code.at(-1) && code.compare(body, start, end) === 0;
  return isMatch ? body.subarray(end) : null;
}

/** Returns the offset after the shebang line, or 0 if there is none. */
export function findCodeStart(body: Buffer): number {
  return body[0] === SHEBANG ? body.indexOf(LINE_END) + 1 : 0;
}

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
