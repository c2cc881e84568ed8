import { sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { expect, it, onTestFinished, vi } from 'vitest';
import { LatencyProbe } from './latency-probe.ts';
import type { ServerLink } from '../protocol/server-link.ts';

it('measures the delay beyond a long round trip, which can change', async () => {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => void vi.useRealTimers());
  const clock = { ...systemClock, monotonicMs: () => Date.now() };
  let latencyMs = 40;
  const link = { isUp: true, open() {}, call: () => sleep(clock, latencyMs) };
  const probe = new LatencyProbe(() => link as unknown as ServerLink, clock);
  const measure = async (ms: number): Promise<number> => {
    latencyMs = ms;
    await vi.advanceTimersByTimeAsync(250);
    return probe.takeDelayMs();
  };
  void probe.run();
  expect(await measure(40)).toBe(0);
  expect(await measure(47)).toBe(7);
  for (let round = 0; round < 120; round++) await measure(47);
  expect(await measure(47)).toBe(0);
  await measure(10_000);
  expect(await measure(10_000)).toBe(Infinity);
});
