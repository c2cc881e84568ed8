import { expect, it } from 'vitest';
import { silentLogger } from './logger.ts';
import { LoginThrottle } from './login-throttle.ts';

it('slows an address after ten failures, and forgets them', () => {
  let now = 0;
  const throttle = new LoginThrottle({ monotonicMs: () => now }, silentLogger);
  const delays = Array.from({ length: 100 }, () => throttle.recordFailure('a', {}));
  expect(delays.slice(9, 18)).toEqual([0, 25, 50, 100, 200, 400, 800, 1000, 1000]);
  expect(throttle.getDelayMs('b')).toBe(0);
  now = 29_999;
  expect(throttle.getDelayMs('a')).toBe(25);
  now = 30_000;
  expect(throttle.getDelayMs('a')).toBe(0);
});

it('remembers a bounded number of addresses', () => {
  const throttle = new LoginThrottle({ monotonicMs: () => 0 }, silentLogger);
  for (let i = 0; i < 20; i++) throttle.recordFailure('a', {});
  for (let i = 0; i < 9999; i++) throttle.recordFailure(`${i}`, {});
  expect(throttle.getDelayMs('a')).toBe(1000);
  throttle.recordFailure('b', {});
  expect(throttle.getDelayMs('a')).toBe(0);
});

it('closes a connection after five failures in a row, and logs its address once', () => {
  const logged: unknown[] = [];
  const logger = { ...silentLogger, warn: (...line: unknown[]) => void logged.push(line) };
  const throttle = new LoginThrottle({ monotonicMs: () => 0 }, logger);
  const connection = {};
  const fail = (): boolean => {
    throttle.recordFailure('a', connection);
    return throttle.mustClose(connection);
  };
  fail();
  throttle.recordSuccess(connection);
  expect(Array.from({ length: 5 }, fail)).toEqual([false, false, false, false, true]);
  expect(throttle.mustClose({})).toBe(false);
  expect(logged).toEqual([[{ remoteAddress: 'a' }, 'login failed']]);
});
