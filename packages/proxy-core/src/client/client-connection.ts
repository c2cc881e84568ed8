// The input side of a client connection. Its base classes order the replies (`ClientReplies`) and write them
// (`ClientSending`). Command handlers use it through the interfaces in `request/`.
//
// Commands normally run straight from the read buffer. While the client is stalled, they wait in its query buffer. A
// stalled client is in one of these states:
//
// - Parked: its next command cannot run yet, for example during a slot handover. `unpark` dispatches it again.
// - Waiting for replies: `#afterReplies` runs once all pending replies have arrived, and then input continues.
// - Paused by CLIENT PAUSE: `#afterReplies` has the command, and also waits for `release`.
//
// Invariant: commands run in the order of their arrival, and only under the event loop's `DispatchLock`.
//
// Once a turn's time budget is spent, `parkForTurn` and `parkReadForTurn` park the client until a later turn and return
// `true`. An internal connection is the cluster's own, such as another proxy's.
import { Buffer } from 'node:buffer';
import {
  BLOCKS,
  COMMAND_ID,
  findKeys,
  isArityOk,
  isDedicated,
  resolveCommand,
} from '@undermoon/commands';
import { encodeCommand, splitInline } from '@undermoon/resp';
import { GIVE_UP_SILENCE_MS } from '../backend/abandoned-writes.ts';
import { hasPermissions, PERMISSION } from '../auth/principal.ts';
import type { Session } from '../session/session.ts';
import { PendingInput } from './pending-input.ts';
import { ClientReplies } from './client-replies.ts';
import { dispatch, failProtocol } from '../dispatch/fast-path.ts';
import { countConnection } from '../dispatch/internal-traffic.ts';
import { endPluginCalls } from '../dispatch/plugin-path.ts';
import { parkReadForTurn, parkForTurn } from '../dispatch/park-for-turn.ts';
import { STEP_COST } from '../event-loop/turn-budget.ts';
import type { PluginCall } from '../plugins/plugin-call.ts';
import { REPLY_ABANDONED } from '../protocol/replies.ts';
import { QueryBuffer } from './query-buffer.ts';
import { ReadAhead } from './read-ahead.ts';
import {
  CLIENT_INPUT_BYTES,
  CLIENT_READS,
  CLIENTS_ACTIVE,
  CLIENTS_OVER_INPUT,
  CLIENTS_OVER_OUTPUT,
  NET_INPUT_BYTES,
} from '../stats/loop-counters.ts';
import { failClient } from '../request/fail-client.ts';
import { type Blocking, NO_REPLY, type Watching } from '../request/client.ts';
import type { Client, ProxyContext } from '../request/context.ts';
import type { TransportHandler } from '../sockets/transport.ts';

/** With more arguments, even a command such as MGET may be slow. */
const MANY_ARGUMENTS = 256;

/** Redis' limit on the number of arguments before authentication. */
const MAX_UNAUTHENTICATED_ARGS = 10;
const MAX_UNAUTHENTICATED_OUTPUT_BYTES = 65_536;

/**
 * The events that can make a client run commands, apart from new input: `unpark` was called, its last pending reply has
 * arrived or its pause is over ('drained'), or it has closed its side of the socket ('ended').
 */
type ClientEvent = 'unparked' | 'drained' | 'ended';

/**
 * A client connection. Replies are sent in request order, with backpressure in both directions. This class reads
 * input and manages the connection's lifecycle; the dispatcher parses and routes commands, and the base class
 * tracks pending replies.
 */
