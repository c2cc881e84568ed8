import {
  AdminError,
  checkHosts,
  checkScaleIn,
  countTaggedSlots,
  formatSlots,
  rebalanceCluster,
  removeFreeNodes,
  scaleCluster,
  type ScalingEvent,
  type ScalingOptions,
} from '@undermoon/admin';
import {
  BrokerClientError,
  type BrokerClient,
  type ClusterChange,
} from '@undermoon/broker-api/client';
import type { ClusterName, MigrationTask } from '@undermoon/cluster-meta';

import { readInteger, usage, type Command, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { printJson, printText } from '../output/print.ts';
import { ScalingPrinter } from '../output/scaling-printer.ts';
import { formatTable } from '../output/status-table.ts';
import { withStopSignals } from '../stop-signals.ts';
import { readClusterName, readNodeCount, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';

const DRY_RUN = { name: 'dry-run', doc: 'Show what would be done, and do nothing' } as const;
const DETACH = { name: 'detach', doc: 'Return when the moves are planned; they go on' } as const;
const BYTES_OF_MEGABYTE = 1_000_000;
const SPEED_FIELDS = {
  limit: 'migration_bytes_per_second',
  speed: 'migration_fixed_bytes_per_second',
} as const;
const MEGABYTES_MAX = 1_000_000;
const NODES = { name: 'nodes', value: 'number' } as const;

/** Commands that change how many nodes a cluster has, and which slots they own. */
export const SCALE_COMMANDS: readonly Command[] = [
  {
    name: 'cluster scale',
    args: ['name'],
    summary: 'Give a cluster more or fewer nodes, and move its slots there.',
    details:
      'Clients go on meanwhile. It shows how far the moves are, and ends with them; they go on without it, too.\n' +
      'Nodes that have given all their slots away are freed in the end, once they are empty.\n' +
      '"undermoon cluster migrations <name>" pauses or cancels them.',
    flags: [
      { ...NODES, doc: 'Redis servers to have, a multiple of 4 (required)' },
      DRY_RUN,
      DETACH,
      { name: 'force', doc: 'Also move keys to nodes that have no room for all of them' },
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon cluster scale demo --nodes 8 --dry-run',
      'undermoon cluster scale demo --nodes 8',
    ],
    run: (invocation) => runWithBroker(invocation, scale),
  },
  {
    name: 'cluster add-nodes',
    args: ['name'],
    summary: 'Add nodes without slots to a cluster.',
    flags: [
      { ...NODES, doc: 'Redis servers to add, a multiple of 4 (required)' },
      DRY_RUN,
      ...BROKER_FLAGS,
    ],
    examples: ['undermoon cluster add-nodes demo --nodes 4'],
    run: (invocation) => runWithBroker(invocation, addNodes),
  },
  {
    name: 'cluster remove-free',
    args: ['name'],
    summary: 'Take the nodes without slots out of a cluster; their proxies become free.',
    flags: [DRY_RUN, ...BROKER_FLAGS],
    examples: ['undermoon cluster remove-free demo'],
    run: (invocation) => runWithBroker(invocation, removeFree),
  },
  {
    name: 'cluster rebalance',
    args: ['name'],
    summary: 'Move slots until all nodes have their share.',
    flags: [DRY_RUN, DETACH, ...BROKER_FLAGS],
    examples: ['undermoon cluster rebalance demo --dry-run'],
    run: (invocation) => runWithBroker(invocation, rebalance),
  },
  {
    name: 'cluster migrations',
    args: ['name'],
    summary: 'List the moves of slots that are planned or run; pause, resume or cancel them.',
    flags: [
      { name: 'pause', doc: 'Let the moves that run rest where they are, and begin no others' },
      { name: 'resume', doc: 'Go on with them' },
      { name: 'cancel', doc: 'Drop the moves whose slots were not handed over yet' },
      {
        name: 'limit',
        value: 'MB/s',
        doc: 'What each proxy sends at most, also for moves that run; 0: no limit',
      },
      {
        name: 'speed',
        value: 'MB/s',
        doc: 'How fast each proxy copies, even if clients wait longer; 0: as fast as they allow',
      },
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon cluster migrations demo',
      'undermoon cluster migrations demo --pause',
      'undermoon cluster migrations demo --limit 20',
      'undermoon cluster migrations demo --speed 100',
    ],
    run: (invocation) => runWithBroker(invocation, migrations),
  },
  {
    name: 'check',
    args: [],
    summary: 'Say which hosts must not fail now, and for which clusters.',
    details:
      'It asks the broker where replacements would come from, and every Redis server whether it is in step.',
    flags: BROKER_FLAGS,
    examples: ['undermoon check'],
    run: (invocation) => runWithBroker(invocation, check),
  },
];

async function scale(call: Call): Promise<void> {
  const { admin, invocation } = call;
  const name = readClusterName(invocation);
  const nodes = readNodeCount(invocation, 'cluster scale');
  const force = invocation.has('force');
  const detach = invocation.has('detach');
  if (invocation.has('dry-run')) {
    await preview(call, { kind: 'scaleCluster', name, nodeNumber: nodes }, nodes);
    if (!force) await checkScaleIn({ ...admin, cluster: name, nodes }).catch(suggestForce);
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
        `then ${surplusNodes} nodes have no slots: "undermoon cluster remove-free ${name}" frees them`,
      );
    }
  };
  await runScaling(
    call,
    hints,
    (options) => scaleCluster({ ...options, nodes, force, detach }),
    onPlanned,
  ).catch(suggestForce);
  if (!detach) printDone(invocation, name);
}

