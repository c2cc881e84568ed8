import { expect, it } from 'vitest';
import { findProblem, type Outcome } from './verdict.ts';

const PASSED: Outcome = {
  isControl: false,
  operations: 20_000,
  operationsMin: 1800,
  errors: [],
  failovers: 4,
  failures: 4,
  illegal: [],
  undecided: [],
};

it('passes a linearizable history, and a control with a violation', () => {
  expect(findProblem(PASSED)).toBeNull();
  expect(findProblem({ ...PASSED, isControl: true, illegal: ['a'] })).toBeNull();
});

it.each<[Partial<Outcome>, string]>([
  [{ illegal: ['a'] }, 'not linearizable'],
  [{ undecided: ['a'] }, 'timed out'],
  [{ operations: 1000 }, 'too few operations'],
  [{ errors: ['OOM'] }, 'failed without a fault'],
  [{ failovers: 2 }, 'too few failovers'],
  [{ isControl: true }, 'no violation'],
  [{ isControl: true, undecided: ['a'] }, 'no violation'],
])('fails %j', (change, problem) => {
  expect(findProblem({ ...PASSED, ...change })).toContain(problem);
});
