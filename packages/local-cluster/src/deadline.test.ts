import { expect, it, onTestFinished, vi } from 'vitest';

import { Deadline } from './deadline.ts';

/** Returns the second at which a wait ends, if its process waits for a CPU for this share of the time. */
function findEnd(
  { timeoutMs, starvedShare = 0 }: { timeoutMs?: number; starvedShare?: number },
  onSecond: (deadline: Deadline, second: number) => void = () => undefined,
): string {
  let second = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => second * 1000);
  onTestFinished(() => clock.mockRestore());
  const deadline = new Deadline({
    timeoutMs,
    signal: new AbortController().signal,
    readCpuWaitsMs: () => new Map([[1, second * 1000 * starvedShare]]),
  });
  while (!deadline.isExpired()) onSecond(deadline, ++second);
  return deadline.describe();
}

it('waits for as long as there is progress, and reports the whole time', () => {
  const load = (deadline: Deadline, second: number): void =>
    deadline.noteProgress('loading', Math.min(second, 500));
  expect(findEnd({}, load)).toBe('after 560 s, the last 60 s without progress');
  expect(findEnd({ timeoutMs: 90_000 }, load)).toBe('after 90 s');
});

it('takes a step that keeps recurring for progress only once', () => {
  expect(findEnd({}, (deadline) => deadline.noteProgress('flapping'))).toMatch(/^after 61 s/);
});

it('discounts the time without a CPU, but ends even then', () => {
  expect(findEnd({ starvedShare: 0.75 })).toMatch(/^after 237 s/);
  expect(findEnd({ starvedShare: 1 })).toMatch(/^after 591 s/);
});
