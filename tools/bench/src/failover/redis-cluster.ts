import { LabRedis } from '@undermoon/e2e/chaos/data-host';
import type { Host, Network } from '@undermoon/e2e/chaos/network';
import { queryFields, queryText } from '@undermoon/e2e/query-node';
import { keySlot, until } from '@undermoon/testkit';
import type { FailoverSubject } from './subject.ts';

const PORT = 7001;
const READY = { timeoutMs: 120_000, intervalMs: 200 };
const SLOT_RANGES = [
  [0, 5460],
  [5461, 10_922],
  [10_923, 16_383],
] as const;

interface Node {
  readonly host: Host;
  readonly server: LabRedis;
}

interface Shard {
  readonly range: readonly [number, number];
  readonly nodes: readonly [Node, Node];
}

interface RedisSubject extends FailoverSubject {
  readonly members: readonly Node[];
  /** Returns the master and the replica of a key. */
  locate(key: string): Promise<readonly [Node, Node]>;
}

/** Starts a Redis Cluster with three masters and three replicas, each on its own host. */
export async function startRedisSubject(
  network: Network,
  prefix: string,
  nodeTimeoutMs: number,
  program?: string,
): Promise<RedisSubject> {
  const flags = ['--cluster-enabled', 'yes', '--cluster-node-timeout', `${nodeTimeoutMs}`];
  const startNode = (name: string): Node => {
    const host = network.host(`${prefix}${name}`);
    const server = new LabRedis(network, host, PORT, { flags, program });
    server.start();
    return { host, server };
  };
  const shards = SLOT_RANGES.map((range, index): Shard => ({
    range,
    nodes: [startNode(`a${index}`), startNode(`b${index}`)],
  }));
  const servers = shards.flatMap(({ nodes }) => nodes.map(({ server }) => server));
  const addresses = servers.map(({ address }) => address);
  const untilHealthy = async (): Promise<void> => {
    await until('Redis Cluster is healthy', () => isHealthy(addresses), READY);
  };
  await formCluster(shards);
  await untilHealthy();
  return {
    nodes: addresses,
    members: shards.flatMap(({ nodes }) => nodes),
    locate: (key) => locate(shards, key),
    untilHealthy,
    async prepareFault(kind, key) {
      const [master, replica] = await locate(shards, key);
      if (kind === 'host-frozen') return () => master.server.freeze();
      if (kind === 'host-partitioned') return () => network.isolate([master.host]);
      if (kind === 'host-cut-off') return () => network.isolate([master.host], [network.client]);
      if (kind === 'replica-lost') return () => network.isolate([replica.host]);
      return () => master.server.crash();
    },
    async switchOver(key) {
      const [, replica] = await locate(shards, key);
      await queryText(replica.server.address, 'CLUSTER', 'FAILOVER');
      await until('the replica is promoted', () => isMaster(replica), READY);
      await untilHealthy();
    },
    killControlPlane: () => Promise.resolve(() => undefined),
    stop: async () => void (await Promise.all(servers.map((server) => server.kill()))),
  };
}

async function formCluster(shards: readonly Shard[]): Promise<void> {
  const send = ({ server }: Node, ...args: readonly (string | number)[]): Promise<string> =>
    until(
      `CLUSTER ${args.join(' ')}`,
      () => queryText(server.address, 'CLUSTER', ...args.map(String)),
      READY,
    );
  const all = shards.flatMap(({ nodes }) => nodes);
  // With equal epochs, nodes would resolve the collision at an arbitrary later time.
  for (const [index, node] of all.entries()) await send(node, 'SET-CONFIG-EPOCH', index + 1);
  for (const { range, nodes } of shards) await send(nodes[0], 'ADDSLOTSRANGE', ...range);
  for (const [index, node] of all.entries()) {
    for (const { host } of all.slice(0, index)) await send(node, 'MEET', host.ip, PORT);
  }
  for (const { nodes } of shards) await send(nodes[1], 'REPLICATE', await send(nodes[0], 'MYID'));
}

async function locate(shards: readonly Shard[], key: string): Promise<readonly [Node, Node]> {
  const shard = shards.find(({ range }) => keySlot(key) <= range[1]);
  if (shard === undefined) throw new Error(`no shard owns ${key}`);
  const [first, second] = shard.nodes;
  return (await isMaster(first)) ? [first, second] : [second, first];
}

async function isMaster({ server }: Node): Promise<boolean> {
  return (await queryFields(server.address, 'INFO', 'replication')).get('role') === 'master';
}

async function isHealthy(addresses: readonly string[]): Promise<boolean> {
  let connectedReplicas = 0;
  for (const address of addresses) {
    if ((await queryFields(address, 'CLUSTER', 'INFO')).get('cluster_state') !== 'ok') return false;
    const view = await queryText(address, 'CLUSTER', 'NODES');
    if (/fail|disconnected/.test(view) || view.match(/\bslave\b/g)?.length !== SLOT_RANGES.length)
      return false;
    if ((await queryFields(address, 'INFO', 'replication')).get('master_link_status') === 'up')
      connectedReplicas += 1;
  }
  return connectedReplicas === SLOT_RANGES.length;
}
