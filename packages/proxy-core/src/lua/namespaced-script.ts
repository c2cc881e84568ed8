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
import { TAGGED_COMMANDS } from '@undermoon/migration';
import { NAMESPACE_PREFIX } from '../protocol/key-namespace.ts';
import { prependCode, buildSandbox, skipCode } from './script-sandbox.ts';

/** Commands that operate on all keys, or select a database themselves. A prefix is not enough. */
const NOT_PREFIXED: ReadonlySet<number> = new Set([
  COMMAND_ID.SCAN,
  COMMAND_ID.KEYS,
  COMMAND_ID.RANDOMKEY,
  COMMAND_ID.DBSIZE,
  COMMAND_ID.FLUSHDB,
  COMMAND_ID.SELECT,
  COMMAND_ID.SWAPDB,
]);

/** Commands with a `numkeys` argument, each with the position of the first key that follows it. */
const COUNTED =
  ' sintercard:2+1 zdiff:2+1 zinter:2+1 zunion:2+1 zintercard:2+1 msetex:2+2 lmpop:2+1 zmpop:2+1 blmpop:3+1 bzmpop:3+1';
/** Commands with a `numkeys` argument and a destination key as their first argument. */
const COUNTED_AND_STORED = ' zdiffstore:3+1 zinterstore:3+1 zunionstore:3+1';
/** Commands whose keys are followed by a timeout. */
const BLOCKING_POPS = ' blpop:1-1 brpop:1-1 bzpopmin:1-1 bzpopmax:1-1';
/** Commands with further keys among their options, each with the position of its first option. */
const WITH_OPTIONS =
  ' sort:1112 sort_ro:1112 georadius:1116 georadiusbymember:1115 copy:1213 xread:0011 xreadgroup:0011';
const KEY_SUBCOMMANDS = ' memory:221 object:221 xgroup:221 xinfo:221';
const NEWER = NEWER_KEY_COMMANDS.map((name) => ` ${name}:111`).join('');

/**
 * The commands that a script may call, each with three digits: first key, last key and step. A first key of 0 means
 * no keys, and a last key of 0 means the last argument. This is a string because a Lua table would be rebuilt on
 * every call. The first entry of a command counts.
 */
const KEY_POSITIONS = `${BLOCKING_POPS}${WITH_OPTIONS}${COMMAND_NAMES.map(formatKeyPositions).join('')}${COUNTED}${COUNTED_AND_STORED}${KEY_SUBCOMMANDS}${NEWER} `;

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
 * Defines `runOnKeyspace(run, name, ...)`, which limits a command on all keys to `prefix`, and `matchKeyspace(cmd)`, which
 * returns the name of such a command, or false for tenants. The guard decides whether one server has all the keys that match.
 */
const KEYSPACE_FUNCTIONS = `
local function matchKeyspace(cmd)
  cmd = not tenant and type(cmd) == 'string' and string.lower(cmd)
  return (cmd == 'keys' or cmd == 'scan' or cmd == 'dbsize' or cmd == 'randomkey' or cmd == 'flushdb') and cmd
end

local function runOnKeyspace(run, name, ...)
  local args = { ... }
  if base.acl_check_cmd and not base.acl_check_cmd(name, ...) then return run(name, ...) end -- The server denies it.
  if name == 'keys' or name == 'scan' then
    if #args == 0 then return run(name) end
    for i = 2, #args - 1, 2 do
      if string.find(string.lower(args[i]), '^match') then args[i + 1] = prefix .. args[i + 1] end
    end
    local reply = name == 'keys' and run(name, prefix .. args[1], unpack(args, 2))
      or run(name, args[1], 'MATCH', prefix .. '*', unpack(args, 2)) -- A later MATCH overrides this one.
    local found = name == 'keys' and reply or reply[2] or {}
    for i = 1, #found do found[i] = string.sub(found[i], #prefix + 1) end
    return reply
  end

  if #args > 1 or args[1] and not (name == 'flushdb' and string.find(string.lower(args[1]), '^a?sync$')) then
    if run == base.pcall then return { err = 'ERR syntax error' } end
    error('syntax error', 0)
  end
  local page, found, seen = { '0' }, {}, {}
  repeat
    page = base.call('SCAN', page[1], 'MATCH', prefix .. '*', 'COUNT', 1000)
    for _, key in ipairs(page[2]) do
      if not seen[key] then seen[key], found[#found + 1] = true, key end
    end
  until page[1] == '0'
  if name == 'dbsize' then return #found end
  if name == 'randomkey' then return #found > 0 and string.sub(found[math.random(#found)], #prefix + 1) end
  for i = 1, #found do base.call('${TAGGED_COMMANDS.flushKeys}', found[i]) end
  return { ok = 'OK' }
end`;

