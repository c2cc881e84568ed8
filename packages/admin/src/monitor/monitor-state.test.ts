import type { Epoch, NodeAddress, NodeMeta } from '@undermoon/cluster-meta';
import { createReport, createTraffic, type ReportChange } from '@undermoon/testkit/reports';
import { expect, it } from 'vitest';

import { createLayout, NO_FAILURES } from '../../test/reports.ts';
import type { Assignment, Layout } from '../status/collect/metadata.ts';
import { NO_REPLY, toObservation } from '../status/collect/observe.ts';
import { MonitorState } from './monitor-state.ts';
import type { MonitorView } from '../status/view.ts';

/** Returns the changes to the report of the proxy with this index, or `null` if it is down. */
type Replies = (index: number) => ReportChange | null;

/** Plays the part of `ClusterMonitor`. */
class Driver {
  readonly state = new MonitorState();
  layout: Layout;

  constructor(layout: Layout) {
    this.layout = layout;
    this.change(layout);
    while (this.reply(this.state.startRequiredPolls()).length > 0);
  }

  change(layout: Layout): void {
    this.layout = layout;
    this.state.setMetadata(layout, NO_FAILURES, this.state.observedEpoch);
  }

  reply(addresses: NodeAddress[], replies: Replies = () => ({})): NodeAddress[] {
    for (const [index, proxy] of this.layout.proxies.entries()) {
      if (!addresses.includes(proxy.address)) continue;
      const change = replies(index);
      const observation = change === null ? NO_REPLY : toObservation(createReport(proxy, change));
      this.state.finishPoll(proxy.address, observation);
    }
    return addresses;
  }

  round(replies?: Replies, time = 0): MonitorView {
    this.reply(this.state.startRound(), replies);
    return this.state.createView(time, 1000)!;
  }
}

function withEpoch(layout: Layout, epoch: number): Layout {
  return {
    ...layout,
    epoch,
    proxies: layout.proxies.map((proxy) => ({ ...proxy, desiredEpoch: epoch })),
  };
}

const listCodes = ({ problems }: MonitorView): string[] => problems.map(({ code }) => code);

it('derives rates from the clocks of the proxies, and percentiles from merged histograms', () => {
  const [cluster] = new Driver(createLayout(2)).round((index) =>
    index === 0
      ? { uptimeMs: 2000, traffic: createTraffic(1960, 1), errors: { redirect: 50, oom: 8 } }
      : { uptimeMs: 500, traffic: createTraffic(10, 100) },
  ).clusters;
  expect(cluster).toMatchObject({
    keyCount: 20,
    traffic: { opsPerSecond: 975, errorsPerSecond: 4, p99Ms: 75 },
    shards: [
      { id: 1, traffic: { opsPerSecond: 980, p50Ms: 0.75 }, replicas: [{ host: 'host-2' }] },
      { id: 2, traffic: { opsPerSecond: 20, p50Ms: 75 } },
    ],
  });
});

it.each<[string, ReportChange | null]>([
  ['a restart', { bootId: 'new', uptimeMs: 2000, traffic: createTraffic(5000) }],
  ['a reset of the counters', { uptimeMs: 2000, traffic: createTraffic(5) }],
  ['an outage', null],
])('shows no rate across %s', (_, change) => {
  const driver = new Driver(createLayout(2));
  driver.round(() => ({ uptimeMs: 1000, traffic: createTraffic(100) }));
  expect(driver.round(() => change).clusters[0]?.traffic).toBeNull();
});

it('polls 100 proxies per round, each in turn, and skips one that has not replied yet', () => {
  const driver = new Driver(createLayout(300, 'h'));
  const [frozen, ...first] = driver.state.startRound();
  driver.reply(first);
  const rounds = [1, 2, 3, 4].map(() => driver.reply(driver.state.startRound()));
  expect(rounds.map(({ length }) => length)).toEqual([100, 100, 100, 100]);
  expect(new Set([...first, ...rounds.slice(0, 2).flat()]).size).toBe(299);
  expect(rounds.flat()).not.toContain(frozen);
  expect(driver.round()).toMatchObject({ pollIntervalMs: 3000, problems: [] });
});

it('polls a proxy with a problem again in the next round', () => {
  const driver = new Driver(createLayout(300, 'h'));
  expect(listCodes(driver.round((index) => (index === 0 ? null : {})))).toEqual([
    'PROXY_UNREACHABLE',
  ]);
  expect(listCodes(driver.round())).toEqual([]);
});

it('polls the proxies whose roles have changed at once, except those that are down', () => {
  const driver = new Driver(createLayout(4));
  driver.round((index) => (index === 0 ? null : {}));
  const proxies = driver.layout.proxies.map((proxy, index): Assignment => {
    const role = index === 0 ? 'replica' : 'master';
    return index > 1 ? proxy : { ...proxy, nodes: proxy.nodes.map((node) => ({ ...node, role })) };
  });
  driver.change({ ...driver.layout, proxies });
  expect(driver.state.startRequiredPolls()).toEqual(['10.0.0.2:6001']);
});

