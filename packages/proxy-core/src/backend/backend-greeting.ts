import type { NodeAddress } from '@undermoon/cluster-meta';
import {
  encodeCommand,
  RespProtocolError,
  type RespValue,
  textOf,
  ValueDecoder,
} from '@undermoon/resp';
import type { Logger } from '@undermoon/runtime';

/** How to log in to a Redis server that wants a password. */
export interface BackendCredentials {
  /** Null: the default user. */
  readonly username: string | null;
  readonly password: string;
  /** If all logins are optional, the connection is used even if all of them fail. */
  readonly isOptional?: boolean;
}

/** The commands that open a new server connection before any command of a client: AUTH and HELLO, as needed. */
export class BackendGreeting {
  /** The commands as bytes; empty when none is needed. */
  readonly bytes: Buffer;
  /** Why the server was given up, after `accept` returned false. */
  refusal = '';
  readonly #decoder = new ValueDecoder();
  #left: number;
  readonly #asksForRole: boolean;
  readonly #run: string | null | undefined;
  /** How many of the commands left are logins. */
  #loginsLeft: number;
  #isLoggedIn: boolean;
  readonly #isLastOptional: boolean;

  /**
   * `logins`: one of them has to work. `last`: a command that follows; after ROLE only a master is accepted. `isLastOptional`: the server may answer it
   * with an error. `run`: the process that it has to be, see `ServerRuns`.
   */
  constructor(
    protocol: 2 | 3,
    logins: readonly BackendCredentials[],
    last: readonly string[] | null = null,
    isLastOptional = false,
    run?: string | null,
  ) {
    const commands: (readonly string[])[] = logins.map(({ username, password }) =>
      username === null ? ['AUTH', password] : ['AUTH', username, password],
    );
    this.#loginsLeft = logins.length;
    this.#isLoggedIn = logins.every(({ isOptional }) => isOptional === true);
    if (protocol === 3) commands.push(['HELLO', '3']);
    if (last !== null) commands.push(last);
    if (run !== undefined) commands.push(['INFO', 'server']);
    this.bytes = Buffer.concat(commands.map((command) => encodeCommand(command)));
    this.#left = commands.length;
    this.#asksForRole = last?.[0] === 'ROLE';
    this.#isLastOptional = isLastOptional;
    this.#run = run;
  }

  get isDone(): boolean {
    return this.#left === 0;
  }

  /** Reads the server's answers. False when it refused or broke the protocol. */
  accept(bytes: Buffer): boolean {
    try {
      this.#decoder.push(bytes);
      for (let reply = this.#decoder.next(); reply !== undefined; reply = this.#decoder.next()) {
        const isLogin = this.#loginsLeft > 0;
        if (isLogin) this.#noteLogin(reply.type !== 'error');
        if (reply.type === 'error' && !(isLogin ? this.#mayLogIn : this.#isAllowed(reply.value))) {
          return this.#refuse(reply.value);
        }
        if (isReplica(reply)) return this.#refuse('it is a replica');
        if (this.#left === 0) return this.#refuse('more replies than requests');
        this.#left--;
        if (this.#left === 0 && !this.#isExpected(reply)) {
          return this.#refuse('it is not known to have its data');
        }
      }
      return true;
    } catch (error) {
      if (error instanceof RespProtocolError) return this.#refuse(error.message);
      throw error;
    }
  }

  #noteLogin(isDone: boolean): void {
    this.#loginsLeft--;
    if (isDone) this.#isLoggedIn = true;
  }

  get #mayLogIn(): boolean {
    return this.#isLoggedIn || this.#loginsLeft > 0;
  }

  /** A user without the right to ask for the role may still use the server. */
  #isAllowed(error: string): boolean {
    if (this.#left !== 1) return false;
    return this.#isLastOptional || (this.#asksForRole && error.startsWith('NOPERM'));
  }

  #isExpected(reply: RespValue): boolean {
    if (this.#run === undefined) return true;
    return this.#run !== null && textOf(reply)?.includes(`run_id:${this.#run}`) === true;
  }

  #refuse(reason: string): false {
    this.refusal = reason;
    return false;
  }
}

/** Which server is greeted, and how. */
export interface GreetingOptions {
  readonly address: NodeAddress;
  readonly protocol: 2 | 3;
  readonly logins: () => readonly BackendCredentials[];
  readonly request: readonly string[] | null;
  readonly runOf: ((address: NodeAddress) => string | null | undefined) | null;
  readonly logger: Logger;
}

/** Greets the server on each new connection of one `BackendConnection`. */
export class GreetingExchange {
  readonly #options: GreetingOptions;
  #greeting: BackendGreeting | null = null;
  #isRefused = false;

  constructor(options: GreetingOptions) {
    this.#options = options;
  }

  /** Whether the next bytes from the server answer the greeting. */
  get isOn(): boolean {
    return this.#greeting !== null;
  }

  /** The bytes to send on a new connection; null: none are needed. */
  begin(): Buffer | null {
    const { address, protocol, logins, request, runOf } = this.#options;
    const isOptional = request !== null;
    const run = runOf?.(address);
    const greeting = new BackendGreeting(protocol, logins(), request, isOptional, run);
    if (greeting.isDone) return null;
    this.#greeting = greeting;
    return greeting.bytes;
  }

  /** The connection is gone. */
  end(): void {
    this.#greeting = null;
  }

  /**
   * Reads the answer to the greeting. Commands of clients wait until the server has accepted it. False: the server
   * refuses.
   */
  accept(bytes: Buffer): boolean {
    const greeting = this.#greeting;
    if (greeting === null) return false;
    if (!greeting.accept(bytes)) {
      // It is logged once, not at each attempt: a busy proxy tries thousands of times.
      if (!this.#isRefused) warnRefused(this.#options, greeting.refusal);
      this.#isRefused = true;
      return false;
    }
    if (greeting.isDone) {
      this.#greeting = null;
      this.#isRefused = false;
    }
    return true;
  }
}

export function warnRefused(
  { address, logger }: { readonly address: NodeAddress; readonly logger: Logger },
  reason: string,
): void {
  logger.warn({ address, reason }, 'Redis server refuses the connection');
}

/** Whether this is a replica's answer to ROLE. */
function isReplica(reply: RespValue): boolean {
  const role = reply.type === 'array' ? reply.items[0] : undefined;
  return role?.type === 'bulk' && role.value.toString() === 'slave';
}
