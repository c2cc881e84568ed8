// The ACL rules of the mirrors.
//
// A strict mirror lacks every command with which a script could pass the server's check although the proxy would deny
// it. A sandbox mirror has those commands, and `wrapper/check-access.ts` checks their arguments.
import { type AclUser, parseDefinition, type Selector } from '@undermoon/acl';
import { describeSelector } from '@undermoon/acl/internal';
import {
  COMMAND_FLAG,
  COMMAND_ID,
  COMMAND_NAMES,
  commandName,
  getUnsupportedError,
  hasFlag,
  isInCategory,
  isScript,
} from '@undermoon/commands';
import { TENANT_SCRIPT_COMMANDS } from '../auth/tenant-commands.ts';
import type { ScriptUser } from '../protocol/binding.ts';
import { compileNameCheck } from './allowed-commands.ts';
import { RESERVED_CHANNEL_PREFIX } from '../protocol/reserved-names.ts';
import type { Tenant } from '../protocol/tenant.ts';

/** The groups of commands that a strict mirror can lack. */
export const GROUP = {
  /** Always removed: they can reach other databases. */
  OTHER_DATABASES: 1,
  /** Removed if the user has key patterns: servers do not check all their keys. */
  HIDDEN_KEYS: 2,
  /** Removed if the user has write-only patterns: servers do not count a comparison as a read. */
  COMPARISONS: 4,
  /** Removed if a channel pattern of the user could match a reserved channel. */
  PUBLISH: 8,
  /** Removed if the user has key patterns: a command that only the server knows can reach keys without naming them. */
  UNLISTED: 16,
} as const;

const GROUP_MEMBERS: readonly (readonly [number, string])[] = [
  [GROUP.OTHER_DATABASES, 'copy cluster'],
  [
    GROUP.HIDDEN_KEYS,
    'sort sort_ro georadius georadiusbymember xreadgroup pfmerge delex delifeq hgetex',
  ],
  [GROUP.COMPARISONS, 'set'],
  [GROUP.PUBLISH, 'publish spublish'],
];
const GROUP_BY_NAME: ReadonlyMap<string, number> = new Map(
  GROUP_MEMBERS.flatMap(([group, names]) => names.split(' ').map((name) => [name, group] as const)),
);
const KEY_PATTERN_GROUPS = GROUP.HIDDEN_KEYS | GROUP.UNLISTED;
/** The value in `Selector.keyPatterns` for a pattern with write access only (`%W~`). */
const WRITE_ONLY = 2;

/** The commands that the proxy does not support, such as MOVE and SWAPDB. */
export const UNSUPPORTED_COMMANDS: readonly string[] = COMMAND_NAMES.filter(
  (name, id) => getUnsupportedError(id) !== '' && !name.includes('|'),
);

/** Commands that no script may call, whatever its user may do. */
const DENIED = ['@admin', 'select', 'flushall', 'trimslots', ...UNSUPPORTED_COMMANDS].map(
  (name) => `-${name}`,
);

const IS_ADMIN = COMMAND_NAMES.map((_, id) => isInCategory(id, 'admin'));

/**
 * Every selector has this command, to test for full access to a key. The proxy demands the same access for a client's
 * own EVALSHA, so that can run as the mirror.
 */
export const READ_WRITE_PROBE = 'evalsha';

/**
 * What the proxy itself sends as a mirror, besides EVALSHA, which the mirror's own rules allow. The proxy has
 * authorized the client's command, and scripts can call none of these.
 */
export const PROXY_COMMANDS: readonly string[] =
  `eval eval_ro evalsha_ro fcall fcall_ro multi exec asking unwatch
  script|load script|exists client|caching client|tracking`.split(/\s+/);

/**
 * The commands in the proxy's command table that scripts may call. A strict mirror that lacks `GROUP.UNLISTED` starts
 * from these, before the commands of other groups are removed.
 */
