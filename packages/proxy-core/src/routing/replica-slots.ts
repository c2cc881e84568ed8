import {
  clusterConfigFields,
  encodeMigrationTask,
  parseEpoch,
  parseNodeAddress,
  type Epoch,
  type MigrationTask,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { type RespValue, type RespWriter, textOf } from '@undermoon/resp';
import { SLOT_COUNT, type SlotRange, type SlotRanges } from '@undermoon/slots';
import {
  peerTargetOf,
  peerIndexOf,
  SLOT_UNCOVERED,
  type ReplicaSlots,
  type RoutingTable,
} from './routing-table.ts';
import { runsOf, withRuns, withValues } from './slot-runs.ts';

const NO_REPLICA = -1;

/** Which slots each server beside another proxy has, according to that proxy. */
export interface NodeSlots {
  /** The epoch of the metadata that this answer belongs to. */
  readonly epoch: Epoch;
  readonly nodes: ReadonlyMap<NodeAddress, SlotRanges>;
}

/** A server beside this proxy with a copy of a master beside another proxy. */
export interface LocalReplica {
  readonly node: NodeAddress;
  readonly master: NodeAddress;
  readonly masterProxy: NodeAddress;
}

/**
 * Finds the slots that can be read here. Metadata tells which proxy has a slot, but not which of its servers. `known`
 * has the answers of the other proxies to that question. An answer for other metadata than `table` does not count.
 */
export function replicaSlotsOf(
  table: RoutingTable,
  replicas: readonly LocalReplica[],
  known: ReadonlyMap<NodeAddress, NodeSlots>,
): ReplicaSlots | null {
  const slots = new Int16Array(SLOT_COUNT).fill(NO_REPLICA);
  const nodes: NodeAddress[] = [];
  for (const { node, master, masterProxy } of replicas) {
    const said = known.get(masterProxy);
    if (said?.epoch !== table.epoch) continue;
    const isAny = fill(slots, said.nodes.get(master) ?? [], nodes.length, (slot) =>
      isOwnedBy(table, slot, masterProxy),
    );
    if (isAny) nodes.push(node);
  }
  return nodes.length === 0 ? null : { nodes, slots };
}

/** Sets these slots, as far as `isWanted` returns true. Returns whether there was any. */
function fill(
  slots: Int16Array,
  ranges: SlotRanges,
  value: number,
  isWanted: (slot: number) => boolean,
): boolean {
  let isAny = false;
  for (const [start, end] of ranges) {
    for (let slot = start; slot <= end; slot++) {
      if (slots[slot] !== NO_REPLICA || !isWanted(slot)) continue;
      slots[slot] = value;
      isAny = true;
    }
  }
  return isAny;
}

function isOwnedBy({ slots, peers }: RoutingTable, slot: number, proxy: NodeAddress): boolean {
  const value = slots[slot] ?? SLOT_UNCOVERED;
  return value < SLOT_UNCOVERED && peers[peerIndexOf(value)]?.address === proxy;
}

/** Whether both objects have the same copies. They may share one array. */
export function isSameReplicas(left: ReplicaSlots | null, right: ReplicaSlots | null): boolean {
  if (left === null || right === null) return left === right;
  return (
    left.nodes.length === right.nodes.length &&
    left.nodes.every((node, i) => node === right.nodes[i]) &&
    left.slots.every((value, slot) => value === right.slots[slot])
  );
}

/**
 * Turns an answer for the last metadata into one for the new metadata. That is only right if a single server has all
 * slots of that proxy and they have not changed. So reads go on while the proxy is away and epochs rise.
 */
export function renewedAnswer(
  said: NodeSlots,
  proxy: NodeAddress,
  from: RoutingTable,
  to: RoutingTable,
): NodeSlots | null {
  if (said.epoch !== from.epoch || from.clusterName !== to.clusterName) return null;
  const owners = [...said.nodes.values()].filter((ranges) => ranges.length > 0);
  const [ranges] = owners;
  if (owners.length !== 1 || ranges === undefined) return null;
  const isServed = new Uint8Array(SLOT_COUNT);
  for (const [start, end] of ranges) isServed.fill(1, start, end + 1);
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    const isSaid = isServed[slot] === 1;
    if (isOwnedBy(from, slot, proxy) !== isSaid || isOwnedBy(to, slot, proxy) !== isSaid)
      return null;
  }
  return { ...said, epoch: to.epoch };
}

