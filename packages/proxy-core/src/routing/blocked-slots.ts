// Computes the slots whose commands must wait: during a handover, and while the event loops switch routing tables.
import type { NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { type RoutingTable, SLOT_BLOCKED, SLOT_UNCOVERED } from './routing-table.ts';
import { getSlotRuns, withValues } from './slot-runs.ts';

/** A set of slots, with one byte per slot: 1 if the slot is in the set, otherwise 0. */
export type SlotMarks = Uint8Array;

/**
 * Returns the slots whose commands two routing tables handle differently. If compression, command splitting or
 * sharding changes, that is every slot.
 */
export function findChangedSlots(from: RoutingTable, to: RoutingTable): SlotMarks {
  const marks = new Uint8Array(SLOT_COUNT);
  const [before, after] = [from.config, to.config];
  if (before.compressionStrategy !== after.compressionStrategy) return marks.fill(1);
  if (before.splitCommands !== after.splitCommands || before.sharding !== after.sharding)
    return marks.fill(1);
  const destinations = new DestinationIds();
  markChanged(
    marks,
    { slots: from.slots, ...destinations.of(from) },
    { slots: to.slots, ...destinations.of(to) },
  );
  // Slots that the new table blocks for a handover count too, even if their owner is the same.
  return unionSlots(marks, to.handoverSlots) ?? marks;
}

/** Returns the slots that this routing table blocks, or `null` if there are none. */
export function findBlockedSlots(table: RoutingTable): SlotMarks | null {
  return unionSlots(table.handoverSlots, findAwaitedMasterSlots(table));
}

/**
 * Returns the slots of the local masters whose role is passing to or from another proxy, or `null` if there are none.
 */
function findAwaitedMasterSlots({
  slots,
  localNodes,
  awaitedMasters: awaited,
}: RoutingTable): SlotMarks | null {
  if (awaited.size === 0) return null;
  const isAwaited = localNodes.map((address) => awaited.has(address));
  if (!isAwaited.includes(true)) return null;
  return new Uint8Array(withValues(slots, (value) => (isAwaited[value] === true ? 1 : 0)));
}

/** Returns the union of two slot sets. `null` stands for the empty set. */
export function unionSlots(one: SlotMarks | null, other: SlotMarks | null): SlotMarks | null {
  if (one === null || other === null) return one ?? other;
  return fillMarked(one.slice(), other, 1);
}

/** Returns a routing table in which the slots of these masters have no owner. */
export function withoutMasters(
  table: RoutingTable,
  masters: ReadonlySet<NodeAddress>,
): RoutingTable {
  if (masters.size === 0) return table;
  const isGone = table.localNodes.map((address) => masters.has(address));
  const slots = withValues(table.slots, (value) =>
    isGone[value] === true ? SLOT_UNCOVERED : value,
  );
  return { ...table, slots };
}

/** Checks whether any slot that `from` routes to a local server is routed elsewhere by `to`. */
export function hasLostSlots(from: RoutingTable, to: RoutingTable): boolean {
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const owner = from.localNodes[from.slots[slot] ?? -1];
    if (owner !== undefined && owner !== to.localNodes[to.slots[slot] ?? -1]) return true;
  }
  return false;
}

/** Returns a copy of a routing table's slots in which the marked ones are set to `SLOT_BLOCKED`. */
export function withBlockedSlots(slots: Int16Array, marks: SlotMarks): Int16Array {
  return fillMarked(slots.slice(), marks, SLOT_BLOCKED);
}

/**
 * Sets the marked slots of `target` to `value`. It fills whole ranges natively, because clients are blocked meanwhile
 * and an unoptimized loop over all slots takes a millisecond.
 */
function fillMarked<T extends Int16Array | SlotMarks>(
  target: T,
  marks: SlotMarks,
  value: number,
): T {
  for (let start = marks.indexOf(1); start >= 0;) {
    const end = marks.indexOf(0, start);
    target.fill(value, start, end < 0 ? target.length : end);
    start = end < 0 ? -1 : marks.indexOf(1, end);
  }
  return target;
}

interface SlotDestinations {
  readonly slots: Int16Array;
  /** Maps a value of `slots`, at index `value + lowest`, to its destination id. */
  readonly destinations: Int32Array;
  readonly lowest: number;
}

/** Marks the slots whose destination differs. */
function markChanged(marks: SlotMarks, from: SlotDestinations, to: SlotDestinations): void {
  // A run is a range of slots with one value. Between two ends of runs neither table changes, so one slot is compared.
  const runs = [...getSlotRuns(from.slots), ...getSlotRuns(to.slots)];
  let start = 0;
  for (const end of Int32Array.from(runs, (run) => run.end).toSorted()) {
    const before = from.destinations[(from.slots[start] ?? 0) + from.lowest];
    if (before !== to.destinations[(to.slots[start] ?? 0) + to.lowest]) marks.fill(1, start, end);
    start = end;
  }
}

// The reserved destination IDs: a slot outside a cluster, one without an owner, and one whose master is in a handover.
const NOWHERE = 0;
const DOWN = 1;
const AWAITED = 2;

/** Assigns ids to slot destinations, so that they can be compared across routing tables. */
class DestinationIds {
  readonly #localIds = new Map<NodeAddress, number>();
  readonly #peerIds = new Map<NodeAddress, number>();
  /** The next unused ID. */
  #count = AWAITED + 1;

  /**
   * Translates each possible value of a table's `slots` to an ID. `lowest` shifts the negative values to index 0 on.
   */
  of({
    clusterName,
    localNodes,
    peers,
    awaitedMasters: awaited,
  }: RoutingTable): Omit<SlotDestinations, 'slots'> {
    const lowest = peers.length + 1;
    const destinations = new Int32Array(lowest + localNodes.length);
    // A proxy that is in no cluster may redirect to the default address.
    destinations[lowest + SLOT_UNCOVERED] = clusterName === null ? NOWHERE : DOWN;
    for (const [index, address] of localNodes.entries()) {
      const id = awaited.has(address) ? AWAITED : this.#getId(this.#localIds, address);
      destinations[lowest + index] = id;
    }
    for (const [index, { address }] of peers.entries()) {
      // In `slots`, the other proxies count down from just below `SLOT_UNCOVERED`.
      destinations[lowest + SLOT_UNCOVERED - 1 - index] = this.#getId(this.#peerIds, address);
    }
    return { destinations, lowest };
  }

  #getId(ids: Map<NodeAddress, number>, address: NodeAddress): number {
    const existing = ids.get(address);
    if (existing !== undefined) return existing;
    const id = this.#count++;
    ids.set(address, id);
    return id;
  }
}
