export { crc16 } from './crc16.ts';
export {
  BOOKKEEPING_DATABASE,
  databaseKeySlot,
  getDatabaseSlot,
  listDatabasesInSlots,
  parseKeyCounts,
  sumKeyCounts,
  toClientDatabase,
  toServerDatabase,
} from './databases.ts';
export { keySlot, stringKeySlot, uncheckedKeySlot } from './key-slot.ts';
export { latin1KeySlot } from './name-slot.ts';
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
