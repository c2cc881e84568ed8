import { once } from 'node:events';
import { Cluster, type Redis } from 'ioredis';
import type { StockClient, StockClientOptions } from './stock-client.ts';

// ioredis documents a slot refresh every 5 s, but 6.0.0 refreshes only if this is set. Without it, the client never
// leaves a frozen node and only discovers new nodes through redirects.
const SLOTS_REFRESH_MS = 2000;

/**
 * ioredis follows a redirect even for a command that has already timed out. When a frozen proxy resumes and replies
 * MOVED, such commands would overwrite newer values, which the workloads would blame on the cluster.
 */
function dropTimedOutCommands(node: Redis): void {
  const send = node.sendCommand.bind(node);
  node.sendCommand = (command, stream) =>
    command.isSettled ? command.promise : send(command, stream);
}

interface ClusterInternals {
  getInfoFromNode(...args: unknown[]): void;
  readonly connectionPool: { reset(nodes: readonly object[]): void };
}

/**
 * ioredis closes its connections to the nodes that a slot map omits, even if it has requested the map before a redirect
 * named them. It then resends their commands in any order, which no server can prevent.
 */
function keepNodesDuringRefresh(cluster: Cluster): void {
  const internals = cluster as unknown as ClusterInternals;
  const { connectionPool: pool } = internals;
  const [refresh, reset] = [internals.getInfoFromNode.bind(cluster), pool.reset.bind(pool)];
  let added: object[] = [];
  cluster.on('+node', ({ options: { host, port } }: Redis) => added.push({ host, port }));
  internals.getInfoFromNode = (...args) => {
    added = [];
    refresh(...args);
  };
  // `disconnect` resets the pool to no nodes, and the client ends only when the pool is empty.
  pool.reset = (nodes) => reset(nodes.length === 0 ? nodes : [...added.splice(0), ...nodes]);
}

/** Connects an ioredis Cluster client with default options, apart from the slot refresh. */
export async function openIoredis(options: StockClientOptions): Promise<StockClient> {
  const { nodes, protocol, password, ca, commandTimeoutMs, slotsTimeoutMs } = options;
  const cluster = new Cluster(
    nodes.map((node) => `redis://${node}`),
    {
      slotsRefreshInterval: options.slotsRefreshMs ?? SLOTS_REFRESH_MS,
      ...(slotsTimeoutMs === undefined ? {} : { slotsRefreshTimeout: slotsTimeoutMs }),
      redisOptions: {
        protocol,
        password,
        ...(ca === undefined ? {} : { tls: { ca } }),
        ...(commandTimeoutMs === undefined ? {} : { commandTimeout: commandTimeoutMs }),
      },
    },
  );
  if (commandTimeoutMs !== undefined) cluster.on('+node', dropTimedOutCommands);
  const connectionErrors: string[] = [];
  const keep = (error: Error): void => void connectionErrors.push(error.message);
  cluster.on('error', keep);
  cluster.on('node error', keep);
  await once(cluster, 'ready');
  keepNodesDuringRefresh(cluster);
  return {
    name: `ioredis RESP${protocol}`,
    connectionErrors,
    send: (_key, [name = '', ...rest]) => cluster.call(name, ...rest),
    sendPipeline: async (_key, commands) => {
      const pipeline = cluster.pipeline();
      for (const [name = '', ...rest] of commands) pipeline.call(name, ...rest);
      const results = (await pipeline.exec()) ?? [];
      for (const [error] of results) if (error) throw error;
      return results.map(([, reply]) => reply);
    },
    close: async () => {
      if (cluster.status === 'end') return;
      const ended = once(cluster, 'end');
      cluster.disconnect();
      await ended;
    },
  };
}
