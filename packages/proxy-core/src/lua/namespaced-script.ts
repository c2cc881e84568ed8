import type { Buffer } from 'node:buffer';
import {
  COMMAND_FAMILY,
  COMMAND_FLAG,
  COMMAND_ID,
  COMMAND_KEY_FINDER,
  COMMAND_NAMES,
  FAMILY,
  FIRST_KEY,
  hasFlag,
  KEY_FINDER,
  KEY_STEP,
  LAST_KEY,
  NEWER_KEY_COMMANDS,
} from '@undermoon/commands';
import { NAMESPACE_PREFIX } from '../protocol/key-namespace.ts';
import { prependCode, buildSandbox, skipCode } from './script-sandbox.ts';

/** Commands that return key names, operate on all keys, or select a database themselves. A prefix is not enough. */
const NOT_PREFIXED: ReadonlySet<number> = new Set([
  COMMAND_ID.SCAN,
  COMMAND_ID.KEYS,
  COMMAND_ID.RANDOMKEY,
  COMMAND_ID.DBSIZE,
  COMMAND_ID.FLUSHDB,
  COMMAND_ID.SELECT,
  COMMAND_ID.SWAPDB,
  COMMAND_ID.COPY,
  COMMAND_ID.SORT_RO,
  COMMAND_ID.BLPOP,
  COMMAND_ID.BRPOP,
  COMMAND_ID.BZPOPMIN,
  COMMAND_ID.BZPOPMAX,
]);

/** Commands with a `numkeys` argument, each with the position of the first key that follows it. */
const COUNTED = ' sintercard:2+1 zdiff:2+1 zinter:2+1 zunion:2+1 msetex:2+2';
/** Commands with a `numkeys` argument and a destination key as their first argument. */
const COUNTED_AND_STORED = ' zdiffstore:3+1 zinterstore:3+1 zunionstore:3+1';
const KEY_SUBCOMMANDS = ' memory:221 object:221 xgroup:221 xinfo:221';
const NEWER = NEWER_KEY_COMMANDS.map((name) => ` ${name}:111`).join('');

/**
 * The commands that a script may call, each with three digits: first key, last key and step. A first key of 0 means
 * no keys, and a last key of 0 means the last argument. This is a string because a Lua table would be rebuilt on
 * every call.
 */
const KEY_POSITIONS = `${COMMAND_NAMES.map(formatKeyPositions).join('')}${COUNTED}${COUNTED_AND_STORED}${KEY_SUBCOMMANDS}${NEWER} `;

function formatKeyPositions(name: string, id: number): string {
  if (name.includes('|') || NOT_PREFIXED.has(id)) return '';
  const finder = COMMAND_KEY_FINDER[id];
  // The server itself rejects commands that are not allowed in scripts.
  const isNoScript = hasFlag(id, COMMAND_FLAG.NOSCRIPT);
  if (finder === KEY_FINDER.NONE || isNoScript || id === COMMAND_ID.SPUBLISH) return ` ${name}:001`;
  const isListed = finder === KEY_FINDER.FIXED || finder === KEY_FINDER.RANGE;
  if (!isListed || COMMAND_FAMILY[id] !== FAMILY.KEYS) return '';
  return ` ${name}:${FIRST_KEY[id]}${Math.max(0, LAST_KEY[id] ?? 0)}${KEY_STEP[id]}`;
}

/**
 * Defines `keyspace(run, name, ...)`, which limits a command on all keys to the prefix `p`, and `whole(c)`, which returns
 * the name of such a command. The guard decides whether one server has all the keys that match.
 */
