// Acknowledges writes only after the replica has them. A master's replies are buffered until a WAIT that was sent
// after their arrival succeeds. One WAIT covers the replies of all connections to that server, so concurrent writers
// share its cost:
//
//   connection 1   -- reply a --- reply b ------------------ reply d --
//   connection 2   ------- reply c ------------------------------------
//   probe                              [ SWAPDB 0 0, WAIT ]    [ next …
//   to clients                                           a b c
//
// SWAPDB 0 0 changes nothing, but it is replicated, which gives WAIT on this connection an offset to wait for.

import type { Durability, NodeAddress } from '@undermoon/cluster-meta';
import { NOOP_WRITE } from '@undermoon/migration';
import { encodeCommand } from '@undermoon/resp';
import type { Logger } from '@undermoon/runtime';
import type { DataLoop } from '../event-loop/data-loop.ts';
import { REPLICA_ACKS_MISSED } from '../stats/loop-counters.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';
import type { BackendConnection, ReplySink } from './backend-connection.ts';
import type { AckSource, UnackedReplies } from './unacked-replies.ts';
import type { BackendLoss } from './lost-replies.ts';

/** Interval between probes of an unresponsive replica. */
const PROBE_INTERVAL_MS = 1000;
/** Timeout of the first WAIT for a replica that is about to shut down. */
const LEAVING_WAIT_MS = 100;
const ROLE = encodeCommand(['ROLE']);
/** Matches the reply to ROLE from a master with a connected replica. */
const HAS_REPLICA = /master\r\n:\d+\r\n\*[1-9]/;

export interface ReplicaAcksOptions {
  readonly address: NodeAddress;
  /**
   * Maximum time for which the reply to a write waits for the replica. It exceeds the lease duration, so a
   * partitioned proxy never acknowledges the write.
   */
  readonly ackTimeoutMs: number;
  readonly counters: Float64Array;
  readonly logger: Logger;
  /** Opens a connection that is used only for WAIT. */
  connect(): BackendConnection;
}

/** Sends WAIT to one master on behalf of all of an event loop's connections to it. */
export class ReplicaAcks implements AckSource, TurnFlush, ReplySink {
  readonly owner = null;
  readonly isInternal = true;
  durability: Durability = 'async';
  readonly #loop: DataLoop;
  readonly #options: ReplicaAcksOptions;
  readonly #waitRequest: Buffer;
  #connection: BackendConnection | null = null;
  /** Replies that the next WAIT will cover. */
  #next: UnackedReplies[] = [];
  /** Replies that the in-flight WAIT covers. */
  #covered: UnackedReplies[] = [];
  #isInFlight = false;
  #sentAtMs = 0;
  #isScheduled = false;
  /** When to probe an unresponsive replica again. While it is nonzero, writes do not wait. */
  #degradedUntilMs = 0;
  #replyText = '';
  #pendingReplies = 0;

  constructor(loop: DataLoop, options: ReplicaAcksOptions) {
    this.#loop = loop;
    this.#options = options;
    this.#waitRequest = encodeWait(options.ackTimeoutMs);
  }

  get isOn(): boolean {
    return this.durability !== 'async' && this.#degradedUntilMs === 0;
  }

