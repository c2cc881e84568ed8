import { systemClock } from '@undermoon/runtime/node';
import { expect, test } from 'vitest';
import { CheckPace } from './check-pace.ts';

test('leaves out four of five checks, but only while a settled server shows no change', () => {
  const clock = { ...systemClock, monotonicMs: () => 60_000 };
  const pace = new CheckPace({ clock, checkIntervalMs: 1000, retryMinMs: 50 });
  const run = (length: number, fingerprint: string | null, lookupCount = 0): string =>
    Array.from({ length }, () => (pace.trySkip(fingerprint, lookupCount) ? '.' : 'x')).join('');
  expect(run(8, 'a')).toBe('xx....x.');
  expect(run(3, 'b')).toBe('xx.');
  expect(run(3, 'b', 1)).toBe('xx.');
  expect(run(3, null)).toBe('xxx');
  pace.beginSettling();
  expect(run(3, 'b')).toBe('xxx');
});