it.each([
  ['has', 5],
  ['lacks', 4],
])('raises no alarm for three seconds of a role change if a proxy %s the metadata', (_, epoch) => {
  const driver = new Driver(createLayout(2));
  const oldServers = driver.layout.proxies.map((proxy) => createReport(proxy).servers);
  const proxies = driver.layout.proxies.map((proxy, index): Assignment => {
    const role = index === 0 ? 'replica' : 'master';
    return { ...proxy, nodes: proxy.nodes.map((node) => ({ ...node, role })) };
  });
  driver.change({ ...driver.layout, proxies });
  driver.reply(driver.state.startRequiredPolls());
  const isAlarmedAt = (time: number): boolean =>
    driver
      .round((index) => ({ epoch: epoch as Epoch, servers: oldServers[index]! }), time)
      .problems.some(({ severity }) => severity !== 'info');
  expect([10_000, 12_999, 13_000].map(isAlarmedAt)).toEqual([false, false, true]);
});

it('gives coordinators one poll to deliver a new epoch', () => {
  const driver = new Driver(createLayout(2));
  driver.change(withEpoch(driver.layout, 6));
  const replies: Replies = (index) => (index === 0 ? { epoch: 5 as Epoch } : {});
  expect(listCodes(driver.round(replies))).toEqual([]);
  expect(listCodes(driver.round(replies))).toEqual(['PROXY_BEHIND']);
});

it('reports the broker as behind only if it still is after the proxies were polled', () => {
  const driver = new Driver(createLayout(2));
  const replies: Replies = () => ({ epoch: 6 as Epoch });
  expect(listCodes(driver.round(replies))).toEqual([]);
  driver.change(driver.layout);
  expect(listCodes(driver.round(replies))).toEqual(['METADATA_LOST']);
});

it('keeps measuring while the broker is unreachable, and promises no failover', () => {
  const driver = new Driver(createLayout(2));
  driver.state.brokerError = 'connection refused';
  const view = driver.round((index) => {
    const servers = createReport(driver.layout.proxies[index]!).servers.map((server) => ({
      ...server,
      slotCount: server.role === 'master' ? 8192 : 0,
    }));
    return { uptimeMs: 1000, traffic: createTraffic(7), servers };
  });
  expect(listCodes(view)).toEqual(['BROKER_UNREACHABLE']);
  expect(view.clusters[0]?.traffic?.opsPerSecond).toBe(14);
  expect(driver.round((index) => (index === 0 ? null : {})).problems).toMatchObject([
    { code: 'SLOTS_DOWN' },
    { code: 'BROKER_UNREACHABLE' },
    { code: 'PROXY_UNREACHABLE', remediation: null },
  ]);
});

it('estimates the time left of a migration, and starts over after a pause', () => {
  const layout = createLayout(2);
  const [source, other] = layout.proxies as [Assignment, Assignment];
  const [master, replica] = source.nodes as [NodeMeta, NodeMeta];
  const [from, to] = [master.address, other.nodes[0]!.address];
  const tag = { kind: 'migrating', meta: { srcNodeAddress: from, dstNodeAddress: to } };
  const slots = [{ ...master.slots[0], tag }] as unknown as NodeMeta['slots'];
  const nodes = [{ ...master, slots }, replica];
  const driver = new Driver({ ...layout, proxies: [{ ...source, nodes }, other] });
  const estimate = (seconds: number, done: number, state = 'copying'): unknown => {
    const progress = { from, to, state, done, keys: 0, bytes: 0, lagBytes: 0 };
    const migrations = [{ ...progress, attempt: 1, follows: 'writes', sourceKeys: 0, problem: '' }];
    const view = driver.round(() => ({ migrations }), seconds * 1000);
    return view.clusters[0]?.migrations[0]?.secondsLeft;
  };
  expect([estimate(0, 0.125), estimate(10, 0.25)]).toEqual([null, 60]);
  expect([estimate(20, 0.25, 'paused'), estimate(90, 0.25), estimate(100, 0.5)]).toEqual([
    null,
    null,
    20,
  ]);
});

it('notes a change of health until the next view', () => {
  const driver = new Driver(createLayout(2));
  const poll = (replies: Replies): boolean => {
    driver.state.createView(0, 1000);
    driver.reply(driver.state.startRound(), replies);
    return driver.state.hasHealthChanged;
  };
  const [up, down] = [() => ({}), () => null];
  expect([up, down, down, up].map(poll)).toEqual([false, true, false, true]);
});
