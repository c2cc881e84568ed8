import { expect, test } from 'vitest';
import { LoopRequestQueue } from './loop-request-queue.ts';

test('delays a request until clients in transit have arrived, and keeps later requests behind it', () => {
  const handled: number[] = [];
  const queue = new LoopRequestQueue((number) => handled.push(number));
  queue.add(1, { kind: 'unpause' }, []);
  expect(handled).toEqual([1]);
  queue.add(2, { kind: 'unpause' }, [7, 8]);
  queue.add(3, { kind: 'unpause' }, [8]);
  queue.onArrival(8);
  expect(handled).toEqual([1]);
  queue.onArrival(7);
  expect(handled).toEqual([1, 2, 3]);
  queue.onArrival(7);
  expect(handled).toEqual([1, 2, 3]);
});
