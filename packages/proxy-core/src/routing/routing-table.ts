import { Buffer } from 'node:buffer';
import {
  DEFAULT_CLUSTER_CONFIG,
  EPOCH_ZERO,
  hostOf,
  portOf,
  type AddressSlots,
  type ClusterConfig,
  type ClusterName,
  type Epoch,
  type ListedReplica,
  type NodeAddress,
  type SetCluster,
} from '@undermoon/cluster-meta';
import { SLOT_COUNT, type SlotRanges } from '@undermoon/slots';
import type { Departure } from './departures.ts';
import { withValues } from './slot-runs.ts';

/** The value in `RoutingTable.slots` for a slot without an owner. */
export const SLOT_UNCOVERED = -1;

/**
 * Commands for a slot with this value have to wait. No routing table has it, but event loops write it into their
 * copies of `slots`.
 */
export const SLOT_HELD = -32_768;

export interface PeerTarget {
  readonly address: NodeAddress;
  /** The end of a redirection to this proxy, after "-MOVED <slot>": the bytes " host:port\r\n". */
  readonly movedSuffix: Uint8Array;
}

/** Slots of other proxies that have a copy beside this proxy. */
export interface ReplicaSlots {
  readonly nodes: readonly NodeAddress[];
  /** For each slot an index into `nodes`, or -1. */
  readonly slots: Int16Array;
}

/**
 * For masters beside this proxy, the process (`run_id`) that has the data; null: there is none. Another process at
 * the same address must not be used. Masters that are not in the map may be used in any case.
 */
export type ServerRuns = ReadonlyMap<NodeAddress, string | null>;

/** A server that a proxy of undermoon 0.6 uses too, because slots move from that proxy or to it. */
export interface SharedServer {
  readonly address: NodeAddress;
  /** Slots that are served from it although the source may still have their keys. */
  readonly arriving: SlotRanges;
  /** Whether it is beside that proxy. */
  readonly isForeign: boolean;
}

/** Tells who serves each slot. It is made from metadata and never changed. New metadata replaces it as a whole. */
export interface RoutingTable {
  readonly epoch: Epoch;
  /** Null: the proxy is in no cluster. */
  readonly clusterName: ClusterName | null;
  /** A member of the cluster that this proxy has left, to which its clients are sent; null: there is none. */
  readonly formerPeer: NodeAddress | null;
  /** For each slot an index into `localNodes`, or `SLOT_UNCOVERED`, or -2 - (an index into `peers`). */
  readonly slots: Int16Array;
  readonly localNodes: readonly NodeAddress[];
  /** The index in `localNodes` from which on there are other proxies: see `plainTableOf`. */
  readonly peerStart: number;
  readonly peers: readonly PeerTarget[];
  readonly config: ClusterConfig;
  /** The addresses that are listed as replicas; null: the metadata does not tell. */
  readonly listed: readonly ListedReplica[] | null;
  /** Copies for clients in READONLY mode; null: there are none. */
  readonly replicas: ReplicaSlots | null;
  readonly runs: ServerRuns;
  /** Masters beside this proxy that are moving to another proxy, or come from one. Their commands have to wait. */
  readonly awaited: ReadonlySet<NodeAddress>;
  /**
   * One byte for each slot. If it is not 0, the slot is being handed over, and its commands have to wait. Null: there
   * is no such slot.
   */
  readonly handedOver: Uint8Array | null;
  /** Slots that other proxies have just taken over from this one. */
  readonly departures: readonly Departure[];
  /** Whether servers beside this proxy may have keys of slots that they do not serve, because slots are moving. */
  readonly hasStrayKeys: boolean;
  readonly shared: readonly SharedServer[];
  /** The metadata that the table was made from; null: there was none yet. */
  readonly meta: SetCluster | null;
}

export const EMPTY_TABLE: RoutingTable = {
  epoch: EPOCH_ZERO,
  clusterName: null,
  formerPeer: null,
  slots: new Int16Array(SLOT_COUNT).fill(SLOT_UNCOVERED),
  localNodes: [],
  peerStart: 0,
  peers: [],
  config: DEFAULT_CLUSTER_CONFIG,
  listed: null,
  replicas: null,
  runs: new Map(),
  awaited: new Set(),
  handedOver: null,
  departures: [],
  hasStrayKeys: false,
  shared: [],
  meta: null,
};

/**
 * The same table with the other proxies behind the local servers, as if they were servers, too. It is for clients
 * that are not redirected.
 */
export function plainTableOf(table: RoutingTable): RoutingTable {
  const peerStart = table.localNodes.length;
  const slots = withValues(table.slots, (value) =>
    value < SLOT_UNCOVERED ? peerStart + peerIndexOf(value) : value,
  );
  const peers = table.peers.map(({ address }) => address);
  return { ...table, slots, localNodes: [...table.localNodes, ...peers], peers: [] };
}

