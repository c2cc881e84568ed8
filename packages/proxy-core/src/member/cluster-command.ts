// CLUSTER on the control loop. A member answers from its metadata. A spare, which is not a member of the cluster that
// it serves, relays the topology from one that is.
import { getReplyText, type RespValue, RespWriter } from '@undermoon/resp';
import { countSlots, keySlot, SLOT_COUNT } from '@undermoon/slots';
import { EMPTY_TABLE, type RoutingTable } from '../routing/routing-table.ts';
import { ClusterReplies } from '../control/cluster-replies.ts';
import { findLocalRanges } from '../routing/departures.ts';
import { formatNodeLine } from '../control/cluster-rendering.ts';
import type { ClusterMember, ClusterView } from '../control/cluster-view.ts';
import { byteErrorReply, quotedBytes } from '../protocol/replies.ts';
import { getDownSlots } from './lease/down-slots.ts';
import type { ControlCall, ControlSession } from '../control/control-state.ts';
import type { ControlState } from './member-state.ts';
import { decodeArg, writeError } from '../control/command-args.ts';

/** How much of an unknown node ID an error reply repeats. */
const QUOTED_BYTES_MAX = 512;
const RELAYED: readonly string[] = ['SLOTS', 'SHARDS', 'NODES', 'INFO'];
const NO_CLUSTER = 'CLUSTERDOWN This proxy is not part of a cluster; try another node';

/** The topology of the single-node port. It never changes, so its clients have nothing to refresh. */
const SINGLE_NODE_TABLE: RoutingTable = { ...EMPTY_TABLE, slots: new Int16Array(SLOT_COUNT) };

/** Returns the topology that a client sees, and what renders it. */
function findTopology(
  state: ControlState,
  { isSingleNode }: ControlSession,
): Pick<ControlState, 'clusterReplies' | 'table'> {
  const address = isSingleNode === true ? state.options.announceSingleNodeAddress : null;
  if (address === null || address === undefined)
    return { clusterReplies: state.clusterReplies, table: state.newOwners.table };
  const clusterReplies = new ClusterReplies({ address, replicaAddress: null });
  return { clusterReplies, table: SINGLE_NODE_TABLE };
}

/** Executes CLUSTER. The subcommand and its arity have already been validated against the command table. */
export function executeCluster(state: ControlState, call: ControlCall): void {
  const cached = getCachedReply(state, call);
  if (cached === null) executeUncached(state, call);
  else call.writer.raw(cached);
}

/**
 * Returns the cached reply for subcommands whose replies can be megabytes long and are shared by all clients, or
 * `null` for other subcommands.
 */
export function getCachedReply(
  state: ControlState,
  { args, session }: Pick<ControlCall, 'args' | 'session'>,
): Buffer | null {
  const { clusterReplies, table } = findTopology(state, session);
  const name = args.length === 2 ? decodeArg(args, 1)?.toUpperCase() : undefined;
  const { protocol, isReplicaPort } = session;
  // The replica port can be listed as a node of its own, so its reply flags another line as `myself`.
  if (name === 'NODES') {
    return clusterReplies.getReply(table, isReplicaPort ? 'REPLICA NODES' : 'NODES', protocol);
  }
  const hasSlots = table.clusterName !== null || table === SINGLE_NODE_TABLE;
  const isCacheable = (name === 'SHARDS' || name === 'SLOTS') && hasSlots;
  return isCacheable ? clusterReplies.getReply(table, name, protocol) : null;
}

/**
 * Starts CLUSTER SLOTS, SHARDS, NODES or INFO on a spare that knows a member, by relaying that member's reply. Returns
 * `null` in all other cases.
 */
export function relayTopology(
  { former, clusterReplies, table }: ControlState,
  { args, session }: Pick<ControlCall, 'args' | 'session'>,
): Promise<Buffer> | null {
  const name = decodeArg(args, 1)?.toUpperCase() ?? '';
  if (former.member === null || session.isSingleNode === true || !RELAYED.includes(name))
    return null;
  const view = clusterReplies.getView(table);
  // `false` selects the ID of the cluster port, not that of the replica port.
  const selfId = clusterReplies.getSelfId(table, false);
  return former.query(['CLUSTER', name]).then((reply) => {
    const writer = new RespWriter(session.protocol);
    const text = reply === null ? null : getReplyText(reply);
    // The maps are shards (depth 1) and nodes (3) in SHARDS, and each node's extra fields (3) in SLOTS.
    if (reply?.type === 'array') writeRelayed(writer, reply, name === 'SHARDS' ? [1, 3] : [3], 0);
    else if (text === null) writeError(writer, NO_CLUSTER);
    else if (name === 'INFO') writer.verbatim('txt', text);
    else {
      // Clients expect to find the node that they are connected to, so it is listed as a master without slots.
      const self = view.members.filter(({ nodeId }) => nodeId === selfId);
      const lines = self.map((member) => `${formatNodeLine(view, member, selfId)}\n`);
      writer.verbatim('txt', lines.join('') + text.replace(' myself,', ' '));
    }
    return writer.take();
  });
}

