import type { TimelineEvent } from '@undermoon/broker-api/client';
import { DEFAULT_CLUSTER_CONFIG, type Durability } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { DEMO, healthyCluster, listFaults } from '../../../test/snapshots.ts';
import { listDataLosses } from '../collect/history.ts';
import { findProblems } from './problems.ts';
import type { Snapshot } from '../snapshot.ts';

type Event = Partial<TimelineEvent>;

const FAILOVER: Event = { kind: 'failover', severity: 'warning' };
const RESTART: Event = { kind: 'master-restarted', severity: 'critical' };

function observe(events: Event[], durability: Durability = 'async', time = 0): Snapshot {
  const timeline = events.map((event) => ({ time: 0, cluster: DEMO, ...event }) as TimelineEvent);
  const config = { ...DEFAULT_CLUSTER_CONFIG, durability };
  const dataLosses = listDataLosses(timeline, { name: DEMO, config });
  return { ...healthyCluster(), time, dataLosses };
}

it.each<[Event[], Durability, string[]]>([
  [[FAILOVER, FAILOVER], 'async', ['info']],
  [[FAILOVER], 'replicated', []],
  [[{ ...FAILOVER, severity: 'critical' }], 'replicated', ['warning']],
  [[{ kind: 'cluster-balanced', severity: 'info' }], 'async', []],
  [[{ kind: 'failover-blocked', severity: 'critical' }], 'async', []],
  [[RESTART, FAILOVER], 'async', ['warning', 'info']],
  [[{ ...RESTART, cluster: 'other' }], 'async', []],
])('rates %j with %s durability as %j', (events, durability, severities) => {
  const snapshot = observe(events, durability);
  expect(findProblems(snapshot).map(({ severity }) => severity)).toEqual(severities);
  expect(listFaults(snapshot)).toEqual([]);
});

it('reports the latest loss for an hour', () => {
  const events = [RESTART, { ...RESTART, time: 60_000 }];
  expect(findProblems(observe(events, 'async', 60_000))[0]?.message).toMatch(/^at \S+T00:01:00Z, /);
  expect(findProblems(observe(events, 'async', 3_660_000))).toEqual([]);
});
