import { describe, expect, it } from 'vitest';

import { parseMigrationProgress, findMigrationProgress } from '../migrations/migration-progress.ts';
import {
  findBrokerProblem,
  findCoordinatorProblem,
  getProxyHealth,
  getCompletedFraction,
  findAvailabilityProblems,
  describeMassFailures,
  getRunningMigrations,
  findClusterProblems,
  describeFailedProxy,
  type NodeStatus,
  type ProxyStatus,
  type Snapshot,
} from './snapshot.ts';
import { address, DEMO, failedOver, healthyCluster } from '../../test/snapshots.ts';

/** The whole cluster with one proxy, or one Redis server, changed. */
function withProxy(
  index: number,
  change: Partial<ProxyStatus>,
  nodeIndex = -1,
  node: Partial<NodeStatus> = {},
) {
  const cluster = healthyCluster();
  const proxies = cluster.proxies.map((proxy, at) => {
    if (at !== index) return proxy;
    const nodes = proxy.nodes.map((old, i) => (i === nodeIndex ? { ...old, ...node } : old));
    return { ...proxy, nodes, ...change };
  });
  return { ...cluster, proxies };
}

describe('findClusterProblems', () => {
  it('has none for whole clusters, whatever free and failed proxies are like', () => {
    expect(findClusterProblems(healthyCluster(), DEMO)).toEqual([]);
    expect(findClusterProblems(failedOver(), DEMO)).toEqual([]);
    expect(findClusterProblems(withProxy(2, { epoch: null, coveredSlots: null }), DEMO)).toEqual(
      [],
    );
  });

  it('names a cluster that is not there', () => {
    expect(findClusterProblems({ ...healthyCluster(), proxies: [] }, DEMO)).toEqual([
      'there is no cluster demo',
    ]);
  });

  it.each([
    [{ epoch: null }, 'proxy h:1 does not answer', 'no answer'],
    [{ isFailed: true }, 'proxy h:1 is marked as failed', 'failed'],
    [{ epoch: 4 }, 'proxy h:1 has metadata of epoch 4, not yet 5', 'behind'],
    [{ coveredSlots: 8192 }, 'proxy h:1 knows the owners of 8192 of 16384 slots', 'not serving'],
    [{ coveredSlots: null }, 'proxy h:1 knows the owners of 0 of 16384 slots', 'not serving'],
    [
      { coveredSlots: null, asksPassword: true },
      'proxy h:1 asks for a password: UNDERMOON_PASSWORD',
      'asks for password',
    ],
    [
      { replicaAddress: address('h:91'), isReplicaAddressUp: false },
      'proxy h:1 does not answer at its replica_address h:91',
      'no replica address',
    ],
  ] as const)('proxy %j', (change, problem, health) => {
    const snapshot = withProxy(0, change);
    expect(findClusterProblems(snapshot, DEMO)).toEqual([problem]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe(health);
  });

  it.each([
    [0, null, 'Redis server h:11 does not answer'],
    [
      0,
      { role: 'replica', masterAddress: 'h:22', isLinkUp: true },
      'Redis server h:11 is still a replica, not a master',
    ],
    [
      1,
      { role: 'master', masterAddress: null, isLinkUp: false },
      'Redis server h:12 is still a master, not a replica',
    ],
    [
      1,
      { role: 'replica', masterAddress: 'h:99', isLinkUp: true },
      'Redis server h:12 follows h:99, not h:21',
    ],
    [
      1,
      { role: 'replica', masterAddress: 'h:21', isLinkUp: false },
      'Redis server h:12 is not yet in sync with h:21',
    ],
  ] as const)('Redis server %i %j', (index, replication, problem) => {
    const snapshot = withProxy(0, {}, index, { replication });
    expect(findClusterProblems(snapshot, DEMO)).toEqual([problem]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('replica out of sync');
  });

  it('tells of a replica that could not take over yet', () => {
    const snapshot = withProxy(0, {}, 1, { isUnsure: true });
    expect(findClusterProblems(snapshot, DEMO)).toEqual([
      'Redis server h:12 was not seen complete yet, so it could not take over',
    ]);
  });

  it('tells of a replica that is connected and receives nothing', () => {
    expect(findClusterProblems(withProxy(0, {}, 1, { behindMs: 10_000 }), DEMO)).toEqual([]);
    const snapshot = withProxy(0, {}, 1, { behindMs: 22_100 });
    expect(findClusterProblems(snapshot, DEMO)).toEqual([
      'Redis server h:12 lacks what h:21 wrote in the last 22 s, so it could not take over: ' +
        'look at the network between them, and at its load',
    ]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('replica out of sync');
  });

  it.each([
    [0, '; "undermoon proxy drain h:1" has the replicas take over until then'],
    [1, ''],
  ])('Redis server %i that cannot write to its disk', (index, advice) => {
    const snapshot = withProxy(0, {}, index, { failsToSave: true });
    expect(findClusterProblems(snapshot, DEMO)).toEqual([
      `Redis server h:1${index + 1} fails to write its data to the disk, and may refuse writes: make room there${advice}`,
    ]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('fails to save');
  });

  it('tells of a master that is full, which does not keep the cluster from being whole', () => {
    const snapshot = withProxy(0, {}, 0, { isFull: true });
    expect(findClusterProblems(snapshot, DEMO)).toEqual([
      'Redis server h:11 has used up its maxmemory, and refuses writes: raise it there, remove keys, ' +
        'or give the cluster more nodes ("undermoon cluster scale demo")',
    ]);
    expect(findAvailabilityProblems(snapshot, DEMO)).toEqual([]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('memory full');
    expect(findClusterProblems(withProxy(0, {}, 1, { isFull: true }), DEMO)).toEqual([]);
  });

  it('tells of a broker with older metadata than proxies have', () => {
    expect(findBrokerProblem(healthyCluster())).toBeNull();
    expect(
      findBrokerProblem({ ...healthyCluster(), differences: ['h:1 is in cluster demo'] }),
    ).toMatch(/changes nothing, .*: h:1 is in cluster demo\. Create no cluster/);
    expect(findBrokerProblem({ ...healthyCluster(), epoch: 4 })).toBe(
      "proxy h:1 and 2 more had newer metadata (epoch 5) and refuses the broker's; " +
        '"undermoon recover" has the broker learn from its proxies',
    );
  });

  it('tells why the broker keeps no changes', () => {
    const unreadiness = 'the broker cannot save its metadata: make room on its disk';
    expect(findBrokerProblem({ ...healthyCluster(), unreadiness })).toBe(
      `${unreadiness}; until then nothing is changed, and nobody takes over from a proxy that fails`,
    );
  });

  it('tells when no coordinator is there to act', () => {
    const silentFor = (...times: readonly (number | null)[]): Snapshot => {
      const { proxies, ...rest } = healthyCluster();
      const seen = proxies.map((proxy, index) => ({
        ...proxy,
        coordinatorSeenMs: times[index] ?? null,
      }));
      return { ...rest, proxies: seen };
    };
    expect(findCoordinatorProblem(healthyCluster())).toBeNull();
    // Coordinators of 0.6.2 leave no trace.
    expect(findCoordinatorProblem(silentFor())).toBeNull();
    expect(findCoordinatorProblem(silentFor(60_000, 300))).toBeNull();
    expect(findCoordinatorProblem(silentFor(60_000, 61_000))).toMatch(
      /^no coordinator has spoken to any proxy for 60 s: nobody acts/,
    );
  });

  it('names coordinators that act on nothing since most proxies fail at once', () => {
    expect(describeMassFailures(healthyCluster())).toEqual([]);
    const massFailures = [
      { reporter: 'h:9', what: 'proxies', failing: 5, targets: 6 },
      { reporter: 'h:8', what: 'masters', failing: 4, targets: 4 },
    ] as const;
    const [proxies, masters] = describeMassFailures({ ...healthyCluster(), massFailures });
    expect(proxies).toMatch(
      /^coordinator h:9 fails nothing over: 5 of 6 proxies do not answer it, .* start them again/,
    );
    expect(masters).toMatch(
      /^coordinator h:8 fails nothing over: 4 of 4 proxies with masters miss/,
    );
  });

  it('tells why nobody takes over, since when, and how to have it done all the same', () => {
    const withheld = {
      address: address('h:1'),
      cluster: DEMO,
      survivor: address('h:2'),
      reason: 'COPY_OLD',
      message: 'the replica h:22 lacks 20 s; by force, what only h:11 has would be lost',
      since: 1_700_000_000,
    } as const;
    expect(
      findClusterProblems({ ...withProxy(0, { epoch: null }), withheld: [withheld] }, DEMO),
    ).toEqual([
      'start h:1 again if it still has its data: h:2 does not take over from it since 2023-11-14T22:13:20Z ' +
        '(COPY_OLD): the replica h:22 lacks 20 s; ' +
        'by force, what only h:11 has would be lost: "undermoon proxy failover h:1 --force"',
      'proxy h:1 does not answer',
    ]);
  });

  it('has none for a drained proxy, unless something else is wrong', () => {
    const drained = withProxy(0, { isDrained: true });
    expect(findClusterProblems(drained, DEMO)).toEqual([]);
    expect(getProxyHealth(drained.proxies[0]!)).toBe('drained');
    expect(getProxyHealth({ ...drained.proxies[0]!, epoch: null })).toBe('no answer');
  });

  it('tells what a failed proxy needs to be used again', () => {
    const failed = (
      nodeIndex: number,
      node: Partial<NodeStatus>,
      epoch: number | null = 5,
    ): string =>
      describeFailedProxy(withProxy(0, { isFailed: true, epoch }, nodeIndex, node).proxies[0]!);
    expect(failed(0, {}, null)).toBe('it does not answer');
    expect(failed(1, { replication: null })).toBe(
      'it answers again, and is used once its Redis servers do, too: start h:12',
    );
    const wellText =
      /^it answers again, .* well for a while; at once after "undermoon proxy add h:1"$/;
    expect(failed(1, { replication: null, asksPassword: true })).toMatch(wellText);
    expect(failed(0, {})).toMatch(wellText);
  });

  it('names Redis servers that ask for a password', () => {
    const snapshot = withProxy(0, {}, 1, { replication: null, asksPassword: true });
    expect(findClusterProblems(snapshot, DEMO)).toEqual([
      'Redis server h:12 asks for a password: UNDERMOON_BACKEND_PASSWORD',
    ]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('asks for password');
  });

  it('counts slots without an owner', () => {
    expect(findClusterProblems(withProxy(0, {}, 0, { slotCount: 8000 }), DEMO)).toEqual([
      '16192 of 16384 slots have an owner',
    ]);
  });
});

it('matches running migrations with the progress that proxies report', () => {
  const move = { slots: '0-99', slotCount: 100, direction: 'to', node: address('h:31') } as const;
  const arrival = { ...move, direction: 'from', node: address('h:11') } as const;
  const facts =
    'from=h:11 to=h:31 slots=0-99 phase=copying listed=30 total=120 keys=12 bytes=9 lag=1';
  const progress = parseMigrationProgress(facts);
  const change = { progress: [progress] };
  const moving = withProxy(0, change, 0, { migrations: [move] });
  expect(getRunningMigrations(moving, DEMO)).toEqual([
    { slots: '0-99', slotCount: 100, from: 'h:11', to: 'h:31', progress },
  ]);
  expect(progress).toMatchObject({ state: 'copying', done: 0.25, keys: 12, problem: '' });
  expect(parseMigrationProgress(`${facts} problem=a=b, no room`).problem).toBe('a=b, no room');
  const arriving = parseMigrationProgress('from=h:11 to=h:31 phase=arriving old=source');
  expect(findMigrationProgress([progress, arriving], 'h:11', 'h:31')).toBe(arriving);
  expect(getCompletedFraction(getRunningMigrations(moving, DEMO))).toBe(0.25);
  expect(getRunningMigrations(withProxy(1, {}, 0, { migrations: [arrival] }), DEMO)).toEqual([]);
});
