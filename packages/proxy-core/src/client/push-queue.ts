import type { OutputTarget } from '../event-loop/output-batch.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import { STEP_COST } from '../event-loop/turn-budget.ts';
import { SLAB_BYTES, type Slab } from '../sockets/slab.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';
import { packToRetain } from '../protocol/retained-memory.ts';

/** The array is compacted once this many leading entries have been consumed. */
const COMPACT_THRESHOLD = 1024;
/** Frames that have to wait are packed once there are this many. */
const PACK_THRESHOLD = 32;
/** What queueing a frame costs in the turn budget, which limits the work per event loop iteration (turn). */
const FRAME_COST = 16;
/** Replaces a written frame in the queue, so that the frame can be garbage collected. */
const WRITTEN = new Uint8Array(0);

export interface PushTarget {
  readonly isClosed: boolean;
  /** True if the output so far ends in the middle of a reply. */
  readonly isMidReply: boolean;
  /** True if earlier bytes are still queued for the socket. */
  readonly isBacklogged: boolean;
  /** Writes bytes even if replies are turned off. Returns `true` if the caller may reuse their memory. */
  transmit(bytes: Uint8Array, slab: Slab | null): boolean;
}

/**
 * Queues Pub/Sub messages and other push frames for one client. They are written together at the end of the event
 * loop iteration, or of a later one under load, and never in the middle of a reply. All recipients share a frame,
 * unless it has to wait and takes much more memory than its length.
 */
export class PushQueue implements OutputTarget, TurnFlush {
  /** Total length of the frames that have not been written. */
  bufferedBytes = 0;
  readonly #loop: DataLoop;
  readonly #target: PushTarget;
  /** The queue, oldest first. The entries before the index `#first` have been written. */
  #frames: Uint8Array[] = [];
  #first = 0;
  /** Number of frames added since the last packing, of which some may have been written. */
  #unpackedCount = 0;
  /** True while a call of `flushTurn` is due, at the end of this turn or through the turn budget. */
  #isFlushScheduled = false;
  readonly #flushLater = (): void => this.flushTurn();

  constructor(loop: DataLoop, target: PushTarget) {
    this.#loop = loop;
    this.#target = target;
  }

  get isBacklogged(): boolean {
    return this.#target.isBacklogged;
  }

  /** Enqueues a complete frame, which must not be modified afterwards. */
  add(frame: Uint8Array): void {
    this.#frames.push(frame);
    this.#unpackedCount++;
    this.#loop.budget.charge(FRAME_COST);
    this.bufferedBytes += frame.length;
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    this.#loop.flushAtTurnEnd(this);
  }

  flushTurn(): void {
    const { budget } = this.#loop;
    // If this turn's time for pushes is up, or other clients are ahead, queue up for a later turn.
    if (budget.isSpent(budget.pushes)) return budget.defer(budget.pushes, this.#flushLater);
    this.#isFlushScheduled = false;
    const { bufferedBytes } = this;
    this.flush();
    budget.charge(STEP_COST + bufferedBytes - this.bufferedBytes);
    // The remaining frames have to wait. Pack them into fewer buffers, because many small ones take far more memory
    // than the output limits count.
    this.#unpackedCount = Math.min(this.#unpackedCount, this.#frames.length - this.#first);
    if (this.#unpackedCount < PACK_THRESHOLD) return;
    for (const frame of packToRetain(this.#frames.splice(-this.#unpackedCount)))
      this.#frames.push(frame);
    this.#unpackedCount = 0;
  }

  /** Writes the queued frames if possible. With `isForced`, does so even if the socket is backlogged. */
  flush(isForced: boolean = false): void {
    while (this.#frames.length > this.#first && !this.#isBlocked(isForced)) {
      const frames = this.#dequeueBatch();
      const { output } = this.#loop;
      // Earlier replies must be written first.
      output.flush();
      if (frames.length === 1) {
        // Write the shared frame without copying it.
        for (const frame of frames) this.send(frame, null);
      } else {
        for (const frame of frames) output.append(this, frame, 0, frame.length);
        output.flush();
      }
    }
  }

  clear(): void {
    this.#frames = [];
    this.#first = 0;
    this.bufferedBytes = 0;
  }

  /** Also called by the event loop's `output`, with the frames that `flush` has joined in a slab. */
  send(bytes: Uint8Array, slab: Slab | null): boolean {
    return this.#target.transmit(bytes, slab);
  }

  #isBlocked(isForced: boolean): boolean {
    const target = this.#target;
    return target.isClosed || target.isMidReply || (target.isBacklogged && !isForced);
  }

  /** Dequeues as many frames as fit into one slab, but at least one. */
  #dequeueBatch(): readonly Uint8Array[] {
    const frames = this.#frames;
    let size = 0;
    let end = this.#first;
    for (; end < frames.length; end++) {
      const length = frames[end]?.length ?? 0;
      if (size > 0 && size + length > SLAB_BYTES) break;
      size += length;
    }
    this.bufferedBytes -= size;
    if (end === frames.length) {
      const rest = this.#first === 0 ? frames : frames.slice(this.#first);
      this.#frames = [];
      this.#first = 0;
      return rest;
    }
    const batch = frames.slice(this.#first, end);
    // Written frames no longer count, so they must not stay alive until the array is compacted.
    for (let i = this.#first; i < end; i++) frames[i] = WRITTEN;
    this.#first = end;
    if (end > COMPACT_THRESHOLD) {
      this.#frames = frames.slice(end);
      this.#first = 0;
    }
    return batch;
  }
}
