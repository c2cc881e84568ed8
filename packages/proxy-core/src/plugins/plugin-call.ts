import { Buffer } from 'node:buffer';
import { decodeReply } from '@undermoon/resp';
import type { CancelTimer } from '@undermoon/runtime';
import { errorReply, isError } from '../protocol/replies.ts';
import type { ClientInfo } from '../client-info.ts';
import type { Command, CommandTrace } from './api/plugin.ts';
import type { CommandType } from './command.ts';
import type { CommandObserver } from './command-observer.ts';
import {
  type Decision,
  InvalidResult,
  isThenable,
  markHandled,
  parseDecision,
} from './hook-result.ts';
import { Interception } from './interception.ts';
import type { Plugin } from './parse-plugin.ts';
import { END_CHANNEL, type PluginHost, START_CHANNEL } from './plugin-host.ts';
import type { ReplyObserver, TappedReply } from './reply-tap.ts';
import { restoreTypes } from './reply-types.ts';
import { type Caller, type SendRequest, ServerCalls } from './server-calls.ts';

const CALL_IN_MULTI = errorReply('ERR this command is not available in a transaction');

/** The connection that a command came from. */
interface Connection {
  readonly session: Required<Caller>;
  /** The command that the connection is currently dispatching through the plugins, if any. */
  readonly pluginCall: PluginCall | null;
  /** Runs `action` once the client's earlier commands have their replies. */
  afterReplies(action: () => void): void;
}

type Trace = { -readonly [Field in keyof CommandTrace]: CommandTrace[Field] };

/** An entry in the linked list of hooks that wait for a command's reply. The last plugin's hook comes first. */
interface ReplyHook {
  readonly plugin: Plugin;
  readonly command: Command;
  /** The interceptor whose `next` waits for the reply. `null` for an `onReply` hook or an observer. */
  readonly interception: Interception | null;
  /** Receives the encoded reply on behalf of a stock plugin (the cache or the audit log). */
  readonly observer?: CommandObserver;
  readonly next: ReplyHook | null;
}

/**
 * One command's way through the plugins, from the first hook to its reply. It outlives the dispatch, so that a command
 * that is dispatched again continues where it stopped and no hook runs twice.
 */
export class PluginCall implements ReplyObserver {
  readonly client: ClientInfo;
  /** The RESP version at the time of the command. */
  readonly protocol: 2 | 3;
  /** The command as the client sent it. */
  readonly original: Command;
  /** The current command, which changes with a rewrite. */
  command: Command;
  type: CommandType;
  /** The encoded command after the last rewrite. */
  rewritten: Buffer | null = null;
  /** True after a rewrite, until the dispatcher has looked up the new command and called `continueAs`. */
  needsType = false;
  /** The reply or error that a plugin sends instead of executing the command, or `null`. */
  decision: Decision | null = null;
  /** The name of the plugin that made `decision`. */
  decidedBy: string | undefined = undefined;
  /** The reply of a custom command or of `relay`: `null` before either starts, and 'pending' while it runs. */
  ownReply: Buffer | 'pending' | null = null;
  /** True if a hook closed the client, which takes effect after this command. */
  closesClient = false;
  /** Resumes the dispatch of the command after a hook's promise has settled or timed out. */
  wake: (() => void) | null = null;
  readonly #host: PluginHost;
  readonly #connection: Connection;
  /** The interceptor that has yet to call `next` or answer. */
  #interception: Interception | null = null;
  /** Resolves when the client's earlier commands have their replies. `null` until a `call` has to wait for that. */
  #earlierReplies: Promise<void> | null = null;
  /** Resolves `#earlierReplies`, so that no `call` keeps waiting after this command has ended. */
  #releaseCalls: (() => void) | null = null;
  /** The index of the first plugin that has not seen the command. */
  #nextIndex = 0;
  /** Cancels the timeout of the hook whose promise is pending. `null` if none is. */
  #cancelTimer: CancelTimer | null = null;
  #replyHooks: ReplyHook | null = null;
  /** The message for the diagnostics channels. `null` unless the command is being traced. */
  #trace: Trace | null = null;
  /** The monotonic time at which the trace started. */
  #startMs = 0;

  constructor(
    host: PluginHost,
    type: CommandType,
    command: Command,
    client: ClientInfo,
    connection: Connection,
  ) {
    this.#host = host;
    this.type = type;
    this.original = command;
    this.command = command;
    this.client = client;
    this.#connection = connection;
    this.protocol = connection.session.protocol;
  }

