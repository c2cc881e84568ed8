import net from 'node:net';
import type { Duplex } from 'node:stream';
import { ok } from '@undermoon/runtime';
import { type Grant, parseGrant } from '../auth/grant.ts';
import { ProxyError } from '../errors.ts';
import { HandedStream } from '../sockets/duplex-transport.ts';
import { hasMethods } from '../sockets/runtime-binding.ts';
import { formatPeer } from '../sockets/transport.ts';
import { checkOptionNames } from './option-names.ts';
import type { ProxyOptions } from './options.ts';

/** Options for `ProxyServer.handle`. */
export interface HandleOptions<Data = unknown> {
  /**
   * The client's address: "host:port", or only a host, which gets port 0. It appears in CLIENT LIST and in logs,
   * and failed logins are throttled by its host. Default: the remote address if the stream is a socket, otherwise
   * "?:0".
   */
  address?: string | undefined;
  /**
   * Serves the client as the cluster port does (with MOVED), as the standalone port does, or as the control port does.
   * 'standalone' requires `standaloneAddress`. 'control' is for brokers, coordinators and other proxies, if the
   * application accepts their connections itself. Default: 'cluster'. With `upstream`, all clients are standalone
   * clients.
   */
  port?: 'cluster' | 'standalone' | 'control' | undefined;
  /**
   * Logs the client in, for an application that has authenticated it already. If the grant has expired, or its user
   * is missing, disabled or at its connection limit, the client gets an error and is closed. Default: the client is
   * treated like one on a port, so it has full access unless `password` or `authenticate` is set.
   */
  grant?: Grant<Data> | undefined;
}

const OPTION_NAMES = Object.keys({
  address: 0,
  grant: 0,
  port: 0,
} satisfies Record<keyof HandleOptions, 0>);

/** @throws ProxyError INVALID_OPTION. */
export function parseHandleArguments(
  stream: Duplex,
  options: HandleOptions,
  proxy: ProxyOptions,
): { connection: HandedStream; port: NonNullable<HandleOptions['port']> } {
  if (!hasMethods(stream, ['read', 'write', 'end', 'destroy', 'on'])) {
    throw invalid(
      'stream: expected a Node.js Duplex. Use createWebSocketStream() for a WebSocket, or Duplex.fromWeb() for web streams',
    );
  }
  checkOptionNames(options, OPTION_NAMES);
  const { port = 'cluster', address } = options;
  if (port !== 'cluster' && port !== 'standalone' && port !== 'control') {
    throw invalid("port: expected 'cluster', 'standalone' or 'control'");
  }
  if (port === 'control' && proxy.upstream !== null) {
    throw invalid("port: 'control' cannot be combined with upstream");
  }
  if (port === 'standalone' && proxy.standaloneAddress === null && proxy.upstream === null) {
    throw invalid("port: 'standalone' requires the standaloneAddress option");
  }
  const peer = address === undefined ? getRemoteAddress(stream) : parseAddress(address);
  const grant =
    options.grant === undefined ? ok(null) : parseGrant(options.grant, proxy.prefixSegments);
  if (!grant.ok) throw invalid(`grant: ${grant.message}`);
  return { connection: new HandedStream(stream, peer, grant.value), port };
}

function getRemoteAddress(stream: Duplex): string {
  const socket = stream instanceof net.Socket ? stream : null;
  return formatPeer(socket?.remoteAddress, socket?.remotePort);
}

function parseAddress(address: unknown): string {
  // It is printed as is in the lines of CLIENT LIST and MONITOR.
  if (typeof address !== 'string' || !/^[!-~]{1,255}$/.test(address)) {
    throw invalid('address: expected "host:port" or a host, in ASCII and without spaces');
  }
  if (net.isIP(address) !== 0) return formatPeer(address, 0);
  return /:\d+$/.test(address) ? address : `${address}:0`;
}

function invalid(message: string): ProxyError {
  return new ProxyError('INVALID_OPTION', message);
}
