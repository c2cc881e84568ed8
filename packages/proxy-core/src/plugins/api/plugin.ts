import type { Buffer } from 'node:buffer';
import type { Reply } from '@undermoon/resp';
import type { ClientInfo } from '../../client-info.ts';

/**
 * Extends a proxy with hooks and commands. Hooks run after the ACL check, once per command, and see keys without the
 * prefix of a tenant. They do not see AUTH, HELLO, QUIT and RESET, commands with a wrong number of
 * arguments, or the commands that a script runs. Only `onDenied` sees refused commands and failed logins.
 *
 * Every hook gets `client` as it was when the command was read, whatever the client has sent since.
 *
 * If a hook throws, rejects, times out or returns an invalid result, the client gets an error for that one command.
 * @typeParam Data - The type of `client.data`.
 */
export interface ProxyPlugin<Data = unknown> {
  /** Identifies the plugin in errors and logs. */
  readonly name: string;
  /**
   * The commands that the hooks are called for: names (`'del'`, `'json.set'`), containers (`'config'`), subcommands
   * (`'config|set'`) and ACL categories (`'@write'`), in any case. Default: all commands.
   */
  readonly match?: readonly string[] | undefined;
  /**
   * Time to wait for a promise from a hook or a custom command, in milliseconds. An interceptor has this long to call
   * `next`, and this long again once the reply has arrived. Default: 5000.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Runs on each thread before any other hook, in plugin order. If it fails on thread 0, `listen` rejects. If it awaits a
   * `call`, the proxy starts meanwhile, and a failure destroys it with an `error` event.
   */
  setup?(context: PluginContext): unknown;
  /**
   * Runs on each thread after its last client has gone, in reverse plugin order, unless `setup` failed. The proxy's
   * `close` waits for a returned promise. A failure is logged.
   */
  close?(context: PluginContext): unknown;
  /**
   * Wraps a command and returns its reply, with or without calling `next`. The client's later commands wait until it
   * calls `next` or returns, and later replies wait until it returns. It excludes `onCommand` and `onReply`, which
   * are cheaper.
   */
  intercept?(
    command: Command,
    next: Next,
    context: CommandContext<Data>,
  ): Reply | PromiseLike<Reply>;
  /**
   * Decides what happens to a command. Return nothing to let it continue. While a returned promise is pending, the
   * client's later commands wait; other clients are not affected.
   */
  onCommand?(
    command: Command,
    client: ClientInfo<Data>,
  ): CommandResult | void | PromiseLike<CommandResult | void>;
  /**
   * Observes or replaces the reply to a command that this plugin let continue. It must be synchronous. Reply hooks run
   * in reverse plugin order. A command in a transaction gets its element of the reply to EXEC rather than `QUEUED`.
   * @param reply The decoded reply. Bulk strings are Buffers, and an error reply is an `Error`.
   * @param command The command as this plugin received it.
   */
  onReply?(reply: Reply, command: Command, client: ClientInfo<Data>): ReplyResult | void;
  /**
   * Observes a command that is refused, whichever plugin or check refuses it. It gets failed logins regardless of `match`.
   * It cannot change the reply: its result is ignored, and a failure is only logged.
   * @param command The command as the client sent it.
   */
  onDenied?(denial: Denial, command: Command, client: ClientInfo<Data>): unknown;
  /**
   * Commands that the proxy executes itself, by name. As with Redis modules, a name must contain a dot, as in
   * `app.whoami`, so it never conflicts with a built-in command.
   */
  readonly commands?: Readonly<Record<string, CustomCommand<Data>>> | undefined;
}

/** A command from a client. It owns its data, so it stays valid after the hook has returned. */
export interface Command {
  /** The lower-case name. A subcommand is written as `config|get`. */
  readonly name: string;
  /**
   * The arguments after the first word, so `CONFIG GET save` has `GET` and `save`. Passwords are replaced with
   * `(redacted)`, as in MONITOR. Changing the Buffers does not change the command.
   */
  readonly args: readonly Buffer[];
  /**
   * The arguments that are keys, each with the `byteOffset` that it has in `args`. Empty for a module command whose
   * keys only the server can locate.
   */
  readonly keys: readonly Buffer[];
  /** The ACL categories, such as `@write` and `@hash`. Empty if the command is unknown. */
  readonly categories: readonly string[];
  /** True if the command was sent after MULTI. */
  readonly inTransaction: boolean;
}

