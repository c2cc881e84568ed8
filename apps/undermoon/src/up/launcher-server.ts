import { once } from 'node:events';
import { chmodSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:net';

import { AdminError } from '@undermoon/admin';
import { getLauncherSocket } from '@undermoon/admin/internal';
import type { LocalCluster } from '@undermoon/local-cluster';
import { getErrorCode, getErrorMessage } from '@undermoon/runtime';

const RECOVERY_TIMEOUT_MS = 30_000;

/** Serves `askLauncher` of `@undermoon/admin`, one request at a time. If it cannot listen, it only warns. */
export async function serveLauncher(
  cluster: LocalCluster,
  warn: (text: string) => void,
): Promise<Server> {
  let queue: Promise<unknown> = Promise.resolve();
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.unref().on('error', () => socket.destroy());
    socket.once('data', (request) => {
      queue = queue
        .then(async () => ({ message: await handle(cluster, request.toString()), isDone: true }))
        .catch((error: unknown) => ({
          message: getErrorMessage(error),
          isDone: false,
          code: getErrorCode(error),
        }))
        .then((reply) => socket.end(JSON.stringify(reply)));
    });
  });
  const file = getLauncherSocket(cluster.directory);
  try {
    // Left by a run that was killed. The run file has locked the directory.
    rmSync(file, { force: true });
    await once(server.listen(file), 'listening');
    chmodSync(file, 0o600);
  } catch (error) {
    server.close();
    warn(`hosts cannot be added or restarted: ${getErrorMessage(error)}. Try another --dir`);
  }
  return server;
}

async function handle(cluster: LocalCluster, request: string): Promise<string> {
  if (request === 'start') return startExited(cluster);
  const [verb, owner] = request.split(' ');
  if (verb !== 'add') throw new Error('unknown request');
  const { host, address } = await cluster.addHost(owner);
  return `Started ${host}, with proxy ${address}.`;
}

async function startExited(cluster: LocalCluster): Promise<string> {
  const exited = cluster.processes.filter(({ isRunning }) => !isRunning);
  if (exited.length === 0) return 'All processes are running.';
  const hosts = cluster.proxies.filter((proxy) =>
    [proxy, ...proxy.redis].some((each) => exited.includes(each)),
  );
  await Promise.all(exited.map((each) => each.start()));
  const started = `Started ${exited.map(({ name }) => name).join(', ')}.`;
  try {
    const wait = { timeoutMs: RECOVERY_TIMEOUT_MS };
    await Promise.all(hosts.map((host) => cluster.restartHost(host, wait)));
    if ((await cluster.getMembers()).length === 0) return started;
    await cluster.waitUntilHealthy(wait);
  } catch (error) {
    const message = `${started} Cluster ${cluster.name} is ${getErrorMessage(error)}\nRun "undermoon status" to see what to do.`;
    throw new AdminError('TIMEOUT', message, { cause: error });
  }
  return `${started} Cluster ${cluster.name} is healthy.`;
}
