import { AdminError, convertCluster, getMigrations, type ActionPlan } from '@undermoon/admin';
import { confirmResult } from '@undermoon/admin/internal';
import type { BrokerClient } from '@undermoon/broker-api/client';
import { formatShape, REBALANCE_LIMITS } from '@undermoon/broker-api/internal';
import type { ClusterName } from '@undermoon/cluster-meta';
import { parseSize } from '@undermoon/runtime';

import { readInteger, usage, type Command, type Invocation } from '../command-line.ts';
import { CommandError } from '../errors.ts';
import { formatMigrations, toMigrationsJson } from '../output/migration-table.ts';
import { printJson, printText } from '../output/print.ts';
import { ScalingPrinter } from '../output/scaling-printer.ts';
import { withStopSignals } from '../stop-signals.ts';
import { readClusterName, runWithBroker, type Call } from './broker-call.ts';
import { BROKER_FLAGS } from './broker-target.ts';
import { requireConfirmation, requireTerminal, YES_FLAG } from './confirm.ts';
import { DRY_RUN, printResult, reviewAction, runAction } from './run-action.ts';
import { readShapeFlags } from './shape-flags.ts';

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
    isAdvanced: true,
    summary: 'Let a cluster of chunks have any number of shards and replicas.',
    details:
      'Clusters from undermoon 0.6, and those created with --nodes, consist of chunks. The conversion moves no data.\n' +
      'It cannot be reversed: brokers of undermoon 0.6 cannot load the metadata afterwards.',
    flags: [YES_FLAG, ...BROKER_FLAGS],
    examples: ['undermoon cluster convert demo'],
    run: (invocation) => runWithBroker(invocation, convert),
  },
  {
    name: 'cluster rebalance',
    args: ['[cluster]'],
    summary: 'Even out slots, memory, traffic or master roles.',
    details:
      'Each master gets a share according to its weight. The cluster stays online.\n' +
      'With --by memory or --by traffic, the command measures every slot, shows the plan and asks for confirmation.\n' +
      '--by masters migrates no slots: it moves masters back to their preferred hosts after a failover, as coordinators do after a delay.',
    flags: [
      {
        name: 'by',
        value: 'metric',
        doc: 'What to even out: slots (default), memory, traffic or masters',
      },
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
      YES_FLAG,
      DETACH,
      ...BROKER_FLAGS,
    ],
    examples: [
      'undermoon cluster rebalance demo --dry-run',
      'undermoon cluster rebalance demo --by memory',
      'undermoon cluster rebalance demo --by traffic --sample 60 --yes',
      'undermoon cluster rebalance demo --by masters',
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
      DRY_RUN,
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

async function scale(call: Call): Promise<number> {
  const { invocation } = call;
  const cluster = readClusterName(invocation);
  const { shards, replicas } = readShapeFlags(invocation);
  const [force, detach] = [invocation.has('force'), invocation.has('detach')];
  const action = { kind: 'scale', cluster, shards, replicas, force, detach } as const;
  try {
    const plan = await reviewAction(call, action, (shards ?? replicas) !== undefined);
    return plan === null ? 0 : await runWithProgress(call, plan, 'scale');
  } catch (error) {
    if (!(error instanceof AdminError) || error.code !== 'INSUFFICIENT_MEMORY') throw error;
    throw new CommandError('FAILED', `${error.message}, or pass --force`, { cause: error });
  }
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

/**
 * Carries out a plan that migrates slots, and prints its progress. If it ends early, the error says how to continue.
 * @param followCommand The `undermoon cluster` subcommand that shows the progress after an interruption.
 */
async function runWithProgress(
  { admin, invocation }: Call,
  plan: ActionPlan,
  followCommand: string,
): Promise<number> {
  const cluster = readClusterName(invocation);
  const printer = new ScalingPrinter(cluster, invocation.has('json'));
  const migrations = `undermoon cluster migrations ${cluster}`;
  const explain = ({ code, message }: AdminError): string | null => {
    if (code === 'MIGRATION_PAUSED') return `${message}. To continue, run "${migrations} --resume"`;
    if (code === 'MIGRATION_CANCELLED') return `${message}. To continue, run "${plan.command}"`;
    if (code !== 'INTERRUPTED') return null;
    return {
      request: `the change may not have started. To continue, run "${plan.command}"`,
      change: `the change continues in the background. To follow it, run "undermoon cluster ${followCommand} ${cluster}". To cancel it, run "${migrations} --cancel"`,
      check:
        'no change is in progress, but the servers have not been checked. Run "undermoon status"',
    }[printer.phase];
  };
  const result = await withStopSignals(({ signal }) =>
    plan.run({ ...admin, signal }, { onProgress: (event) => printer.print(event) }),
  ).catch((error: unknown) => {
    const message = error instanceof AdminError ? explain(error) : null;
    if (message !== null || printer.phase !== 'request') invocation.onChange?.();
    throw message === null ? error : new CommandError('FAILED', message, { cause: error });
  });
  const isDone = !result.isPartial && (plan.isEmpty || !invocation.has('detach'));
  const exitCode = printResult(invocation, result);
  if (isDone && invocation.has('json')) printJson({ event: 'done', cluster });
  return exitCode;
}

async function rebalance(call: Call): Promise<number> {
  const { invocation } = call;
  const by = invocation.text('by') ?? 'slots';
  const isMeasured = by === 'memory' || by === 'traffic';
  if (!isMeasured && by !== 'slots' && by !== 'masters')
    throw usage(`--by: expected slots, memory, traffic or masters, got ${JSON.stringify(by)}`);
  const read = (flag: string, limits: { min: number; max: number; default: number }): number =>
    readInteger(invocation, flag, { ...limits, otherwise: limits.default });
  const action = {
    kind: 'rebalance',
    cluster: readClusterName(invocation),
    by,
    thresholdPercent: read('threshold', REBALANCE_LIMITS.thresholdPercent),
    sampleSeconds: read('sample', REBALANCE_LIMITS.sampleSeconds),
    detach: invocation.has('detach'),
  } as const;
  if (by === 'masters') return runAction(call, action);
  // A script should fail at once, not after the measurement and only on the day when there are slots to move.
  if (isMeasured && !invocation.has('yes') && !invocation.has('dry-run'))
    requireTerminal('Pass --yes or --dry-run');
  if (isMeasured && !invocation.has('json'))
    printText(`measuring ${by} for ${by === 'memory' ? 'up to ' : ''}${action.sampleSeconds} s`);
  const plan = await reviewAction(call, action, isMeasured);
  if (plan === null) return 0;
  // Each measurement gives another plan, so an earlier --dry-run has not shown this one.
  if (isMeasured && !plan.isEmpty) await requireConfirmation(invocation, 'Migrate these slots?');
  return runWithProgress(call, plan, 'migrations');
}

async function manageMigrations(call: Call): Promise<number> {
  const { broker, invocation } = call;
  const cluster = readClusterName(invocation);
  const chosen = (['pause', 'resume', 'cancel'] as const).filter((flag) => invocation.has(flag));
  const [kind, ...others] = chosen;
  if (others.length > 0) throw usage(`--${chosen.join(' and --')} are mutually exclusive`);
  const changes = Object.entries(SPEED_FIELDS)
    .filter(([flag]) => invocation.has(flag))
    .map(([flag, field]) => [field, `${readBytesPerSecond(invocation, flag)}`] as const);
  const isDryRun = invocation.has('dry-run');
  let exitCode = kind === undefined ? 0 : await runAction(call, { kind, cluster });
  if (changes.length > 0 && !isDryRun) {
    await broker.changeClusterConfig(cluster, Object.fromEntries(changes));
    const stored = { message: 'The transfer rate is stored.' };
    const result = await confirmResult(call.admin, stored, (proxy) => proxy.cluster === cluster);
    exitCode = Math.max(exitCode, printResult(invocation, result));
  }
  if (kind === undefined || !isDryRun) await listMigrations(call, cluster);
  return exitCode;
}

async function listMigrations(
  { admin, broker, invocation }: Call,
  name: ClusterName,
): Promise<void> {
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

/** Converts a flag in MB/s to bytes per second. Returns 0 if the flag is absent. */
export function readBytesPerSecond(invocation: Invocation, flag: string): number {
  const text = invocation.text(flag) ?? '0';
  // Here, as in the output, MB is 1,000,000 bytes.
  const bytes = parseSize(text.replace(/\/s$/, '').replace(/(?<=\d)\s*(?:MB)?$/i, 'm'));
  if (bytes !== null && bytes <= MEGABYTES_MAX * BYTES_PER_MEGABYTE) return bytes;
  throw usage(
    `--${flag}: expected MB/s from 0 to ${MEGABYTES_MAX}, or a rate such as "500 KiB/s", got ${JSON.stringify(text)}`,
  );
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
  return `${text}; ${free} of its nodes own no slots. Run "undermoon cluster rebalance ${name}" to assign slots to them`;
}
