import { DEFAULT_CLUSTER_CONFIG } from '../cluster-config.ts';
import {
  MEMBER_STATES,
  type ClusterMeta,
  type ListedMember,
  type ListedReplica,
  type PeerMeta,
  type ProxyMeta,
  type ReplicaAddress,
} from '../cluster.ts';
import type { MigrationTask } from '../migration.ts';
import type { NodeMeta, ReplPeer, Role } from '../node.ts';
import type { WitnessedMaster } from '../shard-sync.ts';
import { CLUSTER_CONFIG_CODEC } from './cluster-config.ts';
import {
  ADDRESS,
  arrayOf,
  BOOLEAN,
  CLUSTER_NAME,
  described,
  EPOCH,
  ID,
  JsonFieldError,
  named,
  namedObject,
  nullable,
  objectOf,
  omissible,
  oneOf,
  optional,
  optionalArrayOf,
  readJson,
  scalar,
  SHARD_ID,
  type JsonCodec,
  type JsonOutcome,
} from './form.ts';
import { SHARD_SYNC_CODEC } from './shard-sync.ts';
import { SLOT_RANGES, TAGGED_SLOTS_CODEC } from './tagged-slots.ts';
import { DOCUMENT_USERS_CODEC } from './users.ts';

export const LISTED_REPLICA: JsonCodec<ListedReplica> = namedObject<ListedReplica>(
  'ListedReplica',
  {
    master: ['master', ADDRESS],
    address: ['address', ADDRESS],
    shard: [
      'shard',
      omissible(
        objectOf<NonNullable<ListedReplica['shard']>>({
          server: ['server', ADDRESS],
          slots: ['slots', SLOT_RANGES],
        }),
      ),
    ],
  },
);

const ZONE = scalar((value) => (typeof value === 'string' ? value : null), 'a string', {
  type: 'string',
});

export const LISTED_MEMBERS: JsonCodec<readonly ListedMember[]> = arrayOf(
  objectOf<ListedMember>({
    address: ['address', ADDRESS],
    zone: ['zone', omissible(ZONE)],
    state: ['state', omissible(oneOf(MEMBER_STATES))],
  }),
);

const MEMBERS = described(
  'The proxies that have a zone or a state to announce to clients.',
  omissible(LISTED_MEMBERS),
);

/** An optional cluster name. `null`, a missing member and the empty string all mean no cluster. */
const CLUSTER_OR_NONE = nullable<ProxyMeta['clusterName']>({
  read: (value) => (value === '' ? null : CLUSTER_NAME.read(value)),
  write: (name) => name,
  jsonSchema: CLUSTER_NAME.jsonSchema,
});

// Roles are case-insensitive.
const ROLE = scalar(
  (value): Role | null => {
    const role = typeof value === 'string' ? value.toLowerCase() : value;
    return role === 'master' || role === 'replica' ? role : null;
  },
  '"master" or "replica"',
  { type: 'string', enum: ['master', 'replica'] },
);

const WITNESSED_MASTER = objectOf<WitnessedMaster>({
  master: ['master', ADDRESS],
  term: ['term', EPOCH],
});

type Replication = Pick<
  NodeMeta,
  'role' | 'peers' | 'shard' | 'isDisplaced' | 'sync' | 'witnessed'
>;

const NODE_WITH_REPL = objectOf<Omit<NodeMeta, keyof Replication> & { readonly repl: Replication }>(
  {
    address: ['address', ADDRESS],
    proxyAddress: ['proxy_address', ADDRESS],
    slots: ['slots', arrayOf(TAGGED_SLOTS_CODEC)],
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
        shard: ['shard', described('The permanent ID of its shard.', omissible(SHARD_ID))],
        isDisplaced: [
          'displaced',
          described('Set on a master that is not the preferred one.', omissible(BOOLEAN)),
        ],
        sync: ['sync', omissible(SHARD_SYNC_CODEC)],
        witnessed: ['witness_of', omissible(arrayOf(WITNESSED_MASTER))],
      }),
    ],
  },
);

/** A node. Its role is case-insensitive. */
export const NODE_CODEC: JsonCodec<NodeMeta> = named('Node', {
  ...NODE_WITH_REPL,
  read: (value) => {
    const { repl, ...node } = NODE_WITH_REPL.read(value);
    return { ...node, ...repl };
  },
  write: (node) => NODE_WITH_REPL.write({ ...node, repl: node }),
});

