import { randomInt } from 'node:crypto';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';

import { getControlPort } from '@undermoon/cluster-meta';
import { isLoopbackHost } from '@undermoon/runtime/node';
import { getErrorCode } from '@undermoon/runtime';

import { LocalClusterError } from './errors.ts';
import type { FixedPort } from './plan.ts';

const TAKEN_SHOWN_MAX = 5;
// These and their control ports are below the ephemeral range, so that the kernel does not give the port of a process
// that is being restarted to an outgoing connection. They are above the control ports of the usual fixed ports.
const FIRST_PORT = 18_000;
const LAST_PORT = 19_999;
const ATTEMPTS_MAX = 2000;

/**
 * Picks free TCP ports whose control ports are free too. Each is locked against other local clusters, in any process, by binding
 * the UDP port of the same number. The kernel releases the lock if this process dies.
 */
export class PortReservations {
  readonly #locks: Socket[] = [];
  readonly #host: string;

  constructor(host: string) {
    this.#host = host;
  }

  /** @throws LocalClusterError PORT_TAKEN if no free port is found */
  async reserve(excluded: ReadonlySet<number>): Promise<number> {
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const port = randomInt(FIRST_PORT, LAST_PORT + 1);
      const pair = [port, getControlPort(port)];
      const lock = pair.some((each) => excluded.has(each)) ? null : await tryLock(port);
      if (lock === null) continue;
      this.#locks.push(lock);
      const problems = await Promise.all(pair.map((each) => findBindProblem(this.#host, each)));
      if (problems.every((problem) => problem === null)) return port;
    }
    throw new LocalClusterError('PORT_TAKEN', `no free port from ${FIRST_PORT} to ${LAST_PORT}`);
  }

  release(): void {
    for (const lock of this.#locks.splice(0)) lock.close();
  }
}

async function tryLock(port: number): Promise<Socket | null> {
  const socket = createSocket('udp4').bind({ port, address: '127.0.0.1', exclusive: true }).unref();
  try {
    await once(socket, 'listening');
    return socket;
  } catch (error) {
    socket.close();
    if (getErrorCode(error) === 'EADDRINUSE') return null;
    throw error;
  }
}

/**
 * Checks that every port is free.
 * @throws LocalClusterError PORT_TAKEN, listing each unavailable port and the option that changes it
 */
export async function checkFreePorts(
  host: string,
  ports: readonly FixedPort[],
  isKept: boolean = false,
): Promise<void> {
  const advise = ({ option }: FixedPort): string =>
    isKept ? 'free it, because a kept cluster cannot change its ports' : `change it with ${option}`;
  const checks = await Promise.all(
    ports.map(async (entry) => ({ entry, reason: await findBindProblem(host, entry.port) })),
  );
  const taken = checks.filter(({ reason }) => reason !== null);
  if (taken.length === 0) return;
  const lines = taken
    .slice(0, TAKEN_SHOWN_MAX)
    .map(({ entry, reason }) => `port ${entry.port} (${entry.owner}) ${reason}; ${advise(entry)}`);
  if (taken.length > lines.length) lines.push(`and ${taken.length - lines.length} more`);
  throw new LocalClusterError('PORT_TAKEN', lines.join('\n'));
}

// Also tries to connect, because some systems allow binding 127.0.0.1 while another process listens on the wildcard
// address.
async function findBindProblem(host: string, port: number): Promise<string | null> {
  if (isLoopbackHost(host) && (await acceptsConnections(host, port))) return 'is already in use';
  const server = createServer().listen({ port, host, exclusive: true });
  try {
    await once(server, 'listening');
    return null;
  } catch (error) {
    const code = getErrorCode(error);
    if (code === 'EADDRINUSE') return 'is already in use';
    if (code === 'EADDRNOTAVAIL') {
      const message = `options.host: ${host} is not an address of this machine`;
      throw new LocalClusterError('INVALID_OPTION', message);
    }
    if (code === 'EACCES') return 'cannot be used: permission denied';
    return `cannot be used: ${code}`;
  } finally {
    server.close();
  }
}

async function acceptsConnections(host: string, port: number): Promise<boolean> {
  const socket = connect(port, host);
  try {
    await once(socket, 'connect');
    // A TCP self-connection is possible on loopback, and means that nothing is listening.
    return socket.localPort !== port;
  } catch (error) {
    if (getErrorCode(error) === '') throw error;
    return false;
  } finally {
    socket.destroy();
  }
}
