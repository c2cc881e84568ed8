import type { NodeAddress } from '@undermoon/cluster-meta';
import { describe, expect, test } from 'vitest';
import { address, epoch } from '../../test/fixtures.ts';
import { Story } from '../../test/story.ts';
import { isReported, isSuspended } from './detector.ts';
import type { CoordinatorSettings } from './settings.ts';

const A = address('10.0.0.1:6001');
const B = address('10.0.0.2:6001');
const C = address('10.0.0.3:6001');
const D = address('10.0.0.4:6001');
const ALL = [A, B, C, D];

/** A coordinator with four proxies. All inspections and inventory requests succeed. */
class Watch {
  readonly story: Story;
  readonly down = new Set<NodeAddress>();
  readonly marked = new Set<NodeAddress>();
  isBrokerDown = false;
  reports: { at: number; address: NodeAddress }[] = [];
  failsReports = false;
  /** Times of the failed probes. */
  misses: number[] = [];
  /** A proxy whose probes are left pending. */
  slow: NodeAddress | null = null;
  pending: number[] = [];

  constructor(settings: Partial<CoordinatorSettings> = {}, marked: readonly NodeAddress[] = []) {
    for (const proxy of marked) this.marked.add(proxy);
    this.story = new Story({ isFailoverDisabled: true, ...settings });
    this.story.event({ kind: 'tick' });
    this.serve();
  }

  pass(ms: number): this {
    this.story.pass(ms, () => this.serve());
    return this;
  }

  serve(): void {
    const { story } = this;
    for (const { id } of story.take('read-inventory')) {
      story.event(
        this.isBrokerDown
          ? { kind: 'inventory-failed', id, code: 'BROKER_UNREACHABLE' }
          : {
              kind: 'inventory',
              id,
              epoch: epoch(1),
              addresses: ALL,
              failed: [...this.marked],
              failures: null,
            },
      );
    }
    for (const { id } of story.take('read-documents')) {
      story.event({ kind: 'documents', id, names: [], clusters: [], unread: [] });
    }
    for (const { id, addresses } of story.take('read-free-documents')) {
      story.event({ kind: 'free-documents', id, documents: [], unread: addresses.slice(0, 0) });
    }
    for (const { id, address: proxy } of story.take('inspect')) {
      story.event({
        kind: 'inspected',
        id,
        address: proxy,
        epoch: epoch(0),
        tasks: [],
        servers: null,
        code: null,
      });
    }
    for (const probe of story.take('probe')) {
      if (probe.address === this.slow) {
        this.pending.push(probe.id);
      } else if (this.down.has(probe.address)) {
        this.misses.push(story.now);
        story.miss(probe);
      } else {
        story.answer(probe);
      }
    }
    for (const { address: proxy } of story.take('report-failure')) {
      this.reports.push({ at: story.now, address: proxy });
      story.event(
        this.failsReports
          ? { kind: 'report-failed', address: proxy, code: 'BROKER_TIMEOUT' }
          : { kind: 'report-done', address: proxy },
      );
    }
  }
}

