// The socket interface of the data path, which hides whether a connection uses a libuv handle, a stream or TLS.

import type net from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { joinHostPort } from '@undermoon/cluster-meta';
import type { Slab } from './slab.ts';

export interface TransportHandler {
  /**
   * Receives `buffer[0, length)`. The buffer is shared by all sockets of the event loop and is overwritten after
   * the call.
   */
  onBytes(buffer: Buffer, length: number): void;
  /** Called when the write queue becomes empty. */
  onDrain(): void;
  /** Called when the peer has closed its side. */
  onEnd(): void;
  /** Called exactly once when the connection closes, unless `destroy` was called first. */
  onClose(error: Error | null): void;
}

export interface ConnectHandler extends TransportHandler {
  onConnect(transport: Transport): void;
}

/** One TCP or Unix socket. */
export interface Transport {
  /** Number of bytes in the write queue. */
  readonly queuedBytes: number;
  /**
   * Number of trailing written bytes that never reached the kernel. It is a lower bound, so these bytes are safe to
   * resend.
   */
  readonly unsentBytes: number;
  /**
   * The peer's address as "host:port", with an IPv6 host in brackets, or `UNKNOWN_PEER` if the connection is closed
   * or has no address.
   */
  readonly peer: string;
  /**
   * Writes bytes.
   * @returns `true` if the kernel accepted all of them, so that the caller may reuse the memory. Otherwise the
   * socket owns it, and returns `slab` to the arena once it is written.
   */
  write(bytes: Uint8Array, slab?: Slab | null): boolean;
  /**
   * Passes as much of `bytes[start, end)` to the kernel as it accepts now, and retains nothing. The caller must `write`
   * the rest.
   * @returns The number of bytes written: 0 if earlier ones are queued, or if the connection has failed.
   */
  tryWrite?(bytes: Uint8Array, start: number, end: number): number;
  pause(): void;
  resume(): void;
  /**
   * Flushes the write queue and closes gracefully. Closing while the peer is still sending would reset the
   * connection and discard unread replies, so the peer gets `LINGER_MS` to close first.
   */
  end(): void;
  /** Closes immediately. The handler gets no further events, which it could mistake for those of its next socket. */
  destroy(): void;
}

/**
 * The socket implementation. 'raw-handle' uses libuv handles directly and allocates nothing per read or write.
 * 'shared-buffer' uses streams that read into one shared buffer. 'data-events' uses streams with 'data' events and
 * needs only public APIs.
 */
export type SocketKind = 'raw-handle' | 'shared-buffer' | 'data-events';

/** An accepted connection that is not being read yet. It is opaque to everything but the factory that accepted it. */
export type AcceptedConnection = object;

/** Creates the sockets of one event loop. */
export interface TransportFactory {
  readonly kind: SocketKind;
  /**
   * Passes accepted connections to `onAccepted`. The server must be listening and must have been created with
   * `pauseOnConnect`.
   */
  acceptFrom(server: net.Server, onAccepted: (connection: AcceptedConnection) => void): void;
  /**
   * Accepts up to `count` connections per event loop iteration instead of one. Must be called after `acceptFrom`.
   * Resolves once this is in effect or has proved unsupported.
   */
  acceptPerTurn(server: net.Server, count: number): Promise<void>;
  /** Takes over an accepted connection and starts reading. */
  accepted(connection: AcceptedConnection, handler: TransportHandler): Transport;
  /**
   * Opens a plaintext connection; see `DataLoop.connect`. Calls the handler's `onConnect` on success and `onClose` on
   * failure.
   */
  connect(target: SocketTarget, handler: ConnectHandler): Transport;
}

/** A TCP address or a Unix socket path, with a connect timeout. */
export interface SocketTarget {
  readonly address: { readonly host: string; readonly port: number } | { readonly path: string };
  readonly timeoutMs: number;
}

export interface TlsTarget {
  readonly options: ConnectionOptions;
  readonly onError: (error: Error) => void;
}

/** Where and how to connect. `tls` is `null` for plaintext. Created by `Connector.getTarget`. */
export interface ConnectTarget extends SocketTarget {
  readonly tls: TlsTarget | null;
}

/** A handler that ignores all events, for connections that are not served. */
export const IGNORING_HANDLER: TransportHandler = {
  onBytes: () => undefined,
  onDrain: () => undefined,
  onEnd: () => undefined,
  onClose: () => undefined,
};

/** Maximum number of connections that the kernel queues for `accept`. */
export const LISTEN_BACKLOG = 1024;

/** Same as Redis' default `tcp-keepalive`. Detects dead client hosts even on idle connections. */
export const KEEP_ALIVE_DELAY_MS = 300_000;

/** How long a peer has to close its side after `Transport.end`. */
export const LINGER_MS = 1000;

/**
 * The address that Redis reports for a disconnected peer. Unlike an empty string, it does not match an empty
 * filter.
 */
export const UNKNOWN_PEER = '?:0';

/** Formats an address as Redis does. A dual-stack listener reports IPv4 clients with the prefix `::ffff:`. */
export function formatPeer(host: string | undefined, port: number | undefined): string {
  if (host === undefined || port === undefined) return UNKNOWN_PEER;
  return joinHostPort(host.replace(/^::ffff:(?=\d+\.)/, ''), port);
}
