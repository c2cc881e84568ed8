import { COMMAND_FLAG, hasFlag, resolveCommand } from '@undermoon/commands';
import { PASS_THROUGH_LIMITS, RequestScanner } from '@undermoon/resp';

const INITIAL_BYTES = 16_384;
/** A larger buffer is released instead of being kept for the next replies. */
const KEPT_BYTES_MAX = 1_048_576;
/** With more than this the connection is not read until the replica has answered. */
const HELD_BYTES_MAX = 8_388_608;

/** Finds out whether the replica has all writes: see `replica-acks.ts`. */
export interface AckSource {
  /** Whether replies to new writes have to wait. */
  readonly isOn: boolean;
  /** Asks for these replies too, with the next question. */
  cover(held: HeldReplies): void;
}

interface HoldingConnection {
  readonly pending: number;
  deliver(buffer: Buffer, length: number): void;
  giveUp(loss: 'lost' | 'timeout'): void;
  pauseReading(isPaused: boolean): void;
}

/** The replies of one connection that wait until the replica has the writes behind them. */
export class HeldReplies {
  readonly #acks: AckSource;
  readonly #connection: HoldingConnection;
  readonly #scanner = new RequestScanner(PASS_THROUGH_LIMITS);
  /** How many commands the connection was given, and which of them was the last that may write. */
  #givenCount = 0;
  #lastWrite = 0;
  #bytes: Buffer = Buffer.allocUnsafe(INITIAL_BYTES);
  #length = 0;
  #sealed: Buffer = Buffer.allocUnsafe(INITIAL_BYTES);
  #sealedLength = 0;
  #isPaused = false;
  #isCovered = false;

  constructor(acks: AckSource, connection: HoldingConnection) {
    this.#acks = acks;
    this.#connection = connection;
  }

  get isEmpty(): boolean {
    return this.#length + this.#sealedLength === 0;
  }

  /** Counts commands that were sent. The server owes a reply to each. */
  note(bytes: Buffer, start: number, end: number, count: number): void {
    this.#givenCount += count;
    if (this.#acks.isOn && this.#mayWrite(bytes, start, end)) this.#lastWrite = this.#givenCount;
  }

  /** Keeps replies if one of them, or one before them, may be about a write. False: clients may see them now. */
  take(buffer: Buffer, length: number): boolean {
    if (this.isEmpty) {
      const isAnswered = this.#lastWrite <= this.#givenCount - this.#connection.pending;
      if (isAnswered || !this.#acks.isOn) return false;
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
    if (needed > HELD_BYTES_MAX && !this.#isPaused) this.#pause(true);
    return true;
  }

  /** The question that is sent now is about the replies that are here now. */
  seal(): void {
    this.#isCovered = false;
    const spare = this.#sealed;
    this.#sealed = this.#bytes;
    this.#sealedLength = this.#length;
    this.#bytes = spare;
    this.#length = 0;
  }

  /** Passes on the replies that the question was about: the replica has their writes. */
  release(): void {
    const bytes = this.#sealed;
    const length = this.#sealedLength;
    this.#sealedLength = 0;
    if (bytes.length > KEPT_BYTES_MAX) this.#sealed = Buffer.allocUnsafe(INITIAL_BYTES);
    if (this.#isPaused) this.#pause(false);
    if (length > 0) this.#connection.deliver(bytes, length);
  }

  /**
   * Nobody will ever know whether the replica has these writes. Clients hear that their commands may have been
   * executed.
   */
  giveUp(loss: 'lost' | 'timeout'): void {
    if (this.#sealedLength > 0) this.#connection.giveUp(loss);
  }

  // Cold path: once for a connection that broke.
  /** Drops all replies, because their connection broke. */
  forget(): void {
    this.#length = 0;
    this.#sealedLength = 0;
    this.#isPaused = false;
  }

  #pause(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#connection.pauseReading(isPaused);
  }

  #mayWrite(bytes: Buffer, start: number, end: number): boolean {
    let position = start;
    while (position < end) {
      const next = this.#scanner.scan(bytes, position, end);
      if (next < 0) return true;
      const id = resolveCommand(bytes, this.#scanner);
      if (id < 0 || !hasFlag(id, COMMAND_FLAG.READONLY)) return true;
      position = next;
    }
    return false;
  }
}
