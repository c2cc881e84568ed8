import type { LostUnit } from '../backend/resend-rules.ts';
import { isOutageError } from '../stats/error-classes.ts';
import { type DueOutput, ReplyOrder } from './reply-order.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { type ResendingClient, resendLost } from '../forwarding/resend-lost.ts';
import { recordRedirect } from '../forwarding/sticky-redirects.ts';
import { checkForNoScript, hideMirror } from '../forwarding/script-errors.ts';
import { noteMiss } from '../forwarding/script-misses.ts';
import { failClient } from '../request/fail-client.ts';
import { ClientSending } from './client-sending.ts';
import { REPLY_PART_BYTES } from '../event-loop/large-replies.ts';
import { ERROR_REPLIES, INTERNAL_ERROR_REPLIES } from '../stats/loop-counters.ts';
import type { ClientTracking } from '../request/client-tracking.ts';
import { lossReply } from '../backend/loss-reply.ts';
import type { BackendLoss, FailedReply } from '../backend/lost-replies.ts';
import type { ReservedReply } from '../request/client.ts';
import type { Client } from '../request/context.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';
import { Block } from '../protocol/block-pool.ts';
import type { ReplyMerger } from '../protocol/command-splitter.ts';
import { replyBytesMax, tooLargeReply } from '../request/buffering-sink.ts';
import type { PendingInput } from './pending-input.ts';
import { SLAB_BYTES } from '../sockets/slab.ts';
import { PushQueue, type PushTarget } from './push-queue.ts';
import { checkForDemotion } from '../request/refresh-topology.ts';
import type { Binding } from '../protocol/binding.ts';

const ERROR_MARKER = 0x2d;
/** Limits a client's split commands in flight by the expected size of their replies, and to 256 in any case. */
const SPLITS_BYTES_MAX = 1_048_576;
const SPLIT_BYTES_MIN = SPLITS_BYTES_MAX / 256;
/** A pipeline window slides only while at most this many times its size waits for the replicas, which may be slow. */
const PASSED_WINDOWS_MAX = 2;

/**
 * Tracks a client's pending replies and delivers them in request order. See `ClientBase` for the public members.
 *
 * While all pending replies come from one backend connection (`#source`), they are in order already and go straight to
 * the output. As soon as there is a second source, which may be the proxy itself, a `ReplyOrder` sorts them until no
 * reply is pending. A reply is "cut" while only its beginning has been passed on; nothing else may be written to the
 * client until the rest has followed.
 */
