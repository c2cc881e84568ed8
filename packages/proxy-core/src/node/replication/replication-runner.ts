import type { BackendStatus, NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import {
  RedisControlClient,
  type ControlResult,
  type RedisCredentials,
} from '@undermoon/resp/node';
import type { CancelTimer } from '@undermoon/runtime';
import {
  buildRoleCommand,
  getHealth,
  getMaster,
  nextAction,
  NOT_OBSERVED,
  parseRoleReply,
  type ObservedRole,
  type ReplicationAction,
  type ReplicationHealth,
} from './replication.ts';
import {
  NO_RECORD,
  recordObservation,
  recordRoleChange,
  recordSyncReport,
  type ServerRecord,
} from './server-record.ts';
import { type Position, parsePosition } from './takeover.ts';
import { PartnerLink, type ReplicationUser, FAST_POLL_MS } from './partner-link.ts';
import { type ServerContents, UNKNOWN_CONTENTS } from './history.ts';
import { readContents } from './server-queries.ts';
import { DataGuard, type DataGuardOptions } from './data-guard.ts';
import { RoleHandover, type RoleHandoverOptions } from './role-handover.ts';

export interface ReplicationRunnerOptions extends DataGuardOptions, RoleHandoverOptions {
  /** Interval between role checks of a healthy server. */
  readonly checkIntervalMs: number;
  readonly connectTimeoutMs: number;
  readonly commandTimeoutMs: number;
  /** Delay after the first failure. It doubles up to `checkIntervalMs`. */
  readonly retryMinMs: number;
  readonly credentials: RedisCredentials | null;
  /** Called when the result of `replicas` has changed. */
  readonly onReplicas?: () => void;
}

/** A master's replication position: `null` if it is down or not a master, `busy` if it did not reply in time. */
export type MasterPosition = Position | null | 'busy';

/** A local server with its desired role and its last observed role. */
export interface ReplicationStatus extends BackendStatus {
  readonly desired: ReplEntry;
  readonly observed: ObservedRole;
}

/**
 * Reconciles the roles of the local servers with the metadata, over one connection per server. It checks the role
 * after each metadata change and periodically, and sends REPLICAOF if it is wrong. A replica is promoted once the
 * old master has been yielded and the replica has caught up (`RoleHandover`). With leases, a master is demoted only
 * after its successor has been promoted, because it would otherwise lose writes that only it has; without leases it
 * is demoted immediately. `ServerRecord` tracks what coordinators need for failover decisions.
 */
export class ReplicationRunner {
  readonly #options: ReplicationRunnerOptions;
  readonly #workers = new Map<NodeAddress, NodeWorker>();
  #entries: readonly ReplEntry[] = [];
  #isRunning = false;

  constructor(options: ReplicationRunnerOptions) {
    this.#options = options;
  }

  /** Sets the desired roles and applies them immediately. Servers that are no longer listed are left unchanged. */
  apply(entries: readonly ReplEntry[]): void {
    this.#entries = entries;
    if (this.#isRunning) this.#syncWorkers();
  }

  /** Starts connecting. Nothing is sent before this call. */
  start(): void {
    this.#isRunning = true;
    this.#syncWorkers();
  }

  stop(): void {
    this.#isRunning = false;
    for (const worker of this.#workers.values()) worker.stop();
    this.#workers.clear();
  }

  /** Lists masters before replicas, each in metadata order. */
  statuses(): readonly ReplicationStatus[] {
    const masters = this.#entries.filter((entry) => entry.role === 'master');
    const replicas = this.#entries.filter((entry) => entry.role === 'replica');
    const now = this.#options.clock.monotonicMs();
    return [...masters, ...replicas].map((desired) => {
      const worker = this.#workers.get(desired.nodeAddress);
      const sampledAt = worker?.sampledAt ?? null;
      const lastContactAt = worker?.lastContactAt ?? null;
      const observed = worker?.observed ?? NOT_OBSERVED;
      const { downSince, inSyncAt } = worker?.record ?? NO_RECORD;
      return {
        desired,
        observed,
        ...(worker?.contents ?? UNKNOWN_CONTENTS),
        observedRole: observed.kind,
        link: observed.kind === 'replica' ? observed.link : 'none',
        offset: 'offset' in observed ? observed.offset : null,
        state: worker?.health ?? getHealth(desired, observed),
        downForMs: downSince === null ? 0 : Math.max(1, Math.round(now - downSince)),
        // Round up, so that a replica never looks more current than it is.
        lastInSyncAgoMs: inSyncAt === null ? null : Math.ceil(now - inSyncAt),
        lastContactAgoMs: lastContactAt === null ? null : Math.round(now - lastContactAt),
        sampledAgoMs: sampledAt === null ? null : Math.round(now - sampledAt),
        hasDataLoss: worker?.isLost ?? false,
        isBehindReplica: worker?.memory.isBehindReplica ?? false,
        isUnresponsive: observed.kind === 'unreachable' && worker?.isAccepting === true,
      };
    });
  }

  /**
   * Lists the replicas that have been in sync and have stayed reachable since. A replica in its initial sync is
   * excluded. One that is being promoted stays listed until the next role change.
   */
  replicas(): readonly NodeAddress[] {
    return [...this.#workers].filter(([, worker]) => worker.isSynced).map(([address]) => address);
  }

  /**
   * Maps each master to the run ID that clients may use, or to `null` if there is none right now. Masters that are
   * not listed are unrestricted.
   */
  runs(): ReadonlyMap<NodeAddress, string | null> {
    const runs = new Map<NodeAddress, string | null>();
    for (const [address, { memory }] of this.#workers) {
      if (memory.run !== undefined) runs.set(address, memory.run);
    }
    return runs;
  }

  /** Lists the replicas that are waiting for promotion while the old master may still serve clients. */
  awaited(): readonly NodeAddress[] {
    const awaited = [...this.#workers].filter(([, { handover }]) => handover.isAwaited);
    return awaited.map(([address]) => address);
  }

  /** Reads the replication position that this master's successor must reach. */
  async readPosition(master: NodeAddress): Promise<MasterPosition> {
    return (await this.#workers.get(master)?.position()) ?? null;
  }

  /**
   * Returns a replica's credentials for its master: `null` if it should use its own configuration, or `undefined`
   * if they are not known yet or the metadata names another replica. `isYielded` means that another proxy has taken
   * over the master and its replica is still catching up, in which case the metadata may no longer name a replica.
   */
  getReplicationUser(
    master: NodeAddress,
    replica: NodeAddress,
    isYielded: boolean,
  ): ReplicationUser | null | undefined {
    const worker = this.#workers.get(master);
    const named = worker?.partner ?? (isYielded ? replica : undefined);
    if (worker === undefined || named !== replica) return undefined;
    const { memory } = worker;
    if (isYielded) memory.awaitSuccessor();
    if (memory.user === undefined) {
      memory.awaitReplica();
      worker.check();
    }
    return memory.user;
  }

  /** Accepts this master's current data on an administrator's request. Returns false if there is no such server. */
  serveAnyway(master: NodeAddress): boolean {
    const worker = this.#workers.get(master);
    worker?.memory.force();
    worker?.check();
    return worker !== undefined;
  }

  #syncWorkers(): void {
    const addresses = new Set(this.#entries.map((entry) => entry.nodeAddress));
    for (const [address, worker] of this.#workers) {
      if (addresses.has(address)) continue;
      worker.stop();
      this.#workers.delete(address);
    }
    for (const entry of this.#entries) {
      const worker = this.#workers.get(entry.nodeAddress);
      if (worker === undefined) {
        const created = new NodeWorker(entry, this.#options);
        this.#workers.set(entry.nodeAddress, created);
        created.check();
      } else {
        worker.setDesired(entry);
      }
    }
  }
}

/** Multiple of the command timeout after which the connection is closed. */
const BUSY_TIMEOUT_FACTOR = 5;

/** Reconciles one server. Checks run one at a time, each with the latest desired role. */
class NodeWorker {
  /** True if the replica has been in sync and has stayed reachable since. */
  isSynced = false;
  contents: ServerContents = UNKNOWN_CONTENTS;
  /** Time at which `contents` was last sampled, or `null` if never. */
  sampledAt: number | null = null;
  /** Time of the last request that the master's proxy replied to, or `null` if there was none. */
  lastContactAt: number | null = null;
  /** True if the last check found data loss. */
  isLost = false;
  /** True if the last connection attempt succeeded. */
  isAccepting = false;
  /** True if the last connection attempt was refused. */
  #isGone = false;
  #observed: ObservedRole = NOT_OBSERVED;
  #record: ServerRecord = NO_RECORD;
  readonly #options: ReplicationRunnerOptions;
  readonly #client: RedisControlClient;
  #desired: ReplEntry;
  #command: 'REPLICAOF' | 'SLAVEOF' = 'REPLICAOF';
  #isBusy = false;
  #isStale = false;
  #isStopped = false;
  #retryMs: number;
  #lastWarning = '';
  #lastHealth: ReplicationHealth | null = null;
  #cancelTimer: CancelTimer = () => undefined;
  #partner: PartnerLink | null = null;
  #partnerKey = '';
  readonly #memory: DataGuard;
  readonly handover: RoleHandover;

  constructor(desired: ReplEntry, options: ReplicationRunnerOptions) {
    this.#desired = desired;
    this.#options = options;
    this.#retryMs = options.retryMinMs;
    this.#client = new RedisControlClient({
      address: desired.nodeAddress,
      clock: options.clock,
      connectTimeoutMs: options.connectTimeoutMs,
      // Closing the connection sooner would discard the late replies of a busy server.
      commandTimeoutMs: BUSY_TIMEOUT_FACTOR * options.commandTimeoutMs,
      slow: {
        afterMs: options.commandTimeoutMs,
        onSlow: () => this.#setObserved({ kind: 'unreachable', reason: 'no reply yet' }),
      },
      credentials: options.credentials,
      onDown: () => this.#onDown(),
    });
    this.#memory = new DataGuard(desired, this.#client, options);
    this.handover = new RoleHandover(desired, this.#client, options, () => this.check());
    this.#linkPartner();
  }

  get observed(): ObservedRole {
    return this.#observed;
  }

  get record(): ServerRecord {
    return this.#record;
  }

  get health(): ReplicationHealth {
    return this.isLost ? 'data-loss' : getHealth(this.#desired, this.#observed);
  }

  /** The other server of the master-replica pair. */
  get partner(): NodeAddress | undefined {
    return this.#desired.peers[0]?.nodeAddress;
  }

  get memory(): DataGuard {
    return this.#memory;
  }

  setDesired(entry: ReplEntry): void {
    const before = this.#desired;
    const isOtherMaster = getMaster(entry)?.nodeAddress !== getMaster(before)?.nodeAddress;
    this.#record = recordRoleChange(this.#record, before, entry);
    this.#desired = entry;
    this.handover.setDesired(entry, this.#observed);
    this.#memory.setDesired(entry, this.#observed);
    this.#linkPartner();
    if (entry.role === 'replica' && isOtherMaster) this.#setSynced(false);
    this.#retryMs = this.#options.retryMinMs;
    this.check();
  }

  /**
   * Reads the position that a successor must reach, or `null` if the server is down or not a master with trusted
   * data.
   */
  async position(): Promise<MasterPosition> {
    if (this.#memory.isLost || this.#isGone) return null;
    const reply = await this.#client.request(['INFO', 'replication']);
    if (!reply.ok) return this.#isGone ? null : 'busy';
    if (getReplyText(reply.value)?.includes('role:master') !== true) return null;
    const isCounted = await this.#memory.isCounted();
    if (isCounted === null) return 'busy';
    return isCounted ? parsePosition(reply.value) : null;
  }

  /** Runs a check now, or after the one in progress. */
  check(): void {
    this.#cancelTimer();
    if (this.#isStopped) return;
    if (this.#isBusy) {
      this.#isStale = true;
      return;
    }
    this.#isBusy = true;
    // Never rejects: server failures are returned as results.
    void this.#runPasses();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#client.destroy();
    this.#partner?.stop();
    this.handover.stop();
  }

  #linkPartner(): void {
    const { nodeAddress: replica, role, peers } = this.#desired;
    const [peer] = peers;
    const key = `${role} ${peer?.nodeAddress} ${peer?.proxyAddress}`;
    if (key === this.#partnerKey) return;
    this.#partnerKey = key;
    this.#partner?.stop();
    this.lastContactAt = null;
    this.#partner = peer === undefined ? null : new PartnerLink(peer.proxyAddress, this.#options);
    if (peer === undefined || role === 'master') return;
    this.#partner?.watchReplica({ master: peer.nodeAddress, replica }, (report, requestedAt) => {
      this.lastContactAt = requestedAt;
      this.#record = recordSyncReport(this.#record, report, requestedAt);
      return this.#record.inSyncAt !== null;
    });
  }

  async #runPasses(): Promise<void> {
    do {
      this.#isStale = false;
      await this.#pass();
    } while (this.#isStale && !this.#isStopped);
    this.#isBusy = false;
    this.#schedule();
  }

  async #pass(): Promise<void> {
    const wasConnected = this.#client.isConnected;
    const opened = await this.#client.connect();
    this.isAccepting = opened.ok;
    this.#isGone = !opened.ok && opened.code === 'CONNECT_REFUSED';
    if (!opened.ok) {
      // A server that rejects the password is alive, and must not be failed over as dead.
      const kind = opened.code === 'AUTH_REFUSED' ? 'unknown' : 'unreachable';
      this.#setObserved({ kind, reason: opened.message });
      this.#warnOnce(opened.message);
      return;
    }
    if (!wasConnected) await this.#memory.onConnected();
    await this.#observe();
    const action = nextAction(this.#desired, this.#observed);
    if (action.kind === 'promote' && !this.handover.mayPromote(this.#observed)) {
      await this.#keepSource();
      return;
    }
    if (action.kind === 'follow' && !(await this.handover.mayFollow(this.#observed, this.#partner)))
      return;
    const context = { observed: this.#observed, partner: this.#partner };
    const master = getMaster(this.#desired)?.nodeAddress ?? null;
    await this.#memory.logIn(context, { master, isNew: action.kind === 'follow' });
    // The desired role may have changed in the meantime.
    if (action.kind === 'none' || this.#isStopped || this.#isStale) return;
    const from = this.#observed;
    const reply = await this.#act(action);
    const { nodeAddress: node } = this.#desired;
    if (reply.ok && reply.value.type !== 'error') {
      this.#options.logger.info({ node, from, action }, 'changed the role of a Redis server');
      this.#lastWarning = '';
      await this.#observe();
    } else {
      this.#warnOnce(reply.ok && reply.value.type === 'error' ? reply.value.value : 'no reply');
    }
  }

  /**
   * Renews the credentials of a replica that is taking over. They are valid for one connection, which may break
   * before it has caught up.
   */
  async #keepSource(): Promise<void> {
    const { source } = this.handover;
    if (source === null) return;
    // The old master's proxy may no longer be the current partner.
    const partner = new PartnerLink(source.proxyAddress, this.#options);
    const context = { observed: this.#observed, partner };
    await this.#memory.logIn(context, { master: source.nodeAddress, isNew: false });
    partner.stop();
  }

  async #observe(): Promise<void> {
    const requestedAt = this.#options.clock.monotonicMs();
    const [reply, contents] = await Promise.all([
      this.#client.request(['ROLE']),
      readContents(this.#client),
    ]);
    this.contents = contents;
    this.sampledAt = contents.keyCount === null ? null : requestedAt;
    const observed: ObservedRole = reply.ok
      ? parseRoleReply(reply.value)
      : { kind: 'unreachable', reason: reply.message };
    this.handover.observe(observed);
    if (observed.kind !== 'unreachable') {
      const { downSince, inSyncAt } = this.#record;
      const uncopiedMs = downSince === null || inSyncAt === null ? null : downSince - inSyncAt;
      await this.#memory.check({ observed, contents, partner: this.#partner, uncopiedMs });
    }
    this.#setObserved(observed);
  }

  async #act(action: Exclude<ReplicationAction, { kind: 'none' }>): Promise<ControlResult> {
    const reply = await this.#client.request(buildRoleCommand(action, this.#command));
    const isUnknown =
      reply.ok && reply.value.type === 'error' && /^ERR unknown command/i.test(reply.value.value);
    if (!isUnknown || this.#command === 'SLAVEOF') return reply;
    this.#command = 'SLAVEOF';
    return this.#client.request(buildRoleCommand(action, this.#command));
  }

  #onDown(): void {
    this.#setObserved({ kind: 'unreachable', reason: 'the connection was lost' });
    if (!this.#isBusy) this.#schedule();
  }

  #setObserved(observed: ObservedRole): void {
    this.#observed = observed;
    // A spare server needs no data.
    this.isLost = this.#memory.isLost && this.#desired.clusterName !== null;
    const now = this.#options.clock.monotonicMs();
    const { health } = this;
    // Report a master with data loss as having been down since its current process started.
    const seen: ObservedRole = this.isLost ? { kind: 'unreachable', reason: health } : observed;
    const seenAt = this.isLost ? Math.min(now, this.#memory.startedAt ?? now) : now;
    this.#record = recordObservation(this.#record, this.#desired, seen, seenAt);
    if (observed.kind === 'unreachable') this.#setSynced(false);
    else if (health === 'ok' && this.#desired.role === 'replica') this.#setSynced(true);
    if (this.#isStopped || health === this.#lastHealth) return;
    this.#lastHealth = health;
    const { nodeAddress: node, role } = this.#desired;
    const fields = { node, role, health, observed };
    if (health === 'ok') this.#options.logger.info(fields, 'Redis server is in its assigned role');
    else this.#options.logger.warn(fields, 'Redis server is not healthy in its assigned role');
  }

  #setSynced(isCopy: boolean): void {
    if (this.isSynced === isCopy || this.#isStopped) return;
    this.isSynced = isCopy;
    this.#options.onReplicas?.();
  }

  #schedule(): void {
    this.#cancelTimer();
    if (this.#isStopped) return;
    const { checkIntervalMs, retryMinMs, clock } = this.#options;
    let delayMs = checkIntervalMs;
    if (this.health === 'ok') {
      this.#retryMs = retryMinMs;
      this.#lastWarning = '';
      const observed = this.#observed;
      const hasReplica = observed.kind === 'master' && observed.replicas.length > 0;
      const isNeverSynced = hasReplica && this.#record.inSyncAt === null;
      if (isNeverSynced) delayMs = Math.min(FAST_POLL_MS, checkIntervalMs);
    } else if (this.handover.source !== null) {
      // Clients are blocked until the takeover completes.
      delayMs = Math.min(FAST_POLL_MS, checkIntervalMs);
    } else {
      delayMs = Math.min(this.#retryMs, checkIntervalMs);
      this.#retryMs = Math.min(this.#retryMs * 2, checkIntervalMs);
    }
    this.#cancelTimer = clock.after(delayMs, () => this.check());
  }

  /** Warns once per reason rather than on every attempt. */
  #warnOnce(reason: string): void {
    if (this.#isStopped || reason === this.#lastWarning) return;
    this.#lastWarning = reason;
    const { nodeAddress: node, role } = this.#desired;
    this.#options.logger.warn({ node, role, reason }, 'cannot set the role of a Redis server');
  }
}
