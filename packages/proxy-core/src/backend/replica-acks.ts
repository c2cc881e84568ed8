// Writes that are acknowledged only when the replica has them. Replies of a master are held back until a question that was
// asked after they had come is answered: does the replica have everything up to now? One question covers the replies of all
// connections to that server, so its price is shared by all who write meanwhile:
//
//   connection 1   -- reply a --- reply b ------------------ reply d --
//   connection 2   ------- reply c ------------------------------------
//   question                          [ SWAPDB 0 0, WAIT ]    [ next …
//   to clients                                           a b c
//
// SWAPDB 0 0 changes nothing, but has a place in the replication stream, which is what WAIT of this connection waits for.

import type { Durability, NodeAddress } from '@undermoon/cluster-meta';
import { IDLE_WRITE } from '@undermoon/migration';
import { encodeCommand } from '@undermoon/resp';
import type { Logger } from '@undermoon/runtime';
import type { DataLoop } from '../event-loop/data-loop.ts';
import { REPLICA_ACKS_MISSED } from '../stats/loop-counters.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';
import type { BackendConnection, ReplySink } from './backend-connection.ts';
import type { AckSource, HeldReplies } from './held-replies.ts';
import type { BackendLoss } from './lost-replies.ts';

/** How often a silent replica is asked again. */
const ASK_AGAIN_MS = 1000;
/** How long the first question waits for a replica that is about to stop. */
const LEAVING_WAIT_MS = 100;
const ROLE = encodeCommand(['ROLE']);
/** The reply to it when a replica is connected. */
const HAS_REPLICA = /master\r\n:\d+\r\n\*[1-9]/;

export interface ReplicaAcksOptions {
  readonly address: NodeAddress;
  /**
   * How long the reply to a write waits for the replica. This is longer than a lease, so that a proxy that was cut off confirms
   * nothing.
   */
  readonly ackTimeoutMs: number;
  readonly counters: Float64Array;
  readonly logger: Logger;
  /** Opens a connection that carries only these questions. */
  connect(): BackendConnection;
}

/** Asks one master whether its replica has everything, for all connections of one event loop to it. */
export class ReplicaAcks implements AckSource, TurnFlush, ReplySink {
  readonly owner = null;
  readonly isOwnWork = true;
  durability: Durability = 'async';
  readonly #loop: DataLoop;
  readonly #options: ReplicaAcksOptions;
  readonly #question: Buffer;
  #connection: BackendConnection | null = null;
  /** Replies that the next question will be about. */
  #next: HeldReplies[] = [];
  /** Replies that the present question is about. */
  #asked: HeldReplies[] = [];
  #isAsking = false;
  #askedAtMs = 0;
  #isPlanned = false;
  /** Until this time writes do not wait, because no replica answers. */
  #aloneUntilMs = 0;
  #answer = '';
  #owed = 0;

  constructor(loop: DataLoop, options: ReplicaAcksOptions) {
    this.#loop = loop;
    this.#options = options;
    this.#question = questionOf(options.ackTimeoutMs);
  }

  get isOn(): boolean {
    return this.durability !== 'async' && this.#aloneUntilMs === 0;
  }