/** The other proxies in a routing table. It may also be one of `plainTableOf`. */
export function peerAddressesOf(table: RoutingTable): readonly NodeAddress[] {
  const { localNodes, peerStart, peers } = table;
  return peers.length === 0 ? localNodes.slice(peerStart) : peers.map(({ address }) => address);
}

/** Turns a value of `slots` below `SLOT_UNCOVERED` into an index into `peers`. */
export function peerIndexOf(slotValue: number): number {
  return -2 - slotValue;
}

/**
 * Makes the routing table. A slot belongs to the first of these that claims it: a local server; another proxy; and,
 * if only the destination of a migration claims it, the source of that migration, which serves it until the migration
 * is completed. If two claims are equal, the lower address wins, so the order of the metadata does not matter. A
 * proxy without a cluster name serves no slots. `self`: the address of this proxy, to which nobody is redirected.
 */
export function buildRoutingTable(meta: SetCluster, self: NodeAddress | null = null): RoutingTable {
  const isMember = meta.clusterName !== null;
  const local = isMember ? byAddress(meta.local) : [];
  const remote = isMember ? byAddress(meta.peers).filter(({ address }) => address !== self) : [];
  const claims = new SlotClaims(self);
  for (const item of local) claims.addServed(item, claims.localValueOf(item.address));
  for (const item of remote) claims.addServed(item, claims.peerValueOf(item.address));
  for (const item of [...local, ...remote]) claims.addImported(item);
  const localNodes = [...new Set(local.map(({ address }) => address))];
  return {
    ...EMPTY_TABLE,
    epoch: meta.epoch,
    clusterName: meta.clusterName,
    slots: claims.slots,
    localNodes,
    peerStart: localNodes.length,
    peers: claims.peers,
    config: meta.config,
    listed: isMember ? meta.replicas : null,
    meta,
  };
}

function byAddress(list: readonly AddressSlots[]): readonly AddressSlots[] {
  return list.toSorted((left, right) =>
    left.address < right.address ? -1 : left.address > right.address ? 1 : 0,
  );
}

export function peerTargetOf(address: NodeAddress): PeerTarget {
  // Redis writes an IPv6 host without brackets here, and clients split the text at the last colon.
  return { address, movedSuffix: Buffer.from(` ${hostOf(address)}:${portOf(address)}\r\n`) };
}

/** Gives each slot to the first that claims it. */
class SlotClaims {
  readonly slots: Int16Array = new Int16Array(SLOT_COUNT).fill(SLOT_UNCOVERED);
  readonly peers: PeerTarget[] = [];
  readonly #self: NodeAddress | null;
  /** The value in `slots` that stands for each address. */
  readonly #localValues = new Map<NodeAddress, number>();
  readonly #peerValues = new Map<NodeAddress, number>();

  constructor(self: NodeAddress | null) {
    this.#self = self;
  }

  localValueOf(address: NodeAddress): number {
    const value = this.#localValues.get(address) ?? this.#localValues.size;
    this.#localValues.set(address, value);
    return value;
  }

  peerValueOf(address: NodeAddress): number {
    const known = this.#peerValues.get(address);
    if (known !== undefined) return known;
    const value = -2 - this.peers.length;
    this.#peerValues.set(address, value);
    this.peers.push(peerTargetOf(address));
    return value;
  }

  /** Claims the slots that an address serves, but not those that are only on their way there. */
  addServed({ slots }: AddressSlots, value: number): void {
    for (const { ranges, tag } of slots) {
      if (tag.kind !== 'importing') this.#claim(ranges, value);
    }
  }

  /** Gives slots that nobody serves to the source of their migration. */
  addImported({ slots }: AddressSlots): void {
    for (const { ranges, tag } of slots) {
      if (tag.kind !== 'importing') continue;
      const { srcNodeAddress, srcProxyAddress } = tag.meta;
      const local = this.#localValues.get(srcNodeAddress);
      if (local !== undefined) this.#claim(ranges, local);
      // A source without any slot of its own is not listed.
      else if (srcProxyAddress !== this.#self && this.#isAnyLeft(ranges)) {
        this.#claim(ranges, this.peerValueOf(srcProxyAddress));
      }
    }
  }

  #claim(ranges: SlotRanges, value: number): void {
    const { slots } = this;
    for (const [start, end] of ranges) {
      for (let slot = start; slot <= end; slot++) {
        if (slots[slot] === SLOT_UNCOVERED) slots[slot] = value;
      }
    }
  }

  #isAnyLeft(ranges: SlotRanges): boolean {
    return ranges.some(
      ([start, end]) => this.slots.subarray(start, end + 1).indexOf(SLOT_UNCOVERED) >= 0,
    );
  }
}
