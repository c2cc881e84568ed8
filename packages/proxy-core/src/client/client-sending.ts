import { SLOW_PATH, type Session } from '../session/session.ts';
import { LargeReply, type LargeReplyTarget } from '../event-loop/large-replies.ts';
import { CLIENT_OUTPUT_BYTES } from '../stats/loop-counters.ts';
import { ClientMeter } from '../stats/traffic-meter.ts';
import type { HeldOutput, ReplyTap } from '../plugins/reply-tap.ts';
import type { ProxyContext } from '../request/context.ts';
import { ChangedReply } from './changed-reply.ts';
import type { Backpressure } from '../backend/backpressure.ts';
import { BACKEND_READ_BYTES, type Slab } from '../sockets/slab.ts';
import { UNKNOWN_PEER, type Transport } from '../sockets/transport.ts';
import { WriteJoiner } from './write-joiner.ts';

/** Why replies do not go to the socket: CLIENT REPLY OFF, CLIENT REPLY SKIP, or a call of `changeReply`. */
const MUTED = { OFF: 1, SKIP: 2, CHANGED: 4 } as const;

/**
 * Writes to one client and enforces its output buffer limits. Output passes these stages:
 *
 * - `send` drops or transforms replies, and shows them to the reply hooks of plugins (the tap).
 * - `transmit` queues output behind replies that an interceptor of a plugin still holds. Push frames enter here.
 * - `#write` hands the bytes to the socket.
 *
 * Each stage returns `true` if the caller may reuse the memory, and `false` if the socket may still need it. Methods
 * that mute replies flush the event loop's output first, so that earlier replies are not affected.
 */
export abstract class ClientSending implements LargeReplyTarget {
  context: ProxyContext;
  readonly session: Session;
  readonly meter: ClientMeter;
  /** True once the proxy treats the client as gone. All further output is dropped. */
  isClosed = false;
  /** How much of the current reply has arrived. It counts toward the output limits even if it has been sent. */
  replyBytes = 0;
  /** Shows replies to plugins and diagnostics channels. `null` unless one of them waits for a reply. */
  tap: ReplyTap | null = null;
  /** The socket. `null` before `attach`, after a reset, and for a client that runs the calls of a plugin. */
  protected transport: Transport | null = null;
  /** False while input from the client is paused. Only `updateReading` changes it. */
  protected isReading = true;
  /** The large reply that is currently being written in parts. */
  #large: LargeReply | null = null;
  /** Flow control of the backend connection that is streaming a large reply to this client. */
  #backpressure: Backpressure | null = null;
  /** Bytes borrowed from the event loop's shared output budget, beyond the client's own limit. */
  protected sharedBytes = 0;
  /** Size of the output that waits for interceptors, including the later replies and pushes. */
  protected heldBytes = 0;
  /** Resolves when the last held output has been written. */
  #released: Promise<void> | null = null;
  /** Bit set of `MUTED`: the reasons why output is currently dropped or intercepted. */
  #muted = 0;
  /** Collects the reply that is to be transformed. Set from `changeReply` until `endChange`. */
  #changed: ChangedReply | null = null;
  #peer = UNKNOWN_PEER;
  /** Combines small writes while the socket is backlogged. Otherwise `null`. */
  #joiner: WriteJoiner | null = null;

  constructor(context: ProxyContext, session: Session) {
    this.context = context;
    this.session = session;
    this.meter = new ClientMeter(context.loop.meter, session);
  }

  /** Number of bytes queued for the socket or buffered behind earlier replies. */
  abstract get outputBytes(): number;
  abstract get inputBytes(): number;
  abstract destroy(): void;
  /** Pauses or resumes reading from the client according to its state. */
  protected abstract updateReading(): void;
  /** Called after the last part of a large reply has been written. */
  protected abstract onLastPart(): void;
  /** Called after held output has been written. */
  protected abstract onReleased(): void;

  attach(transport: Transport): void {
    this.transport = transport;
    // A socket that has been reset has no address, although its last commands can still be read.
    this.#peer = transport.peer;
  }

  /** The client's address as "host:port", or `UNKNOWN_PEER` if it was gone before it was accepted. */
  get peer(): string {
    return this.#peer;
  }

  get isBacklogged(): boolean {
    return this.transport !== null && this.transport.queuedBytes > 0;
  }

