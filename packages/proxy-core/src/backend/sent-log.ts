// Keeps written commands so that they can be resent after a lost connection or a redirect. Commands are numbered from 1
// on each socket.

import type { RequestScanner } from '@undermoon/resp';
import type { CommandBatch, RetainedCommands } from './resend-rules.ts';
import { skipDelimiter } from './reply-delimiters.ts';
import type { Arena, Slab } from '../sockets/slab.ts';

const INITIAL_CAPACITY = 16;
/** Beyond this many batches, small ones are coalesced, since each slab occupies 64 KiB however little it contains. */
const COALESCE_THRESHOLD = 4;

/**
 * Retains the in-flight commands of one connection, oldest first, up to a byte limit. Slabs return to the arena
 * only after their replies have arrived, so commands usually need not be copied.
 *
 * ```text
 *     head
 *      v
 *   [ slab ·· #17 | slab ·· #33 | copy ·· #34 ]     each batch stores the number of its last command
 * ```
 */
export class SentLog {
  readonly #arena: Arena;
  readonly #bytesMax: number;
  /** A ring buffer of batches, in four parallel arrays. Each batch has either a slab or an entry in `#copies`. */
  #slabs: (Slab | null)[] = Array.from({ length: INITIAL_CAPACITY }, () => null);
  #copies: (Buffer | null)[] = Array.from({ length: INITIAL_CAPACITY }, () => null);
  /** The sequence number of each batch's last command. */
  #ends = new Float64Array(INITIAL_CAPACITY);
  /** The `DataLoop.runningMs` at which a reply to each batch was first lost, or -1 if none was. */
  #lostAt = new Float64Array(INITIAL_CAPACITY);
  /** The capacity minus 1. The capacity is a power of two, so `& mask` wraps an index around. */
  #mask = INITIAL_CAPACITY - 1;
  /** The index of the oldest of the `#count` batches. */
  #head = 0;
  #count = 0;
  #bytes = 0;
  /** Sequence number of the command preceding the oldest batch. */
  #start = 0;
  /** The command that `findCommand` found last: its sequence number, and its end within its batch. */
  #found = -1;
  #foundEnd = 0;

  constructor(arena: Arena, bytesMax: number) {
    this.#arena = arena;
    this.#bytesMax = bytesMax;
  }

