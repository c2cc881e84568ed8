// Keeps writes in their order of arrival across the connections and threads that lead to one shard. Otherwise a write
// whose client has timed out could run after the one that the client sends next, on another connection.
//
// Invariant: a write is not sent while another connection has an unanswered command that arrived over `SLACK_MS` before
// it. It does not matter where that command waits: for a lease, a replica or a connection, or in the socket of a stalled
// server. The oldest command waits for no other, so there is no deadlock.
//
// A client that closes without its replies raises a barrier, behind which there is no slack. So on one proxy, the order
// holds however short the client's timeout is.
//
// Clients need not be known, so this includes those of other proxies. For the commands that have not reached the
// connections of their shard's proxy, see `abandoned-writes.ts`.
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { ShardQueue } from '../event-loop/oldest-commands.ts';
import { containsWrite } from './command-keys.ts';
import { RunQueue } from './run-queue.ts';

/**
 * Longer than a healthy shard takes to reply, so that nothing waits for one, and shorter than a client's timeout. Twice the
 * shard's usual latency is added. Otherwise the writes for a distant shard or replica would take turns.
 */
const SLACK_MS = 100;
/** How much a burst of slow replies can raise the usual latency, so that a stall hardly does. */
const LATENCY_STEP_MS = 50;
/** How much the usual latency falls per millisecond without a slow reply. */
const LATENCY_DECAY = 0.1;
/** How often the other threads' times are read while a write waits. */
const POLL_MS = 2;

/** The part of `BackendConnection` that the order needs. */
interface Connection {
  readonly unansweredCount: number;
  /** True if its replies are late for a reason that says nothing about the shard. */
  readonly isExcused: boolean;
  sendHeld(): void;
}

/** Records when the pending commands of one connection arrived, and decides when its writes may be sent. */
export class ArrivalOrder {
  /** The arrival of the oldest command that other connections must wait for, or `Infinity`. */
  oldestMs: number = Infinity;
  readonly #loop: DataLoop;
  readonly #connection: Connection;
  readonly #shard: ShardQueue;
  /** The arrival of each pending command. Answered ones remain until the next `update`. */
  readonly #arrivals = new RunQueue<number>();
  #newestMs = 0;
  /** When a batch that had waited was last written. That wait is no part of the shard's latency. */
  #releasedMs = 0;
  /** The writes that have arrived until this time do not wait. */
  #waivedUntilMs = -Infinity;

  /** @param name Identifies the shard among all backends. */
  constructor(loop: DataLoop, connection: Connection, name: string) {
    this.#loop = loop;
    this.#connection = connection;
    this.#shard = loop.oldestCommands.getQueue(name);
  }

  /** True if the pending commands have arrived too far apart to be sent as one batch. */
  get isSpread(): boolean {
    const oldestMs = this.#arrivals.headSink() ?? Infinity;
    return (
      this.#newestMs - oldestMs > SLACK_MS / 2 || oldestMs <= this.#loop.oldestCommands.barrierMs
    );
  }

  /** Records commands that have just become pending. The clock is read only if they start a batch. */
  add(count: number, startsBatch: boolean): void {
    if (startsBatch) this.#newestMs = this.#loop.clock.now();
    this.#arrivals.push(this.#newestMs, count, true);
    if (startsBatch) this.update();
  }

  /** Like `add`, for resent commands. Those that this connection has lost keep the times of its last ones. */
  addResent(): void {
    const count = this.#connection.unansweredCount - this.#arrivals.total;
    if (count > 0) this.add(count, true);
  }

