// A proxy event loop with fake sockets. The test controls what arrives, how it is split, when writes drain and when
// sockets close.
import { setImmediate as nextTurn } from 'node:timers/promises';
import { parseSetCluster } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { silentLogger } from '@undermoon/runtime';
import { LocalAdmin } from '../../src/control/local-admin.ts';
import { buildRoutingTable, type RoutingTable } from '../../src/routing/routing-table.ts';
import type { PortKind } from '../../src/routing/connection-label.ts';
import { NO_OPTIONAL_PORTS } from '../../src/routing/port-addresses.ts';
import { ControlSignal } from '../../src/event-loop/control-signal.ts';
import { DataLoop } from '../../src/event-loop/data-loop.ts';
import { LoopCounters } from '../../src/stats/loop-counters.ts';
import { type ProxyServerOptions, resolveOptions } from '../../src/options/options.ts';
import { ServingLoop } from '../../src/serving/serving-loop.ts';
import { type Arena, BACKEND_READ_BYTES, type Slab } from '../../src/sockets/slab.ts';
import type {
  ConnectHandler,
  SocketTarget,
  Transport,
  TransportFactory,
  TransportHandler,
} from '../../src/sockets/transport.ts';
import { createControl } from '../control/control-fixture.ts';
import { createNetwork } from '../../src/serving/network.ts';
import { skipRecords } from './without-records.ts';

/**
 * Event loop turns needed for all pending work to finish. Batching, connecting and sending each take their own
 * turn.
 */
const TURNS = 6;
/** Turns an endless retry loop, which no test timeout could interrupt, into an exception. */
const CONNECTS_PER_TURN_MAX = 100;

/** A fake socket whose remote end is the test. */
export class ScriptedSocket implements Transport {
  readonly peer = '10.0.0.9:50000';
  /** Everything that the proxy has written, decoded as latin1. */
  written = '';
  /** The size of each write that used the read buffer directly. */
  readonly directWrites: number[] = [];
  /** The number of bytes that the kernel accepts in `tryWrite` before its buffer is full. */
  roomBytes = Infinity;
  isPaused = false;
  isEnded = false;
  isDestroyed = false;
  queuedBytes = 0;
  readonly #handler: TransportHandler;
  readonly #arena: Arena;
  readonly #slabs: Slab[] = [];
  #isFull = false;
  #unread = Buffer.alloc(0);

  constructor(handler: TransportHandler, arena: Arena) {
    this.#handler = handler;
    this.#arena = arena;
  }

  get unsentBytes(): number {
    return this.queuedBytes;
  }

  /** Delivers bytes to the proxy, or buffers them while the socket is paused. */
  receive(bytes: string | Buffer): void {
    this.#unread = Buffer.concat([this.#unread, Buffer.from(bytes)]);
    this.#deliver();
  }

  /** Simulates a full kernel buffer: later writes are queued. */
  fill(): void {
    this.#isFull = true;
  }

