import { expect, it } from 'vitest';
import { GROWTH_BYTES_MAX, type AllocationLoad } from './allocation-loads.ts';
import { judgeAllocation } from './allocation-verdict.ts';

const load: AllocationLoad = {
  name: 'get',
  part: { connections: 50, pipeline: 16, command: ['GET', 'k'], isKeptAlive: true },
  requests: 1000,
  bounds: { turnBytesMax: 500, requestBytesMax: 10 },
};
const row = {
  load,
  requests: 1000,
  turns: 20,
  seconds: 0,
  scavenges: 1,
  growthBytes: 0,
  sites: [],
};

it('allows a budget per event loop iteration and per request', () => {
  const { allocatedBytesMax, violations } = judgeAllocation({ ...row, allocatedBytes: 20_000 });
  expect(allocatedBytesMax).toBe(20_000);
  expect(violations).toEqual([]);
});

it('reports each exceeded limit', () => {
  const verdict = judgeAllocation({
    ...row,
    allocatedBytes: 20_100,
    growthBytes: GROWTH_BYTES_MAX + 1024,
  });
  expect(verdict.violations).toEqual([
    'allocates 20.1 B per request, over the limit of 20.0',
    'retains 513 KiB, over the limit of 512',
  ]);
});
