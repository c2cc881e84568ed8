// The record (`sync`) is the broker's entry for a shard. It names the master's process and the replicas that may be
// promoted. A master has yielded once it has stopped serving at the request of its successor.
import {
  UNTRACKED,
  type BackendStatus,
  type Epoch,
  type NodeAddress,
  type SyncRequest,
} from '@undermoon/cluster-meta';
import { getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { LogOptions } from '@undermoon/runtime';
import type { MasterPosition } from '../lease/position.ts';
import { parseReading } from '../lease/server-sample.ts';
import type { ServerSample } from '../lease/shard-state.ts';
import { CleanRestart } from './clean-restart.ts';
import type { ServerContents } from './history.ts';
import {
  getInitialOrigin,
  type KeyOrigin,
  type MasterUse,
  updateOrigin,
  resolveOrigin,
} from './key-origin.ts';
import { getServerState, type NodeAssignment, type ObservedRole } from './replication.ts';
import { type GuardedMaster, MasterGuard } from './master-guard.ts';
import type { Ownership } from './ownership.ts';
import type { PartnerLink, ReplicationUser } from './partner-link.ts';
import { ReplicaLogin, type ReplicaLoginOptions } from './replica-login.ts';
import { readServerRun, type ServerRun } from './server-queries.ts';
import {
  createResetUser,
  deleteResetUser,
  detachServer,
  emptyServer,
  hasResetMark,
  writeResetMark,
} from './server-reset.ts';
import type { ServerSettings } from './server-settings.ts';
import type { SyncPacer } from './sync-pacer.ts';

export interface DataGuardOptions extends LogOptions, ReplicaLoginOptions {
  /** Returns the epoch of the newest metadata. */
  readonly getEpoch: () => Epoch;
  /** Classifies a master that was free until `freeUntil` by its slots. */
  readonly getMasterUse: (master: NodeAddress, freeUntil: Epoch) => MasterUse;
}

const NOT_RESET_MESSAGE = 'cannot reset a server that is joining a cluster; not using it';

/**
 * Verifies that a server has the right data before clients use it as a master, and before a replica syncs from it. It
 * covers two hazards:
 *
 * - A server joins a shard with keys from an earlier use. It must be reset, that is, emptied. `KeyOrigin` says whether
 *   a reset is due, and `Ownership` whether it is allowed.
 * - A master restarts with less data than its replica. `MasterGuard` decides whether the new process is trusted.
 *
 * The assignment can change during any `await`. `this.#desired !== desired` detects that, and abandons the work.
 */
export class DataGuard {
  readonly #options: DataGuardOptions;
  readonly #client: RedisControlClient;
  readonly #masterGuard: MasterGuard;
  readonly #ownership: Ownership;
  readonly #login: ReplicaLogin;
  readonly #restart = new CleanRestart();
  readonly #onChange: () => void;
  /** The server's latest assignment. */
  #desired: NodeAssignment;
  /** Whose keys the server has. `#resolveOrigin` adds what the current slots reveal about them. */
  #origin: KeyOrigin;
  /** The newest epoch at the time of the last assignment. */
  #epoch: Epoch;
  /** The connected server process: `null` if it does not report its run ID, `busy` if it has not replied yet. */
  #process: ServerRun | null | 'busy' = 'busy';
  /** False while `#process` is that of an earlier connection. */
  #isConnected = false;
  /** The result of `#describeTrust` when `#onChange` was last called, or at the start. */
  #lastTrust: string;
  /** The replica that has taken over this master, once it has requested credentials. */
  #successor: NodeAddress | null = null;
  /** Why the last attempt to reset the server failed. */
  #resetProblem: string | undefined;
  /** False until the server has been asked whether an earlier proxy process failed to reset it. */
  #hasReadResetMark = false;
  /** True if the server's snapshot may contain the mark of a failed reset. */
  #mayHaveSavedMark = false;
  /** A master's process that has been reset. `check` trusts it, after the cluster's settings have been applied. */
  #resetRunId: string | null = null;

  /** `onChange` is called when `servableRunId` or the result of `getTrust` has changed. */
  constructor(
    desired: NodeAssignment,
    client: RedisControlClient,
    options: DataGuardOptions & { readonly ownership: Ownership },
    onChange: () => void,
  ) {
    this.#onChange = onChange;
    this.#desired = desired;
    this.#client = client;
    this.#options = options;
    this.#ownership = options.ownership;
    this.#masterGuard = new MasterGuard(options);
    this.#login = new ReplicaLogin(options);
    this.#epoch = options.getEpoch();
    this.#origin = getInitialOrigin(desired, this.#epoch);
    this.#lastTrust = this.#describeTrust();
  }

  /**
   * True for a master that restarted without its replica's data. This persists after it leaves its cluster, until
   * it joins another.
   */
  get hasLostData(): boolean {
    return this.#desired.role === 'master' && this.#masterGuard.blockReason !== undefined;
  }

  /** See `MasterGuard.isStarting`. */
  get isStarting(): boolean {
    return this.#masterGuard.isStarting;
  }

  /**
   * For a blocked master: `newest` if no readable replica has newer data, `rival` if one may have, else `undefined`.
   */
  get comparison(): BackendStatus['comparison'] {
    return this.hasLostData ? this.#masterGuard.findRank(this.runId) : undefined;
  }

  /** Why the server is not used, or `undefined` if it is not blocked. */
  get blockReason(): string | undefined {
    if (this.mustReset) return this.#resetProblem;
    return this.hasLostData ? this.#masterGuard.blockReason : undefined;
  }

  /** True while the server may have data or settings from an earlier use. */
  get mustReset(): boolean {
    return this.#resolveOrigin().mustEmpty;
  }

  /** True for a master of a cluster that is served with the data that it has. */
  get keepsData(): boolean {
    const { role, clusterName } = this.#desired;
    return (
      role === 'master' &&
      clusterName !== null &&
      !this.mustReset &&
      !this.#isUnchecked &&
      !this.#ownership.isUnproven
    );
  }

  /** True for a server of a new shard whose data this proxy has not looked at yet. */
  get #isUnchecked(): boolean {
    return this.#desired.sync?.isNew === true && !this.#hasReadResetMark;
  }

  /** The run ID of the process that was last connected, or `null` if it is unknown. */
  get runId(): string | null {
    return this.#process === 'busy' ? null : (this.#process?.id ?? null);
  }

  /** True if the server has replied to INFO without a run ID. */
  get lacksRunId(): boolean {
    return this.#process === null;
  }

  /** Returns what is known about the data of this process. Trust in one process never extends to the next. */
  getTrust(runId: string): Pick<ServerSample, 'isTrusted' | 'aheadReplica'> {
    const servable = this.servableRunId;
    const aheadReplica = this.hasLostData ? this.#masterGuard.findAheadReplica(runId) : null;
    return { isTrusted: servable === undefined || servable === runId, aheadReplica };
  }

  /** The run ID that clients may use: `null` if none, `undefined` if any. See `ServerRuns`. */
  get servableRunId(): string | null | undefined {
    const { role, peers } = this.#desired;
    if (role !== 'master') return undefined;
    // A forced failover may have promoted a server that never had the shard's data.
    if (this.#ownership.isUnproven) return null;
    const { mustEmpty, freeUntil } = this.#resolveOrigin();
    // A reset is due, is still undecided (`freeUntil`), awaits the next `check`, or may have been missed.
    if (mustEmpty || freeUntil !== null || this.#resetRunId !== null || this.#isUnchecked)
      return null;
    return peers.length === 0 ? undefined : this.#masterGuard.servableRunId;
  }

  /**
   * Returns a replica's credentials: `null` if it should use its own configuration, `undefined` until a check has
   * issued them. `isSuccessor` means that the master has yielded to it, and serves it regardless of its assigned role.
   */
  requestCredentials(
    replica: NodeAddress,
    isSuccessor: boolean,
  ): ReplicationUser | null | undefined {
    if (isSuccessor) this.#successor = replica;
    if (this.#desired.role !== 'master' && this.#successor !== replica) return undefined;
    return this.#masterGuard.requestCredentials(this.#isConnected ? this.runId : null, replica);
  }

  /**
   * Reads the position of the current process if it is a master with trusted data, regardless of its assigned role.
   * Resolves to `null` if it is not, and to `busy` if that is not known yet.
   */
  async fetchTrustedPosition(): Promise<MasterPosition> {
    const [client, run] = [this.#client, this.#process];
    const [reply, isTrusted] = await Promise.all([
      client.request(['INFO', 'replication']),
      run === 'busy' ? null : this.#masterGuard.fetchIsTrusted(client, run),
    ]);
    // A server that is running a script still has its data.
    if (!reply.ok) return 'busy';
    const reading = parseReading(getReplyText(reply.value) ?? '', '');
    if (reading?.following !== null) return null;
    if (isTrusted === null) return 'busy';
    return isTrusted ? reading.position : null;
  }

  /**
   * Adds to a master's request to change the record whether its restart has kept all data. Returns `null` until that
   * has been checked.
   */
  completeRequest(request: SyncRequest): SyncRequest | null {
    if (this.lacksRunId) return request;
    return this.#restart.annotate(request, this.#desired.sync?.masterRunId ?? null, this.runId);
  }

  /** Sets the desired role. `observed` is the last observed role. */
  setDesired(entry: NodeAssignment, observed: ObservedRole): void {
    const from = this.#desired;
    this.#desired = entry;
    this.#successor = null;
    this.#origin = updateOrigin(this.#origin, from, entry, this.#epoch);
    this.#epoch = this.#options.getEpoch();
    if (from.role !== entry.role) {
      this.#masterGuard.onRoleChanged();
      this.#resetRunId = null;
      // A promoted replica's data is trusted, unless it has restarted in the meantime and must be checked first.
      const isPromoted = entry.role === 'master' && observed.kind === 'replica';
      const id = this.runId;
      // Until the new master has reported (`promoting`), the record names the process that the broker chose.
      const isChosen = getServerState(entry) !== 'promoting' || entry.sync?.masterRunId === id;
      if (isPromoted && isChosen && id !== null) this.#masterGuard.trust(id);
    }
    this.#notifyIfTrustChanged();
  }

  /** Handles a new connection, which may lead to a different process. */
  async onConnected(): Promise<void> {
    this.#process = await readServerRun(this.#client);
    this.#isConnected = this.#client.isConnected;
    this.#login.forget();
  }

  onDisconnected(): void {
    this.#isConnected = false;
  }

  /**
   * Finds out, once per proxy process, whether the server has joined its shard without the reset that was due. An
   * earlier proxy leaves a mark in that case (see server-reset.ts). This must precede `reset` and `check`.
   */
  async readResetMark(): Promise<void> {
    if (this.#process === 'busy') this.#process = await readServerRun(this.#client);
    const [run, desired] = [this.#process, this.#desired];
    if (this.#hasReadResetMark || run === 'busy') return;
    const { masterRunId, requestId } = desired.sync ?? UNTRACKED;
    const state = getServerState(desired);
    // A mark is outdated if the record shows that the server has had the shard's data. It does not if no master has
    // reported (`untracked`), for an out-of-sync replica, or for a master that was promoted by force and has not
    // reported since (no `requestId`).
    const isForced = masterRunId === run?.id && requestId === null;
    const isUnused =
      state === 'untracked' ||
      (state === 'out-of-sync' && (desired.role === 'replica' || isForced));
    if (isUnused && desired.leaseMs !== null && desired.clusterName !== null) {
      const joining = { runId: this.runId, clusterName: desired.clusterName };
      const isMarked = await hasResetMark(this.#client, joining);
      // Without a mark, a server of a new shard still needs a reset if it has other data. `null` means unknown.
      const isDue =
        isMarked === false && this.#isUnchecked ? await this.#ownership.hasOtherData() : isMarked;
      if (isDue === null || this.#desired !== desired) return;
      this.#mayHaveSavedMark = isMarked === true;
      if (isDue) this.#origin = { cluster: null, mustEmpty: true, freeUntil: null };
    }
    this.#hasReadResetMark = true;
  }

  /**
   * Resets a server that is joining a cluster, if it needs that. Until then it is neither served nor replicated. Call
   * this for a replica only once its master has issued or queued its credentials, which shows that the replica does not
   * have the only copy. Resolves to false if the reset must be tried again.
   */
  async reset(settings: ServerSettings, { keyCount }: ServerContents): Promise<boolean> {
    const [client, run, desired] = [this.#client, this.#process, this.#desired];
    if (run === 'busy' || !this.#hasReadResetMark) return !this.mustReset;
    // By the precondition above, a replica's keys can no longer be the shard's only copy (`mayBeOwn`).
    this.#origin = { ...this.#resolveOrigin(), mayBeOwn: false };
    if (!this.#origin.mustEmpty) return true;
    const joining = { runId: this.runId, clusterName: desired.clusterName };
    if (!(await this.#ownership.checkErasable())) {
      // Leave a mark that the reset is due. Otherwise a restarted proxy would take this master for one of undermoon
      // 0.6, and serve its keys.
      if (this.#ownership.existingData?.kind === 'foreign') await createResetUser(client, joining);
      return false;
    }
    if (this.#desired !== desired) return false;
    // Remember that erasing is allowed, because a reset that fails halfway may delete the owner mark that proves it.
    this.#ownership.admit(this.runId);
    // The former cluster's settings go first, because they can make the server reject writes.
    const isFromOtherCluster = ![null, desired.clusterName].includes(this.#origin.cluster);
    const restoreProblem = isFromOtherCluster ? await settings.restore() : null;
    if (this.#desired !== desired) return false;
    // A server that is loading or silent cannot be flushed yet, so only leave the mark that the reset is due.
    if (!(await detachServer(client, desired.role))) {
      await createResetUser(client, joining);
      return false;
    }
    if (this.#desired !== desired) return false;
    const problem = restoreProblem ?? (await emptyServer(client));
    const { logger } = this.#options;
    const node = desired.nodeAddress;
    if (problem !== null) {
      await writeResetMark(client, joining);
      this.#mayHaveSavedMark = true;
      if (problem !== this.#resetProblem) {
        // Without an AOF, the next start would load the old keys from a snapshot that lacks the mark.
        await client.request(['BGSAVE']);
        logger.error({ node, reason: problem }, NOT_RESET_MESSAGE);
      }
      this.#resetProblem = problem;
      return false;
    }
    const isUnmarked = await deleteResetUser(client, joining);
    if (keyCount !== 0) {
      // Scaling reuses the former replicas of the same cluster.
      logger[this.#origin.cluster === desired.clusterName ? 'info' : 'warn'](
        { node, keys: keyCount },
        'flushed old keys from a server that is joining a cluster',
      );
    }
    // Even without persistence, a full sync leaves a snapshot that the next start would load.
    if (keyCount !== 0 || this.#mayHaveSavedMark) await client.request(['SAVE']);
    if (!isUnmarked || this.#desired !== desired) return false;
    this.#mayHaveSavedMark = false;
    this.#resetProblem = undefined;
    this.#origin = { cluster: desired.clusterName, mustEmpty: false, freeUntil: null };
    this.#resetRunId = desired.role === 'master' ? (run?.id ?? null) : null;
    return true;
  }

  /**
   * Checks a master for data loss, and issues credentials for its replicas. A demoted master issues them only to its
   * successor, which may still have to catch up.
   */
  async check({
    observed,
    ...input
  }: Omit<GuardedMaster, 'client' | 'run' | 'isCleanRestart'>): Promise<void> {
    if (this.#process === 'busy') this.#process = await readServerRun(this.#client);
    if (this.#desired.role === 'master' && this.runId !== null)
      await this.#restart.check(this.#client, this.#desired.sync?.masterRunId ?? null, this.runId);
    const desired = this.#desired;
    const [client, run] = [this.#client, this.#process];
    if (run === 'busy') return;
    // A demoted or freed master needs no check, but its successor may still have to log in to catch up.
    if (desired.role !== 'master' || desired.clusterName === null) {
      if (this.#successor !== null && observed.kind === 'master' && run !== null)
        await this.#masterGuard.issueSuccessorCredentials(desired, client, run, this.#successor);
      return;
    }
    // The data cannot be trusted while a reset is due, or may turn out to be.
    if (this.#origin.freeUntil !== null || this.#origin.mustEmpty || !this.#hasReadResetMark)
      return;
    if (this.#ownership.isUnproven) return;
    if (this.#resetRunId !== null) this.#masterGuard.trust(this.#resetRunId);
    this.#resetRunId = null;
    const isCleanRestart = this.#restart.isClean(desired.sync?.masterRunId ?? null, this.runId);
    await this.#masterGuard.check(desired, { ...input, isCleanRestart, client, run, observed });
    this.#notifyIfTrustChanged();
  }

  /**
   * Sets a replica's credentials for `master`, unless that is `null`. `isNew` means that it is about to follow that
   * master. Resolves to false if it must not do so yet.
   */
  async logIn(
    {
      observed,
      partner,
      pacer,
    }: {
      readonly observed: ObservedRole;
      readonly partner: PartnerLink | null;
      readonly pacer?: SyncPacer;
    },
    { master, isNew }: { readonly master: NodeAddress | null; readonly isNew: boolean },
  ): Promise<boolean> {
    const { nodeAddress: replica, sync, leaseMs } = this.#desired;
    const link = observed.kind === 'replica' ? observed.link : null;
    const isLinked = !isNew && link === 'connected';
    // A connected replica is normally locked out: `discard` and `adopt` give it invalid credentials, so that it cannot
    // reconnect by itself. Without a lease, a restarted master is served as it is, so a lockout would protect nothing.
    // It would also outlast a rollback to undermoon 0.6, which never sets credentials. `release` undoes it.
    if (leaseMs === null) {
      if (isLinked || (!isNew && observed.kind === 'master'))
        await this.#login.release(this.#client);
    } else if (isLinked) await this.#login.discard(this.#client);
    if (master === null || partner === null) return true;
    const request = { master, replica, term: sync?.term ?? null };
    if (isLinked && leaseMs !== null) await this.#login.adopt(this.#client, request, partner);
    // Changing the credentials would interrupt a connection attempt. ROLE reports `connect` between two attempts.
    if (!isNew && link !== 'connect' && link !== 'none') return true;
    // Redis retries a rejected login only after a second, so a managed server waits for its credentials instead.
    if (leaseMs !== null) return this.#login.prepare(this.#client, request, partner, pacer);
    // Without a lease, a server follows its new master at once, even without credentials.
    return (await this.#login.prepare(this.#client, request, partner)) || isNew;
  }

  #resolveOrigin(): KeyOrigin {
    const { freeUntil } = this.#origin;
    if (freeUntil === null) return this.#origin;
    return resolveOrigin(
      this.#origin,
      this.#options.getMasterUse(this.#desired.nodeAddress, freeUntil),
    );
  }

  /** Returns a text that changes whenever the servable process or the replica that is ahead of it does. */
  #describeTrust(): string {
    return `${this.servableRunId} ${this.getTrust(this.runId ?? '').aheadReplica?.runId}`;
  }

  #notifyIfTrustChanged(): void {
    const trust = this.#describeTrust();
    if (trust === this.#lastTrust) return;
    this.#lastTrust = trust;
    this.#onChange();
  }
}
