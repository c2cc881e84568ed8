import { Buffer } from 'node:buffer';
import {
  COMMAND_ID,
  COMMAND_NAMES,
  lookupCommand,
  getUnsupportedError,
  singleKeyIndex,
} from '@undermoon/commands';
import { TAGGED_COMMANDS } from '@undermoon/migration';
import { SLOT_COUNT } from '@undermoon/slots';
import { DEFAULT_DATABASE_FUNCTION } from '../protocol/default-database.ts';
import { NAMESPACE_PREFIX } from '../protocol/key-namespace.ts';
import { RESERVED_CHANNEL_PREFIX, RESERVED_KEY_PREFIX } from '../protocol/reserved-names.ts';
import { skipConfinement } from './confined-script.ts';
import { isNamespacedScript } from './namespaced-script.ts';
import {
  prependCode,
  buildSandbox,
  findCodeStart,
  skipCode,
  stripCommentsAndStrings,
} from './script-sandbox.ts';

/** The last argument of a guarded script on a server that owns every slot. */
export const ALL_SLOTS: string = `0-${SLOT_COUNT - 1}`;

/** The Redis Cluster error for a script that accesses keys of another node. */
const NON_LOCAL_KEY = 'Script attempted to access a non local key in a cluster node';
const DATABASE_HINT =
  'a single-slot database on the standalone port, by default redis://host:port/1';
const NON_LOCAL_HINT = `use the same {tag} in all its keys, or ${DATABASE_HINT}`;

/** The error for a command that would silently leave out the keys of other servers. */
export const ONE_SHARD_ONLY: string = `Script attempted to use keys of all shards, but can see only one; send the command outside the script, start its pattern with a {tag}, or use ${DATABASE_HINT}`;

/** Follows the slots in the last argument if the server is a whole node to a cluster client, which expects only its keys. */
export const WHOLE_NODE = ' node';

/**
 * Commands whose only key is the first argument. This is a string because a Lua table would be rebuilt on every
 * call.
 */
const FIRST_KEY_ONLY = ` ${COMMAND_NAMES.filter((name, id) => singleKeyIndex(id) === 1 && !name.includes('|')).join(' ')} `;

/** Commands that the proxy does not support, such as MOVE and SWAPDB. */
const UNAVAILABLE = ` ${COMMAND_NAMES.filter((name, id) => getUnsupportedError(id) !== '' && !name.includes('|')).join(' ')} `;

/** Commands that show the arguments of other commands, including writes to reserved keys. */
const COMMAND_LOGS = 'slowlog commandlog ';

export const KEYSPACE_COMMANDS = ' flushall flushdb dbsize randomkey keys scan ';

const OTHER_DATABASE = 'Script attempted to access another database';
const RESERVED_NAME = 'Script attempted to access a reserved key or channel';

/**
 * Defines `isReserved(key)`, and `findDenial(name, ...)`, which returns an error message if a command is not available to
 * scripts, or reaches another database or a reserved name. Any argument counts as a possible key.
 */
const buildDenials = (isNamespaced: boolean): string => `
local function startsWith(text, prefix) return type(text) == 'string' and string.sub(text, 1, #prefix) == prefix end
local function isReserved(key)
  return startsWith(key, '${RESERVED_KEY_PREFIX}') ${isNamespaced ? `and not startsWith(key, '${NAMESPACE_PREFIX}')` : ''}
end

local function findDenial(name, ...)
  local args = { ... }
  if string.find(name, '%z') or string.find('${UNAVAILABLE}${COMMAND_LOGS}', ' ' .. name .. ' ', 1, true) then
    return 'This Redis command is not allowed from script'
  end
  if name == 'select' and tostring(args[1]) ~= '0' then return '${OTHER_DATABASE}' end
  if name == 'publish' or name == 'spublish' then
    return startsWith(args[1], '${RESERVED_CHANNEL_PREFIX}') and '${RESERVED_NAME}'
  end
  local isSort = name == 'sort' or name == 'sort_ro'
  for i = 1, #args do
    local text = type(args[i]) == 'string' and args[i] or ''
    if name == 'copy' and i > 2 and string.find(text, '^[dD][bB]') and tostring(args[i + 1]) ~= '0' then
      return '${OTHER_DATABASE}'
    end
    local head = isSort and i > 1 and string.match(text, '^([^*]*)%*') -- An element could complete it to a reserved name.
    if isReserved(text) or head and startsWith('${RESERVED_KEY_PREFIX}', head) then return '${RESERVED_NAME}' end
  end
end`;

