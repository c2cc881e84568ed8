import type { ReplEntry } from '@undermoon/cluster-meta';
import { silentLogger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, it } from 'vitest';
import { SyncBackoff } from './sync-backoff.ts';

const MASTER = {
  role: 'master',
  peers: [{ nodeAddress: '10.0.0.2:7001' }],
  sync: { isTracked: true, inSync: [] },
} as unknown as ReplEntry;

/** Each sample has one more full sync than the last, and lists the states of the other replication clients. */
function countFailures(...samples: string[][]): number | undefined {
  const backoff = new SyncBackoff('10.0.0.1:7001', { clock: systemClock, logger: silentLogger });
  for (const [total, states] of samples.entries()) {
    const lines = states.map((state, i) => `slave${i}:ip=10.0.0.9,port=0,state=${state},offset=0`);
    backoff.refresh(MASTER, [`sync_full:${total}`, ...lines, ''].join('\r\n'));
  }
  return backoff.failedCount;
}

it('counts failed syncs while an archiver stays connected', () => {
  expect(countFailures(['online'], ['online'], ['online'])).toBe(2);
});

it('does not count the snapshots of other clients', () => {
  expect(countFailures([], ['online'], ['online', 'online'])).toBeUndefined();
  expect(countFailures(['wait_bgsave'], ['wait_bgsave'], ['wait_bgsave'])).toBeUndefined();
});

it('allows each of two replicas one sync before it backs off', () => {
  const peers = ['10.0.0.2:7001', '10.0.0.3:7001'].map((nodeAddress) => ({ nodeAddress }));
  const master = { ...MASTER, peers } as unknown as ReplEntry;
  const lines = [2, 3].map((host) => `slave0:ip=10.0.0.${host},port=7001,state=wait_bgsave`);
  const clock = { ...systemClock, monotonicMs: () => 0 };
  const backoff = new SyncBackoff('10.0.0.1:7001', { clock, logger: silentLogger });
  const pausedCounts = [];
  for (let total = 0; total <= 3; total++) {
    backoff.refresh(master, [`sync_full:${total}`, ...lines].join('\r\n'));
    pausedCounts.push(backoff.pausedReplicas.length);
  }
  expect(pausedCounts).toEqual([0, 0, 0, 2]);
  expect(backoff.failedCount).toBeUndefined();
});
