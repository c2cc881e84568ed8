import { REPLY_UNCONFIRMED } from '../protocol/failure-replies.ts';
import type { CommandKeys } from './command-keys.ts';
import type { ConnectionGate } from './connection-gate.ts';
import type { ReplyDemux, ReplyHolder, ReplyReceiver } from './reply-demux.ts';
import type { OrderedSink, PendingRun } from './resend-rules.ts';
import { type AckWaiter, type HoldingConnection, MAX_BUFFERED_BYTES } from './ack-waiter.ts';

interface Connection extends HoldingConnection {
  /** Called after held replies have been delivered. */
  onReleased(): void;
}

/** One call of a sink's `onReplyBytes`. `isError` and `isCut` are what the connection reports during it. */
interface Delivery<Sink> {
  readonly sink: Sink;
  bytes: Buffer;
  isError: boolean;
  readonly isCut: boolean;
  /** The number of replies that end in `bytes`, and that of the socket's replies up to there. */
  readonly completed: number;
  readonly repliedCount: number;
  /**
   * For a marked reply or a part of one, the count of marked replies up to it. It is 0 for replies that wait only for
   * earlier ones of their client.
   */
  position: number;
}

/** A long run is checked in steps, because its later replies may not have arrived. */
const CHECKED_MAX = 256;

/**
 * The replies on a shared connection that may show an unconfirmed write (see `unconfirmed-keys.ts`). They wait for a
 * receipt, and so do the later replies of the same client. Those of other clients pass them.
 */
