// For undermoon's own packages. These exports can change in any release.
export {
  BOOKKEEPING_DATABASE,
  getDatabaseSlot,
  listDatabasesInSlots,
  parseKeyCounts,
  sumKeyCounts,
  toClientDatabase,
  toServerDatabase,
} from './databases.ts';
export { findHashTag } from './key-slot.ts';
