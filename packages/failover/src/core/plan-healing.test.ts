import type { NodeAddress, ServerHealth, SyncState } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import {
  address,
  clusterName,
  createCluster,
  createHeartbeat,
  epoch,
  stable,
  tagged,
  withRecords,
} from '../../test/fixtures.ts';
import type { RolePosition } from '../../test/fixtures.ts';
import { Story } from '../../test/story.ts';
import { findDisplacedMasters } from './role-balance.ts';
import type { CoordinatorSettings } from './settings.ts';
import { getStatus } from './status.ts';

const A = address('10.0.0.1:6001');
const B = address('10.0.0.2:6001');
const MIGRATION = {
  epoch: epoch(5),
  srcProxyAddress: B,
  srcNodeAddress: address('10.0.0.2:7001'),
  dstProxyAddress: A,
  dstNodeAddress: address('10.0.0.1:7001'),
};

/** Two proxies and no spare, so a failover leaves all masters on one of them. */
class Pair {
  readonly story: Story;
  readonly unresponsive = new Set<NodeAddress>();
  readonly failed = new Set<NodeAddress>();
  /** Proxies with an unreachable Redis server. */
  readonly degraded = new Set<NodeAddress>();
  readonly registered: { readonly at: number; readonly address: NodeAddress }[] = [];
  readonly balanced: number[] = [];
  syncState: SyncState = 'in-sync';
  readonly isLegacy: boolean;
  /** The error code of the broker's response, if any. */
  registerCode: string | null = null;
  isDrained = false;
  /** Takes the replica of the shard whose master is in place out of sync. */
  isRepairing = false;
  isMigrating = false;
  position: RolePosition = 'normal';
  #epoch = 5;

  constructor(settings: Partial<CoordinatorSettings> = {}, isLegacy = false) {
    this.isLegacy = isLegacy;
    this.story = new Story({ massFailurePercent: 100, ...settings });
    this.pass(3000);
  }

  pass(ms: number): this {
    this.story.pass(ms, () => this.#serve());
    return this;
  }

  /** A dies, and B takes over. */
  failOver(): this {
    this.unresponsive.add(A);
    this.failed.add(A);
    this.move('second');
    return this.pass(3000);
  }

  move(position: RolePosition, syncState: SyncState = 'in-sync'): void {
    this.syncState = syncState;
    this.position = position;
    this.#epoch += 1;
  }

  #cluster() {
    const last = this.isMigrating ? tagged('migrating', [10, 99], MIGRATION) : stable(10, 99);
    const parts = [[stable(0, 9)], [last]] as const;
    const chunk = { proxies: [A, B], position: this.position, parts } as const;
    const cluster = createCluster('demo', this.#epoch, [chunk]);
    const repaired = withRecords(cluster, this.isRepairing ? 'out-of-sync' : this.syncState);
    const displaced = findDisplacedMasters(cluster).map((node) => node.address);
    const nodes = withRecords(cluster, this.syncState).nodes.map((node, i) =>
      node.role === 'master' && !displaced.includes(node.address) ? repaired.nodes[i]! : node,
    );
    return { ...cluster, nodes };
  }

  #servers(proxy: NodeAddress): readonly ServerHealth[] {
    const problem = this.degraded.has(proxy) ? 'down' : null;
    return this.#cluster()
      .nodes.filter((node) => node.proxyAddress === proxy)
      .map(({ address: node }) => ({ node, problem, downForMs: 0, hasSynced: true }));
  }

