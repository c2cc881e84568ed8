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
  readonly isError: boolean;
  readonly isCut: boolean;
  readonly sink: Sink;
  readonly bytes: Buffer;
  /** The number of replies that end in `bytes`, and that of the socket's replies up to there. */
  readonly completed: number;
  readonly repliedCount: number;
  /** The first probe that covers it, or 0 if it waits only for the earlier replies of its client. */
  readonly probeNumber: number;
}

/**
 * The replies on a shared connection that may show an unconfirmed write (see `unconfirmed-keys.ts`). They wait for the
 * next probe, and so do the later replies of the same client. Those of other clients pass them.
 */
export class HeldReads<Source extends Connection, Sink extends ReplyReceiver<Source> & OrderedSink>
  implements AckWaiter, ReplyHolder<Sink>
{
  readonly isCheck = true;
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
  /** Oldest first. `#bytes` is their total size. */
  readonly #held = new Set<Delivery<Sink>>();
  #bytes = 0;
  /** The number of held deliveries by the client, or else the sink, whose replies must stay in order. */
  readonly #owners = new Map<object, number>();
  /** The number of probes that have started for this object. */
  #probeCount = 0;
  /** True if this object is registered for the next probe. Cleared by `seal`. */
  #isCovered = false;

  constructor(connection: Source, gate: ConnectionGate, keys: CommandKeys) {
    this.#connection = connection;
    this.#gate = gate;
    this.#keys = keys;
  }

  get isEmpty(): boolean {
    return this.#held.size === 0;
  }

  /** Checks whether a sink's next reply has to wait for one that is held. */
  delays(sink: Sink | null): boolean {
    return this.#held.size > 0 && sink !== null && this.#owners.has(sink.owner ?? sink);
  }

  /**
   * Prepares for the replies that `demux` is about to deliver.
   * @param isConfirmed True if they need no check, because a probe has covered them or the server is a replica.
   */
  watch(demux: ReplyDemux<Source, Sink>, isConfirmed: boolean): void {
    this.#demux = demux;
    this.#isChecking = !isConfirmed && this.#gate.unconfirmed.needsChecks();
    demux.holder = this.#isChecking || this.#held.size > 0 ? this : null;
  }

  hold(
    sink: Sink,
    buffer: Buffer,
    start: number,
    end: number,
    completed: number,
    isContinued: boolean,
  ): boolean {
    const { repliedCount, isError, isCut } = this.#demux!;
    // A command has run by the time its reply begins, so the first part of a reply decides for the others.
    const isChecked = this.#isChecking && !isContinued && sink.isInternal !== true;
    const isMarked = this.#keys.settle(repliedCount + Number(isCut), isChecked);
    if (!isMarked && !this.delays(sink)) return false;
    const bytes = Buffer.from(buffer.subarray(start, end));
    const probeNumber = isMarked ? this.#probeCount + 1 : 0;
    const held = { sink, bytes, completed, repliedCount, isError, isCut, probeNumber };
    this.#held.add(held);
    this.#account(held, 1);
    if (this.#bytes > MAX_BUFFERED_BYTES) this.#connection.pauseReading(true);
    if (isMarked && !this.#isCovered) this.#gate.acks.cover(this);
    this.#isCovered ||= isMarked;
    return true;
  }

  seal(): void {
    this.#isCovered = false;
    this.#probeCount++;
  }

  /** Delivers the replies that the probe has covered, and those that waited only for them. */
  release(isReplicated: boolean): void {
    // Without the replicas, only the permit shows that no other server has become the master.
    if (!isReplicated && !this.#gate.isOpen) return this.abort('lost');
    if (this.#bytes > MAX_BUFFERED_BYTES) this.#connection.pauseReading(false);
    const waiting = new Set<object>();
    // A sink may close the connection, which empties the set.
    for (const held of this.#held) {
      const owner = held.sink.owner ?? held.sink;
      if (held.probeNumber > this.#probeCount) waiting.add(owner);
      if (waiting.has(owner)) continue;
      this.#held.delete(held);
      this.#account(held, -1);
      this.current = held;
      held.sink.onReplyBytes(this.#connection, held.bytes, 0, held.bytes.length, held.completed);
      this.current = null;
    }
    this.#connection.onReleased();
  }

  /** Closes the connection if any replies depended on the probe that has failed. */
  abort(loss: 'lost' | 'timeout'): void {
    const [oldest] = this.#held;
    if (oldest !== undefined && oldest.probeNumber <= this.#probeCount)
      this.#connection.abort(loss);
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
