import { scanReply } from '@undermoon/resp';
import {
  type AckSource,
  type AckWaiter,
  type HoldingConnection,
  MAX_BUFFERED_BYTES,
  type ReceiptStream,
} from './ack-waiter.ts';
import type { Binding } from '../protocol/binding.ts';
import type { Transport } from '../sockets/transport.ts';
import type { ArrivalOrder } from './arrival-order.ts';
import type { BackendOutput } from './backend-output.ts';
import { CommandKeys } from './command-keys.ts';
import type { ConnectionGate } from './connection-gate.ts';
import { ConnectionNotices } from './connection-notices.ts';

/** The buffers grow on demand, because thousands of blocked clients may each have a connection. */
const EMPTY: Buffer = Buffer.alloc(0);
/** Buffers larger than this are not reused. */
const MAX_REUSED_BYTES = 1_048_576;
/** Replies are counted only up to this size. That bounds the work, and what a pipeline can add before its next wait. */
const MAX_COUNTED_BYTES = 262_144;

/** Discards the replies to a receipt. After a lost connection, it is not sent again. */
const RECEIPT_SINK = {
  owner: { resendLost(): void {} },
  isInternal: true,
  onReplyBytes(): void {},
  onReplyLoss(): void {},
};

interface ReplyQueue {
  push(sink: typeof RECEIPT_SINK, count: number, canMerge: boolean): void;
}

interface Connection extends HoldingConnection {
  readonly options: { readonly isDedicated: boolean };
  /** Number of replies on the current socket that have passed this buffer and the permit. */
  readonly repliedCount: number;
  readonly binding: Binding;
  readonly order: ArrivalOrder | null;
  readonly isHeld: boolean;
  readonly isCut: boolean;
  readonly delimiters: { readonly pending: readonly unknown[] };
  sendHeld(): void;
  /** @param isConfirmed True if the replicas have whatever the replies show. */
  deliver(buffer: Buffer, length: number, isConfirmed: boolean): void;
}

/**
 * Buffers the replies of one connection until the replicas have acknowledged the corresponding writes.
 * A position is the number of bytes that have been buffered so far. See `replica-acks.ts`.
 */
export class UnackedReplies implements AckWaiter {
  /** The keys of the commands in flight. */
  readonly keys: CommandKeys;
  readonly notices: ConnectionNotices;
  readonly #gate: ConnectionGate;
  readonly #acks: AckSource;
  readonly #connection: Connection;
  readonly #output: BackendOutput;
  /** The replies are `#bytes[#start, #end)`. */
  #bytes: Buffer = EMPTY;
  #start = 0;
  #end = 0;
  /** The position of the first of them. */
  #position = 0;
  /** The receipts on the current socket, or `null` before the first. */
  #stream: ReceiptStream | null = null;
  /** The number of commands on that socket up to the end of the last receipt, or -1. */
  #receiptEnd = -1;
  /** True while reading from the server is paused because too much is buffered. */
  #isPaused = false;
  /** The calls of `whenBuffered`, oldest first. */
  #waiters: { readonly dueAt: number; readonly callback: () => void }[] = [];

  constructor(gate: ConnectionGate, connection: Connection, output: BackendOutput) {
    this.#output = output;
    this.keys = new CommandKeys(gate.unconfirmed.marks, gate.keySources);
    this.notices = new ConnectionNotices(gate.notices, this.keys, output, connection);
    this.#gate = gate;
    this.#acks = gate.acks;
    this.#connection = connection;
  }

  get isEmpty(): boolean {
    return this.#start === this.#end;
  }

  /** True if a command that may write has no reply yet, or its reply is buffered. */
  get hasPendingWrite(): boolean {
    return this.keys.lastWrite > this.#connection.repliedCount;
  }

  /** See `Connection.beginWrite` in `backend-output.ts`. */
  beginWrite(end: number): boolean {
    if (this.notices.hold(end)) return false;
    this.keys.onWrite(end);
    return true;
  }

