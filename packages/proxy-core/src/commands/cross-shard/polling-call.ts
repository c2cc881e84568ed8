import type { Buffer } from 'node:buffer';
import type { CancelTimer } from '@undermoon/runtime';
import { errorReply } from '../../protocol/replies.ts';
import type { Blocking } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';

const PAUSE_MIN_MS = 5;
const PAUSE_MAX_MS = 100;
const UNBLOCKED = errorReply('UNBLOCKED client unblocked via CLIENT UNBLOCK');

/**
 * The result of one poll: the client's reply, `empty`, or `blocked` if a slot is blocked by a handover. A blocked
 * slot may contain data, so polling continues even past the client's timeout.
 */
export type PollResult = Buffer | 'empty' | 'blocked';

/**
 * Emulates a blocking command across servers by polling with exponential backoff until there is data or the timeout
 * expires. Blocking on all servers at once could pop more than one element.
 */
export class PollingCall implements Blocking {
  readonly #client: Client;
  /** Builds the reply for a timeout. */
  readonly #timeoutReply: () => Buffer;
  #cancelPause: CancelTimer | null = null;
  /** The reply requested by a CLIENT UNBLOCK that arrived during a poll. */
  #unblockReply: Buffer | null = null;

  constructor(client: Client, timeoutReply: () => Buffer) {
    this.#client = client;
    this.#timeoutReply = timeoutReply;
  }

  /** True once the client has disconnected or been unblocked. */
  get isOver(): boolean {
    return this.#client.isClosed || this.#unblockReply !== null;
  }

  /**
   * Starts polling once the client's earlier commands have completed.
   * @param timeoutMs 0 polls forever; `null` polls once.
   */
  begin(timeoutMs: number | null, poll: () => Promise<PollResult>): void {
    const client = this.#client;
    client.afterReplies(() => {
      if (client.isEnding) return;
      client.blocked = this;
      client.deferReply();
      const endMs = client.context.clock.monotonicMs() + (timeoutMs ?? 0);
      void this.#run(timeoutMs === 0 ? Number.POSITIVE_INFINITY : endMs, poll);
    });
  }

  unblock(reason: 'TIMEOUT' | 'ERROR', callback: (isEnded: boolean) => void): void {
    this.fail(reason === 'ERROR' ? UNBLOCKED : this.#timeoutReply());
    callback(true);
  }

  fail(reply: Buffer): void {
    if (this.#cancelPause === null) this.#unblockReply = reply;
    else this.#finish(reply);
  }

  cancel(): void {
    this.#cancelPause?.();
    this.#cancelPause = null;
  }

  async #run(untilMs: number, poll: () => Promise<PollResult>): Promise<void> {
    const { clock } = this.#client.context;
    for (let pauseMs = PAUSE_MIN_MS; ;) {
      const result = await poll();
      const remainingMs = untilMs - clock.monotonicMs();
      if (this.#client.isClosed) return;
      if (typeof result !== 'string') return this.#finish(result);
      if (this.#unblockReply !== null) return this.#finish(this.#unblockReply);
      if (result === 'blocked') await this.#pause(PAUSE_MIN_MS);
      else if (remainingMs <= 0) return this.#finish(this.#timeoutReply());
      else {
        await this.#pause(Math.min(pauseMs, remainingMs));
        pauseMs = Math.min(PAUSE_MAX_MS, 2 * pauseMs);
      }
    }
  }

  /** Never resolves if the call is cancelled in the meantime. */
  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#cancelPause = this.#client.context.clock.after(ms, () => {
        this.#cancelPause = null;
        resolve();
      });
    });
  }

  #finish(reply: Buffer): void {
    this.cancel();
    this.#client.blocked = null;
    this.#client.replyDeferred(reply);
  }
}
