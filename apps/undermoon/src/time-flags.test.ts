import { expect, it, vi } from 'vitest';

import type { Invocation } from './command-line.ts';
import { EVENTS_COMMAND } from './commands/events.ts';
import { readDuration, readTime } from './time-flags.ts';

const given = (text: string): Invocation => ({
  command: EVENTS_COMMAND,
  args: [],
  env: {},
  has: () => true,
  text: () => text,
});
const readAt = (text: string) => readTime(given(text), 'at', { needsZone: true });

it('reads a time with a zone, or a duration ago', () => {
  using _ = vi.spyOn(Date, 'now').mockReturnValue(1_000_000);
  expect(readAt('10m')).toBe(400_000);
  expect(readAt('2027-01-05T11:41:07.312+02:00')).toBe(Date.UTC(2027, 0, 5, 9, 41, 7, 312));
});

it.each(['2027-01-05T09:41:07', '2027-01-05', '2027-02-30T00:00Z', '2027', 'yesterday'])(
  'rejects the time %s',
  (text) => {
    expect(() => readAt(text)).toThrow(/^--at: expected/);
  },
);

it('rejects a duration without a unit or below the minimum', () => {
  expect(readDuration(given('2d'), 'keep', '1h')).toBe(172_800_000);
  for (const text of ['7', '6m'])
    expect(() => readDuration(given(text), 'keep', '1h')).toThrow('at least 1h');
});
