// Database 0 shares the servers' keyspace with the emulated databases, so DBSIZE, FLUSHDB and RANDOMKEY run as a
// script that leaves out their keys. A script is atomic and can be queued in a transaction. Outside transactions it
// gives up rather than block a server for long, and the proxy scans instead.
import type { Buffer } from 'node:buffer';
import { TAGGED_COMMANDS } from '@undermoon/migration';
import { NAMESPACE_PREFIX } from './key-namespace.ts';
import { errorReply } from './replies.ts';
import { RESERVED_KEY_PREFIX } from './reserved-names.ts';
import { joinLua } from './join-lua.ts';

/** Temporary keys of cross-slot commands in flight, which may belong to a client of another database. */
export const TEMPORARY_PREFIXES: readonly string[] = [
  'undermoon:moving:',
  'undermoon:journal:',
  'undermoon:reading:',
];

const NEEDS_SCAN = 'NEEDSCAN the server has too many keys to handle them in one step';
/** The reply of a server, or of another proxy, whose keys have to be scanned. Clients never get it. */
export const REPLY_NEEDS_SCAN: Buffer = errorReply(NEEDS_SCAN);

/** The number of keys on a server up to which they are counted in one step. */
const COUNTED_MAX = 1000;
/** The number of keys on a server up to which they are deleted one by one in one step. */
const DELETED_MAX = 10_000;
/** The number of keys on a server up to which their names are searched in one step, which takes about 0.1 s. */
const SEARCHED_MAX = 1_000_000;
/** Above this number of keys, FLUSHDB defaults to ASYNC. Redis 8 frees them in the background too, but not in scripts. */
const FREED_MAX = 100_000;
const RANDOM_TRIES = 100;

const IS_KEPT = [NAMESPACE_PREFIX, ...TEMPORARY_PREFIXES]
  .map((prefix) => `string.sub(key, 1, ${prefix.length}) == '${prefix}'`)
  .join(' or ');

/**
 * Defines the Lua function `db0(run, name, isBounded, ...)`, which runs the command `name` (in lower case) on the keys
 * of database 0, using `run` to call the server. If `isBounded` and the server has too many keys, DBSIZE returns the
 * negated total, and the others fail with `REPLY_NEEDS_SCAN`. DBSIZE takes the number of keys of the other databases
 * as an optional argument. Without it, their share on a very large server is estimated from a sample.
 *
 * SCAN is preferred to KEYS because it reclaims expired keys, which DBSIZE would count. FLUSHDB always deletes the
 * witness key of a slot migration, which is how the migration notices the flush.
 */
export const DEFAULT_DATABASE_FUNCTION: string = joinLua(`
local function db0(run, name, isBounded, ...)
  local internal = '${RESERVED_KEY_PREFIX}*'
  local function isOwn(key) return string.sub(key, 1, ${RESERVED_KEY_PREFIX.length}) ~= '${RESERVED_KEY_PREFIX}' end
  local function isKept(key) return ${IS_KEPT} end
  local function filter(keys, test)
    local found = {}
    for _, key in ipairs(keys) do if test(key) then found[#found + 1] = key end end
    return found
  end
  local function scan(cursor, pattern) return unpack(run('SCAN', cursor, 'MATCH', pattern, 'COUNT', ${2 * COUNTED_MAX})) end

  if name == 'keys' then return filter(run(name, ...), isOwn) end
  if name == 'scan' then
    local page = run(name, ...)
    return { page[1], filter(page[2], isOwn) }
  end

  local cursor, keys = '0'
  if name == 'randomkey' then
    for _ = 1, ${RANDOM_TRIES} do
      local key = run(name, ...)
      if not key or isOwn(key) then return key end
    end
    repeat
      cursor, keys = scan(cursor, '*')
      keys = filter(keys, isOwn)
      if #keys > 0 then return keys[math.random(#keys)] end
    until cursor == '0' or isBounded
    return cursor ~= '0' and { err = '${NEEDS_SCAN}' }
  end

  local total = run('DBSIZE')
  if name == 'dbsize' then
    if total <= ${COUNTED_MAX} then
      cursor, keys = scan(cursor, internal)
      if cursor == '0' or total == 0 then return math.max(0, run(name) - #keys) end
    end
    if isBounded then return -total end
    local others = tonumber((...) or '')
    if not others and total > ${SEARCHED_MAX} then
      cursor, keys = scan('0', '*')
      others = math.floor(total * (#keys - #filter(keys, isOwn)) / math.max(1, #keys))
    end
    return math.max(0, total - (others or #run('KEYS', internal)))
  end

  -- FLUSHDB. The server's own command is used only if no key has to be kept.
  local mode = string.lower(tostring((...) or total > ${FREED_MAX} and 'async' or 'sync'))
  if select('#', ...) > 1 or mode ~= 'sync' and mode ~= 'async' then return { err = 'ERR syntax error' } end
  if isBounded and total > ${SEARCHED_MAX} then return { err = '${NEEDS_SCAN}' } end
  if #filter(select(2, scan('0', internal)), isKept) == 0 and #filter(run('KEYS', internal), isKept) == 0 then
    if mode == 'async' then return run(name, mode) end
    return run(name, ...)
  end
  if isBounded and total > ${DELETED_MAX} then return { err = '${NEEDS_SCAN}' } end
  repeat
    cursor, keys = scan(cursor, '*')
    for _, key in ipairs(keys) do if not isKept(key) then run('${TAGGED_COMMANDS.flushKeys}', key) end end
  until cursor == '0'
  return { ok = 'OK' }
end`);

/** Calls `db0`. It has no keys, and its arguments are the command name, `bounded` or `atomic`, and the rest. */
export const DEFAULT_DATABASE_SCRIPT: string = `${DEFAULT_DATABASE_FUNCTION} return db0(redis.call,ARGV[1],ARGV[2]=='bounded',unpack(ARGV,3))`;
