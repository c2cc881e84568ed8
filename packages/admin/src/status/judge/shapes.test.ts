import type { StoredCluster } from '@undermoon/broker-api/client';
import { expect, it } from 'vitest';

import { createShapeLayout, observeLayout, type ShapeSpec } from '../../../test/reports.ts';
import { DEMO, listFaults } from '../../../test/snapshots.ts';
import { runChecks } from '../../doctor/diagnose.ts';
import { findMargin } from './margin.ts';
import { findProblems, needsAttention } from './problems.ts';
import { formatReplicaSync } from '../describe/shard-texts.ts';
import { toClusterName } from '../../context.ts';
import { listShards } from './shards.ts';
import { toShapeInfo } from '../collect/metadata.ts';
import { getProxyHealth } from './conditions.ts';
import type { NodeStatus, ProxyStatus, Snapshot } from '../snapshot.ts';
import { listIrreplaceable } from './spares.ts';
import { summarizeCluster } from '../describe/summarize.ts';

const RING = { replicas: 1, servers: [2, 2, 2], shards: ['12', '23', '31'] };
const TRIPLE = { replicas: 2, servers: [2, 2, 2], shards: ['123', '231'] };
const BARE = { replicas: 0, servers: [3, 2], shards: ['1', '1', '2'] };
const DEAD = { epoch: null, replication: null };

/** `changes` has those of proxies by host number, and those of servers by host number and index, such as `2.1`. */
function observe(
  spec: ShapeSpec,
  changes: Record<string, Partial<ProxyStatus> & Partial<NodeStatus>> = {},
  controlHosts = 3,
): Snapshot {
  const snapshot = observeLayout(createShapeLayout(spec));
  const proxies = snapshot.proxies.map((proxy, host) => {
    const { replication, ...change } = changes[host + 1] ?? {};
    const nodes = proxy.nodes.map((node, index) => ({
      ...node,
      ...(replication === null && { replication }),
      ...changes[`${host + 1}.${index + 1}`],
    }));
    return { ...proxy, ...change, nodes };
  });
  const members = (['etcd', 'broker', 'coordinator'] as const).flatMap((kind) =>
    Array.from({ length: controlHosts }, (_, n) => {
      return { kind, name: kind + n, host: `10.0.1.${n}`, isUp: true };
    }),
  );
  const controlPlane = { members, failureQuorum: 1, usesSpares: true, etcd: null };
  return { ...snapshot, proxies, controlPlane };
}

const listCodes = (snapshot: Snapshot) => findProblems(snapshot).map(({ code }) => code);
const listExposed = (snapshot: Snapshot) => listIrreplaceable(snapshot).map(({ host }) => host);

it.each([RING, TRIPLE, BARE])('finds nothing wrong with %j', (spec) => {
  const snapshot = observe(spec);
  expect(findProblems(snapshot)).toEqual([]);
  expect(listShards(snapshot.proxies).map(({ id, replicas }) => [id, replicas.length])).toEqual(
    spec.shards.map((_, index) => [index + 1, spec.replicas]),
  );
  const placement = runChecks(snapshot).checks.find(({ name }) => name === 'placement');
  expect(placement?.status).toBe('ok');
});

it('names the command if only a spare of another cluster could repair a shard', () => {
  const blog = { cluster: null, assignedTo: toClusterName('blog') };
  const findFix = (servers: number[], first: Partial<ProxyStatus>) =>
    findProblems(observe({ ...RING, servers }, { 1: first, 4: blog })).find(
      ({ code }) => code === 'SPARES_RESERVED',
    )?.fix;
  const failed = { ...DEAD, isFailed: true };
  expect(findFix([2, 2, 2, 2], failed)).toMatch(/"undermoon proxy assign \S+ demo --force"/);
  expect(findFix([2, 2, 2, 2], {})).toBeUndefined();
  expect(findFix([2, 2, 2, 2, 2], failed)).toBeUndefined();
  expect(listExposed(observe({ ...RING, servers: [2, 2, 2, 2] }, { 4: blog }))).toHaveLength(3);
});

