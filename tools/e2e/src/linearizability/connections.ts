// Stock clients that never resend a command: they do not reconnect, and retry only after a redirect or TRYAGAIN.
import { Cluster, Redis } from 'ioredis';
import { createClient, createCluster, WatchError } from 'redis';

export type Command = readonly [name: string, ...args: string[]];

/** An ioredis or node-redis client. `key` selects the node of a cluster. */
export interface Connection {
  connect(): Promise<unknown>;
  send(key: string, command: Command): Promise<unknown>;
  pipeline(key: string, commands: readonly Command[]): Promise<readonly unknown[]>;
  /** Runs MULTI and EXEC. Resolves with `null` if WATCH has aborted the transaction. */
  transact(key: string, commands: readonly Command[]): Promise<readonly unknown[] | null>;
  close(): void;
}

function ignore(): void {}

export function createIoredis(address: string, isCluster: boolean): Connection {
  const url = `redis://${address}`;
  const options = { lazyConnect: true, enableOfflineQueue: false };
  const client = isCluster
    ? new Cluster([url], {
        ...options,
        clusterRetryStrategy: () => null,
        retryDelayOnFailover: 0,
        retryDelayOnClusterDown: 0,
        redisOptions: { protocol: 2 },
      })
    : new Redis(url, { ...options, retryStrategy: () => null, protocol: 3 });
  client.on('error', ignore);
  const run = async (batch: ReturnType<Redis['pipeline']>, commands: readonly Command[]) => {
    for (const [name, ...args] of commands) batch.call(name, ...args);
    const results = await batch.exec();
    for (const [error] of results ?? []) if (error) throw error;
    return results?.map(([, reply]) => reply) ?? null;
  };
  return {
    connect: () => client.connect(),
    send: (_key, [name, ...args]) => client.call(name, ...args),
    pipeline: async (_key, commands) => (await run(client.pipeline(), commands)) ?? [],
    transact: (_key, commands) =>
      run(client.multi(), commands).catch((error: Error & { previousErrors?: Error[] }) => {
        // EXECABORT would hide a redirect.
        throw error.previousErrors?.[0] ?? error;
      }),
    close: () => client.disconnect(),
  };
}

function createNodeRedis(address: string, isCluster: boolean): Connection {
  const url = `redis://${address}`;
  const socket = { reconnectStrategy: false } as const;
  if (isCluster) {
    const options = { rootNodes: [{ url }], defaults: { socket }, minimizeConnections: true };
    const cluster = createCluster(options).on('error', ignore);
    const queue = (key: string, commands: readonly Command[]) =>
      commands.reduce((multi, args) => multi.addCommand(key, false, [...args]), cluster.multi());
    return {
      connect: () => cluster.connect(),
      send: (key, command) => cluster.sendCommand(key, false, [...command]),
      pipeline: (key, commands) => queue(key, commands).execAsPipeline(),
      transact: (key, commands) => queue(key, commands).exec(),
      close: () => void (cluster.isOpen && cluster.destroy()),
    };
  }
  const client = createClient({ url, socket, RESP: 3 }).on('error', ignore);
  const queue = (commands: readonly Command[]) =>
    commands.reduce((multi, args) => multi.addCommand([...args]), client.multi());
  return {
    connect: () => client.connect(),
    send: (_key, command) => client.sendCommand(command),
    pipeline: (_key, commands) => queue(commands).execAsPipeline(),
    transact: (_key, commands) =>
      queue(commands)
        .exec()
        .catch((error: Error) => (error instanceof WatchError ? null : Promise.reject(error))),
    close: () => void (client.isOpen && client.destroy()),
  };
}

/** Each function creates a client that is not connected yet. */
export const LIBRARIES: Readonly<
  Record<string, (address: string, isCluster: boolean) => Connection>
> = { ioredis: createIoredis, 'node-redis': createNodeRedis };
