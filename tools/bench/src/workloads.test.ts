import { describe, expect, it } from 'vitest';
import { GOALS } from './goals.ts';
import { select } from './run-proxy.ts';
import { selectByName, workloads } from './workloads.ts';

describe('workloads', () => {
  const all = workloads();

  it('have unique names', () => {
    expect(new Set(all.map(({ name }) => name)).size).toBe(all.length);
  });

  it('cover every goal, even in a quick run', () => {
    const quick = select({ isQuick: true, only: [] });
    for (const { workload, against, of = 'undermoon', placement = 'pinned' } of GOALS) {
      const found = quick.find(({ name }) => name === workload);
      expect(found?.placements, workload).toContain(placement);
      expect(found?.targets, workload).toContain(of);
      if (against !== null) expect(found?.targets, workload).toContain(against);
    }
  });

  it('are selected by name or prefix', () => {
    const namesOf = (...names: readonly string[]): string[] =>
      selectByName(all, names).map(({ name }) => name);
    expect(namesOf('get-64-c50-p1')).toEqual(['get-64-c50-p1']);
    expect(namesOf('mget', 'idle')).toEqual(['mget-10-c50-p1', 'idle']);
    expect(namesOf('get-1k-c50')).toEqual(['get-1k-c50-p1', 'get-1k-c50-p16', 'get-1k-c50-p32']);
    expect(() => namesOf('gett')).toThrow('unknown workload gett; available: get-64-c50-p1, ');
  });
});
