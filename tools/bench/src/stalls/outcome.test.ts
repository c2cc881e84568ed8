import { expect, it } from 'vitest';
import { listViolations, type Outcome } from './outcome.ts';

const QUIET: Outcome = {
  kind: 'host',
  startedAt: 0,
  errors: [],
  pauseMs: 4000,
  failovers: 0,
  fullSyncs: 0,
  lostWrites: 0,
  replacements: 0,
  elections: 0,
};
const IN_FLIGHT = { text: 'write: ERR connection lost', isWrite: true, startedAt: 100 };

it('accepts nothing but latency from a short stall', () => {
  expect(listViolations(QUIET, true)).toEqual([]);
  expect(listViolations({ ...QUIET, fullSyncs: 2, errors: [IN_FLIGHT] }, true)).toEqual([
    'full syncs: 2',
    '1 × write: ERR connection lost',
  ]);
});

it('expects one failover from a long stall, and errors only for writes in flight', () => {
  const long: Outcome = {
    ...QUIET,
    kind: 'long',
    failovers: 1,
    lostWrites: 1,
    errors: [IN_FLIGHT],
  };
  expect(listViolations(long, true)).toEqual([]);
  expect(listViolations({ ...long, failovers: 0 }, false)).toEqual([
    'failovers: 0',
    'lost writes: 1',
  ]);
  for (const change of [{ isWrite: false }, { startedAt: 9000 }, { text: 'write: CLUSTERDOWN' }])
    expect(listViolations({ ...long, errors: [{ ...IN_FLIGHT, ...change }] }, true)).toHaveLength(
      1,
    );
});
