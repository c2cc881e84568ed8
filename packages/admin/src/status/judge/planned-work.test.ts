import type { TimelineEvent } from '@undermoon/broker-api/client';
import { expect, it } from 'vitest';

import { createLayout, observeLayout } from '../../../test/reports.ts';
import { DEMO } from '../../../test/snapshots.ts';
import { findBlocker, judgeCluster, MAINTENANCE_EXEMPTIONS } from './health.ts';
import { findPlannedWork } from '../collect/history.ts';
import { findProblems } from './problems.ts';
import type { ProxyStatus, Snapshot } from '../snapshot.ts';

const HEALTHY = observeLayout(createLayout(2));
const FIRST = HEALTHY.proxies[0]!;
const REPLICA = FIRST.nodes.find(({ role }) => role === 'replica')!;

const CREATED = { kind: 'cluster-created' };
const SCALED = { kind: 'shape-requested' };
const DRAINED = { kind: 'proxy-drained', proxy: FIRST.address };
const FAILOVER = { kind: 'failover', severity: 'warning', shard: REPLICA.shard };
const CAUGHT_UP = { kind: 'replica-in-sync', shard: REPLICA.shard };
const NO_LEASE =
  'CLUSTERDOWN Hash slot not served: this proxy cannot confirm that it still owns the slot';

function withFirst(change: Partial<ProxyStatus>): Snapshot {
  return { ...HEALTHY, proxies: HEALTHY.proxies.with(0, { ...FIRST, ...change }) };
}

function syncing(link: string): Snapshot {
  const nodes = FIRST.nodes.map((node) => ({ ...node, isOutOfSync: node === REPLICA }));
  const servers = FIRST.report!.servers.map((server) => ({ ...server, link }));
  return withFirst({ nodes, report: { ...FIRST.report!, servers } });
}

/** The first proxy is drained and down, and the other one has all slots. */
function stopped(change: Partial<ProxyStatus> = {}): Snapshot {
  const proxies = withFirst({ isDrained: true, epoch: null, ...change }).proxies.map(
    (proxy, index) => ({
      ...proxy,
      nodes: proxy.nodes.map((node) => ({ ...node, slotCount: 2 * index * node.slotCount })),
    }),
  );
  return { ...HEALTHY, proxies };
}

function failing(snapshot: Snapshot, error: string, list = 'failures'): Snapshot {
  const failure = {
    shard: 1,
    access: 'writes',
    port: 'cluster',
    address: FIRST.address,
    error,
    since: 0,
  };
  const cluster = { cluster: DEMO, served: [], failures: [], unconfirmed: [], [list]: [failure] };
  return { ...snapshot, service: { clusters: [cluster] } };
}

it.each<[string, string, Snapshot, object[], number]>([
  ['a first sync', 'changing', syncing('sync'), [SCALED], 300],
  ['a sync that does not end', 'unhealthy', syncing('sync'), [SCALED], 600],
  ['a sync that is about to start', 'changing', syncing('connect'), [SCALED], 5],
  ['a sync that does not start', 'unhealthy', syncing('connect'), [SCALED], 30],
  ['a sync without planned work', 'unhealthy', syncing('sync'), [{ kind: 'server-added' }], 5],
  ['a sync after a failure', 'unhealthy', syncing('sync'), [SCALED, { ...FAILOVER, shard: 9 }], 5],
  ['a repair during planned work', 'unhealthy', syncing('sync'), [FAILOVER, SCALED], 5],
  ['planned work after a repair', 'changing', syncing('sync'), [FAILOVER, CAUGHT_UP, SCALED], 5],
  ['a sync that stops writes', 'unhealthy', failing(syncing('sync'), NO_LEASE), [SCALED], 5],
  ['a new cluster without a lease', 'changing', failing(HEALTHY, NO_LEASE), [CREATED], 5],
  ['a new cluster that gets no lease', 'unhealthy', failing(HEALTHY, NO_LEASE), [CREATED], 30],
  ['a new cluster that hangs', 'unhealthy', failing(HEALTHY, 'no reply'), [CREATED], 5],
  ['a new cluster that loses a proxy', 'unhealthy', withFirst({ epoch: null }), [CREATED], 5],
  ['a restart after a drain', 'changing', stopped(), [DRAINED], 300],
  ['a drain after a failure', 'unhealthy', stopped(), [FAILOVER, DRAINED], 5],
  ['a drain after a repair', 'changing', stopped(), [FAILOVER, CAUGHT_UP, DRAINED], 5],
  ['a drained proxy that stays down', 'unhealthy', stopped(), [DRAINED], 600],
  [
    'a drained proxy with slots',
    'unhealthy',
    withFirst({ isDrained: true, epoch: null }),
    [DRAINED],
    5,
  ],
  ['a reboot', 'changing', stopped({ drainedUntil: 900 }), [DRAINED], 800],
  ['a late reboot', 'unhealthy', stopped({ drainedUntil: 60 }), [DRAINED], 60],
  ['a restart without failover', 'unhealthy', { ...stopped(), unreadiness: 'full' }, [DRAINED], 5],
])('judges %s as %s, and lets no wait end', (_, health, observed, events, seconds) => {
  const timeline = events.map((event) => ({ cluster: DEMO, severity: 'info', time: 0, ...event }));
  const plannedWork = [findPlannedWork(timeline as unknown as TimelineEvent[], DEMO)];
  const snapshot = { ...observed, plannedWork, time: seconds * 1000 };
  const problems = findProblems(snapshot);
  expect(judgeCluster(problems, DEMO).health).toBe(health);
  expect(problems.every(({ severity }) => severity === 'info')).toBe(health === 'changing');
  expect(findBlocker({ snapshot, problems }, DEMO, MAINTENANCE_EXEMPTIONS)).not.toBeNull();
});

it('waits for an unconfirmed failure unless it is exempt, for the broker and for the cluster', () => {
  const check = (snapshot: Snapshot, brokerError: string | null = null): string | null =>
    findBlocker(
      { snapshot, problems: findProblems(snapshot), brokerError },
      DEMO,
      MAINTENANCE_EXEMPTIONS,
    );
  expect(check(HEALTHY)).toBeNull();
  expect(check(failing(HEALTHY, 'no reply', 'unconfirmed'))).toContain('no reply');
  expect(check(failing(HEALTHY, 'OOM command not allowed'))).toBeNull();
  expect(check(HEALTHY, 'timeout')).toBe('the broker cannot be queried');
  expect(check({ ...HEALTHY, clusters: [] })).toBe('cluster demo not found');
});
