// The state of one client connection.

import { Buffer } from 'node:buffer';
import type { AclUser } from '@undermoon/acl';
import { SLOT_NONE } from '@undermoon/commands';
import { compileRules } from '../auth/grant.ts';
import {
  type AuthOptions,
  getAnonymousPrincipal,
  getCertificatePrincipal,
  hasPermissions,
  PERMISSION,
  type Principal,
} from '../auth/principal.ts';
import type { ProxyUser } from '../auth/user-table.ts';
import { isSameTenant, type Tenant } from '../protocol/tenant.ts';
import type { PortKind } from '../routing/connection-label.ts';
import { ClientDetails } from './client-details.ts';
import { Login } from './login.ts';
import { Maintenance, type Notification } from './maintenance.ts';
import type { OperationOrder } from './operation-order.ts';
import type { SentMessages } from './sent-messages.ts';
import type { Subscriptions } from './subscriptions.ts';
import type { Transaction } from './transaction.ts';
import { type Binding, DEFAULT_BINDING, getBinding, type ScriptUser } from '../protocol/binding.ts';
import { getFirstDatabase } from '../protocol/served-databases.ts';
import { WrittenSlots } from './written-slots.ts';
import { PipelineWindow } from './pipeline-window.ts';
import { LocalReadOrder } from './local-read-order.ts';
import { WriteOrder } from './write-order.ts';

/** Bits of `Session.slowPath`. Each is a reason why the session's commands cannot use the fast path. */
export const SLOW_PATH = {
  /** The principal lacks the data permission, so every command must be authorized. */
  AUTHORIZE: 1,
  /** Commands are being queued for EXEC. */
  TRANSACTION: 2,
  /** Keys are watched, so commands for their server use the connection that watches them. */
  WATCH: 4,
  /** CLIENT REPLY SKIP suppresses the reply to the next command. */
  SKIP: 8,
  /** CLIENT PAUSE blocks some commands. */
  PAUSE: 16,
  /** A RESP2 client with subscriptions may send only a few commands. */
  SUBSCRIBER: 32,
  /** Reads may go to replicas, but writes may not. */
  READONLY: 64,
  /** CLIENT CACHING was sent for the next command. */
  CACHING: 128,
  /** Keys are prefixed for a tenant. */
  NAMESPACE: 256,
  /** Maintenance notifications are deferred until the next command. */
  NOTIFICATIONS: 512,
  /** The next command has already been through some plugin hooks. */
  PLUGIN: 1024,
  /**
   * The client is another proxy that has been redirected, and has not yet confirmed that with UMCTL FENCE. See
   * `sticky-redirects.ts`.
   */
  REDIRECTED: 2048,
  /** The internal option `forcesSlowPath` is set. */
  FORCED: 4096,
  /** The user or its rules have changed, so the client must leave its mirror before the next command. */
  REBIND: 8192,
  /** The client is not in the database that it asked for. See `refused-select.ts`. */
  NO_DATABASE: 16_384,
  /** Commands may be in flight in databases that were selected earlier. See `database-order.ts`. */
  DATABASE_ORDER: 32_768,
  /** Multi-key commands may be in flight to a Redis Cluster node. See `command-order.ts`. */
  KEY_ORDER: 65_536,
  /** Reads may go to replicas, on the reader port or by `upstreamReadFrom`. See `replica-reads.ts`. */
  READ_POLICY: 131_072,
  /** The current command and all commands in flight are reads that such a replica may serve. */
  ONLY_READS: 262_144,
  /** The client has sent nothing but UMCTL. See `internal-traffic.ts`. */
  PROBE: 524_288,
  /** Operations of the commit protocol are in flight. See `operation-order.ts`. */
  OPERATIONS: 1_048_576,
  /** The next command has waited for a locked key since `lockedSinceMs`. */
  LOCKED: 4_194_304,
  /** The cluster is not a primary. See `cluster-role.ts`. */
  ROLE: 8_388_608,
  /** The prefix rules are changing. See `moving-keys.ts`. */
  MOVING_KEYS: 16_777_216,
  /** `forwardsPlacedKeys` is set. */
  PLACED_KEYS: 33_554_432,
} as const;

const NO_PREFIX = Buffer.alloc(0);

/** Takes the reply to a script's first attempt, and returns the client's. */
export type HeldScript = (reply: Buffer) => Buffer | Promise<Buffer>;