  get dropsReplies(): boolean {
    return (this.#muted & ~MUTED.CHANGED) !== 0;
  }

  /** True while replies are dropped or intercepted for transformation. */
  protected get isMuted(): boolean {
    return this.#muted !== 0;
  }

  /** True while a large reply is partially written. */
  protected get isSendingInParts(): boolean {
    return this.#large !== null;
  }

  /** Size of the output that is in order and waits only for the socket. */
  protected get sendingBytes(): number {
    const queuedBytes = this.transport?.queuedBytes ?? 0;
    return queuedBytes + (this.#joiner?.length ?? 0) + (this.#large?.leftBytes ?? 0);
  }

  /** Applies CLIENT REPLY ON or OFF, or RESET. Unlike 'on', 'reset' leaves a skip of the current reply in effect. */
  setReplies(mode: 'on' | 'off' | 'reset'): void {
    this.context.loop.output.flush();
    if (mode === 'off') this.#muted |= MUTED.OFF;
    else this.#muted = mode === 'on' ? 0 : this.#muted & ~MUTED.OFF;
  }

  /** Applies CLIENT REPLY SKIP. The dispatcher then runs the next command between `beginSkip` and `endSkip`. */
  skipNextReply(): void {
    if ((this.#muted & MUTED.OFF) === 0) this.session.slowPath |= SLOW_PATH.SKIP;
  }

  beginSkip(): void {
    this.context.loop.output.flush();
    this.session.slowPath &= ~SLOW_PATH.SKIP;
    this.#muted |= MUTED.SKIP;
  }

  endSkip(): void {
    this.context.loop.output.flush();
    this.#muted &= ~MUTED.SKIP;
  }

  // Cold path: only for replies that contain key names, and for scripts on the reader port.
  /** Buffers the reply to the current command, and sends the result of `change` instead. No reply may be pending. */
  changeReply(change: (reply: Buffer) => Buffer): void {
    this.context.loop.output.flush();
    // A reply that is dropped needs no transformation.
    if (this.#muted !== 0) return;
    this.#changed = new ChangedReply(this.context, change);
    this.#muted = MUTED.CHANGED;
  }

  endChange(): void {
    this.#changed?.forget();
    this.#changed = null;
    this.#muted &= ~MUTED.CHANGED;
  }

  /** Sends replies. `slab` is the pooled buffer that contains them, if any. With `false`, the socket releases it. */
  send(bytes: Uint8Array, slab: Slab | null): boolean {
    if (this.#muted === 0) return this.#sendReplies(bytes, slab);
    const reply = this.#changed?.add(bytes) ?? null;
    if (reply !== null) {
      this.endChange();
      this.#sendReplies(reply, null);
    }
    return true;
  }

  /** Writes straight to the kernel, unless a stage has to see or delay the bytes. Returns the number written. */
  trySend(bytes: Uint8Array, start: number, end: number): number {
    if (this.#muted !== 0 || this.tap !== null || this.heldBytes > 0 || this.isClosed) return 0;
    this.#joiner?.flush();
    const sentBytes = this.transport?.tryWrite?.(bytes, start, end) ?? 0;
    this.#countOutput(sentBytes);
    return sentBytes;
  }

  #sendReplies(bytes: Uint8Array, slab: Slab | null): boolean {
    const { tap } = this;
    if (tap === null) return this.transmit(bytes, slab);
    const output = tap.filter(bytes);
    if (tap.isIdle) this.tap = null;
    if (output === bytes) return this.transmit(bytes, slab);
    // The tap has buffered or replaced something. A result that is not bytes still waits for an interceptor.
    if (!ArrayBuffer.isView(output)) this.#hold(output);
    else if (output.length > 0) this.transmit(output, null);
    return true;
  }

  transmit(bytes: Uint8Array, slab: Slab | null): boolean {
    if (this.heldBytes === 0) return this.#write(bytes, slab);
    this.#holdCopy(bytes);
    return true;
  }

  // Cold path: only with interceptors.
  #holdCopy(bytes: Uint8Array): void {
    this.#hold({ bytes: Buffer.from(bytes), size: bytes.length });
  }

  // Cold path: only with interceptors.
  /** Queues output, whose bytes may still be a promise, behind all output that is held already. */
  #hold(output: HeldOutput): void {
    this.heldBytes += output.size;
    this.#released = this.#release(output);
    this.limitBuffered(this.heldBytes);
  }

  // Cold path: only with interceptors.
  /** Writes held output once its bytes are known and the output before it has been written. */
  async #release({ bytes, size }: HeldOutput): Promise<void> {
    const [output] = await Promise.all([bytes, this.#released]);
    this.heldBytes -= size;
    this.#write(output, null);
    this.#updateSharedBudget();
    if (!this.isClosed) this.onReleased();
  }

  #write(bytes: Uint8Array, slab: Slab | null): boolean {
    const transport = this.transport;
    if (transport === null || this.isClosed) return true;
    this.#countOutput(bytes.length);
    // Write the bytes unless the joiner collects them. A slab always goes to the socket, which has to release it.
    if (slab !== null || this.#joiner?.add(bytes) !== true) {
      this.#joiner?.flush();
      if (transport.write(bytes, slab)) return true;
      this.#joinWrites(transport);
    }
    const waitingBytes = this.sendingBytes;
    this.#updateSharedBudget();
    this.limitOutput(waitingBytes - this.sharedBytes);
    return false;
  }

  // Cold path: only while the socket is backlogged.
  #joinWrites(transport: Transport): void {
    this.#joiner ??= new WriteJoiner(transport);
  }

  /** Must be called when the socket has drained, and before it is ended. */
  protected flushJoinedWrites(): void {
    this.#joiner?.flush();
    this.#joiner = null;
  }

  #countOutput(size: number): void {
    if (!this.session.isInternal) this.context.counters[CLIENT_OUTPUT_BYTES]! += size;
  }

  /** Applies the output limits to replies that are buffered behind earlier ones. */
  protected limitBuffered(bufferedBytes: number): void {
    // No limit applies up to `checkBytes`. Borrowed bytes may still have to be returned.
    if (bufferedBytes <= this.context.limiter.checkBytes && this.sharedBytes === 0) return;
    this.#updateSharedBudget();
    this.limitOutput(bufferedBytes - this.sharedBytes);
  }

  /**
   * Borrows from the shared output budget if the client exceeds its own limit and enough is available. Returns
   * bytes that are no longer needed.
   */
  #updateSharedBudget(): void {
    const { loop, limiter } = this.context;
    const ownBytes = limiter.getOutputBytesMax(this.session);
    const neededBytes = this.isClosed ? 0 : this.outputBytes - ownBytes;
    const moreBytes = Math.max(0, neededBytes) - this.sharedBytes;
    if (moreBytes === 0 || moreBytes > loop.spareOutputBytes) return;
    loop.spareOutputBytes -= moreBytes;
    this.sharedBytes += moreBytes;
  }

  /**
   * Writes `bytes` in parts and then calls `onLastPart`. The caller must not modify the bytes or send anything else
   * in the meantime.
   */
  protected sendInParts(bytes: Buffer): void {
    this.#large = new LargeReply(this.context.loop.largeReplies, this, bytes);
    this.#large.resume();
  }

  /** Continues the large reply after the socket has drained. */
  protected resumeLargeReply(): void {
    this.#large?.resume();
  }

  onLargeReplySent(): void {
    this.#large = null;
    this.onLastPart();
  }

  /**
   * Throttles the backend to the client's speed when a reply is about to exceed the output buffer limit. Called with
   * each `partBytes` of an incomplete reply. `server.begin` pauses reading from the backend, and `end` resumes it.
   */
  protected slowDown(server: Backpressure, partBytes: number): void {
    if (this.isClosed) return;
    // Release the previous backend connection, which would otherwise count as congested for ever.
    if (this.#backpressure !== server) this.releaseServer();
    server.recordPartialReply(partBytes);
    this.#backpressure = server;
    const { limiter, loop } = this.context;
    if (!this.dropsReplies) this.replyBytes += partBytes;
    if (this.replyBytes > limiter.checkBytes) limiter.checkOutput(this);
    const ownBytes = limiter.getOutputBytesMax(this.session);
    // Pause the backend while its next read still fits within the limit, unless the shared budget has room for it.
    const marginBytes = Math.max(ownBytes / 8, BACKEND_READ_BYTES);
    const nearBytes = Math.max(1, ownBytes - marginBytes);
    if (this.isClosed || this.sendingBytes - this.sharedBytes < nearBytes) return;
    if (loop.spareOutputBytes <= marginBytes) server.begin();
  }

  /** Applies the limits to the size of a reply, of which the last `partBytes` are about to be written. */
  protected limitCompleteReply(partBytes: number): void {
    const { limiter } = this.context;
    if (this.dropsReplies || this.replyBytes + partBytes <= limiter.checkBytes) return;
    // The limiter reads `replyBytes`, and may close the client. Afterwards the reply no longer counts as its memory.
    this.replyBytes += partBytes;
    limiter.checkOutput(this);
    this.replyBytes = 0;
    limiter.checkMemory(this);
  }

  /** Writes part of a streamed reply, and pauses its `source` while the client is slow. */
  passOn(bytes: Uint8Array, source: Backpressure): void {
    if (this.isClosed || this.transmit(bytes, null)) return;
    this.#backpressure = source;
    if (this.sendingBytes > this.context.options.outputPauseBytes) source.begin();
  }

  /** Resumes the backend after the client's socket has drained. */
  protected resumeBackend(): void {
    this.#updateSharedBudget();
    this.#backpressure?.end();
    this.context.limiter.checkMemory(this);
  }

  /** Stops throttling the backend, because the reply is complete or the client has disconnected. */
  protected releaseServer(): void {
    if (this.#backpressure === null) return;
    this.#backpressure.reset();
    this.#backpressure = null;
    this.replyBytes = 0;
    this.context.limiter.checkMemory(this);
  }

  /**
   * Pauses reading from a client with too much pending output, or closes it. `checkOutput` applies Redis' limits, such
   * as `client-output-buffer-limit`, and `checkUnborrowed` the proxy's own `output_bytes_max`.
   * @param waitingBytes The pending output without `sharedBytes`.
   */
  protected limitOutput(waitingBytes: number): void {
    const { limiter, options } = this.context;
    if (waitingBytes + this.sharedBytes <= limiter.checkBytes) return;
    limiter.checkOutput(this);
    if (waitingBytes <= options.outputPauseBytes || this.isClosed) return;
    limiter.checkUnborrowed(this, waitingBytes);
    if (!this.isClosed) this.updateReading();
  }
}
