import { DURABILITIES } from '@undermoon/admin/internal';
import { type ProgramSettings, startCluster } from '@undermoon/local-cluster';
import { exitWithUsage, findEngine, numberArgument } from '@undermoon/testkit';
import type { Target } from './targets.ts';

/** The flags that replace the default targets with a complete cluster. */
export const SHAPE_FLAGS = {
  shards: { type: 'string' },
  replicas: { type: 'string' },
  durability: { type: 'string' },
  'no-sharding': { type: 'boolean' },
} as const;
export const SHAPE_USAGE = '[--shards N] [--replicas 0|1|2] [--durability MODE] [--no-sharding]';

/** Starting a dozen processes can be slow on a busy machine. */
const START_MS = 180_000;

/** A cluster with a broker and a coordinator. */
export interface Shape {
  readonly shards: number;
  readonly replicas: number;
  readonly durability: string | undefined;
  readonly sharding: boolean;
}

/** Returns `undefined` if no flag is given. The others default to one shard, no replica and the default durability. */
export function parseShape(
  usage: string,
  flags: { readonly [Name in 'shards' | 'replicas' | 'durability']?: string | undefined } & {
    readonly 'no-sharding'?: boolean | undefined;
  },
): Shape | undefined {
  const sharding = flags['no-sharding'] !== true;
  if (sharding && (flags.shards ?? flags.replicas ?? flags.durability) === undefined)
    return undefined;
  const { shards = '1', replicas = '0', durability } = flags;
  if (durability !== undefined && !DURABILITIES.includes(durability))
    exitWithUsage(usage, `--durability must be one of ${DURABILITIES.join(', ')}`);
  return {
    shards: numberArgument(usage, 'shards', shards, { isInteger: true, min: 1 }),
    replicas: numberArgument(usage, 'replicas', replicas, { isInteger: true, min: 0 }),
    durability,
    sharding,
  };
}

/** Starts a cluster from the built commands, and returns a port of the proxy of its first master. */
export async function startShapedCluster(
  { shards, replicas, durability, sharding }: Shape,
  port: 'cluster' | 'standalone',
  proxySettings: ProgramSettings = {},
): Promise<Target> {
  if (port === 'cluster' && shards > 1)
    throw new Error('the tests follow no redirects, so several shards need the standalone port');
  const cluster = await startCluster({
    shards,
    replicas,
    sharding,
    engine: findEngine().path,
    timeoutMs: START_MS,
    settings: {
      redis: { 'enable-debug-command': 'yes' },
      proxy: { enable_debug_command: true, ...proxySettings },
    },
  });
  try {
    if (durability !== undefined)
      await cluster.brokerClient.changeClusterConfig(cluster.name, { durability });
    await cluster.waitUntilHealthy({ timeoutMs: START_MS });
    const nodes = (await cluster.brokerClient.cluster(cluster.name))?.nodes ?? [];
    const masters = nodes.filter(({ slots }) => slots.length > 0);
    const proxy = cluster.proxies.find(({ address }) => address === masters[0]?.proxyAddress);
    const address = port === 'cluster' ? proxy?.address : proxy?.standaloneAddress;
    if (!address) throw new Error(`the cluster has no ${port} port with a master`);
    return {
      address,
      redisAddresses: masters.map((master) => master.address),
      replicaAddresses: masters.flatMap(({ peers }) => peers.map(({ nodeAddress }) => nodeAddress)),
      stop: () => cluster.stop(),
    };
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}
