import { expect, test } from 'vitest';
import { type LockHolder, LockTable } from './lock-table.ts';

const holder = (keys: string, isFinishing = false): LockHolder => ({
  keys: keys.split(' '),
  isFinishing,
  isWholeShard: false,
  isStale: false,
});

test('turns away a request that may not wait, and takes none of its keys', () => {
  const locks = new LockTable();
  expect(locks.request(holder('a'), false)).toBeNull();
  expect(locks.request(holder('b a'), false)).toEqual({ key: 'a', isWaiting: false });
  expect(locks.request(holder('b'), false)).toBeNull();
});

test('lets any request wait for a holder that needs no further lock, but only the first', () => {
  const locks = new LockTable();
  locks.request(holder('a', true), false);
  expect(locks.request(holder('a'), false)?.isWaiting).toBe(true);
  expect(locks.request(holder('a'), false)?.isWaiting).toBe(false);
});

test('grants in the order of arrival, even if a later request could go first', () => {
  const locks = new LockTable();
  const [a, b, both, onlyB] = [holder('a'), holder('b'), holder('a b'), holder('b')];
  for (const each of [a, b, both, onlyB]) locks.request(each, true);
  locks.release(b);
  expect(locks.grant()).toEqual([]);
  locks.release(a);
  expect(locks.grant()).toEqual([both]);
  locks.release(both);
  expect(locks.grant()).toEqual([onlyB]);
});

test('a request that gives up frees those behind it', () => {
  const locks = new LockTable();
  const [a, both, onlyB] = [holder('a'), holder('a b'), holder('b')];
  for (const each of [a, both, onlyB]) locks.request(each, true);
  locks.release(both);
  expect(locks.grant()).toEqual([onlyB]);
  expect(locks.request(holder('a'), false)?.key).toBe('a');
});

test('a lock of the whole shard waits for all holders, and nobody passes it', () => {
  const locks = new LockTable();
  const [a, whole, b] = [holder('a'), { ...holder('x'), isWholeShard: true }, holder('b')];
  for (const each of [a, whole, b]) locks.request(each, true);
  expect(locks.grant()).toEqual([]);
  locks.release(a);
  expect(locks.grant()).toEqual([whole]);
  expect(locks.request(holder('c'), false)).toEqual({ key: undefined, isWaiting: false });
  locks.release(whole);
  expect(locks.grant()).toEqual([b]);
});

test.each([false, true])(
  'a request that waits for a stale lock reserves nothing (whole: %s)',
  (isWholeShard) => {
    const locks = new LockTable();
    const [stuck, waiter, stranger] = [
      { ...holder('a') },
      { ...holder('a b'), isWholeShard },
      holder('b'),
    ];
    for (const each of [stuck, waiter, stranger]) locks.request(each, true);
    stuck.isStale = true;
    expect(locks.onStale()).toEqual([waiter]);
    expect(locks.grant()).toEqual([stranger]);
    locks.request(holder('a c'), true);
    expect(locks.request(holder('c'), false)).toBeNull();
  },
);
