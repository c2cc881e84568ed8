import {
  getOwnedSlots,
  getNodeMigrations,
  formatSlotsWithMigrations,
  formatSlots,
  type NodeMigration,
  createCluster,
  DURABILITIES,
} from '@undermoon/admin';
import type { BrokerClient } from '@undermoon/broker-api/client';
import {
  clusterConfigFields,
  type ClusterMeta,
  type ClusterName,
  type NodeMeta,
} from '@undermoon/cluster-meta';

import { usage, type Command, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { formatTable } from '../output/status-table.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { runWithBroker, readClusterName, readNodeCount, type Call } from './broker-call.ts';
import { requireConfirmation, YES_FLAG } from './confirm.ts';
import { NO_CLUSTERS, printJson, printText } from '../output/print.ts';

const KEYS_NOTE = 'and reappear in any new cluster created on the same proxies';

/** `undermoon cluster …`. */
export const CLUSTER_COMMANDS: readonly Command[] = [
  {
    name: 'cluster list',
    args: [],
    summary: 'List the clusters.',
    flags: BROKER_FLAGS,
    examples: ['undermoon cluster list', 'undermoon cluster list --json'],
    run: (invocation) => runWithBroker(invocation, listClusters),
  },
  {
    name: 'cluster info',
    args: ['name'],
    summary: 'Show the nodes of a cluster.',
    flags: BROKER_FLAGS,
    examples: ['undermoon cluster info demo'],
    run: (invocation) => runWithBroker(invocation, showCluster),
  },
  {
    name: 'cluster create',
    args: ['name'],
    summary: 'Create a cluster from free proxies.',
    flags: [
      {
        name: 'nodes',
        value: 'number',
        doc: 'Number of Redis servers, a multiple of 4 (required)',
      },
      {
        name: 'durability',
        value: 'mode',
        doc: 'async (default), replicated or replicated_strict. The replicated modes acknowledge a write once the replica has it',
      },
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon cluster create mine --nodes 4'],
    run: (invocation) => runWithBroker(invocation, create),
  },
  {
    name: 'cluster delete',
    args: ['name'],
    summary: 'Delete a cluster and release its proxies.',
    details: `The keys remain on the Redis servers ${KEYS_NOTE}.`,
    flags: [YES_FLAG, ...BROKER_FLAGS],
    examples: ['undermoon cluster delete mine', 'undermoon cluster delete mine --yes'],
    run: (invocation) => runWithBroker(invocation, deleteCluster),
  },
];

async function listClusters({ broker, invocation }: Call): Promise<void> {
  const names = await broker.clusterNames();
  const clusters = await Promise.all(names.toSorted().map((name) => broker.clusterInfo(name)));
  if (invocation.has('json')) printJson({ clusters });
  else if (clusters.length === 0) printText(NO_CLUSTERS);
  else {
    const rows = clusters.map((info) => [
      info.name,
      String(info.nodeNumber),
      String(info.nodeNumberWithSlots),
      info.isMigrating ? 'yes' : 'no',
    ]);
    printText(formatTable(['NAME', 'NODES', 'WITH SLOTS', 'MIGRATING'], rows));
  }
}

async function showCluster({ broker, invocation }: Call): Promise<void> {
  const name = readClusterName(invocation);
  const [info, meta] = await Promise.all([broker.clusterInfo(name), fetchCluster(broker, name)]);
  const { epoch, nodes, config } = meta;
  if (invocation.has('json')) {
    // `clusterConfigFields` omits these if they have their default values.
    const { durability, failoverMaxLoss } = config;
    const settings = {
      durability,
      failover_max_loss: `${failoverMaxLoss}`,
      ...Object.fromEntries(clusterConfigFields(config)),
    };
    printJson({ ...info, epoch, config: settings, nodes: nodes.map(toNodeJson) });
    return;
  }
  const rows = nodes.map((node) => {
    const { address, proxyAddress, role, slots, migrations } = toNodeJson(node);
    return [proxyAddress, address, role, formatSlotsWithMigrations(slots, migrations)];
  });
  const migrating = info.isMigrating ? ', slot migration in progress' : '';
  printText(
    `${name}: ${info.nodeNumber} nodes, epoch ${epoch}, durability ${config.durability}${migrating}\n\n` +
      formatTable(['PROXY', 'REDIS', 'ROLE', 'SLOTS'], rows),
  );
}

async function create({ admin, invocation }: Call): Promise<void> {
  const name = readClusterName(invocation);
  const nodeNumber = readNodeCount(invocation, 'cluster create');
  const options = { cluster: name, nodes: nodeNumber, durability: readDurability(invocation) };
  const { proxies, existingKeys: keys } = await createCluster({ ...admin, ...options });
  if (invocation.has('json')) printJson({ created: name, nodeNumber, proxies, keys });
  else {
    const lines = [
      `cluster ${name} created: ${nodeNumber} nodes at ${proxies.join(' ')}`,
      'the proxies will be configured within seconds; check with "undermoon status"',
    ];
    if (keys !== null && keys > 0) {
      lines.push(
        `existing keys on its Redis servers: ${keys}. To delete them, run FLUSHALL on each of its proxies`,
      );
    }
    printText(lines.join('\n'));
  }
}

function readDurability(invocation: Invocation): string | undefined {
  const value = invocation.text('durability') ?? undefined;
  if (value === undefined || DURABILITIES.includes(value)) return value;
  throw usage(`--durability: expected ${DURABILITIES.join(', ')}, got ${JSON.stringify(value)}`);
}

async function deleteCluster({ broker, invocation }: Call): Promise<void> {
  const name = readClusterName(invocation);
  const proxies = getProxies(await fetchCluster(broker, name));
  const prompt = `Delete cluster ${name}? Its ${proxies.length} proxies will be released. The keys remain on the Redis servers, but clients lose access to them.`;
  await requireConfirmation(invocation, prompt);
  await broker.deleteCluster(name);
  if (invocation.has('json')) printJson({ deleted: name, proxies });
  else printText(`cluster ${name} deleted; released proxies: ${proxies.join(' ')}`);
}

export async function fetchCluster(broker: BrokerClient, name: ClusterName): Promise<ClusterMeta> {
  const meta = await broker.cluster(name);
  if (meta !== null) return meta;
  throw new CommandError(
    'FAILED',
    `cluster ${name} not found. Run "undermoon cluster list" to see all clusters`,
  );
}

function getProxies({ nodes }: ClusterMeta): string[] {
  return [...new Set(nodes.map(({ proxyAddress }) => proxyAddress))];
}

interface NodeJson {
  readonly address: string;
  readonly proxyAddress: string;
  readonly role: string;
  readonly slots: string;
  readonly migrations: readonly NodeMigration[];
  readonly peer: string | null;
}

function toNodeJson({ address, proxyAddress, role, slots, peers }: NodeMeta): NodeJson {
  return {
    address,
    proxyAddress,
    role,
    slots: formatSlots(getOwnedSlots(slots)),
    migrations: getNodeMigrations(slots),
    peer: peers[0]?.nodeAddress ?? null,
  };
}
