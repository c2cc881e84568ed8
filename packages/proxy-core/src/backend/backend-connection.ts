import { hostOf, type NodeAddress, portOf } from '@undermoon/cluster-meta';
import type { Logger } from '@undermoon/runtime';
import { type LostUnit, type Remains, sortOut } from './resend-rules.ts';
import { Outage } from './outage.ts';
import { type BackendCredentials, GreetingExchange } from './backend-greeting.ts';
import { BackendOutput } from './backend-output.ts';
import type { PushFrames } from './push-frames.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import { COMMANDS_UNREACHABLE } from '../stats/loop-counters.ts';
import {
  type BackendLoss,
  concludeLoss,
  failOldest,
  type LossTaker,
  noteResent,
} from './lost-replies.ts';
import { ReplyDemux, type ReplyTaker } from './reply-demux.ts';
import { Backpressure } from './backpressure.ts';
import { type ReplyTimeout, silenceMsOf } from './reply-timeout.ts';
import { type AckSource, HeldReplies } from './held-replies.ts';
import { type RoomWaiter, RoomWaiters } from './room-waiters.ts';
import type { ConnectHandler, ConnectTarget, Transport } from '../sockets/transport.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';
import { WaitingCommands } from './waiting-commands.ts';

/** Whoever waits for replies of a backend. It must live as long as its own connection does. */
export interface ReplySink
  extends ReplyTaker<BackendConnection>, LossTaker<BackendConnection, ReplySink> {
  /** Whether each reply is only a part of what the client gets. */
  readonly isPart?: boolean;
  /** Drops what has come of a reply: the rest will not follow, and half a reply must not be used. */
  forgetPart?(): void;
  /** Drops the last command, because it is sent again, perhaps for another sink. */
  forgetLast?(): void;
  /**
   * Called for a command that was not executed, or only reads. True: its sender chooses a new server, and the client is
   * still owed the reply.
   */
  replan?(): boolean;
  /**
   * Sends a command that was not executed to another proxy, in the form for keys of several slots. False: it cannot
   * be sent.
   */
  sendPacked?(peer: BackendConnection): boolean;
}

export interface BackendEndpoint {
  /**
   * The path of a Unix socket that is used instead of the address. `{host}` and `{port}` stand for the parts of the
   * address.
   */
  readonly socketPath: string | null;
  /** The logins at this moment, one of which has to work; none: the server wants no password. */
  readonly logins: () => readonly BackendCredentials[];
  /** Whether it is another proxy, not a Redis server. */
  readonly isPeer: boolean;
  /** A command that is sent first on each new connection; an error for it does no harm. Null: there is none. */
  readonly request: readonly string[] | null;
  /** Which process the server has to be, see `ServerRuns`; undefined: any will do. Null for other proxies. */
  readonly runOf: ((address: NodeAddress) => string | null | undefined) | null;
}

export interface BackendOptions extends BackendEndpoint {
  readonly address: NodeAddress;
  readonly protocol: 2 | 3;
  readonly connectTimeoutMs: number;
  readonly replyTimeout: ReplyTimeout;
  readonly retryDelayMs: number;
  /** How long commands wait for a server that cannot be reached; 0: not at all. */
  readonly waitMs: number;
  /** Bytes of commands that are kept until their replies, to be sent again if they only read. */
  readonly resendBytesMax: number;
  /** Whether the lease must hold while clients use this server: see `ServingPermit`. */
  readonly needsPermit: boolean;
  /** Whether one client has this connection for itself. What it loses cannot be sent again over another one. */
  readonly isOwn: boolean;
  /** Clients are no longer read while more bytes than this wait for the kernel. */
  readonly queuedBytesMax: number;
  /** How long the connection waits for one client to take a reply that is larger than all that may wait for it. */
  readonly readerWaitMs: number;
  /** Clients are no longer read while more replies than this are owed. */
  readonly pendingMax: number;
  readonly counters: Float64Array;
  readonly logger: Logger;
}

