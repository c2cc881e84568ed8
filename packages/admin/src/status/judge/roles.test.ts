import type { RoleStatus } from '@undermoon/broker-api/client';
import { UNTRACKED, type ClusterMeta } from '@undermoon/cluster-meta';
import { createReport } from '@undermoon/testkit/reports';
import { expect, it } from 'vitest';

import { createLayout, NO_FAILURES } from '../../../test/reports.ts';
import { DEMO } from '../../../test/snapshots.ts';
import { MonitorState } from '../../monitor/monitor-state.ts';
import type { Layout } from '../collect/metadata.ts';
import { toObservation } from '../collect/observe.ts';
import { formatOutage } from '../describe/shard-texts.ts';
import type { Replication } from '../snapshot.ts';
import type { MonitorView } from '../view.ts';
import { getProxyHealth } from './conditions.ts';
import { judgeCluster } from './health.ts';
import { findMargin } from './margin.ts';

const PRIMARY = createLayout(2);

const STANDBY: Layout = {
  ...PRIMARY,
  clusters: new Map([[DEMO, { config: { role: 'standby' } } as ClusterMeta]]),
  proxies: PRIMARY.proxies.map((proxy) => ({
    ...proxy,
    isStandby: true,
    nodes: proxy.nodes.map((node) => ({ ...node, sync: UNTRACKED })),
  })),
};

const ROLE = {
  cluster: DEMO,
  role: 'standby',
  isRunning: true,
  lagMs: 400,
  report: { phase: 'following', missingReplicas: 0, error: null },
} as RoleStatus;

const LINKED: Replication = { role: 'replica', masterAddress: 'runner:6007', isLinkUp: true };

/** The proxies have no slots and report no servers. With `servers`, those are queried directly, as by `getStatus`. */
function observe(
  state: MonitorState,
  time: number,
  { layout = STANDBY, roles = [ROLE] } = {},
  servers?: Record<string, Replication | null>,
): MonitorView {
  const controlPlane = { members: [], failureQuorum: 1, usesSpares: false, etcd: null };
  state.setMetadata(layout, { ...NO_FAILURES, roles, controlPlane }, 0);
  for (const proxy of layout.proxies) {
    const { address, nodes } = proxy;
    const direct = { requiresAuth: false, tlsProblem: null, isAtMaxClients: false, usage: null };
    const queried = nodes.map((node) => {
      const { [node.address]: replication = LINKED } = servers ?? {};
      return [node.address, { ...direct, replication }] as const;
    });
    state.finishPoll(address, {
      ...toObservation({ ...createReport(proxy, {}), coveredSlots: 0, servers: [] }),
      ...(servers && { queriedServers: new Map(queried) }),
    });
    state.service.record(address, time, [{ port: 'cluster', address, error: null, backends: [] }]);
  }
  return state.createView(time, 1000)!;
}

const countReplicas = ({ snapshot }: MonitorView) =>
  findMargin(snapshot!)?.components.find(({ kind }) => kind === 'replica');

it.each([undefined, {}])('finds nothing wrong with a working standby (servers: %j)', (servers) => {
  const state = new MonitorState();
  observe(state, 0, {}, servers);
  const view = observe(state, 10_000, {}, servers);
  expect(view.problems.filter(({ cluster }) => cluster === DEMO)).toMatchObject([
    { code: 'CLUSTER_STANDBY', severity: 'info' },
  ]);
  expect(formatOutage(view.clusters[0]!)).toBeNull();
  expect(countReplicas(view)).toMatchObject({ up: 2, total: 2, isRedundant: true });
  expect(view.snapshot!.proxies.map(getProxyHealth)).toEqual(['ok', 'ok']);
});

it.each<[Replication | null, string]>([
  [null, 'Redis down'],
  [{ ...LINKED, isLinkUp: false }, 'replica out of sync'],
  [{ role: 'master', masterAddress: null, isLinkUp: false }, 'replica out of sync'],
])("shows a standby's replica in the state %j", (replication, health) => {
  const view = observe(new MonitorState(), 0, {}, { '10.0.0.1:7002': replication });
  expect(countReplicas(view)).toMatchObject({ up: 1, total: 2, isRedundant: false });
  expect(view.snapshot!.proxies.map(getProxyHealth)).toEqual([health, 'ok']);
});

it('vouches for no replica that it has not queried while some do not follow', () => {
  const roles = [{ ...ROLE, report: { ...ROLE.report!, missingReplicas: 1 } }];
  const view = observe(new MonitorState(), 0, { roles });
  expect(countReplicas(view)).toMatchObject({ up: 0, isRedundant: false });
  expect(view.problems).toContainEqual(expect.objectContaining({ code: 'STANDBY_BEHIND' }));
});

it('gives the proxies time to apply a promotion, but not for ever', () => {
  const state = new MonitorState();
  const judge = (time: number, layout: Layout, roles: RoleStatus[]) =>
    judgeCluster(observe(state, time, { layout, roles }).problems, DEMO).health;
  expect(judge(0, STANDBY, [ROLE])).toBe('healthy');
  expect(judge(10_000, STANDBY, [])).toBe('healthy');
  expect(judge(11_000, PRIMARY, [])).toBe('changing');
  expect(judge(15_000, PRIMARY, [])).toBe('unhealthy');
});
