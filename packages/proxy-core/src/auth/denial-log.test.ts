import { expect, test } from 'vitest';
import { type DeniedAttempt, DenialLog, mergeDenied } from './denial-log.ts';

const attempt = (username: string, more: Partial<DeniedAttempt> = {}): DeniedAttempt => ({
  reason: 'auth',
  context: 'toplevel',
  object: 'AUTH',
  username: Buffer.from(username),
  client: 'id=1',
  ...more,
});

/** Summarizes the entries by user name and failure count. */
function summarize(entries: ReturnType<typeof mergeDenied>): readonly string[] {
  return entries.map(
    ({ id, count, username }) => `${id} ${Buffer.from(username).toString()} ${count}`,
  );
}

test('groups similar failures within a minute and moves the entry to the front', () => {
  const log = new DenialLog(128);
  log.record(attempt('a'), 1000);
  log.record(attempt('b'), 2000);
  log.record(attempt('a', { client: 'id=2' }), 61_000);
  expect(summarize(log.entries)).toEqual(['0 a 2', '1 b 1']);
  expect(log.entries[0]).toMatchObject({ client: 'id=2', createdMs: 1000, updatedMs: 61_000 });
  log.record(attempt('a'), 121_001);
  log.record(attempt('a', { object: 'auth' }), 121_001);
  log.record(attempt('a', { context: 'multi' }), 121_001);
  expect(summarize(log.entries)).toEqual(['4 a 1', '3 a 1', '2 a 1', '0 a 2', '1 b 1']);
  log.clear();
  expect(log.entries).toEqual([]);
});

test('drops the oldest entries when full and truncates long user names', () => {
  const log = new DenialLog(2);
  for (const name of ['a', 'b', 'c']) log.record(attempt(name), 0);
  expect(summarize(log.entries)).toEqual(['2 c 1', '1 b 1']);
  log.entriesMax = 1;
  expect(summarize(log.entries)).toEqual(['2 c 1']);
  log.record(attempt('x'.repeat(2000)), 0);
  const text = Buffer.from(log.entries[0]?.username ?? []).toString();
  expect(text).toBe(`${'x'.repeat(1024)}... (976 more bytes)`);
  log.entriesMax = 0;
  log.record(attempt('a'), 0);
  expect(log.entries).toEqual([]);
});

test('merges the entries of several loops', () => {
  const [one, other] = [
    new DenialLog(9, { next: 0, step: 2 }),
    new DenialLog(9, { next: 1, step: 2 }),
  ];
  one.record(attempt('a'), 1000);
  one.record(attempt('b'), 5000);
  other.record(attempt('a'), 2000);
  other.record(attempt('b'), 100_000);
  const merged = mergeDenied([one.entries, other.entries]);
  expect(summarize(merged)).toEqual(['3 b 1', '2 b 1', '0 a 2']);
  expect(merged[2]).toMatchObject({ createdMs: 1000, updatedMs: 2000 });
});
