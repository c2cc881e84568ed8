import {
  compileUser,
  describeSelector,
  parseDefinition,
  type Selector,
  type UserDefinition,
} from '@undermoon/acl';
import { COMMAND_FLAG, COMMAND_ID, commandName, hasFlag } from '@undermoon/commands';
import { TENANT_SCRIPT_COMMANDS } from '../auth/tenant-commands.ts';
import type { ScriptUser } from '../protocol/binding.ts';
import type { DiscoveredCommand } from '../protocol/discovered-command.ts';
import { RESERVED_KEY_PREFIX } from '../protocol/reserved-names.ts';
import type { Tenant } from '../protocol/tenant.ts';

/** Commands that no script may call, whatever its user may do. */
const DENIED = ['-@admin', '-select', '-swapdb', '-move', '-migrate'];

/** Returns the ACL SETUSER rules of a user's mirror on one server. */
export function buildMirrorRules(
  { rules, tenant }: ScriptUser,
  server: { readonly database: number; readonly newer: readonly DiscoveredCommand[] },
): readonly string[] {
  const parsed = parseDefinition(rules ?? '~* &* +@all');
  if (!parsed.ok) throw new Error(`invalid rules for a mirror: ${parsed.message}`);
  const user = tenant === null ? parsed.value : restrictToTenant(parsed.value, server.newer);
  const readsAll = [user.root, ...user.selectors].some((selector) =>
    splitRules(describeSelector(selector).keys).some((rule) => rule === '~*' || rule === '%R~*'),
  );
  return [
    ...listRules(user.root, tenant),
    ...user.selectors.map((selector) => `(${listRules(selector, tenant).join(' ')})`),
    '(~* resetchannels +command|getkeys)',
    ...(readsAll ? [`(~${RESERVED_KEY_PREFIX}all resetchannels +move)`] : []),
  ];
}

/** Checks whether a mirror allows a client's own command whenever the gate does. */
export function isInMirror({ tenant }: ScriptUser, id: number): boolean {
  if (tenant !== null) return TENANT_SCRIPT_COMMANDS.includes(id);
  return !hasFlag(id, COMMAND_FLAG.ADMIN) && id !== COMMAND_ID.MOVE;
}

/**
 * Lists the commands of a tenant's scripts one by one. A category could include commands that only the server knows,
 * and that reach keys without naming them.
 * @param newer The commands beyond the command table that the servers have and that scripts may call.
 */
function restrictToTenant(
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

function listRules(selector: Selector, tenant: Tenant | null): string[] {
  const { keys, channels, commands } = describeSelector(selector);
  // A new selector has all channels if the server's `acl-pubsub-default` says so.
  return [
    ...splitRules(keys).map((rule) => rule.replace('~', `~${tenant?.keyPrefix ?? ''}`)),
    'resetchannels',
    ...splitRules(channels).map((rule) => rule.replace('&', `&${tenant?.channelPrefix ?? ''}`)),
    ...splitRules(commands),
    ...DENIED,
  ];
}

function splitRules(text: string): string[] {
  return text === '' ? [] : text.split(' ');
}