export class HeldReads<Source extends Connection, Sink extends ReplyReceiver<Source> & OrderedSink>
  implements AckWaiter, ReplyHolder<Sink>
{
  /** The delivery that is being made, or `null`. */
  current: Delivery<Sink> | null = null;
  /** The number of complete replies that are held. */
  count = 0;
  readonly #connection: Source;
  readonly #gate: ConnectionGate;
  readonly #keys: CommandKeys;
  /** The state of the last `watch`. */
  #demux: ReplyDemux<Source, Sink> | null = null;
  #isChecking = false;
  /** The result of the last `limit`: the `position` of the next delivery, and whether that continues a reply. */
  #position = 0;
  #isContinued = false;
  /** True if a marked reply has failed before all of it has arrived. */
  #isDropping = false;
  /** Oldest first. `#bytes` is their total size. */
  readonly #held = new Set<Delivery<Sink>>();
  #bytes = 0;
  /** The number of held deliveries by the client, or else the sink, whose replies must stay in order. */
  readonly #owners = new Map<object, number>();
  /** The positions of the last marked reply, and of the last that may be delivered. */
  #markedCount = 0;
  #releasedCount = 0;

  constructor(connection: Source, gate: ConnectionGate, keys: CommandKeys) {
    this.#connection = connection;
    this.#gate = gate;
    this.#keys = keys;
  }

  get isEmpty(): boolean {
    return this.#held.size === 0;
  }

  /** Checks whether a sink's next reply, or the rest of it, is kept from the sink. */
  delays(sink: Sink | null): boolean {
    if (this.#isDropping) return true;
    return this.#held.size > 0 && sink !== null && this.#owners.has(sink.owner ?? sink);
  }

  /**
   * Prepares for the replies that `demux` is about to deliver.
   * @param isConfirmed True if they need no check, because a receipt has covered them or the server is a replica.
   */
  watch(demux: ReplyDemux<Source, Sink>, isConfirmed: boolean): void {
    this.#demux = demux;
    this.#isChecking = !isConfirmed && this.#gate.unconfirmed.needsChecks();
    demux.holder = this.#isChecking || this.#held.size > 0 || this.#isDropping ? this : null;
  }

  /** A command has run by the time its reply begins, so that is when its keys are checked. */
  limit(sink: Sink, count: number): number {
    const { repliedCount, isCut } = this.#demux!;
    this.#isContinued = isCut;
    if (isCut) return 1;
    this.#position = 0;
    if (!this.#isChecking || sink.ignoresMarks === true) return count;
    this.#keys.settle(repliedCount);
    const last = repliedCount + Math.min(count, CHECKED_MAX);
    const unmarkedCount = Math.min(this.#keys.findMarkedRead(last) - 1, last) - repliedCount;
    if (unmarkedCount > 0) return unmarkedCount;
    this.#position = ++this.#markedCount;
    this.#gate.acks.cover(this, this.#position);
    return 1;
  }

  hold(sink: Sink, buffer: Buffer, start: number, end: number, completed: number): boolean {
    if ((this.#position === 0 || this.#isContinued) && !this.delays(sink)) return false;
    const { repliedCount, isError, isCut } = this.#demux!;
    const bytes = Buffer.from(buffer.subarray(start, end));
    const held = {
      sink,
      bytes,
      isError,
      isCut,
      completed,
      repliedCount,
      position: this.#position,
    };
    this.#held.add(held);
    this.#account(held, 1);
    if (this.#bytes > MAX_BUFFERED_BYTES) this.#connection.pauseReading(true);
    return true;
  }

  /** Called after `demux` has delivered. Marked replies fail at once while writes do, because no replica responds. */
  afterDelivery(): void {
    if (this.#held.size > 0 && (this.#isDropping || this.#gate.acks.refusesWrites)) this.#expire();
  }

  /** Delivers the marked replies up to `position`, and those that waited only for them. */
  release(position: number, isReplicated: boolean): void {
    // Without the replicas, only the permit shows that no other server has become the master.
    if (!isReplicated && !this.#gate.isOpen) return this.abort(position, 'lost');
    this.#releasedCount = position;
    this.#deliver();
  }

  #deliver(): void {
    if (this.#bytes > MAX_BUFFERED_BYTES) this.#connection.pauseReading(false);
    const waiting = new Set<object>();
    // A sink may close the connection, which empties the set.
    for (const held of this.#held) {
      const owner = held.sink.owner ?? held.sink;
      if (held.position > this.#releasedCount) waiting.add(owner);
      if (waiting.has(owner)) continue;
      this.#held.delete(held);
      this.#account(held, -1);
      this.current = held;
      held.sink.onReplyBytes(this.#connection, held.bytes, 0, held.bytes.length, held.completed);
      this.current = null;
    }
    this.#connection.onReleased();
  }

  /** Ends a wait that has failed. If the master is lost, closing the connection has the reads sent again. */
  abort(position: number, loss: 'lost' | 'timeout'): void {
    const [oldest] = this.#held;
    if (oldest === undefined || oldest.position > position) return;
    if (loss === 'timeout') this.#expire();
    else this.#connection.abort(loss);
  }

  // Cold path: only while no replica responds.
  /** Replaces every marked reply with an error, and delivers all replies. */
  #expire(): void {
    for (const held of this.#held) {
      if (held.position === 0) continue;
      this.#account(held, -1);
      this.#isDropping = held.completed === 0;
      if (this.#isDropping) this.#held.delete(held);
      else
        this.#account(
          Object.assign(held, { bytes: REPLY_UNCONFIRMED, isError: true, position: 0 }),
          1,
        );
    }
    this.#connection.pauseReading(false);
    this.#deliver();
  }

  /** Returns how many of the socket's `repliedCount` replies are not older than the oldest that is held. */
  countSinceOldest(repliedCount: number): number {
    if (this.#held.size === 0) return 0;
    const oldest = this.#held.values().next().value!;
    return repliedCount - oldest.repliedCount + oldest.completed;
  }

  // Cold path: once per lost connection.
  /** Discards the replies, and removes and returns all runs from the oldest of them to the end of the queue. */
  takeRuns({ repliedCount, queue }: ReplyDemux<Source, Sink>): PendingRun<Sink>[] {
    const runs: PendingRun<Sink>[] = [];
    let listed = repliedCount - this.countSinceOldest(repliedCount);
    for (const held of this.#held) {
      runs.push({ sink: null, count: held.repliedCount - held.completed - listed });
      runs.push({ sink: held.sink, count: held.completed });
      listed = held.repliedCount;
      this.#account(held, -1);
    }
    this.#held.clear();
    this.#isDropping = false;
    runs.push({ sink: null, count: repliedCount - listed });
    return runs.filter(({ count }) => count > 0).concat(queue.takeAll());
  }

  #account({ sink, bytes, completed }: Delivery<Sink>, sign: 1 | -1): void {
    const owner = sink.owner ?? sink;
    const count = (this.#owners.get(owner) ?? 0) + sign;
    if (count === 0) this.#owners.delete(owner);
    else this.#owners.set(owner, count);
    this.#bytes += sign * bytes.length;
    this.count += sign * completed;
  }
}
