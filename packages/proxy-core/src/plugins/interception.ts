import { Buffer } from 'node:buffer';
import type { Reply } from '@undermoon/resp';
import { errorReply, isError } from '../protocol/replies.ts';
import type { CommandContext } from './api/plugin.ts';
import { type Decision, encodeArguments, InvalidResult, markHandled } from './hook-result.ts';
import type { PluginHost, PluginRun } from './plugin-host.ts';

const NEXT_TOO_LATE = 'next() works once, and only while the command waits; use call() instead';

/**
 * One run of an interceptor. Until it calls `next` it acts as `onCommand`, and the client's later commands wait. From
 * then on it acts as `onReply`, and only the client's later output waits.
 */
export class Interception {
  /** What happens to the command. `null` lets it continue. */
  decision: Decision | null = null;
  /** Resolves once `decision` is final, or is `null` if `next` was called synchronously. */
  readonly deciding: Promise<void> | null;
  readonly #host: PluginHost;
  readonly #run: PluginRun;
  /** What the interceptor returns or throws. */
  readonly #result: Promise<unknown>;
  /** Resolves `deciding`. It is `null` once `next` may no longer be called. */
  #decide: (() => void) | null = null;
  /** Passes the encoded reply to the pending `next`. It is `null` before `next` and after the reply. */
  #settleNext: ((reply: Buffer) => void) | null = null;

  constructor(host: PluginHost, run: PluginRun, context: CommandContext) {
    this.#host = host;
    this.#run = run;
    const { plugin, command } = run;
    const deciding = new Promise<void>((resolve) => (this.#decide = resolve));
    const next = (changed: unknown = command): Promise<Reply> => markHandled(this.#next(changed));
    this.#result = (async () => plugin.intercept?.(command, next, context))();
    // If the interceptor finishes without calling `next`, its result is the reply and the command is not executed.
    const answer = async (): Promise<void> => {
      const decide = this.#decide;
      if (decide === null) return;
      this.#decide = null;
      const bytes = await host.awaitReply(run, this.#result);
      this.decision = { kind: isError(bytes) ? 'error' : 'reply', bytes };
      decide();
    };
    this.#result.then(answer, answer);
    this.deciding = this.#decide === null ? null : deciding;
  }

  /** Passes the reply to the interceptor, and resolves with what to send in its place. It never rejects. */
  onReply(reply: Buffer): Promise<Buffer> {
    // `reply` is valid only during this call.
    const copy = Buffer.from(reply);
    this.#settleNext?.(copy);
    this.#settleNext = null;
    return this.#host.awaitReply(this.#run, this.#result, copy);
  }

  /** Rejects `next`, whether it is pending or called later. */
  end(reason = 'the reply is not available to plugins'): void {
    this.#decide = null;
    if (this.#settleNext !== null) void this.onReply(errorReply(`ERR ${reason}`));
  }

  async #next(changed: unknown): Promise<Reply> {
    if (this.#decide === null) throw new InvalidResult(NEXT_TOO_LATE);
    this.decision =
      changed === this.#run.command ? null : { kind: 'rewrite', bytes: encodeArguments(changed) };
    this.#decide();
    this.#decide = null;
    return this.#run.calls.decode(
      await new Promise<Buffer>((resolve) => (this.#settleNext = resolve)),
    );
  }
}
