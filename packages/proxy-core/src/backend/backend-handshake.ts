// Prepares a new backend socket in two parts. `BackendHandshake` logs in and checks the server. `BindHandshake` then
// establishes the binding that the commands need.

import type { NodeAddress } from '@undermoon/cluster-meta';
import {
  encodeCommand,
  RespProtocolError,
  type RespValue,
  getReplyText,
  ValueDecoder,
} from '@undermoon/resp';
import { omitEchoedArguments } from '@undermoon/resp/internal';
import type { Logger } from '@undermoon/runtime';
import { type Binding, DEFAULT_BINDING } from '../protocol/binding.ts';
import { bindConnection, type BindTarget, type Steps } from './bind-steps.ts';
import { READ_LIMITS, type ServerLimits } from './server-limits.ts';

/** The reason why a handshake fails if the server is not the trusted process. */
export const UNEXPECTED_RUN = 'unexpected run_id; the server may have restarted without its data';
const NOT_MASTER = 'server is a replica';

/** Starts the error that a server at `maxclients` sends on a new connection, without reading any command. */
export const MAX_CLIENTS_ERROR = 'ERR max number of clients';

/** A handshake command that accepts only a master. ROLE would crash a Kvrocks that is loading a full sync. */
export const MASTER_CHECK: readonly string[] = ['INFO', 'replication'];

/** Credentials for a password-protected Redis server. */
export interface BackendCredentials {
  /** The ACL user, or `null` for the default user. */
  readonly username: string | null;
  readonly password: string;
  /** If all credentials are optional, the connection is used even when all of them are rejected. */
  readonly isOptional?: boolean;
}

/** The commands sent on a new backend connection before any client command: AUTH, HELLO and others as needed. */
export class BackendHandshake {
  /** The encoded commands. Empty if no handshake is needed. */
  readonly bytes: Buffer;
  /** The reason for the failure, set when `accept` returns `false`. */
  failureReason = '';
  /** True if the server has rejected the MULTI that `checksMulti` added. */
  rejectsMulti = false;
  /** True if the last of the logins has succeeded. On a connection to another proxy, that is the login as a peer. */
  hasLastLogin = false;
  /** The value of `#pendingReplies` when the reply to that MULTI is due, or -1. */
  readonly #multiAt: number;
  /** Likewise for CLIENT NO-EVICT. The reply to `READ_LIMITS` follows if there are `#limits`. */
  readonly #noEvictAt: number;
  /** Receives the client limits of an upstream server. `undefined` if this handshake does not read them. */
  readonly #limits: ServerLimits | undefined;
  readonly #decoder = new ValueDecoder();
  /** Number of replies still expected. It counts down, and so identifies the command that the next reply belongs to. */
  #pendingReplies: number;
  /** True if the handshake fails when the server is a replica. */
  readonly #checksRole: boolean;
  /** The `run_id` that the server must report. `undefined` accepts any server, and `null` none. */
  readonly #expectedRunId: string | null | undefined;
  /** Number of AUTH replies still expected. */
  #loginsLeft: number;
  /** True once a login has succeeded, or from the start if none is required. */
  #isLoggedIn: boolean;
  readonly #isLastOptional: boolean;

