// Assembles the wrapper from the Lua code in `wrapper/`, which `lua-lint.test.ts` checks with selene.
//
// The wrapper is Lua code around a client's script. It replaces `redis.call` with a version that checks commands and
// adds a tenant's prefixes. `parts` selects its features, as a bit set of `PART` in `script-policy.ts`.
import { TAGGED_COMMANDS } from '@undermoon/cluster-meta';
import {
  COMMAND_KEY_FINDER,
  COMMAND_NAMES,
  FIRST_KEY,
  KEY_FINDER,
  KEY_STEP,
  LAST_KEY,
} from '@undermoon/commands';
import { SLOT_COUNT } from '@undermoon/slots';
import { TENANT_SCRIPT_COMMANDS } from '../auth/tenant-commands.ts';
import { joinLua } from '../protocol/join-lua.ts';
import { RESERVED_CHANNEL_PREFIX, RESERVED_KEY_PREFIX } from '../protocol/reserved-names.ts';
import { MIRROR_PREFIX } from '../protocol/script-user.ts';
import { getCommandGroups, READ_WRITE_PROBE, UNSUPPORTED_COMMANDS } from './mirror-rules.ts';
import type { ScriptFacts } from './script-facts.ts';
import * as guard from './script-guard.ts';
import { PART } from './script-policy.ts';
import { listUndoValues } from './undo-parts.ts';
import { ADD_PREFIX_LUA } from './wrapper/add-prefix.ts';
import { CHECK_ACCESS_LUA } from './wrapper/check-access.ts';
import { COMMAND_CHECKS_LUA } from './wrapper/command-checks.ts';
import { CREATE_GUARD_LUA } from './wrapper/create-guard.ts';
import { EXACT_WRITES_LUA } from './wrapper/exact-writes.ts';
import { FIND_KEYS_LUA } from './wrapper/find-keys.ts';
import { KEY_SPECS_LUA } from './wrapper/key-specs.generated.ts';
import { LOG_WRITES_LUA } from './wrapper/log-writes.ts';
import { RUNNER_LUA } from './wrapper/runner.ts';
import { SANDBOX_LUA } from './wrapper/sandbox.ts';
import { WRAPPER_LUA } from './wrapper/wrapper.ts';

/** The globals that the wrapper shadows, in the order of the values that `wrapper/wrapper.ts` and `wrapper/sandbox.ts` return. */
const API_NAMES = 'redis,server';
const SANDBOX_NAMES = `${API_NAMES},_G,loadstring,cjson,getmetatable,collectgarbage,load,getfenv,setfenv,debug,newproxy`;

/**
 * A further part, which looks up and checks the commands whose key counts `buildInline` does not pass to the wrapper.
 * Without it, those are denied.
 */
const ANY_COMMAND = 1 << 16;

/** Commands that the proxy does not support, and those that show the arguments of other commands. */
const UNAVAILABLE = [...UNSUPPORTED_COMMANDS, 'slowlog', 'commandlog'];

/** The reads that scripts use most. `commands/atomic/write-back.ts` ignores any others in their logs. */
const READS =
  `command dump exists get getrange hexists hget hgetall hlen hmget hpexpiretime lindex llen lpos lrange memory mget
  pexpiretime pttl scard sismember smembers smismember strlen time ttl type zcard zcount zmscore zrange zrangebyscore
  zscore`.split(/\s+/);

/** The string for each upper-case placeholder in the Lua files. See `fillIn`. */
const STRINGS: Readonly<Record<string, string>> = {
  ALL_SLOTS: guard.ALL_SLOTS,
  CANNOT_UNDO: `ERR ${guard.CANNOT_UNDO}`,
  FLUSH_ALL: TAGGED_COMMANDS.flushAll,
  HAD_NO_EFFECT: guard.HAD_NO_EFFECT,
  HAS_COPIES: guard.HAS_COPIES,
  KEPT_WRITES: guard.KEPT_WRITES,
  KEYSPACE_COMMANDS: guard.KEYSPACE_COMMANDS,
  MIRROR_NAME_PATTERN: `${MIRROR_PREFIX.replace('-', '%-')}[%w-]+:`,
  NON_LOCAL_HINT: `; ${guard.NON_LOCAL_HINT}`,
  NON_LOCAL_KEY: `ERR ${guard.NON_LOCAL_KEY}`,
  NOT_ALLOWED: 'ERR This Redis command is not allowed from script',
  ONE_SHARD_ONLY: `ERR ${guard.ONE_SHARD_ONLY}`,
  OTHER_DATABASE: 'ERR Script attempted to access another database',
  READ_COMMANDS: ` ${READS.join(' ')} `,
  READ_WRITE_PROBE,
  RESERVED_CHANNEL_PREFIX,
  RESERVED_KEY_PREFIX,
  RESERVED_NAME: 'ERR Script attempted to access a reserved key or channel',
  UNAVAILABLE_COMMANDS: ` ${UNAVAILABLE.join(' ')} `,
  USE_DATABASE: guard.DATABASE_HINT,
  WHOLE_NODE: guard.WHOLE_NODE,
};

