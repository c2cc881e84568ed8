// Acknowledges writes only after every needed replica has them. A receipt is a message that the proxy publishes on the
// master, which replicates it in order with the writes. The proxy subscribes to it on each replica, so its arrival
// proves that this replica has executed all that the master had executed before it:
//
//   proxy -> master     [ SET a, SET b, receipt 7 ]
//   master -> proxy          replies, which are buffered
//   master -> replica        [ SET a, SET b, receipt 7 ]
//   replica -> proxy                                    receipt 7
//   proxy -> clients                                              replies
//
// Covering  Receipts are numbered as they are issued. One covers the commands in front of it on its own connection (a
//           stream), and the replies that had arrived on any connection before it was issued.
// Sending   A batch of writes on a shared connection ends with a receipt. All other replies that have to wait get one
//           on a separate connection, after they have arrived.
// Loss      A receipt is lost in a full sync, or while a subscription is down, so another is sent when one is overdue.
// Process   Receipts count only from the replica's process, and only for replies of the master's process since its
//           last promotion.
// Leases    The leases also show how far the replicas are, only much later. They stand in for receipts that a server's
//           ACL or the network does not allow, and are renewed more often meanwhile.
// Markers   If the master has an AOF, a commit marker precedes each receipt (see commit-marker.ts). A solo master sends
//           only the marker, and its replies do not wait for it.
// Strict    With `replicated_strict`, a write is sent only if the replicas have confirmed something recently. Otherwise
//           it waits for that at the gate. After `commandWaitMs`, writes fail without being sent, and receipts continue
//           until the replicas are back.
//
// A needed replica is one that the master's permit lists (see `ServerPermit`). A master without any is solo. A strict
// master is one with the durability `replicated_strict`.

import { randomBytes } from 'node:crypto';
import type { Durability } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import type { DataLoop } from '../event-loop/data-loop.ts';
import { type PermitView, readUptimeMs } from '../event-loop/server-permits.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';
import { ReceiptChannel, STREAMS_MAX } from '../protocol/receipt.ts';
import { SOLO_WRITES } from '../stats/loop-counters.ts';
import { AckQueue, NO_WAITER } from './ack-queue.ts';
import type { AckSource, AckWaiter, EncodedCommands, ReceiptStream } from './ack-waiter.ts';
import type { BackendTimeouts } from './backend-timeouts.ts';
import type { BackendLoss } from './lost-replies.ts';
import {
  OWN_STREAM,
  type PublisherListener,
  type PublisherOptions,
  ReceiptPublisher,
} from './receipt-publisher.ts';
import type { SubscriptionListener, SubscriptionOptions } from './receipt-subscription.ts';
import { ReplicaReceipts } from './replica-receipts.ts';

/** A receipt is overdue after two ticks. No wait times out earlier. */
const OVERDUE_MS = 150;
/** How long a confirmation counts as recent for a strict master. */
const CONFIRMED_MS = 1000;
/** The leases of an idle master confirm its replicas twice within a second, each time up to the previous renewal. */
const ALIVE_MS = 2500;
/** For how long the leases are renewed more often after they have stood in for a receipt. */
const HURRY_MS = 60_000;

export interface ReplicaAcksOptions extends PublisherOptions, SubscriptionOptions {
  readonly timeouts: BackendTimeouts;
  readonly counters: Float64Array;
  readonly logger: Logger;
}

/** The part of `ServerGate` that the acknowledgements need. */
interface Gate {
  readonly durability: Durability;
  readonly isOpen: boolean;
  /** True for a while after a demotion. Replies may then be delivered only if the replicas confirm them. */
  readonly isInDemotionGrace: boolean;
  readonly isStrictMaster: boolean;
  /** Returns the time since `sinceMs`, or since the last reply of a master that is working off a long queue. */
  measureWaitMs(sinceMs: number): number;
  /** Resumes the connections that wait at the gate, without waiting for its next poll. */
  wake(): void;
  /** Calls `poll` at short intervals while `isWaiting` is true. */
  startPolling(): void;
}

/** A receipt that the master had executed, or denied, by this `readUptimeMs`. */
interface SentReceipt {
  number: number;
  atMs: number;
}

