import { groupBy } from '@undermoon/runtime';
import type { Timeline } from '../../src/api-types.ts';
import { getServerTime, usePoll } from '../api.ts';
import { Card, Empty, PageHeader } from '../components/basics.tsx';
import { useFilter } from '../components/filter.tsx';
import { Icon } from '../components/icon.tsx';
import { Loaded, Message } from '../components/shared.tsx';
import { usePage } from '../components/table.tsx';
import { formatAge, formatDay, formatTime } from '../lib/format.ts';

export function TimelineView() {
  const timeline = usePoll('GET api/events');
  const { matching, controls } = useFilter(
    'Filter events',
    timeline.data?.events,
    { Problems: ({ severity, type }) => severity !== 'info' || type === 'problem-ended' },
    ({ message, cluster, actor, type }) => [message, cluster, actor, type],
  );
  const { visible, pager } = usePage('Timeline', matching, 100);
  const days = [...groupBy(visible, ({ time }) => formatDay(time))].map(([day, events]) => (
    <Card key={day} title={day}>
      <EventList events={events} />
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

export function EventList({ events, isBrief }: { events: Timeline['events']; isBrief?: boolean }) {
  if (events.length === 0) return <Empty icon="pulse" title="No events yet" />;
  return (
    <ol class={isBrief ? 'events brief' : 'events'}>
      {events.map(({ id, time, severity, message, cluster, actor }) => (
        <li key={id}>
          <span class={severity} role="img" aria-label={severity}>
            <Icon name={severity} />
          </span>
          <p class="grow">
            <Message text={message} />
          </p>
          {!isBrief && (
            <span class="row muted">
              {actor} {cluster !== null && <span class="tag">{cluster}</span>}
            </span>
          )}
          <time class="muted" dateTime={new Date(time).toISOString()}>
            {isBrief ? formatAge(getServerTime() - time) : formatTime(time)}
          </time>
        </li>
      ))}
    </ol>
  );
}
