import type { ShapeStatus } from '@undermoon/broker-api/client';
import {
  NO_PROGRESS,
  type ClusterName,
  type MigrationTask,
  type NodeAddress,
  type ProxyReport,
} from '@undermoon/cluster-meta';

import { isDeepEqual } from '@undermoon/runtime/node';
import { sleep, throwIfAborted } from '../abort.ts';
import { retryWhileBrokerIsDown } from '../broker-retry.ts';
import { runAbortable, toClusterName, type ClusterOptions, type Context } from '../context.ts';
import { AdminError } from '../errors.ts';
import { NodeProbe, type NodeAccess } from '../node-probe.ts';
import { countTaggedSlots, formatSlots } from '../slot-ranges.ts';
import { findMigrationProgress, type MigrationProgress } from './migration-progress.ts';
import { isSlotOwnedBy } from './slot-ownership.ts';

/** A planned or running slot migration. */
export interface MigrationStatus extends MigrationProgress {
  /** Slot ranges, such as `0-4095`. */
  readonly slots: string;
  readonly slotCount: number;
  readonly firstSlot: number;
}

/** The result of `getMigrations`. */
export interface MigrationList {
  readonly isPaused: boolean;
  /** The `state` is `pending` for a migration that waits for its turn, and `starting` if no proxy reports it. */
  readonly migrations: readonly MigrationStatus[];
}

/** Progress of `scaleCluster` and `rebalanceCluster`. */
export type ScalingEvent =
  /** The broker has planned the migrations of a rebalance. */
  | { readonly type: 'planned'; readonly migrationCount: number }
  /** The state of a change of shape, at first and whenever it changes. */
  | { readonly type: 'shape'; readonly status: ShapeStatus }
  /** All unfinished migrations, twice a second. The last such event has none. */
  | { readonly type: 'progress'; readonly migrations: readonly MigrationStatus[] }
  | { readonly type: 'migrated' | 'cancelled'; readonly migration: MigrationStatus }
  /** The servers that are deleting migrated keys, whenever that changes. The last such event has none. */
  | {
      readonly type: 'cleanup';
      readonly servers: readonly { readonly address: string; readonly deletedKeys: number }[];
    }
  /** The broker is retried for a minute. Migrations continue without it. */
  | { readonly type: 'broker-unreachable' };

/** A `Context` for operations that report `ScalingEvent`s. */
export interface ScalingContext extends Context {
  readonly cluster: ClusterName;
  readonly emit: (event: ScalingEvent) => void;
  readonly waitWhilePaused?: boolean | undefined;
}

const POLL_INTERVAL_MS = 500;
const CLEANUP_POLL_INTERVAL_MS = 250;
/** How long a cleanup may delete no key. It leaves time for a failover. */
const CLEANUP_STALL_MS = 60_000;

/**
 * Lists the planned and running slot migrations of a cluster, with the progress that its proxies report. A proxy that
 * does not reply is no error; only a failed broker request throws.
 */
export function getMigrations(options: ClusterOptions): Promise<MigrationList> {
  return runAbortable(options, ['cluster'], async (context) => {
    const { isPaused, migrations } = await context.broker.migrations(
      toClusterName(options.cluster),
    );
    const reader = new ProgressReader(context);
    try {
      return { isPaused, migrations: await reader.read(migrations) };
    } finally {
      reader.close();
    }
  });
}

/**
 * Reports the progress of a cluster's migrations until none is left.
 * @returns The number of migrations that it saw finish.
 * @throws AdminError MIGRATION_PAUSED, MIGRATION_CANCELLED or INTERRUPTED
 */
export async function followMigrations(context: ScalingContext): Promise<number> {
  const { broker, cluster, signal, emit } = context;
  const query = <T>(request: () => Promise<T>) => retryWhileBrokerIsDown(context, request);
  const reader = new ProgressReader(context);
  let previous: readonly MigrationStatus[] = [];
  let cancelledSlots = 0;
  let finishedCount = 0;
  try {
    for (;;) {
      const { isPaused, migrations: tasks } = await query(() => broker.migrations(cluster));
      const migrations = await reader.read(tasks);
      // Compared by slots only: after a failover, the same slots migrate between other servers.
      const pending = new Set(migrations.map(({ slots }) => slots));
      const ended = previous.filter(({ slots }) => !pending.has(slots));
      const meta = ended.length === 0 ? null : await query(() => broker.cluster(cluster));
      for (const migration of ended) {
        const isCancelled = isSlotOwnedBy(meta?.nodes ?? [], migration.firstSlot, migration.from);
        if (isCancelled) cancelledSlots += migration.slotCount;
        else finishedCount++;
        emit({ type: isCancelled ? 'cancelled' : 'migrated', migration });
      }
      emit({ type: 'progress', migrations });
      if (migrations.length === 0) break;
      if (isPaused && context.waitWhilePaused !== true)
        throw new AdminError('MIGRATION_PAUSED', 'the migrations are paused');
      previous = migrations;
      await sleep(POLL_INTERVAL_MS, signal);
      throwIfAborted(signal);
    }
  } finally {
    reader.close();
  }
  if (cancelledSlots === 0) return finishedCount;
  throw new AdminError(
    'MIGRATION_CANCELLED',
    `the migration of ${cancelledSlots} slots was cancelled`,
  );
}

