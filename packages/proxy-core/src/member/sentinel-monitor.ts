// Probes the other proxies, but only while Sentinel clients use this one. The coordinators' observations are not
// enough, because a coordinator or the broker may have failed with the same host.
import {
  isSuperseded,
  isUnknownSubcommand,
  parseNodeAddress,
  type NodeAddress,
} from '@undermoon/cluster-meta';
import { getReplyText, type RespWriter } from '@undermoon/resp';
import type { ControlResult } from '@undermoon/resp/node';
import type { CancelTimer } from '@undermoon/runtime';
import { getDatabaseSlot } from '@undermoon/slots/internal';
import { isDeepEqual } from '@undermoon/runtime/node';
import { findSlotOwners } from '../control/cluster-view.ts';
import type { ProxyControlOptions } from '../control/control-state.ts';
import {
  EMPTY_TABLE,
  getAllPeers,
  type RoutingTable,
  toPeerIndex,
} from '../routing/routing-table.ts';
import {
  listMasterNames,
  type SentinelControl,
  type SentinelView,
} from '../control/sentinel-view.ts';
import { isRejected } from '../sockets/is-rejected.ts';
import { ProxyCalls } from '../sockets/proxy-calls.ts';
import type { MemberDeadlines } from '../control/member-deadlines.ts';
import type { ReplicationRunner } from './replication/replication-runner.ts';
import {
  advanceAssignment,
  type Assignment,
  chooseAssignment,
  encodeAssignment,
  NO_ASSIGNMENT,
  parseAssignment,
} from './sentinel-assignment.ts';
import { decideMasters, type PeerHealth, type ProxyStatus } from './sentinel-health.ts';

const PROBE_INTERVAL_MS = 500;
const PROBE_TIMEOUT_MS_MIN = 1500;
/**
 * How long before its timeout a silent proxy gets no new clients. This exceeds one interval, so no Sentinel still names
 * an address when another announces its failure.
 */
const SUSPECT_LEAD_MS = 700;
/** How long a lookup waits for the first probe of a proxy without slots. Clients give Sentinels little time. */
const FIRST_PROBE_WAIT_MS = 400;
/** Time for the other proxies' next probe, and for their events to reach the clients. */
const ANNOUNCE_MS = 800;
/** Probing stops this long after the last lookup by a client. */
const IDLE_MS = 60_000;
/** The shortest time without a coordinator's heartbeat after which this proxy reports itself as unmanaged. */
const UNMANAGED_MS_MIN = 2000;
/** How long `markUnusable` has an effect. */
const UNUSABLE_MS = 5000;
/** The flags in the reply to UMCTL SENTINEL. */
const [UNMANAGED, UNUSABLE] = [1, 2];
/** Limits the reply to SENTINEL MASTERS, which redis-py requests for every connection. */
const NAMED_DATABASES_MAX = 128;

interface LocalState {
  readonly deadlines: MemberDeadlines;
  readonly replication: ReplicationRunner;
  /** The monotonic time of the last heartbeat from a coordinator, or `null` if there has been none. */
  readonly heartbeatAt: number | null;
}

/** Clients then ask their other Sentinels, which include those of the new primary. */
const SUPERSEDED_VIEW: Partial<SentinelView> = {
  problem: 'a standby has taken over from this cluster',
  candidates: [],
  masters: [],
  readers: [],
};

/** The `PeerHealth` of a proxy that is being probed, and the state of its probe. */
interface Peer {
  status: ProxyStatus | null;
  isSuspect: boolean;
  /** The monotonic time at which the first probe was sent, or `null` once that probe has ended. */
  newSinceMs: number | null;
  /** Cancels the timer that marks the proxy as suspect during a probe, or else the one that starts the next probe. */
  cancel: CancelTimer;
}

/**
 * Supplies the view from which the Sentinel port answers clients. To them, a proxy's standalone port is the master.
 * Probes (UMCTL SENTINEL) show which proxies work. They also gossip the assignment of client groups to proxies (see
 * sentinel-assignment.ts), so that all Sentinels give the same answer.
 */
