// Finds the slot that routes a command. A database is either sharded by key, or lives in one slot as a whole.
// `SLOT_NONE` means that there are no keys, and `SLOTS_DIFFER` that no single slot can route them.
//
// A slot is blocked while its commands have to wait for a new routing table, for example during a handover.
import {
  COMMAND_ID,
  findCommonSlot,
  isFannedOut,
  SLOT_NONE,
  SLOTS_DIFFER,
} from '@undermoon/commands';
import type { RequestScanner } from '@undermoon/resp';
import { getDatabaseSlot } from '@undermoon/slots/internal';
import { type Binding, usesDatabase } from '../protocol/binding.ts';
import { getSplitRule } from '../protocol/split-command.ts';
import { REPLY_CROSS_SHARD_TRANSACTION } from '../protocol/replies.ts';
import { hasOneShard, SLOT_BLOCKED, SLOT_UNCOVERED } from '../routing/routing-table.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import type { Routes } from '../request/routes.ts';
import { isPeerProxy } from './escaped-errors.ts';
import { getBackendKind, getServerKind } from '../routing/backend-kind.ts';
import { acceptsAnyShards } from './find-path.ts';

/** The slot that routes database 0 while the cluster setting `sharding` is false. */
export const UNSHARDED_SLOT: number = getDatabaseSlot(0);

/**
 * Returns the slot that routes all keys of the client's database, or `SLOT_NONE` if each key has its own. That applies
 * only to database 0: while `sharding` is on, and always for cluster clients, which compute slots themselves.
 */
export function getWholeSlot(client: Client, binding: Binding = client.session.binding): number {
  if (binding.slot !== null) return binding.slot;
  if (client.context.table.config.sharding) return SLOT_NONE;
  return client.session.port === 'standalone' || isPeerProxy(client) ? UNSHARDED_SLOT : SLOT_NONE;
}

/** Checks whether the client's commands are routed by their keys. */
export function isSharded(client: Client): boolean {
  return getWholeSlot(client) === SLOT_NONE;
}

/**
 * Like `getWholeSlot`, but returns `SLOT_NONE` for a command that does not act on the database. In database 0, SCAN,
 * KEYS and the like always fan out: that hides the proxies' own keys, and keeps cursors valid when `sharding` changes.
 */
export function getWholeCommandSlot(
  client: Client,
  id: number,
  binding: Binding = client.session.binding,
): number {
  const isRouted = usesDatabase(id) && (binding.slot !== null || !isFannedOut(id));
  return isRouted ? getWholeSlot(client, binding) : SLOT_NONE;
}

/**
 * Checks whether the client is another proxy that may send keys of any slots. Proxies learn of a change of `sharding` at
 * different times, so the only shard of a cluster accepts such commands whatever the setting is here. A packed
 * transaction may span slots anyway.
 */
export function mayIgnoreSlots(client: Client): boolean {
  const isPacked = client.session.transaction?.isPacked === true;
  return isPeerProxy(client) && !isPacked && hasOneShard(client.context.table);
}

/**
 * Checks whether a command's keys may span any slots of one server, which the standalone port allows for
 * transactions and WATCH. Another proxy may pass on such a WATCH.
 */
export function isForShard(client: Client, id: number): boolean {
  const { context, session } = client;
  if (session.transaction !== null) return session.transaction.scope === 'shard';
  return id === COMMAND_ID.WATCH && (context.isStandalone || isPeerProxy(client));
}

/** Returns the slot of the key `bytes[start, end)` in the session's database. */
export function getKeySlot(client: Client, bytes: Buffer, start: number, end: number): number {
  const slot = getWholeSlot(client);
  return slot === SLOT_NONE ? client.context.placement.getSlot(bytes, start, end) : slot;
}

/** Returns the slot that routes a command with keys in `slot`. A single upstream server takes keys of any slots. */
export function toRoutingSlot({ table }: Routes, slot: number): number {
  return slot === SLOTS_DIFFER && table.isSingleServer ? 0 : slot;
}

/**
 * Returns the slot that routes the command whose keys are in `context.keys`, `SLOT_NONE` or `SLOTS_DIFFER`. Another
 * proxy may send a part of a split command with any slots of one local server.
 */
export function findRoutingSlot(
  client: Client,
  id: number,
  scanner: RequestScanner,
  bytes: Buffer,
): number {
  const { context, session } = client;
  const { keys, slots, table, placement } = context;
  if (!isSharded(client)) return getWholeCommandSlot(client, id);
  let slot = toRoutingSlot(context, findCommonSlot(bytes, scanner, keys, placement));
  if (slot !== SLOTS_DIFFER || !isPeerProxy(client)) return slot;
  if (mayIgnoreSlots(client)) return UNSHARDED_SLOT;
  // Another proxy has sent keys of several slots. Accept them only as a part of a split command, all on one server.
  if (session.transaction !== null || getSplitRule(id, bytes, scanner) === null) return slot;
  for (let i = 0; i < keys.count; i++) {
    const index = keys.indexes[i] ?? 0;
    const next = placement.getSlot(bytes, scanner.argStart[index] ?? 0, scanner.argEnd[index] ?? 0);
    if (i > 0 && slots[next] !== slots[slot]) return SLOTS_DIFFER;
    slot = next;
  }
  const target = slots[slot] ?? SLOT_UNCOVERED;
  return target >= 0 && !getBackendKind(table, target).isSingleSlot ? slot : SLOTS_DIFFER;
}

