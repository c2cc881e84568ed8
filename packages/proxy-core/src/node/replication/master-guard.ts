import { randomBytes } from 'node:crypto';
import {
  getAddressPort,
  type NodeAddress,
  type ReplEntry,
  UNTRACKED,
} from '@undermoon/cluster-meta';
import { type RespValue, getReplyText } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock, Logger } from '@undermoon/runtime';
import {
  type RestartDecision,
  decideLocally,
  classifyReplica,
  decideByReplica,
} from './restarted-master.ts';
import { findObservedReplica } from '../../stats/proxy-role.ts';
import type { ServerContents } from './history.ts';
import type { NodeAssignment, ObservedRole } from './replication.ts';
import type { PartnerLink, ReplicationUser } from './partner-link.ts';
import { isRejected, readConfig, type ServerRun } from './server-queries.ts';

/** A server that started at least this long before the proxy was not restarted together with it. */
const OLDER_MS_MIN = 60_000;
/** The commands that a replica sends to its master. */
const REPLICA_PERMISSIONS = ['+psync', '+replconf', '+ping'] as const;

export interface MasterGuardOptions {
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A server process that is being checked for data loss. */
interface JudgedRun {
  readonly run: string;
  readonly since: number;
}

/** The state of a master, as input to one check. */
export interface GuardedMaster {
  readonly client: RedisControlClient;
  /** `null` if the server does not report its run ID. */
  readonly run: ServerRun | null;
  readonly observed: ObservedRole;
  readonly contents: ServerContents;
  readonly partner: PartnerLink | null;
}

/**
 * Prevents a replica from syncing from a master that restarted without its data. The replica authenticates as an
 * ACL user that exists only in the master's memory. A restarted master does not have that user and rejects the
 * replica, which therefore keeps its data. The user name contains the run ID, so it also marks the process whose
 * data is trusted; only that process serves clients. Both servers forget the password once the replica has connected,
 * so a saved ACL file is useless.
 */
export class MasterGuard {
  readonly #options: MasterGuardOptions;
  readonly #startedAt: number;
  /** The run ID of the trusted process, or `null` if none is known. */
  #accepted: string | null = null;
  #isMarked = false;
  /** The process whose data an administrator has accepted. */
  #forcedRunId: string | null = null;
  /** True if the server has no ACL support or does not let the proxy create users. */
  #isUnsupported = false;
  #verdict: RestartDecision = 'serve';
  /** The run ID of the replica in the last comparison. */
  #replicaRunId: string | null = null;
  #user: ReplicationUser | null = null;
  #judged: JudgedRun | null = null;
  /** True once the user's password has been removed, so that no unknown password can be valid. */
  #isClosed = false;
  #isAwaited = false;

  constructor(options: MasterGuardOptions) {
    this.#options = options;
    this.#startedAt = options.clock.monotonicMs();
  }

  /** The run ID that clients may use: `null` if none, `undefined` if any. */
  get run(): string | null | undefined {
    return this.#isUnsupported ? undefined : this.#accepted;
  }

  /** True if the master restarted without data that its replica may have. */
  get isLost(): boolean {
    return this.#verdict !== 'serve';
  }

  /** Returns the run ID of the replica if it is confirmed to have more data than this process, otherwise `null`. */
  findAheadReplica(runId: string): string | null {
    return this.#verdict === 'lost' && this.#judged?.run === runId ? this.#replicaRunId : null;
  }

