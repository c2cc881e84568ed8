import type { NodeAddress } from '@undermoon/cluster-meta';
import type { CancelTimer } from '@undermoon/runtime';
import { intersectRanges, type SlotRanges, subtractRanges } from '@undermoon/slots';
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
  #moving: SlotRanges = [];
  #isBusy = false;
  #isStale = false;
  #isStopped = false;
  #hasStrayKeys = false;
  /** Start of the grace period for slots that now belong to other servers, keyed by their serialized ranges. */
  #graceSince = new Map<string, number>();
  #cancelTimer: CancelTimer = () => undefined;

  constructor(server: NodeAddress, context: MigrationContext) {
    this.#server = server;
    this.#context = context;
  }

  /** True if the server has keys of slots that are served elsewhere. */
  get hasStrayKeys(): boolean {
    return this.#hasStrayKeys;
  }

  /** Applies new metadata. `hasStrayKeys` is true if slots have just been handed over. */
  update(table: RoutingTable, moving: SlotRanges, hasStrayKeys: boolean): void {
    this.#hasStrayKeys ||= hasStrayKeys;
    this.#own = findLocalRanges(table, [this.#server]);
    this.#moving = moving;
    this.#cancelTimer();
    this.recheck();
  }

  /** Schedules another cleanup pass, because the record may have changed. */
  recheck(): void {
    this.#isStale = true;
    if (!this.#isBusy && !this.#isStopped) void this.#run();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
  }

  /** Never rejects: server failures are returned as results. */
  async #run(): Promise<void> {
    this.#isBusy = true;
    let isDone = true;
    while (this.#isStale && !this.#isStopped) {
      this.#isStale = false;
      isDone = await this.#pass();
    }
    this.#isBusy = false;
    if (this.#isStopped) return;
    if (isDone) this.#setStrayKeys(false);
    if (isDone) return;
    this.#cancelTimer = this.#context.clock.after(RETRY_MS, () => this.recheck());
  }

  async #pass(): Promise<boolean> {
    const store = this.#context.getStore(this.#server);
    const hasRecord = await store.mayExist();
    if (hasRecord !== true) return hasRecord === false;
    const record = await store.read();
    if (!record.ok) return false;
    let isDone = true;
    const graceSince = new Map<string, number>();
    for (const { state, ranges } of record.value) {
      const settled = subtractRanges(ranges, this.#moving);
      const kept = intersectRanges(settled, this.#own);
      const left = subtractRanges(settled, this.#own);
      // The record says that this server owns the slots, but the metadata names another owner. One of them is
      // wrong, so keep the data.
      const isConflicting = state === 'taken' && left.length > 0;
      const swept = isConflicting ? [] : left;
      if (kept.length === 0 && swept.length === 0) continue;
      if (swept.length > 0) this.#setStrayKeys(true);
      if (swept.length > 0 && this.#isInGracePeriod(swept, graceSince)) {
        isDone = false;
        continue;
      }
      if (swept.length > 0 && !(await this.#sweep(swept))) return false;
      if (this.#isStale || this.#isStopped) return true;
      const forgotten = [...kept, ...swept];
      const changed = await store.change((now) =>
        forgotten.reduce((rest, range) => withoutSlots(rest, [range]), now),
      );
      if (!changed.ok) return false;
    }
    this.#graceSince = graceSince;
    return isDone;
  }

  #isInGracePeriod(ranges: SlotRanges, graceSince: Map<string, number>): boolean {
    const key = JSON.stringify(ranges);
    const now = this.#context.clock.monotonicMs();
    const since = this.#graceSince.get(key) ?? now;
    graceSince.set(key, since);
    return now - since < GRACE_MS;
  }

  #setStrayKeys(hasStrayKeys: boolean): void {
    if (this.#hasStrayKeys === hasStrayKeys) return;
    this.#hasStrayKeys = hasStrayKeys;
    this.#context.onRoutes();
  }

  async #sweep(ranges: SlotRanges): Promise<boolean> {
    const { logger } = this.#context;
    const server = this.#server;
    const isNeeded = (): boolean => !this.#isStale && !this.#isStopped;
    const areTransfersEnded = await this.#context.endTransfers(server);
    const sweep = { ranges, isNeeded, busyShare: 0.1, ticket: null };
    const isDone = areTransfersEnded && (await this.#context.sweep(server, sweep));
    if (isDone) logger.info({ node: server, ranges }, 'deleted the keys of migrated slots');
    return isDone;
  }
}
