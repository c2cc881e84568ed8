import { describe, expect, test } from 'vitest';
import {
  entryOf,
  isTaken,
  type MoveRecord,
  parseRecord,
  type RecordEntry,
  recordText,
  takenOver,
  withoutAttempt,
  withRecordEntry,
} from './task-record.ts';

const STAGED: RecordEntry = { ranges: [[0, 99]], state: 'staged', attempt: 'a-1', run: 'r1' };

describe('a hand-over', () => {
  test('needs the attempt that was prepared, and the process that it was written to', () => {
    const record = withRecordEntry([], STAGED);
    const taken = takenOver(record, [[0, 99]], { attempt: 'a-1', run: 'r1' });
    expect(taken !== null && isTaken(taken, [[0, 99]])).toBe(true);
    expect(takenOver(record, [[0, 99]], { attempt: 'a-2', run: 'r1' })).toBeNull();
    expect(takenOver(record, [[0, 99]], { attempt: 'a-1', run: 'r2' })).toBeNull();
    expect(takenOver(record, [[0, 98]], { attempt: 'a-1', run: 'r1' })).toBeNull();
    const struckOut = withoutAttempt(record, [[0, 99]]);
    expect(takenOver(struckOut, [[0, 99]], { attempt: 'a-1', run: 'r1' })).toBeNull();
    expect(takenOver(struckOut, [[0, 99]], { attempt: '', run: 'r1' })).toBeNull();
  });
});

test('a newer entry takes its slots out of the others', () => {
  const taken: MoveRecord = [{ ranges: [[0, 99]], state: 'taken', attempt: '', run: '' }];
  const given = withRecordEntry(taken, {
    ranges: [[50, 60]],
    state: 'given',
    attempt: '',
    run: '',
  });
  expect(isTaken(given, [[0, 99]])).toBe(false);
  expect(isTaken(given, [[0, 49]])).toBe(true);
  expect(entryOf(given, [[50, 60]])?.state).toBe('given');
  expect(parseRecord(recordText(given))).toEqual(given);
});

test.each([
  'taken',
  'taken - -',
  'taken - - 5-4',
  'taken - - 0-16384',
  'owned - - 0-1',
  'taken - - 0-1 more',
  'taken - - 0-1\n',
])('%j is no record', (text) => {
  expect(parseRecord(text)).toBeNull();
});
