import { hasPermissions, PERMISSION, type Principal } from '../auth/principal.ts';
import type { PortKind } from '../routing/connection-label.ts';
import type { Subscriptions } from './subscriptions.ts';
import type { Transaction } from './transaction.ts';

/** Reasons why the fast path must not run a session's commands. They are bits of `Session.slowPath`. */
export const SLOW_PATH = {
  /** The principal may not run every data command, so each one has to pass the gate. */
  AUTHORIZE: 1,
  /** Commands are being queued for EXEC. */
  TRANSACTION: 2,
  /** Keys are watched, so commands for their server go over the connection that watches them. */
  WATCH: 4,
  /** The reply to the next command is not wanted. */
  SKIP: 8,
  /** CLIENT PAUSE makes some commands wait. */
  PAUSE: 16,
  /** In protocol 2 a client with subscriptions may send few other commands. */
  SUBSCRIBER: 32,
  /** Reads may go to copies, but writes may not. */
  READONLY: 64,
  /** CLIENT CACHING was sent for the next command. */
  CACHING: 128,
  /** Another database than 0 is selected, so keys get a prefix. */
  DATABASE: 256,
  /** Maintenance notifications wait for the next command. */
  NOTIFICATIONS: 512,
} as const;

/** The state that moves along when a client moves to another event loop. */
export interface SessionFacts {
  readonly protocol: 2 | 3;
  readonly isReadonly: boolean;
  readonly isRedirected: boolean;
  readonly principal: Principal;
  readonly isNoEvict: boolean;
  readonly isNoTouch: boolean;
  readonly isToldMoves: boolean;
  readonly database: number;
  readonly keyPrefix: string;
  readonly lastCommand: number;
  readonly name: string;
  readonly libraryName: string;
  readonly libraryVersion: string;
}

/** The state of one client that its commands change and later commands depend on. */
export class Session {
  readonly id: number;
  /** Which of the shared connections to each server the session uses. */
  readonly lane: number;
  readonly createdMs: number;
  /** The port that the client connected to. */
  readonly port: PortKind;
  protocol: 2 | 3 = 2;
  /** Bits of `SLOW_PATH`. 0: the fast path may run its commands. */
  slowPath = 0;
  isReadonly = false;
  isNoEvict = false;
  isNoTouch = false;
  /** Whether it wants to be told where slots go, instead of being redirected. */
  isToldMoves = false;
  /** The selected database. */
  database = 0;
  /** What that database puts before its keys: see `key-space.ts`. */
  keyPrefix = '';
  /** The transaction between MULTI and EXEC. */
  transaction: Transaction | null = null;
  /** Null: it has none. Whoever changes them has to call `noteSubscriptions`. */
  subscriptions: Subscriptions | null = null;
  /** Whether it is another proxy that listens to what is published at this proxy's servers. */
  isPeerLink = false;
  /** Whether it is another proxy. It is told where keys are, even where clients never are. */
  isRedirected = false;
  /** Whether it gets the commands of all clients, after MONITOR. */
  isMonitor = false;
  /** The id of its last command; negative: there was none, or the proxy does not know its name. */
  lastCommand = -1;
  name = '';
  libraryName = '';
  libraryVersion = '';
  #notifications: Buffer[] | null = null;
  #principal: Principal;
  readonly #initialPrincipal: Principal;

  constructor(options: {
    readonly id: number;
    readonly lane: number;
    readonly createdMs: number;
    readonly port: PortKind;
    readonly principal: Principal;
  }) {
    this.id = options.id;
    this.lane = options.lane;
    this.createdMs = options.createdMs;
    this.port = options.port;
    this.#initialPrincipal = options.principal;
    this.#principal = options.principal;
    this.logIn(options.principal);
  }

  get principal(): Principal {
    return this.#principal;
  }

  get isAuthenticated(): boolean {
    return this.#principal.user !== null;
  }

  logIn(principal: Principal): void {
    this.#principal = principal;
    if (hasPermissions(principal, PERMISSION.DATA)) this.slowPath &= ~SLOW_PATH.AUTHORIZE;
    else this.slowPath |= SLOW_PATH.AUTHORIZE;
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
  deferNotification(push: Buffer): void {
    (this.#notifications ??= []).push(push);
    this.slowPath |= SLOW_PATH.NOTIFICATIONS;
  }

  /** Removes and returns the deferred maintenance notifications. */
  drainNotifications(): readonly Buffer[] {
    const notifications = this.#notifications ?? [];
    this.#notifications = null;
    this.slowPath &= ~SLOW_PATH.NOTIFICATIONS;
    return notifications;
  }

  /** Has to be called when the subscriptions or the protocol have changed. */
  noteSubscriptions(): void {
    if (this.subscriptions?.count === 0) this.subscriptions = null;
    if (this.subscriptions !== null && this.protocol === 2) this.slowPath |= SLOW_PATH.SUBSCRIBER;
    else this.slowPath &= ~SLOW_PATH.SUBSCRIBER;
  }

  /** Whether only commands about subscriptions are allowed now. */
  get isSubscriberOnly(): boolean {
    return (this.slowPath & SLOW_PATH.SUBSCRIBER) !== 0;
  }

  /** Whether the client can move to another event loop: `facts` describes its whole state. */
  get isPlain(): boolean {
    const movable = SLOW_PATH.READONLY | SLOW_PATH.DATABASE;
    const isOrdinary = (this.slowPath & ~movable) === 0 && !this.isPeerLink;
    return isOrdinary && !this.isMonitor && this.subscriptions === null;
  }

  /** Only valid if `isPlain`. */
  facts(): SessionFacts {
    const { protocol, isReadonly, isRedirected, principal, isNoEvict, isNoTouch } = this;
    const { isToldMoves, database, keyPrefix, lastCommand } = this;
    const { name, libraryName, libraryVersion } = this;
    const modes = { protocol, isReadonly, isRedirected, principal, isNoEvict, isNoTouch };
    const place = { isToldMoves, database, keyPrefix };
    return { ...modes, ...place, lastCommand, name, libraryName, libraryVersion };
  }

  /** Gives a new session the state of another one. */
  restore({ principal, ...facts }: SessionFacts): void {
    this.logIn(principal);
    Object.assign(this, facts);
    if (facts.isReadonly) this.slowPath |= SLOW_PATH.READONLY;
    this.select(facts.database, facts.keyPrefix);
  }

  /** SELECT: `keyPrefix` is what the database puts before its keys. */
  select(database: number, keyPrefix: string): void {
    this.database = database;
    this.keyPrefix = keyPrefix;
    if (database === 0) this.slowPath &= ~SLOW_PATH.DATABASE;
    else this.slowPath |= SLOW_PATH.DATABASE;
  }

  /** RESET: restores the state of a new connection. The subscriptions were ended before. */
  reset(): void {
    this.endTransaction();
    this.select(0, '');
    this.protocol = 2;
    this.logIn(this.#initialPrincipal);
    this.slowPath &= ~SLOW_PATH.SKIP;
    this.isNoEvict = false;
    this.isNoTouch = false;
    this.isToldMoves = false;
    this.isMonitor = false;
    this.name = '';
    this.isPeerLink = false;
  }
}
