import { describe, expect, it } from 'vitest';
import { compareExitCode, compareRows } from './comparison.ts';
import type { Row } from './samples.ts';

/** Builds a base row and a head row. Each round is [base, head] in µs per request, optionally marked as disturbed. */
function createRows(rounds: readonly (readonly [number, number, 'disturbed'?])[]): Row[] {
  return (['base', 'undermoon'] as const).map((target, side) => ({
    workload: 'get',
    placement: 'pinned',
    target,
    failedCount: 0,
    samples: rounds.map(([base, head, note], round) => {
      const cost = side === 0 ? base : head;
      return {
        round,
        figures: { proxyCpuUs: cost, rps: 1e6 / cost },
        disturbance: {
          otherCores: note === 'disturbed' && side === 1 ? 1 : 0,
          stealCores: 0,
          lateShare: 0,
        },
      };
    }),
  }));
}

const times = <T>(count: number, make: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => make(index));

describe('compareRows', () => {
  it('detects a regression in both metrics when nearly all rounds show it', () => {
    const rounds = times(9, (index): [number, number] => [10, index === 0 ? 9.9 : 10.6]);
    const found = compareRows(createRows(rounds));
    expect(found).toMatchObject([
      { metric: 'proxyCpuUs', outcome: 'loss', rounds: 9 },
      { metric: 'rps', outcome: 'loss' },
    ]);
    expect(found[0]?.loss).toBeCloseTo(0.06);
    expect(compareExitCode(found)).toBe(1);
  });

  it('is inconclusive when noise could hide a large loss', () => {
    const rounds = times(9, (index): [number, number] => [10, index % 3 === 0 ? 8 : 13]);
    const found = compareRows(createRows(rounds));
    expect(found.map(({ outcome }) => outcome)).toEqual(['unknown', 'unknown']);
    expect(compareExitCode(found)).toBe(3);
  });

  it('tolerates a significant but small regression', () => {
    const rounds = times(9, (): [number, number] => [10, 10.2]);
    expect(compareRows(createRows(rounds))[0]).toMatchObject({ outcome: 'no loss' });
  });

  it('pairs samples by round, so machine drift is not a regression', () => {
    const rounds = times(9, (index): [number, number] => [10 + index, 10.1 + index]);
    expect(compareRows(createRows(rounds))[0]).toMatchObject({ outcome: 'no loss' });
  });

  it('is inconclusive with too few undisturbed rounds', () => {
    const rounds = times(9, (index): [number, number, 'disturbed'?] => {
      return index < 4 ? [10, 20, 'disturbed'] : [10, 20];
    });
    const found = compareRows(createRows(rounds));
    expect(found[0]).toMatchObject({ outcome: 'unknown', lossLowerBound: null, rounds: 5 });
    expect(compareExitCode(found)).toBe(3);
  });
});
