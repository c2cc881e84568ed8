import {
  AdminError,
  checkScaleIn,
  convertCluster,
  getMigrations,
  planRebalance,
  previewScaling,
  rebalanceCluster,
  removeFreeNodes,
  scaleCluster,
  type ScalingEvent,
  type ScalingOptions,
} from '@undermoon/admin';
import {
  BrokerClientError,
  formatShape,
  REBALANCE_LIMITS,
  type BrokerClient,
  type ClusterChange,
  type RebalancePlan,
} from '@undermoon/broker-api/client';
import type { ClusterName } from '@undermoon/cluster-meta';

import { readInteger, usage, type Command, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { formatMigrations, toMigrationsJson } from '../output/migration-table.ts';
import { printJson, printText } from '../output/print.ts';
import { formatRebalancePlan } from '../output/rebalance-plan.ts';
import { ScalingPrinter } from '../output/scaling-printer.ts';
import { withStopSignals } from '../stop-signals.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { requireConfirmation, requireTerminal, YES_FLAG } from './confirm.ts';
import { DRY_RUN, printPlan } from './preview.ts';
import { NODES_FLAG, readShapeFlags, type ShapeFlags } from './shape-flags.ts';

const DETACH = {
  name: 'detach',
  doc: 'Return once the change is planned; it continues in the background',
} as const;
const BYTES_PER_MEGABYTE = 1_000_000;
const SPEED_FIELDS = {
  limit: 'migration_bytes_per_second',
  speed: 'migration_fixed_bytes_per_second',
} as const;
const MEGABYTES_MAX = 1_000_000;

/** Commands that scale a cluster and manage its slot migrations. */
export const SCALE_COMMANDS: readonly Command[] = [
  {
    name: 'cluster scale',
    args: ['[cluster]'],
    summary: 'Scale a cluster out or in: change its number of shards or replicas.',
    details:
      'The cluster stays online. The command shows the plan, then its progress until all slots have migrated and every ' +
      'replica is in sync. The change continues if you interrupt it; run the command without options to follow it again.\n' +
      'Removing replicas needs confirmation. Use "undermoon cluster migrations <name>" to pause or cancel the change.',
    flags: [
      { name: 'shards', value: 'number', doc: 'Number of shards (default: unchanged)' },
      {
        name: 'replicas',
        value: 'number',
        doc: 'Replicas per shard: 0, 1 or 2 (default: unchanged)',
      },
      NODES_FLAG,
      YES_FLAG,
      DRY_RUN,
      DETACH,
      { name: 'force', doc: 'Scale in even if the data does not fit into the remaining masters' },
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon cluster scale demo --shards 4 --dry-run',
      'undermoon cluster scale demo --shards 4',
      'undermoon cluster scale demo --replicas 2',
    ],
    run: (invocation) => runWithBroker(invocation, scale),
  },
  {
    name: 'cluster convert',
    args: ['name'],
    summary: 'Let a cluster of chunks have any number of shards and replicas.',
    details:
      'Clusters from undermoon 0.6, and those created with --nodes, consist of chunks. The conversion moves no data.\n' +
      'It cannot be reversed: brokers of undermoon 0.6 cannot load the metadata afterwards, and --nodes is rejected.',
    flags: [YES_FLAG, ...BROKER_FLAGS],
    examples: ['undermoon cluster convert demo'],
    run: (invocation) => runWithBroker(invocation, convert),
  },
  {
    name: 'cluster add-nodes',
    args: ['[cluster]'],
    summary: 'Add nodes without slots to a cluster of chunks.',
    flags: [
      { ...NODES_FLAG, doc: 'Number of Redis servers to add, a multiple of 4 (required)' },
      DRY_RUN,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon cluster add-nodes demo --nodes 4'],
    run: (invocation) => runWithBroker(invocation, addNodes),
  },
  {
    name: 'cluster remove-free',
    args: ['[cluster]'],
    summary: 'Remove the chunks that have no slots, and release their proxies.',
    flags: [DRY_RUN, ...BROKER_FLAGS],
    examples: ['undermoon cluster remove-free demo'],
    run: (invocation) => runWithBroker(invocation, removeFree),
  },
  {
    name: 'cluster rebalance',
    args: ['[cluster]'],
    summary: 'Even out the slots, memory or traffic of the masters.',
    details:
      'Each master gets a share according to its weight. The cluster stays online.\n' +
      'With --by memory or --by traffic, the command measures every slot, shows the plan and asks for confirmation.',
    flags: [
      { name: 'by', value: 'metric', doc: 'What to even out: slots (default), memory or traffic' },
      {
        name: 'threshold',
        value: 'percent',
        doc: `How far a master may exceed its share of memory or traffic (default: ${REBALANCE_LIMITS.thresholdPercent.default})`,
      },
      {
        name: 'sample',
        value: 'seconds',
        doc: `Time to measure traffic, and time limit for scanning keys (default: ${REBALANCE_LIMITS.sampleSeconds.default})`,
      },
      DRY_RUN,
      { name: 'yes', doc: 'Do not ask for confirmation' },
      DETACH,
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon cluster rebalance demo --dry-run',
      'undermoon cluster rebalance demo --by memory',
      'undermoon cluster rebalance demo --by traffic --sample 60 --yes',
    ],
    run: (invocation) => runWithBroker(invocation, rebalance),
  },
  {
    name: 'cluster migrations',
    args: ['[cluster]'],
    summary: 'List, pause, resume or cancel slot migrations.',
    flags: [
      { name: 'pause', doc: 'Pause running migrations and do not start new ones' },
      { name: 'resume', doc: 'Resume paused migrations' },
      { name: 'cancel', doc: 'Cancel migrations whose slots have not been handed over yet' },
      {
        name: 'limit',
        value: 'MB/s',
        doc: 'Maximum transfer rate per proxy, including running migrations (0: unlimited)',
      },
      {
        name: 'speed',
        value: 'MB/s',
        doc: 'Fixed transfer rate per proxy, even if it increases client latency (0: adaptive)',
      },
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon cluster migrations demo',
      'undermoon cluster migrations demo --pause',
      'undermoon cluster migrations demo --limit 20',
      'undermoon cluster migrations demo --speed 100',
    ],
    run: (invocation) => runWithBroker(invocation, manageMigrations),
  },
];

async function scale(call: Call): Promise<void> {
  const flags = readShapeFlags(call.invocation);
  const scaling =
    flags.nodes === undefined ? changeShape(call, flags) : scaleChunks(call, flags.nodes);
  await scaling.catch(suggestForce);
}

async function changeShape(call: Call, { shards, replicas }: ShapeFlags): Promise<void> {
  const { admin, broker, invocation } = call;
  const name = readClusterName(invocation);
  const request = { shards, replicas, force: invocation.has('force') };
  const isRequest = (shards ?? replicas) !== undefined;
  if (isRequest || invocation.has('dry-run')) {
    await printPlan(call, await previewScaling({ ...admin, cluster: name, ...request }));
    if (invocation.has('dry-run')) return;
  }
  const { shape } = await broker.clusterInfo(name);
  if (shape !== undefined && (replicas ?? Infinity) < shape.desiredReplicas) {
    await requireConfirmation(
      invocation,
      'The cluster will survive fewer failures. Remove replicas?',
    );
  }
  const target = {
    shards: shards ?? shape?.desiredShards ?? 0,
    replicas: replicas ?? shape?.desiredReplicas ?? 0,
  };
  const detach = invocation.has('detach');
  const follow = `To follow it, run "undermoon cluster scale ${name}"`;
  const hints = {
    afterCancel: `scale ${name} --shards ${target.shards} --replicas ${target.replicas}`,
    afterInterrupt: `the change continues in the background. ${follow}. To cancel it, run "undermoon cluster migrations ${name} --cancel"`,
  };
  await runScaling(call, hints, (options) => scaleCluster({ ...options, ...request, detach }));
  if (invocation.has('json')) printJson({ scaled: name, ...target });
  else if (detach) printText(`cluster ${name} is changing to ${formatShape(target)}. ${follow}`);
  else printText(`cluster ${name} has ${formatShape(target)}`);
  if (!detach) printDone(invocation, name);
}

async function convert({ admin, broker, invocation }: Call): Promise<void> {
  const name = readClusterName(invocation);
  if ((await broker.clusterInfo(name)).shape === undefined) {
    const question = `Convert cluster ${name}? No data moves, but you cannot return to a broker of undermoon 0.6.`;
    await requireConfirmation(invocation, question);
  }
  const shape = await convertCluster({ ...admin, cluster: name });
  if (invocation.has('json')) printJson({ converted: name, ...shape });
  else
    printText(
      `cluster ${name} has ${formatShape(shape)}; change them with --shards and --replicas of "undermoon cluster scale"`,
    );
}

async function scaleChunks(call: Call, nodes: number): Promise<void> {
  const { admin, invocation } = call;
  const name = readClusterName(invocation);
  const force = invocation.has('force');
  const detach = invocation.has('detach');
  if (invocation.has('dry-run')) {
    await preview(call, { kind: 'scaleCluster', name, nodeNumber: nodes }, nodes);
    if (!force) await checkScaleIn({ ...admin, cluster: name, nodes });
    return;
  }
  const command = `scale ${name} --nodes ${nodes}`;
  const hints = { afterCancel: `rebalance ${name}`, afterCleanup: command };
  const onPlanned = ({ migrationCount, surplusNodes }: PlannedEvent): void => {
    if (surplusNodes > 0) hints.afterCancel = command;
    if (invocation.has('json')) {
      printJson({ scaled: name, nodeNumber: nodes, migrations: migrationCount });
      return;
    }
    printText(
      migrationCount === 0
        ? `cluster ${name} has ${nodes} nodes`
        : formatPlanned(name, migrationCount),
    );
    if (detach && surplusNodes > 0) {
      printText(
        `${surplusNodes} nodes will be left without slots. To remove them, run "undermoon cluster remove-free ${name}"`,
      );
    }
  };
  await runScaling(
    call,
    hints,
    (options) => scaleCluster({ ...options, nodes, force, detach }),
    onPlanned,
  );
  if (!detach) printDone(invocation, name);
}

type PlannedEvent = Extract<ScalingEvent, { type: 'planned' }>;

/** The `undermoon cluster` subcommands that finish an operation which ended early. */
interface ResumeHints {
  readonly afterCancel?: string;
  readonly afterCleanup?: string;
  /** The complete message for a change of shape, which the broker finishes by itself. */
  readonly afterInterrupt?: string;
}

/** Runs a scaling operation with progress output. If it ends early, the error says how to resume it. */
async function runScaling(
  { admin, invocation }: Call,
  hints: ResumeHints,
  operation: (options: ScalingOptions) => Promise<unknown>,
  onPlanned?: (event: PlannedEvent) => void,
): Promise<void> {
  const cluster = readClusterName(invocation);
  const printer = new ScalingPrinter(cluster, invocation.has('json'));
  const onProgress = (event: ScalingEvent): void =>
    event.type === 'planned' ? onPlanned?.(event) : printer.print(event);
  try {
    await withStopSignals(({ signal }) => operation({ ...admin, cluster, signal, onProgress }));
  } catch (error) {
    if (!(error instanceof AdminError)) throw error;
    const fail = (message: string): never => {
      throw new CommandError('FAILED', message, { cause: error });
    };
    const suggest = (reason: string, command = ''): never =>
      fail(`${reason}. To continue, run "undermoon cluster ${command}"`);
    if (error.code === 'MIGRATION_PAUSED') suggest(error.message, `migrations ${cluster} --resume`);
    if (error.code === 'MIGRATION_CANCELLED') suggest(error.message, hints.afterCancel);
    if (error.code === 'INTERRUPTED' && hints.afterInterrupt !== undefined) {
      // Before the first status, the request may or may not have arrived.
      if (printer.phase === null) suggest('the change may not have started', hints.afterCancel);
      if (printer.phase !== 'check') fail(hints.afterInterrupt);
      fail(
        'no change is in progress, but the servers have not been checked. Run "undermoon status"',
      );
    }
    if (error.code === 'INTERRUPTED' && printer.phase === 'cleanup') {
      suggest('the nodes without slots have not been removed yet', hints.afterCleanup);
    }
    if (error.code === 'INTERRUPTED' && printer.phase === 'migration') {
      fail(
        `the migrations continue in the background. Run "undermoon cluster migrations ${cluster}" to list them, or add --cancel to cancel them`,
      );
    }
    throw error;
  }
}

function suggestForce(error: unknown): never {
  if (!(error instanceof AdminError) || error.code !== 'INSUFFICIENT_MEMORY') throw error;
  throw new CommandError('FAILED', `${error.message}, or pass --force`, { cause: error });
}

async function addNodes(call: Call): Promise<void> {
  const { broker, invocation } = call;
  const name = readClusterName(invocation);
  const { nodes: nodeNumber } = readShapeFlags(invocation);
  if (nodeNumber === undefined)
    throw usage('cluster add-nodes requires --nodes <number>, a multiple of 4');
  if (invocation.has('dry-run')) {
    await preview(call, { kind: 'addNodes', name, nodeNumber });
    return;
  }
  const nodes = await broker.addNodes(name, nodeNumber);
  const proxies = [...new Set(nodes.map((node) => node.proxyAddress))];
  if (invocation.has('json')) printJson({ added: name, nodeNumber, proxies });
  else printText(`${nodeNumber} nodes added to cluster ${name}, at ${proxies.join(' ')}`);
}

async function removeFree(call: Call): Promise<void> {
  const name = readClusterName(call.invocation);
  if (call.invocation.has('dry-run')) await preview(call, { kind: 'deleteFreeNodes', name });
  else await runScaling(call, { afterCleanup: `remove-free ${name}` }, removeFreeNodes);
}

async function rebalance(call: Call): Promise<void> {
  const { invocation } = call;
  const name = readClusterName(invocation);
  const plan = await previewLoad(call);
  if (invocation.has('dry-run')) {
    if (plan === undefined) await preview(call, { kind: 'rebalanceCluster', name });
    return;
  }
  if (plan?.moves.length === 0) return printDone(invocation, name);
  if (plan !== undefined) await requireConfirmation(invocation, 'Migrate these slots?');
  const detach = invocation.has('detach');
  await runScaling(
    call,
    { afterCancel: `rebalance ${name}${plan === undefined ? '' : ` --by ${plan.by}`}` },
    (options) => rebalanceCluster({ ...options, detach, plan }),
    ({ migrationCount }) => {
      if (invocation.has('json')) printJson({ rebalanced: name, migrations: migrationCount });
      else printText(formatPlanned(name, migrationCount));
    },
  );
  if (!detach) printDone(invocation, name);
}

/** Measures the cluster and prints the plan. Returns `undefined` for a rebalance by slots, which needs neither. */
async function previewLoad({ admin, invocation }: Call): Promise<RebalancePlan | undefined> {
  const by = invocation.text('by') ?? 'slots';
  if (by === 'slots') return undefined;
  if (by !== 'memory' && by !== 'traffic') {
    throw usage(`--by: expected slots, memory or traffic, got ${JSON.stringify(by)}`);
  }
  const read = (flag: string, limits: { min: number; max: number; default: number }): number =>
    readInteger(invocation, flag, { ...limits, otherwise: limits.default });
  const thresholdPercent = read('threshold', REBALANCE_LIMITS.thresholdPercent);
  const sampleSeconds = read('sample', REBALANCE_LIMITS.sampleSeconds);
  const cluster = readClusterName(invocation);
  // A script should fail at once, not after the measurement and only on the day when there are slots to move.
  if (!invocation.has('yes') && !invocation.has('dry-run'))
    requireTerminal('Pass --yes or --dry-run');
  const isJson = invocation.has('json');
  if (!isJson)
    printText(`measuring ${by} for ${by === 'memory' ? 'up to ' : ''}${sampleSeconds} s`);
  const plan = await planRebalance({ ...admin, cluster, by, thresholdPercent, sampleSeconds });
  const { clusterName, ...details } = plan;
  if (isJson) printJson({ plan: clusterName, ...details });
  else printText(formatRebalancePlan(plan));
  return plan;
}

/** Prints the final event in JSON mode. */
function printDone(invocation: Invocation, name: ClusterName): void {
  if (invocation.has('json')) printJson({ event: 'done', cluster: name });
}

function formatPlanned(name: ClusterName, count: number): string {
  return `${count} migrations planned; list them with "undermoon cluster migrations ${name}"`;
}

async function manageMigrations({ admin, broker, invocation }: Call): Promise<void> {
  const name = readClusterName(invocation);
  const chosen = (['pause', 'resume', 'cancel'] as const).filter((flag) => invocation.has(flag));
  const [action, ...others] = chosen;
  if (others.length > 0) throw usage(`--${chosen.join(' and --')} are mutually exclusive`);
  if (action === 'pause') await broker.pauseMigrations(name);
  if (action === 'resume') await broker.resumeMigrations(name);
  if (action === 'cancel') await broker.cancelMigrations(name).catch(explainCancelFailure);
  const changes = Object.entries(SPEED_FIELDS)
    .filter(([flag]) => invocation.has(flag))
    .map(([flag, field]) => [field, `${readBytesPerSecond(invocation, flag)}`] as const);
  if (changes.length > 0) await broker.changeClusterConfig(name, changes);
  const [list, cluster] = await Promise.all([
    getMigrations({ ...admin, cluster: name }),
    broker.cluster(name),
  ]);
  const limit = (cluster?.config.migrationBytesPerSecond ?? 0) / BYTES_PER_MEGABYTE;
  const speed = (cluster?.config.migrationFixedBytesPerSecond ?? 0) / BYTES_PER_MEGABYTE;
  if (invocation.has('json')) {
    const { isPaused } = list;
    printJson({ cluster: name, isPaused, limit, speed, migrations: toMigrationsJson(list) });
    return;
  }
  if (list.migrations.length === 0) printText(await describeIdleCluster(broker, name));
  else printText(formatMigrations(list));
  // These settings also apply to future migrations, so remind the user that they are active.
  if (limit > 0)
    printText(
      `transfer rate is limited to ${limit} MB/s per proxy; use "--limit 0" to remove the limit`,
    );
  if (speed > 0)
    printText(
      `transfer rate is fixed at ${speed} MB/s per proxy; use "--speed 0" for adaptive pacing`,
    );
}

function explainCancelFailure(error: unknown): never {
  if (!(error instanceof BrokerClientError) || error.code !== 'MIGRATION_RUNNING') throw error;
  const reason =
    'their slots were already handed over, or their source is unreachable or runs undermoon 0.6';
  throw new CommandError(
    'FAILED',
    `the broker rejected the request: MIGRATION_RUNNING: the remaining migrations cannot be cancelled: ${reason}`,
    { cause: error },
  );
}

/** Converts a flag in MB/s to bytes per second. Returns 0 if the flag is absent. */
export function readBytesPerSecond(invocation: Invocation, flag: string): number {
  const range = { min: 0, max: MEGABYTES_MAX, otherwise: 0 };
  return readInteger(invocation, flag, range) * BYTES_PER_MEGABYTE;
}

// Also mentions nodes without slots, which a cancelled migration can leave behind.
async function describeIdleCluster(broker: BrokerClient, name: ClusterName): Promise<string> {
  const { nodeNumber, nodeNumberWithSlots, shape } = await broker.clusterInfo(name);
  const free = nodeNumber - nodeNumberWithSlots;
  const text = `cluster ${name} has no slot migrations`;
  if (shape !== undefined && shape.phase !== 'complete') {
    return `${text}, but its shape is changing. To follow that, run "undermoon cluster scale ${name}"`;
  }
  if (free === 0 || shape !== undefined) return text;
  // Nodes are removed in groups of four, so it may not be possible to remove these.
  return `${text}; ${free} of its nodes own no slots. Run "undermoon cluster rebalance ${name}" to assign slots to them, or "remove-free" to remove them in groups of four`;
}

async function preview(call: Call, change: ClusterChange, desiredNodes?: number): Promise<void> {
  await printPlan(call, await call.broker.previewChange(change), desiredNodes);
}
