import { describe, expect, it } from 'vitest';

import { DEMO, failedOver, healthyCluster } from '../../test/snapshots.ts';
import { diffMetadata, HealthTracker } from './cluster-events.ts';

describe('diffMetadata', () => {
  it('reports nothing if nothing changed', () => {
    expect(diffMetadata(healthyCluster(), healthyCluster(), DEMO)).toEqual([]);
  });

  it('reports a failover and the replacement', () => {
    expect(diffMetadata(healthyCluster(), failedOver(), DEMO)).toEqual([
      { event: 'failover', cluster: 'demo', failed: 'h:1', promoted: ['h:22'] },
      { event: 'proxy-replaced', cluster: 'demo', removed: 'h:1', added: 'h:3' },
    ]);
  });

  it.each([
    [true, { event: 'failover', failed: 'h:2' }],
    [false, { event: 'switchover', from: 'h:2' }],
  ])('reports that one of two masters has moved, given isReported = %s', (isReported, event) => {
    const whole = healthyCluster();
    const [first, second, spare] = whole.proxies;
    const nodes = second!.nodes.map((node) => ({ ...node, slotCount: 8192 }));
    const proxies = [{ ...first!, nodes: [] }, { ...second!, nodes, isReported }, spare!];
    const events = diffMetadata({ ...whole, proxies }, whole, DEMO);
    expect(events).toEqual([{ ...event, cluster: 'demo', promoted: ['h:11'] }]);
  });

  it('reports a failover without a spare, and the replacement later', () => {
    const [first, second, spare] = healthyCluster().proxies;
    const roles = failedOver().proxies[1]!.nodes;
    const failed = {
      ...first!,
      desiredEpoch: 6,
      nodes: first!.nodes.map((node) => ({ ...node, slotCount: 0 })),
    };
    const flipped = {
      ...healthyCluster(),
      proxies: [failed, { ...second!, desiredEpoch: 6, nodes: roles }, spare!],
    };
    expect(diffMetadata(healthyCluster(), flipped, DEMO)).toEqual([
      { event: 'failover', cluster: 'demo', failed: 'h:1', promoted: ['h:22'] },
    ]);
    expect(diffMetadata(flipped, failedOver(), DEMO)).toEqual([
      { event: 'proxy-replaced', cluster: 'demo', removed: 'h:1', added: 'h:3' },
    ]);
  });
});

describe('a cluster that is deleted', () => {
  const whole = healthyCluster();
  const deleted = {
    ...whole,
    clusters: [],
    proxies: whole.proxies.map((proxy) => ({ ...proxy, cluster: null })),
  };

  it('is reported as deleted and created, not as failovers', () => {
    expect(diffMetadata(whole, deleted, DEMO)).toEqual([
      { event: 'cluster-deleted', cluster: 'demo' },
    ]);
    expect(diffMetadata(deleted, deleted, DEMO)).toEqual([]);
    expect(diffMetadata(deleted, whole, DEMO)).toEqual([
      { event: 'cluster-created', cluster: 'demo' },
    ]);
  });

  it('is not unhealthy', () => {
    const health = new HealthTracker(DEMO);
    expect(health.update(deleted, 1000)).toEqual([]);
    expect(health.update(whole, 2000)).toEqual([]);
  });
});

it('does not report a slot migration as a failover', () => {
  const whole = healthyCluster();
  const [first, second, spare] = whole.proxies;
  const emptied = {
    ...first!,
    nodes: first!.nodes.map((node) => ({ ...node, slotCount: 0, slots: '' })),
  };
  expect(diffMetadata(whole, { ...whole, proxies: [emptied, second!, spare!] }, DEMO)).toEqual([]);
});

describe('HealthTracker', () => {
  it('reports each change once, with the unhealthy duration', () => {
    const whole = healthyCluster();
    const broken = { ...whole, proxies: whole.proxies.map((proxy) => ({ ...proxy, epoch: null })) };
    const health = new HealthTracker(DEMO);
    expect(health.update(whole, 1000)).toEqual([]);
    expect(health.update(broken, 2000)).toMatchObject([{ event: 'cluster-unhealthy' }]);
    expect(health.update(broken, 3000)).toEqual([]);
    expect(health.update(whole, 4500)).toEqual([
      { event: 'cluster-healthy', cluster: 'demo', afterMs: 2500 },
    ]);
    expect(health.update(whole, 5000)).toEqual([]);
  });
});