export class SentinelMonitor implements SentinelControl {
  readonly #options: ProxyControlOptions;
  readonly #getState: () => LocalState;
  readonly #calls: ProxyCalls;
  /** The proxies that are being probed, by their cluster addresses. */
  readonly #peers = new Map<NodeAddress, Peer>();
  /** The master names of databases that clients have asked any Sentinel for. */
  readonly #requested = new Set<string>();
  /** The last known standalone address of each proxy, by its cluster address. It is kept while the proxy is down. */
  readonly #lastAddresses = new Map<NodeAddress, NodeAddress>();
  /** Lookups that wait for the first metadata or for first probes. */
  readonly #waiting = new Set<(view: SentinelView) => void>();
  /** The monotonic time until which lookups wait for the first metadata. `-Infinity` once that has arrived. */
  #metadataDeadlineMs: number;
  /** The last view that was handed out, or `null` if none was. The object is reused while its contents are the same. */
  #view: SentinelView | null = null;
  /** Cancels the timer that calls `#flush` again. */
  #cancelWait: CancelTimer = () => undefined;
  #table = EMPTY_TABLE;
  #assignment = NO_ASSIGNMENT;
  /** False for a spare or a free proxy, which does not offer itself to clients. */
  #isMember = false;
  /** True once this proxy has announced its shutdown. */
  #isLeaving = false;
  #isStopped = false;
  /** When a client last asked for the view. Like the next two, it is a monotonic time, or `-Infinity` for never. */
  #usedAtMs = -Infinity;
  /** When another proxy last probed this one. */
  #probedAtMs = -Infinity;
  /** When a coordinator last reported that it cannot use this proxy as a client. */
  #unusableAtMs = -Infinity;

  constructor(options: ProxyControlOptions, getState: () => LocalState) {
    this.#options = options;
    this.#getState = getState;
    this.#metadataDeadlineMs = options.clock.monotonicMs() + (options.metadataWaitMs ?? 0);
    const own = options.clientAddresses?.standalone;
    if (own) this.#lastAddresses.set(options.announceAddress, own);
    this.#calls = new ProxyCalls(options.clock, PROBE_TIMEOUT_MS_MIN, options.peers);
  }

