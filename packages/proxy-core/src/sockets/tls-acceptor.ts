import net from 'node:net';
import type { TLSSocket } from 'node:tls';
import { type Logger, ThrottledLog } from '@undermoon/runtime';
import { TLS_HANDSHAKE_BYTE, type TlsContext } from '@undermoon/runtime/node';
import { errorReply } from '../protocol/replies.ts';
import { isHelloComplete } from './client-hello.ts';
import { DuplexTransport, HandedStream } from './duplex-transport.ts';
import { HandshakeQueue, type QueuedHandshake } from './handshake-queue.ts';
import type { Arena, Slab } from './slab.ts';
import { takeHandle, wrapHandle } from './stream-transport.ts';
import { TlsTransport } from './tls-transport.ts';
import {
  type AcceptedConnection,
  formatPeer,
  LINGER_MS,
  type Transport,
  type TransportFactory,
  type TransportHandler,
  UNKNOWN_PEER,
} from './transport.ts';

const REPLY_TLS_REQUIRED = errorReply(
  'ERR TLS required: this port does not accept plaintext; connect with rediss:// or --tls',
);
/** Time limit for the handshake, including the wait for its turn. */
const TIMEOUT_MS = 10_000;
/** A client that sends more before the server's first reply is not sending a ClientHello. */
const HELLO_BYTES_MAX = 32_768;

/** The parts of an event loop that accepting needs. */
interface AcceptingLoop {
  readonly transports: TransportFactory;
  readonly arena: Arena;
  /** A clock that stops while the event loop is blocked. */
  readonly runningMs: number;
}

/** What all connections of one `TlsAcceptor` use. */
interface Shared {
  readonly loop: AcceptingLoop;
  readonly tls: TlsContext;
  readonly queue: HandshakeQueue;
  readonly log: ThrottledLog;
}

/** Applies `tls_mode` to the new connections of one event loop. See docs/design/proxy.md#sockets. */
export class TlsAcceptor {
  readonly #shared: Shared;

  constructor(loop: AcceptingLoop, tls: TlsContext, logger: Logger) {
    const queue = new HandshakeQueue(() => loop.runningMs);
    this.#shared = { loop, tls, queue, log: new ThrottledLog(logger, 'TLS handshake failed') };
  }

  /**
   * Takes over a connection from which nothing has been read. Writes wait until its protocol is known.
   * @param onSecure Called after a TLS handshake, before the handler receives any bytes.
   */
  accept(
    connection: AcceptedConnection,
    handler: TransportHandler,
    onSecure?: (socket: TLSSocket) => void,
  ): Transport {
    const { loop, tls } = this.#shared;
    // The application is responsible for the security of its own streams.
    if (connection instanceof HandedStream)
      return new DuplexTransport(connection, handler, loop.arena);
    return tls.mode === 'disabled'
      ? loop.transports.accepted(connection, handler)
      : new NegotiatedTransport(this.#shared, connection, handler, onSecure);
  }

  /** True while handshakes wait for their turn. */
  get hasWaiting(): boolean {
    return this.#shared.queue.hasWaiting;
  }

  /** Lets waiting handshakes replace stalled ones. Called periodically. */
  tick(): void {
    this.#shared.queue.tick();
  }
}

/** What a connection needs until its protocol is known and its handshake is complete. */
interface Negotiation {
  readonly socket: net.Socket;
  /** True if the connection was accepted as a libuv handle. For plaintext, it is taken out of `socket` again. */
  readonly isRawHandle: boolean;
  readonly onSecure: ((socket: TLSSocket) => void) | undefined;
  /** The ClientHello so far, which is handed to TLS when the handshake begins. */
  readonly input: Buffer[];
  /** The writes that wait until the protocol is known. */
  readonly output: Buffer[];
  readonly peer: string;
  /** Closes the connection if the negotiation takes too long, or if a rejected plaintext client does not leave. */
  timer: NodeJS.Timeout | null;
  /** True if `end` was called. The connection is ended after `output` has been written. */
  isEnding: boolean;
}

/** Detects TLS by the first byte, runs the handshake, and then delegates to the transport of that protocol. */
class NegotiatedTransport implements Transport, QueuedHandshake {
  readonly host: string;
  readonly #shared: Shared;
  readonly #handler: TransportHandler;
  /** The state of the protocol detection and the handshake. `null` once they have succeeded or failed. */
  #negotiation: Negotiation | null;
  /**
   * The TLS or plaintext transport, or `null` until the negotiation has succeeded. It is never set at the same time as
   * `#negotiation`.
   */
  #transport: Transport | null = null;

