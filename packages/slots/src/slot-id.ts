/** The number of hash slots in a Redis Cluster. */
export const SLOT_COUNT = 16_384;

/** A hash slot: an integer from 0 to `SLOT_COUNT - 1`. */
export type SlotId = number & { readonly __brand: 'SlotId' };

/** Returns `value` as a `SlotId`, or `null` if it is not a valid slot. */
export function parseSlotId(value: number): SlotId | null {
  return isSlotId(value) ? value : null;
}

/** Reduces a hash to a slot. Masking works because `SLOT_COUNT` is a power of two. */
export function hashToSlot(hash: number): SlotId {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the mask guarantees the range
  return (hash & (SLOT_COUNT - 1)) as SlotId;
}

function isSlotId(value: number): value is SlotId {
  return Number.isInteger(value) && value >= 0 && value < SLOT_COUNT;
}
