import {
  type LocalCluster,
  type LocalClusterOptions,
  type LocalProcess,
  type LocalProxy,
  startCluster,
} from '@undermoon/local-cluster';
import { BackgroundClients, findEngine } from '@undermoon/testkit';
import { registerProxy } from './broker-http.ts';
import { untilHealthy } from './cluster-state.ts';

const START_TIMEOUT_MS = 60_000;
/** A restarted Redis server loads the RDB file of its last full sync, as it does in production. */
const KEEP_DATA = { keepData: true };

/** Starts a cluster as `startIdleCluster` does, and runs `BackgroundClients` on it. `stop` rejects if a proxy froze. */
export async function startTestCluster(options: LocalClusterOptions = {}): Promise<LocalCluster> {
  const cluster = await startIdleCluster(options);
  const clients = new BackgroundClients(() => cluster.proxies);
  const stop = cluster.stop.bind(cluster);
  cluster.stop = async () => {
    try {
      await clients.stop();
    } finally {
      await stop();
    }
  };
  return cluster;
}

/**
 * Starts a local cluster, by default the one of `undermoon up` with two spare proxies, and waits until it can fail over.
 *
 * The default preset is `test`, with one coordinator. Measurements, timed tests and fault campaigns pass
 * `preset: 'production'`, which has two.
 *
 * With either preset, masters are not moved back after a failover unless `balance_roles` is set. Such a switchover
 * starts on a timer and leaves the replica out of sync for a moment, so a test's next fault would block the failover
 * at random. Spares replace failed servers without delay, unless `replacement_delay_ms` is set.
 */
export async function startIdleCluster(options: LocalClusterOptions = {}): Promise<LocalCluster> {
  const cluster = await startCluster({
    preset: 'test',
    spareProxies: 2,
    engine: findEngine().path,
    ...options,
    settings: {
      ...options.settings,
      broker: { replacement_delay_ms: 0, ...options.settings?.broker },
      coordinator: { balance_roles: false, ...options.settings?.coordinator },
    },
  });
  try {
    await untilHealthy(cluster, START_TIMEOUT_MS);
  } catch (cause) {
    const error = new Error(`${String(cause)}\n${cluster.formatLogTails()}`, { cause });
    await cluster.stop();
    throw error;
  }
  return cluster;
}

/** Returns the proxy with this address, or throws. */
export function getProxy(cluster: LocalCluster, address: string | undefined): LocalProxy {
  const proxy = cluster.proxies.find((candidate) => candidate.address === address);
  if (proxy === undefined) throw new Error(`there is no proxy at ${address}`);
  return proxy;
}

/** Kills processes at the same moment and waits for them to exit. Returns the time of the kill. */
export async function killAll(processes: readonly LocalProcess[]): Promise<number> {
  const killedAt = performance.now();
  await Promise.all(processes.map((process) => process.kill()));
  return killedAt;
}

/**
 * Kills a proxy together with its Redis servers, and returns the time of the kill. Unlike `cluster.killHost`, it waits
 * for neither replication nor the failover, which the caller measures.
 */
export function crashHost(proxy: LocalProxy): Promise<number> {
  return killAll([proxy, ...proxy.redis]);
}

/** Freezes processes, leaving their connections open. Returns the time of the signal. */
export function pauseAll(processes: readonly LocalProcess[]): Promise<number> {
  const pausedAt = performance.now();
  for (const process of processes) process.pause();
  return Promise.resolve(pausedAt);
}

/** Resumes or restarts, in order, those of the processes that are frozen or have exited. */
export async function reviveAll(processes: readonly LocalProcess[]): Promise<void> {
  for (const process of processes) {
    if (process.isRunning) process.resume();
    else await process.start(KEEP_DATA);
  }
}

/** Kills the Redis servers of a proxy and starts them again. */
export async function restartServers({ redis }: LocalProxy): Promise<void> {
  await Promise.all(redis.map((server) => server.restart(KEEP_DATA)));
}

/** Registers a proxy again, which clears its failed state. Returns the HTTP status. */
export function registerAgain({ brokerUrl }: LocalCluster, proxy: LocalProxy): Promise<number> {
  return registerProxy(brokerUrl, {
    proxy_address: proxy.address,
    replica_address: proxy.replicaAddress,
    nodes: proxy.redis.map(({ address }) => address),
    host: proxy.host,
  });
}
