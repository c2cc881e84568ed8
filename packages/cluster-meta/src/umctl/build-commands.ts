import { resetConfigField } from '../cluster-config-fields.ts';
import { DEFAULT_CLUSTER_CONFIG } from '../cluster-config.ts';
import type { ProxyMeta } from '../cluster.ts';
import { getAddressHost, type NodeAddress } from '../node-address.ts';
import { isShardMaster, type NodeMeta } from '../node.ts';
import { UNTRACKED } from '../shard-sync.ts';
import type { ReplEntry, SetCluster, SetRepl } from './commands.ts';

/** Options of `buildSetCluster` and `buildSetRepl`. */
export interface CommandOptions {
  /** Makes the proxy accept metadata that is not newer than its own. Default: false. */
  readonly force?: boolean;
  /** See `SetRepl`. Neither may be sent to a proxy of undermoon 0.6.2. With either, the roles include the shard IDs. */
  readonly bootId?: string | undefined;
  readonly leaseMs?: number | undefined;
}

/**
 * Builds the routing metadata to push to a proxy: its masters and the other proxies with their slots, and the users.
 * @throws RangeError if the users are redacted, because the proxy would serve the cluster without them
 */
export function buildSetCluster(meta: ProxyMeta, options: CommandOptions = {}): SetCluster {
  const { users, members } = meta;
  if (users === 'redacted')
    throw new RangeError('users: redacted. Read the metadata with an admin token');
  const { peers, replicas } = isStandby(meta) ? { peers: [], replicas: null } : meta;
  return {
    epoch: meta.epoch,
    force: options.force ?? false,
    recipient: getRecipient(meta),
    bootId: options.bootId,
    clusterName: meta.clusterName,
    local: listManaged(meta)
      .filter(({ role }) => role === 'master')
      .map(({ address, slots }) => ({ address, slots })),
    peers: peers.map(({ proxyAddress, slots }) => ({ address: proxyAddress, slots })),
    replicas,
    // A proxy of undermoon 0.6.2 has neither a boot ID nor a replica address.
    ...(members && (options.bootId ?? meta.replicaAddress) !== null && { members }),
    ...(users === undefined ? {} : { users }),
    // Proxies have no use for this field, and those of 0.6.2 discard the entire configuration if one is unknown.
    config: resetConfigField(meta.clusterConfig ?? DEFAULT_CLUSTER_CONFIG, 'backup_archive_id'),
    configWarning: null,
  };
}

/** Builds the roles to push to a proxy, masters first. Servers that are in no shard become free standalone masters. */
export function buildSetRepl(meta: ProxyMeta, options: CommandOptions = {}): SetRepl {
  const { clusterName, clusterId } = meta;
  const { bootId, leaseMs } = options;
  const isExtended = bootId !== undefined || leaseMs !== undefined;
  const entry = (node: NodeMeta): ReplEntry => {
    const { role, address: nodeAddress, peers, shard, witnessed } = node;
    if (clusterName === null || (role === 'master' && !isShardMaster(node))) {
      const duties = leaseMs !== undefined && witnessed && { witnessed };
      return { role: 'master', clusterName: null, nodeAddress, peers: [], ...duties };
    }
    return {
      role,
      clusterName,
      nodeAddress,
      peers,
      ...(leaseMs !== undefined && clusterId && { clusterId }),
      ...(isExtended && shard !== undefined && { shard }),
    };
  };
  const entries = listManaged(meta).map((node) =>
    leaseMs === undefined ? entry(node) : { ...entry(node), sync: node.sync ?? UNTRACKED },
  );
  return {
    epoch: meta.epoch,
    force: options.force ?? false,
    recipient: getRecipient(meta),
    bootId,
    leaseMs,
    entries: [
      ...entries.filter(({ role }) => role === 'master'),
      ...entries.filter(({ role }) => role === 'replica'),
    ],
  };
}

function isStandby({ clusterConfig }: ProxyMeta): boolean {
  return clusterConfig?.role === 'standby';
}

/** The shards of a standby replicate from `undermoon standby run`, so their proxies must leave them alone. */
function listManaged(meta: ProxyMeta): readonly NodeMeta[] {
  return isStandby(meta) ? meta.nodes.filter(({ shard }) => shard === undefined) : meta.nodes;
}

/**
 * Names the recipient only if the hosts do not identify it, so that other commands stay identical to those of
 * undermoon 0.6.2.
 */
function getRecipient({ address, nodes }: ProxyMeta): NodeAddress | undefined {
  const host = getAddressHost(address);
  return nodes.every((node) => getAddressHost(node.address) === host) ? undefined : address;
}