/**
 * | state      | on request          | on connect             | on loss                                    |
 * |------------|---------------------|------------------------|--------------------------------------------|
 * | idle       | connect, wait       | -                      | -                                          |
 * | connecting | wait                | ready: what waits goes | idle, what waits does so until its time    |
 * | ready      | gather, then write  | -                      | idle, see `core/backend/resend-rules.ts`   |
 * | closed     | refuse              | -                      | -                                          |
 */
type State = 'idle' | 'connecting' | 'ready' | 'closed';

/**
 * A server that owes a reply for so long, which is two ticks, may have many large ones to make: new commands had better not
 * stand behind them.
 */
const SILENT_MS = 150;

/** One pipelined connection to a Redis server, shared by many clients. */
export class BackendConnection implements ConnectHandler, TurnFlush {
  readonly options: BackendOptions;
  /** Called when a connection in use broke, or none could be made, before those who wait for replies hear of it. */
  onLost: (() => void) | null = null;
  readonly reader: Backpressure;
  readonly #loop: DataLoop;
  #demux = new ReplyDemux<BackendConnection, ReplySink>();
  readonly #room = new RoomWaiters();
  readonly #outage: Outage;
  readonly #output: BackendOutput;
  readonly #waiting = new WaitingCommands();
  #state: State = 'idle';
  #transport: Transport | null = null;
  #progressMs = 0;
  #connectingSinceMs = 0;
  #isDraining = false;
  readonly #greeting: GreetingExchange;
  /** Replies that wait for the replica. Null: clients see each reply as soon as it comes. */
  #held: HeldReplies | null = null;