  /**
   * Returns the replica's credentials: `null` if it should use its own configuration, `undefined` if not known yet.
   * @param runId The connected process, or `null` if there is none. Credentials issued by an earlier process are
   * withheld, because a restarted server accepts them if they were saved to its ACL file.
   */
  getUser(runId: string | null): ReplicationUser | null | undefined {
    if (this.#isUnsupported) return null;
    return runId !== null && this.#user?.username === getUserName(runId) ? this.#user : undefined;
  }

  /** Trusts the data of this process without further checks. */
  accept(runId: string): void {
    if (this.#accepted === runId) return;
    this.#accepted = runId;
    this.#isMarked = false;
    this.#isClosed = false;
    this.#user = null;
    this.#verdict = 'serve';
  }

  /**
   * Records that the replica has requested credentials. Any replica connection that exists now is therefore dead or
   * from another replica, such as that of a replaced proxy.
   */
  awaitReplica(): void {
    this.#isAwaited = true;
  }

  /** Locks out the replica because it is being replaced. Its acknowledgements would otherwise satisfy WAIT. */
  expectOther(): void {
    this.#user = null;
    this.#isClosed = false;
    this.#isAwaited = true;
  }

  /** Accepts the data of this process, but of no later one, on an administrator's request. */
  force(runId: string | null): void {
    this.#forcedRunId = runId;
  }

  /** Resets the state after the server's role has changed. */
  forget(): void {
    this.#accepted = null;
    this.#verdict = 'serve';
    this.#user = null;
  }

  /**
   * Checks the marker user to see whether this process is trusted. Resolves to `null` if it has not been marked
   * yet.
   */
  async isCounted(client: RedisControlClient, run: ServerRun | null): Promise<boolean | null> {
    if (run === null || this.#isUnsupported) return true;
    const userReply = await client.request(['ACL', 'GETUSER', getUserName(run.id)]);
    if (!userReply.ok) return isRejected(userReply) ? true : null;
    const mark = parseUserState(userReply.value);
    return mark === null ? null : mark === 'on';
  }

  /**
   * Issues new credentials to the successor of a yielded master, provided that the process is still the trusted
   * one.
   */
  async letSuccessorIn(
    desired: ReplEntry,
    client: RedisControlClient,
    run: ServerRun,
  ): Promise<void> {
    const name = getUserName(run.id);
    if (this.#user?.username === name) return;
    this.#user = null;
    const reply = await client.request(['ACL', 'GETUSER', name]);
    if (isRejected(reply)) this.#disableGuard(desired, reply.message);
    else if (reply.ok && parseUserState(reply.value) === 'on')
      await this.#updatePassword(client, name, false);
  }

  /** Checks a new process for data loss, and issues credentials for the replica. */
  async check(desired: NodeAssignment, master: GuardedMaster): Promise<void> {
    const { client, run, observed } = master;
    const [peer] = desired.peers;
    if (run === null) {
      this.#isUnsupported = true;
      return;
    }
    if (peer === undefined) {
      // Without a replica there is no data to protect.
      this.accept(run.id);
      return;
    }
    const name = getUserName(run.id);
    // The broker has recorded this very process as the one with the shard's data.
    if (run.id === desired.sync?.masterRunId) this.accept(run.id);
    if (this.#accepted !== run.id) await this.#judge(desired, name, { ...master, run });
    if (this.#accepted !== run.id || this.#isUnsupported) return;
    // Repeated while the replica is missing, because ACL LOAD deletes the user and closes its connection.
    if (!this.#isMarked || !isAttached(desired, peer.nodeAddress, observed)) {
      const password = this.#user === null ? [] : [`>${this.#user.password}`];
      const rules = ['on', ...REPLICA_PERMISSIONS, ...password];
      const marked = await client.request(['ACL', 'SETUSER', name, ...rules]);
      if (isRejected(marked)) this.#disableGuard(desired, marked.message);
      if (!marked.ok) return;
      this.#isMarked = true;
    }
    const isConnected = !this.#isAwaited && isAttached(desired, peer.nodeAddress, observed);
    await this.#updatePassword(client, name, isConnected);
  }

  async #judge(
    desired: NodeAssignment,
    name: string,
    master: GuardedMaster & { readonly run: ServerRun },
  ): Promise<void> {
    const { client, run, observed } = master;
    this.#user = null;
    const userReply = await client.request(['ACL', 'GETUSER', name]);
    if (isRejected(userReply)) this.#disableGuard(desired, userReply.message);
    if (!userReply.ok) return;
    this.#isUnsupported = false;
    const mark = parseUserState(userReply.value);
    if (mark === 'on') {
      this.accept(run.id);
      this.#isMarked = true;
      return;
    }
    const verdict = await this.#verdictOn(desired, master, mark === 'off');
    if (verdict === null) return;
    const { nodeAddress: node } = desired;
    const { logger } = this.#options;
    if (verdict === 'serve') {
      const wasLost = this.isLost;
      this.accept(run.id);
      if (wasLost) logger.warn({ node }, 'serving master again despite its data loss');
      return;
    }
    // The disabled user tells a later proxy that this process was rejected, regardless of its uptime by then.
    if (mark === null) await client.request(['ACL', 'SETUSER', name, 'off']);
    if (verdict !== this.#verdict) {
      const fields = { node, role: observed.kind, partner: desired.peers[0]?.proxyAddress };
      logger.warn(fields, verdict === 'lost' ? DATA_LOSS_MESSAGE : POSSIBLE_DATA_LOSS_MESSAGE);
    }
    this.#verdict = verdict;
  }

  /** Resolves to `null` if the check must be repeated. */
  async #verdictOn(
    desired: NodeAssignment,
    master: GuardedMaster & { readonly run: ServerRun },
    wasRefused: boolean,
  ): Promise<RestartDecision | null> {
    const { client, run, observed, contents, partner } = master;
    const { clock } = this.#options;
    if (this.#judged?.run !== run.id) {
      this.#judged = { run: run.id, since: clock.monotonicMs() };
      this.#replicaRunId = null;
    }
    const { since } = this.#judged;
    const [peer] = desired.peers;
    if (run.id === this.#forcedRunId || peer === undefined) return 'serve';
    if (contents.keyCount === null) return null;
    const fsync = await readConfig(client, 'appendfsync');
    const { sync = UNTRACKED, durability } = desired;
    const ranBeforeMs = run.uptimeMs - (clock.monotonicMs() - this.#startedAt);
    const own = decideLocally({
      isWatched: desired.leaseMs !== null,
      sync,
      isFirstSeen: !wasRefused && this.#accepted === null,
      isReplica: observed.kind === 'replica',
      isFollowed: isExpectedReplicaAttached(desired, peer.nodeAddress, observed),
      isOld: ranBeforeMs >= OLDER_MS_MIN,
      durability,
      aof: contents.hasAof ? (fsync === 'always' ? 'synced' : 'buffered') : 'none',
      keyCount: contents.keyCount,
    });
    if (own !== null) return own;
    const info = (await partner?.fetchStatus(peer.nodeAddress)) ?? null;
    const replicaState = classifyReplica(info, {
      master: desired.nodeAddress,
      syncedRunId: sync.replicaRunId,
      contents,
      seenMs: clock.monotonicMs() - since,
    });
    const verdict = decideByReplica(replicaState);
    this.#replicaRunId = verdict === 'lost' ? (info?.status?.runId ?? null) : null;
    return verdict;
  }

  /** Gives the user a password until the replica has connected, then removes it. */
  async #updatePassword(
    client: RedisControlClient,
    name: string,
    isConnected: boolean,
  ): Promise<void> {
    if (!isConnected && this.#user !== null) this.#isAwaited = false;
    if (isConnected && !this.#isClosed) {
      const closed = await client.request(['ACL', 'SETUSER', name, 'resetpass']);
      this.#isClosed = closed.ok;
      if (closed.ok) this.#user = null;
    } else if (!isConnected && this.#user === null) {
      // There is only one replica, so a full sync need not wait for others. If CONFIG SET is denied, the default
      // delay of five seconds applies.
      await client.request(['CONFIG', 'SET', 'repl-diskless-sync-delay', '0']);
      const password = randomBytes(24).toString('hex');
      const opened = await client.request(['ACL', 'SETUSER', name, 'resetpass', `>${password}`]);
      if (!opened.ok) return;
      // Any connection that is left used a revoked password, so it cannot come back.
      const dropped = await client.request(['CLIENT', 'KILL', 'TYPE', 'replica', 'USER', name]);
      if (!dropped.ok && !isRejected(dropped)) return;
      this.#isClosed = false;
      this.#isAwaited = false;
      this.#user = { username: name, password };
    }
  }

  #disableGuard({ nodeAddress: node }: ReplEntry, reason: string): void {
    if (!this.#isUnsupported) this.#options.logger.warn({ node, reason }, UNSUPPORTED_MESSAGE);
    this.#isUnsupported = true;
    this.#verdict = 'serve';
  }
}

const DATA_LOSS_MESSAGE =
  'master restarted with less data than its replica; refusing traffic until failover';
const POSSIBLE_DATA_LOSS_MESSAGE =
  'master restarted with possible data loss and the state of its replica is unknown; refusing traffic';
const UNSUPPORTED_MESSAGE =
  'cannot create a replication user on the master; if it restarts empty, its replica will lose its data too';

/** Returns the name of the replication user, which also marks this server process as trusted. */
function getUserName(runId: string): string {
  return `undermoon-${runId}`;
}

function isAttached(desired: ReplEntry, replica: NodeAddress, observed: ObservedRole): boolean {
  if (observed.kind !== 'master') return false;
  return findObservedReplica(observed.replicas, replica, desired.peers.length) !== undefined;
}

/**
 * Checks that the expected replica is connected. Other clients, such as change data capture tools, may replicate
 * from the server too.
 */
function isExpectedReplicaAttached(
  desired: ReplEntry,
  replica: NodeAddress,
  observed: ObservedRole,
): boolean {
  if (observed.kind !== 'master' || !isAttached(desired, replica, observed)) return false;
  return observed.replicas.some(({ port }) => port === getAddressPort(replica));
}

/** Parses the reply to ACL GETUSER. Returns whether the user is enabled, or `null` if it does not exist. */
function parseUserState(reply: RespValue): 'on' | 'off' | null {
  const [, flags] = reply.type === 'array' ? reply.items : [];
  if (flags?.type !== 'array') return null;
  return flags.items.some((flag) => getReplyText(flag) === 'on') ? 'on' : 'off';
}
