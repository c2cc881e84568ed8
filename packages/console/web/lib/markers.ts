import type { Timeline } from '../../src/api-types.ts';

/** Something that happened to a cluster, to be marked in its charts. */
export interface Marker {
  readonly kind: 'failover' | 'switchover' | 'scaling' | 'incident';
  /** Unix milliseconds. `to` equals `from` for a single event, and is `Infinity` while an incident lasts. */
  readonly from: number;
  readonly to: number;
  readonly text: string;
}

/** The name and the design token of each kind. */
export const MARKER_STYLES = {
  failover: { label: 'Failover', color: 'warning' },
  switchover: { label: 'Switchover', color: 'ok' },
  scaling: { label: 'Scaling', color: 'accent' },
  incident: { label: 'Incident', color: 'critical' },
} as const;

const MARKED_EVENTS = [
  ['failover', /^failover$/],
  ['switchover', /^(?:proxy-drained|cluster-balanced)$/],
  ['scaling', /^(?:migration-|shape-(?:requested|cancelled|reached)|nodes-)/],
] as const;

/** Lists the markers of a cluster that reach into the time after `since`, newest first. */
export function listMarkers(timeline: Timeline, cluster: string, since: number): Marker[] {
  const events = timeline.events.flatMap((event): Marker[] => {
    const { type, time, message: text } = event;
    const kind = MARKED_EVENTS.find(([, pattern]) => pattern.test(type))?.[0];
    return kind && event.cluster === cluster ? [{ kind, from: time, to: time, text }] : [];
  });
  const incidents = timeline.incidents.flatMap(
    ({ clusters, startedAt, endedAt, summary }): Marker[] =>
      clusters.includes(cluster)
        ? [{ kind: 'incident', from: startedAt, to: endedAt ?? Infinity, text: summary }]
        : [],
  );
  return [...events, ...incidents]
    .filter(({ to }) => to >= since)
    .toSorted((a, b) => b.from - a.from);
}

/** Selects the markers within `toleranceMs` of a time. */
export function findMarkersAt(
  markers: readonly Marker[],
  time: number,
  toleranceMs: number,
): Marker[] {
  return markers.filter(({ from, to }) => from - toleranceMs <= time && time <= to + toleranceMs);
}
