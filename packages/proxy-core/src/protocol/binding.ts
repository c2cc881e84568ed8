// Invariant: a client's commands in flight have one binding per database. So those in a database stay in order, and one
// that is resent or redirected has the binding of the connection that it was first sent on.
import { COMMAND_FAMILY, COMMAND_ID, FAMILY } from '@undermoon/commands';
import { getDatabaseSlot } from '@undermoon/slots/internal';
import type { Tenant } from './tenant.ts';

/**
 * A `strict` mirror confines scripts by its ACL rules alone. A `sandbox` mirror may run more commands, which Lua code
 * that the proxy puts around each script checks.
 */
export type MirrorKind = 'strict' | 'sandbox';

/**
 * Everything that determines the rules of a mirror, apart from its database. `tenant` has the client's key and channel
 * prefixes, if any.
 */
export interface ScriptUser {
  readonly kind: MirrorKind;
  readonly name: string;
  /** The ACL definition without passwords, or `null` for a user with all rights. */
  readonly rules: string | null;
  readonly tenant: Tenant | null;
}

/** A user that the proxy creates on the servers, so that they enforce a client's permissions on its scripts. */
export interface Mirror {
  readonly user: ScriptUser;
  readonly name: string;
  readonly password: string;
  /** By command id, 1 if a client may send that command as the mirror. All 0 once the mirror is retired. */
  readonly commands: Uint8Array;
  /** True if the last attempt to log in as the mirror succeeded. Otherwise only scripts use it, and risk failing. */
  isConfirmed: boolean;
  /** Set when clients must leave the mirror before their next command, so that it can be deleted. */
  isRetired: boolean;
}

/**
 * The state that a backend connection gives to its commands: a database, and the proxy's user or a mirror. Equal
 * bindings are the same object, so they can be compared with `===`.
 */
export interface Binding {
  /** The number that clients use. */
  readonly database: number;
  /** The slot of the whole database, or `null` for database 0, which may be sharded. See `getWholeSlot`. */
  readonly slot: number | null;
  /** The user that the connection is logged in as, or `null` for the proxy's own. */
  readonly mirror: Mirror | null;
}

/** The proxy's own user in database 0. */
export const DEFAULT_BINDING: Binding = { database: 0, slot: null, mirror: null };

/** The bindings of the proxy's own user, by database. */
const bindings = new Map([[0, DEFAULT_BINDING]]);

/** Returns the binding for the proxy's own user in a database. */
export function getBinding(database: number): Binding {
  let binding = bindings.get(database);
  if (binding === undefined) {
    binding = { database, slot: getDatabaseSlot(database), mirror: null };
    bindings.set(database, binding);
  }
  return binding;
}

/** The commands outside `FAMILY.KEYS` that act on the selected database. */
const OTHER_DATA_COMMANDS: ReadonlySet<number> = new Set([
  COMMAND_ID.DBSIZE,
  COMMAND_ID.FLUSHDB,
  COMMAND_ID.KEYS,
  COMMAND_ID.MIGRATE,
  COMMAND_ID.MOVE,
  COMMAND_ID.RANDOMKEY,
  COMMAND_ID.RESTORE_ASKING,
  COMMAND_ID.SCAN,
  COMMAND_ID.SWAPDB,
]);

/**
 * Checks whether a command acts on the selected database, rather than on a server or a channel.
 * @param id Negative for a command that is not in the command table.
 */
export function usesDatabase(id: number): boolean {
  if (id < 0 || OTHER_DATA_COMMANDS.has(id)) return true;
  return COMMAND_FAMILY[id] === FAMILY.KEYS && id !== COMMAND_ID.WAIT && id !== COMMAND_ID.WAITAOF;
}

/** Returns the command that gives a link to another proxy this binding. */
export function buildBindCommand({ database, mirror }: Binding): readonly string[] {
  const command = ['UMCTL', 'BIND', String(database)];
  if (mirror === null) return command;
  const { kind, name, rules, tenant } = mirror.user;
  const prefixes = tenant === null ? [] : [tenant.keyPrefix, tenant.channelPrefix];
  return [...command, kind, name, rules ?? '', ...prefixes];
}
