import { describe, expect, it } from 'vitest';
import { ALLOCATION_LOADS } from '../src/allocation/allocation-loads.ts';
import { proxyFile, REPOSITORY } from '../src/programs.ts';
import { canMeasure, measure } from './allocation-fixture.ts';

describe.runIf(canMeasure)('proxy allocations', { timeout: 600_000 }, () => {
  it('stay within the limits under every load', async () => {
    const verdicts = await measure(
      proxyFile(REPOSITORY),
      ALLOCATION_LOADS.map(({ name }) => name),
    );
    expect(verdicts).toHaveLength(ALLOCATION_LOADS.length);
    for (const { row, violations } of verdicts) {
      expect(row.allocatedBytes, row.load.name).toBeGreaterThan(0);
      expect(row.turns, row.load.name).toBeGreaterThan(0);
      expect(violations, row.load.name).toEqual([]);
    }
  });
});