  /** Forgets the commands that are no longer pending, and tells the other connections. */
  update(): void {
    const arrivals = this.#arrivals;
    const { unansweredCount: pending, isExcused } = this.#connection;
    if (arrivals.total > pending && this.oldestMs < Infinity) this.#recordLatency(this.oldestMs);
    while (arrivals.total > pending)
      arrivals.take(Math.min(arrivals.headCount(), arrivals.total - pending));
    const oldestMs = isExcused ? Infinity : (arrivals.headSink() ?? Infinity);
    if (oldestMs === this.oldestMs) return;
    const { busy, times } = this.#shard;
    if (this.oldestMs === Infinity) busy.push(this);
    else if (oldestMs === Infinity) {
      busy[busy.indexOf(this)] = busy.at(-1)!;
      busy.pop();
    }
    this.oldestMs = oldestMs;
    times[this.#loop.oldestCommands.loopIndex] = Math.min(oldestMs, this.#findOldestNeighborMs());
  }

  /**
   * Checks whether a batch has to wait. If so, the connection's `sendHeld` is called when that may have changed.
   * @param position The number of pending commands before the batch.
   */
  holds(bytes: Buffer, position: number): boolean {
    const oldestMs = this.#findOldestMs();
    // Only a slow shard gets any further.
    const { barrierMs, loopIndex } = this.#loop.oldestCommands;
    if (oldestMs >= this.#newestMs - SLACK_MS && oldestMs > barrierMs) return false;
    this.update();
    const arrivalMs = this.#arrivals.findSink(position) ?? this.#newestMs;
    const othersMs = Math.min(this.#findOldestMs(loopIndex), this.#findOldestNeighborMs());
    const slackMs = othersMs <= barrierMs ? 0 : SLACK_MS + 2 * this.#shard.latencyMs;
    if (othersMs >= arrivalMs - slackMs) return false;
    if (arrivalMs <= this.#waivedUntilMs) return false;
    if (!containsWrite(bytes, 0, bytes.length, this.#loop.sentDiscovered)) return false;
    if (this.#shard.waiters.size === 0) this.#wakeAfter(oldestMs);
    this.#shard.waiters.add(this.#connection);
    return true;
  }

  /** Called when a batch that has waited is written. */
  onRelease(): void {
    this.#releasedMs = this.#loop.clock.now();
  }

  /** Tracks the recent peak of the shard's latency. It rises no faster than time passes. */
  #recordLatency(arrivalMs: number): void {
    const shard = this.#shard;
    const nowMs = this.#loop.clock.now();
    const elapsedMs = Math.max(0, nowMs - shard.sampledMs);
    const latencyMs = nowMs - Math.max(arrivalMs, this.#releasedMs);
    const peakMs = Math.max(0, latencyMs, shard.latencyMs - LATENCY_DECAY * elapsedMs);
    shard.latencyMs = Math.min(peakMs, shard.latencyMs + Math.min(elapsedMs, LATENCY_STEP_MS));
    shard.sampledMs = nowMs;
  }

  /** Sends the writes that wait, because a script blocks the server, which will reject them with BUSY. */
  waive(): void {
    this.#waivedUntilMs = this.#newestMs;
    this.#connection.sendHeld();
  }

  /** Returns the arrival of the shard's oldest unanswered command, in all event loops but `skippedIndex`. */
  #findOldestMs(skippedIndex = -1): number {
    const { times } = this.#shard;
    let ms = Infinity;
    for (let i = 0; i < times.length; i++) if (i !== skippedIndex) ms = Math.min(ms, times[i]!);
    return ms;
  }

  /** Like `#findOldestMs`, for the other connections of this event loop. */
  #findOldestNeighborMs(): number {
    let ms = Infinity;
    for (const each of this.#shard.busy) if (each !== this) ms = Math.min(ms, each.oldestMs);
    return ms;
  }

  // Cold path: only while a write waits.
  /** Lets all waiters try again once the shard's oldest command is no longer the one that arrived at `oldestMs`. */
  #wakeAfter(oldestMs: number): void {
    this.#loop.clock.after(POLL_MS, () => {
      if (this.#findOldestMs() === oldestMs) return this.#wakeAfter(oldestMs);
      const waiters = [...this.#shard.waiters];
      this.#shard.waiters.clear();
      for (const connection of waiters) connection.sendHeld();
    });
  }
}
