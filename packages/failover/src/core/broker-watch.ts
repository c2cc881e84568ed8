// Long-polls the broker for changes, so that metadata is pushed immediately instead of
// on the next poll. Periodic polling continues, so a broker without watch support only adds latency.
//
//   idle -- due --> in flight -- response --> next request immediately
//                             -- failure ---> idle, with exponential backoff

import { isRouteMissing } from '@undermoon/broker-api/internal';
import type { Epoch } from '@undermoon/cluster-meta';
import type { Step } from '@undermoon/runtime';
import type { BrokerCursor } from './broker-cursor.ts';
import { notify, type CoordinatorEffect } from './effect.ts';
import type { CoordinatorEvent, Moment } from './event.ts';
import { backoffMs, type Retry } from './schedule.ts';
import type { CoordinatorSettings } from './settings.ts';

export interface BrokerWatch extends Retry {
  readonly cursor: BrokerCursor | null;
  /** True if the latest watch request succeeded. */
  readonly isWatching: boolean;
  readonly nextId: number;
}

type WatchStep = Step<BrokerWatch, CoordinatorEffect>;
type Watched = Extract<CoordinatorEvent, { kind: 'watched' }>;

/** Creates a watch that has not started yet. */
export function newBrokerWatch(): BrokerWatch {
  return {
    cursor: null,
    runningId: null,
    nextAt: -Infinity,
    attempts: 0,
    isWatching: false,
    nextId: 1,
  };
}

/** Starts the watch when it is due. */
export function planWatch(
  watch: BrokerWatch,
  settings: CoordinatorSettings,
  at: number,
): WatchStep {
  if (!settings.watchBroker || watch.runningId !== null || watch.nextAt > at) {
    return { state: watch, effects: [] };
  }
  const id = watch.nextId;
  return {
    state: { ...watch, runningId: id, nextId: id + 1 },
    effects: [{ kind: 'watch', id, since: watch.cursor }],
  };
}

/** Applies a response. The next request continues from its cursor. */
export function applyWatchResponse(watch: BrokerWatch, event: Watched): WatchStep {
  const effects = watch.isWatching ? [] : [notify({ kind: 'broker-watched' })];
  const { cursor, at } = event;
  const state = { ...watch, cursor, runningId: null, attempts: 0, isWatching: true, nextAt: at };
  return { state, effects };
}

/** Retries with backoff. A broker without the watch route is retried at the maximum interval. */
export function handleWatchFailure(
  watch: BrokerWatch,
  settings: CoordinatorSettings,
  event: Moment & { readonly code: string },
): WatchStep {
  const attempts = watch.attempts + 1;
  const minMs = isRouteMissing(event.code) ? settings.backoffMaxMs : settings.backoffMinMs;
  const pauseMs = backoffMs(attempts, { minMs, maxMs: settings.backoffMaxMs }, event.draw);
  const effects = watch.isWatching ? [notify({ kind: 'broker-watch-lost', code: event.code })] : [];
  const nextAt = event.at + pauseMs;
  return { state: { ...watch, runningId: null, isWatching: false, attempts, nextAt }, effects };
}

/** Cancels the backoff after the broker has recovered. */
export function resumeWatch(watch: BrokerWatch): BrokerWatch {
  return { ...watch, attempts: 0, nextAt: -Infinity };
}

/** Restarts the watch after the broker list changed, dropping any response in flight. */
export function restartWatch(watch: BrokerWatch): BrokerWatch {
  return { ...newBrokerWatch(), nextId: watch.nextId };
}

/** Checks whether this response requires a full read of the documents. */
export function needsFullRead(
  before: BrokerCursor | null,
  viewEpoch: Epoch | null,
  event: Watched,
): boolean {
  // Cursors of different streams are not comparable, so changes may have been missed.
  if (before !== null && before.stream !== event.cursor.stream) return true;
  if (!event.isResync) return !event.isComplete;
  // The first response only provides the starting cursor. If there is no inventory yet, one is in flight, and the
  // next one detects any change in between.
  if (before === null) return viewEpoch !== null && viewEpoch !== event.cursor.epoch;
  return true;
}