/** For the commands whose leading arguments are all their keys, the number of those: 1, 2, or 0 for all arguments. */
const KEY_COUNTS: ReadonlyMap<string, number> = new Map(
  TENANT_SCRIPT_COMMANDS.flatMap((id) => {
    const finder = COMMAND_KEY_FINDER[id];
    const isListed = finder === KEY_FINDER.FIXED || finder === KEY_FINDER.RANGE;
    // The position of the last key, where -1 is the final argument. The "key" of SPUBLISH is really a channel.
    const last = LAST_KEY[id] ?? 0;
    const name = COMMAND_NAMES[id] ?? '';
    const isLeading = FIRST_KEY[id] === 1 && KEY_STEP[id] === 1 && last >= -1 && last <= 2;
    return isListed && isLeading && name !== 'spublish' ? [[name, Math.max(0, last)] as const] : [];
  }),
);

/** Returns the code of a script that runs the source in its arguments. See `wrapper/runner.ts`. */
export function buildRunner(parts: number): string {
  return fillIn(RUNNER_LUA, parts | ANY_COMMAND, null);
}

/**
 * Returns the code of a script that contains `source`, which starts on its first line. Unbalanced source can close the
 * function around it, but stays in the scope of the replacements.
 */
export function buildInline(parts: number, source: string, facts: ScriptFacts): string {
  // The commands that the script names and whose keys are simple to find. If it calls no others, the wrapper can leave
  // out the code for `ANY_COMMAND`.
  const names = facts.commands.filter((name) => {
    // A command in a group, such as SET, needs the argument checks of `PART.ACCESS`.
    const isChecked = (parts & PART.ACCESS) !== 0 && getCommandGroups(name.toLowerCase()) !== 0;
    return KEY_COUNTS.has(name.toLowerCase()) && !isChecked;
  });
  const counts = names.map((name) => `['${name}']=${KEY_COUNTS.get(name.toLowerCase())}`);
  const needsAny = !facts.namesAllCommands || names.length < facts.commands.length;
  const called = facts.namesAllCommands ? facts.commands.map((name) => name.toLowerCase()) : null;
  const wrapper = `(${fillIn('WRAPPER', needsAny ? parts | ANY_COMMAND : parts, called)})({${counts.join()}})`;
  return `local _run,${getShadowedNames(parts)}=${wrapper}return _run(function(...)${source}\nend)`;
}

function getShadowedNames(parts: number): string {
  return (parts & PART.SANDBOX) === 0 ? API_NAMES : SANDBOX_NAMES;
}

/**
 * Joins Lua code into one line, and replaces its upper-case names. A file becomes a function, or nil if it is not
 * needed.
 * @param commands All that the script calls, or `null` if they are not known.
 */
function fillIn(code: string, parts: number, commands: readonly string[] | null): string {
  const has = (part: number): boolean => (parts & part) !== 0;
  const include = (file: string, isNeeded = true): string =>
    isNeeded ? `function(...)${fillIn(file, parts, commands)} end` : 'nil';
  const values: Readonly<Record<string, () => string | number | boolean>> = {
    ...listUndoValues(parts, commands, include),
    ADD_PREFIX: () => include(ADD_PREFIX_LUA, has(PART.PREFIX)),
    CHECK_ACCESS: () => include(CHECK_ACCESS_LUA, has(PART.ACCESS)),
    COMMAND_CHECKS: () => include(COMMAND_CHECKS_LUA, has(ANY_COMMAND)),
    CREATE_GUARD: () => include(CREATE_GUARD_LUA, has(PART.GUARD)),
    CREATE_SANDBOX: () => include(SANDBOX_LUA, has(PART.SANDBOX)),
    FIND_KEYS: () => include(FIND_KEYS_LUA, has(PART.PREFIX | PART.GUARD) && has(ANY_COMMAND)),
    HAS_ANY_COMMAND: () => has(ANY_COMMAND),
    HAS_GUARD: () => has(PART.GUARD),
    HAS_PREFIX: () => has(PART.PREFIX),
    HAS_SANDBOX: () => has(PART.SANDBOX),
    MATCH_KEY_SPECS: () => include(KEY_SPECS_LUA),
    READS_ALL_KEYS: () => has(PART.READS_ALL_KEYS),
    SHADOWED_NAMES: () => JSON.stringify(getShadowedNames(parts)),
    SLOT_COUNT: () => SLOT_COUNT,
    WRAPPER: () => {
      const exact = has(PART.EXACT_WRITES)
        ? `(function(redis)return ${include(WRAPPER_LUA)} end)((${include(EXACT_WRITES_LUA)})(redis))`
        : include(WRAPPER_LUA);
      return has(PART.LOG_WRITES)
        ? `(${include(LOG_WRITES_LUA)})(redis,function(redis)return ${exact} end)`
        : exact;
    },
  };
  return joinLua(code).replaceAll(/\b[A-Z][A-Z_]+\b/g, (name) =>
    name in STRINGS ? JSON.stringify(STRINGS[name]) : String(values[name]?.() ?? name),
  );
}
