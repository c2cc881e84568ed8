import type { ProblemEvent, TimelineEvent } from '@undermoon/broker-api';
import { expect, test } from 'vitest';
import { emptyStore } from './model.ts';
import { selectNewProblems, withEvents } from './timeline.ts';

function createEvent(startedAt: number, durationMs: number | null): ProblemEvent & TimelineEvent {
  const kind = durationMs === null ? 'problem-started' : 'problem-ended';
  const problem = { code: 'SERVER_BUSY', subject: 'h:1', startedAt, durationMs };
  const common = { id: startedAt, time: startedAt, cluster: null, proxy: null, actor: null };
  return { ...common, kind, severity: 'info', message: '', epoch: 0, problem };
}

test('records a problem once although two brokers submit it', () => {
  const state = withEvents(emptyStore(false), [createEvent(100, null)]);
  const [end, next] = [createEvent(101, 50), createEvent(200, null)];
  const late = createEvent(100, 52);
  expect(selectNewProblems(state, [createEvent(101, null), end, late, next, late])).toEqual([
    end,
    next,
  ]);
});

test('evicts problems before other events', () => {
  const events = Array.from({ length: 2000 }, (_, n) => ({
    ...createEvent(n, 1),
    ...(n < 600 && { kind: 'failover' }),
  }));
  expect(withEvents(emptyStore(false), events).timeline?.slice(0, 600)).toEqual(
    events.slice(0, 600),
  );
});

test('never evicts the end of a problem before its start', () => {
  const events = Array.from({ length: 1001 }, (_, n): TimelineEvent => {
    if (n >= 160) return { ...createEvent(n, 1), kind: 'failover', proxy: `h:${n}` };
    if (n % 2 === 1) return createEvent(n, 1);
    return { ...createEvent(n, null), severity: n % 4 === 0 ? 'warning' : 'critical' };
  });
  expect(withEvents(emptyStore(false), events).timeline).toEqual(events.slice(51));
});

test('does not show a new cluster the problems of a former one with its name', () => {
  const created = { ...createEvent(100, 0), kind: 'cluster-created', problem: undefined };
  const state = withEvents(emptyStore(false), [{ ...created, cluster: 'a' }]);
  const former = { ...createEvent(50, 40), cluster: 'a' };
  const own = { ...createEvent(110, null), cluster: 'a' };
  expect(selectNewProblems(state, [former, own])).toEqual([own]);
});
