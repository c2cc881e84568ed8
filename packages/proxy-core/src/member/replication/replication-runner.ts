// A permit tells the event loops until when they may use a server as a master.
import {
  getSyncState,
  hasServerFailed,
  type ClusterConfig,
  type Durability,
  type Epoch,
  type Heartbeat,
  type NodeAddress,
  type StoredRedisSettings,
  type ReplEntry,
  type ServerHealth,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import type { CancelTimer } from '@undermoon/runtime';
import { LOCAL_NODES_MAX } from '../../event-loop/server-permits.ts';
import type { ReadGrant } from '../../protocol/notice.ts';
import type { Predecessor, RoutingTable } from '../../routing/routing-table.ts';
import { elapsedMs, passTime, startElapsed } from '../lease/elapsed-time.ts';
import { LeaseClient } from '../lease/lease-batches.ts';
import type { MasterPosition } from '../lease/position.ts';
import { listOpenReadLeases } from '../lease/read-lease.ts';
import type { OpenReadLease } from '../lease/takeover.ts';
import { isTakingOver } from '../lease/shard.ts';
import {
  expectsReplies,
  getPermit,
  isReadyMaster,
  isRecordedMaster,
  mayBeReplicated,
  type LeaseReply,
  type LeaseRequest,
} from '../lease/shard-state.ts';
import { ShardTimer } from '../lease/shard-timer.ts';
import { grantWitnessLease } from '../lease/witness.ts';
import { NodeWorker } from './node-worker.ts';
import type { NodeWorkerOptions } from './worker-options.ts';
import { UNKNOWN_CONTENTS } from './history.ts';
import type { Ownership } from './ownership.ts';
import type { ReplicationUser, UserRequest } from './partner-link.ts';
import {
  getHealth,
  isInShard,
  listPartners,
  listPeerServers,
  NOT_OBSERVED,
  type ReplicationStatus,
  type ServerLoad,
} from './replication.ts';
import type { ServerSettings } from './server-settings.ts';
import type { Queued } from './sync-pacer.ts';
import { SyncQueue } from './sync-queue.ts';

export type { ReplicationStatus };
export interface ReplicationRunnerOptions extends Omit<
  NodeWorkerOptions,
  'now' | 'startedAt' | 'getJumpedMs' | 'leases' | 'timer' | 'syncHost'
> {
  /** Receives the number of local servers that are in a cluster, whenever it may have changed. */
  readonly onServerCount?: (count: number) => void;
}

/** Time for the event loops to adopt a routing table and fail the replies that a former master still holds back. */
const RETIRE_MS = 1000;
/** A permit that has already expired. */
const REVOKED = { until: 0, isReplica: true } as const;

/**
 * Manages the local servers: one `NodeWorker` each, which reconciles the server's role with the metadata and runs the
 * failover protocol of its shard. Most methods pass a question on to the worker of one server. See replication.ts for
 * the terms.
 */
export class ReplicationRunner {
  /**
   * The servers on which the broker's last UMCTL CHECKDATA found keys of a cluster that they were not seen to leave. If
   * the broker puts one into a shard anyway, it does so knowingly, and those keys may be erased.
   */
  readonly reportedServers: Set<NodeAddress> = new Set();
  readonly #options: NodeWorkerOptions & ReplicationRunnerOptions;
  readonly #workers = new Map<NodeAddress, NodeWorker>();
  /** Servers that have left a managed shard. They have no permit until no routing table sends clients to them. */
  readonly #retired = new Set<NodeAddress>();
  /** Cancels the timer that empties `#retired`. */
  #cancelRetire: CancelTimer = () => undefined;
  /** The roles of the last UMCTL SETREPL, in its order. */
  #entries: readonly ReplEntry[] = [];
  /** Masters before replicas, each in metadata order. */
  #sorted: readonly ReplEntry[] = [];
  /** The servers that heartbeats describe. */
  #reported: readonly ReplEntry[] = [];
  // These four are added to each worker's role. See `NodeAssignment` for their meaning.
  #leaseMs: number | null = null;
  #durability: Durability | null = null;
  #maxLossMs = 0;
  #witnessLeaseMs = 0;
  /** The cluster's Redis settings, kept for workers that are created later. */
  #redisSettings: StoredRedisSettings = {};
  /** The last cluster whose settings were applied. */
  #settingsOwner: string | null = null;
  #isRunning = false;
  /** The listeners to call once `apply` has updated all workers, or `null` outside it. */
  #deferred: Set<() => void> | null = null;

  constructor(options: ReplicationRunnerOptions) {
    const { clock } = options;
    let time = startElapsed(clock.monotonicMs(), clock.now());
    // The shards' clock starts at the wall clock's fraction of a second. Lease renewals then coincide with the other
    // periodic tasks, and the process wakes up less often. See `getAlignedDelayMs`.
    const startedAt = time.wallMs % 1000;
    const origin = elapsedMs(time) - startedAt;
    // Monotonic time plus forward jumps of the wall clock, so that leases also expire while the machine is suspended.
    const now = (): number => {
      time = passTime(time, clock.monotonicMs(), clock.now());
      return elapsedMs(time) - origin;
    };
    const syncHost = {
      outgoing: new SyncQueue(),
      incoming: new SyncQueue(),
      isTakingOver: () =>
        [...this.#workers.values()].some(
          ({ shard }) => shard !== null && isTakingOver(shard.state, now()),
        ),
    };
    const [leases, timer] = [new LeaseClient(clock, options.peers), new ShardTimer(clock, now)];
    this.#options = {
      ...options,
      now,
      startedAt,
      leases,
      timer,
      syncHost,
      getJumpedMs: () => time.jumpedMs,
    };
  }

  /** The lease duration, or `null` if the roles are unmanaged. */
  get leaseMs(): number | null {
    return this.#leaseMs;
  }

  /**
   * Sets the desired roles. The permits follow before this returns. Servers that are no longer listed keep their
   * roles.
   */
  apply(entries: readonly ReplEntry[], leaseMs: number | null = null): void {
    this.#cancelRetire();
    this.#entries = entries;
    this.#sorted = ['master', 'replica'].flatMap((role) =>
      entries.filter((each) => each.role === role),
    );
    // An unused server that fails is no reason to replace a proxy whose other servers are in shards.
    const used = this.#sorted.filter(({ clusterName }) => clusterName !== null);
    this.#reported = used.length > 0 ? used : this.#sorted;
    this.#leaseMs = leaseMs;
    // Many roles can change at once, and each would otherwise install routing tables of its own.
    const deferred = (this.#deferred = new Set<() => void>());
    this.#syncWorkers();
    this.#deferred = null;
    for (const notify of deferred) notify();
  }

  /** Applies new routing metadata. `isCurrent` means that it is at least as new as the roles. */
  onTable({ durability, failoverMaxLoss }: ClusterConfig, isCurrent: boolean): void {
    const maxLossMs = failoverMaxLoss * 1000;
    if (durability !== this.#durability || maxLossMs !== this.#maxLossMs) {
      this.#durability = durability;
      this.#maxLossMs = maxLossMs;
      this.#syncWorkers();
    }
    // A current table no longer routes to the retired servers, so their revoked permits can go once it is in use.
    if (!isCurrent || this.#retired.size === 0) return;
    this.#cancelRetire();
    this.#cancelRetire = this.#options.clock.after(RETIRE_MS, () => this.#releaseRetired());
  }

  /** Sets the cluster's Redis settings, and starts to apply those that have changed. */
  setRedisSettings(cluster: string | null, settings: StoredRedisSettings): void {
    this.#redisSettings = settings;
    // A free server keeps its settings, because it may have the only copy of its keys, and may rejoin.
    const isOtherCluster = cluster !== null && cluster !== (this.#settingsOwner ?? cluster);
    this.#settingsOwner = cluster ?? this.#settingsOwner;
    for (const { settings: server } of this.#workers.values()) {
      if (isOtherCluster) void server.restore();
      server.setDesired(settings);
      if (server.isDue) void server.apply();
    }
  }

  /**
   * Returns the state of the cluster's Redis settings on each local server that gets them. A server that is refused
   * because of its existing data gets none.
   */
  listServerSettings(): readonly ServerSettings[] {
    return [...this.#workers.values()]
      .filter(({ ownership }) => !ownership.isRefused)
      .map(({ settings }) => settings);
  }

  getOwnership(server: NodeAddress): Ownership | undefined {
    return this.#workers.get(server)?.ownership;
  }

  /** Checks a server now, because it has changed. */
  check(server: NodeAddress): void {
    this.#workers.get(server)?.check();
  }

  /** Starts connecting. Nothing is sent before this call. */
  start(): void {
    this.#isRunning = true;
    this.#syncWorkers();
  }

  stop(): void {
    this.#isRunning = false;
    this.#cancelRetire();
    for (const worker of this.#workers.values()) worker.stop();
    this.#workers.clear();
    this.#options.leases.retain([]);
  }

  /** The desired roles: masters before replicas, each in metadata order. */
  get roles(): readonly ReplEntry[] {
    return this.#sorted;
  }

  findRole(server: NodeAddress): ReplEntry | undefined {
    return this.#sorted.find(({ nodeAddress }) => nodeAddress === server);
  }

  /** Checks whether a server is down, unresponsive or has lost its data. */
  hasProblem(server: NodeAddress): boolean {
    return (this.#workers.get(server)?.summary.problem ?? null) !== null;
  }

  /** Checks whether a replica is still writing its first AOF after a restart or a full sync. */
  isAofIncomplete(server: NodeAddress): boolean {
    return this.#workers.get(server)?.pacer.isAofIncomplete ?? false;
  }

  /** Checks whether a server is about to become the master of its shard. */
  isPromoting(server: NodeAddress): boolean {
    const state = this.#workers.get(server)?.shard?.state;
    if (state?.assignment.role !== 'master') return false;
    // `promoting` lasts from the broker's decision until the new master's first report.
    return getSyncState(state.assignment.sync) === 'promoting' && !isReadyMaster(state);
  }

  /** True while a healthy server has yet to be checked for its new role in a switchover. */
  get isPreparing(): boolean {
    return [...this.#workers.values()].some(
      ({ isPreparing, desired }) =>
        isPreparing &&
        getSyncState(desired.sync) === 'promoting' &&
        !this.hasProblem(desired.nodeAddress),
    );
  }

  /** Describes the servers with these roles. */
  statuses(roles: readonly ReplEntry[] = this.#sorted): readonly ReplicationStatus[] {
    return roles.map(
      (desired) => this.#workers.get(desired.nodeAddress)?.status ?? getIdleStatus(desired),
    );
  }

  /** Returns the cached figures about a server that only monitoring needs. */
  getLoad(server: NodeAddress): ServerLoad {
    return this.#workers.get(server)?.load ?? { lagMs: null, usage: null };
  }

  /** Returns the part of the reply to UMCTL HEARTBEAT that describes the servers. */
  getHeartbeat(): Pick<Heartbeat, 'isTakingOver' | 'requests' | 'servers'> {
    const at = this.#options.now();
    const requests: SyncRequest[] = [];
    let isAnyTakingOver = false;
    for (const { shard, guard } of this.#workers.values()) {
      // A master's pending proposal to the broker, such as a change of its in-sync replicas.
      const request = shard?.state.request && guard.completeRequest(shard.state.request);
      if (request) requests.push(request);
      isAnyTakingOver ||= shard !== null && isTakingOver(shard.state, at);
    }
    const servers = this.#reported.map(({ nodeAddress: node }): ServerHealth => {
      const worker = this.#workers.get(node);
      if (worker === undefined) return { node, problem: null, downForMs: 0, hasSynced: false };
      const { summary, conditions } = worker;
      return summary.problem === null && conditions.condition === 'write-error'
        ? { ...summary, problem: 'write-error', downForMs: conditions.forMs }
        : summary;
    });
    return { isTakingOver: isAnyTakingOver, requests, servers };
  }

  /**
   * Checks whether a master may take part in a slot migration right now. In a shard, it needs a valid permit, and both
   * the broker and the routing table must know its current process as the master.
   */
  mayMigrate(master: NodeAddress, routingEpoch: Epoch): boolean {
    if (this.#retired.has(master)) return false;
    const state = this.#workers.get(master)?.shard?.state;
    if (state === undefined) return true;
    const at = this.#options.now();
    const isDemoted = state.assignment.role === 'replica' && state.assignment.leaseMs !== null;
    return !isDemoted && at < getPermit(state, at).until && isRecordedMaster(state, routingEpoch);
  }

  /** Returns the read leases that may be out for a master. */
  listReadLeases(master: NodeAddress): OpenReadLease[] {
    const state = this.#workers.get(master)?.shard?.state;
    return state === undefined ? [] : listOpenReadLeases(state, this.#options.now());
  }

  /** Grants a read lease to a replica of a local master, or returns `null`. */
  grantReadLease(master: NodeAddress, replica: NodeAddress, runId: string): ReadGrant | null {
    const { permits, clock } = this.#options;
    const { usage } = this.getLoad(master);
    // An eviction has no notice, and a replica's reads would not count as uses.
    const keepsKeys = usage?.maxBytes === 0 || usage?.evictionPolicy === 'noeviction';
    const isAllowed = keepsKeys && !permits.refusesReaders(master);
    const shard = isAllowed ? this.#workers.get(master)?.shard : null;
    const leaseMs = shard?.grantRead(replica, runId) ?? 0;
    if (!shard || leaseMs === 0) return null;
    return {
      leaseMs,
      term: shard.state.assignment.sync.term,
      wallMs: Math.ceil(clock.now()),
      master,
    };
  }

  /** Lists the replicas that the broker may consider in sync with a managed master. */
  listNeededReplicas(master: NodeAddress): readonly NodeAddress[] {
    const replicas = this.#workers.get(master)?.shard?.state.replicas ?? [];
    return replicas.filter(({ isNeeded }) => isNeeded).map(({ peer }) => peer.nodeAddress);
  }

  /** Returns the version of the shard's record to put in a master's commit markers, or `null` if it gets none. */
  getMarkerVersion(master: NodeAddress): number | null {
    return this.#workers.get(master)?.markerVersion ?? null;
  }

  /** Handles a master's request for a lease from its local replica or witness. `null` denies it. */
  async grantLease(request: LeaseRequest): Promise<LeaseReply> {
    const worker = this.#workers.get(request.replica);
    if (worker === undefined) return null;
    if (worker.shard !== null) return worker.shard.grant(request);
    const grant = grantWitnessLease(worker.desired, request, this.#leaseMs);
    // If the shard is recreated on the witness, it must wait for the leases that were granted here to expire.
    this.#witnessLeaseMs = Math.max(this.#witnessLeaseMs, grant?.leaseMs ?? 0);
    return grant;
  }

  /**
   * Lists the replicas that have been in sync and have stayed reachable since. A replica in its initial sync is
   * excluded. One that is being promoted stays listed until the next role change.
   */
  replicas(): readonly NodeAddress[] {
    return [...this.#workers].filter(([, worker]) => worker.isSynced).map(([address]) => address);
  }

  /**
   * What the routing table needs to know about the data of the local masters. `runs` has the only run ID that clients
   * may use, or `null` for none. `predecessors` has the master from which each one took over.
   */
  get tableFields(): Pick<RoutingTable, 'runs' | 'predecessors'> {
    const runs = new Map<NodeAddress, string | null>();
    const predecessors = new Map<NodeAddress, Predecessor>();
    for (const [address, { guard, shard }] of this.#workers) {
      if (guard.servableRunId !== undefined) runs.set(address, guard.servableRunId);
      if (shard?.predecessor) predecessors.set(address, shard.predecessor);
    }
    return { runs, predecessors };
  }

  /** Lists the replicas that are waiting for promotion while the old master may still serve clients. */
  awaited(): readonly NodeAddress[] {
    return [...this.#workers].filter(([, worker]) => worker.isAwaited).map(([address]) => address);
  }

  /**
   * Pauses the writes of a master that is being replaced, and reads the position that its successor must reach.
   * Resolves to `null` if there is none to wait for, as when the server has hung for too long, or to `busy` if it must
   * be asked again.
   */
  async fetchFinalPosition(master: NodeAddress, epoch: Epoch): Promise<MasterPosition> {
    const worker = this.#workers.get(master);
    if (worker === undefined) return null;
    // The pause that this requests still helps if the server wakes up.
    const position = worker.fetchFinalPosition(epoch);
    return hasServerFailed(worker.summary, this.#options.deadlines.current) ? null : position;
  }

  /** Checks whether a master that is being replaced may still answer its commands in flight, so that waiting helps. */
  expectsReplies(master: NodeAddress): boolean {
    const worker = this.#workers.get(master);
    return worker?.shard
      ? expectsReplies(worker.shard.state, worker.summary, this.#options.now())
      : false;
  }

  /** Lists the servers that have failed or cannot serve. One whose lease has lapsed in a stall does not count. */
  listFailedServers(): readonly NodeAddress[] {
    const [deadlines, at] = [this.#options.deadlines.current, this.#options.now()];
    const hasFailed = ({ summary, shard }: NodeWorker): boolean => {
      if (summary.problem !== null) return hasServerFailed(summary, deadlines);
      if (shard?.state.assignment.role !== 'master') return false;
      return at >= getPermit(shard.state, at).until + deadlines.silentMs;
    };
    return [...this.#workers].filter(([, worker]) => hasFailed(worker)).map(([address]) => address);
  }

  /**
   * Returns a replica's credentials for its master: `null` if it should use its own configuration, or `undefined`
   * if they are not known yet or the metadata does not name the replica. `isYielded` means that another proxy has taken
   * over the master and its replica is still catching up, in which case the metadata may no longer name a replica.
   */
  getReplicationUser(
    { master, replica, term, turn }: UserRequest,
    isYielded: boolean,
  ): ReplicationUser | Queued | null | undefined {
    const worker = this.#workers.get(master);
    if (worker === undefined) return undefined;
    const peers = listPeerServers(worker.desired);
    if (!peers.includes(replica) && !(isYielded && peers.length === 0)) return undefined;
    const { shard, isAwaited } = worker;
    // A server that has not been promoted yet, or is the master of another term, may have less data than the replica.
    const isReady = isYielded ? !isAwaited : shard === null || mayBeReplicated(shard.state, term);
    if (!isReady) return undefined;
    const credentials = worker.guard.requestCredentials(replica, isYielded);
    // A check issues missing credentials. Existing ones are withheld while a full sync has to wait for its turn.
    if (credentials === undefined) worker.check();
    else if (turn !== undefined) return worker.pacer.admit(replica, turn) ?? credentials;
    return credentials;
  }

  /** Creates, updates and stops workers, so that each entry has exactly one, with the current assignment. */
  #syncWorkers(): void {
    if (!this.#isRunning) return;
    const entries = new Map(this.#entries.map((entry) => [entry.nodeAddress, entry]));
    for (const [address, worker] of this.#workers) {
      const entry = entries.get(address);
      if (isInShard(worker.desired) && !(entry && isInShard(entry))) this.#retire(worker);
      if (entry !== undefined) continue;
      worker.stop();
      this.#workers.delete(address);
    }
    // The table of permits has a fixed size, and current servers take precedence. A retired server can still be listed.
    if (new Set([...entries.keys(), ...this.#retired]).size > LOCAL_NODES_MAX)
      this.#releaseRetired();
    for (const [address, entry] of entries) {
      if (isInShard(entry)) this.#retired.delete(address);
      const assignment = {
        ...entry,
        leaseMs: this.#leaseMs,
        durability: this.#durability,
        maxLossMs: this.#maxLossMs,
        witnessLeaseMs: this.#witnessLeaseMs,
      };
      const worker = this.#workers.get(address);
      if (worker === undefined) {
        const created = new NodeWorker(assignment, {
          ...this.#options,
          reportedServers: this.reportedServers,
          onRoutes: () => this.#notify(this.#options.onRoutes),
          onReplicas: () => this.#notify(this.#options.onReplicas),
          onCapacity: () => this.#limitDedicated(),
        });
        this.#workers.set(address, created);
        created.settings.setDesired(this.#redisSettings);
        created.check();
      } else worker.setDesired(assignment);
    }
    const witnesses = this.#entries.flatMap(({ sync }) => sync?.witness?.proxy ?? []);
    this.#options.leases.retain([...listPartners(this.#entries), ...witnesses]);
    this.#limitDedicated();
  }

  /** Calls a listener now, or once at the end of `apply` if that is running. */
  #notify(listener: (() => void) | undefined): void {
    if (this.#deferred === null) listener?.();
    else if (listener !== undefined) this.#deferred.add(listener);
  }

  /** Lowers the limit of dedicated connections to what the `maxclients` of every server in use allows. */
  #limitDedicated(): void {
    const shortfalls = [...this.#workers.values()]
      .filter(({ desired }) => desired.clusterName !== null)
      .map(({ capacity }) => capacity.shortfall);
    this.#options.dedicatedLimit?.lowerBy(Math.max(0, ...shortfalls));
    this.#options.onServerCount?.(shortfalls.length);
  }

  /**
   * Revokes the permit of a server that has left its shard. Deleting the permit would lift all restrictions: roles
   * arrive before routing, so a master that has been replaced would serve again in between.
   */
  #retire({ desired: { nodeAddress, leaseMs } }: NodeWorker): void {
    const { permits } = this.#options;
    if (leaseMs === null) return permits.delete(nodeAddress);
    this.#retired.add(nodeAddress);
    // No server acknowledges as its own replica, so this keeps holding back the replies that wait for replicas.
    permits.set(nodeAddress, { ...REVOKED, neededReplicas: [nodeAddress] });
  }

  #releaseRetired(): void {
    for (const node of this.#retired) this.#options.permits.delete(node);
    this.#retired.clear();
  }
}

/** The status of a server that is not being monitored. */
function getIdleStatus(desired: ReplEntry): ReplicationStatus {
  return {
    desired,
    observed: NOT_OBSERVED,
    ...UNKNOWN_CONTENTS,
    observedRole: NOT_OBSERVED.kind,
    link: 'none',
    offset: null,
    state: getHealth(desired, NOT_OBSERVED),
    problem: null,
    downForMs: 0,
    runId: null,
    hasSynced: false,
    mode: 'unmanaged',
    sampledAgoMs: null,
    hasDataLoss: false,
    isUnresponsive: false,
  };
}
