import { expect, it } from 'vitest';
import { parseDuration, parseSize, parseTime } from './parse-units.ts';
import { formatBytes, formatDuration } from './units.ts';

it.each([
  ['0', 0],
  ['100 B', 100],
  ['1k', 1000],
  ['1KB', 1024],
  ['64 MiB', 67_108_864],
  ['64\u00A0Mi', 67_108_864],
  [' 1.5gb ', 1_610_612_736],
  ['1.1g', 1_100_000_000],
  [formatBytes(2 ** 41), 2 ** 41],
])('reads the size %j', (text, bytes) => {
  expect(parseSize(text)).toBe(bytes);
});

it.each(['', 'mb', '1.5', '1,5gb', '1,024', '-1mb', '1e3', '1 mb 2', '1xb'])(
  'rejects the size %j',
  (text) => expect(parseSize(text)).toBeNull(),
);

it.each([
  ['1h30m', 5_400_000],
  ['1.5H', 5_400_000],
  ['1.1s', 1100],
  ['250ms', 250],
  ['2 weeks', 1_209_600_000],
  [formatDuration(200_000), 200_000],
])('reads the duration %j', (text, ms) => {
  expect(parseDuration(text)).toBe(ms);
});

it.each(['', '7', '1h30', '1M', '1 month', '-1h', '1,5h', 'h', '1:30'])(
  'rejects the duration %j',
  (text) => expect(parseDuration(text)).toBeNull(),
);

const MOMENT = Date.UTC(2027, 0, 5, 9, 41, 7);

it.each([
  '2027-01-05T09:41:07Z',
  '2027-01-05t09:41:07.000123z',
  '2027-01-05 09:41:07 UTC',
  '2027-01-05 9:41:07 GMT',
  '2027-01-05 09:41:07 +0000 UTC',
  '2027-01-05 11:41:07+02',
  '2027-01-05 11:41:07 UTC+2',
  '2027-01-05T04:11:07,0-05:30',
  '1h30m',
  '90 minutes ago',
])('reads the time %j', (text) => {
  expect(parseTime(text, { now: MOMENT + 5_400_000, zone: null })).toBe(MOMENT);
});

it('reads a time without a zone only in the zone that the caller names', () => {
  const text = '2027-01-05 09:41:07';
  expect(parseTime(text, { now: 0, zone: null })).toBeNull();
  expect(parseTime(text, { now: 0, zone: 'utc' })).toBe(MOMENT);
  expect(parseTime(text, { now: 0, zone: 'local' })).toBe(new Date(2027, 0, 5, 9, 41, 7).getTime());
});

it.each(['2027', '01/05/2027', '2027-02-30', '2027-01-05 25:00', '2027-01-05 09:41 CST'])(
  'rejects the time %j',
  (text) => expect(parseTime(text, { now: 0, zone: 'utc' })).toBeNull(),
);