type PlannedEvent = Extract<ScalingEvent, { type: 'planned' }>;

/** The `undermoon cluster` subcommands that finish an operation which ended early. */
interface ResumeHints {
  readonly afterCancel?: string;
  readonly afterCleanup?: string;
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
      fail(`${reason}: "undermoon cluster ${command}" goes on`);
    if (error.code === 'MIGRATION_PAUSED') suggest(error.message, `migrations ${cluster} --resume`);
    if (error.code === 'MIGRATION_CANCELLED') suggest(error.message, hints.afterCancel);
    if (error.code === 'INTERRUPTED' && printer.phase === 'cleanup') {
      suggest('the nodes without slots are not free yet', hints.afterCleanup);
    }
    if (error.code === 'INTERRUPTED' && printer.phase === 'migration') {
      fail(
        `the moves go on: "undermoon cluster migrations ${cluster}" shows them, and its --cancel ends them`,
      );
    }
    throw error;
  }
}

function suggestForce(error: unknown): never {
  if (!(error instanceof AdminError) || error.code !== 'INSUFFICIENT_MEMORY') throw error;
  throw new CommandError('FAILED', `${error.message}, or add --force`, { cause: error });
}

async function addNodes(call: Call): Promise<void> {
  const { broker, invocation } = call;
  const name = readClusterName(invocation);
  const nodeNumber = readNodeCount(invocation, 'cluster add-nodes');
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
  if (invocation.has('dry-run')) {
    await preview(call, { kind: 'rebalanceCluster', name });
    return;
  }
  const detach = invocation.has('detach');
  await runScaling(
    call,
    { afterCancel: `rebalance ${name}` },
    (options) => rebalanceCluster({ ...options, detach }),
    ({ migrationCount }) => {
      if (invocation.has('json')) printJson({ rebalanced: name, migrations: migrationCount });
      else printText(formatPlanned(name, migrationCount));
    },
  );
  if (!detach) printDone(invocation, name);
}

/** The last line for a script. */
function printDone(invocation: Invocation, name: ClusterName): void {
  if (invocation.has('json')) printJson({ event: 'done', cluster: name });
}

function formatPlanned(name: ClusterName, count: number): string {
  return `${count} moves planned: undermoon cluster migrations ${name}`;
}

async function migrations({ broker, invocation }: Call): Promise<void> {
  const name = readClusterName(invocation);
  const chosen = (['pause', 'resume', 'cancel'] as const).filter((flag) => invocation.has(flag));
  const [action, ...others] = chosen;
  if (others.length > 0) throw usage(`--${chosen.join(' and --')} exclude each other`);
  if (action === 'pause') await broker.pauseMigrations(name);
  if (action === 'resume') await broker.resumeMigrations(name);
  if (action === 'cancel') await broker.cancelMigrations(name).catch(explainUncancelled);
  const changes = Object.entries(SPEED_FIELDS)
    .filter(([flag]) => invocation.has(flag))
    .map(([flag, field]) => [field, `${readBytesPerSecond(invocation, flag)}`] as const);
  if (changes.length > 0) await broker.changeClusterConfig(name, changes);
  const [{ isPaused, migrations: planned }, cluster] = await Promise.all([
    broker.migrations(name),
    broker.cluster(name),
  ]);
  const limit = (cluster?.config.moveBytesPerSecond ?? 0) / BYTES_OF_MEGABYTE;
  const speed = (cluster?.config.moveFixedBytesPerSecond ?? 0) / BYTES_OF_MEGABYTE;
  if (invocation.has('json')) {
    const list = planned.map(({ task, isRunning }) => ({ ...toTaskJson(task), isRunning }));
    printJson({ cluster: name, isPaused, limit, speed, migrations: list });
    return;
  }
  if (planned.length === 0) printText(await describeIdleCluster(broker, name));
  else {
    const waiting = isPaused ? 'paused' : 'waits';
    const rows = planned.map(({ task, isRunning }) => [
      ...formatTaskRow(task),
      isRunning && !isPaused ? 'runs' : waiting,
    ]);
    printText(formatTable([...TASK_HEAD, 'STATE'], rows));
  }
  // It stays for all later moves, whose slowness would be a riddle.
  if (limit > 0) printText(`each proxy sends ${limit} MB/s at most: "--limit 0" ends that`);
  if (speed > 0)
    printText(`each proxy copies ${speed} MB/s, whatever clients notice: "--speed 0" ends that`);
}

