import type { LostUnit } from '../backend/resend-rules.ts';
import { type DueOutput, ReplyOrder } from './reply-order.ts';
import type { BackendConnection, ReplySink } from '../backend/backend-connection.ts';
import type { BackendGroup } from '../backend/backend-pool.ts';
import { type Resender, resendLost } from '../forwarding/resend-lost.ts';
import { ClientSending } from './client-sending.ts';
import { PIECE_BYTES } from '../event-loop/large-replies.ts';
import { ERROR_REPLIES } from '../stats/loop-counters.ts';
import type { ClientTracking } from '../request/client-tracking.ts';
import { lossReply } from '../backend/loss-reply.ts';
import type { BackendLoss, FailedReply } from '../backend/lost-replies.ts';
import type { Client } from '../request/proxy-context.ts';
import { PushQueue, type PushTarget } from './push-queue.ts';

const ERROR_MARKER = 0x2d;

/**
 * The replies that one client is owed. Requests go out to servers, and replies come back in the order of the
 * requests.
 */
export abstract class ClientReplies
  extends ClientSending
  implements Resender, DueOutput, PushTarget
{
  tracking: ClientTracking | null = null;
  #owed = 0;
  /** How many of them no server sends, because the proxy answers later. */
  #deferred = 0;
  /** Which of the shared connections to a server the client uses. It stays the same while anything is owed. */
  #lane = 0;
  #source: BackendConnection | null = null;
  #order: ReplyOrder<BackendConnection> | null = null;
  #fullBackends = 0;
  /**
   * Whether the last bytes that were sent end in the middle of a reply. It is only used while `ReplyOrder` is not
   * needed.
   */
  #isCut = false;
  #pushes: PushQueue | null = null;

  abstract readonly whole: Client;
  /** Called when no reply is owed any more. */
  protected abstract onQuiet(): void;

  /** How many replies the client still waits for. */
  get owed(): number {
    return this.#owed;
  }

  /** Whether a server that the client sent to has no room. */
  protected get isBackendFull(): boolean {
    return this.#fullBackends > 0;
  }

  /** How many bytes of replies wait for replies before them. */
  protected get heldBytes(): number {
    return this.#order === null ? 0 : this.#order.heldBytes;
  }

  get outputBytes(): number {
    return this.heldBytes + this.sendingBytes + (this.#pushes?.heldBytes ?? 0);
  }

  get isMidReply(): boolean {
    if (this.#owed === 0) return false;
    return this.#order === null ? this.#isCut : this.#order.isCut;
  }

  push(frame: Uint8Array): void {
    if (this.isClosed) return;
    const pushes = (this.#pushes ??= new PushQueue(this.context.loop, this));
    pushes.add(frame);
    this.limitOutput(this.outputBytes - this.sharedBytes);
  }

  pushBehind(source: BackendConnection, frame: Uint8Array): void {
    const isElsewhere = this.#order === null && this.isMidReply && source !== this.#source;
    const isBetween = this.isMuted || this.isSendingInPieces;
    const order = isElsewhere && !isBetween ? this.#enterOrder() : this.#order;
    // Its place does not matter if replies are dropped anyway, or if no server owes any.
    if (this.isClosed || isBetween) this.push(frame);
    else if (order === null) this.context.loop.output.append(this, frame, 0, frame.length);
    else {
      order.pushBehind(source, frame, this);
      this.limitHeld(order.heldBytes);
    }
  }

  /** `isForced`: even if the client has not taken earlier bytes yet. */
  flushPushes(isForced: boolean = true): void {
    this.#pushes?.flush(isForced);
  }

  backendOf(group: BackendGroup): BackendConnection {
    if (this.tracking !== null) return this.tracking.connectionOf(group);
    const { lane, protocol } = this.session;
    if (this.#owed > 0) return group.connection(protocol, this.#lane);
    this.#lane = lane % this.context.laneCount;
    const usual = group.connection(protocol, this.#lane);
    if (!usual.reader.isLong) return usual;
    this.#lane = group.laneBeside(protocol, this.#lane);
    return group.connection(protocol, this.#lane);
  }

  connectionTo(group: BackendGroup, protocol: 2 | 3): BackendConnection {
    return group.connection(protocol, this.#lane);
  }

  forward(
    backend: BackendConnection,
    count: number,
    bytes: Buffer,
    start: number,
    end: number,
  ): boolean {
    const isSingleSource = this.#owed === 0 || this.#source === backend;
    const order = this.#order;
    const canMerge = order === null ? isSingleSource : order.continues(backend);
    if (!backend.request(this, count, canMerge, bytes, start, end)) return false;
    this.#expect(backend, count, isSingleSource);
    return true;
  }

  owe(backend: BackendConnection, count = 1): void {
    this.#expect(backend, count, this.#owed === 0 || this.#source === backend);
  }

  reply(bytes: Buffer): void {
    if (this.isClosed) return;
    if (bytes[0] === ERROR_MARKER) this.context.counters[ERROR_REPLIES]!++;
    if (this.#owed === 0) {
      this.context.loop.output.appendShared(this, bytes);
      return;
    }
    const order = this.#order ?? this.#enterOrder();
    order.pushLocal(bytes);
    this.limitHeld(order.heldBytes);
  }

  /** Counts a reply that no server will send. `settleDeferred` sends it later. */
  protected oweDeferred(): void {
    this.#owed++;
    this.#deferred++;
  }

  protected settleDeferred(): void {
    this.#deferred--;
    this.settle(1);
  }

  /**
   * Sends a reply that several clients may share, so it must not be changed. A large one counts as owed until its
   * last piece has left.
   */
  protected replyShared(bytes: Buffer): void {
    if (bytes.length <= PIECE_BYTES) {
      this.reply(bytes);
      return;
    }
    this.#owed++;
    // Nothing else may be sent between two pieces.
    this.#isCut = true;
    this.sendInPieces(bytes);
  }

  protected onLastPiece(): void {
    this.#isCut = false;
    this.#pushes?.flush();
    this.settle(1);
    this.context.loop.output.flush();
  }

  onReplyBytes(
    source: BackendConnection,
    bytes: Buffer,
    start: number,
    end: number,
    completed: number,
  ): void {
    if (this.isClosed) return;
    const order = this.#order;
    const isCut = completed === 0 || source.isCut;
    if (order === null) {
      this.context.loop.output.append(this, bytes, start, end);
      this.#isCut = isCut;
    } else {
      order.accept(source, { bytes, start, end, completed, isCut }, this);
      this.limitHeld(order.heldBytes);
    }
    this.#pushes?.flush();
    if (completed > 0) this.releaseServer();
    else if (isCut) this.slowDown(source.reader);
    this.settle(completed);
    if (!this.isReading) this.updateReading();
  }

  onDue(bytes: Uint8Array, start: number, end: number): void {
    this.context.loop.output.append(this, bytes, start, end);
  }

  onReplyLoss(source: BackendConnection, count: number, loss: BackendLoss, isCut: boolean): void {
    if (this.isClosed) return;
    if (isCut) {
      // The client has a part of the reply already, so it would read an error as data.
      this.destroy();
      return;
    }
    const error = lossReply(source, loss);
    for (let i = 0; i < count; i++) this.onReplyBytes(source, error, 0, error.length, 1);
  }

  /** The commands of one client keep their order when they are sent again. */
  get owner(): this {
    return this;
  }

  resendLost(
    source: BackendConnection,
    units: readonly LostUnit<ReplySink>[],
    failed: FailedReply<ReplySink>[],
  ): void {
    if (!this.isClosed) resendLost(this, source, units, failed);
  }

  reassign(source: BackendConnection, places: readonly (BackendConnection | Buffer)[]): void {
    const order = this.#order ?? this.#enterOrder();
    this.settle(order.reassign(source, places, this));
  }

  onBackendRoom(): void {
    this.#fullBackends--;
    if (!this.isClosed) this.updateReading();
  }

  /** The client is gone, so its replies need no order any more. */
  protected forgetOutput(): void {
    this.readOn();
    this.endChange();
    this.releaseServer();
    this.#order = null;
    this.#pushes?.clear();
  }

  protected settle(completed: number): void {
    this.#owed -= completed;
    if (this.#owed !== 0) return;
    this.#order = null;
    this.onQuiet();
  }

  #expect(backend: BackendConnection, count: number, isSingleSource: boolean): void {
    const order = this.#order;
    if (order === null && isSingleSource) this.#source = backend;
    else (order ?? this.#enterOrder()).expect(backend, count);
    this.#owed += count;
    if (backend.isFull && backend.awaitRoom(this)) this.#fullBackends++;
  }

  #enterOrder(): ReplyOrder<BackendConnection> {
    const order = new ReplyOrder<BackendConnection>();
    const expected = this.#owed - this.#deferred;
    if (this.#source !== null && expected > 0) {
      order.begin(this.#source, expected, this.#isCut);
    }
    this.#order = order;
    return order;
  }
}
