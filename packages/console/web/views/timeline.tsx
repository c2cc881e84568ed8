import { useSignal } from '@preact/signals';

import type { Timeline } from '../../src/api-types.ts';
import { getServerTime, usePoll } from '../api.ts';
import { Card, Empty, PageHeader, Segmented } from '../components/basics.tsx';
import { Icon } from '../components/icon.tsx';
import { Loaded, Message, Search } from '../components/shared.tsx';
import { formatAge, formatDay, formatTime } from '../lib/format.ts';
import { groupBy, matchesSearch } from '../lib/text.ts';

const FILTERS = [
  [false, 'All'],
  [true, 'Problems'],
] as const;

export function TimelineView() {
  const timeline = usePoll('GET api/events');
  const search = useSignal('');
  const onlyProblems = useSignal(false);
  const renderDays = ({ events }: Timeline) => {
    const matching = events
      .filter(({ severity }) => !onlyProblems.value || severity !== 'info')
      .filter(({ message, cluster, actor, type }) =>
        matchesSearch(search.value, [message, cluster, actor, type]),
      );
    if (matching.length === 0) return <Empty icon="pulse" title="No matching events" />;
    return groupBy(matching, ({ time }) => formatDay(time)).map(([day, ofDay]) => (
      <Card key={day} title={day}>
        <EventList events={ofDay} />
      </Card>
    ));
  };
  return (
    <>
      <PageHeader title="Timeline">
        <span class="grow" />
        <Search label="Filter events" value={search} />
        <Segmented
          label="Show"
          options={FILTERS}
          value={onlyProblems.value}
          onChange={(value) => (onlyProblems.value = value)}
        />
      </PageHeader>
      <Loaded from={timeline}>{renderDays}</Loaded>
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
