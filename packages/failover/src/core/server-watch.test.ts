import type { NodeAddress } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import { address, clusterName, createCluster, epoch, stable } from '../../test/fixtures.ts';
import type { RolePosition } from '../../test/fixtures.ts';
import { SeededRandom } from '../../test/seeded-random.ts';
import { Story } from '../../test/story.ts';
import type { ServerStatus } from './server-status.ts';
import type { CoordinatorSettings } from './settings.ts';
import { getStatus } from './state.ts';

const PROXIES = [1, 2, 3, 4, 5, 6].map((n) => address(`10.0.0.${n}:6001`));
const [A, B, C, D] = PROXIES as [NodeAddress, NodeAddress, NodeAddress, NodeAddress];
const SPARE = address('10.0.0.7:6001');
const SPARE1 = address('10.0.0.7:7001');
const [A1, A2, B1, B2] = [
  address('10.0.0.1:7001'),
  address('10.0.0.1:8001'),
  address('10.0.0.2:7001'),
  address('10.0.0.2:8001'),
];

interface ServerModel {
  downSince: number | null;
  /** `null` if replication is continuously in sync. */
  inSyncAt: number | null | 'never';
}

/** A coordinator with six proxies in three chunks, and a model of their Redis servers. */
class ServerStory {
  readonly story: Story;
  readonly servers = new Map<NodeAddress, ServerModel>();
  readonly silent = new Set<NodeAddress>();
  readonly mute = new Set<NodeAddress>();
  /** Servers that accept connections but do not reply. */
  readonly hanging = new Set<NodeAddress>();
  /** Servers that restarted without their data. */
  readonly empty = new Set<NodeAddress>();
  readonly marked = new Set<NodeAddress>();
  readonly reports: { at: number; address: NodeAddress }[] = [];
  readonly withdrawn: NodeAddress[] = [];
  readonly failovers: NodeAddress[] = [];
  failsReports = false;
  position: RolePosition = 'normal';
  epoch = 5;

  constructor(settings: Partial<CoordinatorSettings> = {}) {
    this.story = new Story({ redisDownMs: 3000, ...settings });
    for (const proxy of PROXIES) {
      for (const node of this.nodesOf(proxy)) {
        this.servers.set(node, { downSince: null, inSyncAt: null });
      }
    }
    this.servers.set(SPARE1, { downSince: null, inSyncAt: null });
    this.pass(3000);
  }

  get now(): number {
    return this.story.now;
  }

  kill(...nodes: readonly NodeAddress[]): this {
    for (const node of nodes) this.server(node).downSince = this.now;
    return this;
  }

  server(node: NodeAddress): ServerModel {
    return this.servers.get(node)!;
  }

  nodesOf(proxy: NodeAddress): readonly NodeAddress[] {
    return this.cluster()
      .nodes.filter((node) => node.proxyAddress === proxy)
      .map((n) => n.address);
  }

  cluster() {
    const pairs = [0, 2, 4].map((index) => [PROXIES[index]!, PROXIES[index + 1]!] as const);
    const chunks = pairs.map((proxies, index) => ({
      proxies,
      position: index === 0 ? this.position : ('normal' as const),
      parts: [
        [stable(index * 200, index * 200 + 99)],
        [stable(index * 200 + 100, index * 200 + 199)],
      ] as const,
    }));
    return createCluster('demo', this.epoch, chunks);
  }

  pass(ms: number): this {
    this.story.pass(ms, () => this.serve());
    return this;
  }

  serve(): void {
    const { story } = this;
    for (const { id } of story.take('read-inventory')) {
      const listing = { addresses: [...PROXIES, SPARE], failed: [...this.marked] };
      const failures = this.reports.map((report) => report.address);
      story.event({ kind: 'inventory', id, epoch: epoch(this.epoch), ...listing, failures });
    }
    for (const { id } of story.take('read-documents')) {
      const names = [clusterName('demo')];
      story.event({ kind: 'documents', id, names, clusters: [this.cluster()], unread: [] });
    }
    for (const { id } of story.take('read-free-documents')) {
      story.event({ kind: 'free-documents', id, documents: [], unread: [] });
    }
    for (const probe of story.take('probe')) {
      if (this.silent.has(probe.address)) story.miss(probe);
      else story.answer(probe);
    }
    for (const { id, address: proxy } of story.take('inspect')) {
      const servers = this.mute.has(proxy) ? null : this.statuses(proxy);
      const told = { epoch: epoch(this.epoch), tasks: [], servers, code: null };
      story.event({ kind: 'inspected', id, address: proxy, ...told });
    }
    for (const { address: proxy } of story.take('report-failure')) {
      this.reports.push({ at: story.now, address: proxy });
      story.event(
        this.failsReports
          ? { kind: 'report-failed', address: proxy, code: 'BROKER_TIMEOUT' }
          : { kind: 'report-done', address: proxy },
      );
    }
    for (const { id, address: proxy } of story.take('withdraw-report')) {
      this.withdrawn.push(proxy);
      story.event({ kind: 'withdrawal-done', id, address: proxy });
    }
    if (story.take('read-failures').length > 0) {
      const addresses = this.reports.map((report) => report.address);
      story.event({ kind: 'failures', addresses });
    }
    for (const { address: proxy } of story.take('failover')) this.failovers.push(proxy);
  }

