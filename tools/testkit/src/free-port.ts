import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { type EventEmitter, once } from 'node:events';
import { createServer, type Server } from 'node:net';

// Stay below the ephemeral port range. Otherwise the kernel could assign the port of a temporarily stopped server
// to another test's outgoing connection. A Redis server in cluster mode also uses its port + 10,000.
const FIRST_PORT = 10_000;
const PORT_COUNT = 4000;
const ATTEMPTS_MAX = 2000;

/** Offsets from `--port` at which `undermoon up` places its proxy ports, Redis ports, replica ports and standalone ports. */
const CLUSTER_OFFSETS = [0, 1000, 1800, 2600] as const;
const CLUSTER_PORTS = 50;
// Above the cluster bus ports. With more clusters, one cluster's replica ports would overlap another's Redis ports.
const FIRST_CLUSTER_PORT = 24_000;
const CLUSTER_COUNT = 16;

/** Returns an unused TCP port on 127.0.0.1. It stays reserved against other tests until this process exits. */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = randomInt(FIRST_PORT, FIRST_PORT + PORT_COUNT);
    if ((await tryReserve(port)) && (await isFree(port))) return port;
  }
  throw new Error(`no free port between ${FIRST_PORT} and ${FIRST_PORT + PORT_COUNT - 1}`);
}

/** Returns `count` distinct free ports. */
export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, freePort));
}

/**
 * Reserves the ports of a local cluster until this process exits: four blocks of 50, at offsets 0, 1000, 1800 and 2600.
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
