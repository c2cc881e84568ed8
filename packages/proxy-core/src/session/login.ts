// Who a client is logged in as, and its place among that user's connections. `Session.logIn` derives its rights.
import {
  type AuthOptions,
  getAnonymousPrincipal,
  getCertificatePrincipal,
  getInitialPrincipal,
  isSystemUser,
  PEER_USER,
  type Principal,
} from '../auth/principal.ts';
import type { ProxyUser } from '../auth/user-table.ts';
import type { UserUsage } from '../auth/user-usage.ts';

export class Login {
  /**
   * Set if the application has logged the connection in. RESET then returns to this principal, and only `authenticate`
   * can replace it.
   */
  pinned: Principal | null = null;
  /** Cancels the login that `authenticate` is verifying. `null` if there is none. */
  abort: (() => void) | null = null;
  /** The user that the client's TLS certificate names, if any. */
  certificateName: string | undefined;
  /** True if the client is another proxy. Every write asks this, so it is stored. */
  isPeer: boolean;
  #principal: Principal;
  /** The counters of the user whose connection limit this session counts toward, or `null` if there is none. */
  #usage: UserUsage | null = null;
  /** True after `countAsHalfClosed`. The session then counts among its user's half-closed connections. */
  #isHalfClosed = false;
  /** True after `close`. The session is then never counted again. */
  #isClosed = false;
  readonly #auth: AuthOptions;

  constructor(auth: AuthOptions, principal: Principal) {
    this.#auth = auth;
    this.#principal = principal;
    this.isPeer = principal.user === PEER_USER;
  }

  get principal(): Principal {
    return this.#principal;
  }

  /** Who the client is without AUTH, as after RESET. */
  get implicitPrincipal(): Principal {
    const name = this.certificateName;
    if (this.pinned !== null) return this.pinned;
    return name === undefined
      ? getInitialPrincipal(this.#auth)
      : getCertificatePrincipal(this.#auth, name);
  }

  /** Takes a place among the connections of the principal's user. Returns the error text if there is none. */
  reserve(principal: Principal): string | null {
    const user = this.#findUser(principal);
    if (user === null || this.#countIn(user.usage, user.maxConnections)) return null;
    return `ERR max number of clients reached for user '${user.name}': its limit is ${user.maxConnections} per proxy`;
  }

  /** Sets the principal regardless of connection limits, and returns its user. Only `Session.logIn` may call it. */
  use(principal: Principal): ProxyUser | null {
    const user = this.#findUser(principal);
    const hasRules = (principal.grant?.rules ?? null) !== null;
    // A principal whose user has been deleted, and that has no rules of its own, is logged out.
    const isUnknown =
      user === null && !hasRules && principal.user !== null && !isSystemUser(principal.user);
    this.#principal = isUnknown ? getAnonymousPrincipal(this.#auth) : principal;
    this.isPeer = this.#principal.user === PEER_USER;
    // A limit of 0 counts the connection unconditionally.
    this.#countIn(user?.usage ?? null, 0);
    return user;
  }

  /**
   * Frees the connection's place for another one of its user, who may have as many half-closed connections as open
   * ones.
   * @returns `false` if it has too many.
   */
  countAsHalfClosed(): boolean {
    if (this.#isHalfClosed) return true;
    const user = this.#findUser(this.#principal);
    this.#countIn(null, 0);
    this.#isHalfClosed = true;
    return user === null || this.#countIn(user.usage, user.maxConnections);
  }

  /** Stops counting the connection for its user. */
  close(): void {
    this.#countIn(null, 0);
    this.#isClosed = true;
    this.abort?.();
  }

  /**
   * Returns the principal's entry in the user table, or `null`. The name in a grant with its own rules is only a label.
   */
  #findUser({ user, grant }: Principal): ProxyUser | null {
    const isLabel = grant !== undefined && grant.rules !== null;
    return user === null || isLabel ? null : this.#auth.users.get(user);
  }

  /**
   * Moves this connection to the count of another user, or of none.
   * @param connectionsMax That user's limit, or 0 for no limit.
   * @returns `false`, without any change, if the limit is reached.
   */
  #countIn(usage: UserUsage | null, connectionsMax: number): boolean {
    if (usage === this.#usage || this.#isClosed) return true;
    if (usage?.addConnection(connectionsMax, this.#isHalfClosed) === false) return false;
    this.#usage?.removeConnection(this.#isHalfClosed);
    this.#usage = usage;
    return true;
  }
}
