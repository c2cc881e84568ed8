import type { Buffer } from 'node:buffer';
import type { CancelTimer } from '@undermoon/runtime';
import { errorReply } from '../../protocol/replies.ts';
import type { Blocking } from '../../request/client.ts';
import type { Client } from '../../request/context.ts';
import type { AwaitedKeys, KeyWaiter, KeyWatch } from '../../request/key-watch.ts';

const BLOCKED_RETRY_MS = 5;
/** The interval for a command that can find data although its keys have not changed on their masters. */
const UNSHARED_POLL_MS = 100;
/** Longer delays overflow a timer. */
const DELAY_MAX_MS = 2 ** 31 - 1;
const UNBLOCKED = errorReply('UNBLOCKED client unblocked via CLIENT UNBLOCK');

/**
 * The result of one poll: the client's reply, `empty`, or `blocked` if a slot is blocked by a handover. A blocked
 * slot may contain data, so polling continues even past the client's timeout.
 */
export type PollResult = Buffer | 'empty' | 'blocked';

/** The command-specific parts of a `PollingCall`. */
export interface PolledCommand extends AwaitedKeys {
  /** True if a poll of absent keys has no effect and cannot fail, so that it may be skipped. */
  readonly maySkipPoll: boolean;
  /** True if the passing of time alone can give the command a result. */
  readonly dependsOnTime?: boolean;
  /** Runs the command once, without blocking. */
  readonly poll: (call: PollingCall) => Promise<PollResult>;
  /** Builds the reply for a timeout. */
  readonly timeoutReply: () => Buffer;
}

/**
 * Emulates a blocking command across servers, by polling whenever `key-watcher.ts` finds that a key may have data.
 * Blocking on all servers at once could pop more than one element.
 */
export class PollingCall implements Blocking, KeyWaiter {
  readonly #client: Client;
  readonly #command: PolledCommand;
  /** `woken` is about to poll, and `retrying` waits for a blocked slot. */
  #state: 'idle' | 'woken' | 'polling' | 'retrying' | 'ended' = 'idle';
  /** The registration with the key watcher. `null` if the command polls only once, or has ended. */
  #watch: KeyWatch | null = null;
  /** The monotonic time at which the command times out. Infinite if it waits forever. */
  #untilMs = 0;
  /** Cancels the timer for the timeout or the next poll. There is none during a poll. */
  #cancelTimer: CancelTimer | null = null;
  /** The callers of `wake` that wait for the next poll. */
  #wakers: ((foundNothing: boolean) => void)[] = [];
  /** The reply requested by a CLIENT UNBLOCK that arrived during a poll. */
  #unblockReply: Buffer | null = null;

  constructor(client: Client, command: PolledCommand) {
    this.#client = client;
    this.#command = command;
  }

  /** True once the client has disconnected or been unblocked. */
  get isOver(): boolean {
    return this.#client.isClosed || this.#unblockReply !== null;
  }

  get isIdle(): boolean {
    return this.#state === 'idle' || this.#state === 'woken';
  }