/** Part of `qualify`: prefixes the keys and patterns among the options. Servers compare these only up to a NUL byte. */
const PREFIX_OPTIONS = `
local i = tonumber(option) or count
while i < count do
  local word = string.lower(string.match(tostring(args[i]), '^[^%z]*'))
  if word == 'db' then error("'COPY' with DB in a script is available in database 0 only", 0) end
  if word == 'streams' then
    for key = i + 1, (i + count) / 2 do prepend(key, prefix) end
    break
  end
  local isKey, isPattern = word == 'store' or word == 'storedist', word == 'by' or word == 'get'
  if isKey or isPattern and string.find(tostring(args[i + 1]), '*', 1, true) then prepend(i + 1, prefix) end
  i = i + (word == 'group' and 3 or (isKey or isPattern) and 2 or 1)
end`;

/** Defines `strip(cmd, reply)`, which removes the prefix from the keys in the replies of pops and stream reads. */
const STRIP_REPLY = `
local function strip(cmd, reply)
  if type(reply) ~= 'table' or reply.err then return reply end
  local name, from = string.lower(cmd), #prefix + 1
  if string.find(name, '^b.pop') or string.find(name, 'mpop$') then reply[1] = string.sub(reply[1], from)
  elseif string.find(name, '^xread') then
    for _, stream in ipairs(reply) do stream[1] = string.sub(stream[1], from) end
    local map = {}
    for key, entries in pairs(reply.map or {}) do map[string.sub(key, from)] = entries end
    reply.map = reply.map and map
  end
  return reply
end`;

/**
 * Lua code that is prepended to the scripts of tenants and in databases other than 0. The last argument, which is
 * hidden from the script, has the prefixes (`encodeNamespaceArgument`). The script sees and uses names without them.
 * What keeps a tenant's script within its namespace is not this code but its mirrored user.
 */
export const NAMESPACE_WRAPPER: Buffer = buildSandbox(`
local prefix = ARGV[#ARGV]
ARGV[#ARGV] = nil
local tenant, channelPrefix = string.match(prefix, '^${NAMESPACE_PREFIX} (%S+) (%S+)$')
if tenant then prefix = tenant
elseif not string.find(prefix, '^${NAMESPACE_PREFIX}{?%d+}?:$') then error('invalid database', 0) end
for i = 1, #KEYS do KEYS[i] = string.sub(KEYS[i], #prefix + 1) end
local positions = '${KEY_POSITIONS}'

-- Returns the command with prefixed keys and channels. Raises an error if its key positions are unknown.
local function qualify(cmd, ...)
  if type(cmd) ~= 'string' then return cmd, ... end
  local name = string.lower(cmd)
  local count, args, _, at = select('#', ...), { ... }, string.find(positions, ' ' .. name .. ':', 1, true)
  if not at then
    -- The server has its own error for an unknown command. A restricted user may not be allowed to ask.
    if not tenant and base.pcall('command', 'info', cmd)[1] == false then return cmd end
    error("'" .. cmd .. "' in a script is " .. (tenant and 'not available to tenants' or 'available in database 0 only'), 0)
  end
  local first, last, step, option = string.match(positions, '^(%d)(.)(%d)(%d?)', at + 1)
  first = tonumber(first)
  if last == '+' then last = first - 1 + (tonumber(args[first - 1]) or 0) * step
  else last = last == '-' and count - 1 or last == '0' and count or tonumber(last) end
  local function prepend(i, text)
    if type(args[i]) == 'number' then args[i] = string.format('%.17g', args[i]) end
    if type(args[i]) == 'string' then args[i] = text .. args[i] end
  end
  if channelPrefix and (name == 'publish' or name == 'spublish') then prepend(1, channelPrefix) end
  if first == 3 and string.find(name, 'store$') then prepend(1, prefix) end -- The destination of ZUNIONSTORE and similar commands.
  if first > 0 then
    for i = first, math.min(last, count), tonumber(step) do prepend(i, prefix) end
  end
  ${PREFIX_OPTIONS}
  return cmd, unpack(args, 1, count)
end

${STRIP_REPLY}

${KEYSPACE_FUNCTIONS}

return function(...) -- redis.call
  if matchKeyspace(...) then return runOnKeyspace(base.call, matchKeyspace(...), select(2, ...)) end
  return strip((...), base.call(qualify(...)))
end, function(...) -- redis.pcall
  if matchKeyspace(...) then return runOnKeyspace(base.pcall, matchKeyspace(...), select(2, ...)) end
  local isKnown, err = pcall(qualify, ...)
  if not isKnown then return { err = 'ERR ' .. err } end
  return strip((...), base.pcall(qualify(...)))
end, function(...) -- redis.acl_check_cmd
  if pcall(qualify, ...) then return base.acl_check_cmd(qualify(...)) end
  return base.acl_check_cmd(...) and matchKeyspace(...) ~= false
end`);

/** Wraps a script for a tenant or a database other than 0. The result expects the namespace as its last argument. */
export function buildNamespacedScript(body: Buffer): Buffer {
  return prependCode(NAMESPACE_WRAPPER, body);
}

/** Checks whether a script was wrapped by `buildNamespacedScript`, possibly on another proxy. */
export function isNamespacedScript(body: Buffer): boolean {
  return skipCode(NAMESPACE_WRAPPER, body) !== null;
}
