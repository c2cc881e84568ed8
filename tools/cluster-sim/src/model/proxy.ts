// A server proxy without its data path: metadata validation, backend roles, the lease and routing.

import type {
  BackendInfo,
  Epoch,
  NodeAddress,
  ProxyMeta,
  TaggedSlots,
} from '@undermoon/cluster-meta';
import { EPOCH_ZERO, buildSetRepl, writeInfoRepl } from '@undermoon/cluster-meta';
import type { ReportedRoles } from '@undermoon/broker-core/core/state/reported-roles';
import { listPartners } from '@undermoon/proxy-core/internal/node/replication/witness';
import { checkMetadata } from '@undermoon/proxy-core/internal/routing/metadata-epoch';
import { RespWriter, ValueDecoder, type RespValue } from '@undermoon/resp';
import { Process, type Machine, type Network } from '../engine/index.ts';
import { ProxyLease } from './proxy-lease.ts';
import type { RedisServer } from './redis-server.ts';
import { ServerWatch, type PartnerProxy } from './server-watch.ts';
import { TakeoverModel } from './takeover-model.ts';

const WRITER = new RespWriter();
const DECODER = new ValueDecoder();

/** The route of a key: a local server, another proxy or none. */
type Route = RedisServer | NodeAddress | null;

/** The reply to a client write. */
export type WriteReply =
  | { readonly kind: 'ok' }
  | { readonly kind: 'moved'; readonly to: NodeAddress }
  | { readonly kind: 'error' };

export interface ProxyWorld {
  readonly network: Network;
  readonly slots: readonly number[];
  readonly proxyAt: (address: NodeAddress) => ProxyModel | undefined;
  readonly trace: (text: () => string) => void;
  /** Called just before a write is acknowledged. */
  readonly onWrite: (write: AcceptedWrite) => void;
}

/** A write that a server accepted. */
export interface AcceptedWrite {
  readonly key: number;
  readonly proxy: ProxyModel;
  readonly server: RedisServer;
  readonly epoch: Epoch;
}

const REQUEST_TIMEOUT_MS = 1000;
const OK: WriteReply = { kind: 'ok' };
const ERROR: WriteReply = { kind: 'error' };

/** A proxy and the monitors of its two local servers. */
export class ProxyModel {
  readonly address: NodeAddress;
  readonly process: Process;
  readonly servers: readonly RedisServer[];
  readonly #world: ProxyWorld;
  clusterEpoch: Epoch = EPOCH_ZERO;
  lease: ProxyLease;
  #replEpoch: Epoch = EPOCH_ZERO;
  #routes: Route[] = [];
  #nodes: ProxyMeta['nodes'] = [];
  #peers: readonly NodeAddress[] = [];
  #watches: ServerWatch[] = [];
  #takeovers = new Map<NodeAddress, TakeoverModel>();
  /** Masters that were handed over, with the epoch that assigns them to another proxy. */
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

  get trace(): ProxyWorld['trace'] {
    return this.#world.trace;
  }

  /** UMCTL WITNESS. */
  get newestEpoch(): Epoch {
    return this.#replEpoch > this.clusterEpoch ? this.#replEpoch : this.clusterEpoch;
  }

  /** Other proxies of the cluster. */
  get peers(): readonly NodeAddress[] {
    return this.#peers;
  }

  /** Starts the proxy without any metadata. */
  start(): void {
    if (!this.process.start()) return;
    this.clusterEpoch = EPOCH_ZERO;
    this.#replEpoch = EPOCH_ZERO;
    this.#routes = [];
    this.#nodes = [];
    this.#peers = [];
    this.#watches = [];
    this.#takeovers = new Map();
    this.#yielded = new Map();
    this.lease = this.#newLease();
  }