  statuses(proxy: NodeAddress): readonly ServerStatus[] {
    if (proxy === SPARE) {
      const { downSince } = this.server(SPARE1);
      const downForMs = downSince === null ? 0 : Math.max(1, this.now - downSince);
      const rest = { isUnresponsive: false, hasDataLoss: false, lastInSyncAgoMs: null };
      return [{ node: SPARE1, master: null, downForMs, ...rest }];
    }
    const nodes = this.cluster().nodes.filter((node) => node.proxyAddress === proxy);
    return nodes.map((node) => {
      const { downSince, inSyncAt } = this.server(node.address);
      const partner = node.peers[0]!.nodeAddress;
      const master = node.role === 'master' ? null : partner;
      const ends = [downSince, this.server(partner).downSince].filter((time) => time !== null);
      const at = inSyncAt === null ? Math.min(this.now, ...ends) : inSyncAt;
      return {
        node: node.address,
        master,
        isUnresponsive: this.hanging.has(node.address),
        hasDataLoss: this.empty.has(node.address),
        downForMs: downSince === null ? 0 : Math.max(1, this.now - downSince),
        lastInSyncAgoMs:
          at === 'never' || (downSince !== null && master !== null) ? null : this.now - at,
      };
    });
  }

  reasons(): readonly string[] {
    return this.story.notices('server-failover-blocked').map(({ reason }) => reason);
  }
}

test('reports a spare whose Redis server is down, so that it is not used as a replacement', () => {
  const story = new ServerStory().kill(SPARE1).pass(5000);
  expect(story.reports.map((report) => report.address)).toEqual([SPARE]);
});

describe('a dead master behind a live proxy', () => {
  test('is tolerated for a while; then its proxy is reported and failed over', () => {
    const story = new ServerStory().kill(A1);
    const killedAt = story.now;
    story.pass(2900);
    expect(story.reports).toEqual([]);
    expect(story.story.notices('server-unreachable')).toEqual([
      { kind: 'server-unreachable', address: A, node: A1 },
    ]);
    expect(getStatus(story.story.state)).toMatchObject({ missingMasters: 1, reported: 0 });
    story.pass(1300);
    expect(story.reports.map((report) => report.address)).toEqual([A]);
    expect(story.reports[0]!.at - killedAt).toBeGreaterThanOrEqual(3000);
    expect(story.failovers).toEqual([A]);
    expect(story.story.notices('server-reported')).toEqual([
      { kind: 'server-reported', address: A, node: A1 },
    ]);
    // The report is repeated because it expires at the broker, but the notice is emitted once.
    story.pass(6000);
    expect(story.reports).toHaveLength(2);
    expect(story.story.notices('server-reported')).toEqual([]);
    expect(story.withdrawn).toEqual([]);
  });

  test('is reported immediately if it restarted empty', () => {
    const story = new ServerStory().kill(A1);
    const killedAt = story.now;
    story.empty.add(A1);
    story.pass(1200);
    expect(story.reports.map((report) => report.address)).toEqual([A]);
    expect(story.reports[0]!.at - killedAt).toBeLessThan(1200);
    expect(story.failovers).toEqual([A]);
    const unsure = new ServerStory();
    unsure.server(B2).inSyncAt = 'never';
    unsure.pass(1200);
    unsure.empty.add(A1);
    unsure.kill(A1).pass(1200);
    expect(unsure.failovers).toEqual([A]);
  });

  test('gets three times as long if it still accepts connections', () => {
    const story = new ServerStory().kill(A1);
    const hungAt = story.now;
    story.hanging.add(A1);
    story.pass(8900);
    expect(story.reports).toEqual([]);
    story.pass(1300);
    expect(story.reports.map((report) => report.address)).toEqual([A]);
    expect(story.reports[0]!.at - hungAt).toBeGreaterThanOrEqual(9000);
  });

  test('is not reported if it recovers in time', () => {
    const story = new ServerStory().kill(A1).pass(2900);
    story.server(A1).downSince = null;
    story.pass(5000);
    expect(story.reports).toEqual([]);
    expect(story.story.notices('server-alert-cleared')).toEqual([
      { kind: 'server-alert-cleared', address: A, node: A1, isReachable: true },
    ]);
  });

  test('has its report withdrawn if it recovers later', () => {
    const story = new ServerStory({ isFailoverDisabled: true }).kill(A1).pass(4500);
    expect(story.reports).toHaveLength(1);
    expect(story.failovers).toEqual([]);
    story.server(A1).downSince = null;
    story.pass(1200);
    expect(story.withdrawn).toEqual([A]);
    expect(getStatus(story.story.state).missingMasters).toBe(0);
  });

  test('is no longer tracked once its slots have moved', () => {
    const story = new ServerStory().kill(A1).pass(4500);
    story.position = 'second';
    story.epoch = 6;
    story.marked.add(A);
    story.pass(3000);
    expect(story.withdrawn).toEqual([A]);
    expect(story.story.notices('server-alert-cleared')).toEqual([
      { kind: 'server-alert-cleared', address: A, node: A1, isReachable: false },
    ]);
    expect(story.failovers).toEqual([A]);
  });

  test('has a lost report retried after a tick', () => {
    const story = new ServerStory();
    story.failsReports = true;
    story.kill(A1).pass(6500);
    expect(story.reports.length).toBeGreaterThanOrEqual(2);
    expect(story.story.notices('report-failed').length).toBe(story.reports.length);
    story.failsReports = false;
    story.pass(2000);
    expect(story.story.notices('server-reported')).toHaveLength(1);
  });

  test('is ignored if server monitoring is disabled', () => {
    const story = new ServerStory({ redisDownMs: 0 }).kill(A1).pass(20_000);
    expect(story.reports).toEqual([]);
    expect(getStatus(story.story.state).missingMasters).toBe(0);
  });

  test('a dead replica is ignored', () => {
    const story = new ServerStory().kill(A2).pass(20_000);
    expect(story.reports).toEqual([]);
  });

  test('a proxy that reports no server status is not evaluated', () => {
    const story = new ServerStory();
    story.mute.add(A);
    story.kill(A1).pass(20_000);
    expect(story.reports).toEqual([]);
  });
});

