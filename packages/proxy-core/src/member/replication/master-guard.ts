// A process, or run, is one lifetime of a Redis server. It is trusted once it may serve as the master with the data
// that it has. A term lasts from one promotion or reset of the shard to the next.
import {
  getAddressPort,
  getSyncState,
  UNTRACKED,
  type BackendStatus,
  type InSyncReplica,
  type NodeAddress,
  type ReplEntry,
  type ReplPeer,
} from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { LogOptions } from '@undermoon/runtime';
import { LastingWarning, OUTAGE_GRACE_MS } from '../../stats/lasting-warning.ts';
import { getMarkerUser, ReplicaUsers } from './replica-users.ts';
import {
  chooseComparison,
  findCutoff,
  isUncontested,
  judgeMaster,
  rankAmongReadable,
  SERVE,
  type Comparison,
  type Cutoff,
  type Verdict,
} from './restarted-master.ts';
import { findObservedReplica } from '../../stats/proxy-role.ts';
import type { ServerContents } from './history.ts';
import {
  isInShard,
  listPeerServers,
  type NodeAssignment,
  type ObservedRole,
} from './replication.ts';
import type { PartnerLinks, ReplicationUser } from './partner-link.ts';
import { isRejected } from '../../sockets/is-rejected.ts';
import type { ServerRun } from './server-queries.ts';

/** The state of a master, as input to one check. */
export interface GuardedMaster {
  readonly client: RedisControlClient;
  /** The run ID and uptime of the connected process, or `null` if the server does not report them. */
  readonly run: ServerRun | null;
  readonly observed: ObservedRole;
  readonly contents: ServerContents;
  /** The connections to the proxies of the master's replicas. */
  readonly partners: PartnerLinks;
  /** True if the supervisor vouches that this process has all data of the one that the broker has recorded. */
  readonly isCleanRestart: boolean;
  /** The replicas whose passwords are withheld for a while, because their full syncs keep failing. */
  readonly pausedReplicas: readonly NodeAddress[];
  /** The replicas that are waiting for a snapshot of this master, or receiving it. */
  readonly receivers: readonly NodeAddress[];
}

/**
 * Prevents replicas from syncing from a master that restarted without its data. A replica authenticates as an ACL
 * user that exists only in the master's memory. A restarted master does not have that user and rejects the replica,
 * which therefore keeps its data. Both servers forget the password once the replica has connected, so a saved ACL file
 * is useless. One more user, named after the run ID, marks the process whose data is trusted; only that process serves
 * clients.
 */