  constructor(
    shared: Shared,
    connection: AcceptedConnection,
    handler: TransportHandler,
    onSecure: Negotiation['onSecure'],
  ) {
    this.#shared = shared;
    this.#handler = handler;
    const socket = connection instanceof net.Socket ? connection : wrapHandle(connection);
    const negotiation: Negotiation = {
      socket,
      isRawHandle: socket !== connection,
      onSecure,
      input: [],
      output: [],
      peer: formatPeer(socket.remoteAddress, socket.remotePort),
      timer: null,
      isEnding: false,
    };
    this.#negotiation = negotiation;
    this.host = socket.remoteAddress ?? '';
    const abandon = (): void => this.#fail(null);
    socket.on('error', abandon).on('end', abandon);
    socket.on('data', (bytes: Buffer) => this.#onInput(bytes));
    socket.resume();
    // In the other modes, a silent connection may be an idle plaintext client.
    if (shared.tls.mode === 'require') this.#startTimer(negotiation);
  }

  get queuedBytes(): number {
    return this.#transport === null ? 0 : this.#transport.queuedBytes;
  }

  get unsentBytes(): number {
    return this.#transport?.unsentBytes ?? 0;
  }

  get peer(): string {
    return this.#negotiation?.peer ?? this.#transport?.peer ?? UNKNOWN_PEER;
  }

  /** Returns `true` if the caller may reuse the memory. During the negotiation, the bytes are copied for later. */
  write(bytes: Uint8Array, slab: Slab | null = null): boolean {
    if (this.#transport !== null) return this.#transport.write(bytes, slab);
    this.#negotiation?.output.push(Buffer.from(bytes));
    return true;
  }

  pause(): void {
    this.#transport?.pause();
  }

  resume(): void {
    this.#transport?.resume();
  }

  end(): void {
    const negotiation = this.#negotiation;
    if (negotiation === null) this.#transport?.end();
    else if (negotiation.output.length === 0) this.#fail(null);
    else {
      // The output, such as an error for too many clients, can be sent only once the protocol is known.
      negotiation.isEnding = true;
      this.#startTimer(negotiation);
    }
  }

  destroy(): void {
    this.#finish()?.socket.destroy();
    this.#transport?.destroy();
  }

  /** Starts the TLS handshake. The queue calls this when it is the connection's turn. */
  begin(): void {
    if (this.#negotiation === null) return;
    const { socket, input } = this.#negotiation;
    socket.pause().removeAllListeners('data');
    // Otherwise a client that disconnects during the handshake would keep its place until the timeout.
    socket.allowHalfOpen = false;
    // Put the ClientHello back, so that TLS reads it.
    socket.unshift(Buffer.concat(input.splice(0)));
    this.#shared.tls.handshake(socket).then(
      (secure) => this.#useTls(secure),
      (error: NodeJS.ErrnoException) =>
        this.#fail(error.code === 'ECONNRESET' ? null : error.message),
    );
  }

  /** Called by the queue when it gives this handshake's place to a waiting one. */
  evict(): void {
    this.#fail('the client stalled while too many handshakes were unfinished');
  }

  #startTimer(negotiation: Negotiation): void {
    negotiation.timer ??= setTimeout(() => this.#fail('timed out'), TIMEOUT_MS);
  }

  #onInput(bytes: Buffer): void {
    const negotiation = this.#negotiation;
    if (negotiation === null) return;
    const { input } = negotiation;
    if (input.length === 0 && bytes[0] !== TLS_HANDSHAKE_BYTE) {
      if (this.#shared.tls.mode === 'require') this.#rejectPlaintext(negotiation);
      else this.#usePlaintext(negotiation, bytes);
      return;
    }
    input[0] = Buffer.concat([...input, bytes]);
    if (input[0].length > HELLO_BYTES_MAX) this.#fail('the ClientHello is too large');
    else {
      this.#startTimer(negotiation);
      // A client that stalls before this point must not occupy a place in the queue.
      if (isHelloComplete(input[0])) this.#shared.queue.add(this);
    }
  }

  #rejectPlaintext(negotiation: Negotiation): void {
    this.#shared.log.warn('plaintext', {
      client: negotiation.peer,
      error: 'the client sent plaintext, but tls_mode is "require"',
    });
    const { socket } = negotiation;
    // Input is discarded until the client closes, since a reset could make it miss the error.
    socket.removeAllListeners('data').end(REPLY_TLS_REQUIRED);
    if (negotiation.timer !== null) clearTimeout(negotiation.timer);
    negotiation.timer = setTimeout(() => this.#fail(null), LINGER_MS);
  }

  #usePlaintext(negotiation: Negotiation, bytes: Buffer): void {
    const { socket, isRawHandle } = negotiation;
    this.#finish();
    socket.removeAllListeners('data');
    const connection = (isRawHandle ? takeHandle(socket) : null) ?? socket;
    this.#use(this.#shared.loop.transports.accepted(connection, this.#handler), negotiation);
    this.#handler.onBytes(bytes, bytes.length);
  }

  #useTls(socket: TLSSocket): void {
    const negotiation = this.#finish();
    if (negotiation === null) {
      // The connection was closed or timed out during the handshake.
      socket.on('error', () => undefined).destroy();
      return;
    }
    // A renegotiation would be a handshake that bypasses the queue.
    socket.disableRenegotiation();
    const transport = new TlsTransport(socket, this.#handler, this.#shared.loop.arena);
    this.#use(transport, negotiation);
    negotiation.onSecure?.(socket);
    transport.start();
  }

  #use(transport: Transport, { output, isEnding }: Negotiation): void {
    this.#transport = transport;
    for (const bytes of output) transport.write(bytes);
    if (isEnding) transport.end();
  }

  /** @param reason `null` if the failure is not worth a warning, as when a health check connects and disconnects. */
  #fail(reason: string | null): void {
    const negotiation = this.#finish();
    if (negotiation === null) return;
    negotiation.socket.destroy();
    if (reason !== null)
      this.#shared.log.warn(reason, { client: negotiation.peer, error: reason.trim() });
    this.#handler.onClose(null);
  }

  /** Ends the negotiation. Returns `null` if it has already ended. */
  #finish(): Negotiation | null {
    const negotiation = this.#negotiation;
    this.#negotiation = null;
    clearTimeout(negotiation?.timer ?? undefined);
    this.#shared.queue.delete(this);
    return negotiation;
  }
}
