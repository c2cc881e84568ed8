import type { MonitorView, RunningMigration } from '@undermoon/admin';
import { countTaggedSlots, formatSlots } from '@undermoon/admin/internal';
import type { ClusterMigrations } from '@undermoon/broker-api';

import type { MigrationSummary, MigrationView } from './api-types.ts';

/** Migrations count as stalled after this long without progress, plus two polls. */
const STALL_MS = 15_000;

/** The migrations of a cluster, and what is needed to continue their progress. */
export interface MigrationState {
  readonly summary: MigrationSummary;
  /** Running ones first. */
  readonly migrations: readonly MigrationView[];
  /** The slots of all migrations since the cluster last had none. */
  readonly slotCount: number;
  /** The start of the period over which the rate is measured. */
  readonly baseline: { readonly time: number; readonly slotsDone: number };
  /** When they count as stalled, unless they make progress by then. */
  readonly stallsAt: number;
}

/** Combines the broker's plan with the progress that the proxies report. Returns `null` if nothing is planned. */
export function trackMigrations(
  previous: MigrationState | null,
  { time, pollIntervalMs }: Pick<MonitorView, 'time' | 'pollIntervalMs'>,
  plan: Pick<ClusterMigrations, 'isPaused' | 'migrations'>,
  running: readonly RunningMigration[],
): MigrationState | null {
  if (plan.migrations.length === 0) return null;
  const reports = new Map(running.map(({ slots, progress }) => [slots, progress]));
  const migrations = plan.migrations
    .toSorted((a, b) => Number(b.isRunning) - Number(a.isRunning))
    .map(({ task, isRunning }): MigrationView => {
      const { tag } = task.slots;
      const slots = formatSlots([task.slots]);
      const report = isRunning ? reports.get(slots) : null;
      return {
        slots,
        slotCount: countTaggedSlots([task.slots]),
        from: tag.kind === 'none' ? '' : tag.meta.srcNodeAddress,
        to: tag.kind === 'none' ? '' : tag.meta.dstNodeAddress,
        state: report?.state ?? (isRunning ? 'starting' : 'pending'),
        done: Math.min(1, report?.done ?? 0),
        keys: report?.keys ?? 0,
        bytes: report?.bytes ?? 0,
        problem: report?.problem || null,
      };
    });
  const slotsLeft = migrations.reduce((sum, each) => sum + each.slotCount, 0);
  const added = Math.max(0, slotsLeft - (previous?.summary.slotsLeft ?? 0));
  const slotCount = (previous?.slotCount ?? 0) + added;
  const slotsToCopy = migrations.reduce((sum, each) => sum + each.slotCount * (1 - each.done), 0);
  const slotsDone = slotCount - slotsToCopy;
  const done = slotsDone / slotCount;
  const isWaiting = previous !== null && !plan.isPaused && done <= previous.summary.done;
  const stallsAt = isWaiting ? previous.stallsAt : time + STALL_MS + 2 * pollIntervalMs;
  const isIdle = plan.isPaused || time >= stallsAt;
  // A migration starts again after a failover.
  const isContinued = previous !== null && !isIdle && slotsDone >= previous.baseline.slotsDone;
  const baseline = isContinued ? previous.baseline : { time, slotsDone };
  const msPerSlot = (time - baseline.time) / (slotsDone - baseline.slotsDone);
  const remainingMs = Number.isFinite(msPerSlot) ? Math.round(slotsToCopy * msPerSlot) : null;
  const isStalled = isIdle || (remainingMs === null && migrations.some(({ problem }) => problem));
  const state = plan.isPaused ? 'paused' : isStalled ? 'stalled' : 'running';
  const summary = { done, slotsLeft, remainingMs, state } as const;
  return { summary, migrations, slotCount, baseline, stallsAt };
}