  /** UMCTL SETREPL. Returns `false` if the epoch is not newer than the current one. */
  setRoles(meta: ProxyMeta): boolean {
    const { epoch, force, entries } = buildSetRepl(meta);
    const localAddresses = entries.map(({ nodeAddress }) => nodeAddress);
    const current = { epoch: this.#replEpoch, announceAddress: this.address };
    if (checkMetadata({ epoch, force, localAddresses }, current) !== null) return false;
    this.#replEpoch = epoch;
    this.#takeovers = new Map();
    this.#watches = entries.flatMap((entry) => {
      const existing = this.#watches.find(
        ({ desired }) => desired.nodeAddress === entry.nodeAddress,
      );
      const server = this.servers.find(({ address }) => address === entry.nodeAddress);
      if (server === undefined) return [];
      const watch = existing ?? new ServerWatch(this, server, entry);
      watch.setDesired(entry);
      return [watch];
    });
    return true;
  }

  /** UMCTL SETCLUSTER. Returns `false` if the epoch is not newer than the current one. */
  setCluster(meta: ProxyMeta): boolean {
    const { epoch } = meta;
    const current = { epoch: this.clusterEpoch, announceAddress: this.address };
    if (checkMetadata({ epoch, force: false, localAddresses: [] }, current) !== null) return false;
    this.clusterEpoch = epoch;
    this.#nodes = meta.nodes;
    this.#routes = this.#world.slots.map((slot) => this.#findRoute(meta, slot));
    this.#peers = meta.peers.map(({ proxyAddress }) => proxyAddress);
    this.lease.onMetadata(epoch);
    return true;
  }

  /** Returns the data that INFOREPL reports. */
  statuses(): readonly BackendInfo[] {
    return this.#watches.map((watch) => watch.status());
  }

  /** Returns the data that GETEPOCH, INFOREPL and NODESLOTS report. */
  reportedRoles(): ReportedRoles {
    return {
      epoch: this.clusterEpoch,
      cluster: this.#watches[0]?.desired.clusterName ?? null,
      moves: [],
      servers: this.#watches.map(({ desired: { nodeAddress: node, role, peers } }) => {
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

  /** UMCTL REPLUSER. Returns the replication password for a master. */
  passwordFor(master: NodeAddress): number | 'later' {
    const watch = this.#findWatch(master);
    if (watch === undefined) return 'later';
    const { server } = watch;
    const yielded = this.#yielded.get(master);
    const isYielded =
      yielded !== undefined && (watch.desired.clusterName === null || yielded >= this.newestEpoch);
    if (isYielded && server.isMaster && server.mark === 'on') {
      server.letIn();
      return server.password ?? 'later';
    }
    if (watch.desired.role !== 'master') return 'later';
    watch.reconcile();
    return (watch.isServed ? watch.server.password : null) ?? 'later';
  }

  /**
   * UMCTL YIELD. Permanently hands over a master for the given epoch.
   * @returns The server if it is a live master, `newer` if this proxy has newer metadata, and otherwise `null`.
   */
  yieldMaster(epoch: Epoch, master: NodeAddress): RedisServer | null | 'newer' {
    // Metadata for free servers has a later epoch than the cluster they left.
    if (this.newestEpoch > epoch && this.#findWatch(master)?.desired.clusterName !== null) {
      return 'newer';
    }
    this.#yielded.set(master, epoch);
    const server = this.servers.find(({ address }) => address === master);
    const isLost = this.#findWatch(master)?.hasDataLoss === true || server?.mark === 'off';
    return server?.process.isRunning === true && server.isMaster && !isLost ? server : null;
  }

  /** Returns `true` once the old master has stopped serving and the replica has caught up. */
  mayPromote(watch: ServerWatch): boolean {
    const { nodeAddress, peers } = watch.desired;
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

  /** Handles the death of a local server, which the proxy notices immediately as a closed connection. */
  onServerDeath(server: RedisServer): void {
    for (const watch of this.#watches) if (watch.server === server) watch.onDown();
  }

  peerAt(address: NodeAddress): ProxyModel | undefined {
    return this.#world.proxyAt(address);
  }

  /** Sends a request to another proxy. */
  ask<T>(
    proxy: PartnerProxy,
    query: () => T,
    onReply: (value: T) => void,
    onFailure: () => void,
  ): void {
    this.#world.network.call<T>({
      from: this.process,
      to: proxy.process,
      timeoutMs: REQUEST_TIMEOUT_MS,
      handle: (respond) => respond(query()),
      onReply,
      onFailure,
    });
  }

  /** Handles a client write. There is no reply while the local server is frozen. */
  write(key: number, value: number, respond: (reply: WriteReply) => void): void {
    const route = this.#routes[key] ?? null;
    if (route === null) return respond(ERROR);
    if (typeof route === 'string') return respond({ kind: 'moved', to: route });
    if (!route.process.isRunning || !this.#serves(route)) return respond(ERROR);
    const { clusterEpoch: epoch, process } = this;
    const { life } = process;
    route.process.handle(() => {
      if (!route.isMaster) return respond(ERROR);
      // Do not acknowledge if the lease expired or the master was handed over in the meantime.
      const isHandedOver = (this.#yielded.get(route.address) ?? 0) > epoch;
      // A dead proxy cannot acknowledge either, although the server may still execute the write.
      const isProxyAlive = process.isActive && process.life === life;
      const isAcknowledged = !isHandedOver && this.#serves(route) && isProxyAlive;
      if (isAcknowledged) this.#world.onWrite({ key, proxy: this, server: route, epoch });
      route.write(key, value);
      respond(isAcknowledged ? OK : ERROR);
    });
  }

  #serves(server: RedisServer): boolean {
    const yielded = this.#yielded.get(server.address);
    if (yielded !== undefined && this.clusterEpoch < yielded) return false;
    return !this.lease.isOver && this.#findWatch(server.address)?.isServed === true;
  }

  #findWatch(node: NodeAddress): ServerWatch | undefined {
    return this.#watches.find(({ desired }) => desired.nodeAddress === node);
  }

  #newLease(): ProxyLease {
    const masters = (): readonly ServerWatch[] =>
      this.#watches.filter(({ desired }) => desired.role === 'master');
    return new ProxyLease({
      network: this.#world.network,
      process: this.process,
      proxyAt: this.#world.proxyAt,
      partners: () => listPartners(masters().map(({ desired }) => desired)),
      others: () => this.#peers,
      hasReplica: () => masters().some(({ isFollowed }) => isFollowed),
    });
  }

  #findRoute({ nodes, peers }: ProxyMeta, slot: number): Route {
    for (const node of nodes) {
      if (node.role !== 'master' || !hasSlot(node.slots, slot)) continue;
      return this.servers.find(({ address }) => address === node.address) ?? null;
    }
    return peers.find((peer) => hasSlot(peer.slots, slot))?.proxyAddress ?? null;
  }
}

/** Returns `true` if `slots` contains the slot, ignoring ranges that are being imported. */
export function hasSlot(slots: readonly TaggedSlots[], slot: number): boolean {
  return slots.some(
    ({ ranges, tag }) =>
      tag.kind !== 'importing' && ranges.some(([start, end]) => start <= slot && slot <= end),
  );
}
