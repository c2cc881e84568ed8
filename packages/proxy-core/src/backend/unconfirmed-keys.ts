// A read waits exactly when its data is unconfirmed, as in MemoryDB (Taleb et al., 2024). A write is unconfirmed from
// when it is sent until a receipt has shown that the needed replicas have it (see `replica-acks.ts`). Until then a failover
// can take it back, so no client may see it.
//
// Mark     A write marks its keys before it is written to the socket, in memory that all threads share.
// Unmark   The marks are removed when its reply is delivered, which happens only after a receipt.
// Check    The keys of a read are checked when its reply arrives, because a later write may have overtaken it on another
//          connection. If one is marked, the reply waits for a new receipt, which covers whatever the read has seen.
// Orphans  A mark whose write gets no reply stays until a later receipt arrives. A new master, or one whose proxy has
//          restarted, may have any unconfirmed write, so it starts with such a mark on every key.
// Expiry   A key that expires is deleted without a mark. A replica that lacks the DEL still hides the key, unless its
//          clock is behind. Every key is therefore marked while one is (see `member/lease/replica-clocks.ts`).
//
// Invariant: a key that has a write which a promotable replica lacks is marked.
//
// `command-keys.ts` finds the keys of a connection's commands, and `held-reads.ts` holds the replies.
import type { PermitView } from '../event-loop/server-permits.ts';
import type { KeyMarks } from '../event-loop/key-marks.ts';
import type { AckSource, AckWaiter } from './ack-waiter.ts';

/** The part of `ServerGate` that the marks need. */
interface Gate {
  readonly acks: AckSource;
  readonly isOpen: boolean;
}

/** The unconfirmed writes to one server. It owns the orphaned marks of one event loop. */
export class UnconfirmedKeys implements AckWaiter {
  readonly marks: KeyMarks;
  readonly #gate: Gate;
  readonly #permit: PermitView;
  /** False with `async` durability, where writes set no marks. */
  #isTracked = false;
  /** The permit's term for which every key has been marked, or -1. */
  #term = -1;
  /** True while every key is marked for the permit's `confirmsReads`. */
  #hasClockMark = false;
  /** Maps each orphaned mark to the value of `#receiptCount` when it was last orphaned. */
  readonly #orphans = new Map<number, number>();
  /** The number of receipts that have been requested for the orphans. */
  #receiptCount = 0;
  /** True from `#confirmOrphans` until its wait ends. */
  #isCovered = false;

  constructor(gate: Gate, permit: PermitView, marks: KeyMarks) {
    this.#gate = gate;
    this.#permit = permit;
    this.marks = marks;
  }

  /** Checks whether the replies that have just arrived from the master could show an unconfirmed write. */
  needsChecks(): boolean {
    if (!this.#isTracked) return false;
    this.#markNewTerm();
    this.#setClockMark(this.#permit.confirmsReads);
    if (!this.marks.has(this.marks.anyKey) || this.#isSolo) return false;
    this.#confirmOrphans();
    return true;
  }

  /** Has the next receipt of a write cover the orphans too. */
  joinReceipt(): void {
    if (!this.#isTracked) return;
    this.#markNewTerm();
    this.#confirmOrphans();
  }

  /** Takes over the mark of a write whose outcome is unknown. */
  adopt(key: number): void {
    if (this.#orphans.has(key)) this.marks.remove(key);
    this.#orphans.set(key, this.#receiptCount);
  }

  /** Applies a routing table. `isNewMaster` means that the previous one did not list the server as a master. */
  useTable(isTracked: boolean, isNewMaster: boolean): void {
    this.#isTracked = isTracked;
    if (!isTracked || isNewMaster) this.#term = -1;
  }

  /** Has the orphans confirmed even if no client needs them, so that they do not outlast a replica that is healthy now. */
  tick(isMaster: boolean): void {
    if (this.#isTracked && isMaster) this.#markNewTerm();
    this.#setClockMark(this.#isTracked && this.#permit.confirmsReads);
    if (this.#orphans.size === 0) return;
    // A former master marks every key before it serves again.
    if (!this.#isTracked || this.#isSolo || (!isMaster && !this.#gate.isOpen)) this.#clear();
    else if (isMaster) this.#confirmOrphans();
  }

  release(receiptCount: number, isReplicated: boolean): void {
    this.#isCovered = false;
    if (isReplicated) this.#clear(receiptCount);
  }

  abort(): void {
    this.#isCovered = false;
  }

  destroy(): void {
    this.#setClockMark(false);
    this.#clear();
  }

  /** Removes the marks that were orphaned before that many receipts had been requested, by default all. */
  #clear(receiptCount: number = Infinity): void {
    for (const [key, orphanedAt] of this.#orphans) {
      if (orphanedAt >= receiptCount) continue;
      this.#orphans.delete(key);
      this.marks.remove(key);
    }
  }

  /**
   * True if no replica can be promoted before it has caught up. The gate is read last, because a server also needs no
   * replicas after it has been demoted.
   */
  get #isSolo(): boolean {
    return this.#permit.neededCount === 0 && this.#gate.isOpen;
  }

  #markNewTerm(): void {
    const { term } = this.#permit;
    if (term === this.#term) return;
    this.#term = term;
    this.marks.add(this.marks.everyKey);
    this.adopt(this.marks.everyKey);
  }

  #setClockMark(isMarked: boolean): void {
    if (isMarked === this.#hasClockMark) return;
    this.#hasClockMark = isMarked;
    if (isMarked) this.marks.add(this.marks.everyKey);
    else this.marks.remove(this.marks.everyKey);
  }

  #confirmOrphans(): void {
    if (this.#isCovered || this.#orphans.size === 0 || !this.#gate.isOpen) return;
    this.#isCovered = true;
    this.#gate.acks.cover(this, ++this.#receiptCount);
  }
}
