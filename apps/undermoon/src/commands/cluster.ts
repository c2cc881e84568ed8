import {
  getOwnedSlots,
  getNodeMigrations,
  formatSlotsWithMigrations,
  formatSlots,
  type NodeMigration,
  countKeys,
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
import { runWithBroker, readClusterName, readNodeCount, type Call } from './cluster-call.ts';
import { confirm } from './confirm.ts';
import { readCredentials } from './logins.ts';
import { NO_CLUSTERS, printJson, printText } from '../output/print.ts';

const DURABILITIES = ['async', 'replicated', 'replicated_strict'];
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
    run: (invocation) => runWithBroker(invocation, createCluster),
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
  const [info, meta] = await Promise.all([broker.clusterInfo(name), existingCluster(broker, name)]);
  const { epoch, nodes, config } = meta;
  if (invocation.has('json')) {
    // The fields do not name it when it is the default.
    const { durability } = config;
    const settings = { durability, ...Object.fromEntries(clusterConfigFields(config)) };
    printJson({ ...info, epoch, config: settings, nodes: nodes.map(nodeJson) });
    return;
  }
  const rows = nodes.map((node) => {
    const { address, proxyAddress, role, slots, moves } = nodeJson(node);
    return [proxyAddress, address, role, formatSlotsWithMigrations(slots, moves)];
  });
  const migrating = info.isMigrating ? ', slots are being moved' : '';
  printText(
    `${name}: ${info.nodeNumber} nodes, epoch ${epoch}, durability ${config.durability}${migrating}\n\n` +
      formatTable(['PROXY', 'REDIS', 'ROLE', 'SLOTS'], rows),
  );
}

async function createCluster({ broker, invocation }: Call): Promise<void> {
  const name = readClusterName(invocation);
  const nodeNumber = readNodeCount(invocation, 'cluster create');
  const durability = durabilityOf(invocation);
  await broker.createCluster(name, nodeNumber);
  if (durability !== null) await broker.changeClusterConfig(name, [['durability', durability]]);
  const meta = await existingCluster(broker, name);
  const proxies = proxiesOf(meta);
  const keys = await countKeys(meta.nodes, readCredentials(invocation.env).servers);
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

function durabilityOf(invocation: Invocation): string | null {
  const word = invocation.text('durability');
  if (word === null || DURABILITIES.includes(word)) return word;
  throw usage(`--durability: expected ${DURABILITIES.join(', ')}, got ${JSON.stringify(word)}`);
}

async function deleteCluster({ broker, invocation }: Call): Promise<void> {
  const name = readClusterName(invocation);
  const proxies = proxiesOf(await existingCluster(broker, name));
  if (!invocation.has('yes')) {
    const question = `Delete cluster ${name}? Its keys stay in its Redis servers; clients lose them, and its ${proxies.length} proxies become free.`;
    if (!(await confirm(question))) throw new CommandError('REFUSED', 'nothing was deleted');
  }
  await broker.deleteCluster(name);
  if (invocation.has('json')) printJson({ deleted: name, proxies });
  else printText(`cluster ${name} deleted; free again: ${proxies.join(' ')}`);
}

async function existingCluster(broker: BrokerClient, name: ClusterName): Promise<ClusterMeta> {
  const meta = await broker.cluster(name);
  if (meta !== null) return meta;
  throw new CommandError(
    'REFUSED',
    `there is no cluster ${name}; "undermoon cluster list" shows all`,
  );
}

function proxiesOf({ nodes }: ClusterMeta): string[] {
  return [...new Set(nodes.map(({ proxyAddress }) => proxyAddress))];
}

interface NodeJson {
  readonly address: string;
  readonly proxyAddress: string;
  readonly role: string;
  readonly slots: string;
  readonly moves: readonly NodeMigration[];
  readonly peer: string | null;
}

function nodeJson({ address, proxyAddress, role, slots, peers }: NodeMeta): NodeJson {
  return {
    address,
    proxyAddress,
    role,
    slots: formatSlots(getOwnedSlots(slots)),
    moves: getNodeMigrations(slots),
    peer: peers[0]?.nodeAddress ?? null,
  };
}
