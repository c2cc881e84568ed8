import { randomBytes } from 'node:crypto';
import {
  getAddressPort,
  type NodeAddress,
  type ReplEntry,
  UNTRACKED,
} from '@undermoon/cluster-meta';
import { getReplyItems, getReplyText, type RespValue } from '@undermoon/resp';
import type { RedisControlClient } from '@undermoon/resp/node';
import type { Clock, Logger } from '@undermoon/runtime';
import { isUncontested, judgeMaster, SERVE, type Verdict } from './restarted-master.ts';
import { findObservedReplica } from '../../stats/proxy-role.ts';
import type { ServerContents } from './history.ts';
import type { NodeAssignment, ObservedRole } from './replication.ts';
import type { PartnerLink, ReplicationUser } from './partner-link.ts';
import { isRejected } from '../../sockets/is-rejected.ts';
import type { ServerRun } from './server-queries.ts';

/** The commands that a replica sends to its master. */
const REPLICA_PERMISSIONS = ['+psync', '+replconf', '+ping'] as const;

export interface MasterGuardOptions {
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The state of a master, as input to one check. */
export interface GuardedMaster {
  readonly client: RedisControlClient;
  /** `null` if the server does not report its run ID. */
  readonly run: ServerRun | null;
  readonly observed: ObservedRole;
  readonly contents: ServerContents;
  readonly partner: PartnerLink | null;
  /** Withholds the replica's password. See `SyncBackoff`. */
  readonly isSyncPaused: boolean;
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
  #trustedRunId: string | null = null;
  #hasMarkerUser = false;
  /** The process whose data an administrator has accepted. */
  #forcedRunId: string | null = null;
  /** True if the server has no ACL support or does not let the proxy create users. */
  #isUnsupported = false;
  #verdict = SERVE;
  #credentials: ReplicationUser | null = null;
  /** The process that was last compared with the replica, and the replica's process if that is ahead. */
  #comparison = {
    runId: '',
    seenAt: 0,
    isDisputed: false,
    aheadReplicaRunId: null as string | null,
  };
  /** True once the user's password has been removed, so that no unknown password can be valid. */
  #isPasswordRevoked = false;
  /** True from when a replica requests credentials, or is replaced, until they are issued. */
  #needsCredentials = false;