export class MasterGuard {
  readonly #options: LogOptions;
  readonly #blocked: LastingWarning;
  /** The monotonic time at which this proxy began to manage the server. */
  readonly #startedAt: number;
  /** The run ID of the trusted process, or `null` if none is known. */
  #trustedRunId: string | null = null;
  /** True once this proxy has enabled the user that marks the trusted process. See `getMarkerUser`. */
  #hasMarkerUser = false;
  /** True if the guard is off, because the server has no run ID or does not let the proxy create ACL users. */
  #isUnsupported = false;
  /** The result of the last comparison with the replicas. It is `SERVE` unless a restarted process is blocked. */
  #verdict = SERVE;
  /** The monotonic time at which `isStarting` ends. */
  #startingUntil = 0;
  /** The replicas' ACL users on the trusted process, or `null` until they are first needed. */
  #users: ReplicaUsers | null = null;
  /** For each replica that the trusted process has locked out, the last write that it can have. See `Cutoff`. */
  #cutoffs = new Map<NodeAddress, Cutoff | undefined>();
  /**
   * The process that was last compared with the replicas, and the findings. `runId` is empty before the first
   * comparison, and `seenAt` is the monotonic time of the first one for this process. `isDisputed` stays true once a
   * replica has had data that is, or may be, newer.
   */
  #comparison = {
    runId: '',
    seenAt: 0,
    isDisputed: false,
    aheadReplica: null as InSyncReplica | null,
    rank: undefined as BackendStatus['comparison'],
  };

  constructor(options: LogOptions) {
    this.#options = options;
    this.#blocked = new LastingWarning(options);
    this.#startedAt = options.clock.monotonicMs();
  }

  /** The run ID that clients may use: `null` if none, `undefined` if any. */
  get servableRunId(): string | null | undefined {
    return this.#isUnsupported ? undefined : this.#trustedRunId;
  }

  /** Why the master is not served after a restart, or `undefined` if it is not blocked. */
  get blockReason(): string | undefined {
    return this.#verdict.reason;
  }

  /** True if the master is blocked only because its replicas may still be starting, which is not a failure yet. */
  get isStarting(): boolean {
    return this.#verdict !== SERVE && this.#options.clock.monotonicMs() < this.#startingUntil;
  }

  /**
   * Returns how this process compares with the replicas that can be read. It is `newest` if none has newer data,
   * `rival` if one may have, and otherwise `undefined`.
   */
  findRank(runId: string | null): BackendStatus['comparison'] {
    return this.#comparison.runId === runId ? this.#comparison.rank : undefined;
  }

  /** Returns the replica that wins against this process, or `null` if none does. */
  findAheadReplica(runId: string): InSyncReplica | null {
    return this.#verdict.kind === 'lost' && this.#comparison.runId === runId
      ? this.#comparison.aheadReplica
      : null;
  }

  /**
   * Returns a replica's credentials: `null` if it should use its own configuration, `undefined` if not issued yet.
   * @param runId The connected process, or `null` if there is none. Credentials issued by an earlier process are
   * withheld, because a restarted server accepts them if they were saved to its ACL file.
   */
  requestCredentials(
    runId: string | null,
    replica: NodeAddress,
  ): ReplicationUser | null | undefined {
    if (this.#isUnsupported) return null;
    if (this.#users?.runId !== runId) return undefined;
    // With a password, the replica can receive further writes, so its cutoff no longer holds.
    this.#cutoffs.delete(replica);
    return this.#users.request(replica);
  }

  /** Trusts the data of this process without further checks. */
  trust(runId: string): void {
    if (this.#trustedRunId === runId) return;
    this.#trustedRunId = runId;
    this.#cutoffs.clear();
    this.#hasMarkerUser = false;
    this.#users = null;
    this.#verdict = SERVE;
  }

  /** Resets the state after the server's role has changed. */
  onRoleChanged(): void {
    this.#trustedRunId = null;
    this.#cutoffs.clear();
    this.#verdict = SERVE;
    this.#users = null;
  }

  /**
   * Checks the marker user to see whether this process is trusted. Resolves to `null` if it has not been marked
   * yet.
   */
  async fetchIsTrusted(client: RedisControlClient, run: ServerRun | null): Promise<boolean | null> {
    // Without a run ID or ACL commands, the guard is off, and every process counts as trusted.
    if (run === null || this.#isUnsupported) return true;
    const userReply = await client.request(['ACL', 'GETUSER', getMarkerUser(run.id)]);
    if (!userReply.ok) return isRejected(userReply) ? true : null;
    const mark = parseUserState(userReply.value);
    return mark === null ? null : mark === 'on';
  }

  /**
   * Issues new credentials to the replica that is taking over from this master and still has to catch up, provided that
   * the process is still the trusted one.
   */
  async issueSuccessorCredentials(
    desired: ReplEntry,
    client: RedisControlClient,
    run: ServerRun,
    replica: NodeAddress,
  ): Promise<void> {
    const name = getMarkerUser(run.id);
    const reply = await client.request(['ACL', 'GETUSER', name]);
    if (isRejected(reply)) this.#disableGuard(desired, reply.message);
    else if (reply.ok && parseUserState(reply.value) === 'on')
      await this.#getUsers(client, run).update({ replica, isConnected: false, isPaused: false });
  }

  /** Checks a new process for data loss, and issues credentials for the replicas. */
  async check(desired: NodeAssignment, master: GuardedMaster): Promise<void> {
    const { client, run, observed } = master;
    // Without a run ID, a restart cannot be detected.
    if (run === null) {
      this.#isUnsupported = true;
      return;
    }
    // A master without replicas has the only copy. The broker may also have recorded this very process as the master.
    if (desired.peers.length === 0 || run.id === desired.sync?.masterRunId) this.trust(run.id);
    // Outside a shard, the only work left is to delete the users of former replicas.
    if (!isInShard(desired) && this.#users === null) return;
    const name = getMarkerUser(run.id);
    if (this.#trustedRunId !== run.id)
      await this.#checkNewProcess(desired, name, { ...master, run });
    // Only a trusted process may get users for its replicas, and only if it supports them.
    if (this.#trustedRunId !== run.id || this.#isUnsupported) return;
    const replicas = listPeerServers(desired);
    const missing = replicas.filter((replica) => !isReplicaConnected(desired, replica, observed));
    // Keep the first cutoff of each locked-out replica in this term. Lockouts happen at the end of a check, so
    // `contents` was read after those seen here, and covers every write that these replicas have.
    const cutoff = observed.kind === 'master' ? findCutoff(desired, master.contents) : undefined;
    const lockedOut = missing.filter((replica) => this.#users?.isLockedOut(replica));
    this.#cutoffs = new Map(
      lockedOut.map((replica) => {
        const first = this.#cutoffs.get(replica);
        return [replica, first?.term === desired.sync?.term ? first : cutoff];
      }),
    );
    // Repeated while a replica is missing, because ACL LOAD deletes the users and closes their connections.
    if (!this.#hasMarkerUser || missing.length > 0) {
      const marked = await client.request(['ACL', 'SETUSER', name, 'on']);
      if (isRejected(marked)) this.#disableGuard(desired, marked.message);
      // A role change during the request withdraws the trust.
      if (!marked.ok || this.#trustedRunId !== run.id) return;
      this.#hasMarkerUser = true;
    }
    const users = this.#getUsers(client, run);
    await users.retain(replicas);
    await Promise.all(
      replicas.map((replica) => {
        const isPaused = master.pausedReplicas.includes(replica);
        const isConnected = !missing.includes(replica);
        const isReceiving = master.receivers.includes(replica);
        return users.update({ replica, isConnected, isReceiving, isPaused });
      }),
    );
  }

  #getUsers(client: RedisControlClient, run: ServerRun): ReplicaUsers {
    if (this.#users?.runId !== run.id) this.#users = new ReplicaUsers(client, run.id);
    return this.#users;
  }

  /**
   * Trusts or blocks a process that this proxy does not trust yet. Its marker user, `name`, holds any earlier decision:
   * enabled means trusted, and disabled means rejected. Unless it is enabled, the process is compared with the
   * replicas.
   */
  async #checkNewProcess(
    desired: NodeAssignment,
    name: string,
    master: GuardedMaster & { readonly run: ServerRun },
  ): Promise<void> {
    const { client, run } = master;
    this.#users = null;
    const userReply = await client.request(['ACL', 'GETUSER', name]);
    if (isRejected(userReply)) this.#disableGuard(desired, userReply.message);
    if (!userReply.ok) return;
    this.#isUnsupported = false;
    const mark = parseUserState(userReply.value);
    const verdict =
      mark === 'on' ? SERVE : await this.#compareWithReplicas(desired, master, mark === 'off');
    if (verdict === null) return;
    const { nodeAddress: node } = desired;
    const { logger } = this.#options;
    if (verdict.kind === 'serve') {
      if (this.#verdict !== SERVE) logger.info({ node }, 'serving restarted master');
      return this.trust(run.id);
    }
    // The disabled user tells a later proxy that this process was rejected, regardless of its uptime by then.
    if (mark === null) await client.request(['ACL', 'SETUSER', name, 'off']);
    // When a whole shard starts, the replica's proxy may get its metadata a moment later than this one.
    const graceMs = verdict.kind === 'unknown' ? OUTAGE_GRACE_MS : 0;
    // Only the master's failure keeps the broker from replacing a replica that is out of sync, and may have the only copy.
    const mayWait = !['out-of-sync', 'promoting'].includes(getSyncState(desired.sync));
    const isFirst = this.#trustedRunId === null;
    this.#startingUntil = isFirst && mayWait ? this.#comparison.seenAt + graceMs : 0;
    const fields = { node, replicas: listPeerServers(desired), reason: verdict.reason };
    const message = verdict.kind === 'lost' ? LOST_MESSAGE : UNDECIDED_MESSAGE;
    if (this.#verdict === SERVE) this.#blocked.end();
    this.#blocked.report(verdict.reason, graceMs, fields, message);
    this.#verdict = verdict;
  }

  /**
   * Fetches the state of each replica from its proxy, and applies the rule in restarted-master.ts. Resolves to `null`
   * if the check must be repeated.
   */
  async #compareWithReplicas(
    desired: NodeAssignment,
    {
      run,
      observed,
      contents,
      partners,
      isCleanRestart,
    }: GuardedMaster & { readonly run: ServerRun },
    wasRejected: boolean,
  ): Promise<Verdict | null> {
    const { clock } = this.#options;
    if (this.#comparison.runId !== run.id)
      this.#comparison = {
        runId: run.id,
        seenAt: clock.monotonicMs(),
        isDisputed: false,
        aheadReplica: null,
        rank: undefined,
      };
    if (contents.isLoading) return null;
    const master = {
      ...desired,
      sync: desired.sync ?? UNTRACKED,
      contents,
      isFirstSeen: !wasRejected && this.#trustedRunId === null,
      isReplica: observed.kind === 'replica',
      ranBeforeMs: run.uptimeMs - (clock.monotonicMs() - this.#startedAt),
      seenAt: this.#comparison.seenAt,
      isDisputed: this.#comparison.isDisputed,
    };
    const compare = async (peer: ReplPeer): Promise<Comparison> => {
      const { nodeAddress: replica } = peer;
      // Other clients, such as change data capture tools, may replicate from the server too.
      const isFollowed =
        observed.kind === 'master' &&
        isReplicaConnected(desired, replica, observed) &&
        observed.replicas.some(({ port }) => port === getAddressPort(replica));
      const started = {
        ...master,
        isFollowed,
        isCleanRestart,
        peer: { address: replica, cutoff: this.#cutoffs.get(replica) },
      };
      if (isUncontested(started)) return { verdict: SERVE, replica: null };
      const info = (await partners.get(peer)?.fetchStatus(replica)) ?? null;
      return { verdict: judgeMaster(started, info, clock.monotonicMs()), replica: info };
    };
    const comparisons = await Promise.all(desired.peers.map(compare));
    // `lost`: the replica wins. `rival`: its data may be newer, and an administrator must decide.
    this.#comparison.isDisputed ||= comparisons.some(
      ({ verdict }) => verdict?.kind === 'lost' || verdict?.kind === 'rival',
    );
    this.#comparison.rank = rankAmongReadable(comparisons);
    const { verdict, replica } = chooseComparison(comparisons);
    const runId = verdict?.kind === 'lost' ? replica?.status?.runId : null;
    this.#comparison.aheadReplica = replica && runId ? { node: replica.nodeAddress, runId } : null;
    return verdict;
  }

  /** Lets any process serve, because the server denies the ACL commands on which the guard relies. */
  #disableGuard({ nodeAddress: node }: ReplEntry, reason: string): void {
    if (!this.#isUnsupported) this.#options.logger.warn({ node, reason }, UNSUPPORTED_MESSAGE);
    this.#isUnsupported = true;
    this.#verdict = SERVE;
  }
}

const LOST_MESSAGE = 'master restarted; refusing traffic until its replica has taken over';
const UNDECIDED_MESSAGE =
  'master restarted and cannot be compared with its replica; refusing traffic';
const UNSUPPORTED_MESSAGE =
  'cannot create a replication user on the master; if it restarts empty, its replica will lose its data too';

function isReplicaConnected(
  desired: ReplEntry,
  replica: NodeAddress,
  observed: ObservedRole,
): boolean {
  if (observed.kind !== 'master') return false;
  return findObservedReplica(observed.replicas, replica, desired.peers.length) !== undefined;
}

/** Parses the reply to ACL GETUSER. Returns whether the user is enabled, or `null` if it does not exist. */
function parseUserState(reply: RespValue): 'on' | 'off' | null {
  const [, flags] = getReplyItems(reply);
  if (flags?.type !== 'array') return null;
  return flags.items.some((flag) => getReplyText(flag) === 'on') ? 'on' : 'off';
}