  /** Applies a routing table. The assignment starts over in another cluster, and after forced metadata. */
  onTable(table: RoutingTable): void {
    // A proxy that a scale-in has just freed still answers from its last table as a member.
    const served = table.formerRoutes ?? table;
    if (served.clusterName !== this.#table.clusterName) {
      this.#requested.clear();
      this.#probeOnly([]);
    }
    const isForced = served.meta?.force === true && served.meta !== this.#table.meta;
    if (served.clusterName !== this.#table.clusterName || isForced)
      this.#assignment = NO_ASSIGNMENT;
    this.#table = served;
    this.#assignment = this.#advance(this.#assignment);
    this.#metadataDeadlineMs = -Infinity;
    const members = new Set([this.#options.announceAddress, ...this.#listPeers()]);
    for (const proxy of this.#lastAddresses.keys())
      if (!members.has(proxy)) this.#lastAddresses.delete(proxy);
    this.#isMember = table.clusterName !== null && !table.isSpare;
    this.#reconcile();
    this.#flush();
  }

  /**
   * Calls back with the view once it is reliable, and starts probing if necessary. Returns a function that cancels.
   * `names` are the master names that the client asks for.
   */
  fetchView(names: readonly string[], callback: (view: SentinelView) => void): () => void {
    const wasInUse = this.#isInUse();
    this.#usedAtMs = this.#options.clock.monotonicMs();
    this.#addRequested(names);
    if (!wasInUse) this.#reconcile();
    if (this.#waiting.add(callback).size === 1) setImmediate(() => this.#flush());
    return () => void this.#waiting.delete(callback);
  }

  /** Handles UMCTL SENTINEL. */
  writeStatus([cluster, assignment = '', ...names]: readonly string[], writer: RespWriter): void {
    const status = cluster === this.#table.clusterName ? this.#getOwnStatus() : null;
    if (status === null) return void writer.null();
    this.#probedAtMs = this.#options.clock.monotonicMs();
    this.#adopt(assignment);
    this.#addRequested(names);
    const { address, sentinelAddress, readerAddress, epoch, isUnmanaged, isUnusable } = status;
    const flags = (isUnmanaged ? UNMANAGED : 0) | (isUnusable ? UNUSABLE : 0);
    const addresses = [address, sentinelAddress, readerAddress].map((each) => each ?? '');
    const fields = [...addresses, `${epoch}`, `${flags}`, ...this.#listSharedState()];
    writer.array(fields.length);
    for (const field of fields) writer.bulk(field);
  }

  /** Has all Sentinels send new clients to other proxies for a few seconds. */
  markUnusable(): void {
    this.#unusableAtMs = this.#options.clock.monotonicMs();
  }

  /** Withdraws this proxy, and returns the time in milliseconds until every Sentinel has announced that. */
  leave(): number {
    this.#isLeaving = true;
    const isWatched = this.#options.clock.monotonicMs() - this.#probedAtMs < PROBE_TIMEOUT_MS_MIN;
    return isWatched || this.#isInUse() ? ANNOUNCE_MS : 0;
  }

  stop(): void {
    this.#isStopped = true;
    this.onTable(EMPTY_TABLE);
  }

  /** Returns what a probe and its reply pass on to the other proxy. */
  #listSharedState(): readonly string[] {
    return [encodeAssignment(this.#assignment), ...this.#requested];
  }

  /** Takes over another proxy's assignment if it has the longer history. */
  #adopt(encoded: string): void {
    if (encoded === encodeAssignment(this.#assignment)) return;
    const other = parseAssignment(encoded);
    // A member waits for its own metadata, which names the proxies to probe.
    if (other === null || (this.#isMember && other.epoch > this.#table.epoch)) return;
    const before = this.#assignment;
    this.#assignment = chooseAssignment(before, this.#advance(other));
    if (this.#assignment !== before) this.#reconcile();
  }

  /** Brings an assignment up to date with this proxy's routing table. */
  #advance(assignment: Assignment): Assignment {
    const { migrations, isSpare, meta } = this.#table;
    // A spare's epoch is not that of the cluster. It makes a first assignment, and then follows the members.
    const epoch = isSpare ? 1 : this.#table.epoch;
    const owners = findSlotOwners(this.#table, this.#options.announceAddress).addresses;
    const standbys = new Set(
      meta?.members?.flatMap(({ address, state }) => (state === 'standby' ? address : [])),
    );
    const isMigrating = migrations.length > 0;
    return advanceAssignment(assignment, { epoch, owners, standbys, isMigrating });
  }

  #isInUse(): boolean {
    return !this.#isStopped && this.#options.clock.monotonicMs() - this.#usedAtMs < IDLE_MS;
  }

  #reconcile(): void {
    this.#probeOnly(this.#isInUse() ? this.#listPeers() : []);
  }

  /**
   * Lists the proxies to probe. The assignment adds those that have just lost their slots, which are missing from the
   * table until they have registered (see slotless-peers.ts).
   */
  #listPeers(): NodeAddress[] {
    const peers = new Set([...getAllPeers(this.#table), ...this.#assignment.owners]);
    peers.delete(this.#options.announceAddress);
    return [...peers];
  }

  /** Starts and stops probing loops, so that exactly these proxies have one. */
  #probeOnly(proxies: readonly NodeAddress[]): void {
    for (const [proxy, peer] of this.#peers) {
      if (proxies.includes(proxy)) continue;
      peer.cancel();
      this.#peers.delete(proxy);
    }
    this.#calls.retain(proxies);
    for (const proxy of proxies) {
      if (this.#peers.has(proxy)) continue;
      const newSinceMs = this.#options.clock.monotonicMs();
      const peer: Peer = { status: null, isSuspect: false, newSinceMs, cancel: () => undefined };
      this.#peers.set(proxy, peer);
      void this.#probe(proxy, peer);
    }
  }

  /** Probes a proxy, records its health and schedules the next probe. It becomes suspect shortly before the timeout. */
  async #probe(proxy: NodeAddress, peer: Peer, isRetry = false): Promise<void> {
    const { clock } = this.#options;
    if (!this.#isInUse()) return this.#probeOnly([]);
    // A timeout makes clients leave the proxy and lose their commands in flight, so it must outlast a stall.
    const timeoutMs = Math.max(PROBE_TIMEOUT_MS_MIN, this.#getState().deadlines.current.silentMs);
    this.#calls.setTimeoutMs(timeoutMs);
    const startMs = clock.monotonicMs();
    // After a stall of this event loop, the second timer lets it read the reply first.
    peer.cancel = clock.after(timeoutMs - SUSPECT_LEAD_MS, () => {
      peer.cancel = clock.after(10, () => {
        peer.isSuspect = true;
        this.#flush();
      });
    });
    const command = [
      'UMCTL',
      'SENTINEL',
      this.#table.clusterName ?? '',
      ...this.#listSharedState(),
    ];
    const reply = await this.#calls.call(proxy, command);
    peer.cancel();
    if (this.#peers.get(proxy) !== peer) return;
    // A lost connection proves nothing yet, and neither does a timeout that fired late because this proxy was stalled.
    const isTimeout = Math.abs(clock.monotonicMs() - startMs - timeoutMs) < PROBE_INTERVAL_MS;
    if (!reply.ok && !isTimeout && !isRetry && peer.status !== null)
      return this.#probe(proxy, peer, true);
    Object.assign(peer, { status: this.#readStatus(reply), isSuspect: false, newSinceMs: null });
    if (peer.status?.address) this.#lastAddresses.set(proxy, peer.status.address);
    peer.cancel = clock.after(PROBE_INTERVAL_MS, () => void this.#probe(proxy, peer));
    this.#flush();
  }

  /**
   * Parses a reply of `writeStatus`, and adopts the state that it shares. Returns `null` if the proxy is unavailable.
   */
  #readStatus(reply: ControlResult): ProxyStatus | null {
    // A proxy of undermoon 0.6.2 lacks both the command and a standalone port.
    if (isRejected(reply) || (!reply.ok && isUnknownSubcommand(reply.message)))
      return { address: null, epoch: 0, isUnmanaged: false };
    if (!reply.ok || reply.value.type !== 'array') return null;
    const fields = reply.value.items.map((item) => getReplyText(item) ?? '');
    const [address = '', sentinel = '', reader = '', epoch, flags, assignment = '', ...names] =
      fields;
    this.#adopt(assignment);
    this.#addRequested(names);
    return {
      address: parseNodeAddress(address),
      sentinelAddress: parseNodeAddress(sentinel),
      readerAddress: parseNodeAddress(reader),
      epoch: Number(epoch),
      isUnmanaged: (Number(flags) & UNMANAGED) !== 0,
      isUnusable: (Number(flags) & UNUSABLE) !== 0,
    };
  }

  /** Returns what this proxy says about itself in probes, or `null` if clients must not be sent to it. */
  #getOwnStatus(): ProxyStatus | null {
    if (!this.#isMember || this.#isLeaving) return null;
    const { clock, clientAddresses } = this.#options;
    const { heartbeatAt, deadlines } = this.#getState();
    // Heartbeats also pause in a short stall, which must not move clients.
    const unmanagedMs = Math.max(UNMANAGED_MS_MIN, deadlines.current.silentMs);
    const isUnmanaged = heartbeatAt !== null && clock.monotonicMs() - heartbeatAt > unmanagedMs;
    const isUnusable = clock.monotonicMs() - this.#unusableAtMs < UNUSABLE_MS;
    return {
      address: clientAddresses?.standalone ?? null,
      sentinelAddress: clientAddresses?.sentinel ?? null,
      readerAddress: clientAddresses?.reader ?? null,
      epoch: this.#table.epoch,
      isUnmanaged,
      isUnusable,
    };
  }

  get #databaseCount(): number {
    return Math.min(this.#options.databases ?? 1, NAMED_DATABASES_MAX);
  }

  #addRequested(names: readonly string[]): void {
    const added = names.filter((name) => !this.#requested.has(name));
    if (added.length === 0) return;
    // The first name is that of the cluster. The others are `<cluster>-db<number>`.
    const valid = listMasterNames(this.#table.clusterName, this.#databaseCount).slice(1);
    for (const name of added) if (valid.includes(name)) this.#requested.add(name);
  }

  /** Answers the waiting lookups, unless the first metadata or the first probes are still worth waiting for. */
  #flush(): void {
    const { clock } = this.#options;
    this.#cancelWait();
    if (this.#waiting.size === 0) return;
    const startupMs = this.#metadataDeadlineMs - clock.monotonicMs();
    if (startupMs > 0) {
      this.#cancelWait = clock.after(startupMs, () => this.#flush());
      return;
    }
    // A proxy that is merely slow to answer its first probe would lose its clients, and get them back a moment later.
    const owners = this.#assignment.owners.flatMap((owner) => this.#peers.get(owner) ?? []);
    if (owners.some(({ newSinceMs, isSuspect }) => newSinceMs !== null && !isSuspect)) return;
    const view = this.#buildView();
    // Wait only briefly for the other first probes, unless there is no proxy to name yet. Each probe ends with a flush.
    const pending = [...this.#peers.values()].flatMap(({ newSinceMs }) => newSinceMs ?? []);
    if (pending.length > 0) {
      const waitMs = Math.max(...pending) + FIRST_PROBE_WAIT_MS - clock.monotonicMs();
      if (waitMs > 0) this.#cancelWait = clock.after(waitMs, () => this.#flush());
      if (waitMs > 0 || view.candidates.length === 0) return;
    }
    if (this.#view === null || !isDeepEqual(view, this.#view)) this.#view = view;
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const callback of waiting) callback(this.#view);
  }

  #buildView(): SentinelView {
    const { announceAddress: self, clientAddresses } = this.#options;
    const { clusterName, config, epoch, slots, peers, localNodes } = this.#table;
    const findOwner = (database: number): NodeAddress | 'any' | null => {
      // A database that is not sharded lives in a single slot, whose entry is negative unless it is local.
      if (database === 0 && config.sharding) return 'any';
      const value = slots[getDatabaseSlot(database)] ?? -1;
      return value >= 0 ? self : (peers[toPeerIndex(value)]?.address ?? null);
    };
    const statuses = this.#getState().replication.statuses();
    // A master is `waiting` while it lacks the lease that it needs to serve.
    const isWaiting = (node: NodeAddress): boolean =>
      statuses.some(({ desired, mode }) => desired.nodeAddress === node && mode === 'waiting');
    const decision = decideMasters({
      self,
      proxies: new Map<NodeAddress, PeerHealth>([
        ...this.#peers,
        [self, { status: this.#getOwnStatus(), isSuspect: false }],
      ]),
      lastAddresses: this.#lastAddresses,
      assignment: this.#assignment,
      databases: Array.from({ length: this.#databaseCount }, (_, i) => findOwner(i)),
      isServing: !localNodes.every(isWaiting),
    });
    const requested = [...this.#requested];
    return {
      ...decision,
      ...(isSuperseded(config) && SUPERSEDED_VIEW),
      cluster: clusterName,
      epoch,
      self: clientAddresses?.sentinel ?? null,
      requested,
    };
  }
}
