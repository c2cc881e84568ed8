import { systemClock } from '@undermoon/runtime/node';
import { expect, it, onTestFinished, vi } from 'vitest';
import { RateController, type WatchedServer } from './rate-controller.ts';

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

it.each([
  ['keeps its limit for clients that it slows down below the idle rate', 800, true],
  ['lifts its limit once the clients have left', 0, false],
])('a transfer %s', async (_, laterRate, isGentle) => {
  vi.useFakeTimers({ now: 0 });
  onTestFinished(() => void vi.useRealTimers());
  const clock = { ...systemClock, monotonicMs: () => Date.now() };
  let commands = 0;
  const call = ([name]: readonly string[]): Promise<string> => {
    const micros = `${Date.now() * 1000}`;
    const stats = `total_commands_processed:${commands}\r\ninstantaneous_ops_per_sec:800\r\n`;
    return Promise.resolve(
      name === 'TIME' ? `*2\r\n$1\r\n0\r\n$${micros.length}\r\n${micros}` : stats,
    );
  };
  const probe = { sentCount: 0, run() {}, stop() {}, takeDelayMs: () => 1 };
  const server = { link: { call }, transfers: { sentCount: 0 }, probe } as unknown as WatchedServer;
  const rate = new RateController(clock, [server], () => undefined);
  void rate.run();
  while (Date.now() < 2000) {
    const isReading = rate.mayRead();
    if (isReading) rate.charge(1000);
    // Commands per 10 ms. The transfer halves them.
    commands += (Date.now() < 200 ? 800 : laterRate) / (isReading ? 200 : 100);
    await vi.advanceTimersByTimeAsync(10);
  }
  expect(rate.isGentle).toBe(isGentle);
  rate.stop();
});
