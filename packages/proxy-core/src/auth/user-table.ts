import { type AclUser, compileUser } from '@undermoon/acl';
import { hashPassword } from '@undermoon/acl/internal';
import { type ClusterUser, isSameUser } from '@undermoon/cluster-meta';
import { createUsageMemory, UserUsage } from './user-usage.ts';

export const DEFAULT_USER = 'default';

/** A user on one thread. The object is replaced when the user changes, and only then. */
export interface ProxyUser extends ClusterUser {
  readonly acl: AclUser;
  /**
   * Counts connections and commands against the limits. `null` for a user from the proxy's settings, which has none.
   */
  readonly usage: UserUsage | null;
}

/** A user with the memory in which all threads count its connections and commands. */
export interface SharedUser extends ClusterUser {
  readonly memory: SharedArrayBuffer;
}

/** The login that the proxy's settings define: `password`, or that of the upstream. */
export interface ConfiguredLogin {
  readonly username: string;
  /** `all` is replaced, never modified, when the passwords change. */
  readonly passwords: { readonly all: readonly string[] };
  /** True if this is the upstream's login, whose rights the upstream decides. */
  readonly isInherited?: boolean;
}

/** The ACL users of one thread. */
export class UserTable {
  readonly #login: ConfiguredLogin | null;
  readonly #listeners: (() => void)[] = [];
  /** The users that `install` has set, by name. */
  #users = new Map<string, ProxyUser & { readonly usage: UserUsage }>();
  /** Caches the users that follow from `#login`, by name. `from` is the password list that each was built from. */
  readonly #configured = new Map<string, { readonly from: unknown; readonly user: ProxyUser }>();
  #realm: string | null = null;
  /** The hashes of configured passwords that new logins may not use. */
  #revoked: ReadonlySet<string> = new Set();

  /** @param login It applies unless a user with its name is installed. With `null`, `default` needs no password. */
  constructor(login: ConfiguredLogin | null, users: readonly ClusterUser[] = []) {
    this.#login = login;
    this.install(users);
  }

  /**
   * Identifies where the users come from. A login is valid only in the realm that verified it. It is `null` while the
   * proxy is not in a cluster, so its users may be about to arrive.
   */
  get realm(): string | null {
    return this.#realm;
  }

  /** The effective default user. */
  get defaultUser(): ProxyUser {
    return this.#users.get(DEFAULT_USER) ?? this.#getConfigured(DEFAULT_USER);
  }

  /** Returns a user, or `null` if there is none. `default` always exists, and system users never do. */
  get(name: string): ProxyUser | null {
    const isConfigured = name === DEFAULT_USER || name === this.#login?.username;
    return this.#users.get(name) ?? (isConfigured ? this.#getConfigured(name) : null);
  }

  /** The upstream's login, if clients share it. */
  get inheritedLogin(): ConfiguredLogin | null {
    return this.#login?.isInherited === true ? this.#login : null;
  }

  /** Checks whether an existing user has the rights of the upstream's login instead of rules of its own. */
  isInherited(name: string): boolean {
    return this.inheritedLogin !== null && !this.#users.has(name);
  }

  /** Replaces the hashes of the configured passwords that are refused for new logins. */
  revokePasswords(hashes: ReadonlySet<string>): void {
    if (hashes.size + this.#revoked.size > 0) this.#configured.clear();
    this.#revoked = hashes;
  }

  /** Returns all users, including the effective default user, sorted by name. */
  list(): readonly ProxyUser[] {
    const names = new Set([
      ...this.#users.keys(),
      DEFAULT_USER,
      this.#login?.username ?? DEFAULT_USER,
    ]);
    return [...names].toSorted().flatMap((name) => this.get(name) ?? []);
  }

  /** Replaces the users of this thread. To change those of the proxy, use `installUsers`. */
  install(users: readonly (ClusterUser | SharedUser)[], realm: string | null = this.#realm): void {
    const before = this.#users;
    this.#users = new Map(
      users.map((user) => {
        const existing = before.get(user.name);
        if (existing !== undefined && isSameUser(existing, user)) return [user.name, existing];
        // A changed user keeps its counts. A new one from another thread brings the memory that all threads share.
        const usage =
          existing?.usage ?? new UserUsage('memory' in user ? user.memory : createUsageMemory());
        const acl = existing?.rules === user.rules ? existing.acl : compileUser(user.rules);
        return [user.name, { ...toClusterUser(user), acl, usage }];
      }),
    );
    const isSame =
      realm === this.#realm &&
      before.size === this.#users.size &&
      [...before].every(([name, user]) => this.#users.get(name) === user);
    this.#realm = realm;
    if (!isSame) for (const listener of this.#listeners) listener();
  }

  /** Returns the installed users for `install` on another thread. */
  share(): readonly SharedUser[] {
    return [...this.#users.values()].map((user) => ({
      ...toClusterUser(user),
      memory: user.usage.memory,
    }));
  }

  /** Registers a listener that is called synchronously after the users or the realm have changed. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Returns the user that the proxy's settings define: one with all rights and the configured passwords. */
  #getConfigured(name: string): ProxyUser {
    const from = this.#login?.passwords.all ?? null;
    const cached = this.#configured.get(name);
    if (cached?.from === from) return cached.user;
    // If the login has another name, `default` accepts no password.
    const accepted = this.#login === null || name === this.#login.username ? from : [];
    const hashes = accepted
      ?.map((each) => hashPassword(each))
      .filter((hash) => !this.#revoked.has(hash));
    const passwords = hashes?.map((hash) => `#${hash}`) ?? ['nopass'];
    const rules = ['on', ...new Set(passwords), '~* &* +@all'].join(' ');
    const limits = { maxConnections: 0, maxCommandsPerSecond: 0, usage: null };
    const user = { name, rules, acl: compileUser(rules), ...limits };
    this.#configured.set(name, { from, user });
    return user;
  }
}

function toClusterUser(user: ClusterUser): ClusterUser {
  const { name, rules, maxConnections, maxCommandsPerSecond } = user;
  return { name, rules, maxConnections, maxCommandsPerSecond };
}
