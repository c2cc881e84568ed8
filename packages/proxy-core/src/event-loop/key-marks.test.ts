import { expect, it } from 'vitest';
import { allocateKeyMarks, KeyMarks, readMicroseconds } from './key-marks.ts';

const KEY = 7;

it('keeps the time of the last write when a delayed thread removes an earlier mark', () => {
  const memory = allocateKeyMarks();
  const [delayed, other] = [new KeyMarks(memory, 'server'), new KeyMarks(memory, 'server')];
  const startUs = readMicroseconds();
  delayed.add(KEY);
  other.add(KEY);
  other.remove(KEY);
  delayed.remove(KEY, (startUs - 10_000_000) | 0);
  const nowUs = readMicroseconds();
  expect(other.measureAgeUs(KEY, nowUs)).toBeLessThanOrEqual(nowUs - startUs);
});

it('replaces a time that is so old that it has wrapped around', () => {
  const marks = new KeyMarks(allocateKeyMarks(), 'server');
  const startUs = readMicroseconds();
  for (const atUs of [(startUs + 10_000_000) | 0, startUs]) {
    marks.add(KEY);
    marks.remove(KEY, atUs);
  }
  const nowUs = readMicroseconds();
  expect(marks.measureAgeUs(KEY, nowUs)).toBeLessThanOrEqual(nowUs - startUs);
});
