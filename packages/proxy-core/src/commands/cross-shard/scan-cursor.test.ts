import { expect, test } from 'vitest';
import { formatCursor, nextScanSlot, parseCursor } from './scan-cursor.ts';

test('encodes a server cursor together with a slot of that server', () => {
  const cursor = { inner: (1n << 49n) + 5n, slot: 16_383 };
  expect(parseCursor(formatCursor(cursor))).toEqual(cursor);
  expect(parseCursor('0')).toEqual({ inner: 0n, slot: 0 });
  expect(formatCursor({ inner: 0n, slot: 0 })).toBe('0');
});

test.each([1n << 50n, (1n << 64n) - 1n])('encodes the wide server cursor %s', (inner) => {
  expect(parseCursor(formatCursor({ inner, slot: 7 }))).toEqual({ inner, slot: 7 });
});

test('encodes the wide cursor of another proxy', () => {
  const inner = BigInt(formatCursor({ inner: (1n << 64n) - 1n, slot: 16_383 }));
  expect(parseCursor(formatCursor({ inner, slot: 7 }))).toEqual({ inner, slot: 7 });
});

test.each([
  '',
  '-1',
  '1.0',
  'x',
  `${1n << 78n}`,
  '9'.repeat(24),
  '18446744073709551616',
  '123456789012345678901',
])('rejects %j as a cursor', (text) => {
  expect(parseCursor(text)).toBeNull();
});

test('visits each server once, ordered by lowest slot', () => {
  const slots = Int16Array.from([-1, 1, 1, 0, 1, -2, -1, 2, 0, 2]);
  const order: number[] = [];
  for (let at = nextScanSlot(slots, 0); at !== null; at = nextScanSlot(slots, at + 1))
    order.push(at);
  expect(order).toEqual([1, 3, 7]);
  expect(nextScanSlot(new Int16Array(4).fill(-1), 0)).toBeNull();
});
