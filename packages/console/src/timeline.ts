import { findIncidents } from '@undermoon/admin';
import type { TimelineEvent } from '@undermoon/broker-api';

import type { Timeline } from './api-types.ts';

/** Selects the newest `limit` entries of a whole timeline. An entry is an incident, or an event that belongs to none. */
export function buildTimeline(all: readonly TimelineEvent[], limit: number): Timeline {
  const incidents = findIncidents(all);
  const owners = new Map(incidents.flatMap(({ id, events }) => events.map((event) => [event, id])));
  const newestFirst = all.toReversed();
  const getEntry = (event: TimelineEvent): number => owners.get(event) ?? event.id;
  // Routine changes must not push the latest incident out of the overview.
  const latest = incidents.slice(-1).map(({ id }) => id);
  const entries = new Set([...new Set([...latest, ...newestFirst.map(getEntry)])].slice(0, limit));
  return {
    incidents: incidents
      .filter(({ id }) => entries.has(id))
      .map(({ events: _events, ...incident }) => ({ ...incident, effect: incident.effect.summary }))
      .toReversed(),
    events: newestFirst
      .filter((event) => entries.has(getEntry(event)))
      .map((event) => {
        const { id, time, kind: type, severity, cluster, actor, message } = event;
        return {
          id,
          time,
          type,
          severity,
          cluster,
          actor,
          message,
          incident: owners.get(event) ?? null,
        };
      }),
  };
}