/** Returns the slot of the first key in `context.keys`, which is in database 0. */
export function getFirstSlot(
  { keys, placement }: Pick<ProxyContext, 'keys' | 'placement'>,
  { argStart, argEnd }: RequestScanner,
  bytes: Buffer,
): number {
  const argument = keys.indexes[0] ?? 0;
  return placement.getSlot(bytes, argStart[argument] ?? 0, argEnd[argument] ?? 0);
}

/** Returns the slots of the keys in `context.keys`, which are in database 0. */
export function getKeySlots(
  { keys, placement }: Pick<ProxyContext, 'keys' | 'placement'>,
  { argStart, argEnd }: RequestScanner,
  bytes: Buffer,
): ReadonlySet<number> {
  const slots = new Set<number>();
  for (let i = 0; i < keys.count; i++) {
    const argument = keys.indexes[i] ?? 0;
    slots.add(placement.getSlot(bytes, argStart[argument] ?? 0, argEnd[argument] ?? 0));
  }
  return slots;
}

/**
 * Returns one of the command's slots if it can be split or one server or proxy has them all, or else `SLOTS_DIFFER`.
 */
export function pickShardSlot(
  client: Client,
  id: number,
  slots: ReadonlySet<number>,
  isSplittable: boolean,
): number {
  const { context, session } = client;
  const [first = SLOT_NONE] = slots;
  // WATCH inside MULTI is rejected regardless of its keys.
  const isRejected = id === COMMAND_ID.WATCH && session.transaction !== null;
  const isSplit = session.transaction?.canBeSplit === true && isSplittable;
  return isRejected || isSplit || areTogether(context, slots) || acceptsAnyShards(client)
    ? first
    : SLOTS_DIFFER;
}

/** Checks whether a single server or proxy can use all of these slots in one transaction. */
export function areTogether({ table }: Routes, slots: Iterable<number>): boolean {
  // Set for Redis Cluster nodes, which reject several slots even if they own them all.
  const { isSingleSlot } = getServerKind(table);
  let first: number | undefined;
  for (const slot of slots) {
    first ??= slot;
    if (isSingleSlot ? slot !== first : table.slots[slot] !== table.slots[first]) return false;
  }
  return true;
}

/** Like `areTogether`, but also tells the shards of another proxy apart. Commands for one shard share a connection. */
export function isOneShard(routes: Routes, slots: Iterable<number>): boolean {
  const [first = SLOT_NONE] = slots;
  const group = routes.groups[routes.table.slots[first] ?? -1];
  return areTogether(routes, slots) && (group === undefined || group.pickSlot(slots) >= 0);
}

/** Checks whether any of these slots is blocked. */
export function isAnySlotBlocked({ slots, table }: Routes, requested: Iterable<number>): boolean {
  // `slots` is a copy of the table's array only while some slot is blocked.
  if (slots === table.slots) return false;
  for (const slot of requested) if (slots[slot] === SLOT_BLOCKED) return true;
  return false;
}

/** Checks whether the slot of any key in `context.keys` is blocked. */
export function areKeysBlocked(
  context: ProxyContext,
  scanner: RequestScanner,
  bytes: Buffer,
): boolean {
  if (context.slots === context.table.slots) return false;
  return isAnySlotBlocked(context, getKeySlots(context, scanner, bytes));
}

/**
 * Returns an error if `slot` is on a different server than the transaction's other keys or the watched keys, or
 * else `null`. Clients of the cluster port get the error from EXEC instead, as in Redis Cluster.
 */
export function checkSameShard(client: Client, id: number, slot: number): Buffer | null {
  const { context, session, watching } = client;
  // WATCH inside MULTI is rejected regardless of its keys.
  const isRejected = id === COMMAND_ID.WATCH && session.transaction !== null;
  if (isRejected || !isForShard(client, id) || acceptsAnyShards(client)) return null;
  const { slots } = context.table;
  const target = slots[slot] ?? SLOT_UNCOVERED;
  const queued = session.transaction?.slot ?? SLOT_NONE;
  // A transaction that can be split may span servers, each of which runs its part.
  const canBeSplit = session.transaction?.canBeSplit === true;
  const isElsewhere = !canBeSplit && queued !== SLOT_NONE && !areTogether(context, [queued, slot]);
  // A broken WATCH makes EXEC fail anyway, so its server does not matter.
  const isWatching = watching !== null && !watching.isBroken;
  // A slot's keys may be watched on the node that imports it, rather than on its owner.
  const isUnwatched =
    !canBeSplit &&
    isWatching &&
    !watching.slots.has(slot) &&
    context.groups[target]?.address !== watching.address;
  return isElsewhere || isUnwatched ? REPLY_CROSS_SHARD_TRANSACTION : null;
}
