import { portOf } from '@undermoon/cluster-meta';
import { commandName, isDedicated, SLOT_NONE, SLOTS_DIFFER } from '@undermoon/commands';
import {
  movedReply,
  REPLY_SLOT_DOWN,
  errorReply,
  REPLY_CROSSSLOT,
  REPLY_KEYS_APART,
  REPLY_TRANSACTION_APART,
} from '../protocol/replies.ts';
import { peerIndexOf, peerTargetOf, SLOT_UNCOVERED } from '../routing/routing-table.ts';
import type { RoutingTable } from '../routing/routing-table.ts';
import type { ProxyContext, Client } from '../request/proxy-context.ts';
import { isForShard, shardRefusal } from './shard-slots.ts';

/**
 * The reply if keys of a slot are not served here: a redirection, or an error if nobody serves them. Null: they are
 * served. `needsMaster`: a copy is not enough.
 */
export function slotRefusal(
  context: ProxyContext,
  slot: number,
  needsMaster: boolean,
): Buffer | null {
  return refusalBy(needsMaster ? context.owners : context.table, context, slot);
}

function refusalBy(
  table: RoutingTable,
  { options, isPlain }: ProxyContext,
  slot: number,
): Buffer | null {
  const owner = table.slots[slot] ?? SLOT_UNCOVERED;
  if (owner >= 0) return null;
  if (!isPlain && table.clusterName === null && options.defaultRedirectionAddress !== null) {
    return movedReply(slot, Buffer.from(` ${options.defaultRedirectionAddress}\r\n`));
  }
  const former = isPlain || table.formerPeer === null ? undefined : peerTargetOf(table.formerPeer);
  const peer = owner === SLOT_UNCOVERED ? former : table.peers[peerIndexOf(owner)];
  if (peer === undefined) return REPLY_SLOT_DOWN;
  const { clientHost } = options;
  if (clientHost === null) return movedReply(slot, peer.movedSuffix);
  return movedReply(slot, Buffer.from(` ${clientHost}:${portOf(peer.address)}\r\n`));
}

/** The error for a command that can go to any server, if there is none; null: there is one. */
export function serverRefusal({ context }: Client): Buffer | null {
  return context.servers.length > 0 ? null : REPLY_SLOT_DOWN;
}

/** The reply if a command with keys in `slot` cannot go to a server of this port; null: it can. */
export function keysRefusal(
  client: Client,
  id: number,
  slot: number,
  isForMaster: boolean,
): Buffer | null {
  if (slot === SLOTS_DIFFER) {
    if (isForShard(client, id)) return REPLY_TRANSACTION_APART;
    return client.context.isPlain ? REPLY_KEYS_APART : REPLY_CROSSSLOT;
  }
  if (slot === SLOT_NONE) {
    if (isDedicated(id)) return null;
    return errorReply(`ERR '${commandName(id)}' without a key is not available through this proxy`);
  }
  return slotRefusal(client.context, slot, isForMaster) ?? shardRefusal(client, id, slot);
}
