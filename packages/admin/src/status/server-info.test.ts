import { describe, expect, it } from 'vitest';

import { parseReplicaSync, isMemoryFull } from './server-info.ts';

const REPLICA = ['role:replica', 'missed_ms:0', 'copied_ms:200'];

describe('parseReplicaSync', () => {
  it.each([
    ['in step', ['role:master', 'missed_ms:0', 'copied_ms:700'], 700],
    ['behind', ['role:master', 'missed_ms:0', 'copied_ms:22000'], 22_000],
    ['in step when its master died', ['role:master', 'missed_ms:60000', 'copied_ms:60500'], 500],
    ['never seen complete by the proxy of its master', ['role:master', 'copied_ms:-1'], 0],
    ['of a proxy of undermoon 0.6', ['role:master'], 0],
    ['of a master that its proxy still takes for a replica', ['role:replica', 'copied_ms:9'], 0],
    ['of a silent proxy', [], 0],
  ])('%s', (_, master, behindMs) => {
    expect(parseReplicaSync(REPLICA, master)).toEqual({ isUnsure: false, behindMs });
  });

  it('is unsure while the proxy beside the replica is', () => {
    expect(parseReplicaSync(['role:replica', 'copied_ms:-1'], []).isUnsure).toBe(true);
    expect(parseReplicaSync(['role:master', 'copied_ms:-1'], []).isUnsure).toBe(false);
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

  it('is not known of a silent server', () => {
    expect(isMemoryFull(null)).toBe(false);
  });
});
