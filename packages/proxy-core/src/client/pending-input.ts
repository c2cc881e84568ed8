import type { Block } from '../protocol/block-pool.ts';
import type { Client } from '../request/context.ts';

/** A batch of up to this size is kept even beyond `KEPT_BYTES_MAX`. */
const SMALL_BYTES = 4096;
/** Input beyond this size of a batch is not kept. */
const BATCH_BYTES_MAX = 512 * 1024;
/** Limits the batches that one thread keeps at once. */
const BATCHES_MAX = 2048;
/** Limits the input in those batches, which blocked clients can hold for ever. */
const KEPT_BYTES_MAX = 16 * 1024 * 1024;

class Batch {
  block: Block | null = null;
  capacity = 0;
  length = 0;
  startMs: number = Number.NaN;
  /** The batch is complete when the client has had this many replies. */
  dueAt = 0;
  next: Batch | null = null;
}

let freeBatches: Batch | null = null;
let batchCount = 0;
let keptBytes = 0;

/** Keeps a client's input until it has its replies, and passes it to `SlowCallers` if they took long. */
export class PendingInput {
  readonly #client: Client;
  /** The batch whose commands have not all been sent, as in a transaction. */
  #open: Batch | null = null;
  #first: Batch | null = null;
  #last: Batch | null = null;
  #replied = 0;

  constructor(client: Client) {
    this.#client = client;
  }

  /** Copies the complete commands in `bytes[0, length)`. */
  add(bytes: Buffer, length: number): void {
    const { loop, slowLog } = this.#client.context;
    if (slowLog.settings.slowerThanUs < 0) return;
    const batch = (this.#open ??= acquireBatch(loop.clock.monotonicMs()));
    if (batch === null || batch.length + length > BATCH_BYTES_MAX) return;
    const end = batch.length + length;
    if (end > SMALL_BYTES && keptBytes + length > KEPT_BYTES_MAX) return;
    keptBytes += length;
    if (end > batch.capacity) {
      const { block: full } = batch;
      batch.capacity = batch.length + end;
      batch.block = loop.arena.blocks.acquire(batch.capacity);
      if (full !== null) {
        batch.block.append(full.bytes, full.start, full.end);
        loop.arena.blocks.release(full);
      }
    }
    batch.block?.append(bytes, 0, length);
    batch.length = end;
  }

  /** Must be called when no command of the client waits to be dispatched. */
  endBatch(): void {
    const batch = this.#open;
    if (batch === null || this.#client.session.transaction !== null) return;
    this.#open = null;
    batch.dueAt = this.#replied + this.#client.pendingReplies;
    if (this.#first === null || this.#last === null) this.#first = batch;
    else this.#last.next = batch;
    this.#last = batch;
    this.onReplies(0);
  }

  onReplies(count: number): void {
    this.#replied += count;
    while (this.#first !== null && this.#first.dueAt <= this.#replied) {
      const batch: Batch = this.#first;
      this.#first = batch.next;
      this.#release(batch);
    }
  }

  close(): void {
    if (this.#open !== null) this.#release(this.#open);
    this.#open = null;
    this.onReplies(this.#client.pendingReplies);
  }

  #release(batch: Batch): void {
    const { clock, loop, slowLog } = this.#client.context;
    const { block } = batch;
    const waitedMs = clock.monotonicMs() - batch.startMs;
    if (block !== null && waitedMs >= slowLog.callerWaitMs)
      slowLog.callers.record(
        this.#client,
        block.bytes.subarray(block.start, block.end),
        clock.now(),
        waitedMs,
      );
    keptBytes -= batch.length;
    if (block !== null) loop.arena.blocks.release(block);
    batch.block = null;
    batch.capacity = 0;
    batch.length = 0;
    batch.next = freeBatches;
    freeBatches = batch;
  }
}

function acquireBatch(startMs: number): Batch | null {
  const batch = freeBatches ?? (batchCount++ < BATCHES_MAX ? new Batch() : null);
  if (batch === null) return null;
  freeBatches = batch.next;
  batch.next = null;
  batch.startMs = startMs;
  return batch;
}