/** The per-connection state that commands such as HELLO, SELECT and MULTI change. */
export class Session {
  readonly id: number;
  /** Selects which of the shared connections to each backend this session uses. */
  readonly lane: number;
  /** True if the commands in flight are on the connections for reads. See `dispatch/admit-command.ts`. */
  usesReadQueue = false;
  /** The number of reads that have followed the last write onto its queue. It is negative while a write is ahead. */
  readsSinceWrite = 0;
  readonly writeOrder: WriteOrder = new WriteOrder();
  readonly localReads: LocalReadOrder = new LocalReadOrder();
  /** `null` until the client's first operation of the commit protocol. */
  operations: OperationOrder | null = null;
  /** `null` until a transaction has published on another server than PUBLISH does. See `message-order.ts`. */
  sentMessages: SentMessages | null = null;
  /** True if a message may be on its way from the server that takes PUBLISH. */
  hasPublished = false;
  /** With `SLOW_PATH.LOCKED`, the `DataLoop.runningMs` at which the wait began. */
  lockedSinceMs = 0;
  /** False once a pipeline had only reads, until a write follows reads in flight. */
  mixesPipelines = true;
  /** True if the current command has been counted against the user's rate limit. It stays set while that is parked. */
  isCommandCharged = false;
  readonly window: PipelineWindow = new PipelineWindow();
  /** When the client connected, by the monotonic `DataLoop.nowMs`. 0 for a session without a socket. */
  readonly createdMs: number;
  /** The port that the client connected to. */
  readonly listener: PortKind;
  /** The port whose routes the client has: 'standalone' also for the reader and single-node ports. */
  readonly port: PortKind;
  /** Set on the reader port. */
  readonly isReader: boolean;
  /** The slots that the client has written to, for WAIT. Shared with the sessions that run plugin calls for it. */
  readonly writes: WrittenSlots;
  protocol: 2 | 3 = 2;
  /** A bit mask of `SLOW_PATH`. Commands can use the fast path only if it is 0. */
  slowPath = 0;
  /** Set by READONLY, which lets a cluster client read from replicas. */
  isReadonly = false;
  /** Set if the client opted in to slot migration notifications instead of redirects. */
  wantsMigrationNotifications = false;
  /** The selected database. */
  database = 0;
  /** The database that the client has asked for but did not get. It runs no data command while this is set. */
  refusedDatabase: number | null = null;
  /** The slot of the selected database, or `SLOT_NONE` in database 0, which may span shards. Route by `getWholeSlot`. */
  databaseSlot: number = SLOT_NONE;
  /** The binding of the client's backend connections, in the selected database. Set by `bind`. */
  binding: Binding = DEFAULT_BINDING;
  /** True if a command that may be in flight is not confined to the selected database. See `database-order.ts`. */
  mayCrossDatabases = false;
  /** If the client is another proxy, the user as which its scripts run, set by UMCTL BIND. Otherwise `null`. */
  boundUser: ScriptUser | null = null;
  /** The key prefix of the tenant, or the empty string. */
  keyPrefix = '';
  keyPrefixBytes: Buffer = NO_PREFIX;
  /** The client's key and channel prefixes, or `null` without any. Set by `logIn`. A tenant always has an `acl`. */
  tenant: Tenant | null = null;
  /** The open transaction between MULTI and EXEC. */
  transaction: Transaction | null = null;
  /** `null` if there are no subscriptions. Call `onSubscriptionsChanged` after every change. */
  subscriptions: Subscriptions | null = null;
  /** Set if the client is another proxy that subscribes to messages published on this proxy's servers. */
  isPeerLink = false;
  /** Set if the client is another proxy that asked for redirects, even if clients of this port never get them. */
  isRedirected = false;
  /** Set while a cluster client uses keys that a prefix rule has placed elsewhere. See `placed-keys.ts`. */
  forwardsPlacedKeys = false;
  /** Set if the client is another proxy or the control plane, and has logged in as such. Set by `logIn`. */
  isSystemUser = false;
  /** Set if the client shares the proxy's login for the upstream. Set by `logIn`. */
  isInherited = false;
  /** Set if statistics leave the connection out. See `internal-traffic.ts`. It grants nothing. */
  isInternal = false;
  /** Set while the connection counts as a connected client. */
  isCounted = false;
  /** Set if the session runs the `call` of a plugin, and has no socket. */
  isPlugin = false;
  /** Set after MONITOR. */
  isMonitor = false;
  /** The id of the last command. Negative if there was none or if it is not in the command table. */
  lastCommand = -1;
  /**
   * True if the last script could not be forwarded as it is. On a Redis Cluster upstream, the next one then leaves the
   * fast path without being examined.
   */
  isLastScriptChanged = false;
  /** Set while the only pending reply is that of a script which can run again. The input waits for it. */
  heldScript: HeldScript | null = null;
  /** The rules to enforce, or `null` if the user has all rights or the principal is not an ACL user. Set by `logIn`. */
  acl: AclUser | null = null;
  /** The user, if its commands per second are limited. Set by `logIn`. */
  limitedUser: ProxyUser | null = null;
  /** The last command as the client sent it, if it may have to wait and be authorized again. */
  delayedCommand: readonly Buffer[] | null = null;
  /** The `data` of the grant that the client logged in with. */
  data: unknown = undefined;
  readonly login: Login;
  readonly details: ClientDetails = new ClientDetails();
  readonly maintenance: Maintenance = new Maintenance();
  readonly #auth: AuthOptions;