/**
 * The routing table for clients in READONLY mode. The copies come after the local servers, and own the slots of their
 * masters.
 */
export function replicaTableOf(table: RoutingTable): RoutingTable {
  const { replicas } = table;
  if (replicas === null) return table;
  const start = table.localNodes.length;
  const copies = runsOf(replicas.slots).filter(({ value }) => value !== NO_REPLICA);
  const slots = withRuns(table.slots, [
    ...copies.map((run) => ({ ...run, value: start + run.value })),
    ...runsOf(table.slots).filter(({ value }) => value >= 0),
  ]);
  return { ...table, slots, localNodes: [...table.localNodes, ...replicas.nodes] };
}

/**
 * The routing table for a node that has only the copies beside a proxy. `self`: the address of that proxy as the
 * owner of its own slots.
 */
export function tableOfCopies(table: RoutingTable, self: NodeAddress): RoutingTable {
  const own = -2 - table.peers.length;
  const slots = withValues(table.slots, (value) => (value >= 0 ? own : value));
  const peers = [...table.peers, peerTargetOf(self)];
  return { ...table, slots, localNodes: [], peerStart: 0, peers };
}

/**
 * Writes the answer to UMCTL NODESLOTS: the epoch, the address and slots of each server beside this proxy, the
 * migrations from or to these servers in the form of INFOMGR, and the cluster's configuration as names and values.
 */
export function writeNodeSlots(writer: RespWriter, table: RoutingTable): void {
  const ranges = localRanges(table);
  writer.array(4).integer(table.epoch).array(ranges.size);
  for (const [address, list] of ranges) {
    writer.array(2).bulk(address).bulk(list.map(rangeText).join(' '));
  }
  const moves = movesIn(table);
  writer.array(moves.length);
  for (const move of moves) writer.bulk(encodeMigrationTask(move));
  const config = clusterConfigFields(table.config).flat();
  writer.array(config.length);
  for (const word of config) writer.bulk(word);
}

function movesIn({ clusterName, meta }: RoutingTable): MigrationTask[] {
  if (clusterName === null || meta === null) return [];
  return meta.local
    .flatMap(({ slots }) => slots)
    .filter(({ tag }) => tag.kind !== 'none')
    .map((slots) => ({ clusterName, slots }));
}

function localRanges({ slots, localNodes }: RoutingTable): Map<NodeAddress, SlotRange[]> {
  const lists = new Map<NodeAddress, SlotRange[]>();
  let start = 0;
  for (let slot = 1; slot <= SLOT_COUNT; slot++) {
    if (slot < SLOT_COUNT && slots[slot] === slots[start]) continue;
    const owner = localNodes[slots[start] ?? SLOT_UNCOVERED];
    if (owner !== undefined) {
      const list = lists.get(owner) ?? [];
      lists.set(owner, list);
      list.push([start, slot - 1]);
    }
    start = slot;
  }
  return lists;
}

function rangeText([start, end]: SlotRange): string {
  return start === end ? `${start}` : `${start}-${end}`;
}

/**
 * Reads the reply to UMCTL NODESLOTS. Null: it is an error, for instance because the proxy does not know the command.
 */
export function parseNodeSlots(reply: RespValue): NodeSlots | null {
  const [epochValue, list] = itemsOf(reply);
  const epoch = parseEpoch(wordOf(epochValue));
  if (epoch === null || list === undefined) return null;
  const nodes = new Map<NodeAddress, SlotRanges>();
  for (const item of itemsOf(list)) {
    const [addressValue, rangesValue] = itemsOf(item);
    const address = parseNodeAddress(wordOf(addressValue));
    const ranges = parseRanges(wordOf(rangesValue));
    if (address === null || ranges === null) return null;
    nodes.set(address, ranges);
  }
  return { epoch, nodes };
}

function parseRanges(text: string): SlotRanges | null {
  const ranges: SlotRange[] = [];
  for (const word of text.split(' ')) {
    const found = /^(\d{1,5})(?:-(\d{1,5}))?$/.exec(word);
    if (found === null) return null;
    const start = Number(found[1]);
    const end = Number(found[2] ?? found[1]);
    if (start > end || end >= SLOT_COUNT) return null;
    ranges.push([start, end]);
  }
  return ranges;
}

function itemsOf(value: RespValue | undefined): readonly RespValue[] {
  return value?.type === 'array' ? value.items : [];
}

function wordOf(value: RespValue | undefined): string {
  return (value === undefined ? null : textOf(value)) ?? '';
}
