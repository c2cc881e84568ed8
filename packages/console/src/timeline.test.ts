import type { TimelineEvent } from '@undermoon/broker-api';
import { expect, it } from 'vitest';

import { buildTimeline } from './timeline.ts';

function createEvent(minute: number, fields: Partial<TimelineEvent>): TimelineEvent {
  const base = { kind: 'config-changed', severity: 'info', message: 'Changed.' } as const;
  const place = { cluster: 'shop', proxy: null, actor: null, epoch: 1 };
  return { id: minute, time: minute * 60_000, ...base, ...place, ...fields };
}

it('pins a failover behind newer changes and harmless incidents', () => {
  const problem = { code: 'REPLICA_LAGGING', subject: 'h2:6379', startedAt: 3_600_000 };
  const events = [
    createEvent(1, { kind: 'failover', proxy: 'h1:7001', host: 'h1', shard: 1 }),
    createEvent(60, { kind: 'problem-started', problem: { ...problem, durationMs: null } }),
    createEvent(61, { kind: 'problem-ended', problem: { ...problem, durationMs: 60_000 } }),
    createEvent(70, {}),
  ];
  const timeline = buildTimeline(events, 2);
  expect(timeline.incidents).toMatchObject([
    { id: 60, isPinned: false },
    { id: 1, isPinned: true, hosts: ['h1'] },
  ]);
  expect(timeline.events.map(({ id }) => id)).toEqual([70, 61, 60, 1]);
});
