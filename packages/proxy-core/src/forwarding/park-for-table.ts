// Makes commands wait while the owner of their slots is changing.

import { COMMAND_FAMILY, COMMAND_ID, FAMILY, isFannedOut } from '@undermoon/commands';
import type { Client } from '../request/context.ts';
import { isAnySlotBlocked } from './shard-slots.ts';
import { parkForEarlierCommands } from './command-order.ts';

// Slots stay blocked until the next routing table arrives, which resumes the parked clients.

/** Parks the client and returns `true` if any of the slots is blocked. Negative numbers are ignored. */
export function parkForSlots(client: Client, slots: Iterable<number>): boolean {
  if (!isAnySlotBlocked(client.context, slots)) return false;
  client.context.park(client);
  return true;
}

/** Like `parkForSlots`, for a single slot. */
export function parkForSlot(client: Client, slot: number): boolean {
  return parkForSlots(client, [slot]);
}

/** Parks a keyless command and returns `true` while any slot is blocked, since the servers may be about to change. */
export function parkForTable(client: Client): boolean {
  const { slots, table } = client.context;
  // `slots` is a copy of the table's array only while some slot is blocked.
  if (slots === table.slots) return false;
  client.context.park(client);
  return true;
}

/** Like `parkForTable`, but only for commands that can go to all servers. */
export function parkForServers(client: Client, id: number): boolean {
  if (!isServerWide(client, id)) return false;
  // The script that is to be killed may be the reason why the slots stay blocked.
  const isKill = id === COMMAND_ID.SCRIPT_KILL || id === COMMAND_ID.FUNCTION_KILL;
  // It also waits for the client's commands in flight, if a redirect could let it overtake them.
  return (!isKill && parkForTable(client)) || parkForEarlierCommands(client);
}

function isServerWide({ context }: Client, id: number): boolean {
  // Before the first metadata (epoch 0), CONFIG concerns only the proxy, and tools use it to register the proxy.
  const isConfig = id === COMMAND_ID.CONFIG_GET || id === COMMAND_ID.CONFIG_SET;
  const isSetting = isConfig && (context.table.epoch > 0 || context.options.upstream !== null);
  return isFannedOut(id) || isSetting || COMMAND_FAMILY[id] === FAMILY.SCRIPTS;
}
