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
} from '@undermoon/commands';
import { SPACES_PREFIX } from '../protocol/key-space.ts';
import { beforeScript, buildSandbox, startsWithCode } from './script-sandbox.ts';

/** These answer with keys, or are about all keys, or choose a database themselves. */
const FIRST_DATABASE_ONLY: ReadonlySet<number> = new Set([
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

/** Commands whose first argument after these says how many keys follow, with the place of the first of those. */
const COUNTED = ' sintercard:2+1 zdiff:2+1 zinter:2+1 zunion:2+1';
/** Their first argument is a key, too. */
const COUNTED_AND_STORED = ' zdiffstore:3+1 zinterstore:3+1 zunionstore:3+1';
const OF_KEYS = ' memory:221 object:221 xgroup:221 xinfo:221';

/**
 * The commands that a script may use, each with the place of its first key, that of its last one, and the distance
 * between two. 0 stands for no key in the first place, and for the last argument in the second. They are in one string,
 * because a Lua table would be made for each call.
 */
const KEYS_OF = `${COMMAND_NAMES.map(keysOf).join('')}${COUNTED}${COUNTED_AND_STORED}${OF_KEYS} `;

function keysOf(name: string, id: number): string {
  if (name.includes('|') || FIRST_DATABASE_ONLY.has(id)) return '';
  const finder = COMMAND_KEY_FINDER[id];
  // The server refuses what no script may use.
  const isRefused = hasFlag(id, COMMAND_FLAG.NOSCRIPT);
  if (finder === KEY_FINDER.NONE || isRefused || id === COMMAND_ID.SPUBLISH) return ` ${name}:001`;
  const isListed = finder === KEY_FINDER.FIXED || finder === KEY_FINDER.RANGE;
  if (!isListed || COMMAND_FAMILY[id] !== FAMILY.KEYS) return '';
  return ` ${name}:${FIRST_KEY[id]}${Math.max(0, LAST_KEY[id] ?? 0)}${KEY_STEP[id]}`;
}

/**
 * Lua code that is put in front of a script in another database than 0. The last argument, which is hidden from the
 * script, is what the database puts before its keys. The script sees and names its keys without that.
 */
const SPACE: Buffer = buildSandbox(`
local p=A[#A]
A[#A]=nil
if not string.find(p,'^${SPACES_PREFIX}{?%d+}?:$') then error('invalid database',0) end
for i=1,#K do K[i]=string.sub(K[i],#p+1) end
local all='${KEYS_OF}'
local function full(c,...)
if type(c)~='string' then return c,... end
local n,a,_,at=select('#',...),{...},string.find(all,' '..string.lower(c)..':',1,true)
if not at then error("'"..c.."' in a script is available in database 0 only",0) end
local first,last,step=string.match(all,'^(%d)(.)(%d)',at+1)
first=tonumber(first)
if last=='+' then last=first-1+(tonumber(a[first-1]) or 0) else last=tonumber(last) end
if last==0 then last=n end
local function put(i)
if type(a[i])=='number' then a[i]=string.format('%.17g',a[i]) end
if type(a[i])=='string' then a[i]=p..a[i] end
end
if first==3 then put(1) end
if first>0 then for i=first,math.min(last,n),tonumber(step) do put(i) end end
return c,unpack(a,1,n)
end
return function(...) return R.call(full(...)) end,
function(...)
local isKnown,fault=pcall(full,...)
if not isKnown then return {err='ERR '..fault} end
return R.pcall(full(...))
end`);

/** The script as it runs in other databases than 0. It needs the prefix of the database as its last argument. */
export function scriptInSpace(body: Buffer): Buffer {
  return beforeScript(SPACE, body);
}

/** Checks whether a script was built by `scriptInSpace`, perhaps at another proxy. */
export function isScriptInSpace(body: Buffer): boolean {
  return startsWithCode(SPACE, body);
}