/** Confirms the replication of writes to one master, on behalf of all of an event loop's connections to it. */
export class ReplicaAcks implements AckSource, TurnFlush, PublisherListener, SubscriptionListener {
  readonly #loop: DataLoop;
  readonly #gate: Gate;
  readonly #permit: PermitView;
  readonly #options: ReplicaAcksOptions;
  readonly #publisher: ReceiptPublisher;
  readonly #receipts: ReplicaReceipts;
  /** The waits by stream, and the IDs of the streams that are closed. */
  readonly #queues: AckQueue[] = [new AckQueue(OWN_STREAM)];
  readonly #freeStreams: number[] = [];
  /** The number of the last receipt that was issued. */
  #issued = 0;
  /** The highest number that has arrived from all needed replicas, or that their leases have confirmed. */
  #confirmed = 0;
  /** The waits whose `nextReceipt` is at most this began before a restart or a promotion, and can only fail. */
  #voidUpTo = 0;
  #promotionCount = 0;
  /** The last receipt on the separate connection, and the one that the leases have to confirm next. */
  readonly #lastSent: SentReceipt = { number: 0, atMs: 0 };
  readonly #awaited: SentReceipt = { number: 0, atMs: 0 };
  /** What has to be sent on that connection, and the `DataLoop.runningMs` at which a receipt last was. */
  #isReceiptDue = false;
  #isMarkerDue = false;
  #sentAtMs = 0;
  /** True while a call of `flushTurn` is due. */
  #isScheduled = false;
  /** For a strict master: the monotonic time at which the last confirmation ceases to be recent. */
  #confirmedUntilMs = -Infinity;
  /** For a strict master: the `DataLoop.runningMs` since which it has waited without a confirmation, or -1. */
  #waitingSinceMs = -1;
  /** The warning that was last logged. It is not repeated until a receipt has arrived. */
  #warning = '';
  /** How often the leases have confirmed a wait since a receipt last has. */
  #leasedCount = 0;

  constructor(loop: DataLoop, gate: Gate, permit: PermitView, options: ReplicaAcksOptions) {
    this.#loop = loop;
    this.#gate = gate;
    this.#permit = permit;
    this.#options = options;
    const channel = new ReceiptChannel(randomBytes(9).toString('base64url'));
    this.#publisher = new ReceiptPublisher(permit, channel, this, options);
    this.#receipts = new ReplicaReceipts(loop, permit, channel, this, options);
  }

  /** True if replies to writes must wait for replicas: always if strict, and with `replicated` unless solo. */
  get isRequired(): boolean {
    const { durability } = this.#gate;
    return durability === 'replicated' ? this.#permit.neededCount > 0 : durability !== 'async';
  }

  /** True while writes wait unsent, because a strict master has had no recent confirmation. */
  get holdsWrites(): boolean {
    return this.#gate.isStrictMaster && this.#loop.clock.monotonicMs() >= this.#confirmedUntilMs;
  }

