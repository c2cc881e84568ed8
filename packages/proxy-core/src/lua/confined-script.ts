// The server enforces a restricted user's rules, because the script runs as a mirrored user (`mirrored-users.ts`).
//
// Invariant: the script starts only if the connection is logged in as the mirror that its user tag names. A failed AUTH
// leaves the previous user, so the script checks this itself. The check is part of its text and holds on every route.
import type { Buffer } from 'node:buffer';
import { compileUser, describeSelector, type Selector, type UserDefinition } from '@undermoon/acl';
import { commandName } from '@undermoon/commands';
import { TENANT_SCRIPT_COMMANDS } from '../auth/tenant-commands.ts';
import type { DiscoveredCommand } from '../protocol/discovered-command.ts';
import { RESERVED_KEY_PREFIX } from '../protocol/reserved-names.ts';
import { MIRROR_PREFIX } from '../protocol/script-user.ts';
import { buildSandbox, skipCode } from './script-sandbox.ts';

const NOT_MIRRORED =
  "TRYAGAIN the script did not run because the server does not have its user's rules yet";

const AMBIGUOUS_KEYS =
  'NOPERM a script of this user cannot repeat STORE, STOREDIST or STREAMS, or put a NUL byte in such options';
const UNKNOWN_KEYS = 'NOPERM this command names no keys, so it needs read access to all keys';
const OTHER_DATABASE = 'ERR a script of this user cannot use the DB option of COPY';

const NOT_READABLE =
  'NOPERM this user has no permissions to read and write the key, which a comparison needs';

/**
 * Every selector has this command, to test for full access to a key. The gate demands the same access for a client's own
 * EVALSHA, so that runs as the mirror without being in `REQUIRED`.
 */
const READ_WRITE_PROBE = 'evalsha';

/** A mirror may also MOVE its key with this suffix if its user may read all keys. */
const READS_ALL = ':all';

/** Commands that no script may call, whatever its user may do. */
const DENIED = ['-@admin', '-select', '-swapdb', '-move', '-migrate'];

/**
 * What the proxy sends as the mirror. The gate has already checked the client's own command and keys. Scripts can call
 * none of these but COMMAND GETKEYS, which the slot guard needs.
 */
const REQUIRED =
  '(~* resetchannels +eval +eval_ro +evalsha_ro +multi +exec +asking +command|getkeys)';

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
 * The wrapper for the scripts of restricted users. It expects the user tag as the first argument.
 *
 * A mirror is recognized by its permission to MOVE a single key, which is named after the user tag. Any other mirror
 * may not move that key, and the proxy's own user, if it may, may also move similar keys.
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
local tagKey, mayRun, try = '${RESERVED_KEY_PREFIX}' .. (table.remove(ARGV, 1) or ''), base.acl_check_cmd, base.pcall
if not (mayRun and mayRun('move', tagKey, 1) and not mayRun('move', tagKey .. '0', 1)) then
  error({ err = "${NOT_MIRRORED}" })
end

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
    return select(2, pcall(mayRun, '${READ_WRITE_PROBE}', '', 1, (...))) == false and { err = '${NOT_READABLE}' }
  elseif cmd == 'cluster' and toWord((...)) == 'getkeysinslot'
    or cmd and string.find(name, '.', 1, true) and try('command', 'getkeys', name, ...).err then
    return not mayRun('move', tagKey .. '${READS_ALL}', 1) and { err = '${UNKNOWN_KEYS}' }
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

export interface MirrorScope {
  readonly tag: string;
  /** The key prefix of the emulated database and the tenant. */
  readonly keyPrefix: string;
  readonly channelPrefix: string;
  /** The commands and categories that the server does not have, and so rejects in a rule. */
  readonly unknownNames?: ReadonlySet<string>;
}

/** Returns the ACL SETUSER rules that give a new user the permissions that a user has in one database. */
export function buildMirrorRules(user: UserDefinition, scope: MirrorScope): readonly string[] {
  const key = `~${RESERVED_KEY_PREFIX}${scope.tag}`;
  const readsAll = [user.root, ...user.selectors].some((selector) =>
    splitRules(describeSelector(selector).keys).some((rule) => rule === '~*' || rule === '%R~*'),
  );
  return [
    ...listRules(user.root, scope),
    ...user.selectors.map((selector) => `(${listRules(selector, scope).join(' ')})`),
    REQUIRED,
    `(${key}${readsAll ? ` ${key}${READS_ALL}` : ''} resetchannels +move)`,
  ];
}

/**
 * Lists the commands of a tenant's scripts one by one. A category could include commands that only the server knows,
 * and that reach keys without naming them.
 * @param newer The commands beyond the command table that the servers have and that scripts may call.
 */
export function restrictToTenant(
  user: UserDefinition,
  newer: readonly DiscoveredCommand[],
): UserDefinition {
  const nameOnly = { argc: 1, argStart: new Int32Array(2), argEnd: new Int32Array(2) };
  const restrict = (selector: Selector): Selector => {
    const acl = compileUser(`~* &* ${describeSelector(selector).commands}`);
    const bytes = new Uint8Array(0);
    const commandRules = [
      ...TENANT_SCRIPT_COMMANDS.filter((id) => acl.check(id, bytes, nameOnly) === null).map((id) =>
        commandName(id),
      ),
      ...newer
        .filter((command) => acl.checkDiscovered(command, null, bytes, nameOnly) === null)
        .map(({ name }) => name),
    ].map((name) => ({ isAllowed: true, name }));
    return { ...selector, allCommands: false, commandRules };
  };
  return { ...user, root: restrict(user.root), selectors: user.selectors.map(restrict) };
}

function listRules(selector: Selector, scope: MirrorScope): string[] {
  const { keyPrefix, channelPrefix, unknownNames } = scope;
  const commandRules = selector.commandRules.filter(({ name }) => unknownNames?.has(name) !== true);
  const { keys, channels, commands } = describeSelector({ ...selector, commandRules });
  const patterns = splitRules(keys).map((rule) => rule.replace('~', `~${keyPrefix}`));
  // A new selector has all channels if the server's `acl-pubsub-default` says so.
  return [
    ...patterns,
    'resetchannels',
    ...splitRules(channels).map((rule) => rule.replace('&', `&${channelPrefix}`)),
    ...splitRules(commands),
    ...DENIED,
    `+${READ_WRITE_PROBE}`,
  ];
}

function splitRules(text: string): string[] {
  return text === '' ? [] : text.split(' ');
}