  constructor(options: {
    readonly id: number;
    readonly lane: number;
    readonly createdMs: number;
    readonly port: PortKind;
    readonly listener?: PortKind | undefined;
    readonly writes?: WrittenSlots | undefined;
    readonly auth: AuthOptions;
    readonly principal: Principal;
  }) {
    this.id = options.id;
    this.lane = options.lane;
    this.createdMs = options.createdMs;
    this.port = options.port;
    this.listener = options.listener ?? options.port;
    this.isReader = this.listener === 'reader';
    if (this.isReader) this.slowPath |= SLOW_PATH.READ_POLICY;
    this.writes = options.writes ?? new WrittenSlots();
    this.#auth = options.auth;
    this.login = new Login(options.auth, options.principal);
    this.#logInImplicitly(options.principal);
    this.select(0);
  }

  get principal(): Principal {
    return this.login.principal;
  }

  /** The database in which the next command will run. It differs from `database` after a SELECT in MULTI. */
  get commandDatabase(): number {
    return this.transaction?.database ?? this.database;
  }

  get isAuthenticated(): boolean {
    return this.principal.user !== null;
  }

  /** Logs in as the user that a verified client certificate names, now and after RESET. */
  useCertificate(name: string): void {
    this.login.certificateName = name;
    this.#logInImplicitly(getCertificatePrincipal(this.#auth, name));
  }

  /**
   * Logs in, unless the user has reached its connection limit.
   * @returns The error text, or `null` on success.
   */
  tryLogIn(principal: Principal): string | null {
    const error = this.login.reserve(principal);
    if (error === null) this.logIn(principal);
    return error;
  }

  /** Sets the principal regardless of connection limits, and applies the current rules of its user. */
  logIn(principal: Principal): void {
    const user = this.login.use(principal);
    const rules = principal.grant?.rules ?? null;
    const { grant } = this.principal;
    this.isSystemUser = hasPermissions(this.principal, PERMISSION.INTERNAL);
    this.isInherited =
      user !== null && grant === undefined && this.#auth.users.isInherited(user.name);
    this.#classify();
    this.data = grant?.data;
    const hasSameTenant = isSameTenant(this.tenant, grant?.tenant ?? null);
    this.#useTenant(grant?.tenant ?? null);
    // The rules of a grant from `authenticate` replace those of the user. With all rights, `null` skips the checks.
    const granted = rules === null ? (user?.acl ?? null) : compileRules(rules);
    const acl = granted?.isUnrestricted === true && this.tenant === null ? null : granted;
    if (this.transaction !== null && acl !== this.acl) this.transaction.hasChangedRules = true;
    // The mirror was made for the previous rules and tenant, so the client must stop using it.
    if (this.binding.mirror !== null && (acl !== this.acl || !hasSameTenant || this.isInherited))
      this.slowPath |= SLOW_PATH.REBIND;
    this.acl = acl;
    this.limitedUser = user !== null && user.maxCommandsPerSecond > 0 ? user : null;
    if (hasPermissions(this.principal, PERMISSION.DATA)) this.slowPath &= ~SLOW_PATH.AUTHORIZE;
    else this.slowPath |= SLOW_PATH.AUTHORIZE;
  }

  /** Sets whether the connection has sent nothing but UMCTL, which keeps it out of the statistics. */
  setProbe(isProbe: boolean): void {
    if (isProbe) this.slowPath |= SLOW_PATH.PROBE;
    else this.slowPath &= ~SLOW_PATH.PROBE;
    this.#classify();
  }

