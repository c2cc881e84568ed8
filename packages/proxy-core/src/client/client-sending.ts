import { SLOW_PATH, type Session } from '../session/session.ts';
import { LargeReply, type LargeReplyTarget } from '../event-loop/large-replies.ts';
import { CLIENTS_OVER_OUTPUT, NET_OUTPUT_BYTES } from '../stats/loop-counters.ts';
import type { ProxyContext } from '../request/proxy-context.ts';
import { ChangedReply } from './changed-reply.ts';
import type { Backpressure } from '../backend/backpressure.ts';
import type { Slab } from '../sockets/slab.ts';
import { UNKNOWN_PEER, type Transport } from '../sockets/transport.ts';

const OUTPUT_LIMIT_REACHED = 'client closed: output limit reached';
/** Above this share of what may wait for a client, the server of the present reply has to wait for the client. */
const SLOW_SHARE = 7 / 8;
const MUTED = { OFF: 1, SKIP: 2, CHANGED: 4 } as const;

/** Sends bytes to one client, within limits, or drops them while replies are not wanted. */
export abstract class ClientSending implements LargeReplyTarget {
  context: ProxyContext;
  readonly session: Session;
  isClosed = false;
  protected transport: Transport | null = null;
  protected isReading = true;
  /** The large reply that leaves piece by piece now. */
  #large: LargeReply | null = null;
  /** The connection over which a large reply for this client is coming. */
  #server: Backpressure | null = null;
  /** How much of the memory that all clients of the loop share it uses beyond its own limit. */
  protected sharedBytes = 0;
  /** Bits of MUTED: the reasons why bytes are dropped or kept now. */
  #muted = 0;
  #changed: ChangedReply | null = null;

  constructor(context: ProxyContext, session: Session) {
    this.context = context;
    this.session = session;
  }

  /** How many bytes wait for the network, or for replies before them. */
  abstract get outputBytes(): number;
  abstract destroy(): void;
  /** Starts or stops reading the client, as its state demands. */
  protected abstract updateReading(): void;
  /** The last piece of a large reply has left. */
  protected abstract onLastPiece(): void;

  attach(transport: Transport): void {
    this.transport = transport;
  }

  /** The client's address as "host:port"; empty when it is gone. */
  get peer(): string {
    return this.transport?.peer ?? UNKNOWN_PEER;
  }

  get isBacklogged(): boolean {
    return this.transport !== null && this.transport.queuedBytes > 0;
  }

  /** Whether replies are dropped, or kept to be changed. */
  protected get isMuted(): boolean {
    return this.#muted !== 0;
  }

  /** Whether only a part of a large reply has left. */
  protected get isSendingInPieces(): boolean {
    return this.#large !== null;
  }

  protected get sendingBytes(): number {
    return (this.transport?.queuedBytes ?? 0) + (this.#large?.leftBytes ?? 0);
  }

  setReplies(mode: 'on' | 'off' | 'reset'): void {
    this.context.loop.output.flush();
    if (mode === 'off') this.#muted |= MUTED.OFF;
    else this.#muted = mode === 'on' ? 0 : this.#muted & ~MUTED.OFF;
  }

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

  // Cold path: only for commands whose replies name keys, in proxies with several databases.
  changeReply(change: (reply: Buffer) => Buffer): void {
    this.context.loop.output.flush();
    // What is dropped need not be changed.
    if (this.#muted !== 0) return;
    this.#changed = new ChangedReply(this.context, change);
    this.#muted = MUTED.CHANGED;
  }

  endChange(): void {
    this.#changed?.forget();
    this.#changed = null;
    this.#muted &= ~MUTED.CHANGED;
  }

  send(bytes: Uint8Array, slab: Slab | null): boolean {
    if (this.#muted === 0) return this.transmit(bytes, slab);
    const reply = this.#changed?.add(bytes) ?? null;
    if (reply !== null) {
      this.endChange();
      this.transmit(reply, null);
    }
    return true;
  }

  transmit(bytes: Uint8Array, slab: Slab | null): boolean {
    const transport = this.transport;
    if (transport === null || this.isClosed) return true;
    this.context.counters[NET_OUTPUT_BYTES]! += bytes.length;
    if (transport.write(bytes, slab)) return true;
    const waitingBytes = this.sendingBytes;
    this.#share();
    this.limitOutput(waitingBytes - this.sharedBytes);
    return false;
  }

  /** Does the same for replies that wait for others before them. */
  protected limitHeld(heldBytes: number): void {
    if (heldBytes <= this.context.options.outputPauseBytes) return;
    this.#share();
    this.limitOutput(heldBytes - this.sharedBytes);
  }

  /**
   * Takes memory beyond the client's own limit from what all clients share, if there is enough, and returns what is
   * no longer needed.
   */
  #share(): void {
    const { loop, options } = this.context;
    const neededBytes = this.isClosed ? 0 : this.outputBytes - options.outputBytesMax;
    const moreBytes = Math.max(0, neededBytes) - this.sharedBytes;
    if (moreBytes === 0 || moreBytes > loop.spareOutputBytes) return;
    loop.spareOutputBytes -= moreBytes;
    this.sharedBytes += moreBytes;
  }

  /**
   * Sends bytes that nobody changes any more, piece by piece, and calls `onLastPiece` at the end. Nothing else may be
   * sent meanwhile.
   */
  protected sendInPieces(bytes: Buffer): void {
    this.#large = new LargeReply(this.context.loop.largeReplies, this, bytes);
    this.#large.resume();
  }

  /** The socket has taken the last piece, so the next may follow. */
  protected resumeLargeReply(): void {
    this.#large?.resume();
  }

  onLargeReplySent(): void {
    this.#large = null;
    this.onLastPiece();
  }

  /**
   * Lets the server send a reply only as fast as the client takes it, because it is larger than what may wait for the
   * client.
   */
  protected slowDown(server: Backpressure): void {
    if (this.isClosed) return;
    server.notePiece();
    this.#server = server;
    const { options, loop } = this.context;
    const nearBytes = options.outputBytesMax * SLOW_SHARE;
    if (this.sendingBytes - this.sharedBytes < nearBytes) return;
    if (loop.spareOutputBytes > options.outputBytesMax - nearBytes) return;
    server.begin();
  }

  passOn(bytes: Uint8Array, source: Backpressure): void {
    if (this.isClosed || this.transmit(bytes, null)) return;
    this.#server = source;
    if (this.sendingBytes > this.context.options.outputPauseBytes) source.begin();
  }

  /** The client has taken what waited, so its server may go on. */
  protected readOn(): void {
    this.#share();
    this.#server?.end();
  }

  /** The reply has come as a whole, or the client is gone, so its server need not wait any more. */
  protected releaseServer(): void {
    if (this.#server === null) return;
    this.#server.forget();
    this.#server = null;
  }

  /** Stops reading a client with too much waiting output, or closes it. */
  protected limitOutput(waitingBytes: number): void {
    const { outputBytesMax, outputPauseBytes, outputSoftBytes } = this.context.options;
    if (waitingBytes <= outputPauseBytes || this.isClosed) return;
    if (waitingBytes > outputBytesMax) {
      this.context.logger.warn({ client: this.peer, waitingBytes }, OUTPUT_LIMIT_REACHED);
      this.context.counters[CLIENTS_OVER_OUTPUT]!++;
      this.destroy();
      return;
    }
    if (outputSoftBytes > 0 && waitingBytes > outputSoftBytes)
      this.context.directory.watchOutput(this);
    this.updateReading();
  }
}
