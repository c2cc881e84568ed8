import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { type EventEmitter, once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { getControlPort } from '@undermoon/cluster-meta';

// Stay below the ephemeral port range. Otherwise the kernel could assign the port of a temporarily stopped server
// to another test's outgoing connection. A proxy, like a Redis server in cluster mode, also uses its port + 10,000.
// Nothing else uses those, so the reservation of a port covers them.
// Tests use ports such as 1 for an unreachable proxy, so the control ports of those stay unused.
// `fetch` refuses to connect to port 10,080.
const FIRST_PORT = 10_100;
const PORT_COUNT = 3900;
const ATTEMPTS_MAX = 2000;

/** Offsets from `--port` at which `undermoon up` places its proxy, Redis, replica, standalone, Sentinel, reader and control ports. */
const CLUSTER_OFFSETS = [0, 1000, 1800, 2600, 3000, 3400, 10_000] as const;
const CLUSTER_PORTS = 25;
// Between the ports above and those that a local cluster picks itself. With more clusters, one cluster's standalone ports
// would overlap another's Sentinel ports.
const FIRST_CLUSTER_PORT = 14_000;
const CLUSTER_COUNT = 16;

/** Returns an unused TCP port on 127.0.0.1. It and its control port stay reserved against other tests until this process exits. */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = randomInt(FIRST_PORT, FIRST_PORT + PORT_COUNT);
    if ((await tryReserve(port)) && (await isFree(port)) && (await isFree(getControlPort(port))))
      return port;
  }
  throw new Error(`no free port between ${FIRST_PORT} and ${FIRST_PORT + PORT_COUNT - 1}`);
}

/** Returns `count` distinct free ports. */
export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, freePort));
}

/**
 * Reserves the ports of a local cluster until this process exits: a block of 25 at each of `CLUSTER_OFFSETS`.
 * At most 16 clusters can be reserved per machine.
 * @returns The first port.
 */
export async function freeClusterPort(): Promise<number> {
  const first = randomInt(CLUSTER_COUNT);
  for (let step = 0; step < CLUSTER_COUNT; step++) {
    const port = FIRST_CLUSTER_PORT + ((first + step) % CLUSTER_COUNT) * CLUSTER_PORTS;
    const ports = CLUSTER_OFFSETS.flatMap((offset) =>
      Array.from({ length: CLUSTER_PORTS }, (_, index) => port + offset + index),
    );
    if ((await tryReserve(port)) && (await Promise.all(ports.map(isFree))).every(Boolean))
      return port;
  }
  throw new Error(
    `all ${CLUSTER_COUNT} cluster port ranges starting at ${FIRST_CLUSTER_PORT} are in use`,
  );
}

/**
 * Reserves a port until this process exits by binding the UDP port with the same number. Returns false if it is
 * already reserved.
 */
async function tryReserve(port: number): Promise<boolean> {
  const mark = createSocket('udp4');
  mark.bind(port, '127.0.0.1');
  mark.unref();
  const isBound = await waitForListening(mark);
  if (!isBound) mark.close();
  return isBound;
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  server.listen(port, '127.0.0.1');
  const isListening = await waitForListening(server);
  if (isListening) await closeServer(server);
  return isListening;
}

/** Waits for 'listening'. Returns false on EADDRINUSE. */
async function waitForListening(opened: EventEmitter): Promise<boolean> {
  try {
    await once(opened, 'listening');
    return true;
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'EADDRINUSE') return false;
    throw error;
  }
}

/** A TCP port on 127.0.0.1 that is in use until disposed. */
export interface TakenPort {
  readonly port: number;
  [Symbol.asyncDispose](): Promise<void>;
}

/** Listens on an arbitrary port, for tests of "address already in use" errors. */
export async function takePort(): Promise<TakenPort> {
  const server = await listenAnywhere();
  return { port: getPort(server), [Symbol.asyncDispose]: () => closeServer(server) };
}

/**
 * Makes a server stand in for a proxy: it listens on the control port of the returned address, which is reserved.
 * @returns The address of the proxy, on which nothing listens.
 */
export async function listenAsProxy(server: Server, reservedPort?: number): Promise<string> {
  const port = reservedPort ?? (await freePort());
  await once(server.listen(getControlPort(port), '127.0.0.1'), 'listening');
  return `127.0.0.1:${port}`;
}

/** Returns the TCP port of a listening server. */
export function getPort(server: Server): number {
  const address = server.address();
  if (address === null || typeof address === 'string')
    throw new Error('the server is not listening on a TCP port');
  return address.port;
}

async function closeServer(server: Server): Promise<void> {
  server.close();
  await once(server, 'close');
}

async function listenAnywhere(): Promise<Server> {
  const server = createServer();
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}
