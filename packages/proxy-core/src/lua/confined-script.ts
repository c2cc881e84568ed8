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
import { buildSandbox, prependCode, skipCode } from './script-sandbox.ts';

const NOT_MIRRORED =
  "TRYAGAIN the script did not run because the server does not have its user's rules yet";

const AMBIGUOUS_KEYS =
  'NOPERM a script of this user cannot repeat STORE, STOREDIST or STREAMS, or put a NUL byte in such options';
const UNKNOWN_KEYS = 'NOPERM this command names no keys, so it needs read access to all keys';
const OTHER_DATABASE = 'ERR a script of this user cannot use the DB option of COPY';

const NOT_READABLE =
  'NOPERM this user has no permissions to read and write the key, which a comparison needs';

/** Every selector has this command, to test for full access to a key. Neither scripts nor the proxy run it as a mirror. */
const READ_WRITE_PROBE = 'evalsha';

/** A mirror may also MOVE its key with this suffix if its user may read all keys. */
const READS_ALL = ':all';

/** Commands that no script may call, whatever its user may do. */
const DENIED = ['-@admin', '-select', '-swapdb', '-move', '-migrate'];

/**
 * What the proxy sends as the mirror. The gate has already checked the client's own command and keys. Scripts can call
 * none of these but COMMAND GETKEYS, which the slot guard needs.
 */
const REQUIRED = '(~* resetchannels +eval +eval_ro +multi +exec +asking +command|getkeys)';

/**
 * All scripts share one interpreter, so these would let a script change how those of other users run. A script that
 * uses the settings of `cjson` gets its own instance. Older servers have writable metatables for
 * strings and other basic types.
 */
const PRIVATE_GLOBALS = {
  cjson: `(function(json,isOwn) return setmetatable({},{__metatable=false,__index=function(_,k)
if not isOwn and k~='encode' and k~='decode' and k~='null' then json,isOwn=json.new(),true end
return json[k] end}) end)(cjson)`,
  getmetatable: `function(v) return type(v)=='table' and getmetatable(v) or nil end`,
};

/**
 * A mirror is recognized by its permission to MOVE a single key, which is named after the user tag. Any other mirror
 * may not move that key, and the proxy's own user, if it may, may also move similar keys.
 *
 * `check` covers what the gate denies but a server would allow (`script-gate.test.ts` compares the two):
 * - If the keyword in front of a key occurs twice, the server checks one key and uses another. Servers compare keywords
 *   only up to a NUL byte.
 * - Some servers find no key in PFMERGE without sources, or do not count a comparison as a read. `need` tests a form of
 *   the command that they check fully, and runs it only to get the server's denial.
 * - COPY can write to another database of the server, which may belong to another application.
 * - A module command without keys, such as FT.SEARCH, can read any key.
 */
const CONFINEMENT = buildSandbox(
  `
local key,may,try='${RESERVED_KEY_PREFIX}'..(table.remove(A,1) or ''),R.acl_check_cmd,R.pcall
if not (may and may('move',key,1) and not may('move',key..'0',1)) then
error({err="${NOT_MIRRORED}"})
end
local function need(...) return select(2,pcall(may,...))==false and try(...) end
local function keyword(s) return type(s)=='string' and string.lower(string.match(string.sub(s,1,18),'^[^%z]*')) end
local function check(name,...)
local c,count=keyword(name),select('#',...)
if c=='sort' or c=='sort_ro' or c=='georadius' or c=='georadiusbymember' or c=='xreadgroup' then
local a,seen={...},{}
for i=2,count do
local k=keyword(a[i])
local isKeyword=k=='store' or k=='storedist' or k=='streams'
local hasNul=k and (isKeyword or c=='sort' or c=='sort_ro') and string.find(a[i],'%z')
if hasNul or isKeyword and seen[k] then return {err='${AMBIGUOUS_KEYS}'} end
if isKeyword then seen[k]=true end
end
elseif c=='set' then
for i=3,count do
if string.find(keyword((select(i,...))) or '','^ifd?[en][qe]$') then return need(c,(...),'','get') end
end
elseif c=='copy' then
for i=3,count do
if keyword((select(i,...)))=='db' then return {err='${OTHER_DATABASE}'} end
end
elseif c=='pfmerge' and count==1 then return need(c,...,...)
elseif (c=='delex' or c=='delifeq') and count>0 then
return select(2,pcall(may,'${READ_WRITE_PROBE}','',1,(...)))==false and {err='${NOT_READABLE}'}
elseif c=='cluster' and keyword((...))=='getkeysinslot'
or c and string.find(name,'.',1,true) and try('command','getkeys',name,...).err then
return not may('move',key..'${READS_ALL}',1) and {err='${UNKNOWN_KEYS}'}
end
end
local function run(raises,...)
local r=check(...) or try(...)
if type(r)~='table' or not r.err then return r end
r.err=string.gsub(r.err,'${MIRROR_PREFIX.replace('-', '%-')}[%w-]+:','')
if raises then error(r) end
return r
end
return function(...) return run(true,...) end,function(...) return run(false,...) end`,
  PRIVATE_GLOBALS,
);

/** Wraps a script of a restricted user. The result expects the user tag as its first argument. */
export function buildConfinedScript(body: Buffer): Buffer {
  return prependCode(CONFINEMENT, body);
}

/** Returns the code that follows the wrapper of `buildConfinedScript`, or `null` if the script does not start with it. */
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
