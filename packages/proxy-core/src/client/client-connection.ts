import { hasPermissions, PERMISSION } from '../auth/principal.ts';
import type { Session } from '../session/session.ts';
import { PIPELINED_REPLIES } from '../event-loop/balance-policy.ts';
import { ClientReplies } from './client-replies.ts';
import { dispatch, failProtocol } from '../dispatch/fast-path.ts';
import { QueryBuffer } from './query-buffer.ts';
import {
  CLIENT_READS,
  CLIENTS_ACTIVE,
  CLIENTS_OVER_INPUT,
  NET_INPUT_BYTES,
} from '../stats/loop-counters.ts';
import type { ClientHandover } from '../request/client-handover.ts';
import type { Blocking, Client, ProxyContext, Watching } from '../request/proxy-context.ts';
import type { TransportHandler } from '../sockets/transport.ts';

/** The number of words that Redis allows in a command before the password: no command with a password has more. */
const STRANGER_WORDS_MAX = 10;
/** A client with more unexecuted input than this is not moved to another event loop. */
const LEAVING_INPUT_MAX = 65_536;

/**
 * One client: its bytes come in, its replies go out in the order of its requests, and either side may slow the other
 * down. The dispatcher parses and routes, the base class knows which replies are owed, and this file reads the input
 * and ends the connection.
 */
export class ClientConnection extends ClientReplies implements Client, TransportHandler {
  readonly whole: Client = this;
  place = -1;
  activeMs: number;
  blocked: Blocking | null = null;
  watching: Watching | null = null;
  isHeld = false;
  #queryBuffer: QueryBuffer | null = null;
  /** The length of the input that is being executed, without having been kept before. */
  #chunkBytes = 0;
  /** What to do when no reply is owed any more. Input waits until then. */
  #afterQuiet: (() => void) | null = null;
  /** Whether the next command waits for `unpark`. */
  #isParked = false;
  #afterPark: (() => void) | null = null;
  #endsWhenUnparked = false;
  /** Whether an event loop was chosen for it because it pipelines. That happens once. */
  #hasPipelined = false;
  #isEnding = false;
  /** The client is not read while more output than this waits for the network. */
  #pauseBytes: number;
  #unsentBefore = -1;

  constructor(context: ProxyContext, session: Session) {
    super(context, session);
    this.#pauseBytes = context.options.outputPauseBytes;
    this.activeMs = context.loop.watchedMs;
  }

  get isAccepting(): boolean {
    return !this.#isStalled && !this.#isEnding && !this.isClosed;
  }