  /**
   * @param logins Credentials to try. At least one must be accepted, unless all are optional.
   * @param last An additional command, such as `MASTER_CHECK`. Only the INFO that checks `run` follows it.
   * @param isLastOptional Tolerates an error reply to the final command, which is `last` if `run` is `undefined`.
   */
  constructor(
    protocol: 2 | 3,
    logins: readonly BackendCredentials[],
    last: readonly string[] | null = null,
    isLastOptional = false,
    {
      run,
      checksMulti = false,
      avoidsEviction = false,
      limits,
    }: {
      /** The `run_id` that the server must report. `undefined` accepts any server, and `null` none. */
      run?: string | null | undefined;
      /** Adds an empty transaction. If the server rejects it, that only sets `rejectsMulti`. */
      checksMulti?: boolean;
      /** Adds CLIENT NO-EVICT ON, if a handshake is needed anyway. An error reply is tolerated. */
      avoidsEviction?: boolean;
      /** Receives the reply to `READ_LIMITS`, even an error. That command is sent only with CLIENT NO-EVICT. */
      limits?: ServerLimits | undefined;
    } = {},
  ) {
    const commands: (readonly string[])[] = logins.map(({ username, password }) =>
      username === null ? ['AUTH', password] : ['AUTH', username, password],
    );
    this.#loginsLeft = logins.length;
    this.#isLoggedIn = logins.every(({ isOptional }) => isOptional === true);
    if (protocol === 3) commands.push(['HELLO', '3']);
    const noEvictIndex = commands.length;
    const hasNoEvict = avoidsEviction && (noEvictIndex > 0 || last !== null || run !== undefined);
    if (hasNoEvict) commands.push(['CLIENT', 'NO-EVICT', 'ON']);
    this.#limits = hasNoEvict ? limits : undefined;
    if (this.#limits !== undefined) commands.push(READ_LIMITS);
    const multiIndex = commands.length;
    if (checksMulti) commands.push(['MULTI'], ['EXEC']);
    if (last !== null) commands.push(last);
    if (run !== undefined) commands.push(['INFO', 'server']);
    this.bytes = Buffer.concat(commands.map((command) => encodeCommand(command)));
    this.#pendingReplies = commands.length;
    this.#multiAt = checksMulti ? commands.length - multiIndex : -1;
    this.#noEvictAt = hasNoEvict ? commands.length - noEvictIndex : -1;
    this.#checksRole = last === MASTER_CHECK;
    this.#isLastOptional = isLastOptional;
    this.#expectedRunId = run;
  }

  get isDone(): boolean {
    return this.#pendingReplies === 0;
  }

  /** True if it failed because the master is not trusted or not promoted yet. `RoleLog` warns if that lasts. */
  get isPremature(): boolean {
    const reason = this.failureReason;
    return reason === NOT_MASTER || (reason === UNEXPECTED_RUN && this.#expectedRunId === null);
  }

  /** Consumes handshake replies. Returns `false` if the handshake failed or the server violated the protocol. */
  accept(bytes: Buffer): boolean {
    try {
      this.#decoder.push(bytes);
      for (let reply = this.#decoder.next(); reply !== undefined; reply = this.#decoder.next()) {
        if (reply.type === 'error' && reply.value.startsWith(MAX_CLIENTS_ERROR)) {
          return this.#fail(reply.value);
        }
        if (this.#acceptLimits(reply)) continue;
        const isLogin = this.#loginsLeft > 0;
        if (isLogin) this.#recordLogin(reply.type !== 'error');
        // An error ends the handshake, unless another login can make up for it or the command is optional.
        if (reply.type === 'error' && !(isLogin ? this.#mayLogIn : this.#isAllowed(reply.value))) {
          return this.#fail(omitEchoedArguments(reply.value));
        }
        if (this.#pendingReplies === this.#multiAt) this.rejectsMulti = reply.type === 'error';
        if (this.#checksRole && isReplica(reply)) return this.#fail(NOT_MASTER);
        if (this.#pendingReplies === 0) return this.#fail('more replies than requests');
        this.#pendingReplies--;
        if (this.#pendingReplies === 0 && !this.#isExpected(reply)) {
          return this.#fail(UNEXPECTED_RUN);
        }
      }
      return true;
    } catch (error) {
      if (error instanceof RespProtocolError) return this.#fail(error.message);
      throw error;
    }
  }

  /** Consumes the reply and returns `true` if it is the one to CLIENT NO-EVICT or to `READ_LIMITS` (a CONFIG GET). */
  #acceptLimits(reply: RespValue): boolean {
    const limits = this.#limits;
    if (this.#pendingReplies === this.#noEvictAt) {
      if (limits !== undefined) limits.isEvictionOff = reply.type !== 'error';
    } else if (limits !== undefined && this.#pendingReplies === this.#noEvictAt - 1) {
      limits.accept(reply);
    } else return false;
    this.#pendingReplies--;
    return true;
  }

  /** Counts a reply to AUTH. `isDone` is true if that login has succeeded. */
  #recordLogin(isDone: boolean): void {
    this.#loginsLeft--;
    this.hasLastLogin = isDone;
    if (isDone) this.#isLoggedIn = true;
  }

  /** True if a rejected login is not fatal, because another has succeeded or is still to come. */
  get #mayLogIn(): boolean {
    return this.#isLoggedIn || this.#loginsLeft > 0;
  }

  /**
   * Checks whether the handshake tolerates this error as the next reply. MULTI, EXEC and an optional last command may
   * fail, and a user without permission to run INFO may still use the server.
   */
  #isAllowed(error: string): boolean {
    const pending = this.#pendingReplies;
    if (pending === this.#multiAt || pending === this.#multiAt - 1) return true;
    if (pending !== 1) return false;
    return this.#isLastOptional || (this.#checksRole && error.startsWith('NOPERM'));
  }

  /** Checks the `run_id` in the last reply, which is that to INFO if a run ID is expected. */
  #isExpected(reply: RespValue): boolean {
    if (this.#expectedRunId === undefined) return true;
    return (
      this.#expectedRunId !== null &&
      getReplyText(reply)?.includes(`run_id:${this.#expectedRunId}`) === true
    );
  }

  #fail(reason: string): false {
    this.failureReason = reason;
    return false;
  }
}

/**
 * The second part of a handshake, which selects the connection's database and user. Each step needs the replies to the
 * previous one. See `bind-steps.ts`.
 */
class BindHandshake {
  /** The commands to send next, or `null` while their replies are incomplete. */
  bytes: Buffer | null = null;
  failureReason = '';
  isDone = false;
  readonly #steps: Steps;
  readonly #decoder = new ValueDecoder();
  readonly #replies: RespValue[] = [];
  /** Number of commands in the current step. It is complete when `#replies` has as many. */
  #expectedCount = 0;

  constructor(steps: Steps) {
    this.#steps = steps;
    this.#advance();
  }

  /** Like `BackendHandshake.accept`. */
  accept(bytes: Buffer): boolean {
    this.bytes = null;
    try {
      this.#decoder.push(bytes);
      for (let reply = this.#decoder.next(); reply !== undefined; reply = this.#decoder.next())
        this.#replies.push(reply);
    } catch (error) {
      if (!(error instanceof RespProtocolError)) throw error;
      this.failureReason = error.message;
      return false;
    }
    if (this.#replies.length > this.#expectedCount)
      this.failureReason = 'more replies than requests';
    else if (this.#replies.length === this.#expectedCount) this.#advance();
    return this.failureReason === '';
  }

  /** Passes the replies to `#steps`, which yields the next commands, or ends with `null` or an error text. */
  #advance(): void {
    const step = this.#steps.next(this.#replies.splice(0));
    if (step.done === true) {
      this.isDone = step.value === null;
      this.failureReason = step.value ?? '';
    } else {
      this.#expectedCount = step.value.length;
      this.bytes = Buffer.concat(step.value.map((command) => encodeCommand(command)));
    }
  }
}

export interface HandshakeOptions extends BindTarget {
  readonly address: NodeAddress;
  readonly protocol: 2 | 3;
  readonly logins: () => readonly BackendCredentials[];
  readonly binding: Binding;
  /** True if clients do not share the connection. */
  readonly isDedicated?: boolean;
  readonly serverLimits?: ServerLimits | undefined;
  /** An additional command for each handshake, whose error reply is ignored. */
  readonly request: readonly string[] | null;
  /** Returns the `run_id` of the process that has the data: `null` if none has it, `undefined` if any will do. */
  readonly getExpectedRunId: ((address: NodeAddress) => string | null | undefined) | null;
  readonly logger: Logger;
}

/** Runs the handshake each time a `BackendConnection` connects. */
export class HandshakeRunner {
  /** True if the last handshake found that the server rejects MULTI. */
  rejectsMulti = false;
  /** True if the final AUTH of the most recent handshake succeeded. For another proxy, that is the login as a peer. */
  hasLastLogin = false;
  /** Why the last handshake that failed did so. */
  failureReason = '';
  readonly #options: HandshakeOptions;
  /** The part of the handshake that is in progress, or `null` if none is. */
  #handshake: BackendHandshake | BindHandshake | null = null;
  /** True from a failed handshake until one succeeds. */
  #hasLoggedFailure = false;

  constructor(options: HandshakeOptions) {
    this.#options = options;
  }

  /** True while a handshake is in progress, so that incoming bytes belong to it. */
  get isOn(): boolean {
    return this.#handshake !== null;
  }

  /** Starts a handshake. Returns the bytes to send, or `null` if none is needed. */
  begin(): Buffer | null {
    const { address, protocol, logins, request, getExpectedRunId } = this.#options;
    const run = getExpectedRunId?.(address);
    const credentials = logins();
    // A server at `maxclients` sends an error on a new connection, which a script could also return. PING ensures that
    // it arrives during a handshake. AUTH does the same, as does the CLIENT ID of a dedicated connection.
    const { isExternal, isDedicated } = this.#options;
    // `isExternal` marks an upstream server, which the proxy does not manage and which has other clients too.
    const needsPing = isExternal === true && isDedicated !== true && credentials.length === 0;
    const last = request ?? (needsPing ? ['PING'] : null);
    const handshake = new BackendHandshake(protocol, credentials, last, last !== null, {
      run,
      // The user on an upstream server is often restricted.
      checksMulti: isExternal === true && credentials.length > 0,
      avoidsEviction: !this.#options.kind.isProxy,
      limits: this.#options.serverLimits,
    });
    this.rejectsMulti = false;
    if (handshake.isDone) return this.#beginBinding();
    this.#handshake = handshake;
    return handshake.bytes;
  }

  /**
   * Starts the second part. Returns its first commands, or `null` if the connection needs no other database or user.
   */
  #beginBinding(): Buffer | null {
    const { binding } = this.#options;
    this.#handshake =
      binding === DEFAULT_BINDING
        ? null
        : new BindHandshake(bindConnection(this.#options, binding));
    return this.#handshake?.bytes ?? null;
  }

  /** Abandons the handshake after the connection was closed. */
  end(): void {
    this.#handshake = null;
  }

  /**
   * Consumes handshake replies. Client commands wait until the handshake is complete.
   * @returns `false` if the handshake failed.
   */
  accept(bytes: Buffer, transport: { write(bytes: Buffer): unknown }): boolean {
    const handshake = this.#handshake;
    if (handshake === null) return false;
    if (!handshake.accept(bytes)) {
      this.failureReason = handshake.failureReason;
      if (handshake instanceof BackendHandshake && handshake.isPremature) return false;
      // Log only the first failure: a busy proxy retries thousands of times.
      if (!this.#hasLoggedFailure) logHandshakeFailure(this.#options, handshake.failureReason);
      this.#hasLoggedFailure = true;
      return false;
    }
    let next: Buffer | null = null;
    if (handshake instanceof BindHandshake) {
      next = handshake.bytes;
      if (handshake.isDone) this.#handshake = null;
    } else if (handshake.isDone) {
      this.rejectsMulti = handshake.rejectsMulti;
      this.hasLastLogin = handshake.hasLastLogin;
      next = this.#beginBinding();
    }
    if (next !== null) transport.write(next);
    if (!this.isOn) this.#hasLoggedFailure = false;
    return true;
  }
}

export function logHandshakeFailure(
  { address, logger }: { readonly address: NodeAddress; readonly logger: Logger },
  reason: string,
): void {
  logger.warn({ address, reason }, 'backend handshake failed');
}

function isReplica(reply: RespValue): boolean {
  return /^role:slave/m.test(getReplyText(reply) ?? '');
}
