import net from 'node:net';
import tls from 'node:tls';
import { invalidArgument } from '../arguments.ts';
import { invalidOption } from '../unknown-options.ts';

/** `host:port` (an IPv6 host in brackets), a host and a port, or the path of a Unix socket. */
export type ConnectAddress =
  | string
  | { readonly host: string; readonly port: number }
  | { readonly path: string };

/** A replacement for `setTimeout`, such as a virtual clock. */
export interface Timers {
  /** Calls `callback` once after the delay, unless the returned function is called first. */
  after(delayMs: number, callback: () => void): () => void;
  /** Reads a monotonic clock. With it, a stall of this process does not cause a timeout. */
  monotonicMs?(): number;
}

/** Options of `openConnection`. */
export interface ConnectOptions {
  /** Time limit for connecting, including the TLS handshake. Default: 5000. */
  readonly timeoutMs?: number | undefined;
  /** Options of `tls.connect`; `{}` trusts the public certificate authorities. Default: no TLS. */
  readonly tls?: tls.ConnectionOptions | null | undefined;
  /** Reads into the caller's buffer instead of emitting `data` events; see `net.connect`. */
  readonly onread?: net.OnReadOpts | undefined;
  readonly clock?: Timers | undefined;
  /** Called once the connection is established and the TLS handshake is complete. */
  readonly onConnect?: (() => void) | undefined;
}

/** Idle time before the first TCP keepalive probe. Node.js then sends up to ten, one per second. */
const KEEPALIVE_IDLE_MS = 5000;
const PORT_MAX = 65_535;
export const DEFAULT_TIMEOUT_MS = 5000;

/** Throws INVALID_OPTION unless `typeof value` is `type`. NaN does not count as a number. */
export function checkOptionType(name: string, value: unknown, type: string): void {
  const actual: string = typeof value;
  if (actual === type && !Number.isNaN(value)) return;
  const expected = type === 'object' ? 'an object' : `a ${type}`;
  throw invalidOption(invalidArgument(name, expected, value).message);
}

export const SYSTEM_TIMERS: Timers = {
  after(delayMs, callback) {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
  monotonicMs: () => performance.now(),
};

/** A timer that is this late shows that the process was stalled. The peer then gets as much time again. */
const STALL_MS = 100;

/**
 * Starts a timeout for a peer, and returns a function that cancels it. After a stall, Node.js runs timers before it reads
 * what has arrived meanwhile, so a timeout that fires late is postponed once.
 */
export function startTimeout(clock: Timers, timeoutMs: number, onTimeout: () => void): () => void {
  const lateAtMs = (clock.monotonicMs?.() ?? 0) + timeoutMs + STALL_MS;
  let cancel = clock.after(timeoutMs, () => {
    if ((clock.monotonicMs?.() ?? 0) < lateAtMs) onTimeout();
    else cancel = clock.after(STALL_MS, onTimeout);
  });
  return () => cancel();
}

/**
 * Opens a TCP, TLS or Unix socket connection with Nagle's algorithm disabled, and returns the socket at once.
 * The caller must listen for `error`, which also reports an invalid address, and a timeout with the code `ETIMEDOUT`.
 * TCP keepalive closes the connection within 15 s if the peer has lost it, even while only a reply is awaited.
 */
export function openConnection(address: ConnectAddress, options: ConnectOptions = {}): net.Socket {
  if (typeof options !== 'object' || options === null)
    throw invalidArgument('options', 'an object', options);
  const { timeoutMs = DEFAULT_TIMEOUT_MS, onread, clock = SYSTEM_TIMERS } = options;
  checkOptionType('timeoutMs', timeoutMs, 'number');
  if (options.onConnect) checkOptionType('onConnect', options.onConnect, 'function');
  const target = { ...parseAddress(address), ...(onread && { onread }) };
  const socket = connect(target, options.tls);
  socket.setNoDelay(true);
  socket.setKeepAlive(true, KEEPALIVE_IDLE_MS);
  const cancelTimeout = startTimeout(clock, timeoutMs, () => {
    const error = new Error(`no connection within ${timeoutMs} ms`);
    socket.destroy(Object.assign(error, { code: 'ETIMEDOUT' }));
  });
  socket.once('close', cancelTimeout);
  socket.once(options.tls ? 'secureConnect' : 'connect', () => {
    cancelTimeout();
    options.onConnect?.();
  });
  return socket;
}

function connect(
  target: Exclude<ConnectAddress, string>,
  options: ConnectOptions['tls'],
): net.Socket {
  // Node.js would throw, and the address may come from a peer.
  if ('port' in target && !isValid(target)) {
    const error = new Error('invalid address; expected host:port');
    return new net.Socket().destroy(Object.assign(error, { code: 'EINVAL' }));
  }
  return options
    ? tls.connect({ ...getServerName(target), ...options, ...target })
    : net.connect(target);
}

function isValid({ host, port }: { readonly host: string; readonly port: number }): boolean {
  return (
    Number.isInteger(port) &&
    port >= 0 &&
    port <= PORT_MAX &&
    !host.includes('\0') &&
    !host.includes('://')
  );
}

/** Unlike HTTPS clients, `tls.connect` sends no SNI by default. Hosted Redis services route by it. */
function getServerName(target: Exclude<ConnectAddress, string>): { servername?: string } {
  return 'host' in target && net.isIP(target.host) === 0 ? { servername: target.host } : {};
}

function parseAddress(address: ConnectAddress): Exclude<ConnectAddress, string> {
  if (typeof address === 'object' && address !== null && ('host' in address || 'path' in address))
    return address;
  if (typeof address !== 'string')
    throw invalidArgument('address', 'host:port, { host, port } or { path }', address);
  const colon = address.lastIndexOf(':');
  const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
  return { host, port: Number(address.slice(colon + 1)) };
}