const LISTED_COMMANDS: readonly number[] = COMMAND_NAMES.flatMap((_, id) =>
  hasFlag(id, COMMAND_FLAG.NOSCRIPT | COMMAND_FLAG.ADMIN | COMMAND_FLAG.HAS_SUBCOMMANDS) ? [] : id,
);
const GROUPS_BY_ID = Uint8Array.from(COMMAND_NAMES, (name, id) => {
  const isListed = LISTED_COMMANDS.includes(id) || isScript(id);
  return getCommandGroups(name.replace(/\|.*/, '')) | (isListed ? 0 : GROUP.UNLISTED);
});

/**
 * Patterns for all channels but the reserved ones. ACL rules have no negation, so for each character of the reserved
 * prefix, they allow the names that differ at it or end before it.
 */
const OTHER_CHANNELS = Array.from(RESERVED_CHANNEL_PREFIX, (next, i) => {
  const head = RESERVED_CHANNEL_PREFIX.slice(0, i);
  return [`&${head}[^${next}]*`, `&${head}`];
}).flat();

interface Permissions {
  /** The user's root permissions, followed by its ACL selectors. */
  readonly selectors: readonly Selector[];
  /** The bit set of `GROUP` that the strict mirror lacks, unless the user is a tenant. */
  readonly removedGroups: number;
  readonly readsAllKeys: boolean;
}

const permissionsByUser = new WeakMap<AclUser | ScriptUser, Permissions>();

/** Returns the `GROUP` that lists a command, or 0. */
export function getCommandGroups(lowerCaseName: string): number {
  return GROUP_BY_NAME.get(lowerCaseName) ?? 0;
}

/** Returns the bit set of `GROUP` for a client's own command. `id` is negative if that is not in the command table. */
export function getGroupsById(id: number): number {
  return GROUPS_BY_ID[id] ?? GROUP.UNLISTED;
}

/** Returns the bit set of `GROUP` that a user's strict mirror lacks. `user` is `null` for one with all rights. */
export function getRemovedCommands(
  user: AclUser | ScriptUser | null,
  tenant: Tenant | null,
): number {
  const groups = user === null ? GROUP.OTHER_DATABASES : getPermissions(user).removedGroups;
  return tenant === null ? groups : groups | KEY_PATTERN_GROUPS;
}

export function readsAllKeys(user: ScriptUser): boolean {
  return user.tenant === null && getPermissions(user).readsAllKeys;
}

/** Checks whether a mirror allows a client's own command whenever the proxy does. */
export function isInMirror(user: ScriptUser, id: number): boolean {
  const removed = user.kind === 'strict' ? getRemovedCommands(user, user.tenant) : 0;
  // The commands that a tenant's scripts may call are the smallest set that any mirror starts from.
  return TENANT_SCRIPT_COMMANDS.includes(id) && (getGroupsById(id) & removed) === 0;
}

/**
 * Checks whether even a sandbox mirror lacks a forwarded command. `id` is negative if that is not in the command table.
 */
export function isBeyondMirrors(id: number, tenant: Tenant | null): boolean {
  if (id < 0 || isScript(id)) return false;
  if (IS_ADMIN[id] === true || id === COMMAND_ID.SELECT) return true;
  if (getUnsupportedError(id) !== '') return true;
  if (tenant === null) return false;
  return !TENANT_SCRIPT_COMMANDS.includes(id) && !PROXY_COMMANDS.includes(commandName(id));
}

/**
 * Returns the ACL SETUSER rules of a user's mirror on one server.
 * @param database That server's number for the database.
 */
export function buildMirrorRules(user: ScriptUser, database: number): readonly string[] {
  const [root = [], ...others] = getPermissions(user).selectors.map((selector) => [
    ...listPatterns(selector, user),
    ...listCommands(selector, user),
  ]);
  // The guard, the undo and the checks of the wrapper look up the keys of commands.
  const shared = [
    'resetchannels',
    '+command|getkeys',
    '+command|getkeysandflags',
    `+select|${database}`,
  ];
  return [...root, ...[...others, shared].map((rules) => `(${rules.join(' ')})`)];
}