/** Defines `findRemote(key)`, which returns the key's slot plus 1 if it is on another server, or else false. */
const FIND_REMOTE = `
local function getTag(key) return string.match(key, '^[^{]*{([^}]+)}') or key end
local cache = {} -- The results by hash tag, with 0 for this server.
for i = 1, #KEYS do cache[getTag(KEYS[i])] = 0 end

local function findRemote(key)
  if ranges == '${ALL_SLOTS}' then return false end
  if type(key) == 'number' then key = string.format('%.17g', key) end
  local tag = getTag(key)
  local slot = cache[tag]
  if slot then return slot > 0 and slot end
  slot = 0
  for i = 1, #tag do -- CRC16 (XMODEM), as in the Redis Cluster specification.
    slot = bit.bxor(slot, bit.lshift(string.byte(tag, i), 8))
    for _ = 1, 8 do slot = bit.band(slot, 0x8000) > 0 and bit.bxor(bit.lshift(slot, 1), 0x1021) or bit.lshift(slot, 1) end
    slot = bit.band(slot, 0xffff)
  end
  slot = slot % ${SLOT_COUNT}
  for first, last in string.gmatch(ranges, '(%d+)-(%d+)') do
    if slot >= tonumber(first) and slot <= tonumber(last) then
      cache[tag] = 0
      return false
    end
  end
  cache[tag] = slot + 1
  return slot + 1
end`;

/** Defines `runInDatabase(run, ...)`, which calls a command with `call` or `try` and keeps it away from other databases. */
const buildRunInDatabase = (commands: string): string => `
local function runInDatabase(run, cmd, ...)
  local name = type(cmd) == 'string' and string.lower(cmd)
  if not name or not string.find('${commands}', ' ' .. name .. ' ', 1, true) then return run(cmd, ...) end
  local function isDenied(...) return base.acl_check_cmd and select(2, pcall(base.acl_check_cmd, ...)) == false end
  if isDenied(cmd, ...) then return run(cmd, ...) end
  if name == 'flushall' then return run('${TAGGED_COMMANDS.flushAll}', ...) end
  if name == 'dbsize' and (select('#', ...) > 0 or isDenied('keys', '*') or isDenied('scan', '0')) then
    return run(cmd, ...)
  end
  ${DEFAULT_DATABASE_FUNCTION}
  if run == call then return db0(call, name, false, ...) end

  -- For redis.pcall, stop at the first error reply and return it.
  local failure
  local function callOrStop(...)
    local reply = try(...)
    if type(reply) == 'table' and reply.err then
      failure = reply
      error(reply.err)
    end
    return reply
  end
  local _, reply = pcall(db0, callOrStop, name, false, ...)
  return failure or reply
end`;

/**
 * Part of `check`. A command that finds keys by itself needs a pattern with a literal hash tag of this server. Even
 * `redis.pcall` raises these errors, because a script would take an error table for an empty list of keys.
 */
const CHECK_PATTERNS = `
local patterns
if name == 'sort' or name == 'sort_ro' then
  local args = { ... }
  patterns = {}
  for i = 2, #args do
    local option = string.lower(tostring(args[i - 1]))
    if (option == 'by' or option == 'get') and string.find(tostring(args[i]), '*', 1, true) then
      patterns[#patterns + 1] = args[i]
    end
  end
elseif string.find('${KEYSPACE_COMMANDS}', ' ' .. name .. ' ', 1, true) and not string.find(ranges, '${WHOLE_NODE}', 1, true)
  and not (base.acl_check_cmd and select(2, pcall(base.acl_check_cmd, cmd, unpack({ first, ... }))) == false) then
  local args = { ... }
  patterns = { name == 'keys' and first or '*' }
  for i = 2, name == 'scan' and #args or 0, 2 do
    if string.lower(tostring(args[i - 1])) == 'match' then patterns = { args[i] } end
  end
end
for i = 1, patterns and #patterns or 0 do
  local pattern = tostring(patterns[i])
  local cause = not string.find(pattern, '^[^{*?%[\\\\]*{[^}*?%[\\\\]+}') and '${ONE_SHARD_ONLY}' or findRemote(pattern)
  if cause then error(reject(cause), 0) end
end`;

