import { expect, test } from 'vitest';
import { RequestQueue } from './request-queue.ts';

test('calls waiters in order once their pending requests are answered', () => {
  const queue = new RequestQueue<number>();
  const done: string[] = [];
  queue.add(1);
  queue.awaitPending(() => done.push('one'));
  queue.add(2);
  queue.add(3);
  queue.awaitPending(() => done.push('three'));
  expect([queue.head, queue.pendingCount]).toEqual([1, 3]);
  queue.shift();
  expect(done).toEqual(['one']);
  queue.shift();
  queue.shift();
  expect(done).toEqual(['one', 'three']);
  expect([queue.head, queue.pendingCount]).toEqual([undefined, 0]);
});

test('makes early waiters wait for the initial requests', () => {
  const queue = new RequestQueue<number>();
  const done: string[] = [];
  queue.awaitBegin(() => done.push('a'));
  queue.add(1);
  queue.begin();
  expect(done).toEqual([]);
  queue.shift();
  expect(done).toEqual(['a']);
});

test('releases all waiters on clear, and handles a long queue of requests', () => {
  const queue = new RequestQueue<number>();
  let count = 0;
  for (let i = 0; i < 5000; i++) queue.add(i);
  for (let i = 0; i < 3000; i++) {
    expect(queue.head).toBe(i);
    queue.shift();
  }
  queue.awaitPending(() => count++);
  queue.clear();
  expect([count, queue.pendingCount]).toEqual([1, 0]);
});