  get #isStalled(): boolean {
    return this.#isParked || this.#afterQuiet !== null;
  }

  park(): void {
    this.#isParked = true;
    this.updateReading();
  }

  whenUnparked(action: () => void): void {
    this.#afterPark = action;
  }

  unpark(): void {
    this.#isParked = false;
    const action = this.#afterPark;
    this.#afterPark = null;
    if (!this.isClosed) action?.();
    if (this.#queryBuffer !== null && this.isAccepting) this.#runBuffered(this.#queryBuffer);
    if (this.#endsWhenUnparked && !this.#isParked) this.endAfterReplies();
    this.updateReading();
  }

  leave(): ClientHandover | null {
    const { session, context } = this;
    // The servers know a client that subscribes or tracks keys by its connections from this loop, so it has to stay.
    if (this.owed > 0 || !this.isAccepting || !session.isPlain || this.isMuted) return null;
    if (this.tracking !== null || this.blocked !== null || this.watching !== null) return null;
    if (this.inputBytes > LEAVING_INPUT_MAX) return null;
    context.loop.output.flush();
    const connection = this.transport?.detach() ?? null;
    if (connection === null) return null;
    const handover = {
      id: session.id,
      port: session.port,
      ageMs: context.loop.nowMs - session.createdMs,
      session: session.facts(),
      input: new Uint8Array(this.#queryBuffer?.bytes.subarray(0, this.#queryBuffer.length) ?? []),
      connection,
    };
    this.transport = null;
    this.onClose();
    return handover;
  }

  /** Goes on with what the client had sent before it came to this loop. */
  takeOver(input: Buffer): void {
    // The scanner of this loop remembers the input of another client.
    this.#queryBuffer = new QueryBuffer(input, 0, input.length);
    this.#runBuffered(this.#queryBuffer);
    this.context.loop.output.flush();
  }

  deferReply(): void {
    // It is owed like any other reply, so that nothing overtakes the replies before it.
    this.oweDeferred();
    this.#afterQuiet = nothing;
    this.updateReading();
  }

  // Cold path: only commands of the control side. The reply waits until all replies before it have left, because the
  // reply order would copy a large one.
  replyDeferred(bytes: Buffer): void {
    if (this.isClosed) return;
    const before = this.#afterQuiet ?? nothing;
    const goOn = (): void => this.whenQuiet(before);
    this.#afterQuiet = inOrder(() => this.replyShared(bytes), goOn);
    this.settleDeferred();
    this.context.loop.output.flush();
  }

  get inputBytes(): number {
    return this.#queryBuffer === null ? this.#chunkBytes : this.#queryBuffer.length;
  }

  get isEnding(): boolean {
    return this.#isEnding;
  }

  whenQuiet(action: () => void): void {
    const before = this.#afterQuiet;
    if (this.owed > 0 || before !== null) {
      this.#afterQuiet = before === null ? action : inOrder(before, action);
      this.updateReading();
    } else action();
  }

  hold(action: () => void): void {
    this.#afterQuiet = action;
    this.isHeld = true;
    this.updateReading();
  }

  release(): void {
    if (!this.isHeld) return;
    this.isHeld = false;
    if (this.owed === 0) this.#unstall();
  }

  endAfterReplies(): void {
    if (this.blocked !== null || this.isHeld) {
      // It is not known when its reply will come, so there is no use in waiting.
      this.destroy();
      return;
    }
    // The client still gets the replies to everything that it sent before.
    this.#endsWhenUnparked = this.#isParked;
    if (this.#isParked) return;
    this.#isEnding = true;
    this.#queryBuffer = null;
    // Further input is read and dropped, because only reading shows when the client closes its side.
    this.updateReading();
    if (this.owed === 0) this.#finish();
  }

  destroy(): void {
    this.transport?.destroy();
    this.onClose();
  }

  onBytes(buffer: Buffer, length: number): void {
    countRead(this.context, length, this.activeMs);
    this.activeMs = this.context.loop.watchedMs;
    if (this.isClosed || this.#isEnding) return;
    if (this.#queryBuffer === null) {
      this.#chunkBytes = length;
      const consumed = this.#isStalled ? 0 : dispatch(this, buffer, 0, length);
      this.#chunkBytes = 0;
      if (consumed < length) this.#keep(buffer, consumed, length);
    } else {
      this.#queryBuffer.append(buffer, 0, length);
      if (!this.#isStalled) this.#runBuffered(this.#queryBuffer);
    }
    if (this.#queryBuffer !== null) this.#limitInput(this.#queryBuffer);
    this.context.loop.output.flush();
    if (!this.isReading || this.isBackendFull) this.updateReading();
    const { balancer } = this.context;
    if (balancer !== null && this.owed >= PIPELINED_REPLIES && !this.#hasPipelined) {
      this.#hasPipelined = true;
      balancer.onPipelined(this);
    }
  }

  onDrain(): void {
    this.#pauseBytes = this.context.options.outputPauseBytes;
    this.readOn();
    this.resumeLargeReply();
    this.flushPushes(false);
    if (!this.isReading) this.updateReading();
  }

  onEnd(): void {
    // A client may close its sending side and still read the replies that it is owed.
    if (!this.isClosed) this.endAfterReplies();
  }

  onClose(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#queryBuffer = null;
    this.forgetOutput();
    this.#afterQuiet = null;
    this.tracking?.end();
    this.blocked?.cancel();
    this.watching?.cancel();
    this.context.forget(this);
  }

  protected onQuiet(): void {
    if (this.isHeld) return;
    if (this.#afterQuiet !== null) this.#unstall();
    else if (this.#isEnding) this.#finish();
  }

  #unstall(): void {
    const action = this.#afterQuiet;
    this.#afterQuiet = null;
    action?.();
    if (this.owed === 0) this.tracking?.release();
    if (this.#isEnding && this.owed === 0) this.#finish();
    else if (this.#queryBuffer !== null && this.isAccepting) this.#runBuffered(this.#queryBuffer);
    this.updateReading();
  }

  #finish(): void {
    this.flushPushes();
    this.context.loop.output.flush();
    this.transport?.end();
    // The socket waits a moment for the client to close its side, too. To everybody else the client is gone now.
    if (!this.isBacklogged) this.onClose();
  }

  /** Closes the client if its unfinished command is too long, or says that it will be. */
  #limitInput(queryBuffer: QueryBuffer): void {
    const { queryBufferBytesMax, unauthenticatedBytesMax } = this.context.options;
    const bytesMax = Math.min(queryBufferBytesMax, unauthenticatedBytesMax);
    const { isAuthenticated, principal } = this.session;
    const isKnown =
      isAuthenticated || (hasPermissions(principal, PERMISSION.CONTROL) && queryBuffer.isControl);
    const fault = isKnown ? null : strangerFault(queryBuffer, bytesMax);
    if (fault === null && queryBuffer.length <= queryBufferBytesMax) return;
    this.context.counters[CLIENTS_OVER_INPUT]!++;
    failProtocol(this, `Protocol error: ${fault ?? 'command exceeds the query buffer limit'}`);
  }

  #runBuffered(queryBuffer: QueryBuffer): void {
    const { scanner } = this.context.loop;
    if (!queryBuffer.isWorthScanning(scanner)) return;
    const consumed = dispatch(this, queryBuffer.bytes, 0, queryBuffer.length);
    if (this.#queryBuffer !== queryBuffer) return;
    if (consumed === queryBuffer.length) this.#queryBuffer = null;
    else {
      queryBuffer.consume(consumed);
      if (!this.#isStalled) queryBuffer.note(scanner);
    }
  }

  #keep(buffer: Buffer, start: number, end: number): void {
    if (this.isClosed || this.#isEnding) return;
    this.#queryBuffer = new QueryBuffer(buffer, start, end);
    if (!this.#isStalled) this.#queryBuffer.note(this.context.loop.scanner);
  }

  protected updateReading(): void {
    const transport = this.transport;
    if (transport === null) return;
    const { outputPauseBytes } = this.context.options;
    const isReading =
      this.#isEnding ||
      ((!this.#isStalled || this.blocked !== null || this.isHeld) &&
        !this.isBackendFull &&
        this.heldBytes <= outputPauseBytes &&
        transport.queuedBytes <= this.#pauseBytes);
    if (isReading !== this.isReading) {
      this.isReading = isReading;
      this.#unsentBefore = -1;
      if (isReading) transport.resume();
      else transport.pause();
    }
    // Reading may have stopped for another reason, such as a server without room.
    if (isReading || transport.queuedBytes <= this.#pauseBytes) return;
    this.context.directory.watchPaused(this);
  }

  // Cold path: a few times a second while the client is not read.
  isStillPaused(): boolean {
    const { transport } = this;
    if (transport === null || this.isReading || transport.queuedBytes <= this.#pauseBytes) {
      return false;
    }
    // The client takes nothing. Perhaps it reads no reply before it has sent everything: then both sides would wait
    // for ever.
    const isStuck = transport.unsentBytes === this.#unsentBefore;
    this.#unsentBefore = transport.unsentBytes;
    if (isStuck) this.#pauseBytes = 2 * transport.queuedBytes;
    if (isStuck) this.updateReading();
    return !this.isReading;
  }
}

function nothing(): void {}

function countRead({ counters, loop }: ProxyContext, length: number, activeMs: number): void {
  counters[CLIENT_READS]!++;
  counters[NET_INPUT_BYTES]! += length;
  if (activeMs !== loop.watchedMs) counters[CLIENTS_ACTIVE]!++;
}

/** The error of Redis for a client that sends too much before it has given the password. */
function strangerFault(
  { length, announcedBytes, announcedWords }: QueryBuffer,
  bytesMax: number,
): string | null {
  if (announcedWords > STRANGER_WORDS_MAX) return 'unauthenticated multibulk length';
  return Math.max(length, announcedBytes) > bytesMax ? 'unauthenticated bulk length' : null;
}

// Cold path: a client seldom waits for two things.
/** Runs both actions, one after the other. */
function inOrder(first: () => void, second: () => void): () => void {
  return () => {
    first();
    second();
  };
}
