import {
  type BackendInfo,
  type BackendStatus,
  type ShardSync,
  UNTRACKED,
} from '@undermoon/cluster-meta';
import { describe, expect, it } from 'vitest';

import { isMemoryFull, isOutOfSync, parseReplication } from './server-info.ts';

const backend = (status: Partial<BackendStatus> | null): BackendInfo => ({ status }) as BackendInfo;

it.each([
  ['10.0.0.1', '10.0.0.1:7001'],
  ['::1', '[::1]:7001'],
])('reports the master %s in the notation of the metadata', (host, address) => {
  const info = new Map(Object.entries({ role: 'slave', master_host: host, master_port: '7001' }));
  expect(parseReplication(info)?.masterAddress).toBe(address);
});

describe('isOutOfSync', () => {
  const inSync: ShardSync = { ...UNTRACKED, state: 'in-sync', replicaRunId: 'r1' };
  const replica = backend({ mode: 'replica', runId: 'r1', hasSynced: true });
  const master = backend({ mode: 'lease' });

  it.each([
    ['an in-sync replica', inSync, replica, master, false],
    ['an in-sync replica of an unreachable master', inSync, replica, null, false],
    ['a replica after a shrink', { ...inSync, state: 'out-of-sync' }, replica, master, true],
    ['a restarted replica', inSync, backend({ mode: 'replica', runId: 'r2' }), master, true],
    ['a new shard', undefined, replica, master, true],
    ['a synced replica of a 0.6 master', undefined, replica, backend(null), false],
    [
      'a syncing replica without leases',
      undefined,
      backend({ mode: 'unmanaged', hasSynced: false }),
      master,
      true,
    ],
  ] as const)('judges %s', (_, sync, own, peer, expected) => {
    expect(isOutOfSync(sync, own, peer)).toBe(expected);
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
