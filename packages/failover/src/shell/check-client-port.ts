import type { ConnectionOptions } from 'node:tls';
import { type LinkError, type NodeAddress, toLinkError } from '@undermoon/cluster-meta';
import { encodeCommand } from '@undermoon/resp';
import { openConnection } from '@undermoon/resp/node';
import type { Clock } from '@undermoon/runtime';
import type { PortFailure } from '../core/port-failure.ts';

interface CheckOptions {
  readonly clock: Clock;
  readonly tls: ConnectionOptions | null;
  /** Time limit for the TCP connection. */
  readonly connectTimeoutMs: number;
  /** Time limit for the TLS handshake and the reply. */
  readonly replyTimeoutMs: number;
  readonly signal: AbortSignal;
}

/** The command that a check sends. It needs no login, reaches no Redis server, and counts in no statistic. */
const REQUEST = encodeCommand(['UMCTL', 'PROBE', 'PORT']);
const MAX_CLIENTS_ERROR = 'ERR max number of clients reached';

/** Opens a connection as a client would. Resolves with `null` on any reply, unless the proxy is full. Never rejects. */
export function checkClientPort(
  address: NodeAddress,
  { clock, tls, connectTimeoutMs, replyTimeoutMs, signal }: CheckOptions,
): Promise<PortFailure | null> {
  return new Promise((resolve) => {
    const timeoutMs = 2 * (connectTimeoutMs + replyTimeoutMs);
    const onConnect = (): void => void socket.write(REQUEST);
    const socket = openConnection(address, { clock, tls, timeoutMs, onConnect });
    const abort = (): void => void socket.destroy();
    const finish = (failure: PortFailure | null): void => {
      cancelTimeout();
      signal.removeEventListener('abort', abort);
      socket.destroy();
      resolve(failure);
    };
    const fail = (
      symptom: PortFailure['symptom'],
      kind: LinkError['kind'],
      message: string,
    ): void => finish({ address, symptom, error: { kind, message } });
    let isConnected = false;
    let cancelTimeout = clock.after(connectTimeoutMs, () =>
      fail('closed', 'timeout', `no connection within ${connectTimeoutMs} ms`),
    );
    signal.addEventListener('abort', abort);
    socket.once('connect', () => {
      isConnected = true;
      cancelTimeout();
      cancelTimeout = clock.after(replyTimeoutMs, () =>
        fail('stalled', 'rejected', `no reply within ${replyTimeoutMs} ms`),
      );
    });
    socket.once('data', (reply: Buffer) => {
      if (reply.includes(MAX_CLIENTS_ERROR)) fail('denied', 'rejected', MAX_CLIENTS_ERROR);
      else finish(null);
    });
    socket.on('error', ({ code = '', message }: NodeJS.ErrnoException) => {
      if (isConnected && (code === 'ECONNRESET' || code === 'EPIPE')) return;
      const error = toLinkError({ code: `CONNECT_FAILED ${code}`, message });
      // Do not blame the proxy if this process is the one without file descriptors.
      const isDenied = isConnected || code === 'EMFILE' || code === 'ENFILE';
      fail(isDenied ? 'denied' : 'closed', error.kind, error.message);
    });
    socket.once('close', () =>
      fail('closed', 'rejected', 'the connection was closed without a reply'),
    );
  });
}
