// Paces full syncs. A replica needs new credentials from its master's proxy for every connection, so every sync passes
// through that request, whatever has caused it. Pacing only delays the reply, and safety does not depend on it.
// See docs/design/failover.md#paced-full-syncs.
//
// A turn is the permission to run one full sync. The replica's proxy takes a turn in its `incoming` queue
// (`beginRequest`), and the master's proxy one in its `outgoing` queue (`admit`). If either has none to give, the
// replica is queued with a rank, and asks again. Shards with fewer copies get a lower rank, and go first.

import type { FullSync, NodeAddress, ReplEntry } from '@undermoon/cluster-meta';
import { findObservedReplica } from '../../stats/proxy-role.ts';
import type { Position } from '../lease/position.ts';
import { getHealth, getMaster, listPeerServers, type ObservedRole } from './replication.ts';
import type { SyncQueue } from './sync-queue.ts';
import { canResume, type SyncSample } from './sync-sample.ts';

/** A smaller shard is copied in less time than it would spend in the queue. */
const PACED_BYTES_MIN = 16 * 2 ** 20;
/** How long a replica may block in a full sync. Freeing a gigabyte of small keys can take 20 s. */
const BLOCKED_MS = { base: 30_000, perByte: 60_000 / 2 ** 30 } as const;

/** What the servers of one proxy share. */
export interface SyncHost {
  /** The syncs that local masters send, keyed by `<master> <replica>`. */
  readonly outgoing: SyncQueue;
  /** The syncs that local replicas receive, keyed by the replica's address. */
  readonly incoming: SyncQueue;
  /** True while clients wait for one of its servers to take over. No paced sync starts meanwhile. */
  readonly isTakingOver: () => boolean;
}

/** The part of a request for credentials that pacing needs. */
export interface TurnRequest {
  /** Where the replica would resume. The history is `?` if that is unknown, as in PSYNC. */
  readonly position: Position;
  /** True if the replica's own proxy has given it a turn. */
  readonly hasTurn: boolean;
}

/** The reply to a replica that needs a full sync, and has to wait for it. */
export interface Queued {
  readonly kind: 'queued';
  readonly rank: number;
}

/** Tracks the full syncs that one server sends or receives. It performs no I/O. */
export class SyncPacer {
  readonly #host: SyncHost;
  readonly #now: () => number;
  #desired: ReplEntry;
  /** The server's last INFO, or `null` before the first check and while the server is down. */
  #sample: SyncSample | null = null;
  /** For a master, the turns that each replica has had since it was last in sync. */
  readonly #turnCounts = new Map<NodeAddress, number>();
  /** For a queued replica, who had no turn to give: the master's proxy (`source`) or this one (`destination`). */
  #waitsFor: FullSync['waitsFor'];
  /** True from when a replica gets credentials until it is connected. It can block before a sample shows the sync. */
  #isConnecting = false;
  /** True once a connected replica was seen without an AOF rewrite. Later rewrites keep the old AOF up to date. */
  #hasAof = false;

  constructor(desired: ReplEntry, host: SyncHost, now: () => number) {
    this.#desired = desired;
    this.#host = host;
    this.#now = now;
  }

  get isQueued(): boolean {
    return this.#waitsFor !== undefined;
  }

  /** After a restart or a full sync, a crash loses a replica's new writes until it has rewritten its AOF. */
  get isAofIncomplete(): boolean {
    return !this.#hasAof && this.#sample?.isRewritingAof === true;
  }

