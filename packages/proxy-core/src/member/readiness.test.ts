import { deriveDeadlines } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';
import type { ControlState } from './member-state.ts';
import { acceptsClients } from './readiness.ts';

const NOW_MS = 60_000;
const SYNCING = { mode: 'replica', link: 'sync' };

it.each([
  ['has only a replica that is syncing', NOW_MS - 4000, SYNCING, true],
  ['has a serving master, but no coordinator', 0, { mode: 'lease', link: 'none' }, true],
  ['has a connected replica, but no coordinator', 0, { mode: 'replica', link: 'connected' }, true],
  ['runs under coordinators of 0.6, which send no heartbeats', null, SYNCING, true],
  ['is cut off from the coordinators and its peers', 0, { mode: 'waiting', link: 'none' }, false],
])('judges a proxy that %s', (_, heartbeatAt, server, expected) => {
  const state = {
    heartbeatAt,
    options: { clock: { monotonicMs: () => NOW_MS } },
    deadlines: { current: deriveDeadlines() },
    replication: { statuses: () => [{ ...server, desired: { peers: [{}] } }] },
    table: { clusterName: 'demo', config: {} },
  };
  expect(acceptsClients(state as unknown as ControlState)).toBe(expected);
});
