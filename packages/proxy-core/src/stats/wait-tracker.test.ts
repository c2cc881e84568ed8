import { expect, test } from 'vitest';
import { BackendMeter, TrafficMeter } from './traffic-meter.ts';
import { WaitTracker } from './wait-tracker.ts';

test.for([
  ['a hiccup', [0], 2, []],
  ['two hiccups', [0, 10], 2, []],
  ['rare hiccups', [0, 60, 120], 2, []],
  ['one stall', [0], 4, [3, 4]],
  ['a disk that keeps pausing', [0, 10, 20, 30, 40], 2, [21, 62]],
  ['commands that hang until they time out', [0, 25, 50], 20, [3, 100]],
] as const)('judges %s', ([, starts, seconds, expected]) => {
  const tracker = new WaitTracker();
  const changes: number[] = [];
  for (let nowMs = 0; nowMs < 300_000; nowMs += 100) {
    const ageMs = nowMs - 1000 * starts.findLast((start) => 1000 * start <= nowMs)!;
    tracker.record(new Map(ageMs <= 1000 * seconds ? [['h:1', ageMs]] : []), nowMs);
    const isProblem = tracker.list().some((wait) => wait.isProblem);
    if (isProblem !== (changes.length % 2 === 1)) changes.push(Math.round(nowMs / 1000));
  }
  expect(changes).toEqual(expected);
  expect(tracker.list()).toEqual([]);
});

test('a command ages until its own reply, also across a reconnect', () => {
  const meter = new BackendMeter(new TrafficMeter({ monotonicMs: () => 0 }), 'h:1', true);
  meter.onRequest(2, 2);
  meter.measureWait(2, 0);
  meter.onReplied(1, 0);
  expect(meter.measureWait(1, 100)).toBe(100);
  meter.stop();
  expect(meter.measureWait(1, 200)).toBe(200);
  meter.onRequest(1, 2);
  meter.onReplied(1, 0);
  expect(meter.measureWait(1, 300)).toBe(0);
});