  /** How long the server may be unresponsive before that counts as downtime. It is 0 outside a sync. */
  get graceMs(): number {
    const isSyncing = this.#isConnecting || Boolean(this.#sample?.incoming);
    if (!isSyncing || this.#desired.role !== 'replica') return 0;
    return BLOCKED_MS.base + BLOCKED_MS.perByte * (this.#sample?.dataBytes ?? 0);
  }

  /** The replicas that are waiting for a snapshot of this master, or receiving it. */
  get receivers(): readonly NodeAddress[] {
    return this.#replicas.filter((replica) => this.#isOnline(replica) === false);
  }

  get #replicas(): readonly NodeAddress[] {
    return this.#desired.role === 'master' ? listPeerServers(this.#desired) : [];
  }

  /** Describes the full sync of a replica. `silentMs` is how long it has not replied, or `null` if it does. */
  describe(silentMs: number | null): FullSync | undefined {
    if (this.#desired.role !== 'replica') return undefined;
    if (silentMs !== null) return silentMs < this.graceMs ? { phase: 'blocked' } : undefined;
    return (
      this.#sample?.incoming ?? (this.#waitsFor && { phase: 'queued', waitsFor: this.#waitsFor })
    );
  }

  setDesired(desired: ReplEntry): void {
    const [replicas, master] = [this.#replicas, getMaster(this.#desired)?.nodeAddress];
    this.#desired = desired;
    for (const replica of replicas)
      if (!this.#replicas.includes(replica)) this.#endOutgoing(replica);
    for (const { node } of desired.sync?.inSync ?? []) this.#turnCounts.delete(node);
    if (master !== getMaster(desired)?.nodeAddress) this.#endIncoming();
  }

  /** Gives up all turns and requests, because the server is down or no longer managed. */
  clear(): void {
    for (const replica of this.#replicas) this.#endOutgoing(replica);
    this.#endIncoming();
    this.#sample = null;
    this.#hasAof = false;
  }

  /** Reports the progress of this server's syncs to the queues, and releases the turns of those that have ended. */
  observe(observed: ObservedRole, sample: SyncSample): void {
    const [{ outgoing, incoming }, at] = [this.#host, this.#now()];
    this.#sample = sample;
    // A queue takes any changing text as progress, and `null` as no sync. `savedKeyCount` counts the keys that the
    // server's fork has written, and is `null` without a fork.
    for (const replica of this.#replicas) {
      const [key, isOnline] = [this.#getKey(replica), this.#isOnline(replica)];
      if (isOnline === true) outgoing.release(key);
      else outgoing.observe(key, isOnline === false ? `${sample.savedKeyCount}` : null, at);
    }
    const key = this.#desired.nodeAddress;
    const link = observed.kind === 'replica' ? observed.link : 'none';
    this.#hasAof = link === 'connected' && (this.#hasAof || !sample.isRewritingAof);
    // A turn includes the wait for the master's fork, and the replica's own fork to rewrite its AOF.
    const isForking =
      link === 'handshake' || (link === 'connected' && sample.savedKeyCount !== null);
    if (sample.incoming !== null) incoming.observe(key, `${sample.incoming.bytes}`, at);
    else if (isForking && incoming.hasTurn(key, at))
      incoming.observe(key, `${link} ${sample.savedKeyCount}`, at);
    else if (link === 'connected') incoming.release(key);
    else incoming.observe(key, null, at);
    if (getHealth(this.#desired, observed) !== 'ok') return;
    this.#isConnecting = false;
    this.#waitsFor = undefined;
  }

  /** Decides whether a replica of this master gets its credentials now. Returns `null` if it does. */
  admit(replica: NodeAddress, { position, hasTurn }: TurnRequest): Queued | null {
    const [{ outgoing, isTakingOver }, sample, at] = [this.#host, this.#sample, this.#now()];
    const key = this.#getKey(replica);
    // A small data set or a partial sync needs no turn. Without a sample, the replica is not delayed either.
    const isCheap =
      sample === null || sample.dataBytes < PACED_BYTES_MIN || canResume(sample, position);
    if (!isCheap && !outgoing.hasTurn(key, at)) {
      const turnCount = this.#turnCounts.get(replica) ?? 0;
      // Each attempt moves a replica back, so that one that keeps failing does not starve the others.
      const rank = this.#countOtherReplicas(replica) + turnCount;
      outgoing.enqueue(key, rank, at);
      if (!hasTurn || isTakingOver() || !outgoing.acquire(key, at)) return { kind: 'queued', rank };
      this.#turnCounts.set(replica, turnCount + 1);
    }
    outgoing.dequeue(key);
    return null;
  }

  /** Prepares this replica's request for credentials. Pass the reply to `endRequest`. */
  beginRequest(): TurnRequest {
    const [{ incoming, isTakingOver }, key, at] = [
      this.#host,
      this.#desired.nodeAddress,
      this.#now(),
    ];
    const { id: history = '?', offset = 0 } = this.#sample?.history ?? {};
    const hasTurn = incoming.hasTurn(key, at) || (!isTakingOver() && incoming.acquire(key, at));
    return { position: { history, offset }, hasTurn };
  }

  /**
   * Records the master's reply. A queued replica gives its turn back, so that it blocks no other sync while it waits.
   * `user` and `none` let it connect, with issued credentials or its own. `later` means that the master is not ready.
   */
  endRequest(
    { hasTurn }: TurnRequest,
    reply: Queued | { readonly kind: 'user' | 'none' | 'later' },
  ): void {
    const [{ incoming }, key] = [this.#host, this.#desired.nodeAddress];
    if (reply.kind === 'later' || this.#desired.role !== 'replica') return this.#endIncoming();
    this.#isConnecting = reply.kind !== 'queued';
    if (reply.kind === 'queued') {
      this.#waitsFor = hasTurn ? 'source' : 'destination';
      incoming.release(key);
      incoming.enqueue(key, reply.rank, this.#now());
    } else {
      this.#waitsFor = undefined;
      incoming.dequeue(key);
    }
  }

  /** Counts the shard's other replicas that are in sync or on their way. */
  #countOtherReplicas(replica: NodeAddress): number {
    const hasCopy = (other: NodeAddress): boolean =>
      this.#isOnline(other) !== undefined ||
      this.#host.outgoing.hasTurn(this.#getKey(other), this.#now());
    return this.#replicas.filter((other) => other !== replica && hasCopy(other)).length;
  }

  /**
   * Returns true if the replica has its snapshot, false while it waits for it, and `undefined` if it is not connected.
   */
  #isOnline(replica: NodeAddress): boolean | undefined {
    return findObservedReplica(this.#sample?.replicas ?? [], replica, this.#desired.peers.length)
      ?.isOnline;
  }

  #getKey(replica: NodeAddress): string {
    return `${this.#desired.nodeAddress} ${replica}`;
  }

  #endOutgoing(replica: NodeAddress): void {
    this.#host.outgoing.dequeue(this.#getKey(replica));
    this.#host.outgoing.release(this.#getKey(replica));
    this.#turnCounts.delete(replica);
  }

  #endIncoming(): void {
    this.#host.incoming.dequeue(this.#desired.nodeAddress);
    this.#host.incoming.release(this.#desired.nodeAddress);
    this.#waitsFor = undefined;
    this.#isConnecting = false;
  }
}
