import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { getControlPort } from '@undermoon/cluster-meta';
import { freePort, getPort } from './free-port.ts';

/** `up` is from the client to the target; `down` is the reverse. */
export type Direction = 'up' | 'down';

/** Replaces a chunk in the relay. Chunks are delivered in order, regardless of their delays. */
export interface ChunkFault {
  readonly bytes: Buffer;
  readonly delayMs?: number;
  /** After delivery, sends FIN to the receiver or the sender of the chunk, or resets both. */
  readonly close?: 'receiver' | 'sender' | 'reset';
}

/** Rewrites the chunks of one connection. */
export type Interceptor = (bytes: Buffer, direction: Direction) => ChunkFault;

export interface FaultRelayOptions {
  readonly target: { readonly port: number; readonly host?: string };
  readonly port?: number;
  /** Listens on this Unix socket instead of a port. Its connections are closed where TCP ones are reset. */
  readonly socketPath?: string | undefined;
  /** Set it if the target is a proxy. The relay then also forwards its control port, with the same faults. */
  readonly isProxy?: boolean;
  /** Called once for each connection. */
  readonly intercept?: () => Interceptor;
}

/** Starts a TCP relay on 127.0.0.1. It forwards bytes unchanged until a fault is injected. */
export async function startFaultRelay(options: FaultRelayOptions): Promise<FaultRelay> {
  const relay = new FaultRelay(options);
  await relay.listen();
  return relay;
}

/**
 * A TCP relay whose connections can be delayed, frozen, truncated and cut. Settings also apply to future
 * connections.
 */
export class FaultRelay {
  readonly host = '127.0.0.1';
  port = 0;
  /** Connections accepted so far. */
  acceptedCount = 0;
  /** Bytes received so far, including those still buffered. */
  readonly receivedBytes: Record<Direction, number> = { up: 0, down: 0 };
  /** FINs received so far, including those still buffered. */
  readonly receivedEnds: Record<Direction, number> = { up: 0, down: 0 };
  /** Bytes forwarded so far. */
  readonly passedBytes: Record<Direction, number> = { up: 0, down: 0 };
  readonly delayMs: Record<Direction, number> = { up: 0, down: 0 };
  readonly isFrozen: Record<Direction, boolean> = { up: false, down: false };
  /** Bytes left to forward before all connections are cut, or `Infinity` for no limit. */
  readonly budgetBytes: Record<Direction, number> = { up: Infinity, down: Infinity };
  /** Freezes the replies once a client sends a chunk that contains this text, and then resets to `null`. */
  freezeRepliesAfter: string | null = null;
  readonly #options: FaultRelayOptions;
  readonly #server: Server;
  readonly #controlServer: Server;
  readonly #pipes = new Set<Pipe>();
  #isRefusing = false;

  constructor(options: FaultRelayOptions) {
    this.#options = options;
    const { port } = options.target;
    this.#server = createServer((client) => this.#accept(client, port));
    this.#controlServer = createServer((client) => this.#accept(client, getControlPort(port)));
  }

  get address(): string {
    return `127.0.0.1:${this.port}`;
  }

  get connectionCount(): number {
    return this.#pipes.size / 2;
  }