/**
 * Builds the Lua guard that is prepended to a script. It rejects access to other databases, to reserved names, and
 * to keys outside the slot ranges in the last argument, which is hidden from the script. The slot is not computed
 * for keys that share the hash tag of a declared key. If a script has no declared keys and its first key is on
 * another server, it aborts without side effects, so that it can be retried there. That error repeats
 * the nonce that may end the last argument, after ' #'.
 *
 * FLUSHALL becomes FLUSHDB, which keeps the migration record, and other commands on the whole keyspace are limited to
 * database 0, unless the server is going to deny them anyway. They are rejected if they would miss other servers.
 *
 * Servers compare names and options only up to a NUL byte, so options are matched by prefix.
 *
 * @param isNamespaced Set if the script adds the prefix of an emulated database to all of its keys.
 */
const buildGuard = (isNamespaced: boolean): Buffer =>
  buildSandbox(`
local ranges, call, try, hasRun, abortCause = ARGV[#ARGV], base.call, base.pcall, false, nil
ARGV[#ARGV] = nil
${buildDenials(isNamespaced)}
${FIND_REMOTE}

-- Returns the error message for a result of check, or aborts a script that can be retried on another server.
local function reject(cause)
  if type(cause) == 'string' then return cause end
  if hasRun or #KEYS > 0 then return '${NON_LOCAL_KEY}; ${NON_LOCAL_HINT}' end
  abortCause = cause -- No command may run any more, even if the script catches the error.
  error('${NON_LOCAL_KEY} (slot ' .. (cause - 1) .. ')' .. (string.match(ranges, ' #.*') or ''), 0)
end

-- Returns an error message or a result of findRemote if the command must not run.
local function check(cmd, first, ...)
  if abortCause or type(cmd) ~= 'string' then return abortCause end
  local name = string.lower(cmd)
  if string.find('${FIRST_KEY_ONLY}', ' ' .. name .. ' ', 1, true) then
    return isReserved(first) and '${RESERVED_NAME}' or first ~= nil and findRemote(first)
  end
  local denial = findDenial(name, first, ...)
  if denial or ranges == '${ALL_SLOTS}' then return denial end
  ${CHECK_PATTERNS}
  if first == nil then return false end
  local keys = try('COMMAND', 'GETKEYS', cmd, first, ...)
  if type(keys) ~= 'table' or keys.err then return false end
  for i = 1, #keys do
    local cause = findRemote(keys[i])
    if cause then return cause end
  end
  return false
end

${buildRunInDatabase(isNamespaced ? ' flushall ' : KEYSPACE_COMMANDS)}

return function(...) -- redis.call
  local cause = check(...)
  if cause then error(reject(cause), 0) end
  hasRun = true
  return runInDatabase(call, ...)
end, function(...) -- redis.pcall
  local cause = check(...)
  if cause then return { err = 'ERR ' .. reject(cause) } end
  hasRun = hasRun or (...) ~= 'command' -- A confined script looks up keys, which has no side effects.
  return runInDatabase(try, ...)
end`);

const GUARD = buildGuard(false);
const NAMESPACED_GUARD = buildGuard(true);

/** Longer scripts are guarded without being analyzed. */
export const ANALYZED_BYTES_MAX: number = 1024 * 1024;

/** Commands whose arguments are all keys. */
const FIRST_KEYS: ReadonlySet<number> = new Set([
  COMMAND_ID.DEL,
  COMMAND_ID.EXISTS,
  COMMAND_ID.MGET,
  COMMAND_ID.TOUCH,
  COMMAND_ID.UNLINK,
]);

