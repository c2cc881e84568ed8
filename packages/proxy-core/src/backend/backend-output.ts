import type { NodeAddress } from '@undermoon/cluster-meta';
import type { Remains } from './resend-rules.ts';
import type { DataLoop } from '../event-loop/data-loop.ts';
import type { TurnFlush } from '../event-loop/turn-flush.ts';
import { KeyGate } from './key-gate.ts';
import { SentLog } from './sent-log.ts';
import { type Arena, SLAB_BYTES, type Slab } from '../sockets/slab.ts';
import type { Transport } from '../sockets/transport.ts';

/** See `BackendConnection`. */
interface Connection extends TurnFlush {
  readonly options: {
    readonly address: NodeAddress;
    readonly needsPermit: boolean;
    readonly waitMs: number;
    readonly resendBytesMax: number;
  };
}

/** The commands for one server connection: gathered for a turn of the loop, written, and kept until their replies. */
export class BackendOutput {
  readonly #loop: DataLoop;
  readonly #connection: Connection;
  readonly #check: (size: number) => void;
  /** Commands that wait for their keys. Null: the server has all keys of its slots. */
  #gate: KeyGate | null = null;
  readonly #arena: Arena;
  readonly #sent: SentLog;
  #slab: Slab | null = null;
  /** When a reply to these commands was first lost; -1: never. */
  #slabLostAtMs = -1;
  /** How many commands this connection was given since it was made. */
  #commandCount = 0;

  /** `check`: see `KeyGate`. */
  constructor(loop: DataLoop, connection: Connection, check: (size: number) => void) {
    const { waitMs, resendBytesMax } = connection.options;
    this.#loop = loop;
    this.#connection = connection;
    this.#check = check;
    this.#arena = loop.arena;
    this.#sent = new SentLog(loop.arena, waitMs === 0 ? 0 : resendBytesMax);
  }

  /** How many commands wait for their keys. */
  get gatedCount(): number {
    return this.#gate === null ? 0 : this.#gate.count;
  }

  get gatedBytes(): number {
    return this.#gate === null ? 0 : this.#gate.bytes;
  }

  /** Adds `count` commands, which are copied. True: the first since the last flush. */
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
    return this.#gather(transport, bytes, start, end, count, lostAtMs);
  }

  // Cold path: only while slots move from or to a proxy of undermoon 0.6.
  /** True: the gate has taken the commands. */
  #isGated(transport: Transport, bytes: Buffer, count: number, lostAtMs: number): boolean {
    const { arriving, requests } = this.#loop;
    const { address, needsPermit: isForClients } = this.#connection.options;
    const isShared = isForClients && arriving?.isShared(address) === true;
    if (isShared) {
      this.#gate ??= new KeyGate(address, {
        check: this.#check,
        send: (sent, ...facts) => {
          if (this.#gather(transport, sent, 0, sent.length, ...facts))
            requests.gather(this.#connection);
        },
      });
    } else if (this.gatedCount === 0) this.#gate = null;
    const gate = this.#gate;
    gate?.add(bytes, count, lostAtMs, isShared ? arriving : null);
    return gate !== null;
  }

  #gather(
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
    this.#slab = this.#arena.take();
    this.#slab.append(bytes, start, end);
    return true;
  }

  /** Whether a command of this size leaves no room, so that everything is written at once. */
  isFullWith(size: number): boolean {
    return size > SLAB_BYTES - (this.#slab === null ? 0 : this.#slab.length);
  }

  /** Writes what is gathered to the socket. */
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
    // The socket owns the slab until the kernel has taken it. The replies may come later than that, so a copy is
    // kept.
    const copy = Buffer.from(slab.view());
    if (isQueued) {
      transport.write(copy);
      this.#arena.give(slab);
    }
    this.#sent.keepCopy(copy, this.#commandCount, lostAtMs, transport.queuedBytes);
  }

  /** Forgets all commands but the last `owed`, because the others are answered. */
  settle(owed: number): void {
    this.#sent.forget(this.#commandCount + this.gatedCount - owed);
  }

  // Cold path: once for a connection that broke.
  /**
   * The last `owed` commands, of which the last `unsentBytes` bytes that were given to the socket never reached the
   * kernel. Valid until `clear`.
   */
  remains(owed: number, unsentBytes: number): Remains {
    const answered = this.#commandCount + this.gatedCount - owed;
    const { pieces, answeredCount } = this.#sent.remains(answered, unsentBytes);
    const gated = this.#gate?.takeAll() ?? [];
    const slab = this.#slab;
    if (slab === null) return { pieces: [...pieces, ...gated], answeredCount };
    const lostAtMs = this.#slabLostAtMs;
    const last = { bytes: slab.view(), sentBytes: 0, lostAtMs, wasSent: lostAtMs >= 0 };
    return { pieces: [...pieces, last, ...gated], answeredCount };
  }

  /** Makes room for the commands of the next connection. */
  clear(): void {
    this.#gate = null;
    this.#sent.clear();
    if (this.#slab !== null) this.#arena.give(this.#slab);
    this.#slab = null;
    this.#slabLostAtMs = -1;
    this.#commandCount = 0;
  }
}
