import { systemClock } from '@undermoon/runtime/node';
import { expect, it } from 'vitest';
import { RateController } from './rate-controller.ts';

it.each([
  [{}, 0],
  [{ fixed: 1000 }, 1000],
  [{ fixed: 1000, limit: 500 }, 2000],
  [{ fixed: 1000, limit: 5000 }, 1000],
])('at speed %j, 1,000 bytes take %i ms', (speed, ms) => {
  let now = 0;
  const clock = { ...systemClock, monotonicMs: () => now, after: () => () => undefined };
  const rate = new RateController(clock, [], () => undefined);
  rate.speed = speed;
  rate.charge(1000);
  while (!rate.mayRead()) now += 1;
  expect(now).toBe(ms);
});
