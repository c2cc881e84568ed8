// Checks whether this port serves a command's slot, and otherwise builds the MOVED, CROSSSLOT or CLUSTERDOWN error.

import { getAddressPort } from '@undermoon/cluster-meta';
import { isScript, SLOT_NONE, SLOTS_DIFFER } from '@undermoon/commands';
import {
  movedReply,
  REPLY_SLOT_DOWN,
  errorReply,
  REPLY_CROSSSLOT,
  REPLY_CROSSSLOT_WITH_HINT,
  REPLY_CROSS_SHARD_TRANSACTION,
} from '../protocol/replies.ts';
import { toPeerIndex, createPeerTarget, SLOT_UNCOVERED } from '../routing/routing-table.ts';
import { hasOneShard, type RoutingTable } from '../routing/routing-table.ts';
import type { ProxyContext, Client } from '../request/context.ts';
import { isForShard, checkSameShard } from './shard-slots.ts';
import { checkStickyRedirect } from './sticky-redirects.ts';

const REPLY_SPARE = errorReply(
  'CLUSTERDOWN this proxy is a spare, which serves clients only while it is assigned to a cluster and a member is up; connect to a member, or see "undermoon proxy assign --help"',
);

/**
 * Returns MOVED if another node serves the slot, an error if none does, or `null` if it is served here. With
 * `needsMaster`, a local replica does not count.
 */
export function checkSlotServed(
  context: ProxyContext,
  slot: number,
  needsMaster: boolean,
): Buffer | null {
  return checkSlotInTable(needsMaster ? context.owners : context.table, context, slot);
}

/** Like `checkSlotServed`, for a command that a client has just sent, and that must not overtake a redirected one. */
export function checkCommandSlot(
  client: Client,
  slot: number,
  needsMaster: boolean,
): Buffer | null {
  return checkSlotServed(client.context, slot, needsMaster) ?? checkStickyRedirect(client, slot);
}

function checkSlotInTable(
  table: RoutingTable,
  { options, isStandalone }: ProxyContext,
  slot: number,
): Buffer | null {
  // The index of a backend, `SLOT_UNCOVERED`, or another negative number that stands for another proxy.
  const owner = table.slots[slot] ?? SLOT_UNCOVERED;
  if (owner >= 0) return null;
  // A proxy that belongs to no cluster can be configured to redirect everything to one address.
  if (!isStandalone && table.clusterName === null && options.defaultRedirectionAddress !== null) {
    return movedReply(slot, Buffer.from(` ${options.defaultRedirectionAddress}\r\n`));
  }
  // A proxy that has left its cluster sends cluster clients to a former peer, which knows the current owner.
  const former =
    isStandalone || table.formerPeer === null ? undefined : createPeerTarget(table.formerPeer);
  const peer = owner === SLOT_UNCOVERED ? former : table.peers[toPeerIndex(owner)];
  // A spare has received metadata, but belongs to no cluster.
  const isSpare = isStandalone && table.clusterName === null && table.epoch > 0;
  if (peer === undefined)
    return isSpare && options.standaloneAddress !== null ? REPLY_SPARE : REPLY_SLOT_DOWN;
  // If set, clients reach every proxy at this host instead of the one in its address.
  const { clientHost } = options;
  if (clientHost === null) return movedReply(slot, peer.movedSuffix);
  return movedReply(slot, Buffer.from(` ${clientHost}:${getAddressPort(peer.address)}\r\n`));
}

/** Returns the error for a keyless command if no server is available, or else `null`. */
export function checkServerAvailable({ context }: Client): Buffer | null {
  return context.servers.length > 0 ? null : REPLY_SLOT_DOWN;
}

/** Returns the error or redirection for a command with keys in `slot`, or `null` if this port can serve it. */
export function checkKeysServed(
  client: Client,
  id: number,
  slot: number,
  isForMaster: boolean,
): Buffer | null {
  if (slot === SLOTS_DIFFER) {
    // A transaction or WATCH that may span slots gets here only if no single server can take them all.
    if (isForShard(client, id)) return REPLY_CROSS_SHARD_TRANSACTION;
    return getCrossSlotError(client, id);
  }
  // Only WAIT and WAITAOF get here without a key.
  if (slot === SLOT_NONE) return null;
  return checkCommandSlot(client, slot, isForMaster) ?? checkSameShard(client, id, slot);
}

/**
 * Returns CROSSSLOT, with advice for a standalone client. A library's script chooses its own key names, so its users
 * need a database that is not sharded.
 * @param id Negative for a command that is not in the command table.
 */
export function getCrossSlotError({ context }: Client, id: number): Buffer {
  const { isStandalone, options, table } = context;
  if (!isStandalone) return REPLY_CROSSSLOT;
  const error = REPLY_CROSSSLOT_WITH_HINT.toString('latin1').slice(1).trimEnd();
  if (options.upstream === null && table.config.sharding && hasOneShard(table))
    return errorReply(
      `${error}, or run: undermoon cluster config set ${table.clusterName} sharding false`,
    );
  if (options.databases === 1 || id < 0 || !isScript(id)) return REPLY_CROSSSLOT_WITH_HINT;
  return errorReply(`${error}, or a single-slot database: redis://host:port/1`);
}
