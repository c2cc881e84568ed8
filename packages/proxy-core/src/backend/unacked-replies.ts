import {
  COMMAND_FLAG,
  COMMAND_ID,
  COMMAND_NAMES,
  hasFlag,
  isScript,
  resolveCommand,
} from '@undermoon/commands';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';

const INITIAL_BYTES = 16_384;
/** Buffers larger than this are not reused. */
const MAX_REUSED_BYTES = 1_048_576;
/** Above this many buffered bytes, reading pauses until the replies are released. */
export const MAX_BUFFERED_BYTES = 8_388_608;

/** Confirms that the replica has received writes. See `replica-acks.ts`. */
export interface AckSource {
  /** True if a reply to a write must wait for the replica. It must be read after the reply has arrived. */
  readonly isRequired: boolean;
  /** True while writes have to wait before they are sent. */
  readonly holdsWrites: boolean;
  /** True once that wait has run out. Writes then fail without being sent. */
  readonly refusesWrites: boolean;
  /** Includes these replies in the next probe. */
  cover(replies: AckWaiter): void;
  /** Records that writes were acknowledged without the replica. */
  countUnreplicated(writeCount: number): void;
}

/** Replies that wait for the replicas. Each `cover` leads to one `seal`, and then to one `release` or `abort`. */
export type AckWaiter = Pick<UnackedReplies, 'seal' | 'release' | 'abort'>;

/** The part of `BackendConnection` that is needed to delay its replies. */
export interface HoldingConnection {
  /** Number of commands whose replies have not reached their clients, including those that are buffered. */
  readonly pending: number;
  deliver(buffer: Buffer, length: number): void;
  /** Closes the socket, and fails the writes in flight as possibly executed. */
  abort(loss: 'lost' | 'timeout'): void;
  pauseReading(isPaused: boolean): void;
}

/** Commands, with their subcommands, that are not flagged as read-only although they are never replicated. */
const UNREPLICATED =
  /^(?:acl|auth|client|command|config|echo|exec|function\|(?:dump|list|stats)|hello|info|lastsave|memory|multi|object|ping|pubsub|script|select|time|unwatch|watch|xinfo)(?:\||$)/;
const NEEDS_ACK = Uint8Array.from(COMMAND_NAMES, (name, id) =>
  Number(!hasFlag(id, COMMAND_FLAG.READONLY) && !UNREPLICATED.test(name)),
);
const scanner = new RequestScanner(PASS_THROUGH_LIMITS);

/** Checks whether a command needs a replica's acknowledgement. EXEC needs one only for the commands that it runs. */
export function needsAck(id: number): boolean {
  // A negative id is a command that is not in the command table, and so may write.
  return id < 0 || NEEDS_ACK[id] === 1;
}

/** Checks whether any of the commands in `bytes[start, end)` may write. */
export function containsWrite(bytes: Buffer, start: number, end: number): boolean {
  for (let position = start; position < end;) {
    position = scanner.scan(bytes, position, end);
    // What cannot be parsed counts as a write.
    if (position < 0 || needsAck(resolveCommand(bytes, scanner))) return true;
  }
  return false;
}

/**
 * Buffers the replies of one connection until the replicas have acknowledged the corresponding writes.
 *
 * A probe (see `replica-acks.ts`) confirms only the replies that arrived before it was sent, so there are two buffers.
 * New replies collect in `#bytes`. When a probe starts, `seal` moves them to `#sealed`, and `release` delivers them
 * when it has succeeded.
 */
export class UnackedReplies {
  readonly #acks: AckSource;
  readonly #connection: HoldingConnection;
  /** Number of commands sent so far, and the sequence number of the last one that may write. */
  #sentCount = 0;
  #lastWrite = 0;
  /** True if a command that may write has been sent since the last MULTI. */
  #hasQueuedWrite = false;
  /** For the statistics only: the writes that were sent since the last `seal`, and those before it. */
  #writeCount = 0;
  #sealedWriteCount = 0;
  /** The first `#length` bytes are the replies that wait for the next probe. */
  #bytes: Buffer = Buffer.allocUnsafe(INITIAL_BYTES);
  #length = 0;
  /** The first `#sealedLength` bytes are the replies that wait for the probe in flight. */
  #sealed: Buffer = Buffer.allocUnsafe(INITIAL_BYTES);
  #sealedLength = 0;
  /** True while reading from the server is paused because too much is buffered. */
  #isPaused = false;
  /** True if this object is registered for the next probe. Cleared by `seal`. */
  #isCovered = false;