  /** Size of the retained commands. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Retains a slab that has been written completely. `end` is the sequence number of its last command. */
  keepSlab(slab: Slab, end: number, lostAtMs: number): void {
    // Nothing is to be retained. Earlier batches were kept only while in the write queue, which is empty now.
    if (this.#bytesMax === 0) {
      this.#arena.release(slab);
      if (this.#count > 0) this.#trim(0);
      this.#start = end;
      return;
    }
    const last = (this.#head + this.#count - 1) & this.#mask;
    // Append to the previous slab if there are many batches, and both have the same time of loss.
    const before = this.#count < COALESCE_THRESHOLD ? null : this.#slabs[last]!;
    this.#bytes += slab.length;
    if (before !== null && this.#lostAt[last] === lostAtMs && before.appendSlab(slab)) {
      this.#ends[last] = end;
      this.#arena.release(slab);
    } else this.#push(slab, null, end, lostAtMs);
    if (this.#bytes > this.#bytesMax) this.#trim(0);
  }

  /** Retains bytes that the caller will not modify. `queuedBytes` is the size of the socket's write queue. */
  keepCopy(bytes: Buffer, end: number, lostAtMs: number, queuedBytes: number): void {
    this.#bytes += bytes.length;
    this.#push(null, bytes, end, lostAtMs);
    if (this.#bytes > this.#bytesMax) this.#trim(queuedBytes);
  }

  /** Releases the commands up to sequence number `replied`. */
  forget(replied: number): void {
    while (this.#count > 0 && this.#ends[this.#head]! <= replied) this.#drop();
  }

  // Cold path: once per lost connection.
  /**
   * Returns the retained commands, of which the last `unsentBytes` bytes never reached the kernel. The result is
   * valid until `clear`.
   */
  remains(replied: number, unsentBytes: number): RetainedCommands {
    const batches: CommandBatch[] = [];
    let sentBytes = this.#bytes - unsentBytes;
    for (let i = 0; i < this.#count; i++) {
      const index = (this.#head + i) & this.#mask;
      const bytes = this.#copies[index] ?? this.#slabs[index]!.view();
      const lostAtMs = this.#lostAt[index]!;
      const sent = Math.max(0, Math.min(bytes.length, sentBytes));
      batches.push({ bytes, sentBytes: sent, lostAtMs, wasSent: lostAtMs >= 0 });
      sentBytes -= bytes.length;
    }
    return { batches, repliedCount: replied - this.#start };
  }

  // Cold path: once per redirect.
  /** Returns a copy of a retained command. Consecutive commands are found without scanning their batch again. */
  copyCommand(sequenceNumber: number, scanner: RequestScanner): Buffer {
    const command = this.findCommand(sequenceNumber, scanner);
    if (command === null) throw new RangeError(`command ${sequenceNumber} was not retained`);
    return Buffer.from(command);
  }

  // Cold path: once per redirect or error.
  /** Like `copyCommand`, but returns a view, or `null` if the command was not retained. */
  findCommand(sequenceNumber: number, scanner: RequestScanner): Buffer | null {
    let before = this.#start;
    for (let i = 0; i < this.#count && sequenceNumber > before; i++) {
      const index = (this.#head + i) & this.#mask;
      if (this.#ends[index]! < sequenceNumber) {
        before = this.#ends[index]!;
        continue;
      }
      const bytes = this.#copies[index] ?? this.#slabs[index]!.view();
      // Scan the batch up to the command, starting after the previous result if that is earlier in the same batch.
      const canResume = this.#found > before && this.#found < sequenceNumber;
      let start = 0;
      let end = canResume ? this.#foundEnd : 0;
      for (let number = canResume ? this.#found : before; number < sequenceNumber; number++) {
        // A delimiter has no sequence number.
        start = skipDelimiter(bytes, end);
        end = scanner.scan(bytes, start, bytes.length);
      }
      this.#found = sequenceNumber;
      this.#foundEnd = end;
      return bytes.subarray(start, end);
    }
    return null;
  }

  /** Releases everything and restarts the sequence numbers at 0. */
  clear(): void {
    while (this.#count > 0) this.#drop();
    this.#start = 0;
    this.#found = -1;
  }

  #push(slab: Slab | null, copy: Buffer | null, end: number, lostAtMs: number): void {
    if (this.#count > this.#mask) this.#grow();
    const index = (this.#head + this.#count) & this.#mask;
    this.#slabs[index] = slab;
    this.#copies[index] = copy;
    this.#ends[index] = end;
    this.#lostAt[index] = lostAtMs;
    this.#count++;
  }

  /** Drops the oldest batches, except those still in the write queue: unsent commands can always be resent. */
  #trim(queuedBytes: number): void {
    while (this.#count > 0 && this.#bytes > this.#bytesMax) {
      if (this.#bytes - this.#getSize(this.#head) < queuedBytes) return;
      this.#drop();
    }
  }

  /** Removes the oldest batch, and returns its slab to the arena. */
  #drop(): void {
    const head = this.#head;
    const slab = this.#slabs[head]!;
    this.#bytes -= this.#getSize(head);
    this.#start = this.#ends[head]!;
    if (slab !== null) this.#arena.release(slab);
    this.#slabs[head] = null;
    this.#copies[head] = null;
    this.#head = (head + 1) & this.#mask;
    this.#count--;
  }

  #getSize(index: number): number {
    const slab = this.#slabs[index]!;
    return slab === null ? this.#copies[index]!.length : slab.length;
  }

  #grow(): void {
    const size = this.#mask + 1;
    const slabs: (Slab | null)[] = [];
    const copies: (Buffer | null)[] = [];
    const ends = new Float64Array(size * 2);
    const lostAt = new Float64Array(size * 2);
    for (let i = 0; i < size * 2; i++) {
      const from = (this.#head + i) & this.#mask;
      slabs.push(i < size ? this.#slabs[from]! : null);
      copies.push(i < size ? this.#copies[from]! : null);
      if (i >= size) continue;
      ends[i] = this.#ends[from]!;
      lostAt[i] = this.#lostAt[from]!;
    }
    this.#slabs = slabs;
    this.#copies = copies;
    this.#ends = ends;
    this.#lostAt = lostAt;
    this.#mask = size * 2 - 1;
    this.#head = 0;
  }
}
