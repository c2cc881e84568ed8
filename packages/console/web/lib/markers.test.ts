import { expect, it } from 'vitest';

import type { Timeline } from '../../src/api-types.ts';
import { findMarkersAt, listMarkers } from './markers.ts';

it('marks the failovers, drains, scaling and incidents of one cluster that reach into the period', () => {
  const events = [
    { type: 'failover', time: 900, cluster: 'other' },
    { type: 'config-changed', time: 800, cluster: 'shop' },
    { type: 'proxy-drained', time: 750, cluster: 'shop' },
    { type: 'migration-started', time: 700, cluster: 'shop' },
    { type: 'failover', time: 600, cluster: 'shop' },
    { type: 'failover', time: 100, cluster: 'shop' },
  ];
  const incidents = [
    { startedAt: 650, endedAt: null, clusters: ['shop'] },
    { startedAt: 610, endedAt: null, clusters: ['other'] },
    { startedAt: 200, endedAt: 550, clusters: ['shop'] },
    { startedAt: 100, endedAt: 150, clusters: ['shop'] },
  ];
  const markers = listMarkers({ events, incidents } as unknown as Timeline, 'shop', 500);
  expect(markers.map(({ kind, from, to }) => [kind, from, to])).toEqual([
    ['switchover', 750, 750],
    ['scaling', 700, 700],
    ['incident', 650, Infinity],
    ['failover', 600, 600],
    ['incident', 200, 550],
  ]);
  expect(findMarkersAt(markers, 705, 10).map(({ from }) => from)).toEqual([700, 650]);
});
