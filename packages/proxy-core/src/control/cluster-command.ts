import type { RespWriter } from '@undermoon/resp';
import { keySlot } from '@undermoon/slots';
import { nodeHead } from './cluster-rendering.ts';
import type { ClusterMember, ClusterView } from './cluster-view.ts';
import { byteErrorReply, quotedBytes } from '../protocol/replies.ts';
import type { ControlCall, ControlState } from './control-state.ts';
import { wordAt, writeError } from './command-words.ts';

/** Commands wait about so long for a server that is out of reach. */
const OUTAGE_MS = 1500;
const QUOTED_BYTES_MAX = 512;
const NO_CLUSTER = 'CLUSTERDOWN This proxy is in no cluster: ask another one';

/** The subcommand and the number of its words were checked against the command table. */
export function executeCluster(state: ControlState, call: ControlCall): void {
  const drawn = drawnReply(state, call);
  if (drawn === null) answer(state, call);
  else call.writer.raw(drawn);
}

/** A reply that is made once for all clients, because it may take megabytes; null: this command has no such reply. */
export function drawnReply(
  { clusterReplies, table }: ControlState,
  { args, session }: Pick<ControlCall, 'args' | 'session'>,
): Buffer | null {
  const name = args.length === 2 ? wordAt(args, 1)?.toUpperCase() : undefined;
  const { protocol, isReplicaPort } = session;
  if (name === 'NODES') {
    return clusterReplies.bytesOf(table, isReplicaPort ? 'REPLICA NODES' : 'NODES', protocol);
  }
  const isKnown = (name === 'SHARDS' || name === 'SLOTS') && table.clusterName !== null;
  return isKnown ? clusterReplies.bytesOf(table, name, protocol) : null;
}

function answer(state: ControlState, call: ControlCall): void {
  const { args, session, writer } = call;
  const { protocol, isReplicaPort } = session;
  const { clusterReplies, table } = state;
  switch (wordAt(args, 1)?.toUpperCase()) {
    case 'SHARDS':
    case 'SLOTS':
      // An empty list would make clients forget the nodes that they know. After an error they ask the next node.
      writeError(writer, NO_CLUSTER);
      break;
    case 'INFO':
      writer.raw(clusterReplies.clusterInfo(table, protocol, downSlotsOf(state)));
      break;
    case 'KEYSLOT': {
      const key = args[2] ?? new Uint8Array();
      writer.integer(keySlot(key, 0, key.length));
      break;
    }
    case 'LINKS':
      writer.array(0);
      break;
    case 'MYID':
      writer.bulk(clusterReplies.selfIdIn(table, isReplicaPort));
      break;
    case 'MYSHARDID':
      writer.bulk(clusterReplies.shardIdIn(table, isReplicaPort));
      break;
    case 'COUNT-FAILURE-REPORTS':
      if (memberOf(clusterReplies.viewOf(table), idAt(args), writer) !== undefined)
        writer.integer(0);
      break;
    default:
      // REPLICAS, or its old name SLAVES.
      writeReplicas(
        clusterReplies.viewOf(table),
        { id: idAt(args), selfId: clusterReplies.selfIdIn(table, isReplicaPort) },
        writer,
      );
  }
}

/**
 * How many slots have an owner that does not serve them. About other proxies this is what coordinators say, and about the
 * masters here what the proxy sees itself.
 */
export function downSlotsOf({ table, lease, replication }: ControlState): number {
  const { isFenced } = lease;
  const down = new Set(
    replication
      .statuses()
      .filter(({ downForMs, hasDataLoss }) => isFenced || hasDataLoss || downForMs > OUTAGE_MS)
      .map(({ wanted }) => table.localNodes.indexOf(wanted.nodeAddress)),
  );
  const own = table.slots.reduce(
    (count, value) => count + (value >= 0 && down.has(value) ? 1 : 0),
    0,
  );
  return own + lease.downSlots;
}

function idAt(args: readonly Buffer[]): string {
  return Buffer.from(args[2] ?? []).toString('latin1');
}

/** CLUSTER REPLICAS. `id`: with one character per byte. `selfId`: the node that the client has reached. */
function writeReplicas(
  view: ClusterView,
  { id, selfId }: { readonly id: string; readonly selfId: string },
  writer: RespWriter,
): void {
  const member = memberOf(view, id, writer);
  if (member === undefined) return;
  if (member.masterId !== null) return writeError(writer, 'ERR The specified node is not a master');
  writer.array(member.replicas.length);
  for (const replica of member.replicas) writer.bulk(nodeHead(view, replica, selfId));
}

/** The member with this id. If there is none the client gets an error. */
function memberOf(view: ClusterView, id: string, writer: RespWriter): ClusterMember | undefined {
  const member = view.members.find(({ nodeId }) => nodeId === id);
  if (member !== undefined) return member;
  const shown = quotedBytes(Buffer.from(id, 'latin1'), QUOTED_BYTES_MAX);
  writer.raw(byteErrorReply(`ERR Unknown node ${shown}`));
  return undefined;
}
