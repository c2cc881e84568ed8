import type { LocalCluster, LocalProcess, LocalProxy } from '@undermoon/local-cluster';
import { until } from '@undermoon/testkit';
import { requestBroker, clusterDocument, type MigrationDocument } from '../broker-http.ts';
import { reviveAll } from '../test-cluster.ts';

interface Endpoint {
  readonly proxy: LocalProxy;
  readonly server: LocalProcess;
}

export type MigrationEndpoints = Readonly<Record<'source' | 'destination', Endpoint>>;

/** A description of the processes to kill during a migration, and a function that selects them. */
export type Victim = [
  string,
  (ends: MigrationEndpoints, cluster: LocalCluster) => readonly LocalProcess[],
];

export const VICTIMS: readonly Victim[] = [
  ["the source's proxy", ({ source }) => [source.proxy]],
  ["the destination's proxy", ({ destination }) => [destination.proxy]],
  ["the source's Redis server", ({ source }) => [source.server]],
  ["the destination's Redis server", ({ destination }) => [destination.server]],
  ['a coordinator', (_, { coordinators }) => coordinators.slice(0, 1)],
];

/** Sends a broker request for a path under `/clusters`. Throws unless the status is 200. */
export async function requestCluster(
  { brokerUrl }: Pick<LocalCluster, 'brokerUrl'>,
  method: string,
  path: string,
  body?: object,
): Promise<void> {
  const { status, text } = await requestBroker(brokerUrl, method, `/clusters/${path}`, body);
  if (status !== 200) throw new Error(`${method} ${path}: ${status} ${text}`);
}

/** Starts scaling to this many shards, and returns the source and destination of the first migration. */
export async function beginScaling(
  cluster: LocalCluster,
  shards: number,
): Promise<MigrationEndpoints> {
  await cluster.brokerClient.changeShape(cluster.name, { shards });
  const migration = await until(
    'slot migration starts',
    async () => (await fetchMigrations(cluster))[0] ?? null,
    {
      timeoutMs: 60_000,
      intervalMs: 5,
    },
  );
  return {
    source: findEndpoint(cluster, migration.src_node_address),
    destination: findEndpoint(cluster, migration.dst_node_address),
  };
}

/** Waits until the cluster has the requested number of shards. */
export async function untilScaled({ brokerClient, name }: LocalCluster): Promise<void> {
  const isDone = async (): Promise<boolean> =>
    (await brokerClient.clusterInfo(name)).shape?.phase === 'complete';
  await until('scaling has finished', isDone, { timeoutMs: 90_000 });
}

/** Resumes or restarts every process that is not running. */
export async function revive(cluster: LocalCluster): Promise<void> {
  const hosts = cluster.proxies.flatMap((proxy) => [...proxy.redis, proxy]);
  await reviveAll([cluster.broker, ...hosts, ...cluster.coordinators]);
}

async function fetchMigrations(cluster: LocalCluster): Promise<readonly MigrationDocument[]> {
  const { nodes } = await clusterDocument(cluster.brokerUrl, cluster.name);
  return nodes.flatMap(({ slots }) =>
    slots.flatMap(({ tag }) => (tag === 'None' ? [] : (tag.Migrating ?? []))),
  );
}

function findEndpoint(cluster: LocalCluster, node: string): Endpoint {
  for (const proxy of cluster.proxies) {
    const server = proxy.redis.find(({ address }) => address === node);
    if (server !== undefined) return { proxy, server };
  }
  throw new Error(`no proxy has ${node}`);
}
