import type { Secret } from '@undermoon/runtime/node';
import type { ClientPasswords } from './passwords.ts';
import { secretEquals } from './secret.ts';

/** Bits of `Principal.permissions`. */
export const PERMISSION = {
  /** Redis commands. */
  DATA: 1,
  /** UMCTL subcommands that report state and reveal no secret. */
  STATUS: 2,
  /** UMCTL subcommands with which another proxy serves its own clients. */
  PEER: 4,
  /** UMCTL subcommands that change the proxy or reveal a secret. */
  CONTROL: 8,
  /** Keys and channels with reserved names. */
  INTERNAL: 16,
} as const;

/** The identity of a connection. It is plain data, so it can follow a client to another thread. */
export interface Principal {
  /** The user name, or `null` before authentication. */
  readonly user: string | null;
  readonly permissions: number;
}

/** The options that decide who can authenticate. */
export interface AuthOptions {
  readonly passwords: ClientPasswords;
  readonly secrets: { readonly control: Secret | null };
  readonly allowUnauthenticatedControl: boolean;
}

export const DEFAULT_USER = 'default';
/** The user of coordinators, brokers, administrators, and control connections between proxies. */
export const CONTROL_USER = 'undermoon';
/** The user of connections that carry client commands between proxies. It cannot run admin commands. */
export const PEER_USER = 'undermoon-peer';

const { DATA, STATUS, PEER, CONTROL, INTERNAL } = PERMISSION;

const ANONYMOUS: Principal = { user: null, permissions: 0 };
/** undermoon 0.6 coordinators and brokers never authenticate. */
const LEGACY_ANONYMOUS: Principal = { user: null, permissions: STATUS | CONTROL };
const CLIENT: Principal = { user: DEFAULT_USER, permissions: DATA | STATUS };
/** Without a control password, nothing distinguishes an administrator from a client. */
const ADMIN_CLIENT: Principal = { user: DEFAULT_USER, permissions: DATA | STATUS | PEER | CONTROL };
const SYSTEM_USERS: readonly Principal[] = [
  { user: PEER_USER, permissions: DATA | STATUS | PEER | INTERNAL },
  { user: CONTROL_USER, permissions: DATA | STATUS | PEER | CONTROL | INTERNAL },
];

/** Checks whether the principal has every permission in `permissions`. */
export function hasPermissions(principal: Principal, permissions: number): boolean {
  return (principal.permissions & permissions) === permissions;
}

/** Returns the principal of a new connection. */
export function getInitialPrincipal(options: AuthOptions): Principal {
  if (options.passwords.all === null) return getDefaultPrincipal(options);
  return options.allowUnauthenticatedControl ? LEGACY_ANONYMOUS : ANONYMOUS;
}

/**
 * Verifies the credentials of AUTH or HELLO.
 * @param current The principal that the connection has now.
 * @returns The new principal, or `null` if the credentials are wrong.
 */
export function authenticate(
  options: AuthOptions,
  current: Principal,
  user: string,
  password: Uint8Array,
): Principal | null {
  if (user === DEFAULT_USER) {
    return isClientPassword(options, password) ? getDefaultPrincipal(options) : null;
  }
  const principal = SYSTEM_USERS.find((candidate) => candidate.user === user);
  if (principal === undefined) return null;
  const { control } = options.secrets;
  if (control !== null) return control.matches(password) ? principal : null;
  if (hasPermissions(current, DATA) || isClientPassword(options, password)) return principal;
  // Accepted without effect, so that coordinators can get a control password before the proxies do.
  return options.allowUnauthenticatedControl ? current : null;
}

function getDefaultPrincipal({ secrets }: AuthOptions): Principal {
  return secrets.control === null ? ADMIN_CLIENT : CLIENT;
}

/** As in Redis, a user without passwords accepts any. All are compared, so that timing does not reveal which matched. */
function isClientPassword({ passwords }: AuthOptions, given: Uint8Array): boolean {
  if (passwords.all === null) return true;
  return passwords.all.filter((password) => secretEquals(given, password)).length > 0;
}
