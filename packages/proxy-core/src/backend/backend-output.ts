import type { NodeAddress } from '@undermoon/cluster-meta';
import type { RetainedCommands } from './resend-rules.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';
import { KeyGate } from './key-gate.ts';
import { SentLog } from './sent-log.ts';
import { type Arena, SLAB_BYTES, type Slab } from '../sockets/slab.ts';
import type { Transport } from '../sockets/transport.ts';

/** The part of `BackendConnection` that the output needs. */
interface Connection extends TurnFlush {
  readonly options: {
    readonly address: NodeAddress;
    readonly needsPermit: boolean;
    readonly waitMs: number;
    readonly resendBytesMax: number;
  };
}

/** Batches the commands for one backend connection, writes them, and retains them until their replies arrive. */
export class BackendOutput {
  readonly #loop: DataLoop;
  readonly #connection: Connection;
  readonly #check: (size: number) => void;
  /** Commands waiting for their keys to be migrated, or `null` if the server has all keys of its slots. */
  #gate: KeyGate | null = null;
  readonly #arena: Arena;
  readonly #sent: SentLog;
  #slab: Slab | null = null;
  /** When a reply to the commands in the slab was first lost, or -1 if none was. */
  #slabLostAtMs = -1;
  /** Number of commands appended since the connection was established. */
  #commandCount = 0;

  /** @param check Called before gated commands are sent. See `KeyGate`. */
  constructor(loop: DataLoop, connection: Connection, check: (size: number) => void) {
    const { waitMs, resendBytesMax } = connection.options;
    this.#loop = loop;
    this.#connection = connection;
    this.#check = check;
    this.#arena = loop.arena;
    this.#sent = new SentLog(loop.arena, waitMs === 0 ? 0 : resendBytesMax);
  }

  /** Number of commands waiting for their keys. */
  get gatedCount(): number {
    return this.#gate === null ? 0 : this.#gate.count;
  }

  get gatedBytes(): number {
    return this.#gate === null ? 0 : this.#gate.bytes;
  }

  /** Copies `count` commands into the current batch. Returns `true` if they start a new batch. */
  append(
    transport: Transport,
    bytes: Buffer,
    start: number,
    end: number,
    count: number,
    lostAtMs: number,
  ): boolean {
    if (this.#loop.arriving !== null || this.#gate !== null) {
      if (this.#isGated(transport, bytes.subarray(start, end), count, lostAtMs)) return false;
    }
    return this.#addToBatch(transport, bytes, start, end, count, lostAtMs);
  }

  // Cold path: only while slots migrate from or to an undermoon 0.6 proxy.
  /** Hands the commands to the key gate if one is needed, and returns whether it did. */
  #isGated(transport: Transport, bytes: Buffer, count: number, lostAtMs: number): boolean {
    const { arriving, requests } = this.#loop;
    const { address, needsPermit: isForClients } = this.#connection.options;
    const isShared = isForClients && arriving?.isShared(address) === true;
    if (isShared) {
      this.#gate ??= new KeyGate(address, {
        check: this.#check,
        send: (sent, ...rest) => {
          if (this.#addToBatch(transport, sent, 0, sent.length, ...rest))
            requests.add(this.#connection);
        },
      });
    } else if (this.gatedCount === 0) this.#gate = null;
    const gate = this.#gate;
    gate?.add(bytes, count, lostAtMs, isShared ? arriving : null);
    return gate !== null;
  }

  #addToBatch(
    transport: Transport,
    bytes: Buffer,
    start: number,
    end: number,
    count: number,
    lostAtMs: number,
  ): boolean {
    const size = end - start;
    if (this.#slab !== null && size > SLAB_BYTES - this.#slab.length) this.flush(transport);
    this.#commandCount += count;
    if (size > SLAB_BYTES) {
      const copy = Buffer.from(bytes.subarray(start, end));
      transport.write(copy);
      this.#sent.keepCopy(copy, this.#commandCount, lostAtMs, transport.queuedBytes);
      return false;
    }
    if (lostAtMs >= 0) this.#slabLostAtMs = lostAtMs;
    if (this.#slab !== null) {
      this.#slab.append(bytes, start, end);
      return false;
    }
    this.#slab = this.#arena.acquire();
    this.#slab.append(bytes, start, end);
    return true;
  }

  /** Checks whether appending `size` bytes would overflow the batch and so flush it immediately. */
  isFullWith(size: number): boolean {
    return size > SLAB_BYTES - (this.#slab === null ? 0 : this.#slab.length);
  }

  /** Writes the current batch to the socket. */
  flush(transport: Transport): void {
    const slab = this.#slab;
    if (slab === null) return;
    const lostAtMs = this.#slabLostAtMs;
    this.#slab = null;
    this.#slabLostAtMs = -1;
    const isQueued = transport.queuedBytes > 0;
    if (!isQueued && transport.write(slab.view(), slab)) {
      this.#sent.keepSlab(slab, this.#commandCount, lostAtMs);
      return;
    }
    // The socket owns the slab and releases it once written. The replies can arrive later, so retain a copy.
    const copy = Buffer.from(slab.view());
    if (isQueued) {
      transport.write(copy);
      this.#arena.release(slab);
    }
    this.#sent.keepCopy(copy, this.#commandCount, lostAtMs, transport.queuedBytes);
  }

  /** Releases all commands except the last `pending`, which are still in flight. */
  settle(pending: number): void {
    this.#sent.forget(this.#commandCount + this.gatedCount - pending);
  }

  // Cold path: once per lost connection.
  /**
   * Returns the last `pending` commands. The result is valid until `clear`.
   * @param unsentBytes Number of bytes written to the socket that never reached the kernel.
   */
  remains(pending: number, unsentBytes: number): RetainedCommands {
    const completed = this.#commandCount + this.gatedCount - pending;
    const { batches, repliedCount } = this.#sent.remains(completed, unsentBytes);
    const gated = this.#gate?.takeAll() ?? [];
    const slab = this.#slab;
    if (slab === null) return { batches: [...batches, ...gated], repliedCount };
    const lostAtMs = this.#slabLostAtMs;
    const last = { bytes: slab.view(), sentBytes: 0, lostAtMs, wasSent: lostAtMs >= 0 };
    return { batches: [...batches, last, ...gated], repliedCount };
  }

  /** Resets the output for the next connection. */
  clear(): void {
    this.#gate = null;
    this.#sent.clear();
    if (this.#slab !== null) this.#arena.release(this.#slab);
    this.#slab = null;
    this.#slabLostAtMs = -1;
    this.#commandCount = 0;
  }
}
