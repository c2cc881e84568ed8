// Decides who a connection is. System users are the two with which the cluster's own components log in. A realm names
// the origin of the ACL users in force, such as `broker:<cluster>`, and is `null` while the proxy serves no cluster.
import { hashPassword } from '@undermoon/acl/internal';
import type { ParsedGrant } from './grant.ts';
import { DEFAULT_USER, type ProxyUser, type UserTable } from './user-table.ts';

/** Bits of `Principal.permissions`. */
export const PERMISSION = {
  /** What every connection may do, even without a login. */
  NONE: 0,
  /** Redis commands, as far as the user's ACL rules allow them. */
  DATA: 1,
  /** UMCTL subcommands that report state and reveal no secret. */
  STATUS: 2,
  /** UMCTL subcommands with which another proxy serves its own clients. */
  PEER: 4,
  /** UMCTL subcommands that change the proxy or reveal a secret. */
  CONTROL: 8,
  /** Keys and channels with reserved names. Only system users have it. */
  INTERNAL: 16,
} as const;

/** The identity of a connection: its user and permissions. */
export interface Principal {
  /** The user name, or `null` before authentication. */
  readonly user: string | null;
  readonly permissions: number;
  /** The `UserTable.realm` that verified the login. */
  readonly realm?: string | null;
  /** The hash of the password that the client logged in with. Unset if it sent none. */
  readonly passwordHash?: string;
  /** The user name in the client's certificate, unless the client has logged in with a password since. */
  readonly certificateName?: string;
  /** The error that replaces NOAUTH, if a login without a password failed for a temporary reason. */
  readonly loginError?: string;
  /** Set if the application has authenticated the client. */
  readonly grant?: ParsedGrant;
}

/** A configured password. */
interface Password {
  /** The value to send. */
  readonly current: string;
  matches(given: Uint8Array): boolean;
}

/** The options that decide who can authenticate. */
export interface AuthOptions {
  readonly users: UserTable;
  /** The settings `password` and `control_password`, each `null` if unset. */
  readonly secrets: { readonly client: Password | null; readonly control: Password | null };
  /** Allows admin commands without a login, for the components of undermoon 0.6, which cannot send one. */
  readonly allowUnauthenticatedControl: boolean;
  /** Set in upstream mode, which has no system users and no admin commands. */
  readonly upstream?: { readonly database: number } | null;
  /** Set if the application verifies logins. A user without a password would bypass it, and so cannot log in. */
  readonly hasAuthenticate: boolean;
}

/** The user of coordinators, brokers, administrators, and control connections between proxies. */
export const CONTROL_USER = 'undermoon';
/** The user of connections that carry client commands between proxies. It cannot run admin commands. */
export const PEER_USER = 'undermoon-peer';

/** Clients retry after LOADING, whereas most give up after WRONGPASS. */
export const USERS_LOADING =
  "LOADING the proxy has not received its cluster's users yet; try again";

const { DATA, STATUS, PEER, CONTROL, INTERNAL } = PERMISSION;

const SYSTEM_USERS: readonly Principal[] = [
  { user: PEER_USER, permissions: DATA | STATUS | PEER | INTERNAL },
  { user: CONTROL_USER, permissions: DATA | STATUS | PEER | CONTROL | INTERNAL },
];

/** Checks whether the principal has every permission in `permissions`. */
export function hasPermissions(principal: Principal, permissions: number): boolean {
  return (principal.permissions & permissions) === permissions;
}

export function isSystemUser(name: string | null): boolean {
  return name === PEER_USER || name === CONTROL_USER;
}

/** Returns the principal of a connection that has not logged in. */
export function getAnonymousPrincipal(options: AuthOptions): Principal {
  const { realm } = options.users;
  return { user: null, permissions: getOpenPermissions(options), realm };
}

/** Returns the principal of a new connection: the default user if it is enabled and needs no password. */
export function getInitialPrincipal(options: AuthOptions): Principal {
  const user = options.users.defaultUser;
  const isOpen = user.acl.isEnabled && user.acl.hasNoPassword && !options.hasAuthenticate;
  if (!isOpen) return getAnonymousPrincipal(options);
  const principal = createPrincipal(options, user);
  return { ...principal, permissions: principal.permissions | getOpenPermissions(options) };
}

/**
 * Returns the principal of a new connection whose verified client certificate names a user. If no enabled ACL user has
 * that name, the connection starts like one without a certificate. The result is never a system user.
 */