/** Returns a selector's key and channel rules for the mirror, with the tenant's prefixes added. */
function listPatterns(selector: Selector, { kind, tenant }: ScriptUser): readonly string[] {
  const { keys, channels } = describeSelector(selector);
  const excludesReserved = selector.allChannels && kind === 'strict' && tenant === null;
  return [
    ...splitRules(keys).map((rule) => rule.replace('~', `~${tenant?.keyPrefix ?? ''}`)),
    // A new selector has all channels if the server's `acl-pubsub-default` says so.
    'resetchannels',
    ...(excludesReserved
      ? OTHER_CHANNELS
      : splitRules(channels).map((rule) => rule.replace('&', `&${tenant?.channelPrefix ?? ''}`))),
  ];
}

/** Returns a selector's command rules for the mirror. Later rules override earlier ones, so the denials follow. */
function listCommands(selector: Selector, user: ScriptUser): readonly string[] {
  const removed = user.kind === 'strict' ? getRemovedCommands(user, user.tenant) : 0;
  const { commands } = describeSelector(selector);
  const listed = (removed & GROUP.UNLISTED) === 0 ? null : LISTED_COMMANDS;
  // The only commands that may be granted, or `null` to copy the user's rules as they are.
  const ids = user.tenant === null ? listed : TENANT_SCRIPT_COMMANDS;
  return [
    ...(ids === null ? splitRules(commands) : listOneByOne(commands, ids)),
    ...DENIED,
    // The server denies it to scripts until a client sends DEBUG SET-DISABLE-DENY-SCRIPTS, as Redis' test suite does.
    ...(user.rules === null && user.tenant === null ? ['+debug'] : []),
    ...[...GROUP_BY_NAME].flatMap(([name, group]) => ((group & removed) === 0 ? [] : `-${name}`)),
    `+${READ_WRITE_PROBE}`,
  ];
}

/**
 * Allows those of the given commands that `rules` allow. A category could include commands that only the server knows.
 */
function listOneByOne(rules: string, ids: readonly number[]): readonly string[] {
  return ids.filter(compileNameCheck(rules)).map((id) => `+${commandName(id)}`);
}

function getPermissions(user: AclUser | ScriptUser): Permissions {
  let permissions = permissionsByUser.get(user);
  if (permissions === undefined) {
    permissions = parsePermissions(
      // Only a `ScriptUser` has a `kind`. Its `rules` are `null` if it has all rights.
      'kind' in user ? (user.rules ?? '~* &* +@all') : user.definition,
    );
    permissionsByUser.set(user, permissions);
  }
  return permissions;
}

function parsePermissions(definition: string): Permissions {
  const parsed = parseDefinition(definition);
  if (!parsed.ok) throw new Error(`invalid rules for a mirror: ${parsed.message}`);
  const selectors = [parsed.value.root, ...parsed.value.selectors];
  let removedGroups: number = GROUP.OTHER_DATABASES;
  for (const { allKeys, keyPatterns, channelPatterns } of selectors) {
    if (!allKeys) removedGroups |= KEY_PATTERN_GROUPS;
    if ([...keyPatterns.values()].includes(WRITE_ONLY)) removedGroups |= GROUP.COMPARISONS;
    if ([...channelPatterns].some(mayMatchReserved)) removedGroups |= GROUP.PUBLISH;
  }
  const readsAll = selectors.some(
    ({ allKeys, keyPatterns }) => allKeys || (keyPatterns.get('*') ?? WRITE_ONLY) !== WRITE_ONLY,
  );
  return { selectors, removedGroups, readsAllKeys: readsAll };
}

function mayMatchReserved(channelPattern: string): boolean {
  const head = channelPattern.replace(/[*?[\\].*/s, '');
  return RESERVED_CHANNEL_PREFIX.startsWith(head) || head.startsWith(RESERVED_CHANNEL_PREFIX);
}

function splitRules(text: string): string[] {
  return text === '' ? [] : text.split(' ');
}
