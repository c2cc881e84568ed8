import { askBroker, clusterDocument, type MoveDocument } from '../broker-http.ts';
import type { ProgramCluster } from '../program-cluster.ts';
import { isAlive, type ProxyPart, type RedisPart } from '../running-cluster.ts';
import { until } from '../until.ts';

interface MoveEnd {
  readonly proxy: ProxyPart;
  readonly server: RedisPart;
}

export type MoveEnds = Readonly<Record<'source' | 'destination', MoveEnd>>;

/** Who dies during a move: a name, and how to find the processes. */
export type Victim = [string, (ends: MoveEnds, cluster: ProgramCluster) => readonly number[]];

export const VICTIMS: readonly Victim[] = [
  ["the source's proxy", ({ source }) => [source.proxy.pid]],
  ["the destination's proxy", ({ destination }) => [destination.proxy.pid]],
  ["the source's Redis server", ({ source }) => [source.server.pid]],
  ["the destination's Redis server", ({ destination }) => [destination.server.pid]],
  ['a coordinator', (_, { coordinators }) => coordinators.slice(0, 1).map(({ pid }) => pid)],
];

/** Sends a request for a path below `/clusters`, and throws unless the broker agrees. */
export async function askAbout(
  { brokerUrl }: ProgramCluster,
  method: string,
  path: string,
  body?: object,
): Promise<void> {
  const { status, text } = await askBroker(brokerUrl, method, `/clusters/${path}`, body);
  if (status !== 200) throw new Error(`${method} ${path}: ${status} ${text}`);
}

/** Asks for so many nodes, and returns the ends of the first move. */
export async function beginScaling(cluster: ProgramCluster, nodes: number): Promise<MoveEnds> {
  await askAbout(cluster, 'POST', `migrations/auto/${cluster.clusterName}/${nodes}`);
  const move = await until('slots move', async () => (await movesOf(cluster))[0] ?? null, {
    timeoutMs: 10_000,
    intervalMs: 5,
  });
  return {
    source: endAt(cluster, move.src_node_address),
    destination: endAt(cluster, move.dst_node_address),
  };
}

export async function untilNothingMoves(cluster: ProgramCluster): Promise<void> {
  await until('nothing moves any more', async () => (await movesOf(cluster)).length === 0, {
    timeoutMs: 90_000,
  });
}

/** Starts what does not run. */
export async function revive(cluster: ProgramCluster): Promise<void> {
  if (!isAlive(cluster.brokerPid)) await cluster.startBroker();
  for (const [index, { pid }] of cluster.proxies.entries()) {
    await cluster.startServers(index);
    if (!isAlive(pid)) await cluster.startProxy(index);
  }
  for (const [index, { pid }] of cluster.coordinators.entries()) {
    if (!isAlive(pid)) await cluster.startCoordinator(index);
  }
}

async function movesOf(cluster: ProgramCluster): Promise<readonly MoveDocument[]> {
  const { nodes } = await clusterDocument(cluster.brokerUrl, cluster.clusterName);
  return nodes.flatMap(({ slots }) =>
    slots.flatMap(({ tag }) => (tag === 'None' ? [] : (tag.Migrating ?? []))),
  );
}

function endAt(cluster: ProgramCluster, node: string): MoveEnd {
  for (const proxy of cluster.proxies) {
    const server = proxy.redis.find(({ address }) => address === node);
    if (server !== undefined) return { proxy, server };
  }
  throw new Error(`no proxy has ${node}`);
}
