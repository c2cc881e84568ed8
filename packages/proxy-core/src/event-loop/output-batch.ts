// The last buffer before the sockets of clients.

import { type Arena, SLAB_BYTES, type Slab } from '../sockets/slab.ts';
import { copyToRetain } from '../protocol/retained-memory.ts';

/** Output of this size is written straight from its source, unless it can join earlier output in the slab. */
const DIRECT_BYTES_MIN = 32_768;

export interface OutputTarget {
  /** True if earlier bytes are still queued for the socket. */
  readonly isBacklogged: boolean;
  /**
   * Writes bytes to the client.
   * @returns `true` if the kernel accepted all of them, so that the caller may reuse the memory. Otherwise the
   * socket owns it, and returns `slab` to the arena once it is written.
   */
  send(bytes: Uint8Array, slab: Slab | null): boolean;
  /** Writes as much of `bytes[start, end)` as is possible without retaining it, and returns the number of bytes. */
  trySend?(bytes: Uint8Array, start: number, end: number): number;
}

/**
 * Batches replies for one client at a time, in a slab shared by the event loop. The replies to a pipeline usually
 * arrive together, so they go out in one write.
 */
export class ClientOutput {
  readonly #arena: Arena;
  /** The pooled buffer with the current batch. It is replaced if a socket keeps it for a queued write. */
  #slab: Slab;
  /** The client that the bytes in the slab belong to, or `null` after a flush. */
  #target: OutputTarget | null = null;

  #isFlushQueued = false;
  readonly #flushQueued = (): void => {
    this.#isFlushQueued = false;
    this.flush();
  };

  constructor(arena: Arena) {
    this.#arena = arena;
    this.#slab = arena.acquire();
  }

  /** Adds `bytes[start, end)` to the output of `target`. The memory is not accessed after the call. */
  append(target: OutputTarget, bytes: Uint8Array, start: number, end: number): void {
    if (target !== this.#target) {
      this.flush();
      this.#target = target;
    }
    if (end - start >= DIRECT_BYTES_MIN && this.#slab.length === 0)
      start += target.trySend?.(bytes, start, end) ?? 0;
    const size = end - start;
    if (size > SLAB_BYTES - this.#slab.length) {
      this.flush();
      this.#target = target;
      if (size > SLAB_BYTES) {
        target.send(Buffer.from(bytes.subarray(start, end)), null);
        return;
      }
    }
    this.#slab.append(bytes, start, end);
  }

  /** Appends bytes that will not be modified afterwards. Large ones are written without copying. */
  appendShared(target: OutputTarget, bytes: Uint8Array): void {
    if (bytes.length > SLAB_BYTES) {
      this.flush();
      target.send(bytes, null);
    } else this.append(target, bytes, 0, bytes.length);
  }

  /** Flushes before any further I/O, but after the promise callbacks that are due, whose replies can share the write. */
  flushAfterPromises(): void {
    if (!this.#isFlushQueued) process.nextTick(this.#flushQueued);
    this.#isFlushQueued = true;
  }

  /** Writes the batch to its client. Must be called at the end of each read callback. */
  flush(): void {
    const target = this.#target;
    const slab = this.#slab;
    this.#target = null;
    if (target === null || slab.length === 0) return;
    const view = slab.view();
    // A backlogged socket gets a copy, so that a slow client does not tie up a whole slab for each small write.
    if (target.isBacklogged) target.send(copyToRetain(view), null);
    else if (!target.send(view, slab)) this.#slab = this.#arena.acquire();
    slab.length = 0;
  }
}
