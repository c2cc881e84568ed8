import { createServer, type RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import { duplexPair, type Duplex } from 'node:stream';
import { createBrokerClient, type BrokerClient } from '@undermoon/broker-api/client';
import { Agent } from 'undici';
import type { ResolvedBrokerOptions } from '../options.ts';
import type { Sender } from './access-policy.ts';

const inProcessSockets = new WeakMap<Duplex, Sender | null>();

/** Checks whether a connection comes from `broker.client`. Nothing that a remote caller sends can make it so. */
export function isInProcess(socket: Duplex): boolean {
  return inProcessSockets.has(socket);
}

/** The sender of the requests that the monitor makes to collect its data. */
export const MONITOR: Sender = {
  entry: 'in-process',
  headers: {},
  host: '',
  identity: null,
  remoteAddress: 'local',
};

/** Checks whether the monitor has opened a connection, for itself or for a user of the console. */
export function isFromMonitor(socket: Duplex): boolean {
  return findDelegatingSender(socket) !== null;
}

/** Returns the sender on whose behalf an in-process connection was opened, if any. */
export function findDelegatingSender(socket: Duplex): Sender | null {
  return inProcessSockets.get(socket) ?? null;
}

/**
 * Creates a client that speaks HTTP over in-memory streams, so that it takes the same path as every other caller. Its
 * connections do not keep the process alive. It has the rights of `sender`, or all rights without one.
 */
export function createInProcessClient(
  handler: RequestListener,
  options: ResolvedBrokerOptions,
  sender: Sender | null = null,
): BrokerClient {
  const server = createServer(handler);
  const dispatcher = new Agent({
    bodyTimeout: 0,
    connect: (_target, callback) => {
      const [near, far] = duplexPair();
      near.once('close', () => far.destroy());
      far.once('close', () => near.push(null));
      inProcessSockets.set(far, sender);
      server.emit('connection', Object.assign(far, { setTimeout: () => far }));
      // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- undici needs only a duplex stream
      queueMicrotask(() => callback(null, near as Socket));
    },
  });
  const authorization = sender?.headers.authorization;
  const client = createBrokerClient({
    brokers: [`http://in-process${options.basePath}`],
    dispatcher,
    // The leader needs credentials if this broker forwards the request.
    token: sender === null || sender === MONITOR ? options.token : null,
    headers: authorization === undefined ? {} : { authorization },
    timeoutMs: options.requestTimeoutMs,
    acceptGzip: false,
  });
  if (sender === null) return client;
  const close = async (): Promise<void> => {
    await client.close();
    await dispatcher.destroy();
  };
  return { ...client, close, [Symbol.asyncDispose]: close };
}
