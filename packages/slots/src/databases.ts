// Where a cluster stores its databases. Database 0 is sharded by key. Every other database is stored whole, in a real
// database of the master of one slot, so it fails over and migrates with that slot.
import { stringKeySlot } from './key-slot.ts';
import type { SlotId } from './slot-id.ts';

/** The server database that has the proxies' own keys. Clients cannot select it, so they cannot read or flush them. */
export const BOOKKEEPING_DATABASE = 15;

/** Returns the slot of all keys of a client database other than 0: that of its number. It allocates. */
export function getDatabaseSlot(database: number): SlotId {
  return stringKeySlot(`${database}`);
}

/** Returns the server database that stores a client database. Those from `BOOKKEEPING_DATABASE` up are one higher. */
export function toServerDatabase(database: number): number {
  return database < BOOKKEEPING_DATABASE ? database : database + 1;
}

/** Reverses `toServerDatabase`. Returns `null` for `BOOKKEEPING_DATABASE`. */
export function toClientDatabase(serverDatabase: number): number | null {
  if (serverDatabase === BOOKKEEPING_DATABASE) return null;
  return serverDatabase < BOOKKEEPING_DATABASE ? serverDatabase : serverDatabase - 1;
}
