import { randomBytes } from 'node:crypto';
import type { WatchChanges, WatchCursor } from '@undermoon/broker-api';
import type { Epoch } from '@undermoon/cluster-meta';
import { diffStates, changedWithoutEpochBump, type StoreChanges } from '../core/state/changes.ts';
import type { StoreState } from '../core/state/model.ts';

export interface ChangeLogLimits {
  /** Maximum number of changes retained. */
  readonly historyMax: number;
  /** Maximum number of names in one response. Beyond that, a full resync is cheaper. */
  readonly namesMax: number;
}

/**
 * The recent state changes, by epoch. The stream ID is random, so a cursor from another broker or from before a
 * restart is detected even if its epoch is in range.
 */
export class ChangeLog {
  readonly #limits: ChangeLogLimits;
  #stream = newStream();
  #epoch: Epoch;
  /** `#entries` contains every change above this epoch, in order. */
  #baseEpoch: Epoch;
  #entries: StoreChanges[] = [];

  constructor(epoch: Epoch, limits: ChangeLogLimits) {
    this.#epoch = epoch;
    this.#baseEpoch = epoch;
    this.#limits = limits;
  }

  /** Records a state transition. Returns false if it is irrelevant to watchers. */
  add(before: StoreState, after: StoreState): boolean {
    if (changedWithoutEpochBump(before, after)) {
      this.#restart(after.globalEpoch);
      return true;
    }
    if (after.globalEpoch === before.globalEpoch) return false;
    const changes = diffStates(before, after);
    this.#epoch = changes.epoch;
    if (countNames(changes) > this.#limits.namesMax) {
      this.#restart(changes.epoch);
      return true;
    }
    this.#entries.push(changes);
    // Drop half at a time, so that adding an entry does not shift the entire array.
    if (this.#entries.length > this.#limits.historyMax) {
      const dropped = this.#entries.splice(0, Math.ceil(this.#limits.historyMax / 2));
      this.#baseEpoch = dropped.at(-1)?.epoch ?? this.#baseEpoch;
    }
    return true;
  }

  /** Returns the changes after the cursor, or `null` if there are none. */
  since(cursor: WatchCursor | null): WatchChanges | null {
    if (cursor === null || !this.#covers(cursor)) return this.#toResponse(null);
    if (cursor.epoch === this.#epoch) return null;
    const later = this.#entries.filter(({ epoch }) => epoch > cursor.epoch);
    const merged = mergeChanges(later, this.#epoch);
    return this.#toResponse(countNames(merged) > this.#limits.namesMax ? null : merged);
  }

  /** Returns an empty result at the current epoch. */
  empty(): WatchChanges {
    return this.#toResponse(mergeChanges([], this.#epoch));
  }

  #covers({ epoch, stream }: WatchCursor): boolean {
    if (stream !== null && stream !== this.#stream) return false;
    return epoch >= this.#baseEpoch && epoch <= this.#epoch;
  }

  #toResponse(changes: StoreChanges | null): WatchChanges {
    const { epoch, ...names } = changes ?? mergeChanges([], this.#epoch);
    return { stream: this.#stream, epoch, isResync: changes === null, ...names };
  }

  #restart(epoch: Epoch): void {
    this.#stream = newStream();
    this.#epoch = epoch;
    this.#baseEpoch = epoch;
    this.#entries = [];
  }
}

function newStream(): string {
  return randomBytes(9).toString('base64url');
}

// The last event wins: removed and recreated counts as changed, and changed and then removed counts as removed.
function mergeChanges(entries: readonly StoreChanges[], epoch: Epoch): StoreChanges {
  const clusters = mergeNames(entries.map((entry) => [entry.clusters, entry.removedClusters]));
  const proxies = mergeNames(entries.map((entry) => [entry.proxies, entry.removedProxies]));
  return {
    epoch,
    clusters: clusters.changed,
    removedClusters: clusters.removed,
    proxies: proxies.changed,
    removedProxies: proxies.removed,
  };
}

function mergeNames<K extends string>(
  steps: readonly (readonly [changed: readonly K[], removed: readonly K[]])[],
): { readonly changed: K[]; readonly removed: K[] } {
  const exists = new Map<K, boolean>();
  for (const [changed, removed] of steps) {
    for (const name of changed) exists.set(name, true);
    for (const name of removed) exists.set(name, false);
  }
  const names = [...exists.keys()].toSorted();
  return {
    changed: names.filter((name) => exists.get(name) === true),
    removed: names.filter((name) => exists.get(name) === false),
  };
}

function countNames(changes: StoreChanges): number {
  const { clusters, removedClusters, proxies, removedProxies } = changes;
  return clusters.length + removedClusters.length + proxies.length + removedProxies.length;
}