describe('nothing is reported', () => {
  test("while the replica's proxy is down, which is failed over instead", () => {
    const story = new ServerStory();
    story.silent.add(B);
    story.kill(A1).pass(6000);
    expect(new Set(story.reports.map((report) => report.address))).toEqual(new Set([B]));
    expect(story.reasons()).toEqual(['PARTNER_DOWN']);
    expect(story.failovers).toEqual([B]);
  });

  test("if the replica's proxy dies later; the report is withdrawn so that it can be failed over", () => {
    const story = new ServerStory({ isFailoverDisabled: true }).kill(A1).pass(4500);
    expect(story.reports.map((report) => report.address)).toEqual([A]);
    story.silent.add(B);
    story.pass(2000);
    expect(story.withdrawn).toEqual([A]);
  });

  test('while the partner is marked failed', () => {
    const story = new ServerStory();
    story.marked.add(B);
    story.kill(A1).pass(8000);
    expect(story.reports).toEqual([]);
    expect(story.reasons()).toEqual(['PARTNER_DOWN']);
  });

  test('while the replica cannot be reached either', () => {
    const story = new ServerStory().kill(A1, B2).pass(8000);
    expect(story.reports).toEqual([]);
    expect(story.reasons()).toEqual(['REPLICA_DOWN']);
  });

  test.each([
    ['the master never had a complete copy', A1],
    ['the replica is no complete copy since it was reached', B2],
  ])('while %s', (_, node) => {
    const story = new ServerStory();
    story.server(node).inSyncAt = 'never';
    story.kill(A1).pass(8000);
    expect(story.reports).toEqual([]);
    expect(story.reasons()).toEqual(['COPY_UNKNOWN']);
  });

  test('while the partner reports no server status', () => {
    const story = new ServerStory();
    story.mute.add(B);
    story.kill(A1).pass(8000);
    expect(story.reports).toEqual([]);
    expect(story.reasons()).toEqual(['COPY_UNKNOWN']);
  });

  test.each([A1, B2])('for a replica that was stale when the master died (%s)', (node) => {
    const story = new ServerStory({ copyGapMs: 4000 });
    story.server(node).inSyncAt = story.now;
    story.pass(5000).kill(A1).pass(8000);
    expect(story.reports).toEqual([]);
    expect(story.reasons()).toEqual(['COPY_OLD']);
    const other = new ServerStory({ copyGapMs: 6000 });
    other.server(node).inSyncAt = other.now;
    other.pass(5000).kill(A1).pass(8000);
    expect(other.reports.length).toBeGreaterThan(0);
  });

  test('while another master of the proxy has no in-sync replica', () => {
    const story = new ServerStory();
    story.position = 'first';
    story.epoch = 6;
    story.pass(3000);
    story.server(A2).inSyncAt = 'never';
    story.kill(A1).pass(8000);
    expect(story.reports).toEqual([]);
    story.server(A2).inSyncAt = null;
    story.pass(3000);
    expect(story.reports.map((report) => report.address)).toEqual([A]);
  });
});

