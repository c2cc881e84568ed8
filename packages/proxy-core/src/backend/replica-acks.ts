// Acknowledges writes only after every needed replica has them. A master's replies are buffered
// until a probe that was sent after their arrival succeeds. One probe covers the replies of all connections to that
// server, so concurrent writers share its cost:
//
//   connection 1   -- reply a --- reply b ------------------------------ reply d --
//   connection 2   ------- reply c ------------------------------------------------
//   probe                              [ ROLE, SWAPDB 0 0, WAIT, ROLE ]    [ next …
//   to clients                                                       a b c
//
// Only the offsets decide: the first ROLE gives the master's, and the second must show that the needed replicas have
// reached it. The result of WAIT proves nothing, because it counts any replica, such as one that is being moved in.
// WAIT merely blocks until it is worth looking. SWAPDB 0 0 changes nothing, but it is replicated, which gives WAIT
// on this connection an offset to wait for.
//
// If the master has an AOF, the probe begins with a commit marker (see commit-marker.ts). A solo master sends only the
// marker, and its replies do not wait for it.
//
// With `replicated_strict`, a write is sent only if a probe has succeeded recently. Otherwise it waits for one at the
// gate. If none succeeds for `commandWaitMs`, writes fail without being sent, and probes continue until the replica is
// back.
//
// A needed replica is one that the master's permit lists (see `ServerPermit`). A master without any is solo. A strict
// master is one with the durability `replicated_strict`.
//
// A round is the set of replies that one probe covers.

import type { Durability, NodeAddress } from '@undermoon/cluster-meta';
import { NOOP_WRITE } from '@undermoon/migration/internal';
import { encodeCommand } from '@undermoon/resp';
import type { Logger } from '@undermoon/runtime';
import { BOOKKEEPING_DATABASE } from '@undermoon/slots/internal';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { ListedAck, PermitView } from '../event-loop/server-permits.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';
import { buildMarkerCommand } from '../protocol/commit-marker.ts';
import { SOLO_WRITES } from '../stats/loop-counters.ts';
import type { BackendConnection, ReplySink } from './backend-connection.ts';
import type { BackendTimeouts } from './backend-timeouts.ts';
import type { BackendLoss } from './lost-replies.ts';
import { checkDeadline } from './reply-deadline.ts';
import type { AckSource, AckWaiter } from './ack-waiter.ts';

/** The timeout of one WAIT. It is short, because a WAIT whose replies were released solo delays the next probe. */
const WAIT_MS = 100;
/** How long a successful probe counts as recent. */
const CONFIRMED_MS = 1000;
/** Takes the place of replies in a probe that only checks the replicas. */
const NO_REPLIES: AckWaiter = { isCheck: true, seal() {}, release() {}, abort() {} };
const ROLE = encodeCommand(['ROLE']);
/** The number of commands in a probe, after the marker. */
const PROBE_LENGTH = 4;
const SELECT_INTERNAL = encodeCommand(['SELECT', `${BOOKKEEPING_DATABASE}`]);
/** The start of a master's reply to ROLE, and one replica in it: host, port and acknowledged offset. */
const MASTER_OFFSET = /^\*3\r\n\$6\r\nmaster\r\n:(\d+)\r\n/;
const REPLICA = /\*3\r\n\$\d+\r\n(.*)\r\n\$\d+\r\n(\d+)\r\n\$\d+\r\n(\d+)\r\n/g;
const IS_REPLICA = '*5\r\n$5\r\nslave\r\n';
/** Probes bypass the gate, and fail with their socket instead of waiting for a new one. */
const PROBE_CONNECTION = {
  protocol: 2,
  gate: null,
  isDedicated: true,
  mayWait: false,
  resendBytesMax: 0,
} as const;

export interface ReplicaAcksOptions {
  readonly address: NodeAddress;
  readonly timeouts: BackendTimeouts;
  readonly counters: Float64Array;
  readonly logger: Logger;
  /** Opens a connection that is used only for probes. */
  connect(options: typeof PROBE_CONNECTION): BackendConnection;
}

/** The part of `ServerGate` that the acknowledgements need. */
interface Gate {
  readonly durability: Durability;
  /** True for a while after a demotion. Replies may then be delivered only if the replicas confirm them. */
  readonly isInDemotionGrace: boolean;
  readonly isStrictMaster: boolean;
  /** Returns the time since `sinceMs`, or since the last reply of a master that is working off a long queue. */
  measureWaitMs(sinceMs: number): number;
  /** Resumes the connections that wait at the gate, without waiting for its next poll. */
  wake(): void;
  /** Calls `poll` every few milliseconds while `isWaiting` is true. */
  startPolling(): void;
}

