// The server enforces a restricted user's rules, because the script runs as a mirrored user (`mirrored-users.ts`).
import type { Buffer } from 'node:buffer';
import { RESERVED_KEY_PREFIX } from '../protocol/reserved-names.ts';
import { MIRROR_PREFIX } from '../protocol/script-user.ts';
import { buildSandbox, skipCode } from './script-sandbox.ts';

const AMBIGUOUS_KEYS =
  'NOPERM a script of this user cannot repeat STORE, STOREDIST or STREAMS, or put a NUL byte in such options';
const UNKNOWN_KEYS = 'NOPERM this command names no keys, so it needs read access to all keys';
const OTHER_DATABASE = 'ERR a script of this user cannot use the DB option of COPY';

const NOT_READABLE =
  'NOPERM this user has no permissions to read and write the key, which a comparison needs';

/**
 * All scripts share one interpreter, so these would let a script change how those of other users run. A script that
 * uses the settings of `cjson` gets its own instance. Older servers have writable metatables for
 * strings and other basic types.
 */
const PRIVATE_GLOBALS = {
  cjson: `(function(json, isOwn)
    return setmetatable({}, { __metatable = false, __index = function(_, name)
      if not isOwn and name ~= 'encode' and name ~= 'decode' and name ~= 'null' then json, isOwn = json.new(), true end
      return json[name]
    end })
  end)(cjson)`,
  getmetatable: `function(value) return type(value) == 'table' and getmetatable(value) or nil end`,
};

/**
 * The wrapper for the scripts of restricted users.
 *
 * `check` covers what the gate denies but a server would allow (`script-gate.test.ts` compares the two):
 * - If the keyword in front of a key occurs twice, the server checks one key and uses another. Servers compare keywords
 *   only up to a NUL byte.
 * - Some servers find no key in PFMERGE without sources, or do not count a comparison as a read. `probe` tests a form of
 *   the command that they check fully, and runs it only to get the server's denial.
 * - COPY can write to another database of the server, which may belong to another application.
 * - A module command without keys, such as FT.SEARCH, can read any key.
 */
export const CONFINEMENT: Buffer = buildSandbox(
  `
local mayRun, try = base.acl_check_cmd, base.pcall

local function probe(...) return select(2, pcall(mayRun, ...)) == false and try(...) end

-- Reads an argument as the server compares it. 18 bytes are one more than the longest name below.
local function toWord(value)
  return type(value) == 'string' and string.lower(string.match(string.sub(value, 1, 18), '^[^%z]*'))
end

-- Returns an error reply if the command must not run.
local function check(name, ...)
  local cmd, count = toWord(name), select('#', ...)
  if cmd == 'sort' or cmd == 'sort_ro' or cmd == 'georadius' or cmd == 'georadiusbymember' or cmd == 'xreadgroup' then
    local args, seen = { ... }, {}
    for i = 2, count do
      local word = toWord(args[i])
      local isKeyword = word == 'store' or word == 'storedist' or word == 'streams'
      local hasNul = word and (isKeyword or cmd == 'sort' or cmd == 'sort_ro') and string.find(args[i], '%z')
      if hasNul or isKeyword and seen[word] then return { err = '${AMBIGUOUS_KEYS}' } end
      if isKeyword then seen[word] = true end
    end
  elseif cmd == 'set' then
    for i = 3, count do -- IFEQ, IFNE, IFDEQ and IFDNE read the key.
      if string.find(toWord((select(i, ...))) or '', '^ifd?[en][qe]$') then return probe(cmd, (...), '', 'get') end
    end
  elseif cmd == 'copy' then
    for i = 3, count do
      if toWord((select(i, ...))) == 'db' then return { err = '${OTHER_DATABASE}' } end
    end
  elseif cmd == 'pfmerge' and count == 1 then
    return probe(cmd, ..., ...)
  elseif (cmd == 'delex' or cmd == 'delifeq') and count > 0 then
    return select(2, pcall(mayRun, 'getset', (...), '')) == false and { err = '${NOT_READABLE}' }
  elseif cmd == 'cluster' and toWord((...)) == 'getkeysinslot'
    or cmd and string.find(name, '.', 1, true) and try('command', 'getkeys', name, ...).err then
    return not mayRun('move', '${RESERVED_KEY_PREFIX}all', 1) and { err = '${UNKNOWN_KEYS}' }
  end
end

-- Checks and runs a command. Errors name the ACL user instead of its mirror.
local function run(raises, ...)
  local reply = check(...) or try(...)
  if type(reply) ~= 'table' or not reply.err then return reply end
  reply.err = string.gsub(reply.err, '${MIRROR_PREFIX.replace('-', '%-')}[%w-]+:', '')
  if raises then error(reply) end
  return reply
end

return function(...) return run(true, ...) end, function(...) return run(false, ...) end`,
  PRIVATE_GLOBALS,
);

/** Returns the code that follows `CONFINEMENT`, or `null` if the script does not start with it. */
export function skipConfinement(body: Buffer): Buffer | null {
  return skipCode(CONFINEMENT, body);
}