  /**
   * Ends a batch of writes with a receipt. A dedicated connection may block or be inside a transaction, and a mirror may
   * not publish it, so their replies get one after they have arrived.
   */
  endBatch(transport: Transport, queue: ReplyQueue): void {
    if (!this.hasPendingWrite || this.keys.isInTransaction || this.#output.isBetweenBatches) return;
    const { options, binding, order, isHeld } = this.#connection;
    if (options.isDedicated || binding.mirror !== null || isHeld || this.#gate.isReplica) return;
    const stream = this.#acks.useStream(this.#stream);
    if (stream === null) return;
    this.#stream = stream;
    this.#gate.unconfirmed.joinReceipt();
    const { bytes, count } = this.#acks.issueReceipt(stream, binding.database);
    this.#receiptEnd = this.#output.commandCount + count;
    queue.push(RECEIPT_SINK, count, false);
    order?.add(count, false);
    this.#output.append(transport, bytes, 0, bytes.length, count, -1, false);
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
    // The replies are not parsed here, so they may belong to any command that has been written.
    const writtenCount = this.#output.commandCount - this.#output.unsentCount;
    const stream = writtenCount === this.#receiptEnd ? this.#stream : null;
    const { writeCount } = this.keys;
    this.keys.writeCount = 0;
    const isConfirmed = stream !== null && this.#acks.hasArrived(stream);
    if (isConfirmed && this.isEmpty) {
      this.#connection.deliver(buffer, length, true);
      return true;
    }
    this.#append(buffer, length);
    const position = this.#position + this.#end - this.#start;
    if (isConfirmed) this.release(position, true);
    else if (stream !== null) this.#acks.awaitReceipt(stream, this, position, writeCount);
    else {
      this.#gate.unconfirmed.joinReceipt();
      this.#acks.cover(this, position, writeCount);
    }
    if (this.#waiters.length > 0) this.#wakeWaiters();
    return true;
  }

  #append(buffer: Buffer, length: number): void {
    const size = this.#end - this.#start + length;
    if (this.#end + length > this.#bytes.length) {
      // Half of the buffer stays free, so that the replies are moved rarely.
      const bytes = 2 * size > this.#bytes.length ? Buffer.allocUnsafe(2 * size) : this.#bytes;
      this.#end = this.#bytes.copy(bytes, 0, this.#start, this.#end);
      this.#start = 0;
      this.#bytes = bytes;
    }
    this.#end += buffer.copy(this.#bytes, this.#end, 0, length);
    // Also if it has paused already, because the backpressure of a slow client resumes the same socket.
    if (size > MAX_BUFFERED_BYTES) this.#pause(true);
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
    if (isCut || this.#end - this.#start > MAX_COUNTED_BYTES) return;
    const bytes = this.#bytes.subarray(this.#start, this.#end);
    // The replies to delimiters belong to no command.
    let count = repliedCount - delimiters.pending.length;
    for (let pos = 0; (pos = scanReply(bytes, pos, bytes.length)) >= 0;) count++;
    this.#waiters = waiters.filter(({ dueAt }) => dueAt > count);
    for (const { dueAt, callback } of waiters) if (dueAt <= count) callback();
  }

  /** Delivers the replies up to `position`, because the replicas have their writes or are no longer required. */
  release(position: number, isReplicated: boolean): void {
    const length = position - this.#position;
    if (length <= 0) return;
    const bytes = this.#start === 0 ? this.#bytes : this.#bytes.subarray(this.#start);
    this.#drop(length);
    if (this.#isPaused && this.#end - this.#start <= MAX_BUFFERED_BYTES) this.#pause(false);
    this.#connection.deliver(bytes, length, isReplicated);
  }

  /**
   * Fails the connection because the replication of the writes up to `position` cannot be confirmed. Clients are told
   * that their commands may have been executed.
   */
  abort(position: number, loss: 'lost' | 'timeout'): void {
    if (position > this.#position) this.#connection.abort(loss);
  }

  // Cold path: once per lost connection.
  /** Discards all buffered replies. The keys of the writes stay marked, because they may have been executed. */
  clear(): void {
    for (const key of this.keys.takeMarks()) this.#gate.unconfirmed.adopt(key);
    this.#drop(this.#end - this.#start);
    if (this.#stream !== null) this.#acks.closeStream(this.#stream);
    this.notices.clear();
    this.#stream = null;
    this.#receiptEnd = -1;
    this.#waiters = [];
    this.#isPaused = false;
  }

  #drop(length: number): void {
    this.#position += length;
    this.#start += length;
    if (!this.isEmpty) return;
    this.#start = this.#end = 0;
    if (this.#bytes.length > MAX_REUSED_BYTES) this.#bytes = EMPTY;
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