  async listen(): Promise<void> {
    if (this.#options.socketPath !== undefined) {
      await once(this.#server.listen(this.#options.socketPath), 'listening');
      return;
    }
    const { isProxy = false, port = isProxy ? await freePort() : 0 } = this.#options;
    if (isProxy)
      await once(this.#controlServer.listen(getControlPort(port), this.host), 'listening');
    this.#server.listen(port, this.host);
    await once(this.#server, 'listening');
    this.port = getPort(this.#server);
  }

  /** Resets both sides of every open connection. New connections are still accepted. */
  cut(): void {
    for (const pipe of this.#pipes) pipe.cut();
  }

  /** Resets new connections while `isRefusing` is true. Open connections are unaffected. */
  refuse(isRefusing: boolean): void {
    this.#isRefusing = isRefusing;
  }

  /** Buffers bytes instead of forwarding them, but keeps accepting connections. Simulates an unresponsive peer. */
  freeze(directions: readonly Direction[] = ['up', 'down']): void {
    for (const direction of directions) this.isFrozen[direction] = true;
  }

  /** Delivers the buffered bytes in order and resumes forwarding. */
  thaw(): void {
    this.isFrozen.up = false;
    this.isFrozen.down = false;
    for (const pipe of this.#pipes) pipe.flush();
  }

  /** Delays bytes received from now on by `delayMs`, preserving their order. */
  delay(delayMs: number, directions: readonly Direction[] = ['up', 'down']): void {
    for (const direction of directions) this.delayMs[direction] = delayMs;
  }

  /** Forwards `bytes` more bytes in one direction, summed over all connections, then cuts every connection. */
  truncateAfter(bytes: number, direction: Direction): void {
    this.budgetBytes[direction] = bytes;
  }

  /** Stops listening and resets all connections. Safe to call twice. */
  async close(): Promise<void> {
    if (!this.#server.listening) return;
    const closed = once(this.#server, 'close');
    this.#server.close();
    this.#controlServer.close();
    this.cut();
    await closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Deducts `bytes` from the budget and returns how many of them may be forwarded. */
  spend(direction: Direction, bytes: number): number {
    const allowed = Math.min(bytes, this.budgetBytes[direction]);
    this.budgetBytes[direction] -= allowed;
    this.passedBytes[direction] += allowed;
    return allowed;
  }

  /** Resets one side of a connection. */
  reset(socket: Socket): void {
    // A reset fails while a FIN is being sent. Node.js then never closes the handle, and spins at exit.
    if (this.#options.socketPath === undefined && !isEnding(socket)) socket.resetAndDestroy();
    else socket.destroy();
  }

  #accept(client: Socket, port: number): void {
    this.acceptedCount += 1;
    if (this.#isRefusing) {
      this.reset(client);
      return;
    }
    const { host = '127.0.0.1' } = this.#options.target;
    // Allow half-open connections, so that a FIN is forwarded after the bytes that precede it.
    const target = connect({ host, port, allowHalfOpen: true });
    client.allowHalfOpen = true;
    const intercept = this.#options.intercept?.() ?? ((bytes: Buffer): ChunkFault => ({ bytes }));
    const pipes = [
      new Pipe(this, 'up', client, target, intercept),
      new Pipe(this, 'down', target, client, intercept),
    ];
    for (const pipe of pipes) this.#pipes.add(pipe);
    const forget = (): void => {
      if (!client.destroyed || !target.destroyed) return;
      for (const pipe of pipes) this.#pipes.delete(pipe);
    };
    client.on('close', forget);
    target.on('close', forget);
  }
}

function isEnding({ writableEnded, writableFinished }: Socket): boolean {
  return writableEnded && !writableFinished;
}

interface QueuedChunk {
  readonly chunk: ChunkFault | null; // `null` marks the end of the stream.
  readonly dueAt: number;
}

/** One direction of one connection: a queue of chunks, each with its earliest delivery time. */
class Pipe {
  readonly #relay: FaultRelay;
  readonly #direction: Direction;
  readonly #from: Socket;
  readonly #to: Socket;
  readonly #queue: QueuedChunk[] = [];
  #timer: NodeJS.Timeout | null = null;

  constructor(
    relay: FaultRelay,
    direction: Direction,
    from: Socket,
    to: Socket,
    intercept: Interceptor,
  ) {
    this.#relay = relay;
    this.#direction = direction;
    this.#from = from;
    this.#to = to;
    from.setNoDelay(true);
    from.on('data', (bytes: Buffer) => {
      relay.receivedBytes[direction] += bytes.length;
      const trigger = relay.freezeRepliesAfter;
      if (direction === 'up' && trigger !== null && bytes.includes(trigger)) {
        relay.freezeRepliesAfter = null;
        relay.freeze(['down']);
      }
      this.#enqueue(intercept(bytes, direction));
    });
    from.on('end', () => {
      relay.receivedEnds[direction]++;
      this.#enqueue(null);
    });
    from.on('error', () => this.cut());
    from.on('close', (hadError) => {
      if (hadError) this.cut();
    });
    to.on('drain', () => this.flush());
  }

  cut(): void {
    if (this.#timer) clearTimeout(this.#timer);
    this.#queue.length = 0;
    for (const socket of [this.#from, this.#to]) {
      if (!socket.destroyed) this.#relay.reset(socket);
    }
  }

  /** Forwards all chunks that are due. */
  flush(): void {
    if (this.#relay.isFrozen[this.#direction]) return;
    for (let head = this.#queue[0]; head !== undefined; head = this.#queue[0]) {
      const waitMs = head.dueAt - performance.now();
      if (waitMs > 0) {
        this.#timer ??= setTimeout(() => this.#onTimer(), Math.ceil(waitMs));
        return;
      }
      if (this.#to.writableNeedDrain) return;
      this.#queue.shift();
      this.#pass(head.chunk);
    }
    this.#from.resume();
  }

  #onTimer(): void {
    this.#timer = null;
    this.flush();
  }

  #enqueue(chunk: ChunkFault | null): void {
    const delayMs = this.#relay.delayMs[this.#direction] + (chunk?.delayMs ?? 0);
    this.#queue.push({ chunk, dueAt: performance.now() + delayMs });
    // Bound the queue. The sender then sees backpressure, as with a real peer that stops reading.
    if (this.#queue.length > 1024) this.#from.pause();
    this.flush();
  }

  #pass(chunk: ChunkFault | null): void {
    if (chunk === null) {
      this.#to.end();
      return;
    }
    const { bytes, close } = chunk;
    if (this.#to.writableEnded && close !== 'reset') return;
    const allowed = this.#relay.spend(this.#direction, bytes.length);
    // A reset would overtake the bytes, so it waits until they are written.
    if (allowed < bytes.length) this.#to.write(bytes.subarray(0, allowed), () => this.#relay.cut());
    else if (close === 'reset') this.#to.write(bytes, () => this.cut());
    else this.#to.write(bytes);
    if (close === 'receiver') this.#to.end();
    if (close === 'sender') this.#from.end();
  }
}
