import { expect, test } from 'vitest';
import { IdleTicks } from './idle-ticks.ts';

const countDue = (ticks: IdleTicks, activity: number, length: number): number =>
  Array.from({ length }, () => ticks.isDue(activity)).filter(Boolean).length;

test('skips nine of ten ticks after two seconds without activity, and none once there is some', () => {
  const ticks = new IdleTicks(() => false);
  expect(countDue(ticks, 1, 21)).toBe(21);
  expect(countDue(ticks, 1, 105)).toBe(10);
  expect(countDue(ticks, 2, 21)).toBe(21);
});

test('skips no tick while something is waiting', () => {
  expect(countDue(new IdleTicks(() => true), 1, 100)).toBe(100);
});

test('visits thousands of clients every second even if they all stay silent', () => {
  const ticks = new IdleTicks(() => false);
  const countSweeps = (length: number): number =>
    Array.from({ length }, () => ticks.isDue(0) && ticks.isSweepDue(5000)).filter(Boolean).length;
  expect(countSweeps(15)).toBe(3);
  countSweeps(5);
  expect(countSweeps(100)).toBe(10);
});
