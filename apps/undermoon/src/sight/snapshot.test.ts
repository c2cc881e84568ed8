import { describe, expect, it } from 'vitest';

import { parseMoveProgress, progressBetween } from './move-progress.ts';
import {
  brokerProblemOf,
  coordinatorProblemOf,
  healthOf,
  doneShareOf,
  gapsOf,
  massFailureProblemsOf,
  movesOf,
  problemsOf,
  returnText,
  type NodeSight,
  type ProxySight,
  type Snapshot,
} from './snapshot.ts';
import { statusTable } from './status-table.ts';
import { address, DEMO, failedOver, wholeCluster } from '../../test/sights.ts';

/** The whole cluster with one proxy, or one Redis server, changed. */
function withProxy(
  index: number,
  change: Partial<ProxySight>,
  nodeIndex = -1,
  node: Partial<NodeSight> = {},
) {
  const cluster = wholeCluster();
  const proxies = cluster.proxies.map((proxy, at) => {
    if (at !== index) return proxy;
    const nodes = proxy.nodes.map((old, i) => (i === nodeIndex ? { ...old, ...node } : old));
    return { ...proxy, nodes, ...change };
  });
  return { ...cluster, proxies };
}

describe('problemsOf', () => {
  it('has none for whole clusters, whatever free and failed proxies are like', () => {
    expect(problemsOf(wholeCluster(), DEMO)).toEqual([]);
    expect(problemsOf(failedOver(), DEMO)).toEqual([]);
    expect(problemsOf(withProxy(2, { epoch: null, coveredSlots: null }), DEMO)).toEqual([]);
  });

  it('names a cluster that is not there', () => {
    expect(problemsOf({ ...wholeCluster(), proxies: [] }, DEMO)).toEqual([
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
    expect(problemsOf(snapshot, DEMO)).toEqual([problem]);
    expect(healthOf(snapshot.proxies[0]!)).toBe(health);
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
    expect(problemsOf(snapshot, DEMO)).toEqual([problem]);
    expect(healthOf(snapshot.proxies[0]!)).toBe('replica out of sync');
  });

  it('tells of a replica that could not take over yet', () => {
    const snapshot = withProxy(0, {}, 1, { isUnsure: true });
    expect(problemsOf(snapshot, DEMO)).toEqual([
      'Redis server h:12 was not seen complete yet, so it could not take over',
    ]);
  });

  it('tells of a replica that is connected and receives nothing', () => {
    expect(problemsOf(withProxy(0, {}, 1, { behindMs: 10_000 }), DEMO)).toEqual([]);
    const snapshot = withProxy(0, {}, 1, { behindMs: 22_100 });
    expect(problemsOf(snapshot, DEMO)).toEqual([
      'Redis server h:12 lacks what h:21 wrote in the last 22 s, so it could not take over: ' +
        'look at the network between them, and at its load',
    ]);
    expect(healthOf(snapshot.proxies[0]!)).toBe('replica out of sync');
  });

  it.each([
    [0, '; "undermoon proxy drain h:1" has the replicas take over until then'],
    [1, ''],
  ])('Redis server %i that cannot write to its disk', (index, advice) => {
    const snapshot = withProxy(0, {}, index, { failsToSave: true });
    expect(problemsOf(snapshot, DEMO)).toEqual([
      `Redis server h:1${index + 1} fails to write its data to the disk, and may refuse writes: make room there${advice}`,
    ]);
    expect(healthOf(snapshot.proxies[0]!)).toBe('fails to save');
  });

  it('tells of a master that is full, which does not keep the cluster from being whole', () => {
    const snapshot = withProxy(0, {}, 0, { isFull: true });
    expect(problemsOf(snapshot, DEMO)).toEqual([
      'Redis server h:11 has used up its maxmemory, and refuses writes: raise it there, remove keys, ' +
        'or give the cluster more nodes ("undermoon cluster scale demo")',
    ]);
    expect(gapsOf(snapshot, DEMO)).toEqual([]);
    expect(healthOf(snapshot.proxies[0]!)).toBe('memory full');
    expect(problemsOf(withProxy(0, {}, 1, { isFull: true }), DEMO)).toEqual([]);
  });

  it('tells of a broker with older metadata than proxies have', () => {
    expect(brokerProblemOf(wholeCluster())).toBeNull();
    expect(brokerProblemOf({ ...wholeCluster(), differences: ['h:1 is in cluster demo'] })).toMatch(
      /changes nothing, .*: h:1 is in cluster demo\. Create no cluster/,
    );
    expect(brokerProblemOf({ ...wholeCluster(), epoch: 4 })).toBe(
      "proxy h:1 and 2 more had newer metadata (epoch 5) and refuses the broker's; " +
        '"undermoon recover" has the broker learn from its proxies',
    );
  });

  it('tells why the broker keeps no changes', () => {
    const unreadiness = 'the broker cannot save its metadata: make room on its disk';
    expect(brokerProblemOf({ ...wholeCluster(), unreadiness })).toBe(
      `${unreadiness}; until then nothing is changed, and nobody takes over from a proxy that fails`,
    );
  });

  it('tells when no coordinator is there to act', () => {
    const silentFor = (...times: readonly (number | null)[]): Snapshot => {
      const { proxies, ...rest } = wholeCluster();
      const seen = proxies.map((proxy, index) => ({
        ...proxy,
        coordinatorSeenMs: times[index] ?? null,
      }));
      return { ...rest, proxies: seen };
    };
    expect(coordinatorProblemOf(wholeCluster())).toBeNull();
    // Coordinators of 0.6.2 leave no trace.
    expect(coordinatorProblemOf(silentFor())).toBeNull();
    expect(coordinatorProblemOf(silentFor(60_000, 300))).toBeNull();
    expect(coordinatorProblemOf(silentFor(60_000, 61_000))).toMatch(
      /^no coordinator has spoken to any proxy for 60 s: nobody acts/,
    );
  });

  it('names coordinators that act on nothing since most proxies fail at once', () => {
    expect(massFailureProblemsOf(wholeCluster())).toEqual([]);
    const massFailures = [
      { reporter: 'h:9', what: 'proxies', failing: 5, targets: 6 },
      { reporter: 'h:8', what: 'masters', failing: 4, targets: 4 },
    ] as const;
    const [proxies, masters] = massFailureProblemsOf({ ...wholeCluster(), massFailures });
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
    expect(problemsOf({ ...withProxy(0, { epoch: null }), withheld: [withheld] }, DEMO)).toEqual([
      'start h:1 again if it still has its data: h:2 does not take over from it since 2023-11-14T22:13:20Z ' +
        '(COPY_OLD): the replica h:22 lacks 20 s; ' +
        'by force, what only h:11 has would be lost: "undermoon proxy failover h:1 --force"',
      'proxy h:1 does not answer',
    ]);
  });

  it('has none for a drained proxy, unless something else is wrong', () => {
    const drained = withProxy(0, { isDrained: true });
    expect(problemsOf(drained, DEMO)).toEqual([]);
    expect(healthOf(drained.proxies[0]!)).toBe('drained');
    expect(healthOf({ ...drained.proxies[0]!, epoch: null })).toBe('no answer');
  });

  it('tells what a failed proxy needs to be used again', () => {
    const failed = (
      nodeIndex: number,
      node: Partial<NodeSight>,
      epoch: number | null = 5,
    ): string => returnText(withProxy(0, { isFailed: true, epoch }, nodeIndex, node).proxies[0]!);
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
    expect(problemsOf(snapshot, DEMO)).toEqual([
      'Redis server h:12 asks for a password: UNDERMOON_BACKEND_PASSWORD',
    ]);
    expect(healthOf(snapshot.proxies[0]!)).toBe('asks for password');
  });

  it('counts slots without an owner', () => {
    expect(problemsOf(withProxy(0, {}, 0, { slotCount: 8000 }), DEMO)).toEqual([
      '16192 of 16384 slots have an owner',
    ]);
  });
});

describe('statusTable', () => {
  it('has a line for each Redis server, and colors only on demand', () => {
    const text = statusTable(wholeCluster(), { hasColor: false });
    expect(text.split('\n').map((line) => line.split(/ {2,}/))).toEqual([
      ['PROXY', 'CLUSTER', 'EPOCH', 'HEALTH', 'REDIS', 'SHARD', 'ROLE', 'SLOTS'],
      ['h:1', 'demo', '5', 'ok', 'h:11', '1', 'master', '0-8191'],
      ['', 'h:12', '2', 'replica'],
      ['h:2', 'demo', '5', 'ok', 'h:21', '2', 'master', '8192-16383'],
      ['', 'h:22', '1', 'replica'],
    ]);
    expect(statusTable(wholeCluster(), { hasColor: true })).toContain('\u001B[32mok\u001B[0m');
  });
});

it('shows addresses of replicas where there are some, and moves beside the slots', () => {
  const move = { slots: '0-99', slotCount: 100, direction: 'to', node: address('h:31') } as const;
  const arrival = { ...move, direction: 'from', node: address('h:11') } as const;
  const facts =
    'from=h:11 to=h:31 slots=0-99 phase=copying listed=30 total=120 keys=12 bytes=9 lag=1';
  const progress = parseMoveProgress(facts);
  const change = { replicaAddress: address('h:91'), progress: [progress] };
  const moving = withProxy(0, change, 0, { moves: [move] });
  const text = statusTable(moving, { hasColor: false });
  expect(
    text
      .split('\n')
      .map((line) => line.split(/ {2,}/))
      .slice(0, 4),
  ).toEqual([
    ['PROXY', 'REPLICAS AT', 'CLUSTER', 'EPOCH', 'HEALTH', 'REDIS', 'SHARD', 'ROLE', 'SLOTS'],
    ['h:1', 'h:91', 'demo', '5', 'ok', 'h:11', '1', 'master', '0-8191 (0-99 to h:31)'],
    ['', 'h:12', '2', 'replica'],
    ['h:2', '-', 'demo', '5', 'ok', 'h:21', '2', 'master', '8192-16383'],
  ]);
  expect(movesOf(moving, DEMO)).toEqual([
    { slots: '0-99', slotCount: 100, from: 'h:11', to: 'h:31', progress },
  ]);
  expect(progress).toMatchObject({ state: 'copying', done: 0.25, keys: 12, problem: '' });
  expect(parseMoveProgress(`${facts} problem=a=b, no room`).problem).toBe('a=b, no room');
  const arriving = parseMoveProgress('from=h:11 to=h:31 phase=arriving old=source');
  expect(progressBetween([progress, arriving], 'h:11', 'h:31')).toBe(arriving);
  expect(doneShareOf(movesOf(moving, DEMO))).toBe(0.25);
  expect(movesOf(withProxy(1, {}, 0, { moves: [arrival] }), DEMO)).toEqual([]);
});