  constructor(acks: AckSource, connection: HoldingConnection) {
    this.#acks = acks;
    this.#connection = connection;
  }

  get isEmpty(): boolean {
    return this.#length + this.#sealedLength === 0;
  }

  /** True if a command that may write has no reply yet, or its reply is buffered. */
  get hasPendingWrite(): boolean {
    return this.#lastWrite > this.#sentCount - this.#connection.pending;
  }

  /** Records `count` commands that were sent. `isTracked` is false with `async` durability, where no write waits. */
  recordSent(bytes: Buffer, start: number, end: number, count: number, isTracked: boolean): void {
    this.#sentCount += count;
    if (isTracked && this.#scanForWrites(bytes, start, end)) this.#lastWrite = this.#sentCount;
  }

  /**
   * Buffers the replies if they may acknowledge a write or follow one that does.
   * @param isFromReplica True if the server was a replica for all pending commands, so that it wrote nothing.
   * @returns `false` if they can be delivered immediately.
   */
  buffer(buffer: Buffer, length: number, isFromReplica: boolean): boolean {
    if (this.isEmpty) {
      if (!this.hasPendingWrite) return false;
      if (isFromReplica || !this.#acks.isRequired) {
        if (!isFromReplica) this.#acks.countUnreplicated(this.#writeCount);
        this.#writeCount = 0;
        return false;
      }
    }
    if (!this.#isCovered) {
      this.#isCovered = true;
      this.#acks.cover(this);
    }
    const needed = this.#length + length;
    if (needed > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed, this.#bytes.length * 2));
      this.#bytes.copy(larger, 0, 0, this.#length);
      this.#bytes = larger;
    }
    buffer.copy(this.#bytes, this.#length, 0, length);
    this.#length = needed;
    if (needed > MAX_BUFFERED_BYTES && !this.#isPaused) this.#pause(true);
    return true;
  }

  /** Marks the replies buffered so far as covered by the probe that is about to be sent. */
  seal(): void {
    this.#isCovered = false;
    this.#sealedWriteCount = this.#writeCount;
    this.#writeCount = 0;
    const spare = this.#sealed;
    this.#sealed = this.#bytes;
    this.#sealedLength = this.#length;
    this.#bytes = spare;
    this.#length = 0;
  }

  /** Delivers the sealed replies, because the replica has their writes or is no longer required. */
  release(isReplicated: boolean): void {
    if (!isReplicated) this.#acks.countUnreplicated(this.#sealedWriteCount);
    const bytes = this.#sealed;
    const length = this.#sealedLength;
    this.#sealedLength = 0;
    if (bytes.length > MAX_REUSED_BYTES) this.#sealed = Buffer.allocUnsafe(INITIAL_BYTES);
    if (this.#isPaused) this.#pause(false);
    if (length > 0) this.#connection.deliver(bytes, length);
  }

  /**
   * Fails the connection because replication of the sealed writes cannot be confirmed. Clients are told that their
   * commands may have been executed.
   */
  abort(loss: 'lost' | 'timeout'): void {
    if (this.#sealedLength > 0) this.#connection.abort(loss);
  }

  // Cold path: once per lost connection.
  /** Discards all buffered replies. */
  clear(): void {
    this.#length = 0;
    this.#sealedLength = 0;
    this.#writeCount = 0;
    this.#sealedWriteCount = 0;
    this.#isPaused = false;
  }

  #pause(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#connection.pauseReading(isPaused);
  }

  /** Counts the writes among the commands, and returns whether any command may write. */
  #scanForWrites(bytes: Buffer, start: number, end: number): boolean {
    let hasWrite = false;
    for (let position = start; position < end;) {
      position = scanner.scan(bytes, position, end);
      // Treat what cannot be parsed as a write.
      if (position < 0) return (this.#hasQueuedWrite = true);
      const id = resolveCommand(bytes, scanner);
      if (id === COMMAND_ID.MULTI) this.#hasQueuedWrite = false;
      if (!(id === COMMAND_ID.EXEC ? this.#hasQueuedWrite : needsAck(id))) continue;
      hasWrite = true;
      this.#hasQueuedWrite = true;
      // Commands such as EXEC and PUBLISH wait for the replicas too, but the statistics do not count them as writes.
      if (id < 0 || hasFlag(id, COMMAND_FLAG.WRITE) || isScript(id)) this.#writeCount++;
    }
    return hasWrite;
  }
}
