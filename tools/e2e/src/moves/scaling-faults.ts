import type { LocalCluster, LocalProcess, LocalProxy } from '@undermoon/local-cluster';
import { until } from '@undermoon/testkit';
import { askBroker, clusterDocument, type MoveDocument } from '../broker-http.ts';
import { reviveAll } from '../test-cluster.ts';

interface MoveEnd {
  readonly proxy: LocalProxy;
  readonly server: LocalProcess;
}

export type MoveEnds = Readonly<Record<'source' | 'destination', MoveEnd>>;

/** Who dies during a move: a name, and how to find the processes. */
export type Victim = [string, (ends: MoveEnds, cluster: LocalCluster) => readonly LocalProcess[]];

export const VICTIMS: readonly Victim[] = [
  ["the source's proxy", ({ source }) => [source.proxy]],
  ["the destination's proxy", ({ destination }) => [destination.proxy]],
  ["the source's Redis server", ({ source }) => [source.server]],
  ["the destination's Redis server", ({ destination }) => [destination.server]],
  ['a coordinator', (_, { coordinators }) => coordinators.slice(0, 1)],
];

/** Sends a request for a path below `/clusters`, and throws unless the broker agrees. */
export async function askAbout(
  { brokerUrl }: LocalCluster,
  method: string,
  path: string,
  body?: object,
): Promise<void> {
  const { status, text } = await askBroker(brokerUrl, method, `/clusters/${path}`, body);
  if (status !== 200) throw new Error(`${method} ${path}: ${status} ${text}`);
}

/** Asks for so many nodes, and returns the ends of the first move. */
export async function beginScaling(cluster: LocalCluster, nodes: number): Promise<MoveEnds> {
  await askAbout(cluster, 'POST', `migrations/auto/${cluster.name}/${nodes}`);
  const move = await until('slots move', async () => (await movesOf(cluster))[0] ?? null, {
    timeoutMs: 10_000,
    intervalMs: 5,
  });
  return {
    source: endAt(cluster, move.src_node_address),
    destination: endAt(cluster, move.dst_node_address),
  };
}

export async function untilNothingMoves(cluster: LocalCluster): Promise<void> {
  await until('nothing moves any more', async () => (await movesOf(cluster)).length === 0, {
    timeoutMs: 90_000,
  });
}

/** Starts what does not run. */
export async function revive(cluster: LocalCluster): Promise<void> {
  const hosts = cluster.proxies.flatMap((proxy) => [...proxy.redis, proxy]);
  await reviveAll([cluster.broker, ...hosts, ...cluster.coordinators]);
}

async function movesOf(cluster: LocalCluster): Promise<readonly MoveDocument[]> {
  const { nodes } = await clusterDocument(cluster.brokerUrl, cluster.name);
  return nodes.flatMap(({ slots }) =>
    slots.flatMap(({ tag }) => (tag === 'None' ? [] : (tag.Migrating ?? []))),
  );
}

function endAt(cluster: LocalCluster, node: string): MoveEnd {
  for (const proxy of cluster.proxies) {
    const server = proxy.redis.find(({ address }) => address === node);
    if (server !== undefined) return { proxy, server };
  }
  throw new Error(`no proxy has ${node}`);
}
