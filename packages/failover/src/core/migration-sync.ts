// Tracks the finished migrations that proxies report until the broker has committed them. Both ends and all
// coordinators report the same task, so a duplicate commit counts as success.

import type { MigrationMeta, MigrationTask, NodeAddress } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import { notify, type CoordinatorEffect } from './effect.ts';
import type { CoordinatorEvent, Moment } from './event.ts';
import { backoffMs, drawAt, withEntries, type Retry } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

export interface FinishedMigration extends Retry {
  readonly task: MigrationTask;
  readonly meta: MigrationMeta;
  readonly seenAt: number;
}

export interface MigrationSyncState {
  readonly tasks: ReadonlyMap<string, FinishedMigration>;
  readonly nextId: number;
}

type MigrationStep = Step<MigrationSyncState, CoordinatorEffect>;
type CommitDone = Extract<CoordinatorEvent, { kind: 'commit-done' }>;
type CommitFailed = Extract<CoordinatorEvent, { kind: 'commit-failed' }>;

export function newMigrationSync(): MigrationSyncState {
  return { tasks: new Map(), nextId: 1 };
}

/** A key that is the same for both ends of a migration. It changes when the migration is planned again. */
function migrationKey(task: MigrationTask, meta: MigrationMeta): string {
  const ends = [
    meta.srcProxyAddress,
    meta.srcNodeAddress,
    meta.dstProxyAddress,
    meta.dstNodeAddress,
  ];
  return [task.clusterName, meta.epoch, ...ends, JSON.stringify(task.slots.ranges)].join(' ');
}

/** Checks whether a proxy is one of the two ends of a migration. No other may report it as finished. */
export function isParticipant({ slots: { tag } }: MigrationTask, proxy: NodeAddress): boolean {
  if (tag.kind === 'none') return false;
  return proxy === tag.meta.srcProxyAddress || proxy === tag.meta.dstProxyAddress;
}

/** Records migrations that a proxy has reported as finished. */
export function reportFinished(
  state: MigrationSyncState,
  settings: CoordinatorSettings,
  tasks: readonly MigrationTask[],
  at: number,
): MigrationSyncState {
  const changed: [string, FinishedMigration][] = [];
  let capacity = settings.migrationsMax - state.tasks.size;
  for (const task of tasks) {
    if (task.slots.tag.kind === 'none') continue;
    const { meta } = task.slots.tag;
    const key = migrationKey(task, meta);
    const existing = state.tasks.get(key);
    if (existing === undefined && capacity <= 0) continue;
    if (existing === undefined) capacity -= 1;
    changed.push([
      key,
      existing === undefined
        ? { task, meta, seenAt: at, runningId: null, attempts: 0, nextAt: at }
        : { ...existing, seenAt: at },
    ]);
  }
  return { ...state, tasks: withEntries(state.tasks, changed) };
}

/** Requests the commits that are due, and drops migrations that no proxy has reported recently. */
export function planCommits(
  state: MigrationSyncState,
  settings: CoordinatorSettings,
  isBlocked: (task: MigrationTask) => boolean,
  at: number,
): MigrationStep {
  const forgetMs = 4 * settings.backoffMaxMs;
  const isStale = (entry: FinishedMigration): boolean =>
    entry.runningId === null && at - entry.seenAt > forgetMs;
  let tasks = state.tasks;
  if ([...tasks.values()].some(isStale)) {
    tasks = new Map([...tasks].filter(([, entry]) => !isStale(entry)));
  }
  let capacity = settings.commitsMax;
  for (const entry of tasks.values()) if (entry.runningId !== null) capacity -= 1;
  let nextId = state.nextId;
  const effects: CoordinatorEffect[] = [];
  const changed: [string, FinishedMigration][] = [];
  for (const [key, entry] of tasks) {
    // Retry only if a proxy has reported it since the last attempt. Proxies drop a migration once it is committed.
    const isDue = entry.runningId === null && entry.nextAt <= at && entry.seenAt >= entry.nextAt;
    if (!isDue || capacity <= 0 || isBlocked(entry.task)) continue;
    capacity -= 1;
    effects.push({ kind: 'commit', id: nextId, key, task: entry.task });
    changed.push([key, { ...entry, runningId: nextId, attempts: entry.attempts + 1 }]);
    nextId += 1;
  }
  return { state: { tasks: withEntries(tasks, changed), nextId }, effects };
}

/**
 * Handles a successful commit. The destination is updated before the source, so that the slots always have an
 * owner.
 */
export function commitDone(
  state: MigrationSyncState,
  settings: CoordinatorSettings,
  event: CommitDone,
): MigrationStep {
  const entry = state.tasks.get(event.key);
  if (entry === undefined || entry.runningId !== event.id) return { state, effects: [] };
  const { task, meta } = entry;
  const source = meta.srcProxyAddress;
  const destination = meta.dstProxyAddress;
  const { clusterName } = task;
  return {
    state: scheduleRetry(
      state,
      event.key,
      entry,
      event.at + computeBackoff(entry, settings, event),
    ),
    effects: [
      ...(entry.attempts > 1
        ? []
        : [
            notify({
              kind: 'migration-committed',
              clusterName,
              source,
              destination,
              epoch: meta.epoch,
            }),
          ]),
      { kind: 'read-cluster', name: clusterName, first: [destination, source] },
    ],
  };
}

/** Handles a failed commit. It is retried if a proxy still reports the migration after the backoff. */
export function commitFailed(
  state: MigrationSyncState,
  settings: CoordinatorSettings,
  event: CommitFailed,
): MigrationStep {
  const entry = state.tasks.get(event.key);
  if (entry === undefined || entry.runningId !== event.id) return { state, effects: [] };
  const retryInMs = computeBackoff(entry, settings, event);
  const { clusterName } = entry.task;
  return {
    state: scheduleRetry(state, event.key, entry, event.at + retryInMs),
    effects: [notify({ kind: 'commit-failed', clusterName, code: event.code, retryInMs })],
  };
}

function scheduleRetry(
  state: MigrationSyncState,
  key: string,
  entry: FinishedMigration,
  nextAt: number,
): MigrationSyncState {
  const next = { ...entry, runningId: null, nextAt };
  return { ...state, tasks: withEntries(state.tasks, [[key, next]]) };
}

function computeBackoff(
  entry: FinishedMigration,
  settings: CoordinatorSettings,
  moment: Moment,
): number {
  const limits = { minMs: settings.backoffMinMs, maxMs: settings.backoffMaxMs };
  return backoffMs(entry.attempts, limits, drawAt(moment.draw, entry.attempts));
}