/** Buffered replies that are released together. */
interface Round {
  readonly replies: AckWaiter[];
  /** The `DataLoop.runningMs` at which the first of them arrived. */
  sinceMs: number;
}

/** Confirms the replication of writes to one master, on behalf of all of an event loop's connections to it. */
export class ReplicaAcks implements AckSource, TurnFlush, ReplySink {
  /** As the sink of the probes' replies, this object belongs to no client and stays out of the metrics. */
  readonly owner = null;
  readonly isInternal = true;
  readonly #loop: DataLoop;
  readonly #gate: Gate;
  readonly #permit: PermitView;
  readonly #options: ReplicaAcksOptions;
  /** The connection for probes, or `null` until one is sent. */
  #connection: BackendConnection | null = null;
  /** The replies that the current probe covers, and those that arrived after it was sent. */
  #covered: Round = { replies: [], sinceMs: 0 };
  #next: Round = { replies: [], sinceMs: 0 };
  /** The offset that the replica must reach for the covered replies, or `null` until the master has reported it. */
  #offset: number | null = null;
  /** True while a call of `flushTurn` is due. */
  #isScheduled = false;
  /** For a strict master: the monotonic time at which the last successful probe ceases to be recent. */
  #confirmedUntilMs = -Infinity;
  /** For a strict master: the `DataLoop.runningMs` since which probes have been sent without success, or -1. */
  #probingSinceMs = -1;
  /** True from a timeout until a probe succeeds, so that one outage is logged once. */
  #hasWarned = false;
  /** True if writes were acknowledged solo since the last commit marker was sent. */
  #isMarkerDue = false;
  /**
   * Caches the encoded commands: the commit marker `alone`, and the marker followed by a `probe`. They are valid for
   * one shard `version` (-1 if markers are off) and one `count` of replicas to WAIT for.
   */
  #commands = { version: -1, count: 0, alone: [] as Buffer[], probe: [] as Buffer[] };
  /** The replies to the probe that is in flight: the last is ROLE, and the one before is WAIT. */
  readonly #replies: string[] = [];
  /** The part of the next reply that has arrived. */
  #partialReply = '';
  /** Number of replies that the probe or marker in flight still expects. A new one is sent only at 0. */
  #pendingReplies = 0;

  constructor(loop: DataLoop, gate: Gate, permit: PermitView, options: ReplicaAcksOptions) {
    this.#loop = loop;
    this.#gate = gate;
    this.#permit = permit;
    this.#options = options;
  }

  /** True if replies to writes must wait for replicas: always if strict, and with `replicated` unless solo. */
  get isRequired(): boolean {
    const { durability } = this.#gate;
    return durability === 'replicated' ? this.#permit.neededCount > 0 : durability !== 'async';
  }

  /** True while writes wait unsent, because a strict master has had no recent successful probe. */
  get holdsWrites(): boolean {
    return this.#gate.isStrictMaster && this.#loop.clock.monotonicMs() >= this.#confirmedUntilMs;
  }

