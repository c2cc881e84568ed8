// The commands that tenants may run. A command is denied unless the proxy can prefix all that it names, or it is
// listed here because it concerns only the client's own connection or is limited to the tenant where it is handled.
import {
  COMMAND_FAMILY,
  COMMAND_FLAG,
  COMMAND_NAMES,
  FAMILY,
  hasFlag,
  takesKeys,
} from '@undermoon/commands';

/** The groups of commands that are allowed as a whole. */
const FAMILIES: ReadonlySet<number | undefined> = new Set([
  FAMILY.CHANNELS,
  FAMILY.COMMAND,
  FAMILY.TRANSACTIONS,
]);

const OWN_CONNECTION = `auth hello reset quit ping echo time select unwatch wait waitaof acl|whoami
  client|capa client|id client|info client|getname client|setname client|setinfo client|reply client|no-touch
  client|maint_notifications script|load script|exists`;

const LIMITED_TO_TENANT = `keys scan dbsize randomkey flushdb flushall info client|list
  client|tracking client|trackinginfo client|caching client|getredir
  pubsub|channels pubsub|numsub pubsub|numpat pubsub|shardchannels pubsub|shardnumsub`;

const LISTED: ReadonlySet<string> = new Set(`${OWN_CONNECTION} ${LIMITED_TO_TENANT}`.split(/\s+/));

/** Indexed by command id. */
const ALLOWED: readonly boolean[] = COMMAND_NAMES.map(
  (name, id) => isKeyCommand(id) || FAMILIES.has(COMMAND_FAMILY[id]) || LISTED.has(name),
);

/** The ids of the commands that a tenant's scripts may call. Only the servers know the keys of SORT's patterns. */
export const TENANT_SCRIPT_COMMANDS: readonly number[] = COMMAND_NAMES.flatMap((name, id) => {
  const hasKnownKeys =
    isKeyCommand(id) &&
    !hasFlag(id, COMMAND_FLAG.NOSCRIPT | COMMAND_FLAG.HAS_SUBCOMMANDS) &&
    !/^(?:sort|sort_ro|copy)$/.test(name);
  return hasKnownKeys || /^(?:s?publish|ping|echo|time)$/.test(name) ? [id] : [];
});

/** @param id A command or subcommand of the command table. */
export function isTenantCommand(id: number): boolean {
  return ALLOWED[id] === true;
}

function isKeyCommand(id: number): boolean {
  return COMMAND_FAMILY[id] === FAMILY.KEYS && takesKeys(id) && !hasFlag(id, COMMAND_FLAG.ADMIN);
}
