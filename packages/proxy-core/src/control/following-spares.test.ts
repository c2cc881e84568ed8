import { parseEpoch, parseNodeAddress } from '@undermoon/cluster-meta';
import { systemClock } from '@undermoon/runtime/node';
import { expect, onTestFinished, test, vi } from 'vitest';
import { FollowingSpares, SPARE_HOLD_MS } from './following-spares.ts';

const SPARE = parseNodeAddress('127.0.0.1:6002')!;
const [OLD, NEW] = [parseEpoch(1)!, parseEpoch(2)!];

function createSpares(): FollowingSpares {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  return new FollowingSpares({ ...systemClock, monotonicMs: () => Date.now() });
}

test('a spare counts as reachable while its poll is held, and for 750 ms after the reply', async () => {
  const spares = createSpares();
  const held = spares.hold(SPARE, OLD);
  vi.advanceTimersByTime(SPARE_HOLD_MS - 1);
  expect(spares.isAnyBehind(NEW)).toBe(true);
  spares.release();
  await held;
  vi.advanceTimersByTime(749);
  expect(spares.isAnyBehind(NEW)).toBe(true);
  vi.advanceTimersByTime(1);
  expect(spares.isAnyBehind(NEW)).toBe(false);
});

test('a poll ends after the time limit, and at once during a shutdown', async () => {
  const spares = createSpares();
  const first = spares.hold(SPARE, OLD);
  vi.advanceTimersByTime(SPARE_HOLD_MS);
  await first;
  const second = spares.hold(SPARE, OLD);
  spares.stop();
  await Promise.all([second, spares.hold(SPARE, OLD)]);
  expect(vi.getTimerCount()).toBe(0);
});