  #classify(): void {
    this.isInternal =
      this.port === 'control' || this.isSystemUser || (this.slowPath & SLOW_PATH.PROBE) !== 0;
  }

  /**
   * Logs in without AUTH, as on connect and RESET. At the user's connection limit the client stays connected but
   * unauthenticated, because it may be about to log in as another user.
   */
  #logInImplicitly(principal: Principal): void {
    const loginError = this.tryLogIn(principal);
    if (loginError !== null) this.logIn({ ...getAnonymousPrincipal(this.#auth), loginError });
  }

  beginTransaction(transaction: Transaction): void {
    this.transaction = transaction;
    this.slowPath |= SLOW_PATH.TRANSACTION;
  }

  endTransaction(): void {
    this.transaction = null;
    this.slowPath &= ~SLOW_PATH.TRANSACTION;
  }

  /** Keeps a maintenance notification until the client sends its next command. */
  deferNotification(notification: Notification): void {
    (this.maintenance.deferred ??= []).push(notification);
    this.slowPath |= SLOW_PATH.NOTIFICATIONS;
  }

  get hasNotifications(): boolean {
    return this.maintenance.deferred !== null;
  }

  /** Removes and returns the deferred maintenance notifications. */
  drainNotifications(): readonly Notification[] {
    const notifications = this.maintenance.deferred ?? [];
    this.maintenance.deferred = null;
    this.slowPath &= ~SLOW_PATH.NOTIFICATIONS;
    return notifications;
  }

  /** Must be called after the subscriptions or the protocol version change. */
  onSubscriptionsChanged(): void {
    if (this.subscriptions?.count === 0) this.subscriptions = null;
    if (this.subscriptions !== null && this.protocol === 2) this.slowPath |= SLOW_PATH.SUBSCRIBER;
    else this.slowPath &= ~SLOW_PATH.SUBSCRIBER;
  }

  /** `true` while only pub/sub commands are allowed. */
  get isSubscriberOnly(): boolean {
    return (this.slowPath & SLOW_PATH.SUBSCRIBER) !== 0;
  }

  /** Switches to a database, and to the backend connections for it. */
  select(database: number): void {
    // A client restores its configured database after `MOVING`, so only a later SELECT makes it stateful.
    const isConfigured =
      this.maintenance.moving === 'off' || this.details.quirks.selectsLate === true;
    if (database !== this.database && !isConfigured) this.maintenance.isStateful = true;
    if (database !== this.database) this.bind(getBinding(database));
    this.database = database;
    this.databaseSlot = this.binding.slot ?? SLOT_NONE;
    this.refusedDatabase = null;
    this.slowPath &= ~SLOW_PATH.NO_DATABASE;
    // Every connection starts in database 0, even if the upstream URL limits the proxy to another.
    if (database < getFirstDatabase(this.#auth)) this.refuseDatabase(database);
  }

  /** Makes data commands fail until a SELECT succeeds. See `request/refused-select.ts`. */
  refuseDatabase(database: number): void {
    this.refusedDatabase = database;
    this.slowPath |= SLOW_PATH.NO_DATABASE;
  }

  #useTenant(tenant: Tenant | null): void {
    this.tenant = tenant;
    this.keyPrefix = tenant?.keyPrefix ?? '';
    // Unlike `Buffer.from`, `Buffer.alloc` avoids Node's shared pool, which a long-lived session would keep alive.
    this.keyPrefixBytes =
      this.keyPrefix === ''
        ? NO_PREFIX
        : Buffer.alloc(Buffer.byteLength(this.keyPrefix), this.keyPrefix);
    if (this.keyPrefix === '') this.slowPath &= ~SLOW_PATH.NAMESPACE;
    else this.slowPath |= SLOW_PATH.NAMESPACE;
  }

  /**
   * Sets the database and user of the client's backend connections. See `protocol/binding.ts` for when that is allowed.
   */
  bind(binding: Binding): void {
    this.binding = binding;
    this.slowPath &= ~SLOW_PATH.REBIND;
  }

  /** Restores the state of a new connection, for RESET. The caller must end the subscriptions first. */
  reset(): void {
    this.endTransaction();
    this.select(0);
    this.bind(DEFAULT_BINDING);
    this.boundUser = null;
    this.protocol = 2;
    this.#logInImplicitly(this.login.implicitPrincipal);
    this.slowPath &= ~SLOW_PATH.SKIP;
    this.details.reset();
    this.maintenance.reset();
    this.wantsMigrationNotifications = false;
    this.isMonitor = false;
    this.isPeerLink = false;
  }
}
