import { expect, it } from 'vitest';
import { findResumeMs } from './resume-time.ts';

const work = (from: number, count: number): number[] =>
  Array.from({ length: count }, (_, index) => from + 100 * index);

it('measures until the start of steady work, and ignores earlier successes', () => {
  expect(findResumeMs([...work(0, 32), 4000, ...work(7000, 21)], 3000)).toBe(4000);
});

it('has no result for a client that has not worked for long enough', () => {
  expect(findResumeMs([...work(0, 32), ...work(7000, 20)], 3000)).toBeNull();
});
