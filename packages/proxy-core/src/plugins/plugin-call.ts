import type { Buffer } from 'node:buffer';
import { decodeReply } from '@undermoon/resp';
import type { CancelTimer } from '@undermoon/runtime';
import { isError } from '../protocol/replies.ts';
import type { ClientInfo } from '../client-info.ts';
import type { Command, CommandTrace } from './api/plugin.ts';
import type { CommandType } from './command.ts';
import type { CustomRun } from './custom-run.ts';
import { type Decision, InvalidResult, isThenable, parseDecision } from './hook-result.ts';
import type { Plugin } from './parse-plugin.ts';
import { END_CHANNEL, type PluginHost, START_CHANNEL } from './plugin-host.ts';
import type { ReplyObserver } from './reply-tap.ts';

type Trace = { -readonly [Field in keyof CommandTrace]: CommandTrace[Field] };

/** The reply hooks of a command, innermost first. */
interface ReplyHook {
  readonly plugin: Plugin;
  readonly command: Command;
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
  /** The current command, which changes with a rewrite. */
  command: Command;
  type: CommandType;
  /** The encoded command after the last rewrite. */
  rewritten: Buffer | null = null;
  /** True from a rewrite until `continueAs`. */
  needsType = false;
  /** Set if the command is not to be executed. */
  decision: Decision | null = null;
  /** Set once a custom command has started. */
  custom: CustomRun | null = null;
  /** True if a hook closed the client, which takes effect after this command. */
  closesClient = false;
  /** Called when a promise has settled or a custom command has work for the dispatcher. */
  wake: (() => void) | null = null;
  readonly #host: PluginHost;
  /** The index of the first plugin that has not seen the command. */
  #nextIndex = 0;
  /** Set while a promise is pending. */
  #cancelTimer: CancelTimer | null = null;
  #replyHooks: ReplyHook | null = null;
  #trace: Trace | null = null;
  #startMs = 0;

  constructor(
    host: PluginHost,
    type: CommandType,
    command: Command,
    client: ClientInfo,
    protocol: 2 | 3,
  ) {
    this.#host = host;
    this.type = type;
    this.command = command;
    this.client = client;
    this.protocol = protocol;
  }

  get isWaiting(): boolean {
    return this.#cancelTimer !== null;
  }

  /** True if the hooks have let the original command continue. */
  get isUnchanged(): boolean {
    return (
      this.decision === null && this.rewritten === null && !this.isWaiting && !this.closesClient
    );
  }

  get isObserved(): boolean {
    return this.#trace !== null || this.#replyHooks !== null;
  }

  get needsBytes(): boolean {
    return this.#replyHooks !== null;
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
        const result = plugin.onCommand?.(this.command, this.client);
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

  onReply(reply: Buffer | null): Buffer | null {
    let bytes = reply;
    for (let hook = this.#replyHooks; hook !== null && bytes !== null; hook = hook.next) {
      bytes = this.#runReplyHook(hook, bytes);
    }
    const isFailed = this.#trace !== null && bytes !== null && isError(bytes);
    this.end(isFailed ? bytes?.toString().slice(1, -2) : undefined);
    return bytes;
  }

  end(error?: string): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    this.custom?.end();
    const trace = this.#trace;
    if (trace === null) return;
    this.#trace = null;
    trace.durationMs = this.#host.clock.monotonicMs() - this.#startMs;
    trace.error = error;
    END_CHANNEL.publish(trace);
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
    const cancelTimer = this.#host.clock.after(plugin.timeoutMs, () =>
      fail(new InvalidResult(`timed out after ${plugin.timeoutMs} ms`)),
    );
    this.#cancelTimer = cancelTimer;
    Promise.resolve(promise).then((result) => settle(() => this.#apply(plugin, result)), fail);
  }

  #apply(plugin: Plugin, result: unknown): void {
    const decision = parseDecision(result, this.protocol);
    if (decision?.kind === 'rewrite') {
      this.rewritten = decision.bytes;
      this.needsType = true;
    } else this.decision = decision;
    if (plugin.onReply !== null && this.decision === null) {
      this.#replyHooks = { plugin, command: this.command, next: this.#replyHooks };
    }
  }

  #fail(plugin: Plugin, error: unknown): void {
    const bytes = this.#host.fail(plugin, 'onCommand', this.command.name, error);
    this.decision = { kind: 'error', bytes };
  }

  #runReplyHook({ plugin, command }: ReplyHook, reply: Buffer): Buffer {
    try {
      const result: unknown = plugin.onReply?.(decodeReply(reply), command, this.client);
      if (isThenable(result)) {
        // An unhandled rejection would end the process.
        Promise.resolve(result).catch(() => undefined);
        throw new InvalidResult('it must not be async');
      }
      const decision = parseDecision(result, this.protocol);
      if (decision?.kind === 'rewrite') throw new InvalidResult('it cannot rewrite the command');
      return decision?.bytes ?? reply;
    } catch (error) {
      return this.#host.fail(plugin, 'onReply', command.name, error);
    }
  }
}