function explainUncancelled(error: unknown): never {
  if (!(error instanceof BrokerClientError) || error.code !== 'MIGRATION_RUNNING') throw error;
  const reason =
    'their slots were handed over, or their source does not answer, or runs undermoon 0.6';
  throw new CommandError(
    'FAILED',
    `the broker refused: MIGRATION_RUNNING: the moves that are left have to finish: ${reason}`,
    { cause: error },
  );
}

/** The value of a flag in MB/s; 0: it was not given. */
export function readBytesPerSecond(invocation: Invocation, flag: string): number {
  const range = { min: 0, max: MEGABYTES_MAX, otherwise: 0 };
  return readInteger(invocation, flag, range) * BYTES_OF_MEGABYTE;
}

// What a cancelled plan leaves behind.
async function describeIdleCluster(broker: BrokerClient, name: ClusterName): Promise<string> {
  const { nodeNumber, nodeNumberWithSlots } = await broker.clusterInfo(name);
  const free = nodeNumber - nodeNumberWithSlots;
  const text = `no slots of cluster ${name} are being moved`;
  if (free === 0) return text;
  // Nodes are freed by fours, so these may have to stay.
  return `${text}; ${free} of its nodes have none: "undermoon cluster rebalance ${name}" gives them some, "remove-free" frees groups of four without any`;
}

async function check({ admin, invocation }: Call): Promise<void> {
  const { hostsCannotFail, clusters } = await checkHosts(admin);
  if (invocation.has('json')) printJson({ hostsCannotFail, clusters });
  else if (hostsCannotFail.length === 0) printText('any one host may fail');
  else {
    const meanings = { NO_REPLACEMENT: 'no free proxy to replace it', LAST_COPY: 'last copy' };
    const rows = clusters.flatMap(({ name, hosts }) =>
      hosts.map(({ host, reason }) => [host, name, meanings[reason]]),
    );
    const bare = clusters.length === 0 ? hostsCannotFail.map((host) => [host, '', '']) : rows;
    printText(formatTable(['MUST NOT FAIL', 'CLUSTER', 'REASON'], bare));
  }
}

async function preview(
  { broker, invocation }: Call,
  change: ClusterChange,
  desiredNodes?: number,
): Promise<void> {
  const plan = await broker.previewChange(change);
  if (invocation.has('json')) {
    const { addedProxies, removedProxies, nodeNumber, slotCount } = plan;
    const moves = plan.tasks.map(toTaskJson);
    printJson({
      plan: plan.clusterName,
      nodeNumber,
      addedProxies,
      removedProxies,
      slotCount,
      moves,
    });
    return;
  }
  const lines = [`cluster ${plan.clusterName} would have ${desiredNodes ?? plan.nodeNumber} nodes`];
  if (plan.addedProxies.length > 0) lines.push(`joining: ${plan.addedProxies.join(' ')}`);
  if (plan.removedProxies.length > 0) lines.push(`leaving: ${plan.removedProxies.join(' ')}`);
  if (plan.tasks.length > 0) {
    lines.push(
      `slots to move: ${plan.slotCount}`,
      formatTable(TASK_HEAD, plan.tasks.map(formatTaskRow)),
    );
  }
  const surplus = plan.nodeNumber - (desiredNodes ?? plan.nodeNumber);
  if (surplus > 0) lines.push(`then ${surplus} nodes have no slots, and are freed`);
  printText(lines.join('\n'));
}

const TASK_HEAD: readonly string[] = ['FROM', 'TO', 'COUNT', 'SLOTS'];

function formatTaskRow(task: MigrationTask): string[] {
  const { from, to, slots } = toTaskJson(task);
  return [from, to, String(countTaggedSlots([task.slots])), slots];
}

function toTaskJson({ slots }: MigrationTask): { from: string; to: string; slots: string } {
  const { tag } = slots;
  const [from, to] =
    tag.kind === 'none' ? ['', ''] : [tag.meta.srcNodeAddress, tag.meta.dstNodeAddress];
  return { from, to, slots: formatSlots([slots]) };
}
