import { expect, it } from 'vitest';
import { LoginThrottle } from './login-throttle.ts';

it('slows an address after ten failures, and forgets them', () => {
  let now = 0;
  const throttle = new LoginThrottle({ monotonicMs: () => now });
  const delays = Array.from({ length: 100 }, () => throttle.recordFailure('a'));
  expect(delays.slice(9, 18)).toEqual([0, 25, 50, 100, 200, 400, 800, 1000, 1000]);
  expect(throttle.getDelayMs('b')).toBe(0);
  now = 29_999;
  expect(throttle.getDelayMs('a')).toBe(25);
  now = 30_000;
  expect(throttle.getDelayMs('a')).toBe(0);
});

it('remembers a bounded number of addresses', () => {
  const throttle = new LoginThrottle({ monotonicMs: () => 0 });
  for (let i = 0; i < 20; i++) throttle.recordFailure('a');
  for (let i = 0; i < 9999; i++) throttle.recordFailure(`${i}`);
  expect(throttle.getDelayMs('a')).toBe(1000);
  throttle.recordFailure('b');
  expect(throttle.getDelayMs('a')).toBe(0);
});
