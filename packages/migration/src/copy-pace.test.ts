import { expect, it } from 'vitest';
import { firstPace, FREE_PACE, nextPace, rateOf, type Pace, type Service } from './copy-pace.ts';

const WRITTEN = 200_000_000;

const served = (rate: number, answerMs = 1): Service => ({ rate, answerMs });

/** The pace after many rounds with clients that get 10,000 commands per second less a part that grows with the copy's speed. */
function settled(costPerByte: number): { pace: Pace; kept: number } {
  let pace = FREE_PACE;
  let kept = 1;
  for (let round = 0; round < 50; round++) {
    const bytesPerSecond = Math.min(WRITTEN, pace.bytesPerSecond ?? WRITTEN);
    kept = Math.max(0, 1 - bytesPerSecond * costPerByte);
    const busy = [served(10_000 * kept), served(0)];
    pace = nextPace(pace, { busy, resting: [served(10_000), served(0)], bytesPerSecond });
  }
  return { pace, kept };
}

it('is as fast as it can while clients do not suffer', () => {
  expect(settled(0.05 / WRITTEN).pace.bytesPerSecond).toBe(null);
});

it('leaves clients most of what they had, and makes use of the rest', () => {
  const { kept } = settled(0.8 / WRITTEN);
  expect(kept).toBeGreaterThan(0.8);
  expect(kept).toBeLessThan(0.95);
});

it('comes to its end however busy the servers are', () => {
  expect(settled(1 / 1_000_000).pace.bytesPerSecond).toBe(4_000_000);
});

it('begins slowly where clients are, also if they come later', () => {
  const slow = { bytesPerSecond: 4_000_000, kept: 1 };
  expect(firstPace([served(0), served(20_000)])).toEqual(slow);
  const busy = [served(0), served(5000)];
  const round = { busy, resting: [served(0), served(20_000)], bytesPerSecond: WRITTEN };
  expect(nextPace(FREE_PACE, round)).toEqual(slow);
  expect(firstPace([served(0), served(20)])).toBe(FREE_PACE);
});

it('slows down for clients that get all they ask for, but later', () => {
  const fast = { bytesPerSecond: 50_000_000, kept: 1 };
  const resting = [served(5000, 0.5)];
  const next = (answerMs: number): Pace =>
    nextPace(fast, { busy: [served(5000, answerMs)], resting, bytesPerSecond: 50_000_000 });
  expect(next(0.55).bytesPerSecond).toBe(75_000_000);
  expect(next(2).bytesPerSecond).toBeLessThan(50_000_000);
});

it('does not get faster twice by one good round', () => {
  const after = (pace: Pace, rate: number): Pace =>
    nextPace(pace, { busy: [served(rate)], resting: [served(10_000)], bytesPerSecond: WRITTEN });
  const faster = after(firstPace([served(10_000)]), 10_000);
  expect(faster.bytesPerSecond).toBe(6_000_000);
  expect(after(faster, 8800).bytesPerSecond).toBe(6_000_000);
  expect(after(faster, 10_000).bytesPerSecond).toBe(9_000_000);
});

it('counts by the clock of the server', () => {
  const from = { commands: 100, lately: 0, atUs: 1_000_000 };
  expect(rateOf(from, { ...from, commands: 300, atUs: 1_500_000 })).toBe(400);
  // Commands of the copy that were counted as answered and had not come yet.
  expect(rateOf(from, { ...from, commands: 90, atUs: 1_500_000 })).toBe(0);
});
