// In the replicated modes, a write takes effect after the earlier writes of its connection, in any shard or database.
// Only plain writes of values, as in a bulk load, may pass each other. Writes that one backend connection keeps in order
// need no wait. Any other becomes an operation of the commit protocol, or waits for the replies.
//
// Invariant: while a write is in flight, its kind is in `#sent` or in the counts of operations.

/** What a command means for the order. A set of kinds is a bit mask. */
export const WRITE_KIND = {
  NONE: 0,
  /** Waits for the ordered writes. */
  PLAIN: 1,
  /** Waits for all writes. */
  ORDERED: 2,
  /** PUBLISH waits for all writes, but none waits for it. */
  MESSAGE: 4,
} as const;

const { NONE, PLAIN, ORDERED } = WRITE_KIND;
const WRITES = PLAIN | ORDERED;

/** The writes of one connection. A destination is a backend, a lane (see `findLane`) and a database. */
export class WriteOrder {
  /** The kind of the current command. */
  kind: number = NONE;
  /** The number of replies that have said that a write may have failed in an outage. */
  failureCount = 0;
  /** The kinds of those writes. Cleared when the client's next input arrives, which may be its reaction. */
  failed: number = NONE;
  /** The kind of the current command, until it is known where it has gone. */
  #unplaced: number = NONE;
  /** The kinds of the writes that may be in flight, apart from operations. */
  #sent: number = NONE;
  /** Where all of those have gone. The backend is `null` if that is not one known destination. */
  #backend: object | null = null;
  #lane = -1;
  #database = 0;
  #plainOperations = 0;
  #orderedOperations = 0;

  /** Makes a command the current one. `isIdle` says that nothing is in flight. */
  admit(kind: number, isIdle: boolean): void {
    if (isIdle) this.#sent = NONE;
    else if (this.#unplaced !== NONE) this.recordSent(null, -1, 0);
    this.kind = kind;
    this.#unplaced = kind & WRITES;
  }

  /** The kinds for which the current command waits. */
  get #awaited(): number {
    return this.kind === NONE ? NONE : this.kind === PLAIN ? ORDERED : WRITES;
  }

  /** True if the current command must not run, because a write that it would have waited for has failed. */
  get followsFailure(): boolean {
    return (this.failed & this.#awaited) !== 0;
  }

  /** True if the current command follows a write that it must not pass. */
  get followsWrite(): boolean {
    return this.mustWait(null, -1, 0);
  }

  /** True if the failure of a command could be that of a write. */
  get hasWrites(): boolean {
    return (this.#sent | this.#unplaced) !== NONE;
  }

  /** Checks whether the current command cannot be sent to this destination now. */
  mustWait(backend: object | null, lane: number, database: number): boolean {
    const blocking =
      this.failed |
      (this.#isElsewhere(backend, lane, database) ? this.#sent : NONE) |
      (this.#plainOperations > 0 ? PLAIN : NONE) |
      (this.#orderedOperations > 0 ? ORDERED : NONE);
    return (blocking & this.#awaited) !== 0;
  }

  /** Like `recordSent`, but returns `false` instead if the command must wait. */
  trySend(backend: object, lane: number, database: number): boolean {
    const isClear = (this.failed | this.#plainOperations | this.#orderedOperations) === 0;
    // The usual case: it follows the earlier writes.
    if (
      isClear &&
      backend === this.#backend &&
      lane === this.#lane &&
      database === this.#database
    ) {
      this.#sent |= this.#unplaced;
      this.#unplaced = NONE;
    } else if (this.mustWait(backend, lane, database)) return false;
    else this.recordSent(backend, lane, database);
    return true;
  }

  /** Records where the current command goes. If this is not called, it counts as going anywhere. */
  recordSent(backend: object | null, lane: number, database: number): void {
    if (this.#unplaced === NONE) return;
    if (this.#sent === NONE) {
      this.#backend = backend;
      this.#lane = lane;
      this.#database = database;
    } else if (this.#isElsewhere(backend, lane, database)) this.#backend = null;
    this.#sent |= this.#unplaced;
    this.#unplaced = NONE;
  }

  #isElsewhere(backend: object | null, lane: number, database: number): boolean {
    if (backend === null || backend !== this.#backend) return true;
    return lane !== this.#lane || database !== this.#database;
  }

  /** Records that the current command has become an operation. Returns its kind, for `endOperation`. */
  beginOperation(): number {
    this.#unplaced = NONE;
    this.#count(this.kind, 1);
    return this.kind;
  }

  /** Called when an operation starts, which it does once nothing but operations is in flight. */
  forgetSent(): void {
    this.#sent = NONE;
  }

  endOperation(kind: number, hasFailed: boolean): void {
    this.#count(kind, -1);
    if (hasFailed) this.recordFailure(kind & WRITES);
  }

  #count(kind: number, change: number): void {
    if (kind === PLAIN) this.#plainOperations += change;
    else if (kind === ORDERED) this.#orderedOperations += change;
  }

  /** Records a reply that reports an outage. By default, it may be that to any write which is no operation. */
  recordFailure(kinds: number = this.#sent | this.#unplaced): void {
    if (kinds === NONE) return;
    this.failed |= kinds;
    this.failureCount++;
  }
}
