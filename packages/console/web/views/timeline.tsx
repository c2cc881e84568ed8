import { groupBy } from '@undermoon/runtime';
import type { IncidentView, Timeline } from '../../src/api-types.ts';
import { getServerTime, usePoll } from '../api.ts';
import { Badge, Card, Empty, PageHeader } from '../components/basics.tsx';
import { useFilter } from '../components/filter.tsx';
import { Icon } from '../components/icon.tsx';
import { Loaded, Message } from '../components/shared.tsx';
import { usePage } from '../components/table.tsx';
import {
  capitalize,
  formatAge,
  formatDay,
  formatMoment,
  formatWholeSeconds,
  pluralize,
} from '../lib/format.ts';
import { chooseRange } from '../lib/periods.ts';
import { chartRange, linkTo } from '../route.ts';

type Event = Timeline['events'][number];

/** An incident with its events, oldest first, or a single event that belongs to none. */
interface Entry {
  readonly id: number;
  readonly time: number;
  readonly incident?: IncidentView;
  readonly events: readonly Event[];
}

/** Folds the events under their incidents, newest first. */
export function listEntries({ events, incidents }: Timeline): Entry[] {
  const folded = groupBy(events.toReversed(), ({ incident }) => incident);
  return [
    ...incidents.map((incident) => {
      const { id, startedAt: time } = incident;
      return { id, time, incident, events: folded.get(id) ?? [] };
    }),
    ...(folded.get(null) ?? []).map((event) => ({
      id: event.id,
      time: event.time,
      events: [event],
    })),
  ].toSorted((a, b) => b.time - a.time || b.id - a.id);
}

export function TimelineView() {
  const timeline = usePoll('GET api/events');
  const { matching, controls } = useFilter(
    'Filter events',
    timeline.data ? listEntries(timeline.data) : undefined,
    { Incidents: ({ incident }) => incident !== undefined },
    ({ incident, events }) => [
      incident?.summary ?? null,
      ...events.flatMap(({ message, cluster, actor, type }) => [message, cluster, actor, type]),
    ],
  );
  const { visible, pager } = usePage('Timeline', matching, 100);
  const days = [...groupBy(visible, ({ time }) => formatDay(time))].map(([day, entries]) => (
    <Card key={day} title={day}>
      <EntryList entries={entries} />
    </Card>
  ));
  return (
    <>
      <PageHeader title="Timeline">{controls}</PageHeader>
      <Loaded from={timeline}>
        {() => (days.length > 0 ? days : <Empty icon="pulse" title="No matching events" />)}
      </Loaded>
      {pager}
    </>
  );
}

export function EntryList({ entries, isBrief }: { entries: readonly Entry[]; isBrief?: boolean }) {
  if (entries.length === 0) return <Empty icon="pulse" title="No events yet" />;
  return (
    <ol class={isBrief ? 'events brief' : 'events'}>
      {entries.map(({ id, incident, events }) =>
        incident ? (
          <IncidentItem key={id} incident={incident} events={events} isBrief={isBrief} />
        ) : (
          events.map((event) => <EventItem key={id} event={event} isBrief={isBrief} />)
        ),
      )}
    </ol>
  );
}

function EventItem({ event, isBrief }: { event: Event; isBrief?: boolean | undefined }) {
  const { time, severity, message, cluster, actor } = event;
  return (
    <li>
      <SeverityIcon severity={severity} />
      <p class="grow">
        <Message text={message} />
      </p>
      {!isBrief && (
        <span class="row muted">
          {actor} {cluster !== null && <span class="tag">{cluster}</span>}
        </span>
      )}
      <Time time={time} isBrief={isBrief} />
    </li>
  );
}

function IncidentItem({
  incident,
  events,
  isBrief,
}: {
  incident: IncidentView;
  events: readonly Event[];
  isBrief?: boolean | undefined;
}) {
  const { severity, state, startedAt, clusters, title, effect, resolution } = incident;
  const endedAt = incident.resolvedAt ?? incident.endedAt;
  const tones = { ongoing: severity, mitigated: 'warning', resolved: 'ok' } as const;
  const duration = formatWholeSeconds((endedAt ?? getServerTime()) - startedAt);
  const isInstant = endedAt !== null && endedAt - startedAt < 500;
  const range = chooseRange(getServerTime() - startedAt);
  return (
    <li class="incident">
      <SeverityIcon severity={severity} />
      <div class="grow">
        <div class="row">
          <p class="strong">
            <Message text={title} />
          </p>
          {!isInstant && (
            <Badge tone={tones[state]}>
              {capitalize(state)} {endedAt === null ? 'for' : 'after'} {duration}
            </Badge>
          )}
          {range !== null && clusters[0] !== undefined && (
            <a
              class="link"
              href={linkTo('traffic', clusters[0])}
              onClick={() => (chartRange.value = range)}
            >
              Charts
            </a>
          )}
        </div>
        <dl class="facts">
          <dt>Clients</dt>
          <dd>
            <Message text={effect === 'none' ? 'No effect' : effect} />
          </dd>
          {resolution && (
            <>
              <dt>{state === 'resolved' ? 'Resolution' : 'So far'}</dt>
              <dd>
                <Message text={resolution} />
              </dd>
            </>
          )}
        </dl>
        <details>
          <summary class="muted">{pluralize(events.length, 'event')}</summary>
          <ol class={isBrief ? 'events brief' : 'events'}>
            {events.map((event) => (
              <EventItem key={event.id} event={event} isBrief={isBrief} />
            ))}
          </ol>
        </details>
      </div>
      <Time time={startedAt} isBrief={isBrief} />
    </li>
  );
}

function SeverityIcon({ severity }: Pick<Event, 'severity'>) {
  return (
    <span class={severity} role="img" aria-label={severity}>
      <Icon name={severity} />
    </span>
  );
}

function Time({ time, isBrief }: { time: number; isBrief?: boolean | undefined }) {
  return (
    <time class="muted" dateTime={new Date(time).toISOString()}>
      {isBrief ? formatAge(getServerTime() - time) : formatMoment(time, getServerTime())}
    </time>
  );
}