export abstract class ClientReplies
  extends ClientSending
  implements ResendingClient, DueOutput, PushTarget, TurnFlush
{
  /** The state of CLIENT TRACKING, or `null` if it is off. A tracking client has backend connections of its own. */
  tracking: ClientTracking | null = null;
  /** True if the client has closed its side after waiting in vain. See `backend/abandoned-writes.ts`. */
  hasGivenUp = false;
  /** The `DataLoop.runningMs` at which a reply, or a part of one, last arrived. */
  protected repliedMs = 0;
  /** Copies of the commands in flight, so that the slow log can name this client. `null` until one may be slow. */
  protected pendingInput: PendingInput | null = null;
  /** The connection that owes all pending replies of servers, or `null` if there are several or none does. */
  onlyBackend: BackendConnection | null = null;
  /** Number of commands without a complete reply, including `#deferred`. A split command counts once. */
  #pendingReplies = 0;
  /** Number of pending replies that the proxy itself will produce later. */
  #deferred = 0;
  /** Index of the shared backend connection in use. It does not change while replies are pending. */
  #connectionIndex = 0;
  /** Replaces a connection that the server has rejected. Like the index, it is kept while replies are pending. */
  #detour: Detour | null = null;
  /** The connection that owes all pending replies. Meaningful only while some are pending and `#order` is `null`. */
  #source: BackendConnection | null = null;
  /** Set while the pending replies have several sources. Cleared when the last one has arrived. */
  #order: ReplyOrder<BackendConnection> | null = null;
  /** Keeps the `ReplyOrder` while it is not in use. */
  #spareOrder: ReplyOrder<BackendConnection> | null = null;
  /** When `flushTurn` is scheduled: not at all, within a few milliseconds, or at the end of this event loop turn. */
  #flush: 'never' | 'soon' | 'turn' = 'never';
  /** True if the client has sent more commands while replies were pending. */
  protected isOverlapping = false;
  /** Number of backend connections that apply backpressure to this client. Each calls `onBackendDrain` once. */
  #fullBackends = 0;
  /** True if the output so far ends in the middle of a reply. Used only while there is no `ReplyOrder`. */
  #isCut = false;
  /** The push frames, such as Pub/Sub messages, that wait to be written. `null` until the first one. */
  #pushes: PushQueue | null = null;
  /** Ends the wait of `parkForWindow`, with the connection that replied last. `null` while the window has room. */
  #openWindow: ((source: BackendConnection | null) => void) | null = null;

  /** This same object, with the members that `ClientConnection` adds. */
  abstract readonly underlying: Client;
  /** Called when the last pending reply has been delivered. */
  protected abstract onRepliesDrained(): void;

  /** Number of replies that the client is waiting for. */
  get pendingReplies(): number {
    return this.#pendingReplies;
  }

  /** True while a backend that the client has sent to applies backpressure. */
  protected get isBackendFull(): boolean {
    return this.#fullBackends > 0;
  }

  /** Size of the replies that are buffered behind earlier ones. */
  protected get bufferedBytes(): number {
    return this.heldBytes + (this.#order === null ? 0 : this.#order.bufferedBytes);
  }

  get outputBytes(): number {
    return this.bufferedBytes + this.sendingBytes + (this.#pushes?.bufferedBytes ?? 0);
  }

  get isMidReply(): boolean {
    if (this.#pendingReplies === 0) return false;
    return this.#order === null ? this.#isCut : this.#order.isCut;
  }

  /** Queues a push frame, which must not be modified afterwards. It is written between any two replies. */
  push(frame: Uint8Array): void {
    if (this.isClosed) return;
    const pushes = (this.#pushes ??= new PushQueue(this.context.loop, this));
    pushes.add(frame);
    this.limitOutput(this.outputBytes - this.sharedBytes);
  }

  /** Sends a push frame from `source`, such as an invalidation, at its original position among that one's replies. */
  pushBehind(source: BackendConnection, frame: Uint8Array): void {
    // If a reply from another connection is half written, the frame needs a `ReplyOrder` to wait behind it.
    const isElsewhere = this.#order === null && this.isMidReply && source !== this.#source;
    const isBetween = this.isMuted || this.isSendingInParts;
    const order = isElsewhere && !isBetween ? this.#enterOrder() : this.#order;
    // The frame's position is irrelevant if replies are being dropped or no backend has any pending.
    if (this.isClosed || isBetween) this.push(frame);
    else if (order === null) this.context.loop.output.append(this, frame, 0, frame.length);
    else {
      order.pushBehind(source, frame);
      this.limitBuffered(order.bufferedBytes);
    }
  }

  /** With `isForced`, writes the frames even if the socket is backlogged. */
  flushPushes(isForced: boolean = true): void {
    this.#pushes?.flush(isForced);
  }

  /** Returns the client's connection to a backend. It changes only while no reply is pending, to preserve order. */
  getBackend(group: BackendGroup, slot: number): BackendConnection {
    if (this.tracking !== null) return this.tracking.getConnection(group);
    const { protocol, binding, usesReadQueue } = this.session;
    // Each shard of another proxy has its own connections, and so do reads in the replicated modes.
    const queue = group.getQueue(slot, usesReadQueue);
    const isIdle = this.#pendingReplies === 0;
    if (isIdle) this.#connectionIndex = this.#chooseIndex(group, queue);
    const connection = group.connection(protocol, this.#connectionIndex, binding, queue);
    if (isIdle) this.#detour = connection.hasFailedToConnect ? findDetour(connection) : null;
    return this.#detour?.from === connection ? this.#detour.to : connection;
  }

  /** Chooses the shared connection for the next batch: the session's usual one, unless that would delay the client. */
  #chooseIndex(group: BackendGroup, queue: number): number {
    const { lane, protocol, binding } = this.session;
    const index = lane % this.context.sharedConnectionCount;
    const { reader, hasFailedToConnect } = group.connection(protocol, index, binding, queue);
    // A congested connection is busy with a large or slow reply. `isolatesClients` means that the server's limits could
    // close a shared connection because of one client.
    const isAvoided = reader.isCongested || hasFailedToConnect || group.isolatesClients;
    return isAvoided ? group.findBetterIndex(protocol, index, binding, queue) : index;
  }

  /** Like `getBackend`, for any binding. Commands with different bindings are not ordered. */
  getBackendIn(group: BackendGroup, slot: number, binding: Binding): BackendConnection {
    const { session } = this;
    if (binding === session.binding) return this.getBackend(group, slot);
    return this.connectionTo(group, slot, session.protocol, binding);
  }

  /** Returns the shared connection with the client's current index, without choosing a new one. */
  connectionTo(
    group: BackendGroup,
    slot: number,
    protocol: 2 | 3,
    binding: Binding,
  ): BackendConnection {
    const queue = group.getQueue(slot, this.session.usesReadQueue);
    return group.connection(protocol, this.#connectionIndex, binding, queue);
  }

  /**
   * Sends the `count` commands in `bytes[start, end)`, and expects their replies.
   * @param mayRunLua `false` spares the backend connection its search for scripts.
   * @returns `false` if the backend takes no commands now. The caller must then reply with an error.
   */
  forward(
    backend: BackendConnection,
    count: number,
    bytes: Buffer,
    start: number,
    end: number,
    mayRunLua = true,
  ): boolean {
    const isSingleSource = this.#pendingReplies === 0 || this.#source === backend;
    const order = this.#order;
    // The backend may deliver these replies together with the previous ones only if no other reply belongs in between.
    const canMerge = order === null ? isSingleSource : order.continues(backend);
    if (!backend.request(this, count, canMerge, bytes, start, end, mayRunLua)) return false;
    this.#expect(backend, count, isSingleSource);
    return true;
  }

  /** Reserves the place of replies that another object receives from `backend` and passes to `onReplyBytes`. */
  expectReplies(backend: BackendConnection, count = 1): void {
    this.#expect(backend, count, this.#pendingReplies === 0 || this.#source === backend);
  }

  get hasSplits(): boolean {
    return this.#order !== null && this.#order.splitCount > 0;
  }

  /** Makes the replies that are added until `endSplit` the parts of one reply. */
  beginSplit(merger: ReplyMerger): void {
    (this.#order ?? this.#enterOrder()).beginSplit(merger);
  }

  endSplit(): void {
    const order = this.#order;
    if (order === null) return;
    order.endSplit();
    // The parts of a reply are buffered until the slowest server has sent its own. To bound that memory, stop taking
    // commands once the split commands in flight are expected to need too much.
    const expectedBytes = order.splitCount * Math.max(order.mergedBytes, SPLIT_BYTES_MIN);
    if (expectedBytes > SPLITS_BYTES_MAX) this.underlying.holdInput();
    if (this.#pendingReplies > 0) return;
    // No part could be sent.
    order.advance();
    this.#order = null;
  }

  /** Sends one of the proxy's own replies, behind those that are pending. The bytes must not be modified afterwards. */
  reply(bytes: Buffer): void {
    if (this.isClosed) return;
    // Rendering a reply such as that to CLIENT LIST takes far longer than reading its command.
    this.context.loop.budget.charge(bytes.length);
    if (bytes[0] === ERROR_MARKER) this.#recordError(bytes);
    if (this.#pendingReplies === 0 && this.#order === null) {
      this.context.loop.output.appendShared(this, bytes);
      return;
    }
    const order = this.#order ?? this.#enterOrder();
    order.pushLocal(bytes);
    this.limitBuffered(order.bufferedBytes);
  }

  #countError(
    bytes: Buffer,
    start: number,
    end: number,
    source: BackendConnection | null = null,
  ): void {
    const { writeOrder } = this.session;
    this.meter.countError(bytes, start, end, source);
    if (writeOrder.hasWrites && isOutageError(bytes, start, end)) writeOrder.recordFailure();
  }

  #recordError(error: Buffer): void {
    this.context.counters[this.session.isInternal ? INTERNAL_ERROR_REPLIES : ERROR_REPLIES]!++;
    this.#countError(error, 0, error.length);
    // If this redirects another proxy, its later commands for the slot must be redirected too, to stay in order.
    recordRedirect(this.underlying, error);
  }

  // Cold path: only for replies that the proxy assembles.
  reserveReply(): ReservedReply {
    const order = this.#order ?? this.#enterOrder();
    const fill = order.reserve();
    let heldBytes = 0;
    this.onlyBackend = null;
    this.#pendingReplies++;
    return {
      hold: (bytes) => {
        heldBytes += bytes;
        this.limitBuffered((order.bufferedBytes += bytes));
      },
      fill: (reply) => {
        const isBlock = reply instanceof Block;
        const { arena, output } = this.context.loop;
        if (this.isClosed) return isBlock ? arena.blocks.release(reply) : undefined;
        if (!isBlock && reply[0] === ERROR_MARKER) this.#recordError(reply);
        this.session.window.replyBytes += isBlock ? reply.end - reply.start : reply.length;
        order.bufferedBytes -= heldBytes;
        fill(reply);
        this.#emit(order, 1);
        this.settle(1);
        if (!isBlock) output.flushAfterPromises();
        if (!this.isReading) this.updateReading();
      },
    };
  }

  /** Counts a pending reply that the proxy will produce itself. `settleDeferred` completes it. */
  protected expectDeferred(): void {
    this.#pendingReplies++;
    this.#deferred++;
  }

  protected settleDeferred(): void {
    this.#deferred--;
    this.settle(1);
  }

  /**
   * Sends a reply that may be shared between clients and must not be modified. A large one stays pending until its
   * last part is written.
   */
  protected replyShared(bytes: Buffer): void {
    if (bytes.length <= REPLY_PART_BYTES) {
      this.reply(bytes);
      return;
    }
    this.#pendingReplies++;
    // Nothing else may be written between the parts.
    this.#isCut = true;
    this.sendInParts(bytes);
  }

  /** Completes a large reply of `replyShared`, and writes the push frames that have waited for its end. */
  protected onLastPart(): void {
    this.#isCut = false;
    this.#pushes?.flush();
    this.settle(1);
    this.context.loop.output.flush();
  }

  /** Receives `bytes[start, end)` from a backend. They end `completed` replies, and may begin another. */
  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    if (this.isClosed) return;
    const order = this.#order;
    // An error is always delivered on its own, but the rest of another reply can start with the same byte.
    if (bytes[start] === ERROR_MARKER && !(order === null ? this.#isCut : order.isCutAt(source))) {
      if (completed === 1 && this.#finishScript(source, bytes.subarray(start, end))) return;
      // A split command counts as one error, however many of its parts fail.
      const merger = order?.findMerger(source) ?? null;
      if (merger?.hasFailed !== true) this.#countError(bytes, start, end, source);
      if (merger !== null) merger.hasFailed = true;
      // READONLY has the server's role checked, and NOSCRIPT has the scripts loaded again.
      checkForDemotion(this.context, source, bytes, start);
      checkForNoScript(this.context, source, bytes, start, end);
      // The error may name the ACL user that the proxy created for the client's scripts, which the client does not
      // know.
      if (completed === 1 && source.binding.mirror !== null) {
        const error = hideMirror(bytes, start, end);
        return this.#deliver(source, error, 0, error.length, 1);
      }
    }
    this.#deliver(source, bytes, start, end, completed);
  }

  // Cold path: only for errors.
  /** Returns `true` if it takes care of the reply, which says that a script has missed keys of other shards. */
  #finishScript(source: BackendConnection, error: Buffer): boolean {
    const { heldScript } = this.session;
    if (noteMiss(this.context, error) === null || heldScript === null) return false;
    this.session.heldScript = null;
    this.tracking?.hold();
    void Promise.resolve(heldScript(Buffer.from(error)))
      .then((reply) => {
        this.onReplyBytes(source, reply, 0, reply.length, 1);
        return this.context.loop.output.flush();
      })
      .catch((cause: unknown) => failClient(this.underlying, cause));
    return true;
  }

  /**
   * Passes reply bytes to the output or to the `ReplyOrder`, and applies the output limits.
   * @param completed Number of backend replies that end within the bytes.
   */
  #deliver(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    const isCut = completed === 0 || source.isCut;
    this.session.window.replyBytes += end - start;
    // A chunk above `SLAB_BYTES` always belongs to a single reply, so the limit on a reply's size applies to it.
    if (end - start > SLAB_BYTES && completed === 1 && !isCut) {
      this.limitCompleteReply(end - start);
      if (this.isClosed) return;
    }
    const order = this.#order;
    let settledCount = completed;
    if (order === null) {
      this.context.loop.output.append(this, bytes, start, end);
      this.#isCut = isCut;
    } else {
      if (order.splitCount > 0) this.#limitSplit(order, source, end - start);
      settledCount = order.accept(source, bytes, start, end, completed, isCut);
      this.#emit(order, settledCount);
    }
    this.#pushes?.flush();
    // The backend is throttled for a slow client only within one reply.
    if (completed > 0) this.releaseServer();
    else if (isCut) this.slowDown(source.reader, end - start);
    this.settle(settledCount, source);
    if (!this.isReading) this.updateReading();
  }

  /** Fails a split MGET, rather than the client, if `size` more bytes would exceed the output limit. */
  #limitSplit(order: ReplyOrder<BackendConnection>, source: BackendConnection, size: number): void {
    const { context } = this;
    if (order.getBufferedBytesWith(size) <= replyBytesMax(context) + this.sharedBytes) return;
    // Only MGET merges 'elements'. The other split commands have tiny replies.
    if (order.findMerger(source)?.rule.reply !== 'elements') return;
    order.failSplit(source, tooLargeReply(context, 'the combined replies of all servers are'));
  }

  /**
   * Emits the replies that are due. A write costs much more than routing a command, so the replies to one pipeline wait
   * briefly for each other, and go out together as they do from Redis.
   */
  #emit(order: ReplyOrder<BackendConnection>, settledCount: number): void {
    // If the client keeps sending or is blocked, its last reply may be far off, so wait only for the end of this turn.
    const when = this.isOverlapping || this.underlying.blocked !== null ? 'turn' : 'soon';
    const isLast = settledCount === this.#pendingReplies - this.#deferred;
    if (isLast || order.bufferedBytes > this.context.options.outputPauseBytes) order.advance();
    else if (this.#flush !== when && order.isDue) {
      this.#flush = when;
      if (when === 'turn') this.context.loop.flushAtTurnEnd(this);
      else this.context.loop.flushSoon(this);
    }
    this.limitBuffered(order.bufferedBytes);
  }

  /** Writes the replies that `#emit` has delayed. After a disconnect, frees them instead. */
  flushTurn(): void {
    this.#flush = 'never';
    if (this.isClosed) return this.#spareOrder?.discard();
    this.#order?.advance();
    this.context.loop.output.flush();
    if (!this.isReading) this.updateReading();
  }

  /** Receives the `ReplyOrder`'s output. `isStable` bytes stay valid after the call, so large ones need no copy. */
  onDue(bytes: Uint8Array, start: number, end: number, isStable: boolean): void {
    const { output } = this.context.loop;
    if (isStable && end - start > SLAB_BYTES) output.appendShared(this, bytes.subarray(start, end));
    else output.append(this, bytes, start, end);
  }

  /** Drops a half-received reply of a lost connection. Returns `false` unless it is a part of a split command. */
  tryDiscardPartialReply(source: BackendConnection): boolean {
    return this.#order?.discardPartialPart(source) === true;
  }

  /** Answers `count` commands whose replies are lost with errors. With `isCut`, the first reply has partly arrived. */
  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    if (this.isClosed) return;
    const error = lossReply(source, loss);
    if (isCut && this.#order?.failSplit(source, error) !== true) {
      // The client already has part of the reply and would parse an error as data.
      this.#order?.advance();
      this.context.loop.output.flush();
      this.destroy();
      return;
    }
    for (let i = 0; i < count; i++) this.onReplyBytes(source, error, 0, error.length, 1);
  }

  /** A client's commands keep their order when they are resent. */
  get owner(): this {
    return this;
  }

  /** Routes the commands of a lost connection again, and appends those that cannot be sent to `failed`. */
  resendLost(
    source: BackendConnection,
    units: readonly LostUnit<ReplySink>[],
    failed: FailedReply<ReplySink>[],
  ): void {
    if (this.hasGivenUp) this.destroy();
    if (!this.isClosed) resendLost(this, source, units, failed);
  }

  /**
   * Expects the last pending replies of `source` from other connections, after their commands were resent. A target
   * that is a buffer is the error for a command that could not be resent.
   */
  reassign(
    source: BackendConnection,
    targets: readonly (readonly (BackendConnection | Buffer)[])[],
  ): void {
    const order = this.#order ?? this.#enterOrder();
    for (const [target] of targets) {
      if (!ArrayBuffer.isView(target)) continue;
      this.meter.countError(target, 0, target.length);
      recordRedirect(this.underlying, target);
    }
    const completed = order.reassign(source, targets);
    order.advance();
    this.settle(completed);
  }

  onBackendDrain(): void {
    this.#fullBackends--;
    if (!this.isClosed) this.updateReading();
  }

  /** Releases all output state after the client has disconnected. */
  protected discardOutput(): void {
    this.resumeBackend();
    this.endChange();
    this.releaseServer();
    // The `ReplyOrder` may be on the call stack, so its buffers are freed later, by `flushTurn`.
    if (this.#order !== null) this.context.loop.flushAtTurnEnd(this);
    this.#order = null;
    this.#pushes?.clear();
  }

  /**
   * Records that `completed` replies have arrived. After the last one, adapts the pipeline window and resumes the
   * client.
   */
  protected settle(completed: number, source: BackendConnection | null = null): void {
    this.#pendingReplies -= completed;
    // With neither, the commands have only been routed again.
    if (completed > 0 || source !== null) this.repliedMs = this.context.loop.runningMs;
    this.meter.onReplies(completed, source);
    this.pendingInput?.onReplies(completed);
    const { window } = this.session;
    window.passedCount = Math.max(0, window.passedCount - completed);
    if (this.#pendingReplies !== 0) return this.session.operations?.update(this.#pendingReplies);
    this.#order?.advance();
    this.#order = null;
    this.#isCut = false;
    // A window that was not filled can only shrink, if its replies were slow or large.
    const open = this.#openWindow;
    if (open === null) window.review(this.meter.waitedMs);
    this.onRepliesDrained();
    open?.(source);
  }

  // Cold path: once per full window.
  /** Parks the client until the servers have answered its commands, because the window has no room for command `id`. */
  parkForWindow(id: number): void {
    const { window } = this.session;
    const count = this.#pendingReplies - window.passedCount;
    const startMs = this.context.clock.monotonicMs();
    const open = (source = this.#source): void => {
      if (this.#openWindow !== open) return;
      this.#openWindow = null;
      const elapsedMs = this.context.clock.monotonicMs() - startMs;
      window.resize(id, count, elapsedMs, source?.meter.roundTrip.fastestMs ?? 0);
      window.passedCount = this.#pendingReplies;
      this.underlying.unpark();
    };
    window.replyBytes = 0;
    this.#openWindow = open;
    this.underlying.park();
    if (this.#order === null && window.passedCount <= PASSED_WINDOWS_MAX * count)
      this.#source?.whenUnacked(open);
  }

  /**
   * Records that `backend` owes `count` more replies, and registers for its backpressure.
   * @param isSingleSource True if no replies are pending, or `backend` is `#source`.
   */
  #expect(backend: BackendConnection, count: number, isSingleSource: boolean): void {
    const order = this.#order;
    if (this.onlyBackend !== backend)
      this.onlyBackend = this.#pendingReplies === 0 ? backend : null;
    if (order === null && isSingleSource) {
      this.#source = backend;
      this.#pendingReplies += count;
    } else this.#pendingReplies += (order ?? this.#enterOrder()).expect(backend, count);
    if (backend.isFull && backend.waitForDrain(this)) this.#fullBackends++;
  }

  /** Switches to a `ReplyOrder`, which starts with the replies that `#source` still owes. */
  #enterOrder(): ReplyOrder<BackendConnection> {
    const order = (this.#spareOrder ??= new ReplyOrder(this.context.loop.arena.blocks, this));
    const expected = this.#pendingReplies - this.#deferred;
    if (this.#source !== null && expected > 0) {
      order.begin(this.#source, expected, this.#isCut);
    }
    this.#order = order;
    return order;
  }
}

interface Detour {
  readonly from: BackendConnection;
  readonly to: BackendConnection;
}

// Cold path: only while a server rejects connections.
function findDetour(from: BackendConnection): Detour | null {
  const to = from.findSubstitute?.() ?? null;
  return to === null ? null : { from, to };
}