export function getCertificatePrincipal(options: AuthOptions, name: string): Principal {
  const { users } = options;
  const user = users.get(name);
  if (user?.acl.isEnabled === true) {
    return { ...createPrincipal(options, user), certificateName: name };
  }
  const principal = { ...getInitialPrincipal(options), certificateName: name };
  // The proxy has no cluster's users yet, so the client gets LOADING, which it retries, instead of NOAUTH.
  const mayArrive = user === null && users.realm === null && principal.user === null;
  return mayArrive ? { ...principal, loginError: USERS_LOADING } : principal;
}

/**
 * Verifies the credentials of AUTH or HELLO.
 * @param current The principal that the connection has now.
 * @returns The new principal, `null` if the credentials are wrong, or 'loading' if the user may yet arrive.
 */
export function authenticate(
  options: AuthOptions,
  current: Principal,
  name: string,
  password: Uint8Array,
): Principal | 'loading' | null {
  const system = options.upstream ? undefined : SYSTEM_USERS.find(({ user }) => user === name);
  if (system !== undefined) return authenticateSystemUser(options, current, system, password);
  // Hash first, so that the time does not reveal whether the user exists.
  const passwordHash = hashPassword(password);
  const user = options.users.get(name);
  if (user === null) return options.users.realm === null ? 'loading' : null;
  return acceptsHash(options, user, passwordHash)
    ? { ...createPrincipal(options, user), passwordHash }
    : null;
}

/**
 * Returns the principal of an open connection after the users or their realm have changed, or `null` if the connection
 * must be closed. As in Redis, changing a user's passwords or disabling it does not end its logins. But a login that
 * comes from another realm, such as the proxy's own `password` before it joined a cluster, is verified again.
 */
export function refreshPrincipal(options: AuthOptions, principal: Principal): Principal | null {
  // System users are not in the user table.
  if (hasPermissions(principal, INTERNAL)) return principal;
  const { users } = options;
  const { realm } = users;
  const { user: name, passwordHash, certificateName } = principal;
  // A grant without rules of its own lasts only as long as the ACL user that it names.
  if (principal.grant?.rules === null) return users.get(name ?? '') === null ? null : principal;
  if (principal.grant !== undefined) return principal;
  // The login stands if the current realm has verified it, or if there is no realm to verify it against.
  const isVerified = realm === null || realm === principal.realm;
  // There is no password to verify again, so the connection starts over like a new one.
  if (!isVerified && passwordHash === undefined) {
    return certificateName === undefined
      ? getInitialPrincipal(options)
      : getCertificatePrincipal(options, certificateName);
  }
  if (name !== null) {
    const user = users.get(name);
    if (user === null || !(isVerified || acceptsHash(options, user, passwordHash))) return null;
  }
  return realm === principal.realm ? principal : { ...principal, realm };
}

/**
 * Returns `system` if the password `given` is accepted, `null` if it is wrong, or `current` if the login is ignored.
 */
function authenticateSystemUser(
  options: AuthOptions,
  current: Principal,
  system: Principal,
  given: Uint8Array,
): Principal | null {
  const { client, control } = options.secrets;
  if (control !== null) return control.matches(given) ? system : null;
  // A proxy without any password is open to everyone.
  if (client === null) return system;
  if (!options.allowUnauthenticatedControl) return null;
  // `password` stands in only next to undermoon 0.6 proxies, which have no control password.
  if (client.matches(given)) return system;
  // Accepted without effect, so that coordinators can get a control password before the proxies do.
  return system.user === CONTROL_USER ? current : null;
}

/** Comparing hashes needs no constant time: an attacker cannot choose the prefix of a hash. */
function acceptsHash(options: AuthOptions, { acl }: ProxyUser, passwordHash = ''): boolean {
  if (!acl.isEnabled) return false;
  return acl.hasNoPassword ? !options.hasAuthenticate : acl.passwordHashes.includes(passwordHash);
}

/** Returns the principal for a grant. It can never run admin commands or use reserved names. */
export function createGrantedPrincipal(grant: ParsedGrant): Principal {
  const isAclUser = grant.rules === null && grant.tenant === null;
  return { user: grant.user, permissions: isAclUser ? DATA | STATUS : DATA, grant };
}

/** Returns the principal of a connection that has logged in as `user`. */
export function createPrincipal(options: AuthOptions, { name }: ProxyUser): Principal {
  const isAdmin = name === DEFAULT_USER && hasNoCredentials(options);
  const permissions = isAdmin ? DATA | STATUS | PEER | CONTROL : DATA | STATUS;
  return { user: name, permissions, realm: options.users.realm };
}

/** Returns the permissions that need no login, because coordinators and brokers have no password to send. */
function getOpenPermissions(options: AuthOptions): number {
  return options.allowUnauthenticatedControl || hasNoCredentials(options) ? STATUS | CONTROL : 0;
}

function hasNoCredentials({ secrets, upstream }: AuthOptions): boolean {
  return !upstream && secrets.client === null && secrets.control === null;
}