export class ClientConnection extends ClientReplies implements Client, TransportHandler {
  /** Leads to the real connection from an object that stands in for it. */
  readonly underlying: Client = this;
  /** The position in the event loop's client list, which sets it. */
  listIndex = -1;
  /** The `DataLoop.runningMs` at which the client last sent data. */
  activeMs: number;
  /** Set by every read. A shutdown clears it to find out whether the client is still sending. */
  hasNewInput = false;
  /** The blocking command in progress, such as BLPOP. */
  blocked: Blocking | null = null;
  /** The state of WATCH, with its dedicated backend connection. */
  watching: Watching | null = null;
  /** The current command's progress through the hooks of plugins. */
  pluginCall: PluginCall | null = null;
  /** True while a command waits for CLIENT PAUSE to end. For paused reading, see `isReading`. */
  isPaused = false;
  /** Input that has not run yet, because it is incomplete or the client is stalled. `null` if there is none. */
  #queryBuffer: QueryBuffer | null = null;
  /** Keeps reading a little while input is paused, to notice a disconnect. `null` until reading first pauses. */
  #readAhead: ReadAhead | null = null;
  /** Size of the input being executed directly from the shared read buffer. */
  #chunkBytes = 0;
  /** Runs once no replies are pending. Input is not processed until then. */
  #afterReplies: (() => void) | null = null;
  /** True while the next command waits for `unpark`. */
  #isParked = false;
  /** The action of `whenUnparked`, which resumes a command that is no longer in the input. Otherwise `null`. */
  #afterPark: (() => void) | null = null;
  /** True if `endAfterReplies` was called while the client was parked. `#unpark` repeats that call. */
  #endsWhenUnparked = false;
  /** True if the client has closed its side while some of its commands still wait. */
  #endsAfterInput = false;
  /** True while the parked command is a blocking one, which must not run if the client disconnects. */
  #cancelsOnDisconnect = false;
  /** True once `holdInput` has delayed a command, which shows that the client pipelines. Never cleared. */
  #wasHeld = false;
  /** True once input is discarded, and the connection stays open only for its pending replies. Never cleared. */
  #isEnding = false;
  /** True once the socket has reported an EOF or a reset, even if input waits before it. */
  #hasSeenEnd = false;
  /** True if the socket is gone, and the client remains only to run the commands that it has sent. */
  #isReset = false;
  /**
   * Reading pauses while the socket's write queue exceeds this size. `pollPaused` raises it, and `onDrain` resets it.
   */
  #pauseBytes: number;
  /** The socket's unsent bytes at the previous `pollPaused`, or -1 if there was no poll since reading paused. */
  #unsentBefore = -1;

  constructor(context: ProxyContext, session: Session) {
    super(context, session);
    this.#pauseBytes = context.options.outputPauseBytes;
    this.activeMs = context.loop.runningMs;
  }

  /** True if more commands may run now. */
  get isAccepting(): boolean {
    return !this.#isStalled && !this.#isEnding && !this.isClosed;
  }

