import type { BackendStatus, NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import { textOf } from '@undermoon/resp';
import {
  RedisControlClient,
  type ControlResult,
  type RedisCredentials,
} from '@undermoon/resp/node';
import type { CancelTimer } from '@undermoon/runtime';
import {
  actionWords,
  healthOf,
  masterOf,
  nextAction,
  NOT_OBSERVED,
  parseRoleReply,
  type ObservedRole,
  type ReplicationAction,
  type ReplicationHealth,
} from './replication.ts';
import {
  NO_RECORD,
  recordLook,
  recordWanted,
  recordWord,
  type ServerRecord,
} from './server-record.ts';
import { type Position, positionOf } from './takeover.ts';
import { PartnerLink, type ReplicationUser, UNSURE_MS } from './partner-link.ts';
import { type ServerContents, UNKNOWN_CONTENTS } from './history.ts';
import { contentsOf } from './server-facts.ts';
import { ServerMemory, type ServerMemoryOptions } from './server-memory.ts';
import { RoleHandover, type RoleHandoverOptions } from './role-handover.ts';

export interface ReplicationRunnerOptions extends ServerMemoryOptions, RoleHandoverOptions {
  /** How often a server with the right role is asked for its role again. */
  readonly checkIntervalMs: number;
  readonly connectTimeoutMs: number;
  readonly commandTimeoutMs: number;
  /** How long to wait after the first failure. The time doubles up to `checkIntervalMs`. */
  readonly retryMinMs: number;
  readonly credentials: RedisCredentials | null;
  /** The result of `replicas` has changed. */
  readonly onReplicas?: () => void;
}

/** How far a master is; null: it is dead, or not a master; `busy`: it does not answer in time. */
export type MasterPosition = Position | null | 'busy';

/** One Redis server beside the proxy, with the role that it should have and its last answer. */
export interface ReplicationStatus extends BackendStatus {
  readonly wanted: ReplEntry;
  readonly observed: ObservedRole;
}

/**
 * Keeps the Redis servers beside the proxy in the roles that the metadata gives them. It has one connection to each.
 * It asks for the role after every change of the metadata and then regularly, and sends REPLICAOF if the role is
 * wrong. A replica is promoted when the old master was given up and the replica has all of its data (`RoleHandover`).
 * With leases, a master is only demoted when its successor is the master, because it would lose data that only it
 * has. Without them that happens at once. `ServerRecord` remembers what coordinators need to decide about failovers.
 */
export class ReplicationRunner {
  readonly #options: ReplicationRunnerOptions;
  readonly #workers = new Map<NodeAddress, NodeWorker>();
  #entries: readonly ReplEntry[] = [];
  #isRunning = false;

  constructor(options: ReplicationRunnerOptions) {
    this.#options = options;
  }

  /** Sets the roles of all servers, and acts at once. A server that is no longer named is left as it is. */
  apply(entries: readonly ReplEntry[]): void {
    this.#entries = entries;
    if (this.#isRunning) this.#syncWorkers();
  }

  /** Starts to connect. Nothing is sent before. */
  start(): void {
    this.#isRunning = true;
    this.#syncWorkers();
  }

  stop(): void {
    this.#isRunning = false;
    for (const worker of this.#workers.values()) worker.stop();
    this.#workers.clear();
  }

  /** Masters come before replicas, each in the order of the metadata. */
  statuses(): readonly ReplicationStatus[] {
    const masters = this.#entries.filter((entry) => entry.role === 'master');
    const replicas = this.#entries.filter((entry) => entry.role === 'replica');
    const now = this.#options.clock.monotonicMs();
    return [...masters, ...replicas].map((wanted) => {
      const worker = this.#workers.get(wanted.nodeAddress);
      const lookedAt = worker?.lookedAt ?? null;
      const heardAt = worker?.heardAt ?? null;
      const observed = worker?.observed ?? NOT_OBSERVED;
      const { missedAt, copiedAt } = worker?.record ?? NO_RECORD;
      return {
        wanted,
        observed,
        ...(worker?.contents ?? UNKNOWN_CONTENTS),
        observedRole: observed.kind,
        link: observed.kind === 'replica' ? observed.link : 'none',
        offset: 'offset' in observed ? observed.offset : null,
        state: worker?.health ?? healthOf(wanted, observed),
        downForMs: missedAt === null ? 0 : Math.max(1, Math.round(now - missedAt)),
        // It is rounded up, because a copy must never seem to be newer than it is.
        lastInSyncAgoMs: copiedAt === null ? null : Math.ceil(now - copiedAt),
        lastContactAgoMs: heardAt === null ? null : Math.round(now - heardAt),
        sampledAgoMs: lookedAt === null ? null : Math.round(now - lookedAt),
        hasDataLoss: worker?.isLost ?? false,
        isBehindReplica: worker?.memory.isOutdone ?? false,
        isUnresponsive: observed.kind === 'unreachable' && worker?.isAccepting === true,
      };
    });
  }

  /**
   * The replicas whose data was up to date since they were last reached. An empty server that is still being filled
   * does not count. One that is to become a master still counts until the next change of roles.
   */
  replicas(): readonly NodeAddress[] {
    return [...this.#workers].filter(([, worker]) => worker.isCopy).map(([address]) => address);
  }

  /**
   * For each master, the server process that clients may use; null: there is none at the moment. Masters that are not
   * listed may be used in any case.
   */
  runs(): ReadonlyMap<NodeAddress, string | null> {
    const runs = new Map<NodeAddress, string | null>();
    for (const [address, { memory }] of this.#workers) {
      if (memory.run !== undefined) runs.set(address, memory.run);
    }
    return runs;
  }

  /** Servers that should be masters but are still replicas, while the old master may still serve clients. */
  awaited(): readonly NodeAddress[] {
    const awaited = [...this.#workers].filter(([, { handover }]) => handover.isAwaited);
    return awaited.map(([address]) => address);
  }

  /** How far this master is. Its successor has to copy up to there. */
  async positionOf(master: NodeAddress): Promise<MasterPosition> {
    return (await this.#workers.get(master)?.position()) ?? null;
  }

  /**
   * How this replica of a master logs in; null: as it would without this proxy; undefined: it is not known yet, or
   * the metadata names another replica. `isYielded`: another proxy has taken the master over, whose replica is still
   * missing something. The metadata may name none any more.
   */
  userOf(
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

  /** A person has decided that this master goes on with its present data. False: there is no such server. */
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
        worker.want(entry);
      }
    }
  }
}

/** A reply may take so many times as long as one that is in time. */
const BUSY_PATIENCE = 5;

/** Takes care of one server. Checks run one after another, and each uses the newest role. */
class NodeWorker {
  /** Whether its data was up to date, and it was not out of reach since. */
  isCopy = false;
  contents: ServerContents = UNKNOWN_CONTENTS;
  /** When its contents were last read; null: never. */
  lookedAt: number | null = null;
  /** When the proxy of its master was last asked something that it answered; null: never. */
  heardAt: number | null = null;
  /** As of the last check: see `ReplicationStatus`. */
  isLost = false;
  /** Whether the last attempt to connect succeeded. */
  isAccepting = false;
  /** Whether its host refuses connections. */
  #isGone = false;
  #observed: ObservedRole = NOT_OBSERVED;
  #record: ServerRecord = NO_RECORD;
  readonly #options: ReplicationRunnerOptions;
  readonly #client: RedisControlClient;
  #wanted: ReplEntry;
  #command: 'REPLICAOF' | 'SLAVEOF' = 'REPLICAOF';
  #isBusy = false;
  #isStale = false;
  #isStopped = false;
  #retryMs: number;
  #lastComplaint = '';
  #lastHealth: ReplicationHealth | null = null;
  #cancelTimer: CancelTimer = () => undefined;
  #partner: PartnerLink | null = null;
  #partnerKey = '';
  readonly #memory: ServerMemory;
  readonly handover: RoleHandover;

  constructor(wanted: ReplEntry, options: ReplicationRunnerOptions) {
    this.#wanted = wanted;
    this.#options = options;
    this.#retryMs = options.retryMinMs;
    this.#client = new RedisControlClient({
      address: wanted.nodeAddress,
      clock: options.clock,
      connectTimeoutMs: options.connectTimeoutMs,
      // If the connection was given up earlier, a busy server's late answers would never be seen.
      commandTimeoutMs: BUSY_PATIENCE * options.commandTimeoutMs,
      slow: {
        afterMs: options.commandTimeoutMs,
        onSlow: () => this.#setObserved({ kind: 'unreachable', reason: 'no reply yet' }),
      },
      credentials: options.credentials,
      onDown: () => this.#onDown(),
    });
    this.#memory = new ServerMemory(wanted, this.#client, options);
    this.handover = new RoleHandover(wanted, this.#client, options, () => this.check());
    this.#linkPartner();
  }

  get observed(): ObservedRole {
    return this.#observed;
  }

  get record(): ServerRecord {
    return this.#record;
  }

  get health(): ReplicationHealth {
    return this.isLost ? 'data-loss' : healthOf(this.#wanted, this.#observed);
  }

  /** The server with the other half of the pair. */
  get partner(): NodeAddress | undefined {
    return this.#wanted.peers[0]?.nodeAddress;
  }

  get memory(): ServerMemory {
    return this.#memory;
  }

  want(entry: ReplEntry): void {
    const before = this.#wanted;
    const isOtherMaster = masterOf(entry)?.nodeAddress !== masterOf(before)?.nodeAddress;
    this.#record = recordWanted(this.#record, before, entry);
    this.#wanted = entry;
    this.handover.want(entry, this.#observed);
    this.#memory.want(entry, this.#observed);
    this.#linkPartner();
    if (entry.role === 'replica' && isOtherMaster) this.#setCopy(false);
    this.#retryMs = this.#options.retryMinMs;
    this.check();
  }

  /** How far its successor has to copy; null: it is dead, or not a master with data. */
  async position(): Promise<MasterPosition> {
    if (this.#memory.isLost || this.#isGone) return null;
    const reply = await this.#client.request(['INFO', 'replication']);
    if (!reply.ok) return this.#isGone ? null : 'busy';
    if (textOf(reply.value)?.includes('role:master') !== true) return null;
    const isCounted = await this.#memory.isCounted();
    if (isCounted === null) return 'busy';
    return isCounted ? positionOf(reply.value) : null;
  }

  /** Runs a check now; or, if one is running, another one after it. */
  check(): void {
    this.#cancelTimer();
    if (this.#isStopped) return;
    if (this.#isBusy) {
      this.#isStale = true;
      return;
    }
    this.#isBusy = true;
    // The promise never rejects, because failures of the server are values.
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
    const { nodeAddress: replica, role, peers } = this.#wanted;
    const [peer] = peers;
    const key = `${role} ${peer?.nodeAddress} ${peer?.proxyAddress}`;
    if (key === this.#partnerKey) return;
    this.#partnerKey = key;
    this.#partner?.stop();
    this.heardAt = null;
    this.#partner = peer === undefined ? null : new PartnerLink(peer.proxyAddress, this.#options);
    if (peer === undefined || role === 'master') return;
    this.#partner?.watchCopy({ master: peer.nodeAddress, replica }, (word, askedAt) => {
      this.heardAt = askedAt;
      this.#record = recordWord(this.#record, word, askedAt);
      return this.#record.copiedAt !== null;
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
      // A server that refuses the password is alive, so nobody must fail it over as a dead one.
      const kind = opened.code === 'AUTH_REFUSED' ? 'unknown' : 'unreachable';
      this.#setObserved({ kind, reason: opened.message });
      this.#complain(opened.message);
      return;
    }
    if (!wasConnected) await this.#memory.onConnected();
    await this.#observe();
    const action = nextAction(this.#wanted, this.#observed);
    if (action.kind === 'promote' && !this.handover.mayPromote(this.#observed)) {
      await this.#keepSource();
      return;
    }
    if (action.kind === 'follow' && !(await this.handover.mayFollow(this.#observed, this.#partner)))
      return;
    const look = { observed: this.#observed, partner: this.#partner };
    const master = masterOf(this.#wanted)?.nodeAddress ?? null;
    await this.#memory.logIn(look, { master, isNew: action.kind === 'follow' });
    // The server may have got another role meanwhile.
    if (action.kind === 'none' || this.#isStopped || this.#isStale) return;
    const from = this.#observed;
    const reply = await this.#act(action);
    const { nodeAddress: node } = this.#wanted;
    if (reply.ok && reply.value.type !== 'error') {
      this.#options.logger.info({ node, from, action }, 'changed the role of a Redis server');
      this.#lastComplaint = '';
      await this.#observe();
    } else {
      this.#complain(reply.ok && reply.value.type === 'error' ? reply.value.value : 'no reply');
    }
  }

  /** A replica that takes over may lose its connection before it has everything. Its login was for that one only. */
  async #keepSource(): Promise<void> {
    const { source } = this.handover;
    if (source === null) return;
    // This need not be the proxy that has the other half of the pair by now.
    const partner = new PartnerLink(source.proxyAddress, this.#options);
    const look = { observed: this.#observed, partner };
    await this.#memory.logIn(look, { master: source.nodeAddress, isNew: false });
    partner.stop();
  }

  async #observe(): Promise<void> {
    const askedAt = this.#options.clock.monotonicMs();
    const [reply, contents] = await Promise.all([
      this.#client.request(['ROLE']),
      contentsOf(this.#client),
    ]);
    this.contents = contents;
    this.lookedAt = contents.keyCount === null ? null : askedAt;
    const observed: ObservedRole = reply.ok
      ? parseRoleReply(reply.value)
      : { kind: 'unreachable', reason: reply.message };
    this.handover.see(observed);
    if (observed.kind !== 'unreachable') {
      const { missedAt, copiedAt } = this.#record;
      const uncopiedMs = missedAt === null || copiedAt === null ? null : missedAt - copiedAt;
      await this.#memory.look({ observed, contents, partner: this.#partner, uncopiedMs });
    }
    this.#setObserved(observed);
  }

  async #act(action: Exclude<ReplicationAction, { kind: 'none' }>): Promise<ControlResult> {
    const reply = await this.#client.request(actionWords(action, this.#command));
    const isUnknown =
      reply.ok && reply.value.type === 'error' && /^ERR unknown command/i.test(reply.value.value);
    if (!isUnknown || this.#command === 'SLAVEOF') return reply;
    this.#command = 'SLAVEOF';
    return this.#client.request(actionWords(action, this.#command));
  }

  #onDown(): void {
    this.#setObserved({ kind: 'unreachable', reason: 'the connection was lost' });
    if (!this.#isBusy) this.#schedule();
  }

  #setObserved(observed: ObservedRole): void {
    this.#observed = observed;
    // A spare server needs no data.
    this.isLost = this.#memory.isLost && this.#wanted.clusterName !== null;
    const now = this.#options.clock.monotonicMs();
    const { health } = this;
    // To everybody else, a master without its data is the same as one that has been dead since before its present
    // process was started.
    const seen: ObservedRole = this.isLost ? { kind: 'unreachable', reason: health } : observed;
    const seenAt = this.isLost ? Math.min(now, this.#memory.startedAt ?? now) : now;
    this.#record = recordLook(this.#record, this.#wanted, seen, seenAt);
    if (observed.kind === 'unreachable') this.#setCopy(false);
    else if (health === 'ok' && this.#wanted.role === 'replica') this.#setCopy(true);
    if (this.#isStopped || health === this.#lastHealth) return;
    this.#lastHealth = health;
    const { nodeAddress: node, role } = this.#wanted;
    const fields = { node, role, health, observed };
    if (health === 'ok') this.#options.logger.info(fields, 'a Redis server is in its wanted role');
    else this.#options.logger.warn(fields, 'a Redis server is not in its wanted role');
  }

  #setCopy(isCopy: boolean): void {
    if (this.isCopy === isCopy || this.#isStopped) return;
    this.isCopy = isCopy;
    this.#options.onReplicas?.();
  }

  #schedule(): void {
    this.#cancelTimer();
    if (this.#isStopped) return;
    const { checkIntervalMs, retryMinMs, clock } = this.#options;
    let delayMs = checkIntervalMs;
    if (this.health === 'ok') {
      this.#retryMs = retryMinMs;
      this.#lastComplaint = '';
      const observed = this.#observed;
      const hasReplica = observed.kind === 'master' && observed.replicas.length > 0;
      const isUnsure = hasReplica && this.#record.copiedAt === null;
      if (isUnsure) delayMs = Math.min(UNSURE_MS, checkIntervalMs);
    } else if (this.handover.source !== null) {
      // Clients wait for it.
      delayMs = Math.min(UNSURE_MS, checkIntervalMs);
    } else {
      delayMs = Math.min(this.#retryMs, checkIntervalMs);
      this.#retryMs = Math.min(this.#retryMs * 2, checkIntervalMs);
    }
    this.#cancelTimer = clock.after(delayMs, () => this.check());
  }

  /** Logs each reason once, not for every attempt. */
  #complain(reason: string): void {
    if (this.#isStopped || reason === this.#lastComplaint) return;
    this.#lastComplaint = reason;
    const { nodeAddress: node, role } = this.#wanted;
    this.#options.logger.warn({ node, role, reason }, 'cannot set the role of a Redis server');
  }
}