const REPLICA_ADDRESS = objectOf<ReplicaAddress>({
  proxyAddress: ['proxy_address', ADDRESS],
  replicaAddress: ['replica_address', ADDRESS],
});

const CLUSTER_MEMBERS = namedObject<ClusterMeta>('Cluster', {
  name: ['name', CLUSTER_NAME],
  id: ['id', described('Omitted for a cluster that was created by node count.', omissible(ID))],
  epoch: ['epoch', EPOCH],
  layout: ['layout', described('Omitted for a cluster of chunks.', omissible(oneOf(['shards'])))],
  nodes: ['nodes', described('All servers of its proxies, proxy by proxy.', arrayOf(NODE_CODEC))],
  replicas: [
    'replicas',
    described(
      'Addresses announced to clients as replicas. Omitted without `replica_addresses`.',
      optionalArrayOf(LISTED_REPLICA),
    ),
  ],
  replicaAddresses: [
    'replica_addresses',
    described('As registered. Omitted if empty.', optionalArrayOf(REPLICA_ADDRESS)),
  ],
  members: ['members', MEMBERS],
  config: [
    'config',
    {
      ...CLUSTER_CONFIG_CODEC,
      read: (value) => nullable(CLUSTER_CONFIG_CODEC).read(value) ?? DEFAULT_CLUSTER_CONFIG,
    },
  ],
  users: ['users', DOCUMENT_USERS_CODEC],
});

/**
 * A cluster. A missing `config` means the default. For compatibility with 0.6.2, `replicas` is omitted unless a proxy
 * has a replica address.
 */
export const CLUSTER_CODEC: JsonCodec<ClusterMeta> = {
  ...CLUSTER_MEMBERS,
  write: (cluster) =>
    CLUSTER_MEMBERS.write(
      cluster.replicaAddresses.length === 0 ? { ...cluster, replicas: [] } : cluster,
    ),
};

/** A proxy's metadata. */
export const PROXY_CODEC: JsonCodec<ProxyMeta> = namedObject<ProxyMeta>('Proxy', {
  clusterName: ['cluster_name', CLUSTER_OR_NONE],
  clusterId: ['cluster_id', omissible(ID)],
  address: ['address', ADDRESS],
  assignedTo: [
    'assigned_to',
    described('The cluster that a spare serves, if any.', omissible(CLUSTER_NAME)),
  ],
  replicaAddress: [
    'replica_address',
    described('Omitted if the proxy was registered without one.', optional(ADDRESS)),
  ],
  epoch: ['epoch', EPOCH],
  nodes: ['nodes', arrayOf(NODE_CODEC)],
  peers: [
    'peers',
    arrayOf(
      objectOf<PeerMeta>({
        proxyAddress: ['proxy_address', ADDRESS],
        slots: ['slots', arrayOf(TAGGED_SLOTS_CODEC)],
      }),
    ),
  ],
  replicas: [
    'replicas',
    described(
      'All replicas of the cluster. Present if the proxy has a `replica_address`.',
      optional(arrayOf(LISTED_REPLICA)),
    ),
  ],
  members: ['members', MEMBERS],
  clusterConfig: ['cluster_config', nullable(CLUSTER_CONFIG_CODEC)],
  users: ['users', DOCUMENT_USERS_CODEC],
});

/** Converts a proxy's metadata to its JSON form. */
export function proxyToJson(proxy: ProxyMeta): unknown {
  return PROXY_CODEC.write(proxy);
}

/**
 * Parses a proxy's metadata. `cluster_name` and `cluster_config` may be null or missing. An error names the path of
 * the invalid field.
 */
export function parseProxyJson(value: unknown, path = ''): JsonOutcome<ProxyMeta> {
  return readJson(PROXY_CODEC, value, path);
}

/** A migration task. Its slots must be tagged. */
export const MIGRATION_TASK_CODEC: JsonCodec<MigrationTask> = namedObject<MigrationTask>(
  'MigrationTask',
  {
    clusterName: ['cluster_name', CLUSTER_NAME],
    slots: [
      'slot_range',
      {
        ...TAGGED_SLOTS_CODEC,
        read: (value) => {
          const slots = TAGGED_SLOTS_CODEC.read(value);
          if (slots.tag.kind !== 'none') return slots;
          throw new JsonFieldError('None', '{"Migrating": …} or {"Importing": …}').within('tag');
        },
      },
    ],
  },
);
