import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { type LocalCluster, startCluster } from '@undermoon/local-cluster';
import { requireDefined } from '@undermoon/runtime';
import { type FaultRelay, startFaultRelay, until } from '@undermoon/testkit';
import { assignCores } from '../machine.ts';
import { listMasters, parsePort } from '../masters.ts';
import type { Testbed } from '../mix/testbed.ts';
import { startNutcracker } from '../proxy-target.ts';
import { sendRedisCommand } from '../redis-command.ts';

export const ROUND_TRIP_MS = 2;
export const VALUE: string = 'v'.repeat(64);
const WAIT = { timeoutMs: 30_000 };

/** How a client reaches one server: the port to connect to, and a key on that server which holds `VALUE`. */
export interface Route {
  readonly port: number;
  readonly key: string;
}

export interface Subject {
  readonly title: string;
  /** The route to the server that runs the jobs or stalls. */
  readonly busy: Route;
  /** The route to another server, which is behind the same proxy if there is one. */
  readonly idle: Route;
  /** Another key on the busy server. */
  readonly setKey: string;
  readonly server: { readonly pid: number; readonly port: number };
  /** The slow link in front of the busy server. */
  readonly relay: FaultRelay | null;
  /** Set for undermoon. */
  readonly cluster?: LocalCluster;
}

/** Starts the subjects, of which the plain server is the first. No process is pinned. */
export async function startSubjects(
  testbed: Testbed,
  nutcracker: string,
  hasLink: boolean,
): Promise<Subject[]> {
  return [
    ...(await startPeers(testbed, nutcracker, hasLink)),
    ...(await startOwn(testbed, hasLink)),
  ];
}

async function startPeers(testbed: Testbed, program: string, hasLink: boolean): Promise<Subject[]> {
  const cores = assignCores('free').rest;
  const [busy, idle] = [await testbed.startServer(cores), await testbed.startServer(cores)];
  const relay = hasLink ? await startLink(testbed, busy.port) : null;
  const busyPort = (relay ?? busy).port;
  const { port } = testbed.track(
    await startNutcracker({ program, cores, redisPorts: [busyPort, idle.port] }),
  );
  let tag = 0;
  const findKey = (serverPort: number): Promise<string> =>
    until(
      'nutcracker routes a key to the server',
      async () => {
        const { key } = await createRoute(port, `{${tag++}}`);
        return (await sendRedisCommand(serverPort, 'GET', key)).type !== 'null' && key;
      },
      WAIT,
    );
  const [busyKey, idleKey] = [await findKey(busy.port), await findKey(idle.port)];
  const server = { pid: busy.process.pid, port: busy.port };
  const shared = { setKey: await findKey(busy.port), server, relay };
  return [
    {
      ...shared,
      title: 'plain server',
      busy: { port: busyPort, key: busyKey },
      idle: { port: idle.port, key: idleKey },
    },
    { ...shared, title: 'nutcracker', busy: { port, key: busyKey }, idle: { port, key: idleKey } },
  ];
}

/** Starts two hosts with two masters each. */
async function startOwn(testbed: Testbed, hasLink: boolean): Promise<Subject[]> {
  const directory = await mkdtemp(path.join(tmpdir(), 'undermoon-bench-link-'));
  testbed.track({ stop: () => rm(directory, { recursive: true, force: true }) });
  // A socket path sends the proxy through the relay, while replication keeps its direct connection.
  const proxy = hasLink ? { backend_socket_path: path.join(directory, '{port}') } : {};
  const cluster = testbed.track(
    await startCluster({
      preset: 'production',
      shards: 4,
      serversPerProxy: 4,
      settings: { proxy },
    }),
  );
  const masters = await listMasters(cluster);
  const busy = requireDefined(masters[0]);
  const idle = requireDefined(masters.slice(1).find((master) => master.proxy === busy.proxy));
  const otherHost = requireDefined(cluster.proxies.find((each) => each !== busy.proxy));
  const server = { pid: busy.server.pid, port: parsePort(busy.server.address) };
  const relay = hasLink
    ? await startLink(testbed, server.port, path.join(directory, `${server.port}`))
    : null;
  if (relay !== null) {
    await sendRedisCommand(server.port, 'CLIENT', 'KILL', 'TYPE', 'normal');
    await until('the proxy has reconnected through the relay', () => relay.acceptedCount > 0, WAIT);
  }
  await cluster.waitUntilHealthy();
  const createSubject = async (title: string, address: string): Promise<Subject> => ({
    title,
    busy: await createRoute(parsePort(address), busy.tag),
    idle: await createRoute(parsePort(address), idle.tag),
    setKey: padKey(`${busy.tag}set`),
    server,
    relay,
    cluster,
  });
  return [
    await createSubject('cluster port', busy.proxy.address),
    await createSubject('standalone port of another host', otherHost.standaloneAddress),
  ];
}

async function startLink(testbed: Testbed, port: number, socketPath?: string): Promise<FaultRelay> {
  const relay = await startFaultRelay({ target: { port }, socketPath });
  relay.delay(ROUND_TRIP_MS, ['up']);
  testbed.track({ stop: () => relay.close() });
  return relay;
}

async function createRoute(port: number, tag: string): Promise<Route> {
  const key = padKey(tag);
  await sendRedisCommand(port, 'SET', key, VALUE);
  return { port, key };
}

/** Keys have equal lengths, so that equally many commands fit into each server's read buffer. */
function padKey(prefix: string): string {
  return prefix.padEnd(9, '-');
}