  constructor(loop: DataLoop, options: BackendOptions) {
    this.#loop = loop;
    this.options = options;
    this.#greeting = new GreetingExchange(options);
    this.#outage = new Outage(options);
    this.reader = new Backpressure(loop.clock, options.readerWaitMs, () => this.#transport);
    this.#output = new BackendOutput(loop, this, (size) => this.#barLarge(size));
  }

  get state(): State {
    return this.#state;
  }

  /** How many replies the server still owes. */
  get pending(): number {
    return this.#demux.queue.total;
  }

  /** Whether the server owes a reply, and has sent nothing for a while. */
  get isSilent(): boolean {
    const isOwed = this.#state === 'ready' && this.pending > this.#output.gatedCount;
    return isOwed && this.#loop.watchedMs - this.#progressMs >= SILENT_MS;
  }

  /** From now on replies to writes wait until the replica has them, as `acks` tells. Null: they do not wait. */
  awaitReplica(acks: AckSource | null): void {
    if (acks !== null) this.#held ??= new HeldReplies(acks, this);
  }

  /** From now on `pushes` gets what the server sends between replies. */
  takePushes(pushes: PushFrames): void {
    this.#demux.pushes = pushes;
  }

  /** Whether the last bytes that were delivered end in the middle of a reply. */
  get isCut(): boolean {
    return this.#demux.isCut;
  }

  /** Whether the lease is over, so that this server must not be used. Clients are told that it cannot be reached. */
  get isBarred(): boolean {
    const { needsPermit, address } = this.options;
    return needsPermit && this.#loop.permit.isOverFor(address);
  }

  /** Whether clients of this backend should not be read for now. */
  get isFull(): boolean {
    const { queuedBytesMax, pendingMax } = this.options;
    const queued = this.#transport === null ? 0 : this.#transport.queuedBytes;
    const kept = this.#waiting.bytes + this.#output.gatedBytes;
    return kept + queued > queuedBytesMax || this.#demux.queue.total > pendingMax;
  }

  /** Calls `waiter.onBackendRoom()` once there is room again. False: it waits for that already. */
  awaitRoom(waiter: RoomWaiter): boolean {
    return this.#room.add(waiter);
  }

  /**
   * Sends `bytes[start, end)`, which hold `count` commands, and owes `sink` as many replies. False: the
   * server cannot be reached, for too long already, and nothing was sent. The bytes are copied. `canMerge`: the
   * replies may be delivered together with those of the sink's request before this one.
   */
  request(
    sink: ReplySink,
    count: number,
    canMerge: boolean,
    bytes: Buffer,
    start: number,
    end: number,
  ): boolean {
    this.#barLarge(end - start);
    if (this.#state !== 'ready' && !this.#canWait()) {
      if (sink.isOwnWork !== true) this.options.counters[COMMANDS_UNREACHABLE]! += count;
      return false;
    }
    if (this.#demux.queue.total === 0) this.#progressMs = this.#loop.watchedMs;
    this.#demux.queue.push(sink, count, canMerge);
    if (this.#held !== null) this.#held.note(bytes, start, end, count);
    if (this.#state === 'ready') this.#append(bytes, start, end, count, -1);
    else this.#waiting.add(bytes.subarray(start, end), count, this.#outage.deadlineMs);
    return true;
  }

  /** Sends what was never executed, or only reads, once more. The bytes are kept. */
  resend(unit: LostUnit<ReplySink>): boolean {
    const { sink, bytes, count, lostAtMs } = unit;
    this.#barLarge(bytes.length);
    if (this.#state !== 'ready' && !this.#canWait()) return false;
    if (this.#demux.queue.total === 0) this.#progressMs = this.#loop.watchedMs;
    for (const part of unit.parts) this.#demux.queue.push(sink, part, false);
    if (this.#held !== null) this.#held.note(bytes, 0, bytes.length, count);
    if (this.#state !== 'ready') this.#waiting.push(unit, this.#outage.deadlineMs);
    else {
      noteResent(this.options.counters, unit);
      this.#append(bytes, 0, bytes.length, count, lostAtMs);
    }
    return true;
  }

  /** Closes when the last owed reply has come; new requests are refused. */
  drain(): void {
    this.#isDraining = true;
    if (this.#demux.queue.total === 0) this.destroy();
  }

  /** The routing table has changed, so commands that wait here may belong to another server. */
  rerouteWaiting(): void {
    if (this.#state === 'ready' || this.#demux.queue.total === 0) return;
    this.#settle(this.#waiting.remains(), 'lost', this.options.waitMs);
    this.#conclude();
  }

  destroy(): void {
    this.#fail('lost', true);
  }

  /** Gives up commands that have waited too long, and tries to connect again. The coarse timer calls it. */
  tick(): void {
    const nowMs = this.#loop.watchedMs;
    this.reader.look(this.isSilent);
    if (!this.#isAccepted && this.#waiting.isLate(nowMs)) {
      this.onLost?.();
      failOldest(this, this.#demux.queue, this.#waiting.takeLate(nowMs));
      this.#conclude();
    }
    if (this.#outage.isOn) this.#connectAgain(nowMs);
  }

  /**
   * Fails a connection whose oldest request, or whose greeting, got no answer for too long. Called by the
   * coarse timer. `ownMs`: how long the server may let the request wait; minus infinity: it is known
   * to say nothing any more. True: an answer is late, and it is time to ask elsewhere whether the server lives.
   */
  checkDeadline(ownMs = 0): boolean {
    const isOwed = this.#greeting.isOn || this.#state === 'ready';
    if (!isOwed || this.pending === 0 || this.reader.holds()) return false;
    if (this.#held !== null && !this.#held.isEmpty) return false;
    if (this.pending === this.#output.gatedCount) this.noteBusy();
    const silentMs = this.#loop.watchedMs - this.#progressMs;
    if (silentMs >= silenceMsOf(this.options) + ownMs) this.#fail('timeout');
    else return silentMs >= this.options.replyTimeout.ms;
    return false;
  }

  /** Closes a connection that owes an answer for too long, without asking the server once more. */
  failIfLate(): void {
    if (this.checkDeadline()) this.#fail('timeout');
  }

  /** The server said on another connection that it runs a slow script, so its silence here is no fault. */
  noteBusy(): void {
    this.#progressMs = this.#loop.watchedMs;
  }

  onBytes(buffer: Buffer, length: number): void {
    this.#progressMs = this.#loop.watchedMs;
    if (this.#greeting.isOn) this.#onGreeting(buffer, length);
    else if (this.#held === null || !this.#held.take(buffer, length)) this.deliver(buffer, length);
  }

  /** Gives replies of the server to those who wait for them. The bytes are only read during the call. */
  deliver(buffer: Buffer, length: number): void {
    // The lease is over: the answer may be old, or be about a write that the next master does not have.
    if (this.isBarred) {
      this.#fail('lost');
      return;
    }
    if (this.#demux.deliver(this, buffer, length)) {
      this.#outage.onAnswered();
      this.#output.settle(this.#demux.queue.total);
    } else this.#fail('lost');
    this.#conclude();
  }

  #onGreeting(buffer: Buffer, length: number): void {
    if (!this.#greeting.accept(buffer.subarray(0, length))) this.#fail('lost');
    else if (!this.#greeting.isOn) this.#becomeReady();
    this.#conclude();
  }

  /** Drops replies that no client may see. The clients hear that their commands may have been executed. */
  giveUp(loss: BackendLoss): void {
    this.#fail(loss);
  }

  /** Stops reading, so that what the server sends waits in the kernel; or reads on. */
  pauseReading(isPaused: boolean): void {
    if (isPaused) this.#transport?.pause();
    else this.#transport?.resume();
  }

  onDrain(): void {
    if (!this.#room.isEmpty && !this.isFull) this.#room.offer(this.#loop, this);
  }

  onEnd(): void {
    this.#fail('lost');
  }

  onClose(): void {
    // A transport that was dropped on purpose is no longer ours.
    if (this.#transport !== null) this.#fail('lost');
  }

  flushTurn(): void {
    if (this.#transport !== null && this.#state === 'ready') {
      if (this.isBarred) this.#fail('lost');
      else this.#output.flush(this.#transport);
    }
    if (!this.#room.isEmpty && !this.isFull) this.#room.offer(this.#loop, this);
  }

  /**
   * Whether the server accepted the connection and has not answered the greeting. A busy server may take long,
   * another proxy does not.
   */
  get #isAccepted(): boolean {
    return this.#greeting.isOn && !this.options.isPeer;
  }

  #canWait(): boolean {
    if (this.#state === 'closed' || this.#isDraining) return false;
    const nowMs = this.#loop.watchedMs;
    this.#outage.noteBar(this.isBarred, nowMs);
    const isWaitedFor = this.#outage.onWanted(nowMs) || this.#isAccepted;
    this.#connectAgain(nowMs);
    // Even where commands do not wait for a lost server, they wait for a connection that is being made.
    return isWaitedFor || (this.options.waitMs === 0 && this.#state === 'connecting');
  }

  /**
   * A command too large for the gathered output would be written at once and take the output with it, although the
   * lease is over.
   */
  #barLarge(size: number): void {
    if (this.#state === 'ready' && this.#output.isFullWith(size) && this.isBarred)
      this.#fail('lost');
  }

  #append(bytes: Buffer, start: number, end: number, count: number, lostAtMs: number): void {
    const isFirst = this.#output.append(this.#transport!, bytes, start, end, count, lostAtMs);
    this.#loop.requests.gather(isFirst ? this : null);
  }

  #connectAgain(nowMs: number): void {
    if (this.#state !== 'idle' || this.#isDraining) return;
    this.#outage.noteBar(this.isBarred, nowMs);
    if (!this.#outage.mayConnect(nowMs)) return;
    this.#state = 'connecting';
    this.#connectingSinceMs = this.#loop.clock.monotonicMs();
    this.#transport = this.#loop.transports.connect(connectTargetOf(this.options), this);
  }

  onConnect(transport: Transport): void {
    if (this.#transport !== transport) return;
    const greeting = this.#greeting.begin();
    this.#progressMs = this.#loop.watchedMs;
    if (greeting === null) this.#becomeReady();
    else transport.write(greeting);
  }

  #becomeReady(): void {
    this.#state = 'ready';
    this.#loop.latency.noteSince('backend-connect', this.#connectingSinceMs);
    this.#progressMs = this.#loop.watchedMs;
    this.#outage.onConnected(this.#progressMs);
    const isAgain = this.#outage.failures > 0;
    for (const piece of this.#waiting.takeAll()) {
      if (isAgain) noteResent(this.options.counters, piece);
      this.#append(piece.bytes, 0, piece.bytes.length, piece.count, piece.lostAtMs);
    }
  }

  /**
   * Closes the socket. Commands without a reply go over the next connection, or fail. `isFinal`: there is no next
   * connection.
   */
  #fail(loss: BackendLoss, isFinal = false): void {
    if (this.#state === 'closed' && !isFinal) return;
    const wasReady = this.#state === 'ready';
    if (wasReady && !isFinal) this.onLost?.();
    if (this.state === 'closed' && !isFinal) return;
    const transport = this.#transport;
    const unsentBytes = transport === null ? 0 : transport.unsentBytes;
    const nowMs = this.#loop.watchedMs;
    this.#transport = null;
    this.#greeting.end();
    this.reader.onLost();
    this.#held?.forget();
    this.#state = isFinal || this.#isDraining ? 'closed' : 'idle';
    transport?.destroy();
    const waitMs = isFinal || (wasReady && this.options.isOwn) ? 0 : this.options.waitMs;
    if (wasReady) this.#outage.onBroken(nowMs);
    else this.#outage.onRefused(nowMs);
    if (wasReady) this.#settle(this.#output.remains(this.pending, unsentBytes), loss, waitMs);
    else if (waitMs === 0 || this.#isDraining) this.#settle(this.#waiting.remains(), loss, 0);
    if (this.#outage.isOn) this.#connectAgain(nowMs);
    this.#conclude();
  }

  /** Decides what happens to each command without a reply. Those that are sent again come back through `resend`. */
  #settle(remains: Remains, loss: BackendLoss, waitMs: number): void {
    const isCut = isPassedInPart(this.#demux);
    const rules = { nowMs: this.#loop.watchedMs, waitMs, canRepeatReads: loss === 'lost', isCut };
    const sorted = sortOut(this.#demux.queue.takeAll(), remains, rules);
    // Sinks may send new commands when they hear of the loss. These belong to the next connection.
    this.#demux = this.#demux.next();
    this.#output.clear();
    concludeLoss(this, sorted, loss, isCut);
  }

  #conclude(): void {
    this.#loop.output.flush();
    if (!this.#room.isEmpty && !this.isFull) this.#room.offer(this.#loop, this);
    if (this.#isDraining && this.#demux.queue.total === 0 && this.#state !== 'closed')
      this.destroy();
  }
}

/** Cold path: once per lost connection. Sinks that gather a whole reply have passed on nothing of a part. */
function isPassedInPart({ isCut, queue }: ReplyDemux<BackendConnection, ReplySink>): boolean {
  const sink = queue.headSink();
  if (!isCut || sink?.forgetPart === undefined) return isCut;
  sink.forgetPart();
  return false;
}

export function connectTargetOf(
  options: Pick<BackendOptions, 'address' | 'socketPath' | 'connectTimeoutMs'>,
): ConnectTarget {
  const { socketPath, connectTimeoutMs } = options;
  const host = hostOf(options.address);
  const port = portOf(options.address);
  const address =
    socketPath === null
      ? { host, port }
      : { path: socketPath.replaceAll('{host}', host).replaceAll('{port}', `${port}`) };
  return { address, timeoutMs: connectTimeoutMs };
}