  /**
   * Starts once the client's earlier commands have completed.
   * @param timeoutMs 0 waits forever; `null` polls once.
   */
  begin(timeoutMs: number | null): void {
    const client = this.#client;
    client.afterReplies(() => {
      // The connection is closing. Do not pop an element that the client may never read.
      if (client.isEnding) return client.endAfterReplies();
      client.blocked = this;
      client.deferReply();
      const { clock, keyWatcher } = client.context;
      const endMs = clock.monotonicMs() + (timeoutMs ?? 0);
      this.#untilMs = timeoutMs === 0 ? Number.POSITIVE_INFINITY : endMs;
      if (timeoutMs !== null) this.#watch = keyWatcher.watch(this, this.#command);
      // `isUnchanged`: the watcher's last check found nothing in any key, and it would notice a change promptly.
      if (this.#command.maySkipPoll && this.#watch?.isUnchanged === true)
        this.#wait(Number.NEGATIVE_INFINITY);
      else void this.#poll();
    });
  }

  /** Requests a poll. Resolves with `true` if that finds nothing, so that later waiters need not be woken. */
  wake(): Promise<boolean> {
    if (this.#state === 'idle') {
      this.#state = 'woken';
      // Keys that are checked together share the poll.
      queueMicrotask(() => this.#state === 'woken' && void this.#poll());
    }
    return new Promise((resolve) => this.#wakers.push(resolve));
  }

  listNames(): readonly Buffer[] {
    return this.#command.keys;
  }

  unblock(reason: 'TIMEOUT' | 'ERROR', callback: (isEnded: boolean) => void): void {
    this.fail(reason === 'ERROR' ? UNBLOCKED : this.#command.timeoutReply());
    callback(true);
  }

  /** Ends the command early with `reply`. */
  fail(reply: Buffer): void {
    // A poll in flight may pop an element, which must reach the client. Its result takes precedence.
    if (this.#state === 'polling') this.#unblockReply = reply;
    else this.#finish(reply);
  }

  /** Stops waiting and polling, without a reply. */
  cancel(): void {
    this.#state = 'ended';
    this.#cancelTimer?.();
    this.#watch?.end();
    this.#watch = null;
    for (const resolve of this.#wakers.splice(0)) resolve(false);
  }

  async #poll(): Promise<void> {
    const { clock, table, owners } = this.#client.context;
    const wakers = this.#wakers.splice(0);
    this.#state = 'polling';
    this.#cancelTimer?.();
    const polledMs = clock.monotonicMs();
    const result = await this.#command.poll(this);
    // A poll that is cut short, or that reads replicas (`table !== owners`), says nothing about what other clients
    // would find.
    for (const resolve of wakers) resolve(result === 'empty' && !this.isOver && table === owners);
    if (this.#client.isClosed) return;
    if (typeof result !== 'string') this.#finish(result);
    else if (this.#unblockReply !== null) this.#finish(this.#unblockReply);
    else if (result === 'blocked') {
      this.#state = 'retrying';
      this.#cancelTimer = clock.after(BLOCKED_RETRY_MS, () => void this.#poll());
    } else if (clock.monotonicMs() >= this.#untilMs) this.#finish(this.#command.timeoutReply());
    // A `wake` during the poll may concern a key that had already been tried, so it needs another poll.
    else if (this.#wakers.length === 0) this.#wait(polledMs);
    else void this.#poll();
  }

  /**
   * Sleeps until the key watcher wakes the call or the timeout ends. A last poll precedes the timeout reply, unless the
   * keys are known to be empty.
   * @param polledMs When the last poll began, or negative infinity if it was skipped.
   */
  #wait(polledMs: number): void {
    const { clock, table, owners } = this.#client.context;
    const remainingMs = Math.max(0, Math.ceil(this.#untilMs - clock.monotonicMs()));
    // A READONLY client's replicas get a change after their masters have reported it.
    const isUnshared = table !== owners || this.#command.dependsOnTime === true;
    const delayMs = Math.min(remainingMs, isUnshared ? UNSHARED_POLL_MS : DELAY_MAX_MS);
    this.#state = 'idle';
    this.#cancelTimer = clock.after(delayMs, () => {
      if (isUnshared) void this.#poll();
      else if (clock.monotonicMs() < this.#untilMs) this.#wait(polledMs);
      // `isConfirmed`: every key has been found empty since this command began.
      else if (this.#watch?.isUnchanged === true && this.#watch.isConfirmed)
        this.#finish(this.#command.timeoutReply());
      else void this.#poll();
    });
    // The watcher schedules checks only for keys that have an idle waiter.
    this.#watch?.onIdle(polledMs);
  }

  #finish(reply: Buffer): void {
    this.cancel();
    this.#client.blocked = null;
    this.#client.replyDeferred(reply);
  }
}