  /** True once the probes of a strict master have failed for so long that writes are rejected unsent. */
  get refusesWrites(): boolean {
    if (this.#probingSinceMs < 0) return false;
    return (
      this.#loop.runningMs - this.#probingSinceMs >= this.#timeoutMs && this.#gate.isStrictMaster
    );
  }

  /** True while a round is running or due. */
  get isWaiting(): boolean {
    return this.#covered.replies.length + this.#next.replies.length > 0;
  }

  /** Checks whether every needed replica is among those that have reached the offset. */
  isReplicated(replicas: readonly ListedAck[]): boolean {
    return this.#permit.isReplicated(replicas);
  }

  /** Starts a probe, unless one is running or due. */
  checkReplicas(): void {
    if (!this.isWaiting) this.cover(NO_REPLIES);
  }

  /** Adds a connection's buffered replies to the next round, and schedules its probe. */
  cover(unacked: AckWaiter): void {
    if (this.#next.replies.push(unacked) === 1) this.#next.sinceMs = this.#loop.runningMs;
    this.#gate.startPolling();
    this.#schedule();
  }

  /** Counts writes that were acknowledged solo, and schedules their commit marker if markers are enabled. */
  countUnreplicated(writeCount: number): void {
    if (this.#gate.durability === 'async') return;
    const { counters } = this.#options;
    counters[SOLO_WRITES] = (counters[SOLO_WRITES] ?? 0) + writeCount;
    if (this.#permit.markerVersion < 0) return;
    this.#isMarkerDue = true;
    this.#schedule();
  }

  /** Starts the next round, or sends a commit marker that is due, unless the previous round is still running. */
  flushTurn(): void {
    this.#isScheduled = false;
    if (this.#pendingReplies > 0 || this.#covered.replies.length > 0) return;
    if (this.isWaiting) {
      this.#beginRound();
      this.#sendMarked('probe');
    } else if (this.#isMarkerDue) this.#sendMarked('alone');
  }

  /**
   * Called by the gate every few milliseconds. Tracks how long a strict master has been without a successful probe, and
   * keeps probing until one succeeds.
   */
  poll(isDemoted: boolean): void {
    if (!this.#gate.isStrictMaster) this.#probingSinceMs = -1;
    else if (this.isWaiting && this.#probingSinceMs < 0)
      this.#probingSinceMs = this.#loop.runningMs;
    if (this.isWaiting) this.#pollRounds(isDemoted);
    if (this.#probingSinceMs >= 0) this.checkReplicas();
  }

  /**
   * Ends the wait for reasons that a probe cannot see: the master was demoted, it has become solo, or the time is up.
   * Otherwise repeats a probe that the server has rejected.
   */
  #pollRounds(isDemoted: boolean): void {
    const oldest = this.#covered.replies.length > 0 ? this.#covered : this.#next;
    if (isDemoted) this.#endAll((unacked) => unacked.abort('lost'));
    // The master has become solo, or the durability `async`. `false` releases the replies as not replicated.
    else if (!this.isRequired && !this.#gate.isInDemotionGrace)
      this.#endAll((unacked) => unacked.release(false));
    else if (this.#gate.measureWaitMs(oldest.sinceMs) >= this.#timeoutMs) {
      const { address: node, logger } = this.#options;
      if (!this.#hasWarned) logger.warn({ node }, 'replica did not acknowledge writes in time');
      this.#hasWarned = true;
      // Only the oldest round fails, and it must be the covered one for `#endRound`.
      if (oldest === this.#next) this.#beginRound();
      this.#endRound((unacked) => unacked.abort('timeout'));
    } else if (oldest === this.#covered && this.#pendingReplies === 0) this.#sendMarked('probe');
  }

  get #timeoutMs(): number {
    return Math.max(this.#options.timeouts.deadlines.commandWaitMs, WAIT_MS);
  }

  /** Closes the probe connection once it is no longer needed, and otherwise applies its timeout. */
  tick(isMaster: boolean): void {
    if (!isMaster && !this.isWaiting) this.destroy();
    else if (this.#connection !== null) checkDeadline(this.#connection, WAIT_MS);
  }

  destroy(): void {
    const connection = this.#connection;
    this.#connection = null;
    this.#isMarkerDue = false;
    connection?.destroy();
  }

  /** Collects the replies to a probe, one at a time. `completed` is 0 until the last part of a reply. */
  onReplyBytes(
    _source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    this.#partialReply += bytes.toString('latin1', start, end);
    if (completed === 0) return;
    this.#replies.push(this.#partialReply);
    this.#partialReply = '';
    if (--this.#pendingReplies === 0) this.#onProbeReply();
  }

  onReplyLoss(_source: BackendConnection, count: number, loss: BackendLoss): void {
    this.#pendingReplies -= count;
    if (this.#pendingReplies === 0) this.#onMasterLost(loss);
  }

  #schedule(): void {
    if (this.#pendingReplies > 0 || this.#isScheduled) return;
    this.#isScheduled = true;
    this.#loop.flushAtTurnEnd(this);
  }

  /** Sends the commit marker, if markers are enabled, either alone or followed by a probe. */
  #sendMarked(kind: 'probe' | 'alone'): void {
    const version = this.#permit.markerVersion;
    const count = Math.max(1, this.#permit.neededCount);
    if (version !== this.#commands.version || count !== this.#commands.count) {
      const command = buildMarkerCommand(this.#options.address, version);
      const alone = version < 0 ? [] : [SELECT_INTERNAL, encodeCommand(command)];
      const probe = [...alone, ROLE, NOOP_WRITE, encodeWait(count), ROLE];
      this.#commands = { version, count, alone, probe };
    }
    this.#isMarkerDue = false;
    this.#send(this.#commands[kind]);
  }

  #send(commands: readonly Buffer[]): void {
    this.#replies.length = 0;
    this.#partialReply = '';
    this.#pendingReplies = commands.length;
    const connection = (this.#connection ??= this.#connect());
    for (const command of commands) {
      if (!connection.send(this, command)) this.onReplyLoss(connection, 1, 'unreachable');
    }
    connection.flushTurn();
  }

  #connect(): BackendConnection {
    const connection = this.#options.connect(PROBE_CONNECTION);
    connection.onLost = () => {
      // With a probe in flight, `onReplyLoss` handles the loss.
      if (this.#pendingReplies === 0) this.#onMasterLost('lost');
    };
    return connection;
  }

  /**
   * Evaluates a complete probe. The round ends if the replicas have the offset, or if the server is no longer a master.
   * After an error reply it stays open, and `poll` repeats the probe.
   */
  #onProbeReply(): void {
    // No round waits for this reply: only a marker was sent, or the round has ended meanwhile.
    if (this.#covered.replies.length === 0) {
      this.#schedule();
      return;
    }
    const replies = this.#replies;
    const [role = '', wait = ''] = [replies.at(-1), replies.at(-2)];
    // `undefined` if the first ROLE gave no offset, or if this is a follow-up with only WAIT and ROLE.
    const offset = MASTER_OFFSET.exec(replies.at(-PROBE_LENGTH) ?? '')?.[1];
    // Success shows that the replicas are alive. Even a frozen replica has the offset of an idle master, so without a
    // client's write require one byte more, which means that it has received the probe's own write.
    const isCheck =
      this.#covered.replies[0]?.isCheck === true && MASTER_OFFSET.exec(role)?.[1] !== offset;
    if (offset !== undefined) this.#offset ??= Number(offset) + Number(isCheck);
    if (role.startsWith(IS_REPLICA)) this.#endAll((unacked) => unacked.abort('lost'));
    else if (this.#offset === null) return;
    else if (this.#permit.isReplicated(listAcks(role, this.#offset))) this.#onConfirmed();
    else if (wait.startsWith(':')) {
      // Wait for one more than the replicas that have the offset already, since a needed one is not among them.
      this.#send([encodeWait(Number(wait.slice(1)) + 1), ROLE]);
    }
  }

  /** Releases the covered replies, and resumes the writes that were waiting for a successful probe. */
  #onConfirmed(): void {
    const wasHolding = this.holdsWrites;
    if (this.#gate.isStrictMaster)
      this.#confirmedUntilMs = this.#loop.clock.monotonicMs() + CONFIRMED_MS;
    this.#probingSinceMs = -1;
    this.#hasWarned = false;
    this.#endRound(releaseReplicated);
    if (wasHolding) this.#gate.wake();
  }

  /**
   * Fails all buffered replies. The next connection may reach a restarted server, whose offsets say nothing about them.
   */
  #onMasterLost(loss: BackendLoss): void {
    this.#endAll((unacked) => unacked.abort(loss === 'timeout' ? 'timeout' : 'lost'));
  }

  /** Makes the replies in `#next` the covered ones. `#covered` must be empty, and is reused as `#next`. */
  #beginRound(): void {
    [this.#covered, this.#next] = [this.#next, this.#covered];
    this.#offset = null;
    for (const unacked of this.#covered.replies) unacked.seal();
  }

  /** Applies `end`, which releases or aborts, to the covered replies, and schedules the next round. */
  #endRound(end: (unacked: AckWaiter) => void): void {
    const { replies } = this.#covered;
    for (const unacked of replies) end(unacked);
    replies.length = 0;
    if (this.isWaiting) this.#schedule();
  }

  /** Applies `end` to the replies of both the current and the next round. */
  #endAll(end: (unacked: AckWaiter) => void): void {
    this.#endRound(end);
    this.#beginRound();
    this.#endRound(end);
  }
}

/** Lists the replicas in a reply to ROLE. Slot transfers and archivers report no port, and are not replicas. */
function listAcks(role: string, offset: number): ListedAck[] {
  const acks: ListedAck[] = [];
  for (const [, host = '', port, acknowledged] of role.matchAll(REPLICA)) {
    if (port !== '0')
      acks.push({ host, port: Number(port), hasReached: Number(acknowledged) >= offset });
  }
  return acks;
}

function releaseReplicated(unacked: AckWaiter): void {
  unacked.release(true);
}

function encodeWait(replicaCount: number): Buffer {
  return encodeCommand(['WAIT', `${replicaCount}`, `${WAIT_MS}`]);
}