  /** Completes all queued writes. */
  drain(): void {
    this.#isFull = false;
    this.queuedBytes = 0;
    for (const slab of this.#slabs.splice(0)) this.#arena.release(slab);
    if (!this.isDestroyed) this.#handler.onDrain();
  }

  /** Half-closes the connection from the remote end. */
  finish(): void {
    if (!this.isDestroyed) this.#handler.onEnd();
  }

  /** Resets the connection. */
  cut(): void {
    if (this.isDestroyed) return;
    this.isDestroyed = true;
    this.#handler.onClose(new Error('ECONNRESET'));
  }

  write(bytes: Uint8Array, slab: Slab | null = null): boolean {
    this.written += Buffer.from(bytes).toString('latin1');
    if (!this.#isFull) return true;
    this.queuedBytes += bytes.length;
    if (slab !== null) this.#slabs.push(slab);
    return false;
  }

  tryWrite(bytes: Uint8Array, start: number, end: number): number {
    if (this.#isFull) return 0;
    const size = Math.min(end - start, this.roomBytes);
    this.write(bytes.subarray(start, start + size));
    if (bytes === this.#arena.memory && end <= BACKEND_READ_BYTES) this.directWrites.push(size);
    this.roomBytes -= size;
    if (this.roomBytes === 0) this.fill();
    return size;
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
    setImmediate(() => this.#deliver());
  }

  end(): void {
    this.isEnded = true;
  }

  destroy(): void {
    this.isDestroyed = true;
  }

  #deliver(): void {
    const bytes = this.#unread;
    if (this.isPaused || this.isDestroyed || bytes.length === 0) return;
    this.#unread = Buffer.alloc(0);
    const { memory, backendReadBuffer: readBuffer } = this.#arena;
    bytes.copy(readBuffer);
    this.#handler.onBytes(memory, bytes.length);
    // All sockets share the read buffer. Overwrite it to expose any retained view.
    readBuffer.fill(0x21, 0, bytes.length);
  }
}

/** An event loop with two fake Redis servers, each owning half of the slots, and any number of clients. */
export class ScriptedLoop implements TransportFactory {
  readonly kind = 'data-events';
  readonly #serving: ServingLoop;
  readonly #loop: DataLoop;
  /** The latest connection to each server, by port. */
  readonly #servers = new Map<number, ScriptedSocket>();
  #accepted: ScriptedSocket | null = null;
  #clientCount = 0;
  #connectingCount = 0;

  constructor(given: ProxyServerOptions = {}) {
    skipRecords();
    const options = resolveOptions({
      backendConnNum: 1,
      backendConnNumLarge: 1,
      ...given,
    });
    this.#loop = new DataLoop(options);
    this.#loop.transports = this;
    this.#serving = new ServingLoop({
      options,
      network: createNetwork(options),
      addresses: { address: options.address, ...NO_OPTIONAL_PORTS },
      loop: this.#loop,
      admin: new LocalAdmin(createControl('127.0.0.1:6000')),
      loops: null,
      counters: new LoopCounters(1).of(0),
      logger: silentLogger,
      signal: new ControlSignal(),
      loopCount: 1,
      loopIndex: 0,
    });
    this.useTable();
  }

  /** Installs the usual routing table with the given differences. */
  useTable(change: Partial<RoutingTable> = {}): void {
    const args = 'v2 1 NOFLAG c 127.0.0.1:1 1 0-8191 127.0.0.1:2 1 8192-16383'.split(' ');
    const parsed = parseSetCluster(args);
    if (!parsed.ok) throw new Error(parsed.message);
    this.#serving.useTable({ ...buildRoutingTable(parsed.value), ...change });
  }

  /** Connects a new client. */
  client(port: PortKind = 'cluster'): ScriptedSocket {
    this.#serving.accept({}, port, ++this.#clientCount);
    if (this.#accepted === null) throw new Error('the client was not accepted');
    return this.#accepted;
  }

  /** Returns the connection to server 1 (slots 0-8191) or server 2 (slots 8192-16383). */
  server(port: 1 | 2): ScriptedSocket {
    const server = this.#servers.get(port);
    if (server === undefined) throw new Error(`no connection to port ${port}`);
    return server;
  }

  async settle(): Promise<void> {
    for (let turn = 0; turn < TURNS; turn++) await nextTurn();
  }

  destroy(): void {
    this.#serving.destroy();
  }

  acceptFrom(): void {}

  acceptPerTurn(): Promise<void> {
    return Promise.resolve();
  }

  accepted(_connection: object, handler: TransportHandler): Transport {
    this.#accepted = new ScriptedSocket(handler, this.#loop.arena);
    return this.#accepted;
  }

  connect({ address }: SocketTarget, handler: ConnectHandler): Transport {
    if (++this.#connectingCount > CONNECTS_PER_TURN_MAX) throw new Error('too many connections');
    const socket = new ScriptedSocket(handler, this.#loop.arena);
    if ('port' in address) this.#servers.set(address.port, socket);
    setImmediate(() => {
      this.#connectingCount--;
      if (!socket.isDestroyed) handler.onConnect(socket);
    });
    return socket;
  }
}

/** Encodes a GET for each key. */
export function encodeGets(...keys: readonly string[]): Buffer {
  return Buffer.concat(keys.map((key) => encodeCommand(['GET', key])));
}

/** Encodes the replies to those GETs. Each value contains its key. */
export function encodeValues(...keys: readonly string[]): string {
  return keys.map((key) => `$${key.length + 9}\r\nvalue of ${key}\r\n`).join('');
}