  get #waitedMs(): number {
    return this.#loop.nowMs - this.#askedAtMs;
  }

  cover(held: HeldReplies): void {
    this.#next.push(held);
    this.#plan();
  }

  flushTurn(): void {
    this.#isPlanned = false;
    if (!this.#isAsking) this.#ask();
    else if (this.#owed === 0) this.#askBriefly();
  }

  tick(): void {
    this.#connection?.checkDeadline(this.#options.ackTimeoutMs);
    const isDue = this.#aloneUntilMs > 0 && this.#loop.nowMs >= this.#aloneUntilMs;
    if (isDue && !this.#isAsking) this.#ask();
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
    this.#answer += bytes.toString('latin1', start, end);
    this.#owed -= completed;
    if (this.#owed === 0) this.#onAnswer(this.#answer);
  }

  onReplyLoss(_source: BackendConnection, count: number, loss: BackendLoss): void {
    this.#owed -= count;
    if (this.#owed === 0) this.#onSilence(loss);
  }

  #plan(): void {
    if (this.#isAsking || this.#isPlanned) return;
    this.#isPlanned = true;
    this.#loop.flushAtTurnEnd(this);
  }

  #ask(): void {
    const spare = this.#asked;
    this.#asked = this.#next;
    this.#next = spare;
    for (const held of this.#asked) held.seal();
    this.#isAsking = true;
    this.#askedAtMs = this.#loop.nowMs;
    // Strict writes are better off late than refused, as the replica may be back in time.
    const isLeaving = this.#loop.permit.isReplicaLeaving && this.durability === 'replicated';
    if (isLeaving) this.#askBriefly();
    else this.#send(this.#question, 2);
  }

  /**
   * Cold path: only while a replica may stop. Asks also whether it is connected. Each time takes as long as all before, so that
   * a replica that is always a little behind is found to have the writes, too.
   */
  #askBriefly(): void {
    const waitMs = Math.max(LEAVING_WAIT_MS, Math.ceil(this.#waitedMs));
    this.#send(Buffer.concat([questionOf(waitMs), ROLE]), 3);
  }

  #send(question: Buffer, replies: number): void {
    this.#answer = '';
    this.#owed = replies;
    this.#connection ??= this.#options.connect();
    if (this.#connection.request(this, replies, false, question, 0, question.length)) {
      this.#connection.flushTurn();
    } else this.#onSilence('unreachable');
  }

  #onAnswer(answer: string): void {
    const [mark = '', count = ''] = answer.split('\r\n');
    if (count.startsWith(':') && count !== ':0' && mark.startsWith('+')) {
      this.#hasReplica();
      this.#conclude((held) => held.release());
    } else if (mark.startsWith('-READONLY')) {
      // The server has become a replica, so it has refused the writes itself.
      this.#conclude((held) => held.release());
    } else if (mark.startsWith('+') && this.#isWorthWaiting(answer)) {
      this.#loop.flushAtTurnEnd(this);
    } else this.#onNoReplica(mark.startsWith('+') ? 'timeout' : mark);
  }

  /** One that may stop is waited for as long as it is connected: it may not stop after all. */
  #isWorthWaiting(answer: string): boolean {
    return HAS_REPLICA.test(answer) && this.#waitedMs < this.#options.ackTimeoutMs;
  }

  #hasReplica(): void {
    if (this.#aloneUntilMs === 0) return;
    this.#aloneUntilMs = 0;
    this.#options.logger.info({ node: this.#options.address }, 'writes wait for the replica again');
  }

  /** No replica answers, or the server does not know the question. */
  #onNoReplica(reason: string): void {
    if (this.durability === 'replicated_strict') {
      this.#conclude((held) => held.giveUp('timeout'));
      return;
    }
    const { address: node, counters, logger } = this.#options;
    if (this.#aloneUntilMs === 0) {
      logger.warn({ node, reason }, 'writes are acknowledged without a replica: none answers');
    }
    this.#aloneUntilMs = this.#loop.nowMs + ASK_AGAIN_MS;
    counters[REPLICA_ACKS_MISSED] = (counters[REPLICA_ACKS_MISSED] ?? 0) + 1;
    // Replies that came meanwhile would wait as long again, and hold up all that come behind them.
    const later = this.#next;
    this.#next = [];
    this.#conclude((held) => held.release());
    for (const held of later) {
      held.seal();
      held.release();
    }
  }

  /** The master itself does not answer, so nobody will ever know whether the replica has these writes. */
  #onSilence(loss: BackendLoss): void {
    const { state } = this.#connection ?? { state: 'closed' };
    if (state === 'closed') this.#connection = null;
    this.#conclude((held) => held.giveUp(loss === 'timeout' ? 'timeout' : 'lost'));
  }

  #conclude(end: (held: HeldReplies) => void): void {
    const asked = this.#asked;
    this.#isAsking = false;
    for (const held of asked) end(held);
    asked.length = 0;
    if (this.#next.length > 0) this.#plan();
  }
}

function questionOf(waitMs: number): Buffer {
  return Buffer.concat([IDLE_WRITE, encodeCommand(['WAIT', '1', `${waitMs}`])]);
}
