import { systemClock } from '@undermoon/runtime/node';
import { expect, onTestFinished, test, vi } from 'vitest';
import { DataLoop } from './data-loop.ts';
import { IdleTicks } from './idle-ticks.ts';

function start(isWaiting = false) {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => void vi.useRealTimers());
  const loop = new DataLoop({
    limits: {},
    clock: { ...systemClock, monotonicMs: () => Date.now() },
  });
  const counts = { activity: 0, ticks: 0, sweeps: 0 };
  const timer: IdleTicks = new IdleTicks(loop, {
    readActivity: () => counts.activity,
    isWaiting: () => isWaiting,
    onTick: () => {
      counts.ticks++;
      if (timer.isSweepDue(5000)) counts.sweeps++;
    },
  });
  const run = async (durationMs: number): Promise<typeof counts> => {
    counts.ticks = counts.sweeps = 0;
    await vi.advanceTimersByTimeAsync(durationMs);
    return counts;
  };
  return { loop, counts, run };
}

test('ticks once per second after two seconds without activity, and resumes as soon as there is some', async () => {
  const { loop, counts, run } = start();
  expect(await run(2000)).toMatchObject({ ticks: 20 });
  loop.wake?.();
  expect(await run(10_350)).toMatchObject({ ticks: 10 });
  loop.wake?.();
  counts.activity++;
  expect([loop.nowMs, loop.runningMs, loop.meter.ticks]).toEqual([12_350, 12_350, 123]);
  expect(await run(500)).toMatchObject({ ticks: 5 });
});

test('skips no tick while something is waiting', async () => {
  expect(await start(true).run(10_000)).toMatchObject({ ticks: 100 });
});

test('visits thousands of clients every second even if they all stay silent', async () => {
  const { run } = start();
  expect(await run(1500)).toMatchObject({ sweeps: 3 });
  await run(500);
  expect(await run(10_000)).toMatchObject({ sweeps: 10 });
});