describe('one proxy', () => {
  test('is reported after three spaced misses, and repeatedly while it stays down', () => {
    const watch = new Watch().pass(3000);
    watch.down.add(A);
    const diedAt = watch.story.now;
    watch.pass(1500);
    expect(watch.reports.map((report) => report.address)).toEqual([A]);
    expect(watch.reports[0]!.at - diedAt).toBeLessThanOrEqual(1500);
    expect(watch.reports[0]!.at - diedAt).toBeGreaterThan(400);
    expect(watch.story.notices('failure-reported')).toHaveLength(1);
    expect(isReported(watch.story.state.detector, A)).toBe(true);
    expect(isSuspended(watch.story.state.detector)).toBe(false);
    watch.pass(5000);
    expect(watch.reports).toHaveLength(2);
    // The notice is emitted once, although the report is repeated.
    expect(watch.story.notices('failure-reported')).toHaveLength(0);
  });

  test('gets more time if it has never responded', () => {
    const watch = new Watch();
    watch.down.add(A);
    watch.pass(2500);
    expect(watch.reports).toEqual([]);
    watch.pass(1500);
    expect(watch.reports.map((report) => report.address)).toEqual([A]);
  });

  test('a reply resets the miss count', () => {
    const watch = new Watch().pass(3000);
    for (let round = 0; round < 10; round++) {
      watch.down.add(A);
      watch.pass(400);
      watch.down.delete(A);
      watch.pass(550);
    }
    expect(watch.reports).toEqual([]);
  });

  test('several probes that fail at once are one miss', () => {
    const story = new Story();
    story.event({ kind: 'tick' });
    const { id } = story.one('read-inventory');
    const listing = { addresses: [A], failed: [], failures: null };
    story.event({ kind: 'inventory', id, epoch: epoch(1), ...listing });
    story.pass(2000);
    const probes = story.take('probe');
    expect(probes.length).toBeGreaterThan(3);
    for (const probe of probes) {
      story.miss({ id: probe.id, address: A });
    }
    expect(story.state.detector.targets.get(A)?.health).toMatchObject({
      kind: 'suspect',
      misses: 1,
    });
  });

  test('ignores the failure of a probe older than the last reply, and replies to unknown probes', () => {
    const story = new Story();
    story.event({ kind: 'tick' });
    const { id } = story.one('read-inventory');
    const listing = { addresses: [A], failed: [], failures: null };
    story.event({ kind: 'inventory', id, epoch: epoch(1), ...listing });
    story.pass(700);
    const [first, second] = story.take('probe');
    story.answer({ id: second!.id, address: A });
    const alive = story.state.detector;
    story.miss({ id: first!.id, address: A });
    expect(story.state.detector.targets.get(A)?.health).toEqual({ kind: 'alive' });
    story.answer({ id: 4711, address: A });
    story.answer({ id: second!.id, address: A });
    expect(story.state.detector.targets.get(A)?.health).toEqual(alive.targets.get(A)?.health);
  });

  test('retries a lost report after a tick', () => {
    const watch = new Watch().pass(3000);
    watch.down.add(A);
    watch.failsReports = true;
    watch.pass(4500);
    expect(watch.reports.length).toBeGreaterThanOrEqual(3);
    expect(watch.story.notices('report-failed').length).toBe(watch.reports.length);
    watch.failsReports = false;
    watch.pass(2000);
    expect(watch.story.notices('failure-reported')).toHaveLength(1);
  });

  test('is still probed but not reported while marked failed, and its recovery emits a notice', () => {
    const watch = new Watch({}, [A]);
    watch.down.add(A);
    watch.pass(10_000);
    expect(watch.reports).toEqual([]);
    watch.down.delete(A);
    watch.pass(2000);
    expect(watch.story.notices('proxy-returned')).toEqual([
      { kind: 'proxy-returned', address: A, isMarkedFailed: true },
    ]);
  });

  test('starts with a clean history after it is registered again', () => {
    const watch = new Watch({}, [A]);
    watch.down.add(A);
    watch.pass(10_000);
    expect(watch.story.state.detector.targets.get(A)?.health.kind).toBe('reported');
    // The proxy recovers while an earlier probe is still in flight.
    watch.slow = A;
    watch.pass(1200);
    expect(watch.pending).toHaveLength(1);
    watch.slow = null;
    watch.marked.delete(A);
    watch.down.delete(A);
    watch.pass(1100);
    watch.story.miss({ id: watch.pending[0]!, address: A });
    watch.pass(10_000);
    expect(watch.reports).toEqual([]);
    expect(watch.story.state.detector.targets.get(A)?.health.kind).toBe('alive');
  });

  test('gets the grace period of a new proxy if it is registered again while still down', () => {
    const watch = new Watch({}, [A]);
    watch.down.add(A);
    watch.pass(10_000);
    watch.marked.delete(A);
    const registeredAt = watch.story.now;
    watch.pass(2500);
    expect(watch.reports).toEqual([]);
    watch.pass(3000);
    expect(watch.reports).toHaveLength(1);
    expect(watch.reports[0]!.at - registeredAt).toBeGreaterThan(2500);
  });

  test('repeats a report only right after a failed probe', () => {
    const watch = new Watch().pass(3000);
    watch.down.add(A);
    watch.pass(12_000);
    expect(watch.reports.length).toBeGreaterThanOrEqual(3);
    for (const { at } of watch.reports) expect(watch.misses).toContain(at);
  });

  test('limits the probes in flight', () => {
    const story = new Story({ probesPerProxyMax: 3 });
    story.event({ kind: 'tick' });
    const { id } = story.one('read-inventory');
    const listing = { addresses: [A], failed: [], failures: null };
    story.event({ kind: 'inventory', id, epoch: epoch(1), ...listing });
    story.pass(60_000);
    expect(story.take('probe')).toHaveLength(3);
  });

  test('live proxies have priority under the global probe limit', () => {
    const watch = new Watch({ massFailureRatio: 1 }).pass(3000);
    watch.down.add(A).add(B).add(C);
    watch.pass(3000);
    const { story } = watch;
    story.state = {
      ...story.state,
      settings: { ...story.state.settings, probesMax: 1 },
    };
    story.pass(5000);
    expect(story.take('probe').map((probe) => probe.address)).toEqual([D]);
  });
});

