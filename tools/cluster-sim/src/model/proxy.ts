// A server proxy without its data path: the checks of metadata, the roles of its Redis servers, its permission to serve, and
// where it sends a key.

import type {
  BackendInfo,
  Epoch,
  NodeAddress,
  ProxyMeta,
  TaggedSlots,
} from '@undermoon/cluster-meta';
import { EPOCH_ZERO, setReplOf, writeInfoRepl } from '@undermoon/cluster-meta';
import type { ReportedRoles } from '@undermoon/broker-core/core/state/reported-roles';
import { partnersOf } from '@undermoon/proxy-core/internal/node/replication/witness';
import { checkMetadata } from '@undermoon/proxy-core/internal/routing/metadata-epoch';
import { RespWriter, ValueDecoder, type RespValue } from '@undermoon/resp';
import { Process, type Machine, type Network } from '../engine/index.ts';
import { ProxyLease } from './proxy-lease.ts';
import type { RedisServer } from './redis-server.ts';
import { ServerWatch, type PartnerProxy } from './server-watch.ts';
import { TakeoverModel } from './takeover-model.ts';

const WRITER = new RespWriter();
const DECODER = new ValueDecoder();

/** Where a key is. */
type KeyPlace = RedisServer | NodeAddress | null;

/** What a client gets for a write. */
export type WriteReply =
  | { readonly kind: 'ok' }
  | { readonly kind: 'moved'; readonly to: NodeAddress }
  | { readonly kind: 'error' };

export interface ProxyWorld {
  readonly network: Network;
  readonly slots: readonly number[];
  readonly proxyAt: (address: NodeAddress) => ProxyModel | undefined;
  readonly tell: (text: () => string) => void;
  /** A write is about to be answered with OK by this server. */
  readonly onWrite: (write: AcceptedWrite) => void;
}

/** A write that a server took. */
export interface AcceptedWrite {
  readonly key: number;
  readonly proxy: ProxyModel;
  readonly server: RedisServer;
  readonly epoch: Epoch;
}

const ASK_TIMEOUT_MS = 1000;
const OK: WriteReply = { kind: 'ok' };
const ERROR: WriteReply = { kind: 'error' };

/** One proxy and the watch over the two servers beside it. */
export class ProxyModel {
  readonly address: NodeAddress;
  readonly process: Process;
  readonly servers: readonly RedisServer[];
  readonly #world: ProxyWorld;
  clusterEpoch: Epoch = EPOCH_ZERO;
  lease: ProxyLease;
  #replEpoch: Epoch = EPOCH_ZERO;
  #places: KeyPlace[] = [];
  #nodes: ProxyMeta['nodes'] = [];
  #peers: readonly NodeAddress[] = [];
  #watches: ServerWatch[] = [];
  #takeovers = new Map<NodeAddress, TakeoverModel>();
  /** Masters that were given up, and the epoch of the metadata by which another proxy has them. */
  #yielded = new Map<NodeAddress, Epoch>();

  constructor(
    address: NodeAddress,
    machine: Machine,
    servers: readonly RedisServer[],
    world: ProxyWorld,
  ) {
    this.address = address;
    this.process = new Process(`proxy ${address}`, machine);
    this.servers = servers;
    this.#world = world;
    this.lease = this.#newLease();
  }

  get tell(): ProxyWorld['tell'] {
    return this.#world.tell;
  }

  /** UMCTL WITNESS. */
  get newestEpoch(): Epoch {
    return this.#replEpoch > this.clusterEpoch ? this.#replEpoch : this.clusterEpoch;
  }

  /** Other proxies of the cluster. */
  get peers(): readonly NodeAddress[] {
    return this.#peers;
  }

  /** Starts it without any metadata. */
  start(): void {
    if (!this.process.start()) return;
    this.clusterEpoch = EPOCH_ZERO;
    this.#replEpoch = EPOCH_ZERO;
    this.#places = [];
    this.#nodes = [];
    this.#peers = [];
    this.#watches = [];
    this.#takeovers = new Map();
    this.#yielded = new Map();
    this.lease = this.#newLease();
  }

