import type { NodeAddress } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import { address, clusterName, createCluster, epoch, stable } from '../../test/fixtures.ts';
import type { RolePosition } from '../../test/fixtures.ts';
import { Story } from '../../test/story.ts';
import type { ServerStatus } from './server-status.ts';
import type { CoordinatorSettings } from './settings.ts';
import { getStatus } from './state.ts';

const A = address('10.0.0.1:6001');
const B = address('10.0.0.2:6001');

/** Two proxies and no spare, so a failover leaves all masters on one of them. */
class Pair {
  readonly story: Story;
  readonly silent = new Set<NodeAddress>();
  readonly failed = new Set<NodeAddress>();
  /** Proxies with an unreachable Redis server. */
  readonly degraded = new Set<NodeAddress>();
  readonly registered: { readonly at: number; readonly address: NodeAddress }[] = [];
  readonly balanced: number[] = [];
  isCopied = true;
  /** The error code of the broker's response, if any. */
  registerCode: string | null = null;
  isDrained = false;
  position: RolePosition = 'normal';
  #epoch = 5;
  #wasWatched = false;

  constructor(settings: Partial<CoordinatorSettings> = {}) {
    this.story = new Story({ massFailureRatio: 1, ...settings });
    this.pass(3000);
  }

  pass(ms: number): this {
    this.story.pass(ms, () => this.#serve());
    return this;
  }

  /** A dies, and B takes over. */
  failOver(): this {
    this.silent.add(A);
    this.failed.add(A);
    this.#move('second');
    return this.pass(3000);
  }

  #move(position: RolePosition): void {
    this.position = position;
    this.#epoch += 1;
  }

  #cluster() {
    const parts = [[stable(0, 9)], [stable(10, 99)]] as const;
    const chunk = { proxies: [A, B], position: this.position, parts } as const;
    return createCluster('demo', this.#epoch, [chunk]);
  }

  #statuses(proxy: NodeAddress): readonly ServerStatus[] {
    return this.#cluster()
      .nodes.filter((node) => node.proxyAddress === proxy)
      .map(({ address: node, role, peers }) => ({
        node,
        master: role === 'master' ? null : peers[0]!.nodeAddress,
        downForMs: this.degraded.has(proxy) ? 100 : 0,
        lastInSyncAgoMs: this.isCopied ? 0 : null,
        isUnresponsive: false,
        hasDataLoss: false,
      }));
  }

  // One case for each kind of effect.
  #serve(): void {
    const { story } = this;
    const atEpoch = epoch(this.#epoch);
    for (const { id } of story.take('read-inventory')) {
      const listing = { addresses: [A, B], failed: [...this.failed], failures: [] };
      story.event({ kind: 'inventory', id, epoch: atEpoch, ...listing });
    }
    for (const { id } of story.take('read-documents')) {
      const names = [clusterName('demo')];
      story.event({ kind: 'documents', id, names, clusters: [this.#cluster()], unread: [] });
    }
    // The watch only returns its starting cursor; polling finds the changes.
    for (const { id } of this.#wasWatched ? [] : story.take('watch')) {
      this.#wasWatched = true;
      const nothing = { clusters: [], removedClusters: [], freeProxies: [], removedProxies: [] };
      const cursor = { epoch: atEpoch, stream: 's' };
      story.event({ kind: 'watched', id, cursor, isResync: true, isComplete: true, ...nothing });
    }
    for (const probe of story.take('probe')) {
      if (this.silent.has(probe.address)) story.miss(probe);
      else story.answer(probe);
    }
    for (const { id, address: proxy } of story.take('inspect')) {
      const told = { epoch: atEpoch, tasks: [], servers: this.#statuses(proxy), code: null };
      story.event({ kind: 'inspected', id, address: proxy, ...told });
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
      if (!this.isDrained) this.#move('normal');
      story.event({ kind: 'balanced', id, name, code: null });
    }
  }
}

describe('a failed proxy that recovers', () => {
  test('is registered again from its document after ten healthy seconds', () => {
    const pair = new Pair().failOver().pass(20_000);
    expect(pair.registered).toEqual([]);
    pair.silent.delete(A);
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
    pair.silent.delete(A);
    pair.degraded.add(A);
    pair.pass(30_000);
    expect(pair.registered).toEqual([]);
    pair.degraded.delete(A);
    for (let round = 0; round < 5; round++) {
      pair.pass(8000);
      pair.silent.add(A);
      pair.pass(1000);
      pair.silent.delete(A);
    }
    expect(pair.registered).toEqual([]);
    pair.pass(12_000);
    expect(pair.registered).toHaveLength(1);
  });

  test('must stay healthy twice as long for each failure in the last ten minutes', () => {
    const pair = new Pair({ isBalancing: false });
    const neededMs: number[] = [];
    for (let round = 0; round < 4; round++) {
      pair.failOver();
      pair.silent.delete(A);
      const backAt = pair.story.now;
      while (pair.registered.length === round) pair.pass(1000);
      neededMs.push(pair.registered.at(-1)!.at - backAt);
      pair.pass(2000);
    }
    for (const [index, ms] of neededMs.entries()) {
      expect(ms).toBeGreaterThanOrEqual(10_000 * 2 ** index);
      expect(ms).toBeLessThan(10_000 * 2 ** index + 2000);
    }
    const told = pair.story.notices('rejoin-delayed').map((notice) => notice.neededMs);
    expect(told).toEqual([20_000, 40_000, 80_000]);
    pair.pass(600_000).failOver();
    pair.silent.delete(A);
    pair.pass(12_000);
    expect(pair.registered).toHaveLength(5);
  });

  test('is retried with backoff if the broker rejects it', () => {
    const pair = new Pair();
    pair.registerCode = 'MISSING_SERVER_PROXY_INDEX';
    pair.failOver();
    pair.silent.delete(A);
    pair.pass(120_000);
    expect(pair.registered.length).toBeGreaterThan(3);
    expect(pair.registered.length).toBeLessThan(10);
    const pauses = pair.story.notices('register-failed').map((notice) => notice.retryInMs);
    expect(pauses).toEqual(pauses.toSorted((one, other) => one - other));
  });

  test('can be left for manual registration', () => {
    const pair = new Pair({ returnAfterMs: 0 }).failOver();
    pair.silent.delete(A);
    pair.pass(60_000);
    expect(pair.registered).toEqual([]);
  });
});

describe('masters that are all on one proxy', () => {
  /** A is back, and B has both masters. */
  function createUnbalanced(settings: Partial<CoordinatorSettings> = {}): Pair {
    const pair = new Pair(settings).failOver();
    pair.silent.delete(A);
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

  test('are not rebalanced without in-sync replicas, or with a legacy broker', () => {
    const pair = createUnbalanced();
    pair.isCopied = false;
    pair.pass(60_000);
    expect(pair.balanced).toEqual([]);
    expect(createUnbalanced({ isWatching: false }).pass(60_000).balanced).toEqual([]);
    expect(createUnbalanced({ isBalancing: false }).pass(60_000).balanced).toEqual([]);
  });

  test('are retried with backoff if the broker does not move them', () => {
    const pair = createUnbalanced();
    pair.isDrained = true;
    pair.pass(600_000);
    expect(pair.balanced.length).toBeGreaterThan(3);
    expect(pair.balanced.length).toBeLessThan(8);
    expect(pair.story.notices('roles-balanced')).toHaveLength(1);
  });
});