  /** True while a hook's promise is pending. */
  get isWaiting(): boolean {
    return this.#cancelTimer !== null;
  }

  /** True if the hooks have let the original command continue. */
  get isUnchanged(): boolean {
    return (
      this.decision === null && this.rewritten === null && !this.isWaiting && !this.closesClient
    );
  }

  /** True if a trace or a hook waits for the reply. */
  get isObserved(): boolean {
    return this.#trace !== null || this.#replyHooks !== null;
  }

  /** True if a hook needs the whole reply, which must then be buffered instead of streamed to the client. */
  get needsBytes(): boolean {
    let hook = this.#replyHooks;
    while (hook?.observer?.needsBytes === false) hook = hook.next;
    return hook !== null;
  }

  startTrace(): void {
    const { command, client } = this;
    this.#trace = { command, client, durationMs: undefined, error: undefined, server: undefined };
    this.#startMs = this.#host.clock.monotonicMs();
    START_CHANNEL.publish(this.#trace);
  }

  noteServer(address: string | undefined): void {
    if (this.#trace !== null) this.#trace.server ??= address;
  }

  /** Runs hooks until one decides, rewrites or returns a promise, or none is left. */
  advance(): void {
    for (const plugin of this.type.plugins) {
      if (this.decision !== null || this.needsType || this.isWaiting) return;
      if (plugin.index < this.#nextIndex) continue;
      this.#nextIndex = plugin.index + 1;
      try {
        if (plugin.observe !== null) {
          this.#observe(plugin, plugin.observe(this, this.#connection));
          continue;
        }
        const result =
          plugin.intercept === null
            ? plugin.onCommand?.(this.command, this.client)
            : this.#intercept(plugin);
        if (isThenable(result)) this.#awaitHook(plugin, result);
        else this.#apply(plugin, result);
      } catch (error) {
        this.#fail(plugin, error);
      }
    }
  }

  /** Sets the rewritten command that the remaining plugins see. */
  continueAs(type: CommandType, command: Command): void {
    this.type = type;
    this.command = command;
    this.needsType = false;
  }

  /** Runs the custom command. A returned promise never rejects. */
  runCustom(): Buffer | Promise<Buffer> {
    const { command, client, protocol } = this;
    const definition = this.#host.commands.get(command.name);
    if (definition === undefined) throw new Error(`no plugin has the command ${command.name}`);
    const { plugin, run } = definition;
    const calls = command.inTransaction
      ? new ServerCalls(protocol, () => Promise.resolve(CALL_IN_MULTI))
      : this.#createCalls();
    try {
      const result = run(command, { client, protocol, call: calls.call });
      if (!isThenable(result)) return calls.encode(result);
      return this.#host.awaitReply({ plugin, hook: command.name, command, calls }, result);
    } catch (error) {
      return this.#host.fail(plugin, command.name, command.name, error);
    }
  }

  /** Sends the command as a `call` would, and resolves with its reply. It never rejects. */
  relay(request: Buffer): Promise<Buffer> {
    return this.#connect()(request);
  }

  /**
   * Passes the reply through the remaining hooks. After an interceptor, it calls itself with that one's result. Returns
   * what to send. `null` stands for a reply that has already been streamed to the client.
   */
  onReply(reply: Buffer | null): TappedReply {
    let bytes = reply;
    for (let hook = this.#replyHooks; hook !== null; hook = hook.next) {
      this.#replyHooks = hook.next;
      hook.observer?.onReply(bytes);
      if (hook.observer !== undefined || bytes === null) continue;
      if (hook.interception !== null)
        return hook.interception.onReply(bytes).then((result) => this.onReply(result));
      bytes = this.#runReplyHook(hook, bytes);
    }
    const isFailed = this.#trace !== null && bytes !== null && isError(bytes);
    this.end(isFailed ? bytes?.toString().slice(1, -2) : undefined);
    return bytes;
  }

  /**
   * Finishes the call and its trace, and tells the remaining hooks that they get no reply. `error` is why it failed.
   */
  end(error?: string): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.#releaseCalls?.();
    this.#interception?.end(error);
    for (let hook = this.#replyHooks; hook !== null; hook = hook.next) {
      hook.interception?.end(error);
      hook.observer?.end(error);
    }
    this.#replyHooks = null;
    const trace = this.#trace;
    if (trace === null) return;
    this.#trace = null;
    trace.durationMs = this.#host.clock.monotonicMs() - this.#startMs;
    trace.error = error;
    END_CHANNEL.publish(trace);
  }

  /** Applies the result of a stock plugin's hook: a reply to send, an observer for the server's reply, or nothing. */
  #observe(plugin: Plugin, observer: Buffer | CommandObserver | null): void {
    const { command } = this;
    if (Buffer.isBuffer(observer)) this.#decide(plugin, { kind: 'reply', bytes: observer });
    else if (observer !== null)
      this.#replyHooks = { plugin, command, interception: null, observer, next: this.#replyHooks };
  }

  /**
   * Starts an interceptor. Returns a promise for the wait until it calls `next` or answers, or `null` if there is none.
   */
  #intercept(plugin: Plugin): unknown {
    const { command, client, protocol } = this;
    const run = { plugin, hook: 'intercept', command, calls: this.#createCalls() };
    const context = { client, protocol, call: run.calls.call };
    this.#interception = new Interception(this.#host, run, context);
    return this.#interception.deciding;
  }

  #createCalls(): ServerCalls {
    return new ServerCalls(this.protocol, this.#connect());
  }

  /** Returns the function that sends a plugin's own commands, with the client's current user and database. */
  #connect(): SendRequest {
    const { principal, database, protocol, lane, listener, writes } = this.#connection.session;
    const caller = { principal, database, protocol, lane, listener, writes };
    // Calls use another connection, but must see the client's earlier writes.
    const prepare = (): Promise<void> | null => {
      // Once this command has been dispatched, waiting could include its own reply, which may depend on the call.
      if (this.#connection.pluginCall !== this) return null;
      return (this.#earlierReplies ??= new Promise((resolve) => {
        this.#releaseCalls = resolve;
        this.#connection.afterReplies(resolve);
      }));
    };
    return this.#host.connect(caller, prepare);
  }

  #awaitHook(plugin: Plugin, promise: PromiseLike<unknown>): void {
    const settle = (action: () => void): void => {
      // The hook has timed out, or the client has disconnected.
      if (this.#cancelTimer !== cancelTimer) return;
      cancelTimer();
      this.#cancelTimer = null;
      try {
        action();
      } catch (error) {
        this.#fail(plugin, error);
      }
      this.wake?.();
    };
    const fail = (error: unknown): void => settle(() => this.#fail(plugin, error));
    const cancelTimer = this.#host.startTimeout(plugin, fail);
    this.#cancelTimer = cancelTimer;
    Promise.resolve(promise).then((result) => settle(() => this.#apply(plugin, result)), fail);
  }

  /** Applies a hook's result. If the command continues, the plugin is added to those that wait for its reply. */
  #apply(plugin: Plugin, result: unknown): void {
    const interception = this.#interception;
    this.#interception = null;
    const decision = interception?.decision ?? parseDecision(result, this.protocol);
    if (decision?.kind === 'rewrite') {
      this.rewritten = decision.bytes;
      this.needsType = true;
    } else if (decision !== null) this.#decide(plugin, decision);
    if ((interception ?? plugin.onReply) !== null && this.decision === null) {
      this.#replyHooks = { plugin, command: this.command, interception, next: this.#replyHooks };
    }
  }

  #fail(plugin: Plugin, error: unknown): void {
    this.#interception?.end();
    const hook = plugin.intercept === null ? 'onCommand' : 'intercept';
    const bytes = this.#host.fail(plugin, hook, this.command.name, error);
    this.#decide(plugin, { kind: 'error', bytes });
  }

  #decide(plugin: Plugin, decision: Decision): void {
    this.decision = decision;
    this.decidedBy = plugin.name;
  }

  #runReplyHook({ plugin, command }: ReplyHook, reply: Buffer): Buffer {
    try {
      const result: unknown = plugin.onReply?.(decodeReply(reply), command, this.client);
      if (isThenable(result)) {
        void markHandled(Promise.resolve(result));
        throw new InvalidResult('it must not be async');
      }
      const decision = parseDecision(result, this.protocol);
      if (decision?.kind === 'rewrite') throw new InvalidResult('it cannot rewrite the command');
      return decision === null ? reply : restoreTypes(decision.bytes, reply, this.protocol);
    } catch (error) {
      // `true` makes the error say that the command may have been executed.
      return this.#host.fail(plugin, 'onReply', command.name, error, true);
    }
  }
}
