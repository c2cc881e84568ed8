import type { NodeAddress } from '@undermoon/cluster-meta';
import type { SlotSweep } from '@undermoon/migration';
import type { CancelTimer } from '@undermoon/runtime';
import {
  equalRanges,
  intersectRanges,
  type SlotRanges,
  subtractRanges,
  unionRanges,
} from '@undermoon/slots';
import { withoutSlots } from './task-record.ts';
import { findLocalRanges } from '../../routing/departures.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';
import type { MigrationContext } from './migration-context.ts';

const RETRY_MS = 1000;
/**
 * Grace period before keys are deleted. By then every proxy has the new metadata, including one that serves reads
 * from this server's replica.
 */
const GRACE_MS = 2000;

/**
 * Deletes keys that migrations left on a server: those of aborted transfers and those of slots that were migrated
 * away. A slot is cleaned only if the server's migration record lists it, and the metadata shows another owner and
 * no migration for it.
 */
export class Leftovers {
  readonly #server: NodeAddress;
  readonly #context: MigrationContext;
  /** The slots that the metadata assigns to this server. */
  #own: SlotRanges = [];
  /** The slots of all migrations that this proxy takes part in. They are never cleaned. */
  #moving: SlotRanges = [];
  /** True while `#run` is in progress. */
  #isBusy = false;
  /** True if the metadata or the record may have changed since the current pass began, so that another must follow. */
  #isStale = false;
  #isStopped = false;
  #hasStrayKeys = false;
  /** The slots to clean, and the end of their grace period. `null` once the metadata gives one of them back. */
  #target: { readonly ranges: SlotRanges; readonly dueAt: number } | null = null;
  /** The scan that is deleting keys, or `null` if none is running. */
  #sweep: SlotSweep | null = null;
  /** The keys that earlier sweeps of the current cleanup have deleted. */
  #deletedCount = 0;
  /** The error with which the server refused the last sweep, so that it is logged once. Otherwise `null`. */
  #lastRejection: string | null = null;
  /** Cancels the next pass, which is due at the end of the grace period or after `RETRY_MS`. */
  #cancelTimer: CancelTimer = () => undefined;

  constructor(server: NodeAddress, context: MigrationContext) {
    this.#server = server;
    this.#context = context;
  }

  /** True if the server has keys of slots that are served elsewhere. */
  get hasStrayKeys(): boolean {
    return this.#hasStrayKeys;
  }

  /** How many of those keys have been deleted so far, or `undefined` if none is left. */
  get cleanedKeyCount(): number | undefined {
    if (!this.#hasStrayKeys) return undefined;
    return this.#deletedCount + (this.#sweep?.progress.keysDeleted ?? 0);
  }

  /** Applies new metadata. `hasStrayKeys` is true if slots have just been handed over. */
  update(table: RoutingTable, moving: SlotRanges, hasStrayKeys: boolean): void {
    this.#hasStrayKeys ||= hasStrayKeys;
    this.#own = findLocalRanges(table, [this.#server]);
    this.#moving = moving;
    // Other changes leave a sweep running, because it would have to scan all keys again.
    if (intersectRanges(this.#target?.ranges ?? [], unionRanges(this.#own, moving)).length > 0)
      this.#abandon();
    this.recheck();
  }

  /** Schedules another cleanup pass, because the record may have changed. */
  recheck(): void {
    this.#cancelTimer();
    this.#isStale = true;
    if (!this.#isBusy && !this.#isStopped) void this.#run();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#abandon();
  }

  /** Cancels the planned cleanup, and stops its scan if that is running. */
  #abandon(): void {
    this.#target = null;
    this.#sweep?.stop();
  }

  /** Runs passes until one is up to date, and schedules another if work remains. Never rejects. */
  async #run(): Promise<void> {
    this.#isBusy = true;
    let isDone = true;
    while (this.#isStale && !this.#isStopped) {
      this.#isStale = false;
      isDone = await this.#pass();
    }
    this.#isBusy = false;
    if (this.#isStopped) return;
    if (isDone) return this.#setStrayKeys(false);
    const { clock } = this.#context;
    const graceMs = Math.ceil((this.#target?.dueAt ?? -Infinity) - clock.monotonicMs());
    this.#cancelTimer = clock.after(graceMs > 0 ? graceMs : RETRY_MS, () => this.recheck());
  }

  /**
   * Removes ended migrations from the server's record. Slots that the server has `kept` are removed at once, and those
   * that have `left` after their keys were deleted. Resolves to true if nothing remains to be done.
   */
  async #pass(): Promise<boolean> {
    const store = this.#context.getStore(this.#server);
    const hasRecord = await store.mayExist();
    // `null` means that the check has failed, so the pass is retried.
    if (hasRecord !== true) return hasRecord === false;
    const record = await store.read();
    if (!record.ok || this.#isStale || this.#isStopped) return false;
    let kept: SlotRanges = [];
    let left: SlotRanges = [];
    for (const { state, ranges } of record.value) {
      const settled = subtractRanges(ranges, this.#moving);
      kept = unionRanges(kept, intersectRanges(settled, this.#own));
      // If the record says that this server owns the slots, but the metadata names another owner, one of them is
      // wrong. So keep the data.
      if (state !== 'taken') left = unionRanges(left, subtractRanges(settled, this.#own));
    }
    const forget = async (ranges: SlotRanges): Promise<boolean> =>
      ranges.length === 0 || (await store.change((now) => withoutSlots(now, ranges))).ok;
    if (left.length > 0) this.#setStrayKeys(true);
    if (!(await forget(kept)) || this.#isStale || this.#isStopped) return false;
    if (left.length === 0) return true;
    const now = this.#context.clock.monotonicMs();
    if (this.#target === null || !equalRanges(this.#target.ranges, left))
      this.#target = { ranges: left, dueAt: now + GRACE_MS };
    const target = this.#target;
    const isNeeded = (): boolean => this.#target === target;
    if (now < target.dueAt) return false;
    return (await this.#deleteKeys(left, isNeeded)) && isNeeded() && forget(left);
  }

  #setStrayKeys(hasStrayKeys: boolean): void {
    if (this.#hasStrayKeys === hasStrayKeys) return;
    this.#hasStrayKeys = hasStrayKeys;
    this.#deletedCount = 0;
    // The routing table carries this flag, so it is published again.
    this.#context.onRoutes();
  }

  /** Resolves to true if the sweep has completed. Old transfers are ended first, so that they cannot add keys again. */
  async #deleteKeys(ranges: SlotRanges, isNeeded: () => boolean): Promise<boolean> {
    const { logger } = this.#context;
    const node = this.#server;
    if (!(await this.#context.endTransfers(node)) || !isNeeded()) return false;
    // A sweep without a ticket belongs to no transfer, so the next transfer to this server ends it.
    this.#sweep = this.#context.sweep(node, { ranges, isNeeded, ticket: null });
    const result = await this.#sweep.done;
    this.#deletedCount += this.#sweep.progress.keysDeleted;
    this.#sweep = null;
    const reason = !result.ok && result.code === 'REFUSED' ? result.message : null;
    if (result.ok) logger.info({ node, ranges }, 'deleted the keys of migrated slots');
    else if (reason !== null && reason !== this.#lastRejection)
      logger.warn({ node, reason }, 'cannot delete the keys of migrated slots');
    this.#lastRejection = reason;
    return result.ok;
  }
}
