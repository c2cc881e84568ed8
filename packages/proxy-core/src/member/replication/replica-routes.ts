import {
  type Epoch,
  type NodeAddress,
  parseNodeSlots,
  type ReplEntry,
} from '@undermoon/cluster-meta';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { CancelTimer, Clock } from '@undermoon/runtime';
import {
  carryOverNodeSlots,
  isSameReplicas,
  type LocalReplica,
  type NodeSlots,
  findReplicaSlots,
} from '../../routing/replica-slots.ts';
import { getMaster } from './replication.ts';
import { EMPTY_TABLE, type ReplicaSlots, type RoutingTable } from '../../routing/routing-table.ts';
import type { Connector } from '../../sockets/connector.ts';
import type { CheckTiming } from '../../control/control-state.ts';

const NODESLOTS_COMMAND = ['UMCTL', 'NODESLOTS'] as const;

export interface ReplicaRoutesOptions extends CheckTiming {
  readonly clock: Clock;
  readonly peers: Connector;
  /** Receives the routing table, extended with the slots that are readable from local replicas. */
  readonly onTable: (table: RoutingTable) => void;
}

/**
 * Determines which slots can be read from the local replicas. That depends on their roles and on the slots of their
 * masters, which are requested from the masters' proxies. A replica is read only if that reply matches the current
 * metadata.
 */
export class ReplicaRoutes {
  readonly #options: ReplicaRoutesOptions;
  /** The poller for each proxy that has the master of a local replica, by that proxy's address. */
  readonly #pollers = new Map<NodeAddress, SlotsPoller>();
  /** The slots of each master, as its proxy last reported them with UMCTL NODESLOTS. */
  #slotsByProxy = new Map<NodeAddress, NodeSlots>();
  /** The local replicas and their masters, by the replica's address. */
  #following = new Map<NodeAddress, LocalReplica>();
  /** Replicas that are being promoted. They remain readable until the next routing table. */
  #promoted: ReadonlySet<NodeAddress> = new Set();
  #syncedReplicas: readonly NodeAddress[] = [];
  /** The latest routing table, without replica slots. */
  #table: RoutingTable = EMPTY_TABLE;
  /** The replica slots that were last published, or `null` if there are none. */
  #replicas: ReplicaSlots | null = null;
  #isRunning = false;

  constructor(options: ReplicaRoutesOptions) {
    this.#options = options;
  }