it('claims two hosts only while three copies are in sync and the control plane survives', () => {
  expect(findMargin(observe(TRIPLE, {}, 5))).toMatchObject({
    toleratedHostFailures: 2,
    summary: expect.stringMatching(/^any two hosts can fail without an outage. No spare/) as string,
  });
  expect(findMargin(observe(TRIPLE))).toMatchObject({
    toleratedHostFailures: 1,
    summary: expect.stringContaining(
      'loss of two, but that could leave etcd without a quorum',
    ) as string,
  });
  expect(findMargin(observe(RING, {}, 5))?.toleratedHostFailures).toBe(1);
  const behind = observe(TRIPLE, { '3.1': { isOutOfSync: true } }, 5);
  expect(findMargin(behind)).toMatchObject({ risk: null, toleratedHostFailures: 1 });
  expect(listShards(behind.proxies).map((shard) => formatReplicaSync(shard, 2))).toEqual([
    '1 of 2 replicas in sync',
    '2 of 2 replicas in sync',
  ]);
  const alone = observe(TRIPLE, { '3.1': { isOutOfSync: true }, '2.1': { replication: null } });
  expect(findMargin(alone)?.risk).toBe('losing host-1 would leave a shard without an in-sync copy');
});

it('says that strict durability rejects writes after the tolerated failures', () => {
  expect(findMargin(observe({ ...RING, isStrict: true }))?.summary).toContain('reject writes');
  expect(findMargin(observe({ ...TRIPLE, isStrict: true }))?.summary).not.toContain('reject');
});

it('says that no host of a cluster without replicas can fail, and asks for no spare', () => {
  expect(findMargin(observe(BARE))).toMatchObject({
    toleratedHostFailures: 0,
    summary: 'cluster demo has no replicas, so none of its hosts can fail without an outage',
  });
  expect(listCodes(observe(BARE, { '1.1': { mode: 'unmanaged' } }))).toEqual([]);
});

it('names the slots that wait for a host or a server without a replica', () => {
  const snapshot = observe(BARE, { 1: DEAD });
  expect(findProblems(snapshot)).toMatchObject([
    {
      code: 'SHARD_DOWN',
      message: expect.stringMatching(
        /^slots 0-5460, 5461-10921 \(shards 1 and 2\) .* host host-1 /,
      ) as string,
      fix: expect.stringContaining('"undermoon proxy failover 10.0.0.1:6001 --force"') as string,
    },
    { code: 'PROXY_UNREACHABLE', remediation: null },
  ]);
  expect(needsAttention(snapshot)).toBe(true);
  expect(findProblems(observe(BARE, { '2.1': { replication: null } }))[0]?.fix).toContain(
    '--node 10.0.0.2:7001 --force',
  );
});

it('does not let a free server make its cluster unhealthy', () => {
  const snapshot = observe(BARE, { '1.3': { replication: null }, '2.2': { isFull: true } });
  expect(listFaults(snapshot)).toEqual([]);
  expect(snapshot.proxies.map(getProxyHealth)).toEqual(['ok', 'ok']);
  expect(listCodes(snapshot)).toEqual(['SPARE_UNREACHABLE']);
});

it('counts only the free servers that could be used', () => {
  const listFree = (changes: Parameters<typeof observe>[1]) =>
    summarizeCluster(DEMO, null, observe(BARE, changes).proxies, () => null).freeServers;
  expect(listFree({})).toEqual(['10.0.0.1:7003', '10.0.0.2:7002']);
  for (const change of [DEAD, { isFailed: true }, { isDrained: true }, { replication: null }])
    expect(listFree({ 1: change })).toEqual(['10.0.0.2:7002']);
});

it('reports a missing replica, but not one that is being moved in', () => {
  expect(findProblems(observe({ ...TRIPLE, shards: ['123', '23'] }))).toMatchObject([
    {
      code: 'REPLICA_MISSING',
      fix: expect.stringContaining('cluster scale demo --replicas 1"') as string,
    },
  ]);
  const moving = { replicas: 1, servers: [1, 1, 1], shards: ['123'], incoming: ['10.0.0.3:7001'] };
  const snapshot = observe(moving, { '3.1': { isOutOfSync: true } });
  expect(findProblems(snapshot)).toEqual([]);
  expect(snapshot.proxies.map(getProxyHealth)).toEqual(['ok', 'ok', 'ok']);
  expect(listCodes(observe(moving, { '3.1': { replication: null } }))).toEqual([
    'REPLICA_UNREACHABLE',
  ]);
});

it.each([
  [0, ['b']],
  [1, []],
])('judges a replica that is not in sync if %i are desired', (replicas, incomingServers) => {
  const shard = { master: 'a', servers: [{ address: 'a' }, { address: 'b' }] };
  const cluster = { replicas, shards: [shard], config: {} } as unknown as StoredCluster;
  expect(toShapeInfo(cluster)).toMatchObject({ incomingServers, displacedMasters: [] });
});