/**
 * Reports the progress of the masters that delete migrated keys, until none has any left. A proxy that does not reply is skipped.
 * @throws AdminError TIMEOUT or INTERRUPTED
 */
export async function followCleanup(context: ScalingContext): Promise<void> {
  const { broker, cluster, signal, emit } = context;
  const meta = await retryWhileBrokerIsDown(context, () => broker.cluster(cluster));
  const proxies = [...new Set(meta?.nodes.map(({ proxyAddress }) => proxyAddress))];
  const reader = new ProgressReader(context);
  let previous: unknown = [];
  let changedAt = performance.now();
  try {
    for (; ; await sleep(CLEANUP_POLL_INTERVAL_MS, signal)) {
      throwIfAborted(signal);
      const reports = await Promise.all(proxies.map((proxy) => reader.fetchReport(proxy)));
      const servers = reports
        .flatMap((report) => report?.servers ?? [])
        .flatMap(({ address, cleanedKeyCount: deletedKeys }) =>
          deletedKeys === undefined ? [] : { address, deletedKeys },
        );
      if (!isDeepEqual(servers, previous)) {
        emit({ type: 'cleanup', servers });
        [previous, changedAt] = [servers, performance.now()];
      }
      const [first] = servers;
      if (first === undefined) return;
      if (performance.now() - changedAt < CLEANUP_STALL_MS) continue;
      const message = `the slots have migrated, but ${first.address} is not deleting their keys. Its proxy keeps trying; see its log and "undermoon status"`;
      throw new AdminError('TIMEOUT', message);
    }
  } finally {
    reader.close();
  }
}

/** Queries the sources of migrations, and keeps the connections open until `close`. */
class ProgressReader {
  readonly #probes = new Map<NodeAddress, NodeProbe>();
  readonly #access: NodeAccess;

  constructor({ access }: Context) {
    this.#access = access.proxies;
  }

  read(tasks: readonly { task: MigrationTask; isRunning: boolean }[]): Promise<MigrationStatus[]> {
    const fetchProgress = async (proxy: NodeAddress): Promise<readonly MigrationProgress[]> =>
      (await this.fetchReport(proxy))?.migrations ?? [];
    return Promise.all(
      tasks.map(({ task, isRunning }) => getMigrationStatus(task, isRunning, fetchProgress)),
    );
  }

  fetchReport(proxy: NodeAddress): Promise<ProxyReport | null> {
    const probe = this.#probes.get(proxy) ?? new NodeProbe(proxy, this.#access);
    this.#probes.set(proxy, probe);
    return probe.queryReport();
  }

  close(): void {
    for (const probe of this.#probes.values()) probe.close();
  }
}

async function getMigrationStatus(
  { slots }: MigrationTask,
  isRunning: boolean,
  fetchProgress: (proxy: NodeAddress) => Promise<readonly MigrationProgress[]>,
): Promise<MigrationStatus> {
  const meta = slots.tag.kind === 'none' ? null : slots.tag.meta;
  const from = meta?.srcNodeAddress ?? '';
  const to = meta?.dstNodeAddress ?? '';
  const reports =
    meta !== null && isRunning ? [...(await fetchProgress(meta.srcProxyAddress))] : [];
  if (meta !== null && findMigrationProgress(reports, from, to)?.done === 1)
    reports.push(...(await fetchProgress(meta.dstProxyAddress)));
  return {
    from,
    to,
    state: isRunning ? 'starting' : 'pending',
    ...(findMigrationProgress(reports, from, to) ?? NO_PROGRESS),
    slots: formatSlots([slots]),
    slotCount: countTaggedSlots([slots]),
    firstSlot: slots.ranges[0]?.[0] ?? 0,
  };
}
