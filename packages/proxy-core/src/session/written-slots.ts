import type { Clock } from '@undermoon/runtime';
import { SLOT_COUNT, type SlotRanges, unionRanges } from '@undermoon/slots';

/** Beyond this many slots or ranges, only the range that contains them all is kept. */
const LISTED_MAX = 32;

/**
 * The slots that a connection has written to, for WAIT and WAITAOF. It may include other slots, but never lacks one.
 */
export class WrittenSlots {
  /** The monotonic time of the first write that no WAIT has covered, or `Infinity` if there is none. */
  sinceMs: number = Infinity;
  /** True once even a client of the cluster port may have written through other proxies: by a split or UMFORWARD. */
  mayUsePeers = false;
  /**
   * All slots in `[low, high]` are recorded, so `add` can skip them. The range starts empty, and is the last written
   * slot as long as `#listed` is in use.
   */
  #low = 0;
  #high = -1;
  /** The slots written since `sinceMs`, or `null` once there are too many. `[low, high]` then contains them all. */
  #listed: number[] | null = [];
  /** The slots of the writes before `sinceMs`. */
  #earlier: SlotRanges = [];
  /** The condition (see `listFor`) that the last WAIT has confirmed for `#earlier`, or '' if none. */
  #confirmed = '';
  /** True if `markLost` was called more recently than `confirm`. */
  #wasLost = false;
  /** A monotonic time by which all writes had completed. `Infinity` from a write until `markCompleted`. */
  #completedMs = -Infinity;

  /** True if every slot is recorded. */
  get isFull(): boolean {
    return this.#high - this.#low === SLOT_COUNT - 1;
  }

  /**
   * True if a WAIT has reported that the client's writes may be lost, because their master has changed. It stays true
   * until the next write, so that repeating the WAIT does not make it succeed.
   */
  get isLost(): boolean {
    return this.#wasLost && this.sinceMs === Infinity;
  }

  add(slot: number, clock: Pick<Clock, 'monotonicMs'>): void {
    this.#completedMs = Infinity;
    if (slot < this.#low || slot > this.#high) this.#insert(slot, clock);
  }

  addAll(clock: Pick<Clock, 'monotonicMs'>): void {
    // Sets `sinceMs` if this is the first write.
    this.add(0, clock);
    this.#widen(0, SLOT_COUNT - 1);
  }

  /** Records a command that may change what INFO reports, even if it adds no slot. */
  markChanged(): void {
    this.#completedMs = Infinity;
  }

  /** Records that no write is in flight at `nowMs`, and returns the first such time since the last write. */
  markCompleted(nowMs: number): number {
    return (this.#completedMs = Math.min(this.#completedMs, nowMs));
  }

  /** Lists the slots written since `sinceMs`. */
  listRecent(): SlotRanges {
    const ranges = this.#listed?.map((slot) => [slot, slot] as const);
    return ranges === undefined ? [[this.#low, this.#high]] : unionRanges([], ranges);
  }

  /** Lists the slots that a WAIT must cover. `condition` is the command without its timeout. */
  listFor(condition: string): SlotRanges {
    const recent = this.listRecent();
    // The earlier writes need no new check if the last WAIT has confirmed the same condition for them.
    const isEnough = recent.length > 0 && condition === this.#confirmed;
    return isEnough ? recent : unionRanges(this.#earlier, recent);
  }

  /** Records that the condition holds for all writes so far. */
  confirm(condition: string): void {
    this.#confirmed = condition;
    this.#restart(false);
  }

  /** Records that the client was told of a possible loss. A later WAIT still covers the writes that have survived. */
  markLost(): void {
    this.#confirmed = '';
    this.#restart(true);
  }

  /** Moves the recent slots to `#earlier`, and starts an empty record. */
  #restart(wasLost: boolean): void {
    const all = unionRanges(this.#earlier, this.listRecent());
    this.#earlier = all.length > LISTED_MAX ? [[all[0]?.[0] ?? 0, all.at(-1)?.[1] ?? 0]] : all;
    this.#wasLost = wasLost;
    this.sinceMs = Infinity;
    this.#listed = [];
    this.#low = 0;
    this.#high = -1;
  }

  #insert(slot: number, clock: Pick<Clock, 'monotonicMs'>): void {
    const listed = this.#listed;
    if (listed === null) return this.#widen(Math.min(slot, this.#low), Math.max(slot, this.#high));
    if (listed.length === 0) this.sinceMs = clock.monotonicMs();
    this.#low = slot;
    this.#high = slot;
    if (!listed.includes(slot) && listed.push(slot) > LISTED_MAX)
      this.#widen(Math.min(...listed), Math.max(...listed));
  }

  /**
   * Replaces the list with one range. A wide range becomes all slots, so that split commands need not hash their keys.
   */
  #widen(low: number, high: number): void {
    const isWide = high - low > SLOT_COUNT * 0.75;
    this.#listed = null;
    this.#low = isWide ? 0 : low;
    this.#high = isWide ? SLOT_COUNT - 1 : high;
  }
}
