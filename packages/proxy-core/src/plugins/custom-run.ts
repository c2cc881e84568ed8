import { Buffer } from 'node:buffer';
import { decodeReply, encodeReply, type Reply } from '@undermoon/resp';
import type { CancelTimer } from '@undermoon/runtime';
import type { ClientInfo } from '../client-info.ts';
import type { Command } from './api/plugin.ts';
import { encodeArguments, encodeValue, InvalidResult, isThenable } from './hook-result.ts';
import type { Plugin, PluginCommand } from './parse-plugin.ts';
import type { PluginHost } from './plugin-host.ts';
import type { ReplyObserver } from './reply-tap.ts';

const NO_BYTES = Buffer.alloc(0);
const FINISHED = 'ERR call() was not run because the custom command has finished';

/** The error reply to a `call`. If the custom command does not catch it, it becomes the command's reply. */
class ReplyError extends Error {
  override readonly name = 'ReplyError';
}

/** A command that a custom command runs as its client. The reply goes to the plugin instead of the client. */
export class NestedCall implements ReplyObserver {
  readonly needsBytes = true;
  readonly request: Buffer;
  readonly #settle: (reply: Reply) => void;

  constructor(request: Buffer, settle: (reply: Reply) => void) {
    this.request = request;
    this.#settle = settle;
  }

  onReply(reply: Buffer | null): Buffer {
    try {
      this.#settle(decodeReply(reply ?? NO_BYTES));
    } catch {
      this.end('ERR the reply to call() cannot be decoded');
    }
    return NO_BYTES;
  }

  end(error: string = FINISHED): void {
    this.#settle(new Error(error));
  }
}

interface RunOptions {
  readonly command: Command;
  readonly client: ClientInfo;
  readonly protocol: 2 | 3;
  /** The error for every `call`, or `null` if calls are possible. */
  readonly callError: string | null;
  /** Called asynchronously when `reply` has been set or `calls` has grown. */
  readonly onProgress: () => void;
}

/** One execution of a custom command. */
export class CustomRun {
  /** The encoded reply, once the command has finished. */
  reply: Buffer | null = null;
  /** The calls that the dispatcher has yet to send, in order. */
  readonly calls: NestedCall[] = [];
  readonly #options: RunOptions;
  #cancelTimer: CancelTimer | null = null;
  #isEnded = false;

  constructor(
    host: PluginHost,
    { plugin, run }: PluginCommand & { readonly plugin: Plugin },
    options: RunOptions,
  ) {
    this.#options = options;
    const { command, client, protocol } = options;
    const fail = (error: unknown): void => {
      if (this.#isEnded) return;
      const isReply = error instanceof ReplyError;
      this.#finish(
        isReply ? encodeReply(error) : host.fail(plugin, command.name, command.name, error),
      );
    };
    const succeed = (value: unknown): void => this.#finish(encodeValue(value, protocol));
    try {
      const result = run(command, { client, call: (...args) => this.#call(args) });
      if (isThenable(result)) {
        this.#cancelTimer = host.clock.after(plugin.timeoutMs, () =>
          fail(new InvalidResult(`timed out after ${plugin.timeoutMs} ms`)),
        );
        Promise.resolve(result).then(succeed).catch(fail);
      } else succeed(result);
    } catch (error) {
      fail(error);
    }
  }

  /** Drops the calls that have not been sent, and ignores the result from now on. */
  end(): void {
    this.#isEnded = true;
    this.#cancelTimer?.();
    for (const call of this.calls.splice(0)) call.end();
  }

  #finish(reply: Buffer): void {
    if (this.#isEnded) return;
    this.reply = reply;
    this.end();
    queueMicrotask(this.#options.onProgress);
  }

  #call(args: unknown): Promise<Reply> {
    const promise = new Promise<Reply>((resolve, reject) => {
      const call = new NestedCall(encodeArguments(args), (reply) =>
        reply instanceof Error ? reject(new ReplyError(reply.message)) : resolve(reply),
      );
      const error = this.#isEnded ? FINISHED : this.#options.callError;
      if (error !== null) return call.end(error);
      this.calls.push(call);
      queueMicrotask(this.#options.onProgress);
    });
    // A call that nothing awaits must not end the process.
    promise.catch(() => undefined);
    return promise;
  }
}
