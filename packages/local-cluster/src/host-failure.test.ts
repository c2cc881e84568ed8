import type { Snapshot } from '@undermoon/admin';
import { expect, it } from 'vitest';
import { findFailoverProblems } from './host-failure.ts';

const REPLICA = { shard: 1, role: 'replica', slotCount: 0 };

/** Host `b` is dead, and had the replica of a master on host `a`. */
function findProblems(mode: string, replica: object = {}, others: object[] = []): string[] {
  const master = {
    address: 'a:2',
    shard: 1,
    role: 'master',
    slotCount: 16_384,
    mode,
    replication: { role: 'master' },
  };
  const member = { cluster: 'demo', epoch: 1, desiredEpoch: 1, coveredSlots: 16_384 };
  const proxies = [
    { ...member, address: 'a:1', nodes: [master, ...others] },
    {
      ...member,
      address: 'b:1',
      isFailed: true,
      nodes: [{ ...REPLICA, address: 'b:2', ...replica }],
    },
  ];
  const snapshot = { proxies, blocked: [] } as unknown as Snapshot;
  return findFailoverProblems(snapshot, 'b:1', (address) => address.startsWith('a'));
}

it('waits until a surviving master is solo or has a lease from the broker', () => {
  const lagging = { maxLossSeconds: 30 };
  expect(findProblems('lease')).toEqual(['master a:2 is not serving yet']);
  expect(findProblems('waiting', { lagging })).toEqual(['master a:2 is not serving yet']);
  expect(findProblems('lease', { lagging })).toEqual([]);
  expect(findProblems('solo')).toEqual([]);
});

it('waits until a master with two replicas has dropped the dead one', () => {
  const others = [{ ...REPLICA, address: 'a:3' }];
  expect(findProblems('lease', {}, others)).toEqual(['master a:2 is not serving yet']);
  expect(findProblems('lease', { isOutOfSync: true }, others)).toEqual([]);
  expect(findProblems('lease', { isOutOfSync: true })).toEqual(['master a:2 is not serving yet']);
});
