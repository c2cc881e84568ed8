import { Buffer } from 'node:buffer';
import {
  clusterConfigFields,
  encodeMigrationTask,
  type NodeAddress,
  type NodeSlotsReply,
} from '@undermoon/cluster-meta';
import type { RespWriter } from '@undermoon/resp';
import { getOrCreate } from '@undermoon/runtime';
import { equalRanges, formatRanges, SLOT_COUNT, type SlotRanges } from '@undermoon/slots';
import { findLocalRanges, findPeerRanges, intersect } from './departures.ts';
import {
  createPeerTarget,
  listMigrations,
  type ReplicaSlots,
  type RoutingTable,
} from './routing-table.ts';
import { fillFree, getSlotRuns, withRuns, withValues } from './slot-runs.ts';

const NO_REPLICA = -1;

/** The slots of each of another proxy's local servers, as reported by that proxy. */
export type NodeSlots = Pick<NodeSlotsReply, 'epoch' | 'nodes'>;

/** A local server that replicates a master of another proxy. */
export interface LocalReplica {
  readonly node: NodeAddress;
  readonly master: NodeAddress;
  readonly masterProxy: NodeAddress;
}

/**
 * Finds the slots that can be read from local replicas. Unless the metadata lists a replica with its slots, it maps
 * slots only to proxies, so `reports` supplies each proxy's UMCTL NODESLOTS reply. Reports from another epoch are
 * ignored.
 */
export function findReplicaSlots(
  table: RoutingTable,
  replicas: readonly LocalReplica[],
  reports: ReadonlyMap<NodeAddress, NodeSlots>,
): ReplicaSlots | null {
  const slots = new Int16Array(SLOT_COUNT).fill(NO_REPLICA);
  const nodes: NodeAddress[] = [];
  const ownedByProxy = new Map<NodeAddress, SlotRanges>();
  for (const { node, master, masterProxy } of replicas) {
    const listed = table.listed?.find(({ shard }) => shard?.server === node);
    const report = reports.get(masterProxy);
    const reported = report?.epoch === table.epoch ? report.nodes.get(master) : undefined;
    // `listed.master` is the address of the master's proxy. Only slots that are routed to that proxy count.
    const proxy = listed?.master ?? masterProxy;
    const owned = getOrCreate(ownedByProxy, proxy, () => findPeerRanges(table, proxy));
    const filled = (listed?.shard?.slots ?? reported ?? [])
      .flatMap((range) => intersect(owned, range))
      .map(([start, last]) =>
        fillFree(slots, { start, end: last + 1, value: nodes.length }, NO_REPLICA),
      );
    if (filled.includes(true)) nodes.push(node);
  }
  return nodes.length === 0 ? null : { nodes, slots };
}

/** Checks whether two replica slot maps are equal. */
export function isSameReplicas(left: ReplicaSlots | null, right: ReplicaSlots | null): boolean {
  if (left === null || right === null) return left === right;
  return (
    left.nodes.join() === right.nodes.join() &&
    Buffer.from(left.slots.buffer).equals(Buffer.from(right.slots.buffer))
  );
}

/**
 * Carries a report over to a new epoch, so that replica reads continue while the reporting proxy is down. That is
 * safe only if a single server has all of the proxy's slots, they have not changed, and none were migrating to another
 * of its servers. Returns `null` otherwise.
 */
export function carryOverNodeSlots(
  report: NodeSlots,
  proxy: NodeAddress,
  from: RoutingTable,
  to: RoutingTable,
): NodeSlots | null {
  if (report.epoch !== from.epoch || from.clusterName !== to.clusterName) return null;
  const isImporting = from.meta?.peers.some(
    ({ address, slots }) =>
      address === proxy &&
      slots.some(({ tag }) => tag.kind === 'importing' && tag.meta.srcProxyAddress === proxy),
  );
  if (isImporting === true) return null;
  const owners = [...report.nodes.values()].filter((ranges) => ranges.length > 0);
  const [ranges] = owners;
  if (owners.length !== 1 || ranges === undefined) return null;
  const isSame = [from, to].every((table) => equalRanges(findPeerRanges(table, proxy), ranges));
  return isSame ? { ...report, epoch: to.epoch } : null;
}

/**
 * Builds the routing table for READONLY clients. Local replicas are appended to the local servers and own the slots
 * of their masters.
 */
export function buildReadonlyTable(table: RoutingTable): RoutingTable {
  const { replicas } = table;
  if (replicas === null) return table;
  const start = table.localNodes.length;
  const replicaRuns = getSlotRuns(replicas.slots).filter(({ value }) => value !== NO_REPLICA);
  const slots = withRuns(table.slots, [
    ...replicaRuns.map((run) => ({ ...run, value: start + run.value })),
    // Later entries win, so a local master (a value of 0 or more) keeps its slots.
    ...getSlotRuns(table.slots).filter(({ value }) => value >= 0),
  ]);
  return { ...table, slots, localNodes: [...table.localNodes, ...replicas.nodes] };
}

/**
 * Builds the routing table for the replica port, which is a node without masters. The slots of this proxy's masters
 * are redirected to `self`, its cluster port.
 */
export function buildReplicaPortTable(table: RoutingTable, self: NodeAddress): RoutingTable {
  // The slot value of the peer that is appended below. See `RoutingTable.slots`.
  const own = -2 - table.peers.length;
  const slots = withValues(table.slots, (value) => (value >= 0 ? own : value));
  const peers = [...table.peers, createPeerTarget(self)];
  return { ...table, slots, localNodes: [], peerStart: 0, peers };
}

/**
 * Writes the reply to UMCTL NODESLOTS, which `parseNodeSlots` reads: the epoch, each local master's slots, the
 * migrations, the config and, if given, the cluster that this proxy is `assignedTo`.
 */
export function writeNodeSlots(
  writer: RespWriter,
  table: RoutingTable,
  assignedTo: string | null = null,
): void {
  const ranges = table.localNodes
    .map((address) => [address, findLocalRanges(table, [address])] as const)
    .filter(([, list]) => list.length > 0);
  writer
    .array(assignedTo === null ? 4 : 5)
    .integer(table.epoch)
    .array(ranges.length);
  for (const [address, list] of ranges) {
    writer.array(2).bulk(address).bulk(formatRanges(list));
  }
  const migrations = listMigrations(table);
  writer.array(migrations.length);
  for (const migration of migrations) writer.bulk(encodeMigrationTask(migration));
  const config = clusterConfigFields(table.config).flat();
  writer.array(config.length);
  for (const token of config) writer.bulk(token);
  if (assignedTo !== null) writer.bulk(assignedTo);
}
