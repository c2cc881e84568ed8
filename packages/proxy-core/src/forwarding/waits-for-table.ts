import { COMMAND_FAMILY, COMMAND_ID, FAMILY, isFannedOut } from '@undermoon/commands';
import type { Client } from '../request/proxy-context.ts';
import { isAnyHeld } from './shard-slots.ts';

// Slots are held until there is another routing table. Clients that wait go on when it has come.

/** Whether a command has to wait because one of its slots is held. Negative numbers are no slots. */
export function waitsForSlots(client: Client, slots: Iterable<number>): boolean {
  if (!isAnyHeld(client.context, slots)) return false;
  client.context.park(client);
  return true;
}

/** The same for a single slot. */
export function waitsForSlot(client: Client, slot: number): boolean {
  return waitsForSlots(client, [slot]);
}

/** Whether a command without a slot has to wait because any slot is held: the servers may be about to change. */
export function waitsForTable(client: Client): boolean {
  const { slots, table } = client.context;
  if (slots === table.slots) return false;
  client.context.park(client);
  return true;
}

/** The same for a command that may go to servers which no key names. */
export function waitsForServers(client: Client, id: number): boolean {
  return isServerWide(id) && waitsForTable(client);
}

function isServerWide(id: number): boolean {
  const isSetting = id === COMMAND_ID.CONFIG_GET || id === COMMAND_ID.CONFIG_SET;
  return isFannedOut(id) || isSetting || COMMAND_FAMILY[id] === FAMILY.SCRIPTS;
}
