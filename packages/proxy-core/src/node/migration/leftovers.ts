import type { NodeAddress } from '@undermoon/cluster-meta';
import type { CancelTimer } from '@undermoon/runtime';
import {
  intersectRanges,
  SLOT_COUNT,
  type SlotRange,
  type SlotRanges,
  subtractRanges,
} from '@undermoon/slots';
import { withoutSlots } from './task-record.ts';
import type { RoutingTable } from '../../routing/routing-table.ts';
import type { MigrationContext } from './migration-context.ts';

const RETRY_MS = 1000;
/** After this time every proxy has the new metadata, even one that lets clients read from a replica of this server. */
const REST_MS = 2000;

/**
 * Deletes keys that migrations have left in a server: those of copies that were given up, and those of slots that
 * moved away. It only deletes slots that the server's record names, and only when the metadata has no migration of
 * them and another owner.
 */
export class Leftovers {
  readonly #server: NodeAddress;
  readonly #context: MigrationContext;
  /** Slots that the server owns according to the metadata, and slots that are being moved. */
  #own: SlotRanges = [];
  #moving: SlotRanges = [];
  #isBusy = false;
  #isStale = false;
  #isStopped = false;
  #hasStrayKeys = false;
  /** Since when slots have belonged to other servers. The key is their ranges as text. */
  #restingSince = new Map<string, number>();
  #cancelTimer: CancelTimer = () => undefined;

  constructor(server: NodeAddress, context: MigrationContext) {
    this.#server = server;
    this.#context = context;
  }

  /** Whether the server has keys that are served elsewhere. */
  get hasStrayKeys(): boolean {
    return this.#hasStrayKeys;
  }

  /** The metadata has changed. `hasStrayKeys`: whether slots were just given away. */
  look(table: RoutingTable, moving: SlotRanges, hasStrayKeys: boolean): void {
    this.#hasStrayKeys ||= hasStrayKeys;
    this.#own = slotsOf(table, this.#server);
    this.#moving = moving;
    this.#cancelTimer();
    this.lookAgain();
  }

  /** The record may have changed. */
  lookAgain(): void {
    this.#isStale = true;
    if (!this.#isBusy && !this.#isStopped) void this.#run();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
  }

  /** The promise never rejects, because failures of the server are values. */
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
    this.#cancelTimer = this.#context.clock.after(RETRY_MS, () => this.lookAgain());
  }

  async #pass(): Promise<boolean> {
    const store = this.#context.storeOf(this.#server);
    const isThere = await store.isThere();
    if (isThere !== true) return isThere === false;
    const record = await store.read();
    if (!record.ok) return false;
    let isDone = true;
    const resting = new Map<string, number>();
    for (const { state, ranges } of record.value) {
      const settled = subtractRanges(ranges, this.#moving);
      const kept = intersectRanges(settled, this.#own);
      const left = subtractRanges(settled, this.#own);
      // The record says that the server owns these slots, but the metadata names another owner. One of them is wrong,
      // so the data is kept.
      const isDoubtful = state !== 'staged' && state !== 'given' && left.length > 0;
      const swept = isDoubtful ? [] : left;
      if (kept.length === 0 && swept.length === 0) continue;
      if (swept.length > 0) this.#setStrayKeys(true);
      if (swept.length > 0 && this.#isResting(swept, resting)) {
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
    this.#restingSince = resting;
    return isDone;
  }

  #isResting(ranges: SlotRanges, resting: Map<string, number>): boolean {
    const key = JSON.stringify(ranges);
    const now = this.#context.clock.monotonicMs();
    const since = this.#restingSince.get(key) ?? now;
    resting.set(key, since);
    return now - since < REST_MS;
  }

  #setStrayKeys(hasStrayKeys: boolean): void {
    if (this.#hasStrayKeys === hasStrayKeys) return;
    this.#hasStrayKeys = hasStrayKeys;
    this.#context.onRoutes();
  }

  async #sweep(ranges: SlotRanges): Promise<boolean> {
    const { logger } = this.#context;
    const server = this.#server;
    const isWanted = (): boolean => !this.#isStale && !this.#isStopped;
    const isAlone = await this.#context.endCopies(server);
    const wanted = { ranges, isWanted, busyShare: 0.1, ticket: null };
    const isDone = isAlone && (await this.#context.sweep(server, wanted));
    if (isDone)
      logger.info({ node: server, ranges }, 'deleted the keys of slots that were moved away');
    return isDone;
  }
}

function slotsOf({ slots, localNodes }: RoutingTable, server: NodeAddress): SlotRanges {
  const index = localNodes.indexOf(server);
  const ranges: SlotRange[] = [];
  let start = -1;
  for (let slot = 0; slot <= SLOT_COUNT; slot++) {
    const isOwn = slot < SLOT_COUNT && index >= 0 && slots[slot] === index;
    if (isOwn && start < 0) start = slot;
    else if (!isOwn && start >= 0) {
      ranges.push([start, slot - 1]);
      start = -1;
    }
  }
  return ranges;
}
