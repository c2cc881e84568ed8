import { expect, test } from 'vitest';
import { BusyMeter } from './busy-meter.ts';

test('measures busy time since the last sample, excluding idle time and pauses', () => {
  const time = { active: 500, idle: 500 };
  let pausedMs = 40;
  const meter = new BusyMeter(
    () => pausedMs,
    () => ({ ...time }),
  );
  time.active += 1000;
  pausedMs += 300;
  expect(meter.next()).toMatchObject({ busyShare: 0.7, pausedMs: 300 });
  time.active += 25;
  time.idle += 75;
  expect(meter.next()).toMatchObject({ busyShare: 0.25, pausedMs: 0 });
  expect(meter.next()).toMatchObject({ busyShare: 0, pausedMs: 0 });
});

test('uses the event loop utilization of Node.js by default', () => {
  const meter = new BusyMeter(() => 0);
  const end = performance.now() + 5;
  while (performance.now() < end);
  const { busyShare } = meter.next();
  expect(busyShare).toBeCloseTo(1, 9);
});