describe('suspended failure detection', () => {
  test('reports a majority of a few proxies as long as another one responds', () => {
    const watch = new Watch().pass(3000);
    watch.down.add(A).add(B).add(C);
    watch.pass(3000);
    expect(watch.story.notices('circuit-breaker-opened')).toEqual([]);
    expect(watch.reports.map((report) => report.address).toSorted()).toEqual([A, B, C]);
  });

  test('opens the circuit breaker when most of many proxies fail at once', () => {
    const watch = new Watch({ massFailureMin: 3 }).pass(3000);
    watch.down.add(A).add(B).add(C);
    watch.pass(20_000);
    expect(watch.reports).toEqual([]);
    expect(watch.story.notices('circuit-breaker-opened')).toHaveLength(1);
    watch.down.delete(A);
    watch.down.delete(B);
    watch.pass(300);
    // With one of four failing, the circuit breaker closes and the miss count of C is reset.
    expect(watch.story.notices('circuit-breaker-closed')).toHaveLength(1);
    expect(watch.reports).toEqual([]);
    watch.pass(2000);
    expect(watch.reports.map((report) => report.address)).toEqual([C]);
  });

  test('ignores failures of probes that started during the suspension', () => {
    const watch = new Watch().pass(3000);
    const { story } = watch;
    story.pass(1500);
    const probes = story.take('probe');
    const of = (proxy: NodeAddress): typeof probes =>
      probes.filter((probe) => probe.address === proxy);
    for (const proxy of [A, B, C]) {
      story.miss({ id: of(proxy)[0]!.id, address: proxy });
    }
    expect(story.notices('circuit-breaker-opened')).toHaveLength(1);
    for (const proxy of [A, B, D]) {
      story.answer({ id: of(proxy).at(-1)!.id, address: proxy });
    }
    story.pass(50);
    expect(story.notices('circuit-breaker-closed')).toHaveLength(1);
    for (const { id } of of(C).slice(1)) {
      story.pass(250, () => {
        for (const probe of story.take('probe').filter((other) => other.address !== C)) {
          story.answer(probe);
        }
      });
      story.miss({ id, address: C });
    }
    expect(story.state.detector.targets.get(C)?.health).toMatchObject({ misses: 0 });
  });

  test('keeps the circuit breaker closed when exactly half of the proxies fail', () => {
    const watch = new Watch().pass(3000);
    watch.down.add(A).add(B);
    watch.pass(3000);
    expect(new Set(watch.reports.map((report) => report.address))).toEqual(new Set([A, B]));
  });

  test('reports all proxies when the circuit breaker is disabled', () => {
    const watch = new Watch({ massFailureRatio: 1 }).pass(3000);
    for (const proxy of ALL) watch.down.add(proxy);
    watch.pass(3000);
    expect(new Set(watch.reports.map((report) => report.address))).toEqual(new Set(ALL));
  });

  test('does not count proxies that the broker has marked failed', () => {
    const watch = new Watch({}, [A, B]);
    watch.down.add(A).add(B);
    watch.pass(5000);
    watch.down.add(C);
    watch.pass(2000);
    expect(watch.reports.map((report) => report.address)).toEqual([C]);
  });

  test('reports nothing while the broker is unreachable, and resets the counts afterwards', () => {
    const watch = new Watch().pass(3000);
    watch.isBrokerDown = true;
    watch.pass(1500);
    watch.down.add(A);
    watch.pass(5000);
    expect(watch.reports).toEqual([]);
    expect(watch.story.notices('broker-unreachable')).toHaveLength(1);
    watch.isBrokerDown = false;
    watch.pass(1100);
    expect(watch.story.notices('broker-reachable')).toHaveLength(1);
    watch.pass(2000);
    expect(watch.reports.map((report) => report.address)).toEqual([A]);
  });

  test('ignores probes that were in flight while the process stalled', () => {
    const watch = new Watch().pass(3000);
    const { story } = watch;
    story.pass(1200);
    const probes = story.take('probe');
    expect(probes.length).toBeGreaterThan(4);
    // After a 20-second stall, the probe timeouts fire before any reply is read.
    story.now += 20_000;
    for (const { id, address: proxy } of probes) {
      story.miss({ id, address: proxy });
    }
    story.event({ kind: 'tick' });
    expect(story.notices('stalled')).toEqual([{ kind: 'stalled', lateMs: 20_000 }]);
    for (const target of story.state.detector.targets.values()) {
      expect(target.health).toEqual({ kind: 'alive' });
    }
  });
});
