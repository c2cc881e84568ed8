import { describe, expect, it } from 'vitest';

import { DEMO, healthyCluster } from '../../test/snapshots.ts';
import { HealthTracker } from './cluster-events.ts';
import { findProblems } from './judge/problems.ts';
import type { Snapshot } from './snapshot.ts';

const toView = (snapshot: Snapshot) => ({ snapshot, problems: findProblems(snapshot) });

describe('a cluster that is deleted', () => {
  const whole = healthyCluster();
  const deleted = {
    ...whole,
    clusters: [],
    proxies: whole.proxies.map((proxy) => ({ ...proxy, cluster: null })),
  };

  it('is not unhealthy', () => {
    const health = new HealthTracker(DEMO);
    expect(health.update(toView(deleted), 1000)).toEqual([]);
    expect(health.update(toView(whole), 2000)).toEqual([]);
  });
});

describe('HealthTracker', () => {
  it('reports each change once, with the unhealthy duration', () => {
    const whole = healthyCluster();
    const broken = { ...whole, proxies: whole.proxies.map((proxy) => ({ ...proxy, epoch: null })) };
    const health = new HealthTracker(DEMO);
    expect(health.update(toView(whole), 1000)).toEqual([]);
    expect(health.update(toView(broken), 2000)).toMatchObject([{ event: 'cluster-unhealthy' }]);
    expect(health.update(toView(broken), 3000)).toEqual([]);
    expect(health.update(toView(whole), 4500)).toEqual([
      { event: 'cluster-healthy', cluster: 'demo', afterMs: 2500 },
    ]);
    expect(health.update(toView(whole), 5000)).toEqual([]);
  });
});
