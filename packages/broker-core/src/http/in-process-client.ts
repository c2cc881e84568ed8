import { createServer, type RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import { duplexPair, type Duplex } from 'node:stream';
import { createBrokerClient, type BrokerClient } from '@undermoon/broker-api/client';
import { Agent } from 'undici';
import type { ResolvedBrokerOptions } from '../options.ts';

const inProcessSockets = new WeakSet<Duplex>();

/** Checks whether a connection comes from `broker.client`. Nothing that a remote caller sends can make it so. */
export function isInProcess(socket: Duplex): boolean {
  return inProcessSockets.has(socket);
}

/**
 * Creates a client that speaks HTTP over in-memory streams, so that it takes the same path as every other caller. Its
 * connections do not keep the process alive.
 */
export function createInProcessClient(
  handler: RequestListener,
  options: ResolvedBrokerOptions,
): BrokerClient {
  const server = createServer(handler);
  const dispatcher = new Agent({
    bodyTimeout: 0,
    connect: (_target, callback) => {
      const [near, far] = duplexPair();
      near.once('close', () => far.destroy());
      far.once('close', () => near.push(null));
      inProcessSockets.add(far);
      server.emit('connection', Object.assign(far, { setTimeout: () => far }));
      // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- undici needs only a duplex stream
      queueMicrotask(() => callback(null, near as Socket));
    },
  });
  return createBrokerClient({
    brokers: [`http://in-process${options.basePath}`],
    dispatcher,
    // The leader needs it if this broker forwards the request.
    token: options.token,
    timeoutMs: options.requestTimeoutMs,
    acceptGzip: false,
  });
}