  constructor(options: MasterGuardOptions) {
    this.#options = options;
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

  /** Returns the run ID of the replica if it is ahead of this process, otherwise `null`. */
  findAheadReplica(runId: string): string | null {
    return this.#verdict.kind === 'lost' && this.#comparison.runId === runId
      ? this.#comparison.aheadReplicaRunId
      : null;
  }

  /**
   * Returns the replica's credentials: `null` if it should use its own configuration, `undefined` if not known yet.
   * @param runId The connected process, or `null` if there is none. Credentials issued by an earlier process are
   * withheld, because a restarted server accepts them if they were saved to its ACL file.
   */
  getCredentials(runId: string | null): ReplicationUser | null | undefined {
    if (this.#isUnsupported) return null;
    return runId !== null && this.#credentials?.username === getUserName(runId)
      ? this.#credentials
      : undefined;
  }

  /** Trusts the data of this process without further checks. */
  trust(runId: string): void {
    if (this.#trustedRunId === runId) return;
    this.#trustedRunId = runId;
    this.#hasMarkerUser = false;
    this.#isPasswordRevoked = false;
    this.#credentials = null;
    this.#verdict = SERVE;
  }

  /**
   * Records that the replica has requested credentials. Any replica connection that exists now is therefore dead or
   * from another replica, such as that of a replaced proxy.
   */
  onCredentialsRequested(): void {
    this.#needsCredentials = true;
  }

  /** Locks out the replica because it is being replaced. Its acknowledgements would otherwise satisfy WAIT. */
  lockOutReplica(): void {
    this.#credentials = null;
    this.#isPasswordRevoked = false;
    this.#needsCredentials = true;
  }

  /** Accepts the data of this process, but of no later one, on an administrator's request. */
  forceTrust(runId: string | null): void {
    this.#forcedRunId = runId;
  }

  /** Resets the state after the server's role has changed. */
  onRoleChanged(): void {
    this.#trustedRunId = null;
    this.#verdict = SERVE;
    this.#credentials = null;
  }

  /**
   * Checks the marker user to see whether this process is trusted. Resolves to `null` if it has not been marked
   * yet.
   */
  async fetchIsTrusted(client: RedisControlClient, run: ServerRun | null): Promise<boolean | null> {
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
  async issueSuccessorCredentials(
    desired: ReplEntry,
    client: RedisControlClient,
    run: ServerRun,
  ): Promise<void> {
    const name = getUserName(run.id);
    if (this.#credentials?.username === name) return;
    this.#credentials = null;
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
      this.trust(run.id);
      return;
    }
    const name = getUserName(run.id);
    // The broker has recorded this very process as the one with the shard's data.
    if (run.id === desired.sync?.masterRunId) this.trust(run.id);
    if (this.#trustedRunId !== run.id)
      await this.#checkNewProcess(desired, name, { ...master, run });
    if (this.#trustedRunId !== run.id || this.#isUnsupported) return;
    // Repeated while the replica is missing, because ACL LOAD deletes the user and closes its connection.
    if (!this.#hasMarkerUser || !isReplicaConnected(desired, peer.nodeAddress, observed)) {
      const password = this.#credentials === null ? [] : [`>${this.#credentials.password}`];
      const rules = ['on', ...REPLICA_PERMISSIONS, ...password];
      const marked = await client.request(['ACL', 'SETUSER', name, ...rules]);
      if (isRejected(marked)) this.#disableGuard(desired, marked.message);
      if (!marked.ok) return;
      this.#hasMarkerUser = true;
    }
    const isConnected =
      !this.#needsCredentials && isReplicaConnected(desired, peer.nodeAddress, observed);
    await this.#updatePassword(client, name, isConnected || master.isSyncPaused);
  }

  async #checkNewProcess(
    desired: NodeAssignment,
    name: string,
    master: GuardedMaster & { readonly run: ServerRun },
  ): Promise<void> {
    const { client, run } = master;
    this.#credentials = null;
    const userReply = await client.request(['ACL', 'GETUSER', name]);
    if (isRejected(userReply)) this.#disableGuard(desired, userReply.message);
    if (!userReply.ok) return;
    this.#isUnsupported = false;
    const mark = parseUserState(userReply.value);
    const isTrusted = mark === 'on' || run.id === this.#forcedRunId;
    const verdict = isTrusted
      ? SERVE
      : await this.#compareWithReplica(desired, master, mark === 'off');
    if (verdict === null) return;
    const { nodeAddress: node, peers } = desired;
    const { logger } = this.#options;
    if (verdict.kind === 'serve') {
      if (this.#verdict !== SERVE) logger.warn({ node }, 'serving restarted master');
      return this.trust(run.id);
    }
    // The disabled user tells a later proxy that this process was rejected, regardless of its uptime by then.
    if (mark === null) await client.request(['ACL', 'SETUSER', name, 'off']);
    if (verdict !== this.#verdict) {
      const fields = { node, partner: peers[0]?.proxyAddress, reason: verdict.reason };
      logger.warn(fields, verdict.kind === 'lost' ? LOST_MESSAGE : UNDECIDED_MESSAGE);
    }
    this.#verdict = verdict;
  }

  /** Resolves to `null` if the check must be repeated. */
  async #compareWithReplica(
    desired: NodeAssignment,
    { run, observed, contents, partner }: GuardedMaster & { readonly run: ServerRun },
    wasRejected: boolean,
  ): Promise<Verdict | null> {
    const { clock } = this.#options;
    if (this.#comparison.runId !== run.id)
      this.#comparison = {
        runId: run.id,
        seenAt: clock.monotonicMs(),
        isDisputed: false,
        aheadReplicaRunId: null,
      };
    const replica = desired.peers[0]?.nodeAddress;
    if (contents.isLoading || replica === undefined) return null;
    const master = {
      ...desired,
      sync: desired.sync ?? UNTRACKED,
      contents,
      isFirstSeen: !wasRejected && this.#trustedRunId === null,
      isReplica: observed.kind === 'replica',
      // Other clients, such as change data capture tools, may replicate from the server too.
      isFollowed:
        observed.kind === 'master' &&
        isReplicaConnected(desired, replica, observed) &&
        observed.replicas.some(({ port }) => port === getAddressPort(replica)),
      ranBeforeMs: run.uptimeMs - (clock.monotonicMs() - this.#startedAt),
      seenAt: this.#comparison.seenAt,
      isDisputed: this.#comparison.isDisputed,
    };
    if (isUncontested(master)) return SERVE;
    const info = (await partner?.fetchStatus(replica)) ?? null;
    const verdict = judgeMaster(master, info, clock.monotonicMs());
    this.#comparison.isDisputed ||= verdict?.kind === 'lost' || verdict?.kind === 'rival';
    this.#comparison.aheadReplicaRunId =
      verdict?.kind === 'lost' ? (info?.status?.runId ?? null) : null;
    return verdict;
  }

  /** Gives the user a password until the replica has connected, then removes it. */
  async #updatePassword(
    client: RedisControlClient,
    name: string,
    isConnected: boolean,
  ): Promise<void> {
    if (!isConnected && this.#credentials !== null) this.#needsCredentials = false;
    if (isConnected && !this.#isPasswordRevoked) {
      const revoked = await client.request(['ACL', 'SETUSER', name, 'resetpass']);
      this.#isPasswordRevoked = revoked.ok;
      if (revoked.ok) this.#credentials = null;
    } else if (!isConnected && this.#credentials === null) {
      // There is only one replica, so a full sync need not wait for others. If CONFIG SET is denied, the default
      // delay of five seconds applies.
      await client.request(['CONFIG', 'SET', 'repl-diskless-sync-delay', '0']);
      const password = randomBytes(24).toString('hex');
      const issued = await client.request(['ACL', 'SETUSER', name, 'resetpass', `>${password}`]);
      if (!issued.ok) return;
      // Any connection that is left used a revoked password, so it cannot come back.
      const dropped = await client.request(['CLIENT', 'KILL', 'TYPE', 'replica', 'USER', name]);
      if (!dropped.ok && !isRejected(dropped)) return;
      this.#isPasswordRevoked = false;
      this.#needsCredentials = false;
      this.#credentials = { username: name, password };
    }
  }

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

/** Returns the name of the replication user, which also marks this server process as trusted. */
function getUserName(runId: string): string {
  return `undermoon-${runId}`;
}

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