  // One case for each kind of effect.
  #serve(): void {
    const { story } = this;
    const atEpoch = epoch(this.#epoch);
    for (const { id } of story.take('read-inventory')) {
      const listing = {
        addresses: [A, B],
        failed: [...this.failed],
        failures: [],
        isLegacy: this.isLegacy,
      };
      story.event({ kind: 'inventory', id, epoch: atEpoch, ...listing });
    }
    for (const { id } of story.take('read-documents')) {
      const names = [clusterName('demo')];
      story.event({ kind: 'documents', id, names, clusters: [this.#cluster()], unread: [] });
    }
    for (const probe of story.take('probe')) {
      if (this.unresponsive.has(probe.address)) story.miss(probe);
      else story.reply(probe, createHeartbeat({ servers: this.#servers(probe.address) }));
    }
    for (const { id, address: proxy } of story.take('inspect')) {
      story.event({ kind: 'inspected', id, address: proxy, epoch: atEpoch, tasks: [], code: null });
    }
    for (const { id, address: proxy } of story.take('register')) {
      this.registered.push({ at: story.now, address: proxy });
      const code = this.registerCode;
      if (code === null) {
        this.failed.delete(proxy);
        this.#epoch += 1;
        story.event({ kind: 'registered', id, address: proxy });
      } else {
        story.event({ kind: 'register-failed', id, address: proxy, code });
      }
    }
    for (const { id, name } of story.take('balance')) {
      this.balanced.push(story.now);
      if (!this.isDrained) this.move('normal');
      story.event({ kind: 'balanced', id, name, code: null });
    }
  }
}

describe('a failed proxy that recovers', () => {
  test('is registered again after ten healthy seconds', () => {
    const pair = new Pair().failOver().pass(20_000);
    expect(pair.registered).toEqual([]);
    pair.unresponsive.delete(A);
    const backAt = pair.story.now;
    pair.pass(9500);
    expect(pair.registered).toEqual([]);
    expect(getStatus(pair.story.state).blocked).toEqual([
      { address: A, what: 'return', reason: 'healthy for less than 10 s' },
    ]);
    pair.pass(2500);
    expect(pair.registered.map((one) => one.address)).toEqual([A]);
    expect(pair.registered[0]!.at - backAt).toBeLessThan(12_000);
    expect(pair.story.notices('proxy-registered')).toHaveLength(1);
    pair.pass(2000);
    expect(getStatus(pair.story.state).blocked).toEqual([]);
    pair.pass(60_000);
    expect(pair.registered).toHaveLength(1);
  });

  test('is not registered while one of its Redis servers is unreachable or it is flapping', () => {
    const pair = new Pair().failOver();
    pair.unresponsive.delete(A);
    pair.degraded.add(A);
    pair.pass(30_000);
    expect(pair.registered).toEqual([]);
    pair.degraded.delete(A);
    for (let round = 0; round < 5; round++) {
      pair.pass(8000);
      pair.unresponsive.add(A);
      pair.pass(1000);
      pair.unresponsive.delete(A);
    }
    expect(pair.registered).toEqual([]);
    pair.pass(12_000);
    expect(pair.registered).toHaveLength(1);
  });

  test('is retried with backoff if the broker rejects it', () => {
    const pair = new Pair();
    pair.registerCode = 'MISSING_SERVER_PROXY_INDEX';
    pair.failOver();
    pair.unresponsive.delete(A);
    pair.pass(120_000);
    expect(pair.registered.length).toBeGreaterThan(3);
    expect(pair.registered.length).toBeLessThan(10);
    const pauses = pair.story.notices('register-failed').map((notice) => notice.retryInMs);
    expect(pauses).toEqual(pauses.toSorted((one, other) => one - other));
  });

  test('can be left for manual registration', () => {
    const pair = new Pair({ returnAfterMs: 0 }).failOver();
    pair.unresponsive.delete(A);
    pair.pass(60_000);
    expect(pair.registered).toEqual([]);
  });
});

describe('masters that a failover has moved', () => {
  /** A is back, and B has both masters. */
  function createUnbalanced(settings: Partial<CoordinatorSettings> = {}, isLegacy = false): Pair {
    const pair = new Pair(settings, isLegacy).failOver();
    pair.unresponsive.delete(A);
    while (pair.registered.length === 0) pair.pass(500);
    return pair;
  }

  test('are rebalanced once the replicas have been in sync for ten seconds', () => {
    const pair = createUnbalanced();
    const backAt = pair.story.now;
    pair.pass(8500);
    expect(pair.balanced).toEqual([]);
    pair.pass(5000);
    expect(pair.balanced).toHaveLength(1);
    expect(pair.balanced[0]! - backAt).toBeGreaterThan(8500);
    expect(pair.position).toBe('normal');
    pair.pass(60_000);
    expect(pair.balanced).toHaveLength(1);
  });

  test.each(['isRepairing', 'isMigrating'] as const)(
    'are not rebalanced while another shard %s',
    (activity) => {
      const pair = new Pair();
      pair[activity] = true;
      pair.move('second');
      expect(pair.pass(30_000).balanced).toEqual([]);
      pair[activity] = false;
      pair.move('second');
      expect(pair.pass(15_000).position).toBe('normal');
    },
  );

  test('are not rebalanced without in-sync replicas, or with a legacy broker', () => {
    const pair = createUnbalanced();
    pair.move('second', 'out-of-sync');
    pair.pass(60_000);
    expect(pair.balanced).toEqual([]);
    expect(createUnbalanced({}, true).pass(60_000).balanced).toEqual([]);
    expect(createUnbalanced({ balanceRoles: false }).pass(60_000).balanced).toEqual([]);
  });

  test.each([
    ['swapped', 'in-sync'],
    ['first', 'untracked'],
  ] as const)('are also moved back from the position %s if they are %s', (position, syncState) => {
    const pair = new Pair();
    pair.move(position, syncState);
    expect(pair.pass(15_000).position).toBe('normal');
  });

  test('are requested about every 20 s while the broker does not move them', () => {
    const pair = createUnbalanced();
    pair.isDrained = true;
    pair.pass(120_000);
    expect(pair.balanced.length).toBeGreaterThan(4);
    expect(pair.balanced.length).toBeLessThan(8);
    expect(pair.story.notices('roles-balanced')).toHaveLength(1);
  });
});
