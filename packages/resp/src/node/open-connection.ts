import net from 'node:net';
import tls from 'node:tls';

/** `host:port` (an IPv6 host in brackets), a host and a port, or the path of a Unix socket. */
export type ConnectAddress =
  | string
  | { readonly host: string; readonly port: number }
  | { readonly path: string };

/** A replacement for `setTimeout`, such as a virtual clock. */
export interface Timers {
  /** Calls `callback` once after the delay, unless the returned function is called first. */
  after(delayMs: number, callback: () => void): () => void;
}

/** Options of `openConnection`. */
export interface ConnectOptions {
  /** Time limit for connecting, including the TLS handshake. */
  readonly timeoutMs: number;
  /** Options of `tls.connect`; `{}` trusts the public certificate authorities. Default: no TLS. */
  readonly tls?: tls.ConnectionOptions | null | undefined;
  /** Reads into the caller's buffer instead of emitting `data` events; see `net.connect`. */
  readonly onread?: net.OnReadOpts | undefined;
  readonly clock?: Timers | undefined;
  /** Called once the connection is established and the TLS handshake is complete. */
  readonly onConnect: () => void;
}

/** Idle time before the first TCP keepalive probe. Node.js then sends up to ten, one per second. */
const KEEPALIVE_IDLE_MS = 5000;

export const SYSTEM_TIMERS: Timers = {
  after(delayMs, callback) {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
};

/**
 * Opens a TCP, TLS or Unix socket connection with Nagle's algorithm disabled, and returns the socket at once.
 * The caller must listen for `error`. A timeout destroys the socket with an error whose code is `ETIMEDOUT`.
 * TCP keepalive closes the connection within 15 s if the peer has lost it, even while only a reply is awaited.
 */
export function openConnection(address: ConnectAddress, options: ConnectOptions): net.Socket {
  const { timeoutMs, onread, clock = SYSTEM_TIMERS } = options;
  const target = { ...parseAddress(address), ...(onread && { onread }) };
  const socket = options.tls
    ? tls.connect({ ...getServerName(target), ...options.tls, ...target })
    : net.connect(target);
  socket.setNoDelay(true);
  socket.setKeepAlive(true, KEEPALIVE_IDLE_MS);
  const cancelTimeout = clock.after(timeoutMs, () => {
    const error = new Error(`no connection within ${timeoutMs} ms`);
    socket.destroy(Object.assign(error, { code: 'ETIMEDOUT' }));
  });
  socket.once('close', cancelTimeout);
  socket.once(options.tls ? 'secureConnect' : 'connect', () => {
    cancelTimeout();
    options.onConnect();
  });
  return socket;
}

/** Unlike HTTPS clients, `tls.connect` sends no SNI by default. Hosted Redis services route by it. */
function getServerName(target: Exclude<ConnectAddress, string>): { servername?: string } {
  return 'host' in target && net.isIP(target.host) === 0 ? { servername: target.host } : {};
}

function parseAddress(address: ConnectAddress): Exclude<ConnectAddress, string> {
  if (typeof address !== 'string') return address;
  const colon = address.lastIndexOf(':');
  const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
  return { host, port: Number(address.slice(colon + 1)) };
}
