import { DURABILITIES as MODES } from '@undermoon/cluster-meta';
import {
  checkPositiveInteger,
  invalidArgument,
  runOperation,
  toClusterName,
  type ClusterOptions,
} from '../context.ts';
import { AdminError } from '../errors.ts';
import { countKeysWithFallback } from '../key-counts.ts';

/** The values of a cluster's `durability` setting. */
export const DURABILITIES: readonly string[] = MODES;

/** Options of `createCluster`. */
export interface CreateClusterOptions extends ClusterOptions {
  /** The number of Redis servers, a multiple of 4. */
  readonly nodes: number;
  /** One of `DURABILITIES`. Default: the broker's. */
  readonly durability?: string | undefined;
}

/** The result of `createCluster`. */
export interface CreatedCluster {
  readonly proxies: readonly string[];
  /** Keys that the masters already held; `null` if one of them did not reply. */
  readonly existingKeys: number | null;
}

/** Creates a cluster from free proxies. Coordinators configure the proxies shortly afterwards. */
export function createCluster(options: CreateClusterOptions): Promise<CreatedCluster> {
  return runOperation(options, ['cluster', 'nodes', 'durability'], async ({ broker, access }) => {
    const { nodes } = options;
    const durability = MODES.find((mode) => mode === options.durability);
    const name = toClusterName(options.cluster);
    checkPositiveInteger('nodes', nodes);
    if (durability !== options.durability) {
      throw invalidArgument('durability', DURABILITIES.join(', '), options.durability);
    }
    await broker.createCluster(name, nodes, { durability });
    const meta = await broker.cluster(name);
    if (meta === null) throw new AdminError('REFUSED', `cluster ${name} was deleted concurrently`);
    if (durability !== undefined && meta.config.durability !== durability) {
      const message = `cluster ${name} was created with durability ${meta.config.durability}, not ${durability}. Upgrade the broker from undermoon 0.6, then delete and create the cluster again`;
      throw new AdminError('REFUSED', message);
    }
    return {
      proxies: [...new Set(meta.nodes.map(({ proxyAddress }) => proxyAddress))],
      existingKeys: await countKeysWithFallback(meta.nodes, access),
    };
  });
}
