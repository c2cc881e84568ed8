/**
 * This entry point is stable: an export is deprecated for one minor release before it changes incompatibly.
 * @packageDocumentation
 */
export { crc16 } from './crc16.ts';
export { isKeyPrefix, KeyPlacement } from './key-placement.ts';
export { keySlot, stringKeySlot } from './key-slot.ts';
export { parseSlotId, SLOT_COUNT } from './slot-id.ts';
export type { SlotId } from './slot-id.ts';
export {
  countSlots,
  equalRanges,
  formatRanges,
  hasSlot,
  intersectRanges,
  listSlots,
  normalizeRanges,
  parseRanges,
  subtractRanges,
  unionRanges,
} from './slot-ranges.ts';
export type { SlotRange, SlotRanges } from './slot-ranges.ts';