describe('the circuit breaker', () => {
  const MASTERS = [A1, B1, address('10.0.0.3:7001'), address('10.0.0.4:7001')];

  test('suppresses reports when most masters become unreachable at once, even if some recover', () => {
    const story = new ServerStory().kill(...MASTERS).pass(10_000);
    expect(story.reports).toEqual([]);
    expect(story.story.notices('server-circuit-breaker-opened')).toEqual([
      { kind: 'server-circuit-breaker-opened', failing: 4, targets: 6 },
    ]);
    expect(getStatus(story.story.state).massFailure?.what).toBe('masters');
    for (const node of MASTERS.slice(1)) story.server(node).downSince = null;
    const releasedAt = story.now;
    story.pass(10_000);
    expect(story.story.notices('server-circuit-breaker-closed')).toHaveLength(1);
    // The timers of the remaining masters restart.
    expect(story.reports[0]?.address).toBe(A);
    expect(story.reports[0]!.at - releasedAt).toBeGreaterThanOrEqual(3000);
  });

  test('does not suppress the report of a master that restarted empty', () => {
    const story = new ServerStory().kill(...MASTERS).pass(10_000);
    story.empty.add(A1);
    story.pass(2000);
    expect(new Set(story.reports.map((report) => report.address))).toEqual(new Set([A]));
  });

  test('allows failover when half of the masters fail', () => {
    const story = new ServerStory().kill(...MASTERS.slice(1)).pass(5000);
    expect(new Set(story.reports.map((report) => report.address))).toEqual(new Set([B, C, D]));
  });

  test('reports nothing when masters fail in turn and each recovers in time', () => {
    const story = new ServerStory();
    for (let round = 0; round < 3; round++) {
      for (const node of MASTERS) {
        story.kill(node).pass(2500);
        story.server(node).downSince = null;
        story.pass(500);
      }
    }
    expect(story.reports).toEqual([]);
  });

  test('counts downtime only from the end of a stall or from startup', () => {
    const story = new ServerStory().kill(A1);
    story.story.now += 60_000;
    const wokeAt = story.now;
    story.pass(2900);
    expect(story.reports).toEqual([]);
    story.pass(1300);
    expect(story.reports[0]!.at - wokeAt).toBeGreaterThanOrEqual(3000);
  });
});

describe('under random faults', () => {
  const RUNS = Number(process.env['FAILOVER_RUNS'] ?? 15);

  test('a proxy is reported only for a dead master with an in-sync replica behind a live proxy', () => {
    let judged = 0;
    for (let seed = 1; seed <= RUNS; seed++) judged += runAtRandom(seed);
    expect(judged).toBeGreaterThan(RUNS);
  });

  /** Returns the number of reports caused by servers. */
  function runAtRandom(seed: number): number {
    let judged = 0;
    const random = new SeededRandom(seed);
    const story = new ServerStory();
    for (let step = 0; step < 60; step++) {
      const node = random.pick(PROXIES.flatMap((member) => story.nodesOf(member)));
      const proxy = random.pick(PROXIES);
      const server = story.server(node);
      if (random.chance(0.4)) server.downSince = server.downSince === null ? story.now : null;
      else if (random.chance(0.5)) server.inSyncAt = random.pick([null, 'never', story.now]);
      else if (story.silent.has(proxy)) story.silent.delete(proxy);
      else if (random.chance(0.3)) story.silent.add(proxy);
      const known = story.reports.length;
      story.pass(random.below(40) * 100);
      for (const report of story.reports.slice(known)) {
        if (story.silent.has(report.address)) continue;
        judged += 1;
        check(story, report, seed);
      }
    }
    return judged;
  }

  // The state is constant between two changes.
  function check(
    story: ServerStory,
    { at, address: proxy }: { readonly at: number; readonly address: NodeAddress },
    seed: number,
  ): void {
    const where = `seed ${seed}: ${proxy} at ${at} ms`;
    const masters = story
      .cluster()
      .nodes.filter((node) => node.proxyAddress === proxy && node.role === 'master');
    const since = masters.map((node) => story.server(node.address).downSince ?? at);
    expect(at - Math.min(...since), where).toBeGreaterThanOrEqual(3000);
    for (const master of masters) {
      const copy = master.peers[0]!;
      expect(story.server(master.address).inSyncAt, where).not.toBe('never');
      expect(story.server(copy.nodeAddress), where).toMatchObject({ downSince: null });
      expect(story.server(copy.nodeAddress).inSyncAt, where).not.toBe('never');
    }
  }
});
