import { describe, expect, it } from 'vitest';

import { findProblems, needsAttention } from './problems.ts';
import { getProxyHealth } from './conditions.ts';
import {
  getCompletedFraction,
  getRunningMigrations,
  type NodeStatus,
  type ProxyStatus,
  type Snapshot,
} from '../snapshot.ts';
import { createLayout, observeLayout } from '../../../test/reports.ts';
import { address, DEMO, failedOver, healthyCluster, listFaults } from '../../../test/snapshots.ts';

/** Creates a healthy cluster with one proxy or one Redis server changed. */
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

/** Formats each problem in one line. */
function describeAll(snapshot: Snapshot): string[] {
  return findProblems(snapshot).map(({ severity, code, message, remediation, fix }) =>
    [`${severity} ${code}: ${message}`, ...(remediation === null ? [] : [remediation]), fix].join(
      '. ',
    ),
  );
}

describe('findProblems', () => {
  it('reports nothing for a healthy cluster, ignoring spare and failed proxies', () => {
    expect(listFaults(healthyCluster())).toEqual([]);
    expect(listFaults(failedOver())).toEqual([]);
    expect(listFaults(withProxy(2, { epoch: null, coveredSlots: null }))).toEqual([]);
  });

  it('does not advise undraining a rebooting proxy, which would get it replaced', () => {
    const text = describeAll(withProxy(0, { isDrained: true, drainedUntil: 600 })).join();
    expect(text).toContain('keeps its place until 1970-01-01T00:10:00Z');
    expect(text).not.toContain('proxy undrain');
  });

  it.each([
    [{ epoch: null }, 'proxy h:1 is unreachable', 'unreachable'],
    [{ isFailed: true }, 'proxy h:1 is marked as failed', 'failed'],
    [{ epoch: 4 }, 'proxy h:1 does not have the current metadata', 'behind'],
    [{ coveredSlots: 8192 }, 'proxy h:1 knows the owners of 8192 of 16384 slots', 'not serving'],
    [{ coveredSlots: null }, 'proxy h:1 knows the owners of 0 of 16384 slots', 'not serving'],
    [{ coveredSlots: null, requiresAuth: true }, 'proxy h:1 requires a password', 'auth required'],
    [
      { replicaAddress: address('h:91'), isReplicaAddressUp: false },
      'proxy h:1 is unreachable at its replica_address h:91',
      'replica port down',
    ],
  ] as const)('proxy %j', (change, problem, health) => {
    const snapshot = withProxy(0, change);
    expect(listFaults(snapshot)).toEqual([problem]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe(health);
  });

  it.each([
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
      'Redis server h:12 replicates from h:99, expected h:21',
    ],
    [
      1,
      { role: 'replica', masterAddress: 'h:21', isLinkUp: false },
      'Redis server h:12 is not yet in sync with h:21',
    ],
  ] as const)('Redis server %i %j', (index, replication, problem) => {
    const snapshot = withProxy(0, {}, index, { replication });
    expect(listFaults(snapshot)).toEqual([problem]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('replica out of sync');
  });

  it('reports an unreachable master as down, not as out of sync', () => {
    const snapshot = withProxy(0, {}, 0, { replication: null });
    expect(listFaults(snapshot)).toEqual(['Redis master h:11 is unreachable']);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('Redis down');
  });

  it.each<[Partial<NodeStatus>, string[]]>([
    [{ replication: null }, ['MASTER_UNREACHABLE']],
    [{ mode: 'waiting' }, ['MASTER_NOT_SERVING']],
    [{ mode: 'waiting', reason: 'it still has keys' }, ['SERVER_NOT_RESET']],
    [{ hasSaveError: true }, ['DISK_WRITE_ERROR']],
    [{ replication: { role: 'replica', masterAddress: 'h:22', isLinkUp: true } }, []],
  ])('reports what old metadata does not explain at a proxy that is behind: %j', (node, codes) => {
    const problems = findProblems(withProxy(0, { epoch: 4 }, 0, node));
    expect(problems.map(({ code }) => code)).toEqual([...codes, 'PROXY_BEHIND']);
  });

  it.each([
    [8192, 'critical'],
    [0, 'warning'],
  ])('reports a proxy with %i slots and no metadata as %s', (slotCount, severity) => {
    const snapshot = withProxy(0, { epoch: 0, coveredSlots: 0 }, 0, { slotCount });
    expect(findProblems(snapshot).filter(({ subject }) => subject === 'h:1')).toMatchObject([
      { code: 'PROXY_BEHIND', severity },
    ]);
  });

  it('reports a connected replica that the broker would not promote', () => {
    const snapshot = withProxy(0, {}, 1, { isOutOfSync: true });
    expect(listFaults(snapshot)).toEqual([
      'Redis server h:12 is out of sync with h:21 and cannot be promoted until it has caught up',
    ]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('replica out of sync');
  });

  it('reports a lagging replica, and what its promotion could lose', () => {
    const snapshot = withProxy(0, {}, 1, { isOutOfSync: true, lagging: { maxLossSeconds: 33 } });
    expect(listFaults(snapshot)).toEqual([
      'Redis server h:12 is lagging behind h:21; a failover would lose up to 33 s of writes',
    ]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('replica lagging');
  });

  it('reports a master that has no lease and is not solo', () => {
    const snapshot = withProxy(0, {}, 0, { mode: 'waiting' });
    expect(listFaults(snapshot)).toEqual([
      expect.stringMatching(/^Redis server h:11 is not serving: it has no lease/),
    ]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('not serving');
  });

  it('names the command that serves a restarted master', () => {
    const snapshot = withProxy(0, {}, 0, { mode: 'waiting', hasDataLoss: true });
    expect(describeAll(snapshot)).toEqual([
      expect.stringMatching(
        /^critical MASTER_RESTARTED: Redis server h:11 .* has restarted .* --node h:11 --force", which serves the best reachable copy/,
      ),
    ]);
  });

  it('warns about proxies that use no leases', () => {
    expect(findProblems(healthyCluster())).toEqual([]);
    const [warning] = findProblems(withProxy(0, {}, 0, { mode: 'unmanaged' }));
    expect(warning?.code).toBe('NO_LEASES');
    expect(warning?.message).toContain('proxy h:1, so a network partition');
    const joining = withProxy(0, { epoch: 4 }, 0, { mode: 'unmanaged' });
    expect(findProblems(joining)).toMatchObject([{ code: 'PROXY_BEHIND' }]);
  });

  it.each([
    [0, '; meanwhile, "undermoon proxy drain h:1" promotes its replicas'],
    [1, ''],
  ])('Redis server %i that cannot write to its disk', (index, advice) => {
    const snapshot = withProxy(0, {}, index, { hasSaveError: true });
    expect(describeAll(snapshot)).toEqual([
      `${index === 0 ? 'critical' : 'warning'} DISK_WRITE_ERROR: Redis server h:1${index + 1} cannot write to disk and may reject writes. Free up disk space. Then send it "BGREWRITEAOF" if it has an AOF, which may now be corrupt, and "BGSAVE SCHEDULE" if the error remains${advice}`,
    ]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('disk write error');
    expect(needsAttention(snapshot)).toBe(index === 0);
  });

  it('does not advise a switchover to a replica that cannot write either', () => {
    const cluster = healthyCluster();
    const proxies = cluster.proxies.map((proxy) => ({
      ...proxy,
      nodes: proxy.nodes.map((node) => ({ ...node, hasSaveError: true })),
    }));
    const problems = describeAll({ ...cluster, proxies }).join();
    expect(problems).toContain('critical DISK_WRITE_ERROR');
    expect(problems).not.toContain('drain');
  });

  it.each([
    ['busy', { replication: null }, /^critical SERVER_BUSY: .*"SCRIPT KILL".* to proxy h:1\. /],
    ['loading', {}, /^critical SERVER_LOADING: /],
  ] as const)('names the cause if a master is %s', (condition, node, text) => {
    const snapshot = withProxy(0, {}, 0, { condition, mode: 'waiting', ...node });
    expect(describeAll(snapshot)).toEqual([expect.stringMatching(text)]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe(`Redis ${condition}`);
    expect(needsAttention(snapshot)).toBe(true);
  });

  it('does not call a master that rejects the login unreachable', () => {
    const snapshot = withProxy(0, {}, 0, {
      condition: 'denied',
      mode: 'waiting',
      replication: null,
    });
    expect(describeAll(snapshot)).toEqual([
      expect.stringMatching(/^critical SERVER_LOGIN_REJECTED: .*backend_password/),
    ]);
  });

  it.each([
    ['maxclients', { replication: null }, /^critical SERVER_MAX_CLIENTS: /],
    ['min-replicas-to-write', {}, /^critical MIN_REPLICAS_NOT_MET: .*to-write 0" to h:11$/],
  ] as const)('names the setting if a master is limited by %s', (limitedBy, node, text) => {
    const snapshot = withProxy(0, {}, 0, { limitedBy, ...node });
    expect(describeAll(snapshot)).toEqual([expect.stringMatching(text)]);
    expect(needsAttention(snapshot)).toBe(true);
  });

  it('reports a full master, but not a full replica', () => {
    const snapshot = withProxy(0, {}, 0, { isFull: true });
    expect(listFaults(snapshot)).toEqual([
      'Redis server h:11 has reached maxmemory and rejects writes',
    ]);

    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('memory full');
    expect(listFaults(withProxy(0, {}, 1, { isFull: true }))).toEqual([]);
  });

  it('reports a broker whose metadata is older than that of the proxies', () => {
    expect(describeAll({ ...healthyCluster(), differences: ['h:1 is in cluster demo'] })).toEqual([
      expect.stringMatching(
        /failover are disabled: h:1 is in cluster demo\. Do not create a cluster/,
      ),
    ]);
    expect(describeAll({ ...healthyCluster(), epoch: 4 })).toEqual([
      "critical METADATA_LOST: proxy h:1 and 2 more reported newer metadata (epoch 5) and rejected the broker's. " +
        'Run "undermoon recover" to rebuild the broker metadata from the proxies',
    ]);
  });

  it('reports why the broker cannot persist changes', () => {
    const unreadiness = 'the broker cannot save its metadata: make room on its disk';
    expect(findProblems({ ...healthyCluster(), unreadiness })).toMatchObject([
      { message: `${unreadiness}; changes and failover are disabled until this is fixed` },
    ]);
  });

  it('promises a failover only while one is possible', () => {
    const snapshot = withProxy(0, { epoch: null });
    expect(findProblems(snapshot)[0]?.remediation).toContain('fail over to the replica');
    expect(findProblems({ ...snapshot, unreadiness: 'disk full' })).toMatchObject([
      { code: 'BROKER_NOT_READY' },
      { code: 'PROXY_UNREACHABLE', remediation: null },
    ]);
  });

  it.each([
    [null, 'within 60 s of its failure'],
    [60, 'by 1970-01-01'],
  ])('says how long a dead replica keeps its place: %s', (until, deadline) => {
    const awaited = [{ node: address('h:12'), delayMs: 60_000, until }];
    const [problem] = findProblems({ ...withProxy(0, {}, 1, { replication: null }), awaited });
    expect(problem?.remediation).toContain(`keeps its place if it returns ${deadline}`);
  });

  it('says what a spare does for a dead replica', () => {
    expect(findProblems(withProxy(0, {}, 1, { replication: null }))[0]?.remediation).toBe(
      'In shard 2, the master is up, but no replica is left to take over in another failure. If the server stays down, a spare replaces its proxy',
    );
    const { proxies, ...rest } = failedOver();
    const [, masters, replicas] = proxies;
    const spare = { ...healthyCluster().proxies[2]!, address: address('h:4') };
    const nodes = [{ ...replicas!.nodes[0]!, replication: null }, replicas!.nodes[1]!];
    const snapshot = { ...rest, proxies: [masters!, { ...replicas!, nodes }, spare] };
    expect(findProblems(snapshot)[0]?.remediation).toContain('replace the proxy with a spare');
  });

  it('promises nothing that needs a server that is down', () => {
    const withMasterDown = (replica: Partial<NodeStatus>): Snapshot => {
      const snapshot = withProxy(1, {}, 1, replica);
      const [first] = withProxy(0, {}, 0, { replication: null }).proxies;
      return { ...snapshot, proxies: snapshot.proxies.with(0, first!) };
    };
    expect(findProblems(withMasterDown({ replication: null }))).toMatchObject([
      { code: 'MASTER_UNREACHABLE', remediation: null },
      { code: 'REPLICA_UNREACHABLE', remediation: null },
    ]);
    expect(findProblems(withMasterDown({ isOutOfSync: true }))[1]).toMatchObject({
      code: 'REPLICA_OUT_OF_SYNC',
      remediation: null,
    });
    const restarted = withProxy(0, {}, 0, { hasDataLoss: true });
    const proxies = restarted.proxies.with(
      1,
      withProxy(1, {}, 1, { replication: null }).proxies[1]!,
    );
    expect(findProblems({ ...restarted, proxies })).toMatchObject([
      { code: 'MASTER_RESTARTED' },
      { code: 'REPLICA_UNREACHABLE', remediation: null },
    ]);
  });

  it('says whether a failed proxy leaves masters without a replica', () => {
    expect(findProblems(failedOver())[0]?.message).toMatch(
      /failed, and no cluster uses it; its control port h:10001 does not reply$/,
    );
    const member = withProxy(0, { isFailed: true }, 1, { replication: null });
    expect(findProblems(member)[0]?.message).toMatch(
      /which leaves h:21 without a replica; Redis does not reply at h:12$/,
    );
  });

  it('warns before a master is full, unless it evicts keys', () => {
    const node = { memoryBytes: 95, maxMemoryBytes: 100 };
    const snapshot = withProxy(0, {}, 0, { ...node, evictsKeys: false });
    expect(findProblems(snapshot)).toMatchObject([{ code: 'MEMORY_HIGH', cluster: DEMO }]);
    expect(listFaults(snapshot)).toEqual([]);
    expect(findProblems(withProxy(0, {}, 0, { ...node, evictsKeys: true }))).toEqual([]);
  });

  it('reports that no coordinator is running', () => {
    const silentFor = (...times: readonly (number | null)[]): Snapshot => {
      const { proxies, ...rest } = healthyCluster();
      const seen = proxies.map((proxy, index) => ({
        ...proxy,
        coordinatorSeenMs: times[index] ?? null,
      }));
      return { ...rest, proxies: seen };
    };
    // Proxies cannot detect coordinators of version 0.6.2.
    expect(findProblems(silentFor())).toEqual([]);
    expect(findProblems(silentFor(60_000, 300))).toEqual([]);
    expect(findProblems(silentFor(60_000, 61_000))[0]?.message).toMatch(
      /^no coordinator has contacted any proxy for 60 s: automatic failover is unavailable/,
    );
  });

  it.each([
    [60_000, true],
    [1000, false],
  ])('reports a coordinator that has not appeared for %i ms: %s', (uptimeMs, isReported) => {
    const { proxies, ...rest } = healthyCluster();
    const { report } = observeLayout(createLayout(2)).proxies[0]!;
    const waiting = proxies.map((proxy) => ({
      ...proxy,
      epoch: 0,
      coordinatorSeenMs: null,
      report: { ...report!, uptimeMs },
    }));
    const problems = findProblems({ ...rest, proxies: waiting });
    expect(problems.some(({ code }) => code === 'NO_COORDINATOR')).toBe(isReported);
    expect(JSON.stringify(problems).includes('Coordinators are sending')).toBe(!isReported);
  });

  it('reports coordinators whose circuit breaker is open', () => {
    const massFailures = [{ reporter: 'h:9', failing: 5, targets: 6 }];
    const [problem] = describeAll({ ...healthyCluster(), massFailures });
    expect(problem).toMatch(
      /^critical MASS_FAILURE: coordinator h:9 cannot reach 5 of 6 proxies .* Restart the proxies/,
    );
  });

  it('offers the replica as a way out while the replica is down', () => {
    const blocked = {
      address: address('h:1'),
      cluster: DEMO,
      survivor: address('h:2'),
      node: address('h:11'),
      reason: 'REPLICA_DOWN',
      message: 'the replica h:22 is down',
      loss: 'all data',
      command: 'undermoon proxy failover h:1 --force',
      since: 1_700_000_000,
    } as const;
    expect(describeAll({ ...healthyCluster(), blocked: [blocked] })).toEqual([
      expect.stringContaining('Bring back h:11 or its replica'),
    ]);
  });

  it('reports a blocked failover with its reason, its cost and the command to force it', () => {
    const blocked = {
      address: address('h:1'),
      cluster: DEMO,
      survivor: address('h:2'),
      node: address('h:11'),
      reason: 'REPLICA_OUT_OF_SYNC',
      message: 'the replica h:22 is not in sync with h:11',
      loss: 'the writes since noon',
      command: 'undermoon proxy failover h:1 --force',
      since: 1_700_000_000,
    } as const;
    expect(describeAll({ ...withProxy(0, { epoch: null }), blocked: [blocked] })).toEqual([
      'critical FAILOVER_BLOCKED: the slots of master h:11 are unavailable, and its failover has been blocked since 2023-11-14T22:13:20Z (REPLICA_OUT_OF_SYNC): ' +
        'the replica h:22 is not in sync with h:11. The failover is retried, and proceeds as soon as it would lose no data. ' +
        'Bring h:11 and its proxy back if they still have the data. ' +
        'Otherwise run "undermoon proxy failover h:1 --force", which loses the writes since noon',
      'critical PROXY_UNREACHABLE: proxy h:1 is unreachable. Start it, or restore connectivity',
    ]);
  });

  it('reports nothing for a drained proxy that is otherwise healthy', () => {
    const drained = withProxy(0, { isDrained: true });
    expect(listFaults(drained)).toEqual([]);
    expect(getProxyHealth(drained.proxies[0]!)).toBe('drained');
    expect(getProxyHealth({ ...drained.proxies[0]!, epoch: null })).toBe('unreachable');
  });

  it('explains what a failed proxy needs before it is reused', () => {
    const failed = (
      nodeIndex: number,
      node: Partial<NodeStatus>,
      epoch: number | null = 5,
    ): string => describeAll(withProxy(0, { isFailed: true, epoch }, nodeIndex, node)).join();
    expect(failed(0, {}, null)).toContain('Start the proxy and its Redis servers, or add a spare');
    expect(failed(1, { replication: null })).toContain(
      'The proxy is running, but Redis is down. Start h:12, or restore connectivity',
    );
    const wellText =
      /reachable again, .* healthy for a while\. To reuse it now, run "undermoon proxy add h:1"$/;
    expect(failed(1, { replication: null, requiresAuth: true })).toMatch(wellText);
    expect(failed(0, {})).toMatch(wellText);
  });

  it('reports Redis servers that require a password', () => {
    const snapshot = withProxy(0, {}, 1, { replication: null, requiresAuth: true });
    expect(describeAll(snapshot)).toEqual([
      'warning ACCESS_DENIED: Redis server h:12 requires a password. Set UNDERMOON_BACKEND_PASSWORD',
    ]);
    expect(getProxyHealth(snapshot.proxies[0]!)).toBe('auth required');
  });

  it('counts slots without an owner', () => {
    expect(listFaults(withProxy(0, {}, 0, { slotCount: 8000 }))).toEqual([
      '16192 of 16384 slots have an owner',
    ]);
  });
});

it('matches running migrations with the progress that proxies report', () => {
  const move = { slots: '0-99', slotCount: 100, direction: 'to', node: address('h:31') } as const;
  const arrival = { ...move, direction: 'from', node: address('h:11') } as const;
  const counts = { attempt: 1, done: 0.25, sourceKeys: 120, keys: 12, bytes: 9, lagBytes: 1 };
  const progress = {
    from: 'h:11',
    to: 'h:31',
    state: 'copying',
    follows: 'writes',
    problem: '',
    ...counts,
  };
  const change = { progress: [progress] };
  const moving = withProxy(0, change, 0, { migrations: [move] });
  expect(getRunningMigrations(moving, DEMO)).toEqual([
    { slots: '0-99', slotCount: 100, from: 'h:11', to: 'h:31', progress },
  ]);
  expect(getCompletedFraction(getRunningMigrations(moving, DEMO))).toBe(0.25);
  expect(getRunningMigrations(withProxy(1, {}, 0, { migrations: [arrival] }), DEMO)).toEqual([]);
});

it.each([
  [[null, '0.1.0'], [/^critical MIGRATION_UNSUPPORTED.* h:1 runs undermoon 0.6.* roll back h:2/]],
  [['0.1.0', null], [/^critical MIGRATION_UNSUPPORTED.* h:2 runs undermoon 0.6.* roll back h:1/]],
  [[null, null], []],
  [['0.1.0', '0.2.0'], []],
])('checks a migration between the versions %j', (versions, expected) => {
  const move = { slots: '0-99', slotCount: 100, direction: 'to', node: address('h:21') } as const;
  const moving = withProxy(0, {}, 0, { migrations: [move] });
  const proxies = moving.proxies.map((proxy, i) => ({ ...proxy, version: versions[i] ?? null }));
  const found = describeAll({ ...moving, proxies });
  expect(found.filter((text) => !text.includes('PROXY_UNSUPPORTED'))).toEqual(
    expected.map((pattern): unknown => expect.stringMatching(pattern)),
  );
});

it('names a proxy without a report, and does not take it to be down', () => {
  expect(describeAll(withProxy(0, { version: null, coveredSlots: null }))).toEqual([
    expect.stringMatching(/^warning PROXY_UNSUPPORTED.* h:1 .*upgrade-from-0.6.md/),
  ]);
});