  /** True once a strict master has been without a confirmation for so long that writes are rejected unsent. */
  get refusesWrites(): boolean {
    if (this.#waitingSinceMs < 0) return false;
    return (
      this.#loop.runningMs - this.#waitingSinceMs >= this.#timeoutMs && this.#gate.isStrictMaster
    );
  }

  /** True if receipts cannot be sent, or cannot arrive from some replica. */
  get isImpeded(): boolean {
    return this.#publisher.denial !== null || this.#receipts.failed !== undefined;
  }

  get areReplicasAlive(): boolean {
    return readUptimeMs() - this.#permit.replicatedAtMs < ALIVE_MS;
  }

  get isWaiting(): boolean {
    return this.#findOldestMs() < Infinity;
  }

  /** Sends a receipt, unless one is awaited. */
  checkReplicas(): void {
    if (!this.isWaiting) this.cover(NO_WAITER, 0);
  }

  cover(waiter: AckWaiter, position: number, writeCount = 0): void {
    this.#checkPromotion();
    const next = this.#issued + 1;
    this.#queues[OWN_STREAM]!.push(waiter, position, next, next, this.#loop.runningMs, writeCount);
    this.#gate.startPolling();
    this.#requestReceipt();
  }

  useStream(stream: ReceiptStream | null): ReceiptStream | null {
    if (!this.isRequired || this.holdsWrites || !this.#gate.isOpen) return null;
    // The separate connection finds out which command the master accepts, and serves the leases.
    if (this.#confirmed === 0 || this.isImpeded) return null;
    return stream ?? this.#openStream();
  }

  closeStream({ id }: ReceiptStream): void {
    this.#queues[id]!.clear();
    this.#freeStreams.push(id);
  }

  issueReceipt({ id }: ReceiptStream, database: number): EncodedCommands {
    this.#receipts.open();
    this.#queues[id]!.lastReceipt = ++this.#issued;
    return this.#publisher.encode(id, this.#issued, database);
  }

  hasArrived({ id }: ReceiptStream): boolean {
    return this.#receipts.getArrived(id) >= this.#queues[id]!.lastReceipt;
  }

  awaitReceipt(
    { id }: ReceiptStream,
    waiter: AckWaiter,
    position: number,
    writeCount: number,
  ): void {
    const queue = this.#queues[id]!;
    const nowMs = this.#loop.runningMs;
    this.#checkPromotion();
    queue.push(waiter, position, queue.lastReceipt, this.#issued + 1, nowMs, writeCount);
    this.#gate.startPolling();
  }

  /** Counts writes that were acknowledged solo, and schedules their commit marker if markers are enabled. */
  countUnreplicated(writeCount: number): void {
    if (this.#gate.durability === 'async') return;
    this.#options.counters[SOLO_WRITES]! += writeCount;
    if (this.#permit.markerVersion < 0) return;
    this.#isMarkerDue = true;
    this.#schedule();
  }

  /** Sends what is due on the separate connection. While the master has not replied there, the requests add up. */
  flushTurn(): void {
    this.#isScheduled = false;
    if (this.#publisher.isBusy || !(this.#isReceiptDue || this.#isMarkerDue)) return;
    const receipt = this.#isReceiptDue ? ++this.#issued : 0;
    this.#isReceiptDue = this.#isMarkerDue = false;
    if (receipt > 0) {
      this.#sentAtMs = this.#loop.runningMs;
      this.#receipts.open();
    }
    this.#publisher.send(receipt);
  }

  onSent(receipt: number): void {
    if (receipt > 0) {
      this.#lastSent.number = receipt;
      this.#lastSent.atMs = readUptimeMs();
    }
    if (this.#isReceiptDue || this.#isMarkerDue) this.#schedule();
  }

  onSubscribed(): void {
    // The reply to a batch whose receipt it has missed may be on its way, and is then covered once it is overdue.
    if (this.isWaiting) this.#requestReceipt();
  }

  onReceipts(): void {
    const arrived = this.#receipts.getArrived();
    if (arrived > this.#confirmed) {
      this.#warning = '';
      this.#leasedCount = 0;
    }
    this.#confirm(arrived);
  }

  /** Fails all waits. A later receipt may pass through a restarted server, and would say nothing about them. */
  onMasterLost(loss: BackendLoss): void {
    this.#endAll(loss === 'timeout' ? 'timeout' : 'lost');
  }

  /** Like `onMasterLost`, but notifies no waiter during the call. */
  onMasterChanged(): void {
    this.#voidUpTo = ++this.#issued;
  }

  /**
   * Called by the gate at short intervals. Tracks how long a strict master has been without a confirmation, and
   * keeps sending receipts until it has one.
   */
  poll(isDemoted: boolean): void {
    if (!this.#gate.isStrictMaster) this.#waitingSinceMs = -1;
    else if (this.isWaiting && this.#waitingSinceMs < 0)
      this.#waitingSinceMs = this.#loop.runningMs;
    if (this.isWaiting) {
      if (isDemoted) this.#endAll('lost');
      // The master has become solo, or the durability `async`.
      else if (!this.isRequired && !this.#gate.isInDemotionGrace) this.#endAll('unreplicated');
      else this.#pollWaits();
    }
    if (this.#waitingSinceMs >= 0) this.checkReplicas();
  }

  /** Closes the connections once they are no longer needed, and otherwise applies their timeout. */
  tick(isMaster: boolean): void {
    if (!isMaster && !this.isWaiting) return this.destroy();
    this.#receipts.update();
    this.#publisher.tick();
  }

  destroy(): void {
    this.#isReceiptDue = this.#isMarkerDue = false;
    this.#receipts.close();
    this.#publisher.close();
  }

  get #timeoutMs(): number {
    return Math.max(this.#options.timeouts.deadlines.commandWaitMs, OVERDUE_MS);
  }

  /** Returns the `DataLoop.runningMs` at which the oldest wait began, or `Infinity` if there is none. */
  #findOldestMs(): number {
    let oldestMs = Infinity;
    for (let id = 0; id < this.#queues.length; id++)
      oldestMs = Math.min(oldestMs, this.#queues[id]!.oldest?.sinceMs ?? Infinity);
    return oldestMs;
  }

  /** A server that has been a replica may have replaced its data. */
  #checkPromotion(): void {
    const { promotionCount } = this.#permit;
    if (promotionCount !== this.#promotionCount) this.onMasterChanged();
    this.#promotionCount = promotionCount;
  }

  #openStream(): ReceiptStream | null {
    const id = this.#freeStreams.pop() ?? this.#queues.length;
    return id < STREAMS_MAX ? (this.#queues[id] ??= new AckQueue(id)) : null;
  }

  #requestReceipt(): void {
    this.#isReceiptDue = true;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#publisher.isBusy || this.#isScheduled) return;
    this.#isScheduled = true;
    this.#loop.flushAtTurnEnd(this);
  }

  /** Releases all that the receipts so far cover, and resumes the writes that were waiting for a confirmation. */
  #confirm(number: number): void {
    this.#checkPromotion();
    const isNew = number > this.#confirmed;
    const wasHolding = isNew && this.holdsWrites;
    if (isNew) {
      this.#confirmed = number;
      this.#waitingSinceMs = -1;
      if (this.#gate.isStrictMaster)
        this.#confirmedUntilMs = this.#loop.clock.monotonicMs() + CONFIRMED_MS;
    }
    for (let id = 0; id < this.#queues.length; id++) {
      const queue = this.#queues[id]!;
      if (queue.oldest === null) continue;
      const arrived = this.#receipts.getArrived(id);
      for (let wait = queue.oldest; wait !== null; wait = queue.oldest) {
        if (wait.nextReceipt <= this.#voidUpTo) queue.abort('lost');
        else if (wait.receipt <= arrived || wait.nextReceipt <= this.#confirmed)
          queue.release(true);
        else break;
      }
    }
    if (wasHolding) this.#gate.wake();
  }

  // Cold path: once per poll.
  /** Handles what no receipt announces: a replica that is no longer needed, a receipt that is lost, and the timeout. */
  #pollWaits(): void {
    this.#receipts.open();
    this.onReceipts();
    const nowMs = this.#loop.runningMs;
    const oldestMs = this.#findOldestMs();
    if (nowMs - oldestMs < OVERDUE_MS && !this.isImpeded) return;
    this.#confirmByLeases();
    if (this.#gate.measureWaitMs(oldestMs) >= this.#timeoutMs) this.#expire();
    if (nowMs - Math.max(oldestMs, this.#sentAtMs) < OVERDUE_MS || this.#publisher.isBusy) return;
    if (this.#publisher.denial === null) this.#receipts.checkSilence();
    this.#sentAtMs = nowMs;
    this.#publisher.checkRole();
    this.#requestReceipt();
  }

  // Cold path: only while receipts are overdue or impeded.
  /** Treats a receipt as arrived once the replicas have all that the master had after it. */
  #confirmByLeases(): void {
    const awaited = this.#awaited;
    if (awaited.number <= this.#confirmed) Object.assign(awaited, this.#lastSent);
    if (awaited.number <= this.#confirmed || this.#permit.replicatedAtMs <= awaited.atMs) return;
    const { failed } = this.#receipts;
    const reason = this.#publisher.denial ?? failed?.problem;
    // The first time, a lease may only have been faster than the subscription on a replica that has come back.
    if (this.#leasedCount++ > 0 && typeof reason === 'string') {
      const fields = { replica: failed?.address, reason };
      this.#warn('writes are slow, because receipts do not arrive', fields);
      this.#permit.hurryUntil(readUptimeMs() + HURRY_MS);
    }
    this.#confirm(awaited.number);
  }

  // Cold path: only while no replica responds.
  #expire(): void {
    const isLate = ({ oldest }: AckQueue): boolean =>
      oldest !== null && this.#gate.measureWaitMs(oldest.sinceMs) >= this.#timeoutMs;
    for (const queue of this.#queues) {
      while (isLate(queue)) {
        this.#warn('replica did not acknowledge writes in time');
        queue.abort('timeout');
      }
    }
  }

  // Cold path: once per lost master or replica.
  /** Ends the current waits, but not those that their waiters begin in response. */
  #endAll(outcome: 'lost' | 'timeout' | 'unreplicated'): void {
    const last = ++this.#issued;
    for (const queue of this.#queues) {
      for (
        let wait = queue.oldest;
        wait !== null && wait.nextReceipt <= last;
        wait = queue.oldest
      ) {
        if (outcome === 'unreplicated') {
          this.countUnreplicated(wait.writeCount);
          queue.release(false);
        } else queue.abort(outcome);
      }
    }
  }

  // Cold path: only during a fault.
  #warn(message: string, fields: object = {}): void {
    const { address: node, logger } = this.#options;
    if (message !== this.#warning) logger.warn({ node, ...fields }, message);
    this.#warning = message;
  }
}
