// The timeline is part of the state, so every storage saves an event atomically with the change that caused it. `apply`
// never reads it, and it has no effect on epochs.
//
// An event's ID is its time in milliseconds, or the previous ID plus one if that is higher. A counter would repeat
// IDs after the storage is lost or rolled back, or a standby takes over, and readers would then skip new events.

import type {
  ProblemEvent,
  TimelineEvent,
  TimelinePage,
  TimelineQuery,
} from '@undermoon/broker-api';
import { getProblemKey, TIMELINE_EVENTS_MAX } from '@undermoon/broker-api/internal';
import type { StoreState } from './model.ts';

/** A full timeline is trimmed to this length, so that most changes only append to it. */
const TRIMMED_LENGTH = TIMELINE_EVENTS_MAX - 50;
const DEFAULT_LIMIT = 100;
/** How far the clocks of brokers may differ before a cursor counts as coming from the future. */
const CLOCK_SKEW_MS_MAX = 60_000;

/** Starts and ends are evicted as one kind. A start that outlived its end would look like a problem that still lasts. */
const PROBLEM = { kind: 'problem', severity: 'info' } as const;

/**
 * The order of eviction. Each rule drops the oldest events of groups that exceed their share, so that a flapping proxy
 * or a script that changes users in a loop displaces its own history first, and minor events cannot hide a failover.
 */
const SHARES: readonly (readonly [getGroup: (event: TimelineEvent) => string, share: number])[] = [
  [({ id, kind }) => (kind === PROBLEM.kind ? kind : `${id}`), 300],
  [({ proxy, cluster, kind, severity }) => `${proxy ?? `${cluster} ${kind}`} ${severity}`, 50],
  [({ cluster, kind }) => `${cluster} ${kind}`, 200],
  [({ cluster }) => `${cluster}`, 500],
  [({ kind }) => kind, 200],
  [() => '', 0],
];

/** Returns the ID of the newest event, or 0 if there is none. */
export function getLastEventId({ timeline }: StoreState): number {
  return timeline?.at(-1)?.id ?? 0;
}

/**
 * Appends events, and evicts others if the timeline is full. A new cluster does not inherit the events of a former one
 * with its name: they stay in the timeline, but no longer belong to a cluster.
 */
export function withEvents(state: StoreState, events: readonly TimelineEvent[]): StoreState {
  if (events.length === 0) return state;
  const created = events.find(({ kind }) => kind === 'cluster-created');
  const earlier = (state.timeline ?? []).map((event) =>
    event.cluster === created?.cluster ? { ...event, cluster: null } : event,
  );
  const timeline = [...earlier, ...events];
  return { ...state, timeline: timeline.length > TIMELINE_EVENTS_MAX ? trim(timeline) : timeline };
}

/** Corrects the negative durations that a clock yields when it jumps back, with which an event would be dropped. */
export function withValidNumbers(event: TimelineEvent): TimelineEvent {
  if (event.problem === undefined) return event;
  const { startedAt, durationMs, count } = event.problem;
  const problem = {
    ...event.problem,
    startedAt: toCount(startedAt),
    durationMs: durationMs === null ? null : toCount(durationMs),
    ...(count !== undefined && { count: toCount(count) }),
  };
  return { ...event, problem };
}

function toCount(value: number): number {
  return Number.isFinite(value) ? Math.max(0, Math.floor(value)) : 0;
}

/**
 * Drops the events that the timeline already has, perhaps from another broker, whose times differ slightly. It also
 * drops those of a former cluster, which would show its users to the owner of the one that has taken its name.
 */
export function selectNewProblems(
  state: StoreState,
  events: readonly ProblemEvent[],
): ProblemEvent[] {
  const known: Pick<TimelineEvent, 'kind' | 'cluster' | 'problem'>[] = [...(state.timeline ?? [])];
  return events.filter((event) => {
    const { startedAt, durationMs } = event.problem;
    const key = getProblemKey(event);
    const isFormer = state.timeline?.some(
      ({ kind, cluster, time }) =>
        kind === 'cluster-created' && cluster === event.cluster && time > startedAt,
    );
    if (isFormer) return false;
    const last = known.findLast(
      (other) =>
        other.problem?.code === event.problem.code &&
        getProblemKey(other) === key &&
        (other.kind === 'outage') === (event.kind === 'outage'),
    )?.problem;
    const isNew =
      last === undefined ||
      (last.durationMs === null
        ? durationMs !== null && startedAt + durationMs >= last.startedAt
        : startedAt > last.startedAt + last.durationMs);
    if (isNew) known.push(event);
    return isNew;
  });
}

function trim(timeline: readonly TimelineEvent[]): readonly TimelineEvent[] {
  let kept = timeline;
  let excess = timeline.length - TRIMMED_LENGTH;
  for (const [classify, share] of SHARES) {
    if (excess === 0) break;
    const getGroup = (event: TimelineEvent): string =>
      classify(event.kind.startsWith('problem-') ? { ...event, ...PROBLEM } : event);
    const counts = new Map<string, number>();
    for (const group of kept.map(getGroup)) counts.set(group, (counts.get(group) ?? 0) + 1);
    kept = kept.filter((event) => {
      const group = getGroup(event);
      const count = counts.get(group) ?? 0;
      if (excess === 0 || count <= share) return true;
      counts.set(group, count - 1);
      excess--;
      return false;
    });
  }
  return kept;
}

/** Selects a page from the events that `isVisible` admits. */
export function readTimeline(
  state: StoreState,
  query: TimelineQuery,
  reader: { readonly nowMs: number; readonly isVisible: (event: TimelineEvent) => boolean },
): TimelinePage {
  const { cursor = null, cluster = null } = query;
  const limit = query.limit ?? DEFAULT_LIMIT;
  const lastId = getLastEventId(state);
  // A cursor may be ahead of this broker's copy, but new events would never reach one that is far in the future.
  const isReset =
    cursor !== null &&
    !(/^\d+$/.test(cursor) && Number(cursor) <= Math.max(lastId, reader.nowMs + CLOCK_SKEW_MS_MAX));
  const afterId = cursor === null || isReset ? null : Number(cursor);
  const matching = (state.timeline ?? []).filter(
    (event) =>
      event.id > (afterId ?? 0) &&
      event.time >= (query.since ?? 0) &&
      (cluster === null || event.cluster === cluster) &&
      reader.isVisible(event),
  );
  if (afterId === null) return { events: matching.slice(-limit), cursor: String(lastId), isReset };
  const events = matching.slice(0, limit);
  const endId = matching.length > limit ? events.at(-1)?.id : Math.max(lastId, afterId);
  return { events, cursor: String(endId), isReset };
}
