import {
  formatRecord,
  parseRecord,
  type MigrationRecord,
  type RecordEntry,
} from '@undermoon/migration/internal';
import { describe, expect, test } from 'vitest';
import {
  findEntry,
  isTaken,
  withHandover,
  withoutAttempt,
  withRecordEntry,
} from './task-record.ts';

const STAGED: RecordEntry = { ranges: [[0, 99]], state: 'staged', attempt: 'a-1', run: 'r1' };

describe('handover', () => {
  test('requires the prepared attempt and the run ID that it was written to', () => {
    const record = withRecordEntry([], STAGED);
    const taken = withHandover(record, [[0, 99]], { attempt: 'a-1', run: 'r1' });
    expect(taken !== null && isTaken(taken, [[0, 99]])).toBe(true);
    expect(withHandover(record, [[0, 99]], { attempt: 'a-2', run: 'r1' })).toBeNull();
    expect(withHandover(record, [[0, 99]], { attempt: 'a-1', run: 'r2' })).toBeNull();
    expect(withHandover(record, [[0, 98]], { attempt: 'a-1', run: 'r1' })).toBeNull();
    const struckOut = withoutAttempt(record, [[0, 99]]);
    expect(withHandover(struckOut, [[0, 99]], { attempt: 'a-1', run: 'r1' })).toBeNull();
    expect(withHandover(struckOut, [[0, 99]], { attempt: '', run: 'r1' })).toBeNull();
  });
});

test('a new entry removes its slots from the other entries', () => {
  const taken: MigrationRecord = [{ ranges: [[0, 99]], state: 'taken', attempt: '', run: '' }];
  const handedOver = withRecordEntry(taken, {
    ranges: [[50, 60]],
    state: 'handed-over',
    attempt: '',
    run: '',
  });
  expect(isTaken(handedOver, [[0, 99]])).toBe(false);
  expect(isTaken(handedOver, [[0, 49]])).toBe(true);
  expect(findEntry(handedOver, [[50, 60]])?.state).toBe('handed-over');
  expect(parseRecord(formatRecord(handedOver))).toEqual(handedOver);
});

test.each([
  'taken',
  'taken - -',
  'taken - - 5-4',
  'taken - - 0-16384',
  'owned - - 0-1',
  'taken - - 0-1 more',
  'taken - - 0-1\n',
])('rejects %j as a record', (text) => {
  expect(parseRecord(text)).toBeNull();
});