  /** Accepts a new routing table and publishes it with the replica slots. */
  setTable(table: RoutingTable): void {
    // Keep the reports that arrived ahead of this table, and whatever still holds of the others.
    const known = new Map<NodeAddress, NodeSlots>();
    for (const [proxy, reported] of this.#slotsByProxy) {
      const isCurrent = reported.epoch === table.epoch && reported.epoch !== this.#table.epoch;
      // An older report is carried over only if one server has all of that proxy's slots, and they have not changed.
      const kept = isCurrent ? reported : carryOverNodeSlots(reported, proxy, this.#table, table);
      if (kept !== null) known.set(proxy, kept);
    }
    this.#slotsByProxy = known;
    this.#table = table;
    for (const node of this.#promoted) this.#following.delete(node);
    this.#promoted = new Set();
    this.#replicas = this.#computeReplicaSlots();
    this.#options.onTable({ ...table, replicas: this.#replicas });
    this.#pollAll();
  }

  /** Sets the desired roles of the local servers. */
  setRoles(entries: readonly ReplEntry[]): void {
    const following = new Map<NodeAddress, LocalReplica>();
    const promoted = new Set<NodeAddress>();
    for (const entry of entries) {
      const { nodeAddress: node, role } = entry;
      const peer = getMaster(entry);
      const before = this.#following.get(node);
      if (peer !== null) {
        following.set(node, { node, master: peer.nodeAddress, masterProxy: peer.proxyAddress });
      } else if (role === 'master' && before !== undefined) {
        following.set(node, before);
        promoted.add(node);
      }
    }
    this.#following = following;
    this.#promoted = promoted;
    this.#update();
    this.#pollAll();
  }

  /** Sets the replicas that were in sync when last reached. */
  setSyncedReplicas(nodes: readonly NodeAddress[]): void {
    this.#syncedReplicas = nodes;
    this.#update();
  }

  start(): void {
    this.#isRunning = true;
    this.#pollAll();
  }

  stop(): void {
    this.#isRunning = false;
    for (const poller of this.#pollers.values()) poller.stop();
    this.#pollers.clear();
  }

  #computeReplicaSlots(): ReplicaSlots | null {
    const synced = [...this.#following.values()].filter(({ node }) =>
      this.#syncedReplicas.includes(node),
    );
    return findReplicaSlots(this.#table, synced, this.#slotsByProxy);
  }

  /** Publishes the table again if the readable slots have changed. */
  #update(): void {
    const replicas = this.#computeReplicaSlots();
    if (isSameReplicas(replicas, this.#replicas)) return;
    this.#replicas = replicas;
    this.#options.onTable({ ...this.#table, replicas });
  }

  /**
   * Runs one poller for each proxy that has the master of a local replica, unless the metadata lists that replica's
   * shard itself. All other pollers are stopped.
   */
  #pollAll(): void {
    const isMember = this.#table.clusterName !== null && this.#isRunning;
    const followed = isMember ? [...this.#following.values()] : [];
    const listed = new Set(this.#table.listed?.map(({ shard }) => shard?.server));
    const unlisted = followed.filter(({ node }) => !listed.has(node));
    const proxies = new Set(unlisted.map(({ masterProxy }) => masterProxy));
    for (const [proxy, poller] of this.#pollers) {
      if (proxies.has(proxy)) continue;
      poller.stop();
      this.#pollers.delete(proxy);
      this.#slotsByProxy.delete(proxy);
    }
    for (const proxy of proxies) {
      const known = this.#pollers.get(proxy);
      const poller =
        known ??
        new SlotsPoller(proxy, this.#options, (reported) => this.#onReported(proxy, reported));
      this.#pollers.set(proxy, poller);
      poller.want(this.#table.epoch);
    }
  }

  #onReported(proxy: NodeAddress, reported: NodeSlots): void {
    // Ignore a reply for older metadata.
    if (reported.epoch < this.#table.epoch) return;
    this.#slotsByProxy.set(proxy, reported);
    this.#update();
  }
}

/** Polls one proxy until it reports its slots for the requested epoch. */
class SlotsPoller {
  readonly #options: ReplicaRoutesOptions;
  readonly #client: RedisControlClient;
  readonly #onSlots: (reported: NodeSlots) => void;
  /** Polling ends with a reply for this epoch or a later one. `null` before the first call of `want`. */
  #requestedEpoch: Epoch | null = null;
  /** True while a request is in flight. */
  #isBusy = false;
  #isStopped = false;
  /** The delay before the next attempt. It doubles up to `checkIntervalMs`. */
  #retryMs: number;
  #cancelTimer: CancelTimer = () => undefined;

  constructor(
    proxy: NodeAddress,
    options: ReplicaRoutesOptions,
    onSlots: (reported: NodeSlots) => void,
  ) {
    const { clock, connectTimeoutMs, commandTimeoutMs, peers } = options;
    this.#options = options;
    this.#onSlots = onSlots;
    this.#retryMs = options.retryMinMs;
    const timeouts = { connectTimeoutMs, commandTimeoutMs };
    this.#client = peers.createClient({ address: proxy, clock, ...timeouts });
  }

  /** Restarts polling after the metadata or the roles have changed. */
  want(epoch: Epoch): void {
    this.#requestedEpoch = epoch;
    this.#retryMs = this.#options.retryMinMs;
    this.#cancelTimer();
    // Never rejects: failures of the proxy are returned as results.
    if (!this.#isBusy) void this.#run();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#client.destroy();
  }

  async #run(): Promise<void> {
    this.#isBusy = true;
    const reported = await this.#fetchSlots();
    this.#isBusy = false;
    if (this.#isStopped) return;
    if (reported !== null) this.#onSlots(reported);
    // A reply for newer metadata stays valid when this proxy catches up, so stop polling.
    if (
      reported !== null &&
      this.#requestedEpoch !== null &&
      reported.epoch >= this.#requestedEpoch
    )
      return;
    const { clock, checkIntervalMs } = this.#options;
    const delayMs = Math.min(this.#retryMs, checkIntervalMs);
    this.#retryMs = Math.min(this.#retryMs * 2, checkIntervalMs);
    this.#cancelTimer = clock.after(delayMs, () => {
      if (!this.#isBusy) void this.#run();
    });
  }

  async #fetchSlots(): Promise<NodeSlots | null> {
    const reply = await this.#client.call(NODESLOTS_COMMAND);
    return reply.ok ? parseNodeSlots(reply.value) : null;
  }
}
