import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { MALFORMED, scanReply } from '@undermoon/resp';

/** A client connection that returns complete replies as raw bytes. */
export class ReplyConnection {
  readonly #socket: Socket;
  #bytes: Buffer = Buffer.alloc(0);
  #frames: Buffer[] = [];
  #isClosed = false;
  #wake: (() => void) | null = null;

  static async open(address: string): Promise<ReplyConnection> {
    const colon = address.lastIndexOf(':');
    const socket = connect({
      host: address.slice(0, colon),
      port: Number(address.slice(colon + 1)),
    });
    socket.setNoDelay(true);
    await once(socket, 'connect');
    return new ReplyConnection(socket);
  }

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('data', (chunk: Buffer) => this.#onBytes(chunk));
    // Treat a reset like a normal close. Only the replies received before it matter.
    socket.on('error', () => this.#onClose());
    socket.on('close', () => this.#onClose());
  }

  /** Number of complete replies that have not been consumed. */
  get readyCount(): number {
    return this.#frames.length;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Resolves once the bytes are written. A failed write shows up later as a missing reply. */
  send(bytes: Buffer): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    return new Promise((resolve) => this.#socket.write(bytes, () => resolve()));
  }

  /** Returns `count` replies, or fewer if the connection closes or `timeoutMs` elapses first. */
  async take(count: number, timeoutMs: number): Promise<Buffer[]> {
    await this.#until(() => this.#frames.length >= count || this.#isClosed, timeoutMs);
    return this.#frames.splice(0, count);
  }

  /** Resolves to `true` if the server closes the connection within `timeoutMs`. */
  async ends(timeoutMs: number): Promise<boolean> {
    await this.#until(() => this.#isClosed, timeoutMs);
    return this.#isClosed;
  }

  close(): void {
    this.#socket.destroy();
  }

  async #until(isDone: () => boolean, timeoutMs: number): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    const timer = setTimeout(() => this.#wake?.(), timeoutMs + 1);
    while (!isDone() && performance.now() < deadline) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    clearTimeout(timer);
    this.#wake = null;
  }

  #onBytes(chunk: Buffer): void {
    this.#bytes = this.#bytes.length === 0 ? chunk : Buffer.concat([this.#bytes, chunk]);
    let start = 0;
    while (start < this.#bytes.length) {
      const end = scanReply(this.#bytes, start, this.#bytes.length);
      if (end === MALFORMED) {
        // Keep malformed input as one frame, so that it is compared and reported.
        this.#frames.push(Buffer.from(this.#bytes.subarray(start)));
        start = this.#bytes.length;
      } else if (end < 0) break;
      else {
        this.#frames.push(Buffer.from(this.#bytes.subarray(start, end)));
        start = end;
      }
    }
    this.#bytes = this.#bytes.subarray(start);
    this.#wake?.();
  }

  #onClose(): void {
    this.#isClosed = true;
    this.#wake?.();
  }
}
