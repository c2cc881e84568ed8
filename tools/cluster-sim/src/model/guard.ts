// Decides whether a master's process may serve and be replicated, with the real decision functions. It models
// `DataGuard` and `MasterGuard`.

import { type BackendInfo, UNTRACKED } from '@undermoon/cluster-meta';
import type { ServerSample } from '@undermoon/proxy-core/internal/node/lease/shard-state';
import type { NodeAssignment } from '@undermoon/proxy-core/internal/node/replication/replication';
import {
  classifyReplica,
  decideByReplica,
  decideLocally,
  type ReplicaState,
  type RestartDecision,
} from '@undermoon/proxy-core/internal/node/replication/restarted-master';
import type { World } from '../world.ts';
import type { NodeModel } from './node.ts';

/** A server that started this long before the proxy was not restarted together with it. */
const OLDER_MS_MIN = 60_000;
const AOF = { none: 'none', rdb: 'none', everysec: 'buffered', always: 'synced' } as const;

export class GuardModel {
  /** The run ID of the trusted process. */
  accepted: string | null = null;
  /** The password that the replica is given, or `null` if there is none at the moment. */
  password: string | null = null;
  /** True if the replica has asked for a password, so any connection that exists is dead or another replica's. */
  isReplicaAwaited = false;
  readonly #node: NodeModel;
  readonly #world: World;
  #replica: ReplicaState | null = null;
  #decision: RestartDecision = 'serve';
  #judged: { readonly runId: string; readonly since: number; aheadRunId: string | null } | null =
    null;

  constructor(node: NodeModel, world: World) {
    this.#node = node;
    this.#world = world;
  }

  get isLost(): boolean {
    return this.#node.desired.role === 'master' && this.#decision !== 'serve';
  }

  /** True if both servers are up, but only an administrator can tell which has the newer data. */
  get needsOperator(): boolean {
    return this.isLost && this.#replica === 'rival';
  }

  getTrust(runId: string): Pick<ServerSample, 'isTrusted' | 'aheadReplicaRunId'> {
    const aheadReplicaRunId =
      this.isLost && this.#judged?.runId === runId ? this.#judged.aheadRunId : null;
    return { isTrusted: this.accepted === runId, aheadReplicaRunId };
  }

  accept(runId: string | null): void {
    if (runId !== null && this.accepted === runId) return;
    this.accepted = runId;
    this.password = null;
    this.#decision = 'serve';
  }

  /** Checks a new process for data loss, and issues a password for the replica. */
  check(desired: NodeAssignment, onEnd: () => void): void {
    const { server } = this.#node;
    const { runId } = server;
    const admit = (): void => {
      this.accept(runId);
      server.mark = 'on';
      const replica = desired.peers[0]?.nodeAddress;
      const isConnected = server.feeds.some((feed) => feed.replica.address === replica);
      if (isConnected && !this.isReplicaAwaited) this.password = server.password = null;
      else this.issuePassword();
      onEnd();
    };
    if (runId === this.accepted || runId === desired.sync?.masterRunId || server.mark === 'on')
      return admit();
    this.password = null;
    this.#decide(desired, (decision) => {
      if (decision === null || server.runId !== runId || !server.process.isActive) return onEnd();
      if (decision !== this.#decision || decision === 'serve')
        this.#world.trace(() => `${server.address} is a new process: ${decision}`);
      if (decision === 'serve') return admit();
      server.mark = 'off';
      this.#decision = decision;
      onEnd();
    });
  }

  issuePassword(): void {
    const { server } = this.#node;
    this.isReplicaAwaited = false;
    if (this.password !== null) return;
    this.password = server.password = this.#world.random.hex(4);
    server.disconnectReplicas();
  }

  #decide(desired: NodeAssignment, onDecision: (decision: RestartDecision | null) => void): void {
    const { server, proxy } = this.#node;
    const { runId, contents } = server;
    if (this.#judged?.runId !== runId)
      this.#judged = { runId, since: proxy.process.monotonicMs(), aheadRunId: null };
    const judged = this.#judged;
    if (server.isLoading) return onDecision(null);
    const { sync = UNTRACKED, peers, durability } = desired;
    const own = decideLocally({
      isWatched: desired.leaseMs !== null,
      sync,
      isFirstSeen: server.mark !== 'off' && this.accepted === null,
      isReplica: server.master !== null,
      isFollowed: server.feeds.some(({ replica }) => replica.address === peers[0]?.nodeAddress),
      isOld: proxy.startedAtTrueMs - server.startedAt >= OLDER_MS_MIN,
      durability,
      aof: AOF[this.#world.scenario.persistence],
      keyCount: contents.keyCount,
    });
    if (own !== null) return onDecision(own);
    this.#node.fetchPeerInfo((info: BackendInfo | null) => {
      const replica = classifyReplica(info, {
        master: server.address,
        syncedRunId: sync.replicaRunId,
        contents,
        seenMs: proxy.process.monotonicMs() - judged.since,
      });
      const decision = decideByReplica(replica);
      this.#replica = replica;
      judged.aheadRunId = decision === 'lost' ? (info?.status?.runId ?? null) : null;
      onDecision(decision);
    });
  }
}