  get #waitedMs(): number {
    return this.#loop.nowMs - this.#sentAtMs;
  }

  cover(unacked: UnackedReplies): void {
    this.#next.push(unacked);
    this.#schedule();
  }

  flushTurn(): void {
    this.#isScheduled = false;
    if (!this.#isInFlight) this.#sendWait();
    else if (this.#pendingReplies === 0) this.#sendShortWait();
  }

  tick(): void {
    this.#connection?.checkDeadline(this.#options.ackTimeoutMs);
    const isDue = this.#degradedUntilMs > 0 && this.#loop.nowMs >= this.#degradedUntilMs;
    if (isDue && !this.#isInFlight) this.#sendWait();
  }

  destroy(): void {
    this.#connection?.destroy();
  }

  onReplyBytes(
    _source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    this.#replyText += bytes.toString('latin1', start, end);
    this.#pendingReplies -= completed;
    if (this.#pendingReplies === 0) this.#onReply(this.#replyText);
  }

  onReplyLoss(_source: BackendConnection, count: number, loss: BackendLoss): void {
    this.#pendingReplies -= count;
    if (this.#pendingReplies === 0) this.#onMasterLost(loss);
  }

  #schedule(): void {
    if (this.#isInFlight || this.#isScheduled) return;
    this.#isScheduled = true;
    this.#loop.flushAtTurnEnd(this);
  }

  #sendWait(): void {
    const spare = this.#covered;
    this.#covered = this.#next;
    this.#next = spare;
    for (const unacked of this.#covered) unacked.seal();
    this.#isInFlight = true;
    this.#sentAtMs = this.#loop.nowMs;
    // In strict mode a delay is better than an error, since the replica may come back in time.
    const isLeaving = this.#loop.permit.isReplicaLeaving && this.durability === 'replicated';
    if (isLeaving) this.#sendShortWait();
    else this.#send(this.#waitRequest, 2);
  }

  /**
   * Cold path: only while the replica may be shutting down. Sends a short WAIT, plus ROLE to check that the replica
   * is still connected. The timeout doubles with each attempt, so a replica with constant lag succeeds eventually.
   */
  #sendShortWait(): void {
    const waitMs = Math.max(LEAVING_WAIT_MS, Math.ceil(this.#waitedMs));
    this.#send(Buffer.concat([encodeWait(waitMs), ROLE]), 3);
  }

  #send(request: Buffer, replies: number): void {
    this.#replyText = '';
    this.#pendingReplies = replies;
    this.#connection ??= this.#options.connect();
    if (this.#connection.request(this, replies, false, request, 0, request.length)) {
      this.#connection.flushTurn();
    } else this.#onMasterLost('unreachable');
  }

  #onReply(replyText: string): void {
    const [mark = '', count = ''] = replyText.split('\r\n');
    if (count.startsWith(':') && count !== ':0' && mark.startsWith('+')) {
      this.#onReplicaAck();
      this.#finish((unacked) => unacked.release());
    } else if (mark.startsWith('-READONLY')) {
      // The server has become a replica, so it has rejected the writes itself.
      this.#finish((unacked) => unacked.release());
    } else if (mark.startsWith('+') && this.#isWorthWaiting(replyText)) {
      this.#loop.flushAtTurnEnd(this);
    } else this.#onNoReplica(mark.startsWith('+') ? 'timeout' : mark);
  }

  /** Keeps waiting while the replica is connected, since it may not shut down after all. */
  #isWorthWaiting(replyText: string): boolean {
    return HAS_REPLICA.test(replyText) && this.#waitedMs < this.#options.ackTimeoutMs;
  }

  #onReplicaAck(): void {
    if (this.#degradedUntilMs === 0) return;
    this.#degradedUntilMs = 0;
    this.#options.logger.info(
      { node: this.#options.address },
      'replica recovered; writes wait for its acknowledgement again',
    );
  }

  /** Handles a WAIT that timed out or that the server rejected. */
  #onNoReplica(reason: string): void {
    if (this.durability === 'replicated_strict') {
      this.#finish((unacked) => unacked.abort('timeout'));
      return;
    }
    const { address: node, counters, logger } = this.#options;
    if (this.#degradedUntilMs === 0) {
      logger.warn(
        { node, reason },
        'replica not responding; acknowledging writes without replication',
      );
    }
    this.#degradedUntilMs = this.#loop.nowMs + PROBE_INTERVAL_MS;
    counters[REPLICA_ACKS_MISSED] = (counters[REPLICA_ACKS_MISSED] ?? 0) + 1;
    // Also release the replies that arrived in the meantime, which would otherwise wait for another full timeout.
    const later = this.#next;
    this.#next = [];
    this.#finish((unacked) => unacked.release());
    for (const unacked of later) {
      unacked.seal();
      unacked.release();
    }
  }

  /** Handles a lost reply from the master. Replication of the covered writes can no longer be confirmed. */
  #onMasterLost(loss: BackendLoss): void {
    const { state } = this.#connection ?? { state: 'closed' };
    if (state === 'closed') this.#connection = null;
    this.#finish((unacked) => unacked.abort(loss === 'timeout' ? 'timeout' : 'lost'));
  }

  #finish(end: (unacked: UnackedReplies) => void): void {
    const covered = this.#covered;
    this.#isInFlight = false;
    for (const unacked of covered) end(unacked);
    covered.length = 0;
    if (this.#next.length > 0) this.#schedule();
  }
}

function encodeWait(waitMs: number): Buffer {
  return Buffer.concat([NOOP_WRITE, encodeCommand(['WAIT', '1', `${waitMs}`])]);
}