const KEYSPACE_FUNCTIONS = `local function whole(c)
c=not keys and type(c)=='string' and string.lower(c)
return (c=='keys' or c=='scan' or c=='dbsize' or c=='randomkey' or c=='flushdb') and c
end
local function keyspace(run,name,...)
local a={...}
if R.acl_check_cmd and not R.acl_check_cmd(name,...) then return run(name,...) end
if name=='keys' or name=='scan' then
if #a==0 then return run(name) end
for i=2,#a-1,2 do if string.find(string.lower(a[i]),'^match') then a[i+1]=p..a[i+1] end end
local r=name=='keys' and run(name,p..a[1],unpack(a,2)) or run(name,a[1],'MATCH',p..'*',unpack(a,2))
local found=name=='keys' and r or r[2] or {}
for i=1,#found do found[i]=string.sub(found[i],#p+1) end
return r
end
if #a>1 or a[1] and not (name=='flushdb' and string.find(string.lower(a[1]),'^a?sync$')) then error('syntax error',0) end
local page,found,seen={'0'},{},{}
repeat
page=R.call('SCAN',page[1],'MATCH',p..'*','COUNT',1000)
for _,k in ipairs(page[2]) do if not seen[k] then seen[k],found[#found+1]=true,k end end
until page[1]=='0'
if name=='dbsize' then return #found end
if name=='randomkey' then return #found>0 and string.sub(found[math.random(#found)],#p+1) end
for i=1,#found do R.call('UNLINK',found[i]) end
return {ok='OK'}
end`;

/**
 * Lua code that is prepended to the scripts of tenants and in databases other than 0. The last argument, which is
 * hidden from the script, has the prefixes (`encodeNamespaceArgument`). The script sees and uses names without them.
 * What keeps a tenant's script within its namespace is not this code but its mirrored user.
 */
const NAMESPACE_WRAPPER: Buffer = buildSandbox(`
local p=A[#A]
A[#A]=nil
local keys,channels=string.match(p,'^${NAMESPACE_PREFIX} (%S+) (%S+)$')
if keys then p=keys elseif not string.find(p,'^${NAMESPACE_PREFIX}{?%d+}?:$') then error('invalid database',0) end
for i=1,#K do K[i]=string.sub(K[i],#p+1) end
local all='${KEY_POSITIONS}'
local function full(c,...)
if type(c)~='string' then return c,... end
local name=string.lower(c)
local n,a,_,at=select('#',...),{...},string.find(all,' '..name..':',1,true)
if not at then error("'"..c.."' in a script is "..(keys and 'not available to tenants' or 'available in database 0 only'),0) end
local first,last,step=string.match(all,'^(%d)(.)(%d)',at+1)
first=tonumber(first)
if last=='+' then last=first-1+(tonumber(a[first-1]) or 0)*step else last=tonumber(last) end
if last==0 then last=n end
local function put(i,prefix)
if type(a[i])=='number' then a[i]=string.format('%.17g',a[i]) end
if type(a[i])=='string' then a[i]=prefix..a[i] end
end
if channels and (name=='publish' or name=='spublish') then put(1,channels) end
if first==3 then put(1,p) end
if first>0 then for i=first,math.min(last,n),tonumber(step) do put(i,p) end end
return c,unpack(a,1,n)
end
${KEYSPACE_FUNCTIONS}
return function(...)
if whole(...) then return keyspace(R.call,whole(...),select(2,...)) end
return R.call(full(...))
end,
function(...)
if whole(...) then return keyspace(R.pcall,whole(...),select(2,...)) end
local isKnown,fault=pcall(full,...)
if not isKnown then return {err='ERR '..fault} end
return R.pcall(full(...))
end,
function(...) if pcall(full,...) then return R.acl_check_cmd(full(...)) end return R.acl_check_cmd(...) and whole(...)~=false end`);

/** Wraps a script for a tenant or a database other than 0. The result expects the namespace as its last argument. */
export function buildNamespacedScript(body: Buffer): Buffer {
  return prependCode(NAMESPACE_WRAPPER, body);
}

/** Checks whether a script was wrapped by `buildNamespacedScript`, possibly on another proxy. */
export function isNamespacedScript(body: Buffer): boolean {
  return skipCode(NAMESPACE_WRAPPER, body) !== null;
}
