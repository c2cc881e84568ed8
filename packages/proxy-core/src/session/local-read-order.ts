// Keeps a client's reads in their order, although one at a local replica may have to be repeated at the master.
//
// - A read goes to a replica only while the client has nothing in flight at that replica's master.
// - While one is in flight there, the client sends only reads that could go there too, and they do.
// - Once one is repeated, so are all behind it.
import { LOCAL_KINDS, NOT_LOCAL } from '../protocol/local-commands.ts';

/** A client with more than one repeated read in this many stops trying for a while. */
const REPEAT_COST = 5;
const CREDIT_MAX = 100;
const PAUSE_MS = 1000;

export class LocalReadOrder {
  /** The reads that have gone to a replica and have no reply yet, including the repeated ones. */
  pendingCount = 0;
  /** True if everything in flight, and the open run, allows a local read. */
  isAllowed = false;
  /** Resolves once the repeated reads have their replies, with `true` if one was turned away. `null` without any. */
  repeats: Promise<boolean> | null = null;
  /** The `DataLoop.runningMs` before which no read is tried. */
  pausedUntilMs = 0;
  #credit = CREDIT_MAX;

  /** Returns `false` if the command has to wait for the replies. */
  admit(id: number, isFirst: boolean): boolean {
    if (isFirst) {
      this.isAllowed = true;
      this.repeats = null;
    }
    if (LOCAL_KINDS[id < 0 ? 0 : id + 1] !== NOT_LOCAL) return true;
    if (this.pendingCount > 0) return false;
    this.isAllowed = false;
    return true;
  }

  onAnswered(): void {
    this.pendingCount--;
    if (this.#credit < CREDIT_MAX) this.#credit++;
  }

  onRepeated(nowMs: number): void {
    this.#credit -= REPEAT_COST;
    if (this.#credit < 0) this.pause(nowMs);
  }

  pause(nowMs: number): void {
    this.pausedUntilMs = nowMs + PAUSE_MS;
    this.#credit = 2 * REPEAT_COST;
  }
}
