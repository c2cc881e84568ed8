// For undermoon's own packages. These exports can change in any release.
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
export { uncheckedKeySlot } from './key-slot.ts';
export { latin1KeySlot } from './name-slot.ts';
