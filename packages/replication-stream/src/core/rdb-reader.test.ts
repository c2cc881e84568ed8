import { Buffer } from 'node:buffer';
import { describe, expect, it } from 'vitest';
import { OTHER_ITEMS, buildSnapshot, VALUE_CASES } from '../../test/cases.ts';
import {
  all,
  byte,
  checksum,
  each,
  int,
  len,
  packed,
  rdb,
  str,
  time,
} from '../../test/rdb-builder.ts';
import { InputBuffer } from './input-buffer.ts';
import { RdbReader, type RdbLimits } from './rdb-reader.ts';

const LIMITS: RdbLimits = {
  stringBytesMax: 1_000_000,
  textBytesMax: 10_000,
  wholeValueBytesMax: 100_000,
  acceptsParts: true,
};

// Shared by all runs, because each buffer allocates 256 KiB.
const input = new InputBuffer();

/** Feeds the chunks to a reader and returns its events as text, with parts reassembled. */
function readEvents(chunks: readonly Buffer[], limits: Partial<RdbLimits> = {}): string[] {
  input.start = input.end;
  const reader = new RdbReader(input, { ...LIMITS, ...limits });
  const { entry } = reader;
  const events: string[] = [];
  let value: Buffer[] = [];
  let next = 0;
  for (;;) {
    const event = reader.next();
    switch (event) {
      case 'more': {
        const piece = chunks[next++];
        if (piece === undefined) return [...events, 'cut'];
        for (let at = 0; at < piece.length;) at += input.append(piece, at);
        break;
      }
      case 'entry':
      case 'part': {
        if (entry.isFirst) value = [];
        value.push(Buffer.from(entry.valueBytes.subarray(entry.valueStart, entry.valueEnd)));
        if (!entry.isLast) break;
        const { database, kind, type, expiresAt, idleSeconds, frequency } = entry;
        const attributes = [database, expiresAt, idleSeconds, frequency].join(' ');
        const bytes = Buffer.concat(value).toString('latin1');
        events.push(
          `${event} ${kind} ${type} ${attributes} ${entry.key().toString('latin1')}=${bytes}`,
        );
        break;
      }
      case 'field':
        events.push(`field ${reader.metadata.fieldName}=${reader.metadata.fieldValue}`);
        break;
      case 'function':
        events.push(`function ${reader.metadata.library.toString()}`);
        break;
      case 'database':
        events.push(
          `database ${entry.database}: ${reader.metadata.keyCount}, ${reader.metadata.expiringCount}`,
        );
        break;
      case 'end':
        events.push(`end ${reader.bytesRead}`);
        return events;
    }
  }
}

describe.each([
  { name: 'Redis', isValkey: false },
  { name: 'Valkey', isValkey: true },
])('$name', ({ isValkey }) => {
  // From 22 on, type numbers differ between Redis and Valkey.
  const cases = VALUE_CASES.filter((one) => one.type < 22 || (one.isValkey ?? false) === isValkey);
  const snapshot = buildSnapshot(cases, isValkey);
  const expected = (event: string): string[] => [
    ...OTHER_ITEMS.flatMap((item) => item.event ?? []),
    ...cases.map(({ kind, type, value }, index) => {
      const expiresAt = index % 3 === 0 ? 1_700_000_000_000 + index : -1;
      const idleSeconds = index % 3 === 1 ? 1000 * index : -1;
      const frequency = index % 4 === 2 ? index : -1;
      const attributes = [3, expiresAt, idleSeconds, frequency].join(' ');
      return `${event} ${kind} ${type} ${attributes} key ${index}=${value.toString('latin1')}`;
    }),
    `end ${snapshot.length}`,
  ];

  it('finds the end of every value type, wherever the input is split', () => {
    const whole = expected('entry');
    expect(readEvents([snapshot])).toEqual(whole);
    expect(findBadSplits(snapshot, whole)).toEqual([]);
    const single = Array.from(snapshot, (_, at) => snapshot.subarray(at, at + 1));
    expect(readEvents(single)).toEqual(whole);
  });

  it('delivers large values in parts that add up to the same bytes', () => {
    const limits = { wholeValueBytesMax: 1 };
    const parts = expected('part').map((event) => event.replace(/^part (.*=(.|\n)?)$/, 'entry $1'));
    expect(readEvents([snapshot], limits)).toEqual(parts);
    expect(findBadSplits(snapshot, parts, limits)).toEqual([]);
  });
});

/** Returns the split positions that change the parsed result. */
function findBadSplits(
  bytes: Buffer,
  events: readonly string[],
  limits: Partial<RdbLimits> = {},
): number[] {
  const expected = events.join();
  return Array.from(bytes.keys()).filter((at) => {
    return readEvents([bytes.subarray(0, at), bytes.subarray(at)], limits).join() !== expected;
  });
}