/**
 * Returns the guard to put in front of a script. Anyone can send the text of the namespace wrapper, but it aborts unless it
 * gets a database prefix, which only proxies may pass (see `hasNamespaceArgument`).
 */
export function selectGuard(body: Buffer): Buffer {
  // A script that was guarded for one server can be resent to another proxy after a failover.
  const inner = skipCode(NAMESPACED_GUARD, body) ?? body;
  return usesNamespace(inner) ? NAMESPACED_GUARD : GUARD;
}

export function buildGuardedScript(body: Buffer): Buffer {
  return prependCode(selectGuard(body), body);
}

/** Checks whether a script starts with the guard that `buildGuardedScript` would give the rest of it. */
export function isGuardedScript(body: Buffer): boolean {
  const inner = skipCode(NAMESPACED_GUARD, body);
  return inner === null ? skipCode(GUARD, body) !== null : usesNamespace(inner);
}

/** Checks whether a script starts with any of the proxy's wrappers. */
export function isWrappedScript(body: Buffer): boolean {
  return isGuardedScript(body) || isNamespacedScript(body) || skipConfinement(body) !== null;
}

function usesNamespace(body: Buffer): boolean {
  return isNamespacedScript(skipConfinement(body) ?? body);
}

/**
 * Returns the slot of the first key if the reply says that a guarded script without declared keys aborted because that key is on
 * another server, or `null` for any other reply.
 */
export function parseNonLocalSlot(reply: Buffer): number | null {
  if (reply[0] !== 0x2d) return null;
  const found = /non local key in a cluster node \(slot (\d+)\)/.exec(reply.toString('latin1'));
  return found === null ? null : Number(found[1]);
}

const CALL =
  /\bredis\s*\.\s*p?call\s*\(\s*(['"])(\w+)\1\s*,\s*(?:KEYS\s*\[\s*\w+\s*\]|(\w+))\s*([,)])/g;
/** Matches a local variable that aliases a declared key, as in `local key = KEYS[1]`, if the statement ends there. */
const NAMED_KEY = /\blocal\s+(\w+)\s*=\s*KEYS\s*\[\s*\w+\s*\]\s*(?=;|$|(?!and\b|or\b)[A-Za-z_])/g;
const HARMLESS =
  /\bredis\s*\.\s*(?:error_reply|status_reply|sha1hex|setresp|log|LOG_\w+)\b|\bredis\s*\.\s*call\s*\(\s*['"](?:time|TIME)['"]\s*\)|#\s*KEYS\b(?!\s*\[)/g;
/** Any other identifier through which a script could access keys. */
const SUSPECT = /\b(?:redis|server|KEYS|_G|load\w*|[gs]etfenv|rawset|rawget|debug)\b/;

/** Parameters that Lua declares implicitly, in methods and vararg functions. They can shadow an alias. */
const IMPLICIT_PARAMETERS = ['self', 'arg'];

/**
 * Checks, conservatively and without parsing, whether a script uses only its declared keys. Most scripts pass. This
 * catches mistakes; it is not a security boundary.
 */
export function usesDeclaredKeysOnly(body: Buffer): boolean {
  if (body.length > ANALYZED_BYTES_MAX) return false;
  const used = new Set<string>();
  const named = new Set<string>();
  const rest = stripCommentsAndStrings(body.toString('latin1', findCodeStart(body)))
    .replace(CALL, (call, _quote, name: string, key: string | undefined, end: string) => {
      const id = lookupCommand(Buffer.from(name), 0, name.length);
      const isKnown = id >= 0 && (singleKeyIndex(id) === 1 || (end === ')' && FIRST_KEYS.has(id)));
      if (isKnown && key !== undefined) used.add(key);
      return isKnown ? end : call;
    })
    .replace(NAMED_KEY, (_, name: string) => {
      named.add(name);
      return ' ';
    });
  // Any other use of an alias could reassign it.
  const others = new Set([...IMPLICIT_PARAMETERS, ...(rest.match(/\w+/g) ?? [])]);
  const isDeclared =
    [...used].every((name) => named.has(name)) && [...named].every((name) => !others.has(name));
  return isDeclared && !SUSPECT.test(rest.replace(HARMLESS, ' '));
}
