import { expect, test } from 'vitest';
import { Semaphore } from './semaphore.ts';

test('limits concurrency, runs waiters in FIFO order and releases the permit on failure', async () => {
  const semaphore = new Semaphore(2);
  const begun: number[] = [];
  const ends: ((error?: Error) => void)[] = [];
  const runs = [0, 1, 2, 3].map((number) =>
    semaphore.run(() => {
      begun.push(number);
      return new Promise<number>((resolve, reject) => {
        ends[number] = (error) => (error === undefined ? resolve(number) : reject(error));
      });
    }),
  );
  const outcomes = Promise.allSettled(runs);
  await expect.poll(() => begun).toEqual([0, 1]);
  ends[1]?.(new Error('it fails'));
  await expect.poll(() => begun).toEqual([0, 1, 2]);
  ends[0]?.();
  await expect.poll(() => begun).toEqual([0, 1, 2, 3]);
  ends[2]?.();
  ends[3]?.();
  expect((await outcomes).map(({ status }) => status)).toEqual([
    'fulfilled',
    'rejected',
    'fulfilled',
    'fulfilled',
  ]);
});
