import { encodeCommand, getReplyText } from '@undermoon/resp';
import { freePort } from './free-port.ts';
import { RawClient } from './raw-client.ts';
import { type RedisServer, type RedisServerOptions, startRedis } from './redis-server.ts';
import { until } from './until.ts';

const READY = { timeoutMs: 55_000 };
/** The `nodes.conf` of a replica whose master does not exist. */
const ORPHANED_REPLICA = [
  `${'1'.repeat(40)} :0@0 myself,slave ${'2'.repeat(40)} 0 0 0 connected`,
  `${'2'.repeat(40)} 127.0.0.1:1@1 master - 0 0 0 connected 0-16383`,
];

export interface RedisClusterOptions extends Pick<RedisServerOptions, 'engine' | 'args'> {
  /** For each master, the arguments of `CLUSTER ADDSLOTSRANGE`, if any. Default: one master with all slots. */
  readonly slots?: readonly (readonly number[])[];
  /** Gives each master one replica. */
  readonly hasReplicas?: boolean;
}

/** A native Redis Cluster, to compare with or to import from. */
export interface RedisCluster extends AsyncDisposable {
  /** The masters in the order of `slots`, followed by their replicas. */
  readonly nodes: readonly [RedisServer, ...RedisServer[]];
  /** Waits until all nodes know each other and serve, and all replicas are connected. */
  waitUntilHealthy(): Promise<void>;
  stop(): Promise<void>;
}

/** Starts a Redis Cluster and waits until it is healthy, which takes several nodes at least two seconds. */
export async function startRedisCluster(options: RedisClusterOptions = {}): Promise<RedisCluster> {
  const { slots = [[0, 16_383]], hasReplicas = false } = options;
  const replicaCount = hasReplicas ? slots.length : 0;
  const isSingle = slots.length + replicaCount === 1;
  const first = await startNode(
    isSingle ? { ...options, clusterNodes: ORPHANED_REPLICA } : options,
  );
  const nodes: [RedisServer, ...RedisServer[]] = [first];
  const stop = async (): Promise<void> =>
    void (await Promise.all(nodes.map((node) => node.stop())));
  const waitUntilHealthy = async (): Promise<void> => {
    await until('Redis Cluster is healthy', () => isHealthy(nodes, replicaCount), READY);
  };
  try {
    while (nodes.length < slots.length + replicaCount) nodes.push(await startNode(options));
    for (const [index, node] of nodes.entries()) {
      await assignSlots(node, index + 1, slots[index] ?? []);
      if (index > 0) await send(node, 'CLUSTER', 'MEET', first.host, first.port, first.busPort);
    }
    for (const [index, replica] of nodes.slice(slots.length).entries()) {
      const id = await send(nodes[index] ?? first, 'CLUSTER', 'MYID');
      await until('the master is known', () => send(replica, 'CLUSTER', 'REPLICATE', id), READY);
    }
    await waitUntilHealthy();
  } catch (error) {
    await stop();
    throw error;
  }
  return { nodes, waitUntilHealthy, stop, [Symbol.asyncDispose]: stop };
}

/**
 * Makes a node a new master with these slots. Redis keeps a master down for its first two seconds, but only until
 * its cluster has been up once. So a single node starts as a replica, and gets all commands in one write, before it
 * can notice that it has no slots.
 */
async function assignSlots(
  node: RedisServer,
  epoch: number,
  ranges: readonly number[],
): Promise<void> {
  // With equal epochs, nodes would resolve the collision at an arbitrary later time.
  const commands = [
    ['RESET', 'HARD'],
    ['SET-CONFIG-EPOCH', `${epoch}`],
  ];
  if (ranges.length > 0) commands.push(['ADDSLOTSRANGE', ...ranges.map(String)]);
  await using client = await RawClient.connect(node.address);
  await client.send(Buffer.concat(commands.map((args) => encodeCommand(['CLUSTER', ...args]))));
  for (const reply of await client.replies(commands.length)) {
    if (reply.type === 'error') throw new Error(`cannot assign slots: ${reply.value}`);
  }
}

async function startNode(options: RedisServerOptions): Promise<RedisServer & { busPort: number }> {
  const busPort = await freePort();
  const args = [
    '--cluster-enabled',
    'yes',
    '--cluster-port',
    `${busPort}`,
    ...(options.args ?? []),
  ];
  return Object.assign(await startRedis({ ...options, args }), { busPort });
}

async function isHealthy(nodes: readonly RedisServer[], replicaCount: number): Promise<boolean> {
  let connectedReplicas = 0;
  for (const node of nodes) {
    if (!(await send(node, 'CLUSTER', 'INFO')).includes('cluster_state:ok')) return false;
    const view = await send(node, 'CLUSTER', 'NODES');
    const count = (flag: RegExp): number => view.match(flag)?.length ?? 0;
    if (count(/\bslave\b/g) !== replicaCount || count(/\b(master|slave)\b/g) !== nodes.length)
      return false;
    if ((await send(node, 'INFO', 'replication')).includes('master_link_status:up'))
      connectedReplicas += 1;
  }
  return connectedReplicas === replicaCount;
}

async function send(node: RedisServer, ...args: readonly (string | number)[]): Promise<string> {
  await using client = await RawClient.connect(node.address);
  const reply = await client.command(...args.map(String));
  if (reply.type === 'error') throw new Error(`${args.join(' ')} failed: ${reply.value}`);
  return getReplyText(reply) ?? '';
}
