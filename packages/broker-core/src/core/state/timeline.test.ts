import type { TimelineEvent, TimelineQuery } from '@undermoon/broker-api';
import { TIMELINE_EVENTS_MAX } from '@undermoon/broker-api/internal';
import { expect, test } from 'vitest';
import { emptyStore, type StoreState } from './model.ts';
import { getLastEventId, readTimeline, withEvents } from './timeline.ts';

function append(
  start: StoreState,
  count: number,
  getFields: (n: number) => Partial<TimelineEvent>,
): StoreState {
  let state = start;
  for (let n = 0; n < count; n++) {
    const id = getLastEventId(state) + 1;
    const base = { id, time: id, kind: 'failover', message: '', epoch: 1, actor: null };
    state = withEvents(state, [
      { ...base, severity: 'info', cluster: 'a', proxy: null, ...getFields(n) },
    ]);
  }
  return state;
}

const EMPTY = emptyStore(false);

test.each<[string, (n: number) => Partial<TimelineEvent>]>([
  ['a flapping proxy', (n) => ({ proxy: 'flapping:1', kind: `kind-${n % 8}` })],
  ['a script that changes users', () => ({ kind: 'user-set' })],
  ['many flapping replicas', (n) => ({ proxy: `host:${n % 300}`, kind: 'replica-in-sync' })],
])('%s does not evict other history', (_name, getFields) => {
  const history = append(EMPTY, 100, (n) => ({ proxy: `old:${n}` }));
  const { timeline = [] } = append(history, 3000, getFields);
  expect(timeline.length).toBeLessThanOrEqual(TIMELINE_EVENTS_MAX);
  expect(timeline.slice(0, 100)).toEqual(history.timeline);
  expect(timeline.at(-1)?.id).toBe(3100);
});

test('a flood in one cluster does not evict the history of another', () => {
  const history = append(EMPTY, 100, (n) => ({ proxy: `old:${n}`, kind: 'kind-0' }));
  const flood = (n: number) => ({ cluster: 'b', proxy: `host:${n % 300}`, kind: `kind-${n % 8}` });
  expect(append(history, 1500, flood).timeline?.slice(0, 100)).toEqual(history.timeline);
});

test('minor events of a proxy do not evict its forced failover', () => {
  const history = append(EMPTY, 1, () => ({ proxy: 'host:1', severity: 'critical' }));
  const { timeline } = append(history, 1100, () => ({ proxy: 'host:1', kind: 'proxy-drained' }));
  expect(timeline?.[0]?.severity).toBe('critical');
});

test('evicts the oldest events if no group exceeds its share', () => {
  const { timeline = [] } = append(EMPTY, 1001, (n) => ({ kind: `kind-${n}` }));
  expect([timeline.length, timeline[0]?.id]).toEqual([950, 52]);
});

test.each<[TimelineQuery, number[], string, boolean]>([
  [{ limit: 2 }, [5, 6], '6', false],
  [{ cursor: '1', limit: 2 }, [2, 3], '3', false],
  [{ cursor: '1', cluster: 'a' }, [3, 5], '6', false],
  [{ since: 5 }, [5, 6], '6', false],
  // From a broker that had more events.
  [{ cursor: '9' }, [], '9', false],
  [{ cursor: '999999', limit: 1 }, [6], '6', true],
  [{ cursor: 'nonsense', limit: 1 }, [6], '6', true],
])('reads %o', (query, ids, cursor, isReset) => {
  const state = append(EMPTY, 6, (n) => ({ cluster: n % 2 === 0 ? 'a' : 'b' }));
  const page = readTimeline(state, query, { nowMs: 10, isVisible: () => true });
  expect({ ...page, events: page.events.map(({ id }) => id) }).toEqual({
    events: ids,
    cursor,
    isReset,
  });
});