const key = (value: Buffer, type = 0): Buffer => all(byte(type), str('key'), value);
const error = (code: string): unknown =>
  expect.objectContaining({ name: 'ReplicationError', code });

it('decodes integer-encoded and compressed keys', () => {
  const snapshot = rdb(
    'REDIS0010',
    all(byte(0), int(-5, 1), str('1')),
    all(byte(0), int(300, 2), str('2')),
    all(byte(0), packed('ab', 400), str('3')),
  );
  expect(readEvents([snapshot])).toEqual([
    'entry string 0 0 -1 -1 -1 -5=\u00011',
    'entry string 0 0 -1 -1 -1 300=\u00012',
    `entry string 0 0 -1 -1 -1 ${'ab'.repeat(400)}=\u00013`,
    `end ${snapshot.length}`,
  ]);
});

it('reads legacy expiry times in seconds and clamps times to safe integers', () => {
  const snapshot = rdb(
    'REDIS0006',
    all(byte(253, 0, 0, 0, 1), key(str('a'))),
    all(byte(252), time(2n ** 63n - 1n), key(str('b'))),
  );
  expect(readEvents([snapshot])).toEqual([
    'entry string 0 0 16777216000 -1 -1 key=\u0001a',
    `entry string 0 0 ${Number.MAX_SAFE_INTEGER} -1 -1 key=\u0001b`,
    `end ${snapshot.length}`,
  ]);
});

it('treats a zero checksum as disabled and rejects a wrong one', () => {
  const body = all(Buffer.from('REDIS0011'), key(str('a')), byte(255));
  expect(readEvents([all(body, Buffer.alloc(8))]).at(-1)).toBe(`end ${body.length + 8}`);
  const sum = checksum(body);
  sum[7] = (sum[7] ?? 0) ^ 1;
  expect(() => readEvents([all(body, sum)])).toThrow(error('CORRUPT_SNAPSHOT'));
});

it.each([
  ['no header', 'REDIS00x1', [], 'CORRUPT_SNAPSHOT'],
  ['version 0', 'REDIS0000', [], 'UNKNOWN_FORMAT'],
  ['an unknown type', 'REDIS0012', [key(str('a'), 99)], 'UNKNOWN_FORMAT'],
  ['a type of Redis in a snapshot of Valkey', 'VALKEY080', [key(str('a'), 24)], 'UNKNOWN_FORMAT'],
  ['functions of a release candidate', 'REDIS0010', [byte(246)], 'UNKNOWN_FORMAT'],
  ['a length that is none', 'REDIS0010', [key(byte(0x82))], 'CORRUPT_SNAPSHOT'],
  ['a string that is none', 'REDIS0010', [key(byte(0xc4))], 'CORRUPT_SNAPSHOT'],
  ['a field of a module that is none', 'REDIS0010', [key(byte(1, 9), 7)], 'CORRUPT_SNAPSHOT'],
  ['a string above its limit', 'REDIS0010', [key(len(1_000_001))], 'LIMIT_EXCEEDED'],
  ['such a string in a collection', 'REDIS0010', [key(each(len(2n ** 60n)), 1)], 'LIMIT_EXCEEDED'],
  ['a key above its limit', 'REDIS0010', [all(byte(0), len(30_000))], 'LIMIT_EXCEEDED'],
  ['a field above its limit', 'REDIS0010', [all(byte(250), len(30_000))], 'LIMIT_EXCEEDED'],
  [
    'a key that grows by more than packing can',
    'REDIS0010',
    [all(byte(0, 0xc3, 1), len(9000), byte(0), str(''))],
    'CORRUPT_SNAPSHOT',
  ],
])('rejects %s', (_, header, items, code) => {
  expect(() => readEvents([all(Buffer.from(header), ...items)])).toThrow(error(code));
});

it('does not buffer a value over the limit if parts are not requested', () => {
  const limits = { acceptsParts: false, wholeValueBytesMax: 10 };
  const snapshot = rdb('REDIS0010', key(str('x'.repeat(9))), key(str('x'.repeat(10))));
  expect(() => readEvents([snapshot], limits)).toThrow(error('LIMIT_EXCEEDED'));
  expect(() => readEvents([snapshot.subarray(0, -12)], limits)).toThrow(error('LIMIT_EXCEEDED'));
});

it('does not iterate over more elements than have arrived', () => {
  const group = all(str('group'), len(0), len(0), len(2n ** 60n));
  const stream = all(each(), len(0), len(0), len(0), each(group));
  expect(readEvents([all(Buffer.from('REDIS0009'), key(stream, 15))])).toEqual(['cut']);
});
