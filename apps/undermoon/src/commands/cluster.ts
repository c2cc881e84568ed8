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
import { confirm } from './confirm.ts';
import { NO_CLUSTERS, printJson, printText } from '../output/print.ts';

const KEYS_COME_BACK = 'and a cluster that is created on these proxies has them again';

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
    summary: 'Create a cluster out of free proxies.',
    flags: [
      { name: 'nodes', value: 'number', doc: 'Redis servers, a multiple of 4 (required)' },
      {
        name: 'durability',
        value: 'word',
        doc: 'replicated: writes are acknowledged once the replica has them (default: async)',
      },
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon cluster create mine --nodes 4'],
    run: (invocation) => runWithBroker(invocation, create),
  },
  {
    name: 'cluster delete',
    args: ['name'],
    summary: 'Delete a cluster; its proxies become free.',
    details: `Its keys stay in their Redis servers, ${KEYS_COME_BACK}.`,
    flags: [{ name: 'yes', short: 'y', doc: 'Do not ask (for scripts)' }, ...BROKER_FLAGS],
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
    // The fields do not name it when it is the default.
    const { durability } = config;
    const settings = { durability, ...Object.fromEntries(clusterConfigFields(config)) };
    printJson({ ...info, epoch, config: settings, nodes: nodes.map(toNodeJson) });
    return;
  }
  const rows = nodes.map((node) => {
    const { address, proxyAddress, role, slots, migrations } = toNodeJson(node);
    return [proxyAddress, address, role, formatSlotsWithMigrations(slots, migrations)];
  });
  const migrating = info.isMigrating ? ', slots are being moved' : '';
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
      'coordinators bring it to the proxies within seconds: undermoon status',
    ];
    if (keys !== null && keys > 0) {
      lines.push(
        `keys that its Redis servers held before: ${keys}; FLUSHALL at each of its proxies removes them`,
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
  if (!invocation.has('yes')) {
    const question = `Delete cluster ${name}? Its keys stay in its Redis servers; clients lose them, and its ${proxies.length} proxies become free.`;
    if (!(await confirm(question))) throw new CommandError('FAILED', 'nothing was deleted');
  }
  await broker.deleteCluster(name);
  if (invocation.has('json')) printJson({ deleted: name, proxies });
  else printText(`cluster ${name} deleted; free again: ${proxies.join(' ')}`);
}

async function fetchCluster(broker: BrokerClient, name: ClusterName): Promise<ClusterMeta> {
  const meta = await broker.cluster(name);
  if (meta !== null) return meta;
  throw new CommandError(
    'FAILED',
    `there is no cluster ${name}; "undermoon cluster list" shows all`,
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