/** Why a command was refused. */
export interface Denial {
  /**
   * - `unauthenticated`: the client has not logged in.
   * - `login`: AUTH or HELLO failed.
   * - `permission`: the rules of the user or tenant forbid the command, or one of its keys is reserved.
   * - `plugin`: a hook failed or returned an error instead of letting the command continue.
   */
  readonly reason: 'unauthenticated' | 'login' | 'permission' | 'plugin';
  /** The text of the error reply. */
  readonly error: string;
  /** The name of the plugin, if `reason` is `plugin`. */
  readonly plugin: string | undefined;
  /** The user name that was tried, if `reason` is `login`. */
  readonly username: string | undefined;
}

/** What `onReply` sends in place of the reply. */
export type ReplyResult =
  /** An error. It gets the code `ERR` unless its first word is in upper case, as in `NOPERM not allowed`. */
  | { readonly error: string }
  /** Any value. A string is sent as a bulk string; use `{ simple: 'OK' }` for a status reply. */
  | { readonly reply: Reply };

/**
 * The decision of `onCommand`. With `error` or `reply`, the command is not executed and later plugins do not see it. In
 * a transaction, `error` makes EXEC fail, and `reply` takes the command's position in the reply to EXEC. `rewrite`
 * replaces the command, starting with its name; later plugins and the ACL check see the new command.
 */
export type CommandResult = ReplyResult | { readonly rewrite: readonly CommandArgument[] };

/** An argument of a command to send. Strings are encoded as UTF-8. */
export type CommandArgument = string | number | Uint8Array;

/** A command that a plugin adds. ACL rules apply to its name, categories and keys, and COMMAND lists it. */
export interface CustomCommand<Data = unknown> {
  /** The number of words including the name, as in Redis. A negative number `-n` means at least `n`. */
  readonly arity: number;
  /** ACL categories, such as `@read` or `@write`. Default: none, so only `+@all` or its name allows the command. */
  readonly categories?: readonly string[] | undefined;
  /**
   * The positions of the keys, where 1 is the first argument. `last` defaults to `first` and counts from the end if it
   * is negative; `step` defaults to 1. The user needs read access to them if the command is in `@read` but not in
   * `@write`, and otherwise read and write access. Default: no keys.
   */
  readonly keys?:
    | { readonly first: number; readonly last?: number; readonly step?: number }
    | undefined;
  /** Returns the reply. Return an `Error` for an error reply. In a transaction, it runs after the servers' part. */
  run(command: Command, context: CommandContext<Data>): Reply | PromiseLike<Reply>;
}

/**
 * Passes a command to the later plugins and the server, and resolves with its reply; in a transaction, at EXEC. It
 * rejects with an error reply, which goes to the client unless it is caught. It also rejects if the reply will not be
 * seen, as after a disconnect, and if it is called twice or after the interceptor has finished or timed out.
 * @param command The intercepted command (the default), or the name and arguments of another, which is authorized again.
 */
export type Next = (command?: Command | readonly CommandArgument[]) => Promise<Reply>;

/**
 * Runs a data command that does not block, outside any transaction, on the whole cluster as the standalone port would.
 * Hooks do not see it. The calls of one context run in order,
 * but not atomically. It rejects with an error reply, which goes to the client unless it is caught.
 */
export type Call = (...args: readonly CommandArgument[]) => Promise<Reply>;

/** The last argument of an interceptor or a custom command. It stays valid after the reply. */
export interface CommandContext<Data = unknown> {
  /** The client as it was when the command was read. */
  readonly client: ClientInfo<Data>;
  /** The client's RESP version, which determines the shape of replies. */
  readonly protocol: 2 | 3;
  /**
   * Runs a command with the user, database and key prefix that the client had when it sent this one. It rejects in a
   * custom command that is part of a transaction.
   */
  readonly call: Call;
}

/** The argument of `setup` and `close`. */
export interface PluginContext {
  /** The index of the proxy's thread, starting at 0. */
  readonly thread: number;
  /**
   * Runs a command in database 0 with RESP2, all permissions and no key prefix. It waits until the proxy serves a
   * cluster for the first time, and rejects after `destroy`.
   */
  readonly call: Call;
}

/** The message of the diagnostics channels `undermoon:command:start` and `undermoon:command:end`. Both get the same object. */
export interface CommandTrace<Data = unknown> {
  /** The command as the client sent it. */
  readonly command: Command;
  /** The client as it was when the command was read. */
  readonly client: ClientInfo<Data>;
  /** Milliseconds from the start until the reply was complete, including hooks. Set at the end. */
  readonly durationMs: number | undefined;
  /** The text of the error reply, or the reason why there was no reply. Set at the end if the command failed. */
  readonly error: string | undefined;
  /** The "host:port" that the command was first sent to. Set at the end if it went to one server as a plain request. */
  readonly server: string | undefined;
}
