import { DEFAULT_CLUSTER_CONFIG } from '../cluster-config.ts';
import type {
  ClusterMeta,
  ListedReplica,
  PeerMeta,
  ProxyMeta,
  ReplicaAddress,
} from '../cluster.ts';
import type { MigrationTask } from '../migration.ts';
import type { NodeMeta, ReplPeer, Role } from '../node.ts';
import { CLUSTER_CONFIG } from './cluster-config.ts';
import {
  ADDRESS,
  arrayOf,
  CLUSTER_NAME,
  EPOCH,
  JsonFieldError,
  nullable,
  objectOf,
  omissible,
  optional,
  optionalArrayOf,
  scalar,
  readJson,
  type JsonCodec,
  type JsonOutcome,
} from './form.ts';
import { SHARD_SYNC } from './shard-sync.ts';
import { TAGGED_SLOTS } from './tagged-slots.ts';
import { DOCUMENT_USERS } from './users.ts';

export const LISTED_REPLICA: JsonCodec<ListedReplica> = objectOf<ListedReplica>({
  master: ['master', ADDRESS],
  address: ['address', ADDRESS],
});

/** An optional cluster name. `null`, a missing member and the empty string all mean no cluster. */
const CLUSTER_OR_NONE = nullable<ProxyMeta['clusterName']>({
  read: (value) => (value === '' ? null : CLUSTER_NAME.read(value)),
  write: (name) => name,
});

// Roles are case-insensitive.
const ROLE = scalar((value): Role | null => {
  const role = typeof value === 'string' ? value.toLowerCase() : value;
  return role === 'master' || role === 'replica' ? role : null;
}, '"master" or "replica"');

type Replication = Pick<NodeMeta, 'role' | 'peers' | 'sync'>;

const NODE_WITH_REPL = objectOf<Omit<NodeMeta, keyof Replication> & { readonly repl: Replication }>(
  {
    address: ['address', ADDRESS],
    proxyAddress: ['proxy_address', ADDRESS],
    slots: ['slots', arrayOf(TAGGED_SLOTS)],
    repl: [
      'repl',
      objectOf<Replication>({
        role: ['role', ROLE],
        peers: [
          'peers',
          arrayOf(
            objectOf<ReplPeer>({
              nodeAddress: ['node_address', ADDRESS],
              proxyAddress: ['proxy_address', ADDRESS],
            }),
          ),
        ],
        sync: ['sync', omissible(SHARD_SYNC)],
      }),
    ],
  },
);

const NODE: JsonCodec<NodeMeta> = {
  read: (value) => {
    const { repl, ...node } = NODE_WITH_REPL.read(value);
    return { ...node, ...repl };
  },
  write: (node) => NODE_WITH_REPL.write({ ...node, repl: node }),
};

/** Converts a node to its JSON form. */
export function nodeToJson(node: NodeMeta): unknown {
  return NODE.write(node);
}

/** Parses a node; the role is case-insensitive. An error names the path of the invalid field. */
export function parseNodeJson(value: unknown, path = ''): JsonOutcome<NodeMeta> {
  return readJson(NODE, value, path);
}

const CLUSTER = objectOf<ClusterMeta>({
  name: ['name', CLUSTER_NAME],
  epoch: ['epoch', EPOCH],
  nodes: ['nodes', arrayOf(NODE)],
  replicas: ['replicas', optionalArrayOf(LISTED_REPLICA)],
  replicaAddresses: [
    'replica_addresses',
    optionalArrayOf(
      objectOf<ReplicaAddress>({
        proxyAddress: ['proxy_address', ADDRESS],
        replicaAddress: ['replica_address', ADDRESS],
      }),
    ),
  ],
  config: [
    'config',
    {
      read: (value) => nullable(CLUSTER_CONFIG).read(value) ?? DEFAULT_CLUSTER_CONFIG,
      write: CLUSTER_CONFIG.write,
    },
  ],
  users: ['users', DOCUMENT_USERS],
});

/**
 * Converts a cluster to its JSON form. For compatibility with 0.6.2, `replicas` is omitted unless a proxy has a
 * replica address.
 */
export function clusterToJson(cluster: ClusterMeta): unknown {
  const { replicas, replicaAddresses } = cluster;
  return CLUSTER.write({ ...cluster, replicas: replicaAddresses.length === 0 ? [] : replicas });
}

/** Parses a cluster; a missing `config` means the default. An error names the path of the invalid field. */
export function parseClusterJson(value: unknown, path = ''): JsonOutcome<ClusterMeta> {
  return readJson(CLUSTER, value, path);
}

const PROXY = objectOf<ProxyMeta>({
  clusterName: ['cluster_name', CLUSTER_OR_NONE],
  address: ['address', ADDRESS],
  replicaAddress: ['replica_address', optional(ADDRESS)],
  epoch: ['epoch', EPOCH],
  nodes: ['nodes', arrayOf(NODE)],
  peers: [
    'peers',
    arrayOf(
      objectOf<PeerMeta>({
        proxyAddress: ['proxy_address', ADDRESS],
        slots: ['slots', arrayOf(TAGGED_SLOTS)],
      }),
    ),
  ],
  replicas: ['replicas', optional(arrayOf(LISTED_REPLICA))],
  clusterConfig: ['cluster_config', nullable(CLUSTER_CONFIG)],
  users: ['users', DOCUMENT_USERS],
});

/** Converts a proxy's metadata to its JSON form. */
export function proxyToJson(proxy: ProxyMeta): unknown {
  return PROXY.write(proxy);
}

/**
 * Parses a proxy's metadata. `cluster_name` and `cluster_config` may be null or missing. An error names the path of
 * the invalid field.
 */
export function parseProxyJson(value: unknown, path = ''): JsonOutcome<ProxyMeta> {
  return readJson(PROXY, value, path);
}

const MIGRATION_TASK = objectOf<MigrationTask>({
  clusterName: ['cluster_name', CLUSTER_NAME],
  slots: [
    'slot_range',
    {
      read: (value) => {
        const slots = TAGGED_SLOTS.read(value);
        if (slots.tag.kind !== 'none') return slots;
        throw new JsonFieldError('None', '{"Migrating": …} or {"Importing": …}').within('tag');
      },
      write: TAGGED_SLOTS.write,
    },
  ],
});

/** Converts a migration task to its JSON form. */
export function migrationTaskToJson(task: MigrationTask): unknown {
  return MIGRATION_TASK.write(task);
}

/** Parses a migration task, whose slots must be tagged. An error names the path of the invalid field. */
export function parseMigrationTaskJson(value: unknown, path = ''): JsonOutcome<MigrationTask> {
  return readJson(MIGRATION_TASK, value, path);
}
