import type { BackendInfo, BackendStatus, Role } from '@undermoon/cluster-meta';
import { describe, expect, it } from 'vitest';

import { getReplicaSync, isMemoryFull } from './server-info.ts';

const backend = (role: Role, status: Partial<BackendStatus> | null): BackendInfo =>
  ({ role, status: status && { downForMs: 0, ...status } }) as BackendInfo;

describe('getReplicaSync', () => {
  it.each([
    ['in sync', backend('master', { lastInSyncAgoMs: 700 }), 700],
    ['behind', backend('master', { lastInSyncAgoMs: 22_000 }), 22_000],
    [
      'in sync when its master died',
      backend('master', { downForMs: 60_000, lastInSyncAgoMs: 60_500 }),
      500,
    ],
    ['never seen in sync', backend('master', { lastInSyncAgoMs: null }), 0],
    ['with a proxy of undermoon 0.6', backend('master', null), 0],
    [
      'with a master that is still listed as a replica',
      backend('replica', { lastInSyncAgoMs: 9 }),
      0,
    ],
    ['with an unresponsive proxy', null, 0],
  ])('%s', (_, master, behindMs) => {
    const replica = backend('replica', { lastInSyncAgoMs: 200 });
    expect(getReplicaSync(replica, master)).toEqual({ isSyncUnconfirmed: false, behindMs });
  });

  it('is unconfirmed until the proxy of the replica has seen it in sync', () => {
    expect(
      getReplicaSync(backend('replica', { lastInSyncAgoMs: null }), null).isSyncUnconfirmed,
    ).toBe(true);
    expect(
      getReplicaSync(backend('master', { lastInSyncAgoMs: null }), null).isSyncUnconfirmed,
    ).toBe(false);
  });
});

describe('isMemoryFull', () => {
  const memory = (fields: Record<string, string>): ReadonlyMap<string, string> =>
    new Map(Object.entries({ maxmemory: '1000', maxmemory_policy: 'noeviction', ...fields }));

  it.each([
    ['at its limit', { used_memory: '1001' }, true],
    ['just below it, where large values are refused', { used_memory: '990' }, true],
    ['with room', { used_memory: '900' }, false],
    [
      'with buffers beside its keys',
      { used_memory: '1100', mem_not_counted_for_evict: '200' },
      false,
    ],
    ['that evicts', { used_memory: '1001', maxmemory_policy: 'allkeys-lru' }, false],
    ['without a limit', { used_memory: '1001', maxmemory: '0' }, false],
  ])('a server %s', (_, fields, isFull) => {
    expect(isMemoryFull(memory(fields))).toBe(isFull);
  });

  it('is false for an unreachable server', () => {
    expect(isMemoryFull(null)).toBe(false);
  });
});
