import { scanReply } from '@undermoon/resp';
import {
  type AckSource,
  type AckWaiter,
  type HoldingConnection,
  MAX_BUFFERED_BYTES,
} from './ack-waiter.ts';
import { CommandKeys } from './command-keys.ts';
import type { ConnectionGate } from './connection-gate.ts';

/** The buffers grow on demand, because thousands of blocked clients may each have a connection. */
const EMPTY: Buffer = Buffer.alloc(0);
/** Buffers larger than this are not reused. */
const MAX_REUSED_BYTES = 1_048_576;
/** Replies are counted only up to this size. That bounds the work, and what a pipeline can add before its next wait. */
const MAX_COUNTED_BYTES = 262_144;

interface Connection extends HoldingConnection {
  readonly options: { readonly isDedicated: boolean };
  /** Number of replies on the current socket that have passed this buffer and the permit. */
  readonly repliedCount: number;
  readonly isCut: boolean;
  readonly delimiters: { readonly pending: readonly unknown[] };
  /** @param isConfirmed True if the replicas have whatever the replies show. */
  deliver(buffer: Buffer, length: number, isConfirmed: boolean): void;
}

/**
 * Buffers the replies of one connection until the replicas have acknowledged the corresponding writes.
 *
 * A probe (see `replica-acks.ts`) confirms only the replies that arrived before it was sent, so there are two buffers.
 * New replies collect in `#bytes`. When a probe starts, `seal` moves them to `#sealed`, and `release` delivers them
 * when it has succeeded.
 */
export class UnackedReplies implements AckWaiter {
  /** The keys of the commands in flight. */
  readonly keys: CommandKeys;
  readonly #gate: ConnectionGate;
  readonly #acks: AckSource;
  readonly #connection: Connection;
  /** For the statistics only: the writes that were sent before the last `seal`. */
  #sealedWriteCount = 0;
  /** The first `#length` bytes are the replies that wait for the next probe. */
  #bytes: Buffer = EMPTY;
  #length = 0;
  /** The first `#sealedLength` bytes are the replies that wait for the probe in flight. */
  #sealed: Buffer = EMPTY;
  #sealedLength = 0;
  /** True while reading from the server is paused because too much is buffered. */
  #isPaused = false;
  /** True if this object is registered for the next probe. Cleared by `seal`. */
  #isCovered = false;
  /** The calls of `whenBuffered`, oldest first. */
  #waiters: { readonly dueAt: number; readonly callback: () => void }[] = [];

  constructor(gate: ConnectionGate, connection: Connection) {
    this.keys = new CommandKeys(gate.unconfirmed.marks, gate.keySources);
    this.#gate = gate;
    this.#acks = gate.acks;
    this.#connection = connection;
  }

  get isEmpty(): boolean {
    return this.#length + this.#sealedLength === 0;
  }

  /** True if nothing but reads waits for the probe. */
  get isCheck(): boolean {
    return !this.hasPendingWrite;
  }

  /** True if a command that may write has no reply yet, or its reply is buffered. */
  get hasPendingWrite(): boolean {
    return this.keys.lastWrite > this.#connection.repliedCount;
  }

  /**
   * Buffers the replies if they may acknowledge a write or follow one that does. On a dedicated connection, whose replies
   * and push frames are all for one client, it also buffers those that may show an unconfirmed write.
   * @param isFromReplica True if the server was a replica for all pending commands, so that it wrote nothing.
   * @returns `false` if they can be delivered immediately.
   */
  buffer(buffer: Buffer, length: number, isFromReplica: boolean): boolean {
    if (this.isEmpty) {
      if (!this.hasPendingWrite && (isFromReplica || !this.#hasMarkedRead())) return false;
      if (isFromReplica || !this.#acks.isRequired) {
        if (!isFromReplica) this.#acks.countUnreplicated(this.keys.writeCount);
        this.keys.writeCount = 0;
        return false;
      }
    }
    if (!this.#isCovered) {
      this.#isCovered = true;
      this.#acks.cover(this);
      this.#gate.unconfirmed.joinProbe();
    }
    const needed = this.#length + length;
    if (needed > this.#bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(needed, this.#bytes.length * 2));
      this.#bytes.copy(larger, 0, 0, this.#length);
      this.#bytes = larger;
    }
    buffer.copy(this.#bytes, this.#length, 0, length);
    this.#length = needed;
    // Also if it has paused already, because the backpressure of a slow client resumes the same socket.
    if (needed > MAX_BUFFERED_BYTES) this.#pause(true);
    if (this.#waiters.length > 0) this.#wakeWaiters();
    return true;
  }

  // Cold path: once per full pipeline window.
  /** Calls `callback` when the replies up to number `dueAt` are in this buffer, if they get there and can be counted. */
  whenBuffered(dueAt: number, callback: () => void): void {
    if (this.hasPendingWrite && this.#acks.isRequired) this.#waiters.push({ dueAt, callback });
  }

  // Cold path: only while a pipeline window is full.
  #wakeWaiters(): void {
    const { repliedCount, delimiters, isCut } = this.#connection;
    const waiters = this.#waiters.splice(0);
    if (isCut || this.#sealedLength + this.#length > MAX_COUNTED_BYTES) return;
    const sealed = this.#sealed.subarray(0, this.#sealedLength);
    const bytes = Buffer.concat([sealed, this.#bytes.subarray(0, this.#length)]);
    // The replies to delimiters belong to no command.
    let count = repliedCount - delimiters.pending.length;
    for (let pos = 0; (pos = scanReply(bytes, pos, bytes.length)) >= 0;) count++;
    this.#waiters = waiters.filter(({ dueAt }) => dueAt > count);
    for (const { dueAt, callback } of waiters) if (dueAt <= count) callback();
  }

  /** Marks the replies buffered so far as covered by the probe that is about to be sent. */
  seal(): void {
    this.#isCovered = false;
    this.#sealedWriteCount = this.keys.writeCount;
    this.keys.writeCount = 0;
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
    if (bytes.length > MAX_REUSED_BYTES) this.#sealed = EMPTY;
    if (this.#isPaused) this.#pause(false);
    if (length > 0) this.#connection.deliver(bytes, length, isReplicated);
  }

  /**
   * Fails the connection because replication of the sealed writes cannot be confirmed. Clients are told that their
   * commands may have been executed.
   */
  abort(loss: 'lost' | 'timeout'): void {
    if (this.#sealedLength > 0) this.#connection.abort(loss);
  }

  // Cold path: once per lost connection.
  /** Discards all buffered replies. The keys of the writes stay marked, because they may have been executed. */
  clear(): void {
    for (const key of this.keys.takeMarks()) this.#gate.unconfirmed.adopt(key);
    this.#length = 0;
    this.#sealedLength = 0;
    this.#sealedWriteCount = 0;
    this.#waiters = [];
    this.#isPaused = false;
  }

  #pause(isPaused: boolean): void {
    this.#isPaused = isPaused;
    this.#connection.pauseReading(isPaused);
  }

  #hasMarkedRead(): boolean {
    const { isDedicated } = this.#connection.options;
    return (
      isDedicated && this.#gate.unconfirmed.needsChecks() && this.keys.findMarkedRead() < Infinity
    );
  }
}
