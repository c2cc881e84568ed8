import { parseNodeAddress } from '@undermoon/cluster-meta';
import { expect, it } from 'vitest';

import { install } from '../../../test/three-hosts.ts';
import { findMargin } from './margin.ts';
import { findProblems, needsAttention } from './problems.ts';

const SAFE = 'any one host can fail without an outage';

const DOWN = { isUp: false };

it.each<[Parameters<typeof install>[0], string]>([
  [{}, SAFE],
  [{ broker1: DOWN, coordinator2: DOWN }, SAFE],
  [{ etcd3: DOWN }, 'losing host-1 or host-2 would leave etcd without a quorum'],
  [{ etcd2: DOWN, etcd3: DOWN }, 'the installation has etcd without a quorum'],
  [{ etcd3: { host: '10.0.0.1' } }, 'losing host-1 would leave etcd without a quorum'],
  [{ broker1: DOWN, broker2: { host: '10.0.0.3' } }, 'losing host-3 would leave no broker'],
  [{ coordinator1: DOWN, coordinator2: DOWN }, 'losing host-3 would leave too few coordinators'],
  [{ proxy2: { epoch: null } }, 'losing host-1 would leave a shard without an in-sync copy'],
  [{ proxy3: { epoch: null } }, `${SAFE}. No spare could replace host-1 or host-2`],
])('judges %j', (changes, summary) => {
  expect(findMargin(install(changes))?.summary).toBe(summary);
});

it('counts neither a replica nor a spare on the same host', () => {
  for (const [proxy, kind] of [
    ['proxy2', 'replica'],
    ['proxy3', 'spare'],
  ] as const) {
    expect(findMargin(install({ [proxy]: { host: 'host-1' } }))?.components).toContainEqual(
      expect.objectContaining({ kind, isRedundant: false }),
    );
  }
});

it('counts a failed proxy as a risk only while it gives clients its old routes', () => {
  const failed = { isFailed: true, epoch: null };
  for (const proxy3 of [failed, { isFailed: true, isClusterPortUp: true } as const])
    expect(findMargin(install({ proxy3 }))?.risk).toBeNull();
  expect(findMargin(install({ proxy3: { ...failed, isClusterPortUp: true } }))?.risk).toMatch(
    /^losing host-1 could cause an outage for the clients of proxy .+ Losing host-2 is not safe/,
  );
});

it('respects a fixed failure quorum', () => {
  expect(findMargin(install({ coordinator1: DOWN }, {}, 2))?.risk).toContain(
    'too few coordinators',
  );
});

it('claims nothing that it cannot know', () => {
  expect(findMargin({ ...install(), controlPlane: undefined })).toBeNull();
  expect(findMargin({ ...install(), unreadiness: 'no leader' })).toBeNull();
  expect(findMargin(install({ proxy1: { requiresAuth: true } }))).toBeNull();
});

it('warns about each member that is down', () => {
  const snapshot = install({ etcd1: DOWN, broker2: DOWN, coordinator3: DOWN });
  expect(findProblems(snapshot).map(({ code, subject }) => `${code} ${subject}`)).toEqual([
    'ETCD_MEMBER_DOWN etcd1',
    'BROKER_DOWN broker2',
    'COORDINATOR_DOWN coordinator3',
  ]);
  expect(needsAttention(snapshot)).toBe(false);
});

it.each([
  [200, ['BROKER_CUT_OFF']],
  [6000, ['NO_COORDINATOR', 'COORDINATOR_DOWN', 'COORDINATOR_DOWN', 'COORDINATOR_DOWN']],
])('explains why the broker sees no coordinator, if a proxy saw one %i ms ago', (ms, codes) => {
  const snapshot = install({ coordinator1: DOWN, coordinator2: DOWN, coordinator3: DOWN });
  const proxies = snapshot.proxies.map((proxy) => ({ ...proxy, coordinatorSeenMs: ms }));
  expect(findProblems({ ...snapshot, proxies }).map(({ code }) => code)).toEqual(codes);
  expect(needsAttention({ ...snapshot, proxies })).toBe(true);
});

it('names the link over which an etcd member does not respond', () => {
  const brokers = [{ address: '10.0.0.2:7799', isLeader: true }];
  const [problem] = findProblems({
    ...install({ etcd1: { ...DOWN, address: parseNodeAddress('10.0.0.1:2379')! } }),
    deployment: { brokers, certificates: [], users: [] },
  });
  expect(problem?.message).toContain('broker 10.0.0.2:7799 gets no response from 10.0.0.1:2379');
});

it.each([true, false])('names the Redis server that a spare lacks (failed: %s)', (isFailed) => {
  const [first, second] = install().proxies[2]!.nodes;
  const nodes = [first!, { ...second!, replication: null }];
  const [problem] = findProblems(install({ proxy3: { isFailed, nodes } }));
  expect(problem?.message).toContain(second!.address);
});

it('does not count a spare with an older Redis', () => {
  const newer = { usage: { version: '8.0.1' } };
  expect(findMargin(install({}, newer))?.summary).toBe(`${SAFE}. No spare could replace host-2`);
  expect(findProblems(install({ proxy2: { nodes: [] } }, newer))).toContainEqual(
    expect.objectContaining({ code: 'SPARE_UNUSABLE', subject: '10.0.0.3:6001' }),
  );
});

it.each<[string | undefined, string[], string]>([
  [undefined, ['k1 n', 'k2 n'], SAFE],
  [undefined, ['k n', 'k n'], 'losing host-1+host-2 would leave etcd without a quorum and a shard'],
  [
    undefined,
    ['k n1', 'k n2'],
    `${SAFE}. The hosts host-1 and host-2 are containers on one machine`,
  ],
  [
    undefined,
    ['k n1', 'k n2', 'k n3'],
    `${SAFE}. The hosts host-1, host-2 and host-3 are containers on`,
  ],
  ['up', ['k n', 'k n'], `${SAFE}. The hosts are simulated on one machine`],
  ['compose', ['k n1', 'k n2'], `${SAFE}. The hosts are simulated on one machine`],
])('judges the installation %s with the kernels and networks %j', (installation, ids, summary) => {
  const snapshot = install();
  const proxies = snapshot.proxies.map((proxy, index) => {
    const [kernelId, networkId] = ids[index]?.split(' ') ?? [];
    return { ...proxy, report: { ...proxy.report!, kernelId, networkId } };
  });
  const found = findMargin({ ...snapshot, proxies, installation })?.summary;
  expect(summary === SAFE ? found : found?.slice(0, summary.length)).toBe(summary);
});

it('does not present the single broker of "undermoon up" as a fault', () => {
  const snapshot = install({ broker2: { host: '10.0.0.1' }, broker3: { host: '10.0.0.1' } });
  expect(findMargin(snapshot)?.risk).toBe('losing host-1 would leave no broker');
  expect(findMargin({ ...snapshot, installation: 'up' })?.risk).toMatch(/^this development setup/);
});

it('says that a node with both pods of a shard cannot fail', () => {
  const snapshot = install({ proxy1: { host: 'node' }, proxy2: { host: 'node' } });
  expect(findMargin(snapshot)?.risk).toMatch(/^losing node would leave .*a shard without/);
});
