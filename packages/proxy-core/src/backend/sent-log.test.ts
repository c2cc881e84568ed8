import { expect, test } from 'vitest';
import { SentLog } from './sent-log.ts';
import { Arena, type Slab } from '../sockets/slab.ts';

function createSlab(arena: Arena, text: string): Slab {
  const slab = arena.acquire();
  slab.append(Buffer.from(text), 0, text.length);
  return slab;
}

function getRetainedTexts(log: SentLog, replied: number, unsentBytes = 0): string[] {
  const { batches } = log.remains(replied, unsentBytes);
  return batches.map(({ bytes, sentBytes }) => `${bytes.toString()}/${sentBytes}`);
}

test('retains batches until their replies arrive and tracks what reached the kernel', () => {
  const arena = new Arena();
  const log = new SentLog(arena, 1000);
  log.keepSlab(createSlab(arena, 'one'), 2, -1);
  log.keepSlab(createSlab(arena, 'two'), 5, -1);
  log.keepCopy(Buffer.from('three'), 6, -1, 5);
  log.keepCopy(Buffer.from('four'), 8, -1, 9);
  expect(getRetainedTexts(log, 0, 7)).toEqual(['one/3', 'two/3', 'three/2', 'four/0']);
  log.forget(1);
  expect(log.remains(1, 0).repliedCount).toBe(1);
  log.forget(5);
  expect(getRetainedTexts(log, 5)).toEqual(['three/5', 'four/4']);
  expect(log.remains(5, 0).repliedCount).toBe(0);
  log.clear();
  expect(getRetainedTexts(log, 0)).toEqual([]);
});

test('coalesces small batches into one slab and releases all slabs', () => {
  const arena = new Arena();
  const log = new SentLog(arena, 1_000_000);
  const used = new Set<Slab>();
  for (let i = 1; i <= 100; i++) {
    const slab = createSlab(arena, `${i},`);
    used.add(slab);
    log.keepSlab(slab, i, -1);
  }
  expect(used.size).toBeLessThan(7);
  const texts = getRetainedTexts(log, 0).map((text) => text.replace(/\/.*/, ''));
  expect(texts.join('')).toBe(Array.from({ length: 100 }, (_, i) => `${i + 1},`).join(''));
  log.forget(100);
  expect(new Set(Array.from({ length: used.size }, () => arena.acquire()))).toEqual(used);
});

test('drops the oldest batches at the limit, but never unsent bytes', () => {
  const arena = new Arena();
  const log = new SentLog(arena, 10);
  log.keepSlab(createSlab(arena, '123456'), 1, -1);
  log.keepSlab(createSlab(arena, '7890ab'), 3, -1);
  expect(getRetainedTexts(log, 0)).toEqual(['7890ab/6']);
  expect(log.remains(0, 0).repliedCount).toBe(-1);
  log.keepCopy(Buffer.alloc(20, 'x'), 4, -1, 20);
  log.keepCopy(Buffer.alloc(20, 'y'), 5, -1, 40);
  expect(log.remains(3, 0).batches).toHaveLength(2);
  for (let i = 6; i < 60; i++) log.keepCopy(Buffer.alloc(20, 'z'), i, -1, 20 * (i - 3));
  expect(log.remains(3, 0).batches).toHaveLength(56);
  log.keepCopy(Buffer.from('w'), 60, -1, 0);
  expect(getRetainedTexts(log, 59)).toEqual(['w/1']);
});

test('releases slabs immediately when the limit is 0', () => {
  const arena = new Arena();
  const log = new SentLog(arena, 0);
  const slab = createSlab(arena, 'one');
  log.keepSlab(slab, 2, -1);
  expect(arena.acquire()).toBe(slab);
  expect(log.remains(0, 0)).toEqual({ batches: [], repliedCount: -2 });
});
