import { expect, test } from 'vitest';
import { findScanStep, formatCursor, parseCursor } from './scan-cursor.ts';

test('encodes a server cursor together with the position of that server', () => {
  const cursor = { inner: (1n << 49n) + 5n, position: 16_383 };
  expect(parseCursor(formatCursor(cursor))).toEqual(cursor);
  expect(parseCursor('0')).toEqual({ inner: 0n, position: 0 });
  expect(formatCursor({ inner: 0n, position: 0 })).toBe('0');
});

test.each([1n << 50n, (1n << 64n) - 1n])('encodes the wide server cursor %s', (inner) => {
  expect(parseCursor(formatCursor({ inner, position: 7 }))).toEqual({ inner, position: 7 });
});

test('encodes the wide cursor of another proxy', () => {
  const inner = BigInt(formatCursor({ inner: (1n << 64n) - 1n, position: 16_383 }));
  expect(parseCursor(formatCursor({ inner, position: 7 }))).toEqual({ inner, position: 7 });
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

const SLOTS = Int16Array.from([-1, 1, 1, 0, 1, -2, -1, 2, 0, 2]);

test('visits each server once, ordered by lowest slot', () => {
  const order: number[] = [];
  let cursor = '0';
  do {
    const step = findScanStep(cursor, SLOTS, String)!;
    order.push(step.target);
    cursor = step.advance('0');
  } while (cursor !== '0');
  expect(order).toEqual([1, 0, 2]);
  expect(findScanStep('0', new Int16Array(4).fill(-1), String)?.target).toBe(-1);
});

test('starts over after a slot has moved or a server was replaced', () => {
  const second = findScanStep('0', SLOTS, String)!.advance('0');
  const cursor = findScanStep(second, SLOTS, String)!.advance('17');
  const start = { target: 1, cursor: '0' };
  expect(findScanStep(cursor, SLOTS, String)).toMatchObject({ target: 0, cursor: '17' });
  expect(findScanStep(cursor, SLOTS.with(9, 1), String)).toMatchObject(start);
  expect(findScanStep(cursor, SLOTS, (target) => `${target || 'new'}`)).toMatchObject(start);
});
