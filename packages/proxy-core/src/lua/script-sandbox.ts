// Code in front of a script replaces `redis.call` with a checked version. That is a boundary only if the script cannot
// reach the original, which the server keeps in the global table. Lua has lexical scope, so it is enough to shadow every
// name that leads to that table. This relies on read-only globals, which servers have since Redis 7.0.
import { Buffer } from 'node:buffer';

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
 * @param wrapper Lua statements that see the server's API as `R`, `KEYS` as `K` and `ARGV` as `A`, and return the
 * replacements for `redis.call`, `redis.pcall` and, optionally, `redis.acl_check_cmd`.
 * @param globals Lua expressions that replace further globals, by name. They see the original globals.
 */
export function buildSandbox(
  wrapper: string,
  globals: Readonly<Record<string, string>> = {},
): Buffer {
  const names = Object.keys(globals);
  const shadowed = ['redis,server,_G,loadstring', ...names, REMOVED].join();
  const values = ['api,api,g,compile', ...names.map((name) => `own.${name}`)].join();
  const code = `
local ${shadowed}=(function(G,R,call,pcall,check)
local function readonly() error('Attempt to modify a readonly table',2) end
local api=setmetatable({call=call,pcall=pcall,acl_check_cmd=check},{__metatable=false,__newindex=readonly,
__index=function(_,k) if k~='call' and k~='pcall' then return R[k] end end})
local g,own={},{${names.map((name) => `${name}=${globals[name]}`).join()}}
local function compile(code,name,isCheck)
if type(code)~='string' then error('bad argument #1 to loadstring (string expected)',2) end
local f,e=G.loadstring(' '..code,name or code,true)
if not f then return nil,e end
if isCheck then return true end
f,e=G.loadstring('local ${shadowed}=... return function(...) '..code..'\\nend',name or code)
if not f then return nil,e end
return (f(${values}))
end
setmetatable(g,{__metatable=false,__newindex=readonly,__index=function(_,k)
if k=='redis' or k=='server' then return api end
if k=='_G' then return g end
if k=='loadstring' then return compile end
if own[k] then return own[k] end
if type(k)=='string' and not string.find(',${shadowed},',','..k..',',1,true) then return G[k] end
end})
return ${values}
end)(_G,redis,(function(R,K,A) ${wrapper} end)(redis,KEYS,ARGV));`;
  return Buffer.from(code.replaceAll('\n', ' '));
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
  return code.equals(body.subarray(start, end)) ? body.subarray(end) : null;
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
