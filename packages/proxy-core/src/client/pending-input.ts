// A server's slow log names only the proxy's shared connection. To find the real client, the proxy keeps a copy of
// commands that may be slow until their replies arrive. This is best effort: input beyond the limits is not kept.
import type { Principal } from '../auth/principal.ts';
import type { Block } from '../protocol/block-pool.ts';
import type { Client } from '../request/context.ts';
import type { Session } from '../session/session.ts';

/** A batch of up to this size is kept even beyond `KEPT_BYTES_MAX`. */
const SMALL_BYTES = 4096;
/** Input beyond this size of a batch is not kept. */
const BATCH_BYTES_MAX = 512 * 1024;
/** Limits the batches that one thread keeps at once. */
const BATCHES_MAX = 2048;
/** Limits the input in those batches, which blocked clients can hold for ever. */
const KEPT_BYTES_MAX = 16 * 1024 * 1024;

const NOBODY: Principal = { user: null, permissions: 0 };

/** Commands that one client sent together. The objects are reused through `freeBatches`. */
class Batch {
  /** The copied commands, or `null` if there are none. It has room for `capacity` bytes, and `length` are used. */
  block: Block | null = null;
  capacity = 0;
  length = 0;
  /** When the first command was added, on the monotonic clock. */
  startMs: number = Number.NaN;
  /** The batch is complete when the client has had this many replies. */
  dueAt = 0;
  /** The next batch in the client's queue or in the free list. */
  next: Batch | null = null;
  /** Who sent the commands. */
  principal: Principal = NOBODY;
  name = '';
  keyPrefix = '';
}

/** The head of this thread's list of unused batches. */
let freeBatches: Batch | null = null;
/** How often a new batch was needed. Only the first `BATCHES_MAX` are created. */
let batchCount = 0;
/** The sum of the lengths of all batches in use. */
let keptBytes = 0;

/** Keeps a client's input until it has its replies, and passes it to `SlowCallers` if they took long. */
export class PendingInput {
  readonly #client: Client;
  /** The batch whose commands have not all been sent, as in a transaction. */
  #open: Batch | null = null;
  /** The oldest batch that waits for replies, or `null` if none does. `#last` is valid only while this is set. */
  #first: Batch | null = null;
  #last: Batch | null = null;
  /** Number of replies so far, which `Batch.dueAt` is compared with. */
  #replied = 0;

  constructor(client: Client) {
    this.#client = client;
  }

  /** Copies the complete commands in `bytes[0, length)`. */
  add(bytes: Buffer, length: number): void {
    const { loop, slowLog } = this.#client.context;
    // A negative threshold disables the slow log.
    if (slowLog.settings.slowerThanUs < 0) return;
    const { session } = this.#client;
    // A batch has one sender. The previous sender's commands already have their replies, hence 0.
    if (this.#open !== null && !hasSameSender(this.#open, session)) this.#end(this.#open, 0);
    const batch = (this.#open ??= acquireBatch(loop.clock.monotonicMs(), session));
    if (batch === null || batch.length + length > BATCH_BYTES_MAX) return;
    const end = batch.length + length;
    if (end > SMALL_BYTES && keptBytes + length > KEPT_BYTES_MAX) return;
    keptBytes += length;
    if (end > batch.capacity) {
      const { block: full } = batch;
      // Leave room for as much again as the batch had, so that a long transaction is not copied for each command.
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

  /** Ends the open batch, except within MULTI. Must be called when no command of the client waits to be dispatched. */
  endBatch(): void {
    const batch = this.#open;
    if (batch !== null && this.#client.session.transaction === null)
      this.#end(batch, this.#client.pendingReplies);
  }

  /** Queues the open batch until `pendingReplies` more replies have arrived. */
  #end(batch: Batch, pendingReplies: number): void {
    this.#open = null;
    batch.dueAt = this.#replied + pendingReplies;
    if (this.#first === null || this.#last === null) this.#first = batch;
    else this.#last.next = batch;
    this.#last = batch;
    // Release the batch at once if it waits for no reply.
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

  /** Releases all batches after a disconnect, and reports those that have waited long. */
  close(): void {
    if (this.#open !== null) this.#release(this.#open);
    this.#open = null;
    this.onReplies(this.#client.pendingReplies);
  }

  /** Reports the batch if its replies were slow, and returns it to the free list. */
  #release(batch: Batch): void {
    const { loop, slowLog, clock } = this.#client.context;
    const { block } = batch;
    const waitedMs = clock.monotonicMs() - batch.startMs;
    if (block !== null && waitedMs >= slowLog.callerWaitMs) this.#record(batch, block, waitedMs);
    keptBytes -= batch.length;
    if (block !== null) loop.arena.blocks.release(block);
    batch.block = null;
    batch.principal = NOBODY;
    batch.capacity = 0;
    batch.length = 0;
    batch.next = freeBatches;
    freeBatches = batch;
  }

  // Cold path: the client has had to wait.
  #record(batch: Batch, block: Block, waitedMs: number): void {
    const { peer, isClosed, context } = this.#client;
    const input = block.bytes.subarray(block.start, block.end);
    context.slowLog.callers.record(
      { peer, isClosed, session: batch },
      input,
      context.clock.now(),
      waitedMs,
    );
  }
}

/**
 * Checks whether the session still has the batch's user, name and tenant. One check per dispatch is enough, because a
 * command that changes them first waits for the earlier replies.
 */
function hasSameSender(
  batch: Batch,
  { principal, details: { name }, keyPrefix }: Session,
): boolean {
  return (
    batch.principal.user === principal.user && batch.name === name && batch.keyPrefix === keyPrefix
  );
}

/** Returns an empty batch, or `null` if `BATCHES_MAX` are in use. */
function acquireBatch(startMs: number, session: Session): Batch | null {
  const batch = freeBatches ?? (batchCount++ < BATCHES_MAX ? new Batch() : null);
  if (batch === null) return null;
  freeBatches = batch.next;
  batch.next = null;
  batch.startMs = startMs;
  batch.principal = session.principal;
  batch.name = session.details.name;
  batch.keyPrefix = session.keyPrefix;
  return batch;
}