it('promises a repair only with a free server on a host that the shard does not use', () => {
  const getAdvice = (servers: number[]) =>
    findProblems(observe({ ...TRIPLE, servers }, { '3.1': { replication: null } }))[0]?.remediation;
  expect(getAdvice([3, 2, 2])).toBe('In shard 1, the master is up and another replica is in sync');
  expect(getAdvice([2, 2, 2, 1])).toContain('a spare replaces it');
});

it('says that a strict shard without its replica rejects writes', () => {
  const snapshot = observe({ ...RING, isStrict: true }, { '2.1': { replication: null } });
  const problem = findProblems(snapshot).find(({ code }) => code === 'REPLICA_UNREACHABLE');
  expect(problem?.remediation).toMatch(/^Writes to shard 1 are rejected/);
});

it('matches the shards of each host with free servers', () => {
  expect(listExposed(observe({ ...RING, servers: [3, 3, 3] }))).toEqual([]);
  expect(listExposed(observe({ ...RING, servers: [2, 2, 2, 2] }))).toEqual([]);
  expect(listExposed(observe({ ...RING, servers: [2, 2, 2, 1] }))).toHaveLength(3);
  // The second shard of host 1 fits only on host 3, which the first one would take.
  const spec = { replicas: 1, servers: [2, 1, 2, 2], shards: ['12', '14', '3'] };
  expect(listExposed(observe(spec))).not.toContain('host-1');
  expect(listExposed(observe(spec, { 4: { isDrained: true } }))).toContain('host-1');
});

it('counts no member as a spare, although its free servers can replace a host', () => {
  const { components } = findMargin(observe({ ...RING, servers: [3, 3, 3, 1] }))!;
  expect(components.at(-1)).toMatchObject({ kind: 'spare', up: 1, total: 1, isRedundant: true });
});

it('warns about a zone that has all in-sync copies of a shard', () => {
  const zones = { 1: { zone: 'x' }, 2: { zone: 'x' }, 3: { zone: 'y' } };
  expect(listCodes(observe(TRIPLE, zones))).toEqual([]);
  expect(findProblems(observe(TRIPLE, { ...zones, '3.1': { isOutOfSync: true } }))).toMatchObject([
    { code: 'REPLICA_OUT_OF_SYNC' },
    {
      code: 'SHARD_IN_ONE_ZONE',
      message: expect.stringContaining('of shard 1 of cluster demo') as string,
    },
  ]);
});

it('suggests one more shard for a full master', () => {
  expect(findProblems(observe(RING, { '1.1': { isFull: true } }))[0]?.fix).toContain(
    '"undermoon cluster scale demo --shards 4"',
  );
});

it('counts on the witnesses of a cache only while they run', () => {
  const observeCache = (changes: Parameters<typeof observe>[1]): Snapshot => {
    const snapshot = observe({ replicas: 0, servers: [2, 2], shards: ['1', '2'] }, changes);
    const [first, second] = snapshot.proxies.map(({ nodes }) =>
      nodes.map(({ address }) => address),
    );
    const witnesses = { [first![0]!]: second![1]!, [second![0]!]: first![1]! };
    return { ...snapshot, shapes: [{ ...snapshot.shapes![0]!, witnesses }] };
  };
  expect(listCodes(observeCache({}))).toEqual([]);
  expect(findMargin(observeCache({}))?.summary).toMatch(
    /^any one host can fail .* without their data$/,
  );
  const exposed = observeCache({ '2.2': { replication: null } });
  expect(listCodes(exposed)).toContain('NO_WITNESS');
  expect(findMargin(exposed)?.risk).toContain('no witness for shard 1,');
});

it('says how to finish a change of shape whose plan was lost', () => {
  const shards = [
    { id: 1, servers: [{ address: 'a' }, { address: 'b' }], slots: [[0, 16_383]] },
    { id: 2, servers: [{ address: 'c' }], slots: [] },
  ];
  const stored = { name: DEMO, layout: 'shards', replicas: 0, shards, migrations: [], config: {} };
  const find = (plan: object) => {
    const shapes = [toShapeInfo({ ...stored, ...plan } as unknown as StoredCluster)];
    return findProblems({ ...observe({ ...BARE, shards: ['1', '2'] }), shapes });
  };
  expect(find({})).toMatchObject([
    {
      code: 'SHAPE_UNFINISHED',
      message: expect.stringContaining(
        'no slots in shard 2 and too many replicas in shard 1',
      ) as string,
      fix: expect.stringContaining(
        '"undermoon cluster scale demo --shards 1 --replicas 0"',
      ) as string,
    },
  ]);
  expect(find({ plannedShards: shards })).toEqual([]);
});