  get #isStalled(): boolean {
    return this.#isParked || this.#afterReplies !== null;
  }

  /** True if `#readAhead` may have commands that should run even after the socket has been reset. */
  get #hasHeldCommands(): boolean {
    const { isAuthenticated, isInternal } = this.session;
    return this.#readAhead?.isHolding === true && isAuthenticated && !isInternal;
  }

  /** True if the client has neither sent anything nor been sent anything for long enough to time out. */
  get isSilent(): boolean {
    const lastMs = Math.max(this.activeMs, this.repliedMs, this.#readAhead?.activeMs ?? 0);
    return this.context.loop.runningMs - lastMs >= GIVE_UP_SILENCE_MS && !this.isBacklogged;
  }

  /** True if the connection is ending, and no further reply will be produced for it. */
  get #isDone(): boolean {
    // A command that CLIENT PAUSE delays is not waited for.
    const hasAction = this.#afterReplies !== null && !this.isPaused;
    return this.#isEnding && this.pendingReplies === 0 && !hasAction;
  }

  /** Stops before the current command until `unpark`. Commands in flight are unaffected. */
  park(): void {
    this.#isParked = true;
    this.updateReading();
  }

  /** Sets what `unpark` runs first. If `command`, which the action resumes, can block, a disconnect cancels it. */
  whenUnparked(action: () => void, command?: Buffer): void {
    this.#afterPark = action;
    if (command !== undefined) this.#cancelOnDisconnect(command, 0, command.length);
  }

  /**
   * If the parked command is a blocking one, keeps reading, as for a blocked client. Otherwise a worker that has
   * disconnected meanwhile would pop a job.
   */
  #cancelOnDisconnect(bytes: Buffer, start: number, end: number): void {
    if (!this.session.isAuthenticated || !wouldBlock(this, bytes, start, end)) return;
    this.#cancelsOnDisconnect = true;
    this.updateReading();
  }

  unpark(): void {
    this.#handleLocked('unparked');
  }

  /** Handles an event now, or else after the dispatch that is in progress on this event loop. */
  #handleLocked(event: ClientEvent): void {
    const lock = this.context.loop.dispatchLock;
    if (!lock.tryAcquire()) return this.#handleLater(event);
    try {
      this.#handle(event);
    } finally {
      lock.release();
    }
  }

  // Cold path: the event has happened during a dispatch.
  #handleLater(event: ClientEvent): void {
    this.context.loop.dispatchLock.enqueue(() => this.#handle(event));
  }

  #handle(event: ClientEvent): void {
    if (event === 'unparked') this.#unpark();
    else if (event === 'ended') this.#endInput();
    // A 'drained' event that waited for the lock is ignored if the client has to wait again by now. The end of that
    // wait raises a new event.
    else if (this.pendingReplies === 0 && !this.isPaused) this.#unstall();
  }

  /** Continues with the parked command, and then with the checks and the shutdown that were put off while it waited. */
  #unpark(): void {
    this.#isParked = false;
    this.#cancelsOnDisconnect = false;
    const action = this.#afterPark;
    this.#afterPark = null;
    if (!this.isClosed) this.#resume(action);
    // The parked command runs regardless of the turn budget, because what it has waited for may be valid only now.
    if (this.#queryBuffer !== null && this.isAccepting) this.#runBuffered(this.#queryBuffer);
    if (!this.session.isAuthenticated && !this.isClosed) {
      if (this.#queryBuffer !== null) this.#limitInput(this.#queryBuffer);
      this.context.limiter.checkMemory(this);
      this.#limitUnauthenticatedOutput();
    }
    if (this.#endsWhenUnparked && !this.#isParked) this.endAfterReplies();
    else if (this.#endsAfterInput) this.#endInput();
    this.updateReading();
  }

  /** Announces a reply that the proxy produces asynchronously. Input waits until `replyDeferred` supplies it. */
  deferReply(): void {
    // Count it as pending, so that it keeps its position in the reply order.
    this.expectDeferred();
    this.#afterReplies ??= noop;
    this.updateReading();
  }

  // Cold path: only for control commands. The reply waits until all earlier replies are sent, because `ReplyOrder`
  // would copy a large one.
  replyDeferred(bytes: Buffer): void {
    if (this.isClosed) return;
    // This sentinel asks for a disconnect instead of a reply, so that the client resends the command.
    if (bytes === NO_REPLY) return this.destroy();
    // Send the reply first. An action that was already waiting then waits again, because a large reply takes several
    // turns.
    const before = this.#afterReplies ?? noop;
    const resume = (): void => this.afterReplies(before);
    this.#afterReplies = inOrder(() => this.replyShared(bytes), resume);
    this.settleDeferred();
    this.context.loop.output.flush();
  }

  get inputBytes(): number {
    return this.#queryBuffer === null ? this.#chunkBytes : this.#queryBuffer.length;
  }

  get isEnding(): boolean {
    return this.#isEnding || this.#isReset;
  }

  /** Runs `action` once no reply is pending, which may be now. Further commands wait until then. */
  afterReplies(action: () => void): void {
    const before = this.#afterReplies;
    if (this.pendingReplies > 0 || before !== null) {
      this.#afterReplies = before === null ? action : inOrder(before, action);
      this.updateReading();
    } else action();
  }

  /** True if no reply is pending and the client probably does not pipeline. */
  get isAlone(): boolean {
    return this.pendingReplies === 0 && !this.#wasHeld;
  }

  /** Makes the next command wait until all pending replies have arrived. */
  holdInput(): void {
    if (this.#afterReplies !== endHold) this.afterReplies(endHold);
  }

  /** Stalls the client for CLIENT PAUSE. `release` ends that and runs `action`, the delayed command. */
  pause(action: () => void): void {
    this.#afterReplies = action;
    this.isPaused = true;
    this.updateReading();
  }

  release(): void {
    if (!this.isPaused) return;
    this.isPaused = false;
    this.#handleLocked('drained');
  }

  /** Stops taking commands, and closes the connection once the pending replies are written. */
  endAfterReplies(): void {
    // The reply could be delayed indefinitely, so do not wait for it.
    if (this.isPaused) return this.destroy();
    // The server may already have popped an element for a blocked client, which would be lost with the connection.
    // `fail` delivers such a result, and otherwise disconnects (`NO_REPLY`). Not every blocking command has it.
    if (this.blocked?.fail !== undefined) this.blocked.fail(NO_REPLY);
    else if (this.blocked !== null) this.destroy();
    if (this.isClosed) return;
    // The client still receives the replies to everything it has already sent.
    this.#endsWhenUnparked = this.#isParked;
    if (this.#isParked) return;
    this.#isEnding = true;
    this.#queryBuffer = null;
    // Keep reading and discarding input, which is the only way to detect that the client has closed its side.
    this.updateReading();
    if (this.#isDone) this.#finish();
  }

  destroy(): void {
    this.transport?.destroy();
    this.onClose();
  }

  /** Handles a read from the socket. While input is paused, `#readAhead` keeps it and calls this again later. */
  onBytes(buffer: Buffer, length: number): void {
    if (this.#readAhead?.isHolding === true) return this.#readAhead.add(buffer, length);
    const lock = this.context.loop.dispatchLock;
    if (!lock.tryAcquire()) return this.#readLater(buffer, length);
    try {
      this.#read(buffer, length);
    } finally {
      lock.release();
    }
  }

  // Cold path: an in-memory stream can deliver input while the proxy writes a reply to it.
  #readLater(buffer: Buffer, length: number): void {
    const copy = Buffer.from(buffer.subarray(0, length));
    this.context.loop.dispatchLock.enqueue(() => this.#read(copy, length));
  }

  /** Runs the commands in new input and buffers the rest. Then writes the replies so far and applies the limits. */
  #read(buffer: Buffer, length: number): void {
    // An idle event loop must first update its coarse clocks.
    this.context.loop.wake?.();
    countRead(this.context, length, this.activeMs);
    this.activeMs = this.context.loop.runningMs;
    this.hasNewInput = true;
    if (this.isClosed || this.#isEnding) return;
    if (!this.#isStalled) this.session.writeOrder.failed = 0;
    if (this.#queryBuffer === null) {
      this.#chunkBytes = length;
      const waits = this.#isStalled || parkReadForTurn(this, buffer, length);
      const consumed = waits ? 0 : this.#dispatch(buffer, length);
      this.#chunkBytes = 0;
      if (consumed < length) this.#bufferInput(buffer, consumed, length);
    } else {
      this.#queryBuffer.append(buffer, 0, length);
      this.context.loop.budget.charge(length);
      if (!this.#isStalled && !parkForTurn(this, this.inputBytes, 'new'))
        this.#runBuffered(this.#queryBuffer);
    }
    const { isInternal, isCounted } = this.session;
    if (!isInternal) this.context.counters[CLIENT_INPUT_BYTES]! += length;
    // Only connections that are not internal count as clients, so equal flags mean that the count is out of date.
    if (isCounted === isInternal) countConnection(this);
    if (this.#queryBuffer !== null) this.#limitInput(this.#queryBuffer);
    this.context.loop.output.flush();
    this.context.limiter.checkMemory(this);
    // An unauthenticated client is always on the slow path, so most clients skip this check.
    if (this.session.slowPath !== 0) this.#limitUnauthenticatedOutput();
    if (!this.isReading || this.isBackendFull || this.#afterReplies === endHold)
      this.updateReading();
  }

  /** Called when the socket's write queue is empty. Resumes everything that was waiting for the client to read. */
  onDrain(): void {
    this.#pauseBytes = this.context.options.outputPauseBytes;
    this.flushJoinedWrites();
    this.resumeBackend();
    this.resumeLargeReply();
    // With `false`, push frames are written only until the socket is backlogged again.
    this.flushPushes(false);
    if (!this.isReading) this.updateReading();
  }

  /** Called when the client has closed its side. The EOF is handled after any input that was read ahead. */
  onEnd(): void {
    this.#noteEnd();
    const hasInput = this.#queryBuffer !== null || this.#readAhead?.hasInput === true;
    if (this.hasGivenUp && (this.#isParked || (hasInput && !this.isReading))) this.#dropInput();
    else if (this.#readAhead?.isHolding === true) this.#readAhead.addEnd();
    else this.#handleLocked('ended');
    // The client may be gone or may wait for its replies. It is served until another one needs its place.
    if (!this.isClosed) this.context.directory.addHalfClosed(this);
  }

  // Cold path: the client has timed out, or has half-closed after a pause, which looks the same.
  /** Rejects the first command that waits in the input, and ends the connection there. One that has begun gets no reply. */
  #dropInput(): void {
    const isWaitingForInput = this.#isParked || (this.#afterReplies ?? endHold) === endHold;
    const hasBegun = (this.#afterPark ?? this.pluginCall ?? this.blocked) !== null;
    if (!isWaitingForInput || hasBegun) return this.destroy();
    if (this.#isEnding) return;
    this.#isParked = this.#cancelsOnDisconnect = false;
    this.reply(REPLY_ABANDONED);
    this.endAfterReplies();
  }

  /** Only the first report counts, because an EOF that was read ahead is reported again later. */
  #noteEnd(): void {
    if (this.#hasSeenEnd) return;
    this.#hasSeenEnd = true;
    this.hasGivenUp = this.isSilent;
    const { loop } = this.context;
    if (this.pendingReplies > 0) loop.oldestCommands.raiseBarrier(loop.clock.now());
  }

  /** If reading is paused, looks for the client's EOF in up to `bytesMax` of waiting input. */
  readAhead(bytesMax: number): void {
    if (!this.isReading) this.#readAhead?.setPaused(true, bytesMax);
  }

  /** Handles the client's EOF. If buffered commands still have to run, it is called again when the client resumes. */
  #endInput(): void {
    // Give up a parked blocking command, so that it pops nothing for a client that is gone.
    if (this.#cancelsOnDisconnect) this.#isParked = false;
    // As in Redis, an EOF during a blocking command counts as a disconnect. Closing cancels the command on the server,
    // which would otherwise pop an element that nobody reads.
    if (this.blocked !== null) this.destroy();
    // A client may half-close the connection and still read its pending replies. Streams report that even while paused.
    const mayWaitForever = this.isPaused || this.#cancelsOnDisconnect;
    this.#endsAfterInput = this.#isStalled && this.#queryBuffer !== null && !mayWaitForever;
    if (!this.isClosed && !this.#endsAfterInput) this.endAfterReplies();
  }

  /** Releases everything that the client holds. `error` is set if the socket has failed. */
  onClose(error: Error | null = null): void {
    if (this.isClosed) return;
    if (error !== null) this.#noteEnd();
    if (error !== null && this.#hasHeldCommands && !this.hasGivenUp) {
      // A client that writes its commands and closes the socket causes a reset as soon as a reply reaches it. Redis
      // would have run all the commands by then, so treat the reset as an EOF and run the rest without a socket.
      this.transport = null;
      this.#isReset = true;
      this.onEnd();
      return this.onDrain();
    }
    this.isClosed = true;
    this.#readAhead = null;
    this.#queryBuffer = null;
    this.discardOutput();
    this.meter.close();
    this.pendingInput?.close();
    this.#afterReplies = null;
    this.tracking?.end();
    this.blocked?.cancel();
    this.watching?.cancel();
    endPluginCalls(this);
    // Remove the client from the event loop's lists. One that runs the calls of a plugin was never in them.
    if (!this.session.isPlugin) this.context.forget(this);
  }

  /** Called when the last pending reply has been delivered. During CLIENT PAUSE, `release` continues instead. */
  protected onRepliesDrained(): void {
    if (this.isPaused) return;
    if (this.#afterReplies !== null) this.#handleLocked('drained');
    else if (this.#isEnding) this.#finish();
  }

  /** Called after output that a plugin's interceptor had delayed has been written. */
  protected onReleased(): void {
    if (this.#isDone) this.#finish();
    else this.updateReading();
  }

  /** Ends the wait for replies: runs the action that was waiting, and then the buffered commands. */
  #unstall(): void {
    const action = this.#afterReplies;
    this.#afterReplies = null;
    this.session.heldScript = null;
    if (action === endHold && this.#queryBuffer !== null) this.#wasHeld = true;
    this.#resume(action);
    if (!this.#isStalled) this.pendingInput?.endBatch();
    // Send the CLIENT TRACKING invalidations that had to follow these replies.
    if (this.pendingReplies === 0) this.tracking?.release();
    if (this.#isDone) this.#finish();
    else if (
      this.#queryBuffer !== null &&
      this.isAccepting &&
      !parkForTurn(this, this.inputBytes, 'resumed')
    )
      this.#runBuffered(this.#queryBuffer);
    if (this.#endsAfterInput) this.#endInput();
    this.updateReading();
  }

  /**
   * Writes the remaining output and ends the socket. If interceptors still hold output, `onReleased` calls it again.
   */
  #finish(): void {
    this.flushPushes();
    this.context.loop.output.flush();
    if (this.heldBytes > 0) return;
    this.flushJoinedWrites();
    this.transport?.end();
    // The socket lingers until the client closes its side, but the rest of the proxy treats the client as gone.
    if (!this.isBacklogged) this.onClose();
  }

  /** Closes the connection if the incomplete command, or its announced length, exceeds the limit. */
  #limitInput(queryBuffer: QueryBuffer): void {
    const { limiter, options } = this.context;
    const { queryBufferBytesMax, unauthenticatedBytesMax } = options;
    const bytesMax = Math.min(queryBufferBytesMax, unauthenticatedBytesMax);
    const { isAuthenticated, principal } = this.session;
    // The small limits for unauthenticated clients do not apply while a login waits or is verified. Commands may be
    // pipelined behind the login, and no more input is read meanwhile.
    const isTrusted =
      isAuthenticated ||
      (this.#isParked && !this.isReading) ||
      this.session.login.abort !== null ||
      // undermoon 0.6 coordinators send long UMCTL commands (`isControl`) without logging in.
      (hasPermissions(principal, PERMISSION.CONTROL) && queryBuffer.isControl);
    const error =
      (isTrusted ? null : checkUnauthenticatedLimits(queryBuffer, bytesMax)) ??
      limiter.findInputError(this.session, queryBuffer.length, queryBuffer.argumentBytes);
    if (error === null) return;
    this.context.counters[CLIENTS_OVER_INPUT]!++;
    failProtocol(this, `Protocol error: ${error}`);
  }

  /** Closes a client without any permissions if it has too much unread output. */
  #limitUnauthenticatedOutput(): void {
    // Without this, anyone could pin `output_bytes_max` per connection by never reading the error replies.
    if (this.session.principal.permissions !== 0) return;
    if (this.outputBytes <= MAX_UNAUTHENTICATED_OUTPUT_BYTES) return;
    this.context.counters[CLIENTS_OVER_OUTPUT]!++;
    this.destroy();
  }

  /** Runs the commands in `bytes[0, length)` as one measured batch. Returns the number of bytes consumed. */
  #dispatch(bytes: Buffer, length: number): number {
    let consumed = length;
    const { budget } = this.context.loop;
    budget.expect(length);
    this.isOverlapping = this.pendingReplies > 0;
    this.meter.beginBatch(this.pendingReplies);
    // The window limits the client's commands in flight. Its mode follows limits that can change at runtime.
    this.session.window.setMode(this.context.limiter.getWindowMode(this.session));
    try {
      consumed = dispatch(this, bytes, 0, length);
    } catch (error) {
      failClient(this, error);
    }
    // The parked command is still in the input, at `consumed`.
    if (this.#isParked && this.#afterPark === null && consumed < length)
      this.#cancelOnDisconnect(bytes, consumed, length);
    budget.charge(STEP_COST + consumed);
    this.meter.endBatch(this.pendingReplies, this.#isParked);
    // Keep a copy of commands that may turn out slow, so that the slow log can name their client.
    const mayBeSlow = this.meter.mayBeSlow !== 0 || this.context.loop.scanner.argc > MANY_ARGUMENTS;
    if (mayBeSlow && consumed > 0 && !this.session.isInternal && !this.isClosed)
      (this.pendingInput ??= new PendingInput(this)).add(bytes, consumed);
    if (!this.#isStalled) this.pendingInput?.endBatch();
    return consumed;
  }

  /** Runs the part of a command that had to wait. */
  #resume(action: (() => void) | null): void {
    try {
      action?.();
    } catch (error) {
      failClient(this, error);
    }
  }

  /** Runs the complete commands in the query buffer and removes them from it. */
  #runBuffered(queryBuffer: QueryBuffer): void {
    const { scanner } = this.context.loop;
    // `false` means that the first command is still incomplete.
    if (!queryBuffer.resumeScan(scanner)) return;
    const consumed = this.#dispatch(queryBuffer.bytes, queryBuffer.length);
    // A command such as QUIT has ended the connection, which drops the buffer.
    if (this.#queryBuffer !== queryBuffer) return;
    if (consumed === queryBuffer.length) this.#queryBuffer = null;
    else {
      queryBuffer.consume(consumed);
      if (!this.#isStalled) queryBuffer.saveProgress(scanner);
    }
  }

  /** Keeps the rest of a read. Unless the client is stalled, it is an incomplete command whose scan can resume. */
  #bufferInput(buffer: Buffer, start: number, end: number): void {
    if (this.isClosed || this.#isEnding) return;
    this.#queryBuffer = new QueryBuffer(buffer, start, end);
    if (!this.#isStalled) this.#queryBuffer.saveProgress(this.context.loop.scanner);
  }

  /** Pauses or resumes reading. A client is read if its input is wanted and no backpressure applies. */
  protected updateReading(): void {
    const transport = this.transport;
    if (transport === null && !this.#isReset) return;
    const queuedBytes = transport?.queuedBytes ?? 0;
    const { outputPauseBytes } = this.context.options;
    // During `holdInput`, reading pauses only once the client has actually sent another command.
    const isIdle = this.#afterReplies === endHold && !this.#isParked && this.#queryBuffer === null;
    // These waits can last indefinitely, and only a socket that is read reports a disconnect.
    const watchesForDisconnect =
      this.blocked !== null || this.isPaused || this.#cancelsOnDisconnect;
    const wantsInput = !this.#isStalled || isIdle || watchesForDisconnect;
    const hasCapacity =
      !this.isBackendFull &&
      this.bufferedBytes <= outputPauseBytes &&
      queuedBytes <= this.#pauseBytes;
    const isReading = this.#isEnding || (wantsInput && hasCapacity);
    if (isReading !== this.isReading) {
      this.isReading = isReading;
      this.#unsentBefore = -1;
      if (transport !== null) this.#readAhead ??= new ReadAhead(transport, this);
      this.#readAhead?.setPaused(!isReading);
    }
    // Have `pollPaused` called only if the client's own unread output pauses reading, and not a backend, for example.
    if (isReading || queuedBytes <= this.#pauseBytes) return;
    this.context.directory.watchPaused(this);
  }

  // Cold path: a few times per second while reading is paused.
  /** Checks a client whose unread output has paused reading. Returns `true` if it has to be polled again. */
  pollPaused(): boolean {
    const { transport } = this;
    if (transport === null || this.isReading || transport.queuedBytes <= this.#pauseBytes) {
      return false;
    }
    // A client that makes no progress may be sending its whole pipeline before it reads any reply. Raise the
    // threshold to avoid a deadlock.
    const isStuck = transport.unsentBytes === this.#unsentBefore;
    this.#unsentBefore = transport.unsentBytes;
    if (isStuck) this.#pauseBytes = 2 * transport.queuedBytes;
    if (isStuck) this.updateReading();
    return !this.isReading;
  }
}

function noop(): void {}

/** Does nothing. As the value of `#afterReplies`, it shows that the client waits only because of `holdInput`. */
function endHold(): void {}

function countRead({ counters, loop }: ProxyContext, length: number, activeMs: number): void {
  counters[CLIENT_READS]!++;
  counters[NET_INPUT_BYTES]! += length;
  // `runningMs` changes once per tick, so this counts each client once per tick.
  if (activeMs !== loop.runningMs) counters[CLIENTS_ACTIVE]!++;
}

/** Returns Redis' protocol error if an unauthenticated client exceeds the input limits, or else `null`. */
function checkUnauthenticatedLimits(
  { length, announcedBytes, announcedArgs }: QueryBuffer,
  bytesMax: number,
): string | null {
  if (announcedArgs > MAX_UNAUTHENTICATED_ARGS) return 'unauthenticated multibulk length';
  return Math.max(length, announcedBytes) > bytesMax ? 'unauthenticated bulk length' : null;
}

// Cold path: a client rarely has two pending actions.
/** Returns a function that runs both actions in order. */
function inOrder(first: () => void, second: () => void): () => void {
  return () => {
    first();
    second();
  };
}

/** Checks whether the first command in `bytes[start, length)` is complete, and can block the client on a server. */
function wouldBlock(client: Client, bytes: Buffer, start: number, length: number): boolean {
  const { secondScanner: scanner, keys } = client.context;
  // Nothing blocks inside MULTI.
  const end = client.session.transaction === null ? scanner.scan(bytes, start, length) : -1;
  if (end < 0) return false;
  if (scanner.isInline) {
    const args = splitInline(bytes, start, end) ?? [];
    if (args.length === 0) return false;
    const command = encodeCommand(args);
    return wouldBlock(client, command, 0, command.length);
  }
  const id = scanner.argc === 0 ? -1 : resolveCommand(bytes, scanner);
  if (id < 0 || id === COMMAND_ID.WATCH || !isArityOk(id, scanner.argc)) return false;
  // Apart from WATCH, the commands that need a dedicated connection block. `BLOCKS` is XREAD or XREADGROUP with BLOCK.
  return isDedicated(id) || findKeys(id, bytes, scanner, keys) === BLOCKS;
}