  /** UMCTL SETREPL. False: it has this epoch, or a newer one. */
  setRoles(meta: ProxyMeta): boolean {
    const { epoch, force, entries } = setReplOf(meta);
    const localAddresses = entries.map(({ nodeAddress }) => nodeAddress);
    const held = { epoch: this.#replEpoch, announceAddress: this.address };
    if (checkMetadata({ epoch, force, localAddresses }, held) !== null) return false;
    this.#replEpoch = epoch;
    this.#takeovers = new Map();
    this.#watches = entries.flatMap((entry) => {
      const known = this.#watches.find(({ wanted }) => wanted.nodeAddress === entry.nodeAddress);
      const server = this.servers.find(({ address }) => address === entry.nodeAddress);
      if (server === undefined) return [];
      const watch = known ?? new ServerWatch(this, server, entry);
      watch.want(entry);
      return [watch];
    });
    return true;
  }

  /** UMCTL SETCLUSTER. False: it has this epoch, or a newer one. */
  setCluster(meta: ProxyMeta): boolean {
    const { epoch } = meta;
    const held = { epoch: this.clusterEpoch, announceAddress: this.address };
    if (checkMetadata({ epoch, force: false, localAddresses: [] }, held) !== null) return false;
    this.clusterEpoch = epoch;
    this.#nodes = meta.nodes;
    this.#places = this.#world.slots.map((slot) => this.#placeOf(meta, slot));
    this.#peers = meta.peers.map(({ proxyAddress }) => proxyAddress);
    this.lease.onMetadata(epoch);
    return true;
  }

  /** What INFOREPL tells. */
  statuses(): readonly BackendInfo[] {
    return this.#watches.map((watch) => watch.status());
  }

  /** What GETEPOCH, INFOREPL and NODESLOTS tell. */
  heldRoles(): ReportedRoles {
    return {
      epoch: this.clusterEpoch,
      cluster: this.#watches[0]?.wanted.clusterName ?? null,
      moves: [],
      servers: this.#watches.map(({ wanted: { nodeAddress: node, role, peers } }) => {
        const [peer] = peers;
        const slots = this.#nodes.find(({ address }) => address === node)?.slots ?? [];
        return {
          node,
          role,
          peer: peer === undefined ? null : { node: peer.nodeAddress, proxy: peer.proxyAddress },
          slots: slots.flatMap(({ ranges }) => ranges),
        };
      }),
      config: null,
    };
  }

  infoRepl(): RespValue {
    DECODER.push(writeInfoRepl(WRITER, this.statuses()).take());
    return DECODER.next() ?? { type: 'null' };
  }

  /** UMCTL REPLUSER: what the replica of this master logs in with. */
  passwordFor(master: NodeAddress): number | 'later' {
    const watch = this.#watchOf(master);
    if (watch === undefined) return 'later';
    const { server } = watch;
    const yielded = this.#yielded.get(master);
    const isYielded =
      yielded !== undefined && (watch.wanted.clusterName === null || yielded >= this.newestEpoch);
    if (isYielded && server.isMaster && server.mark === 'on') {
      server.letIn();
      return server.password ?? 'later';
    }
    if (watch.wanted.role !== 'master') return 'later';
    watch.look();
    return (watch.isServed ? watch.server.password : null) ?? 'later';
  }

  /**
   * UMCTL YIELD: gives a master up for good to metadata of this epoch. Returns the server, if it is a master that lives;
   * null: there is none. `newer`: this proxy has newer metadata.
   */
  yieldMaster(epoch: Epoch, master: NodeAddress): RedisServer | null | 'newer' {
    // News about free servers have later epochs than the cluster that they have left.
    if (this.newestEpoch > epoch && this.#watchOf(master)?.wanted.clusterName !== null) {
      return 'newer';
    }
    this.#yielded.set(master, epoch);
    const server = this.servers.find(({ address }) => address === master);
    const isLost = this.#watchOf(master)?.hasLostMemory === true || server?.mark === 'off';
    return server?.process.isRunning === true && server.isMaster && !isLost ? server : null;
  }

  /** Whether a replica may become a master now: its old one has stopped, and it has all that this had. */
  mayPromote(watch: ServerWatch): boolean {
    const { nodeAddress, peers } = watch.wanted;
    if (!this.lease.isArmed || peers.length === 0) return true;
    let takeover = this.#takeovers.get(nodeAddress);
    if (takeover === undefined) {
      const { network, proxyAt } = this.#world;
      const epoch = this.#replEpoch;
      const peer = watch.source;
      takeover = new TakeoverModel({ network, proxyAt, proxy: this, watch, peer, epoch });
      this.#takeovers.set(nodeAddress, takeover);
    }
    return takeover.isDone;
  }

  /** A server beside it died: its connection tells so at once. */
  onServerDeath(server: RedisServer): void {
    for (const watch of this.#watches) if (watch.server === server) watch.onDown();
  }

  peerAt(address: NodeAddress): ProxyModel | undefined {
    return this.#world.proxyAt(address);
  }

  /** Asks another proxy something. */
  ask<T>(
    proxy: PartnerProxy,
    question: () => T,
    onAnswer: (value: T) => void,
    onFailure: () => void,
  ): void {
    this.#world.network.call<T>({
      from: this.process,
      to: proxy.process,
      timeoutMs: ASK_TIMEOUT_MS,
      handle: (answer) => answer(question()),
      onAnswer,
      onFailure,
    });
  }

  /** A client's write. Not answered while the server beside it is frozen. */
  write(key: number, value: number, answer: (reply: WriteReply) => void): void {
    const place = this.#places[key] ?? null;
    if (place === null) return answer(ERROR);
    if (typeof place === 'string') return answer({ kind: 'moved', to: place });
    if (!place.process.isRunning || !this.#serves(place)) return answer(ERROR);
    const { clusterEpoch: epoch, process } = this;
    const { life } = process;
    place.process.handle(() => {
      if (!place.isMaster) return answer(ERROR);
      // An answer that comes after the end of the permission is not passed on, nor is one of a master given up meanwhile.
      const isGivenUp = (this.#yielded.get(place.address) ?? 0) > epoch;
      // Nobody gets one that comes after the proxy has died, though its server may only then execute the write.
      const isHere = process.isActive && process.life === life;
      const isAnswered = !isGivenUp && this.#serves(place) && isHere;
      if (isAnswered) this.#world.onWrite({ key, proxy: this, server: place, epoch });
      place.write(key, value);
      answer(isAnswered ? OK : ERROR);
    });
  }

  #serves(server: RedisServer): boolean {
    const yielded = this.#yielded.get(server.address);
    if (yielded !== undefined && this.clusterEpoch < yielded) return false;
    return !this.lease.isOver && this.#watchOf(server.address)?.isServed === true;
  }

  #watchOf(node: NodeAddress): ServerWatch | undefined {
    return this.#watches.find(({ wanted }) => wanted.nodeAddress === node);
  }

  #newLease(): ProxyLease {
    const masters = (): readonly ServerWatch[] =>
      this.#watches.filter(({ wanted }) => wanted.role === 'master');
    return new ProxyLease({
      network: this.#world.network,
      process: this.process,
      proxyAt: this.#world.proxyAt,
      partners: () => partnersOf(masters().map(({ wanted }) => wanted)),
      others: () => this.#peers,
      hasReplica: () => masters().some(({ isFollowed }) => isFollowed),
    });
  }

  #placeOf({ nodes, peers }: ProxyMeta, slot: number): KeyPlace {
    for (const node of nodes) {
      if (node.role !== 'master' || !hasSlot(node.slots, slot)) continue;
      return this.servers.find(({ address }) => address === node.address) ?? null;
    }
    return peers.find((peer) => hasSlot(peer.slots, slot))?.proxyAddress ?? null;
  }
}

/** Whether these slots, of an owner, have this one. */
export function hasSlot(slots: readonly TaggedSlots[], slot: number): boolean {
  return slots.some(
    ({ ranges, tag }) =>
      tag.kind !== 'importing' && ranges.some(([start, end]) => start <= slot && slot <= end),
  );
}
