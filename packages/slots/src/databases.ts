// Where a cluster stores its databases. Database 0 is sharded by key. Every other database is stored whole, in a real
// database of the master of one slot, so it fails over and migrates with that slot.
import { checkInteger, invalidArgument } from './arguments.ts';
import { stringKeySlot } from './key-slot.ts';
import type { SlotId } from './slot-id.ts';

/** The server database that has the proxies' own keys. Clients cannot select it, so they cannot read or flush them. */
export const BOOKKEEPING_DATABASE = 15;

const slots: SlotId[] = [];

/** Returns the slot of all keys of a client database other than 0: that of its number. */
export function getDatabaseSlot(database: number): SlotId {
  return (slots[database] ??= hashDatabase(database));
}

function hashDatabase(database: number): SlotId {
  checkInteger('database', database);
  return stringKeySlot(`${database}`);
}

/** Returns the server database that stores a client database. Those from `BOOKKEEPING_DATABASE` up are one higher. */
export function toServerDatabase(database: number): number {
  if (typeof database !== 'number') throw invalidArgument('database', 'a number', database);
  return database < BOOKKEEPING_DATABASE ? database : database + 1;
}

/** Reverses `toServerDatabase`. Returns `null` for `BOOKKEEPING_DATABASE`. */
export function toClientDatabase(serverDatabase: number): number | null {
  if (typeof serverDatabase !== 'number')
    throw invalidArgument('database', 'a number', serverDatabase);
  if (serverDatabase === BOOKKEEPING_DATABASE) return null;
  return serverDatabase < BOOKKEEPING_DATABASE ? serverDatabase : serverDatabase - 1;
}

/** Returns the number of keys in each client database that has any, given the fields of a cluster server's INFO. */
export function parseKeyCounts(
  info: ReadonlyMap<string, string>,
  toClient: (serverDatabase: number) => number | null = toClientDatabase,
): Map<number, number> {
  if (typeof info?.get !== 'function') throw invalidArgument('info', 'a Map of INFO fields', info);
  const counts = new Map<number, number>();
  for (const [field, value] of info) {
    const database = /^db\d+$/.test(field) ? toClient(Number(field.slice(2))) : null;
    const count = Number(/^keys=(\d{1,15})/.exec(value)?.[1] ?? 0);
    if (database !== null && count > 0) counts.set(database, count);
  }
  return counts;
}

/** Lists the client databases other than 0 that have keys, given the fields of INFO, and whose slot is selected. */
export function listDatabasesInSlots(
  info: ReadonlyMap<string, string>,
  isSelected: (slot: SlotId) => boolean,
): number[] {
  return [...parseKeyCounts(info).keys()].filter(
    (database) => database !== 0 && isSelected(getDatabaseSlot(database)),
  );
}

/** Returns the number of keys in all client databases, given the fields of a cluster server's INFO. */
export function sumKeyCounts(info: ReadonlyMap<string, string>): number {
  return [...parseKeyCounts(info).values()].reduce((sum, count) => sum + count, 0);
}
