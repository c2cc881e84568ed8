// Encodes the replies that describe the topology, in the formats of Redis Cluster. cluster-view.ts supplies their
// contents, and cluster-replies.ts caches them.
import type { Buffer } from 'node:buffer';
import { type AddressSlots, getControlPort, type TaggedSlots } from '@undermoon/cluster-meta';
import { RespWriter } from '@undermoon/resp';
import { getOrCreate } from '@undermoon/runtime';
import { SLOT_COUNT } from '@undermoon/slots';
import {
  findSlotOwners,
  listNodes,
  type ClusterMember,
  type ClusterView,
  type ViewSource,
} from './cluster-view.ts';
import type { RoutingTable } from '../routing/routing-table.ts';

export type RespProtocol = 2 | 3;

/** Renders CLUSTER NODES. `selfId` is the node that the client is connected to. */
export function renderNodes(view: ClusterView, protocol: RespProtocol, selfId: string): Buffer {
  const lines = view.members.map((member) => {
    const slots = member.ranges.map(({ start, end }) =>
      start === end ? start : `${start}-${end}`,
    );
    return `${[formatNodeLine(view, member, selfId), ...slots].join(' ')}\n`;
  });
  return new RespWriter(protocol).verbatim('txt', lines.join('')).take();
}

/** Formats a CLUSTER NODES line without its slot ranges. */
export function formatNodeLine(view: ClusterView, member: ClusterMember, selfId: string): string {
  const flags = `${member.nodeId === selfId ? 'myself,' : ''}${member.masterId === null ? 'master' : 'slave'}`;
  const address = `${member.host}:${member.port}@${getControlPort(member.port)}`;
  const [failure, link] = member.isFailed ? [',fail', 'disconnected'] : ['', 'connected'];
  // The zeros are the times of the last ping and pong. Proxies have no cluster bus.
  return `${member.nodeId} ${address} ${flags}${failure} ${member.masterId ?? '-'} 0 0 ${view.epoch} ${link}`;
}

/** Renders CLUSTER SLOTS: for each range, its first and last slot, its master and its replicas. */
export function renderSlots({ ranges }: ClusterView, protocol: RespProtocol): Buffer {
  // A node may have thousands of ranges, so encode it only once.
  const encoded = new Map<ClusterMember, Buffer>();
  const writer = new RespWriter(protocol).array(ranges.length);
  for (const { start, end, owner, replicas } of ranges) {
    writer
      .array(3 + replicas.length)
      .integer(start)
      .integer(end);
    for (const node of [owner, ...replicas])
      writer.raw(getOrCreate(encoded, node, () => renderSlotNode(node, protocol)));
  }
  return writer.take();
}

function renderSlotNode({ host, port, nodeId }: ClusterMember, protocol: RespProtocol): Buffer {
  // The empty metadata map of Redis 7 must stay. go-redis 8 can parse neither it nor Redis 7's COMMAND reply, but only
  // fails on the former: without the map it connects, knows no key positions, and sends commands to random nodes.
  return new RespWriter(protocol).array(4).bulk(host).integer(port).bulk(nodeId).map(0).take();
}

/** Renders CLUSTER SHARDS, ordered by the first slot of each shard. */
export function renderShards({ ranges }: ClusterView, protocol: RespProtocol): Buffer {
  const owners = new Set(ranges.map(({ owner }) => owner));
  const writer = new RespWriter(protocol).array(owners.size);
  for (const owner of owners) {
    writer
      .map(2)
      .bulk('slots')
      .array(owner.ranges.length * 2);
    for (const { start, end } of owner.ranges) writer.integer(start).integer(end);
    writer.bulk('nodes').array(1 + owner.replicas.length);
    for (const node of [owner, ...owner.replicas]) writeShardNode(writer, node);
  }
  return writer.take();
}

function writeShardNode(writer: RespWriter, node: ClusterMember): void {
  const { nodeId, host, port, masterId, isFailed } = node;
  writer.map(7).bulk('id').bulk(nodeId).bulk('port').integer(port);
  writer.bulk('ip').bulk(host).bulk('endpoint').bulk(host);
  writer.bulk('role').bulk(masterId === null ? 'master' : 'replica');
  writer.bulk('replication-offset').integer(0);
  writer.bulk('health').bulk(isFailed ? 'fail' : 'online');
}

/**
 * Renders CLUSTER INFO. The state is `ok` only if every slot is assigned and served, although the proxy keeps
 * serving the remaining slots otherwise. `downCount` is the number of slots whose owner is down.
 */
export function renderClusterInfo(
  source: Pick<ViewSource, 'table' | 'self' | 'links'> & { readonly downCount: number },
  protocol: RespProtocol,
): Buffer {
  const { table, self, downCount } = source;
  const owners = findSlotOwners(table, self);
  const { coveredCount } = owners;
  const fields: readonly (readonly [string, string | number])[] = [
    ['cluster_state', coveredCount === SLOT_COUNT && downCount === 0 ? 'ok' : 'fail'],
    ['cluster_slots_assigned', coveredCount],
    ['cluster_slots_ok', Math.max(0, coveredCount - downCount)],
    ['cluster_slots_pfail', 0],
    ['cluster_slots_fail', Math.min(coveredCount, downCount)],
    ['cluster_known_nodes', listNodes(source).length],
    ['cluster_size', owners.addresses.size],
    ['cluster_current_epoch', table.epoch],
    ['cluster_my_epoch', table.epoch],
    ['cluster_stats_messages_sent', 0],
    ['cluster_stats_messages_received', 0],
    ['total_cluster_links_buffer_limit_exceeded', 0],
  ];
  const text = fields.map(([name, value]) => `${name}:${value}\r\n`).join('');
  return new RespWriter(protocol).verbatim('txt', text).take();
}

/** Renders the first two of the six elements of UMCTL INFO, which depend only on the routing table. */
export function renderMetadata({ clusterName, epoch, meta }: RoutingTable): Buffer {
  const name = clusterName ?? '';
  const { local = [], peers = [] } = meta ?? {};
  const writer = new RespWriter();
  writer.array(6).bulk('Cluster').array(5).bulk(name);
  writer.bulk('local').array(3 + local.length);
  writer.bulk(`name: ${name}`).bulk(`epoch: ${epoch}`).bulk('nodes:');
  for (const node of local) writeNode(writer, node);
  writer
    .bulk('peer')
    .array(1 + peers.length)
    .bulk('peers:');
  for (const node of peers) writeNode(writer, node);
  return writer.take();
}

function writeNode(writer: RespWriter, { address, slots }: AddressSlots): void {
  writer.array(2).bulk(address).array(slots.length);
  for (const item of slots) writeSlots(writer, item);
}

/** Writes slot ranges for UMCTL INFO. Those that are migrating are preceded by the migration's epoch and addresses. */
function writeSlots(writer: RespWriter, { ranges, tag }: TaggedSlots): void {
  const text = [ranges.length, ...ranges.map(([start, end]) => `${start}-${end}`)].join(' ');
  if (tag.kind === 'none') writer.array(1).bulk(text);
  else {
    const { meta } = tag;
    writer.array(6).bulk(String(meta.epoch));
    writer.bulk(`src_proxy: ${meta.srcProxyAddress}`).bulk(`src_node: ${meta.srcNodeAddress}`);
    writer.bulk(`dst_proxy: ${meta.dstProxyAddress}`).bulk(`dst_node: ${meta.dstNodeAddress}`);
    writer.bulk(text);
  }
}
