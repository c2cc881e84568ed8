import type { NodeMigration } from '@undermoon/admin';
import {
  fetchCluster,
  fetchEndpoints,
  type ClusterEndpoints,
  formatSlots,
  formatSlotsWithMigrations,
  getNodeMigrations,
  getOwnedSlots,
} from '@undermoon/admin/internal';
import type { ClusterInfo } from '@undermoon/broker-api/client';
import { formatShape } from '@undermoon/broker-api/internal';
import { clusterConfigFields, isShardMaster, type NodeMeta } from '@undermoon/cluster-meta';
import { nameSome } from '@undermoon/runtime';

import { usage, type Command } from '../command-line.ts';
import { formatTable } from '../output/status-table.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { runWithBroker, readClusterName, type Call } from './broker-call.ts';
import { YES_FLAG } from './confirm.ts';
import { NO_CLUSTERS, printJson, printText } from '../output/print.ts';
import { DRY_RUN, printResult, reviewAction, runAction } from './run-action.ts';
import {
  DURABILITY_FLAG,
  NO_SHARDING_FLAG,
  NODES_FLAG,
  readDurability,
  readRecreateFlag,
  readShapeFlags,
  RECREATE_FLAG,
} from './shape-flags.ts';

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
    args: ['[cluster]'],
    summary: 'Show the shards of a cluster, and where to connect.',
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
        name: 'shards',
        value: 'number',
        doc: 'Number of shards (required, except with --no-sharding)',
      },
      { name: 'replicas', value: 'number', doc: 'Replicas per shard: 0, 1 or 2 (default: 1)' },
      NO_SHARDING_FLAG,
      DURABILITY_FLAG,
      RECREATE_FLAG,
      NODES_FLAG,
      DRY_RUN,
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon cluster create mine --shards 3',
      'undermoon cluster create cache --shards 8 --replicas 0 --dry-run',
    ],
    run: (invocation) => runWithBroker(invocation, create),
  },
  {
    name: 'cluster delete',
    args: ['name'],
    summary: 'Delete a cluster and release its proxies.',
    details:
      'The keys remain on each Redis server until it joins another cluster, which erases them.',
    flags: [YES_FLAG, DRY_RUN, ...BROKER_FLAGS],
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
    const rows = clusters.map((info) => {
      const { shards, replicas } = getShape(info);
      const layout = info.shape === undefined ? 'chunks' : 'shards';
      return [info.name, String(shards), String(replicas), layout, describeChange(info) ?? '-'];
    });
    printText(formatTable(['NAME', 'SHARDS', 'REPLICAS', 'LAYOUT', 'IN PROGRESS'], rows));
  }
}

function getShape({ shape, nodeNumber }: ClusterInfo): {
  shards: number;
  replicas: number;
} {
  return shape ?? { shards: nodeNumber / 2, replicas: 1 };
}

function describeChange({ shape, isMigrating }: ClusterInfo): string | null {
  if (shape === undefined || shape.phase === 'complete')
    return isMigrating ? 'slot migration' : null;
  return `change to ${formatShape({ shards: shape.desiredShards, replicas: shape.desiredReplicas })}`;
}

async function showCluster(call: Call): Promise<void> {
  const { broker, invocation } = call;
  const name = readClusterName(invocation);
  const [info, meta] = await Promise.all([broker.clusterInfo(name), fetchCluster(broker, name)]);
  const { epoch, nodes, config } = meta;
  const endpoints = await findEndpoints(call, name);
  if (invocation.has('json')) {
    // `clusterConfigFields` omits these if they have their default values.
    const { durability, failoverMaxLoss } = config;
    const settings = {
      durability,
      failover_max_loss: `${failoverMaxLoss}`,
      ...Object.fromEntries(clusterConfigFields(config)),
    };
    printJson({ ...info, epoch, config: settings, nodes: nodes.map(toNodeJson), ...endpoints });
    return;
  }
  const rows = nodes.map((node) => {
    const { address, proxyAddress, shard, role, slots, migrations } = toNodeJson(node);
    const ranges = formatSlotsWithMigrations(slots, migrations);
    return [proxyAddress, address, String(shard ?? '-'), role, ranges];
  });
  const size = `${formatShape(getShape(info))}${info.shape ? '' : ` (${info.nodeNumber} nodes in chunks)`}`;
  const change = describeChange(info);
  const progress = change === null ? '' : `, ${change} in progress`;
  printText(
    `${name}: ${size}, epoch ${epoch}, durability ${config.durability}${progress}\n\n` +
      formatTable(['PROXY', 'REDIS', 'SHARD', 'ROLE', 'SLOTS'], rows),
  );
  printEndpoints(endpoints);
}

function findEndpoints({ admin, invocation }: Call, cluster: string): Promise<ClusterEndpoints> {
  const hasPassword = Boolean(invocation.env['REDISCLI_AUTH']);
  return fetchEndpoints({ ...admin, cluster }, { caFile: admin.tls?.caFile, hasPassword });
}

function printEndpoints({ endpoints, unreachable }: ClusterEndpoints): void {
  const rows = endpoints.map(({ kind, purpose, addresses, command }) => [
    kind,
    [nameSome(addresses), `${purpose}:`, `  ${command}`],
  ]);
  printText(`\n${formatTable(['PORT', 'WHERE TO CONNECT'], rows)}`);
  if (unreachable.length > 0)
    printText(
      `\nThis list is incomplete, because ${nameSome(unreachable)} did not reply. Run "undermoon status".`,
    );
}

async function create(call: Call): Promise<number> {
  const { admin, invocation } = call;
  const cluster = readClusterName(invocation);
  const size = readShapeFlags(invocation);
  if ((size.shards ?? size.nodes) === undefined)
    throw usage('cluster create requires --shards <number>');
  const durability = readDurability(invocation);
  const recreateLostShards = readRecreateFlag(invocation, size.replicas);
  const plan = await reviewAction(call, {
    kind: 'create',
    cluster,
    ...size,
    durability,
    recreateLostShards,
  });
  if (plan === null) return 0;
  const result = await plan.run(admin);
  // The cluster exists, so a failed query must not fail the command.
  const endpoints = await findEndpoints(call, cluster).catch(() => null);
  const code = printResult(invocation, { ...result, details: { ...result.details, ...endpoints } });
  if (code === 0 && endpoints !== null && !invocation.has('json')) printEndpoints(endpoints);
  return code;
}

function deleteCluster(call: Call): Promise<number> {
  return runAction(call, { kind: 'delete', cluster: readClusterName(call.invocation) });
}

interface NodeJson {
  readonly address: string;
  readonly proxyAddress: string;
  /** `null` for a free server. */
  readonly shard: number | null;
  readonly role: string;
  readonly slots: string;
  readonly migrations: readonly NodeMigration[];
  readonly peers: readonly string[];
}

function toNodeJson(node: NodeMeta): NodeJson {
  const { address, proxyAddress, shard = null, role, slots, peers } = node;
  return {
    address,
    proxyAddress,
    shard,
    role: role === 'master' && !isShardMaster(node) ? 'free' : role,
    slots: formatSlots(getOwnedSlots(slots)),
    migrations: getNodeMigrations(slots),
    peers: peers.map(({ nodeAddress }) => nodeAddress),
  };
}