/** Encodes a RESP2 reply in the client's protocol. The arrays nested at `mapDepths` are maps in RESP3. */
function writeRelayed(
  writer: RespWriter,
  value: RespValue,
  mapDepths: readonly number[],
  depth: number,
): void {
  if (value.type === 'array') {
    if (mapDepths.includes(depth)) writer.map(value.items.length >> 1);
    else writer.array(value.items.length);
    for (const item of value.items) writeRelayed(writer, item, mapDepths, depth + 1);
  } else if (value.type === 'integer') writer.integer(value.value);
  else writer.bulk(getReplyText(value) ?? '');
}

function executeUncached(state: ControlState, call: ControlCall): void {
  const { args, session, writer } = call;
  const { protocol, isReplicaPort } = session;
  const { clusterReplies, table } = findTopology(state, session);
  switch (decodeArg(args, 1)?.toUpperCase()) {
    case 'SHARDS':
    case 'SLOTS':
      // Only a proxy outside a cluster gets here. An empty list would make clients discard their topology. After an
      // error they try the next node.
      writeError(writer, NO_CLUSTER);
      break;
    case 'INFO':
      writer.raw(clusterReplies.clusterInfo(table, protocol, countDownSlots(state)));
      break;
    case 'KEYSLOT': {
      const key = args[2] ?? new Uint8Array();
      writer.integer(keySlot(key, 0, key.length));
      break;
    }
    case 'LINKS':
      // Proxies have no cluster bus, and thus neither links nor failure reports.
      writer.array(0);
      break;
    case 'MYID':
      writer.bulk(clusterReplies.getSelfId(table, isReplicaPort));
      break;
    case 'MYSHARDID':
      writer.bulk(clusterReplies.getShardId(table, isReplicaPort));
      break;
    case 'COUNT-FAILURE-REPORTS':
      if (
        findMemberOrWriteError(clusterReplies.getView(table), readNodeId(args), writer) !==
        undefined
      )
        writer.integer(0);
      break;
    default:
      // REPLICAS, or its deprecated alias SLAVES.
      writeReplicas(
        clusterReplies.getView(table),
        { id: readNodeId(args), selfId: clusterReplies.getSelfId(table, isReplicaPort) },
        writer,
      );
  }
}

/**
 * Counts the assigned slots that are not being served. Remote slots are reported by the coordinators; local slots
 * are judged from this proxy's own checks.
 */
export function countDownSlots({ table, downSlots, replication }: ControlState): number {
  const down = replication.listFailedServers();
  const ownCount = down.length === 0 ? 0 : countSlots(findLocalRanges(table, down));
  return ownCount + getDownSlots(downSlots);
}

function readNodeId(args: readonly Buffer[]): string {
  return Buffer.from(args[2] ?? []).toString('latin1');
}

/**
 * Writes the reply to CLUSTER REPLICAS. `id` is latin1-decoded, and `selfId` is the node that the client is
 * connected to.
 */
function writeReplicas(
  view: ClusterView,
  { id, selfId }: { readonly id: string; readonly selfId: string },
  writer: RespWriter,
): void {
  const member = findMemberOrWriteError(view, id, writer);
  if (member === undefined) return;
  if (member.masterId !== null) return writeError(writer, 'ERR The specified node is not a master');
  writer.array(member.replicas.length);
  for (const replica of member.replicas) writer.bulk(formatNodeLine(view, replica, selfId));
}

/** Finds the member with this ID, or writes an error reply and returns `undefined`. */
function findMemberOrWriteError(
  view: ClusterView,
  id: string,
  writer: RespWriter,
): ClusterMember | undefined {
  const member = view.members.find(({ nodeId }) => nodeId === id);
  if (member !== undefined) return member;
  const shown = quotedBytes(Buffer.from(id, 'latin1'), QUOTED_BYTES_MAX);
  writer.raw(byteErrorReply(`ERR Unknown node ${shown}`));
  return undefined;
}
