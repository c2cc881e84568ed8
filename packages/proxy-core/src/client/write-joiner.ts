import { Buffer } from 'node:buffer';
import { copyToRetain } from '../protocol/retained-memory.ts';
import type { Transport } from '../sockets/transport.ts';

const JOINED_BYTES_MAX = 4096;
/** A TLS socket or an in-memory stream queues a few writes even if its client keeps up. These are not delayed. */
const UNJOINED_WRITES = 8;

/**
 * Joins the small writes to a backlogged socket. A queued write takes about 512 bytes beyond its length, so small
 * replies would otherwise take many times the memory that the output limits count.
 */
export class WriteJoiner {
  /** Number of bytes that wait for `flush`. */
  length = 0;
  readonly #transport: Transport;
  /** Has the waiting bytes. Allocated when the first write is joined. */
  #buffer: Buffer | null = null;
  /** Number of writes since the socket became backlogged. */
  #writeCount = 0;

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Copies `bytes`, or returns `false` if the caller must `flush` and then write them itself. */
  add(bytes: Uint8Array): boolean {
    if (++this.#writeCount <= UNJOINED_WRITES || this.#transport.queuedBytes === 0) return false;
    if (this.length + bytes.length > JOINED_BYTES_MAX) return false;
    (this.#buffer ??= Buffer.allocUnsafeSlow(JOINED_BYTES_MAX)).set(bytes, this.length);
    this.length += bytes.length;
    return true;
  }

  flush(): void {
    if (this.#buffer === null || this.length === 0) return;
    const bytes = copyToRetain(this.#buffer.subarray(0, this.length));
    this.length = 0;
    this.#transport.write(bytes);
  }
}
