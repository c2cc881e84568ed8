import type { NodeAddress } from '@undermoon/cluster-meta';
import { SLOT_COUNT } from '@undermoon/slots';
import { type RoutingTable, SLOT_HELD, SLOT_UNCOVERED } from './routing-table.ts';
import { withValues } from './slot-runs.ts';

/** A set of slots with one byte for each: 1 if the slot is in the set, otherwise 0. */
export type SlotMarks = Uint8Array;

/**
 * The slots whose commands are handled differently by two routing tables: they go to another place, or their values
 * are compressed in another way, or their commands are split in another way.
 */
export function changedSlots(from: RoutingTable, to: RoutingTable): SlotMarks {
  const marks = new Uint8Array(SLOT_COUNT);
  const [before, after] = [from.config, to.config];
  if (before.compressionStrategy !== after.compressionStrategy) return marks.fill(1);
  if (before.splitCommands !== after.splitCommands) return marks.fill(1);
  const places = new Places();
  markChanged(
    marks,
    { slots: from.slots, ...places.of(from) },
    { slots: to.slots, ...places.of(to) },
  );
  return eitherOf(marks, to.handedOver) ?? marks;
}

/** The slots whose commands have to wait as long as this is the routing table; null: there are none. */
export function awaitedSlots(table: RoutingTable): SlotMarks | null {
  return eitherOf(table.handedOver, slotsOfAwaited(table));
}

function slotsOfAwaited({ slots, localNodes, awaited }: RoutingTable): SlotMarks | null {
  if (awaited.size === 0) return null;
  const isAwaited = localNodes.map((address) => awaited.has(address));
  if (!isAwaited.includes(true)) return null;
  return new Uint8Array(withValues(slots, (value) => (isAwaited[value] === true ? 1 : 0)));
}

/** The slots that are in one of the sets, or in both. */
export function eitherOf(one: SlotMarks | null, other: SlotMarks | null): SlotMarks | null {
  if (one === null || other === null) return one ?? other;
  const marks = one.slice();
  for (let slot = 0; slot < marks.length; slot++) if (other[slot] !== 0) marks[slot] = 1;
  return marks;
}

/** The same routing table, but without an owner for the slots of these masters. */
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

/** Whether `to` sends a slot elsewhere that `from` sends to a local server. */
export function hasLostSlots(from: RoutingTable, to: RoutingTable): boolean {
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const owner = from.localNodes[from.slots[slot] ?? -1];
    if (owner !== undefined && owner !== to.localNodes[to.slots[slot] ?? -1]) return true;
  }
  return false;
}

/** A copy of a routing table's slots in which the marked ones are held. */
export function withHeld(slots: Int16Array, marks: SlotMarks): Int16Array {
  const held = slots.slice();
  // Clients wait for this, and a loop over all slots takes a millisecond where it is rarely run.
  for (let start = marks.indexOf(1); start >= 0;) {
    const end = marks.indexOf(0, start);
    held.fill(SLOT_HELD, start, end < 0 ? held.length : end);
    start = end < 0 ? -1 : marks.indexOf(1, end);
  }
  return held;
}

interface PlacedSlots {
  readonly slots: Int16Array;
  /** For a value of `slots`, the number of its place is at index `value + lowest`. */
  readonly places: Int32Array;
  readonly lowest: number;
}

/** Compares all slots at once. There are 16,384 of them, so nothing is looked up in a map. */
function markChanged(marks: SlotMarks, from: PlacedSlots, to: PlacedSlots): void {
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const before = from.places[(from.slots[slot] ?? 0) + from.lowest];
    if (before !== to.places[(to.slots[slot] ?? 0) + to.lowest]) marks[slot] = 1;
  }
}

const NOWHERE = 0;
const DOWN = 1;
const AWAITED = 2;

/** Gives each place to which slots are sent a number. Different routing tables get the same numbers. */
class Places {
  readonly #localIds = new Map<NodeAddress, number>();
  readonly #peerIds = new Map<NodeAddress, number>();
  #count = AWAITED + 1;

  of({ clusterName, localNodes, peers, awaited }: RoutingTable): Omit<PlacedSlots, 'slots'> {
    const lowest = peers.length + 1;
    const places = new Int32Array(lowest + localNodes.length);
    // If the proxy is in no cluster, keys may be redirected to the default address.
    places[lowest + SLOT_UNCOVERED] = clusterName === null ? NOWHERE : DOWN;
    for (const [index, address] of localNodes.entries()) {
      const id = awaited.has(address) ? AWAITED : this.#idOf(this.#localIds, address);
      places[lowest + index] = id;
    }
    for (const [index, { address }] of peers.entries()) {
      places[lowest + SLOT_UNCOVERED - 1 - index] = this.#idOf(this.#peerIds, address);
    }
    return { places, lowest };
  }

  #idOf(ids: Map<NodeAddress, number>, address: NodeAddress): number {
    const known = ids.get(address);
    if (known !== undefined) return known;
    const id = this.#count++;
    ids.set(address, id);
    return id;
  }
}
