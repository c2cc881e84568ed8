import { isInstance } from '@undermoon/runtime';
import { BackupError } from './errors.ts';

/** Clocks that differ by more than this disagree. */
export const CLOCK_SKEW_MAX_MS = 5000;

/** @throws BackupError INVALID_ARGUMENT */
export function toTime(value: Date | number, label: string): number {
  const time =
    isInstance(value, Date) || typeof value === 'number' ? new Date(value).getTime() : NaN;
  if (!Number.isNaN(time)) return time;
  const expected = 'a valid Date, or milliseconds since the Unix epoch';
  throw new BackupError('INVALID_ARGUMENT', `${label}: expected ${expected}, got ${String(value)}`);
}
