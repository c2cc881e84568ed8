import { findIncidents } from '@undermoon/admin';
import type { TimelineEvent } from '@undermoon/broker-api';

import type { Timeline } from './api-types.ts';

const PINNED_MAX = 3;
const PIN_RANKS = { resolved: 0, mitigated: 1, ongoing: 2 };

/** Selects the pinned incidents and the newest `limit` entries of a whole timeline. An entry is an incident, or an event that belongs to none. */
export function buildTimeline(all: readonly TimelineEvent[], limit: number): Timeline {
  const incidents = findIncidents(all);
  const owners = new Map(incidents.flatMap(({ id, events }) => events.map((event) => [event, id])));
  const newestFirst = all.toReversed();
  const getEntry = (event: TimelineEvent): number => owners.get(event) ?? event.id;
  // Pin the incidents that matter most. Routine changes and harmless incidents must not push these out of the
  // overview.
  const pinned = incidents
    .filter(({ severity, state }) => severity === 'critical' || state === 'mitigated')
    .toSorted((a, b) => PIN_RANKS[a.state] - PIN_RANKS[b.state])
    .slice(-PINNED_MAX)
    .map(({ id }) => id);
  const entries = new Set([...pinned, ...[...new Set(newestFirst.map(getEntry))].slice(0, limit)]);
  return {
    incidents: incidents
      .filter(({ id }) => entries.has(id))
      .map(({ events: _events, ...incident }) => ({
        ...incident,
        effect: incident.effect.summary,
        isPinned: pinned.includes(incident.id),
      }))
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
