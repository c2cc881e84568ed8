import { expect, test } from 'vitest';
import { systemClock } from '@undermoon/runtime/node';
import { RequestBatcher } from './request-batching.ts';

/** An iteration in which a client connects. */
interface Connecting {
  readonly count: number;
}

function connecting(count: number): Connecting {
  return { count };
}

/** Adds the given number of requests in each iteration, and returns the iterations in which they were flushed. */
async function getFlushTurns(...turns: (number | Connecting)[]): Promise<number[]> {
  return runBatcher(new RequestBatcher(systemClock), turns);
}

async function runBatcher(
  batcher: RequestBatcher,
  turns: readonly (number | Connecting)[],
): Promise<number[]> {
  const leftIn: number[] = [];
  let turn = 0;
  let isBatched = false;
  const flush = {
    flushTurn: (): void => {
      isBatched = false;
      leftIn.push(turn);
    },
  };
  // Sockets are read before the immediates of the same iteration run.
  for (turn = 1; turn <= turns.length + 3; turn++) {
    const now = turns[turn - 1] ?? 0;
    if (typeof now !== 'number') batcher.expect();
    for (let i = 0; i < (typeof now === 'number' ? now : now.count); i++) {
      batcher.add(isBatched ? null : flush);
      isBatched = true;
    }
    await nextTurn();
  }
  return leftIn;
}

test('flushes a single request at the end of its iteration', async () => {
  expect(await getFlushTurns(1)).toEqual([1]);
  expect(await getFlushTurns(1, 1, 1)).toEqual([1, 2, 3]);
});

test('delays several requests until an iteration adds almost none', async () => {
  expect(await getFlushTurns(2)).toEqual([2]);
  expect(await getFlushTurns(5, 1)).toEqual([2]);
  expect(await getFlushTurns(5, 3)).toEqual([3]);
});

test('delays no request by more than two iterations', async () => {
  expect(await getFlushTurns(2, 2, 2, 2, 2, 2)).toEqual([3, 6]);
});

test('flushes a large batch immediately', async () => {
  expect(await getFlushTurns(64)).toEqual([1]);
  expect(await getFlushTurns(32, 32)).toEqual([2]);
});

test('delays single requests by up to four iterations while clients connect', async () => {
  const storm = Array.from({ length: 10 }, () => connecting(1));
  expect(await getFlushTurns(...storm)).toEqual([5, 10]);
  expect(await getFlushTurns(connecting(1), connecting(1), 1, 1)).toEqual([3, 4]);
  expect(await getFlushTurns(connecting(0), 1)).toEqual([3]);
});

test('pauses once and includes the requests that arrived in the meantime', async () => {
  const batcher = new RequestBatcher(systemClock);
  batcher.isPausing = true;
  expect(await runBatcher(batcher, [1, 3, 2, 2])).toEqual([2, 4]);
  expect(batcher.pauses).toBe(2);
  expect(batcher.pausedMs).toBeGreaterThan(0.02);
  expect(await runBatcher(batcher, [connecting(1), connecting(1), 0, 1])).toEqual([2, 5]);
  expect(batcher.pauses).toBe(4);
});

test('does not pause when the batch is large enough', async () => {
  const batcher = new RequestBatcher(systemClock);
  batcher.isPausing = true;
  expect(await runBatcher(batcher, [64])).toEqual([1]);
  expect(batcher.pauses).toBe(0);
});

test('defers requests added during a flush to the next iteration', async () => {
  const batcher = new RequestBatcher(systemClock);
  const names: string[] = [];
  const again = { flushTurn: () => names.push('again') };
  const first = {
    flushTurn: () => {
      names.push('first');
      batcher.add(again);
    },
  };
  const second = { flushTurn: () => names.push('second') };
  batcher.add(first);
  batcher.add(second);
  await nextTurn();
  expect(names).toEqual([]);
  await nextTurn();
  expect(names).toEqual(['first', 'second']);
  await nextTurn();
  expect(names).toEqual(['first', 'second', 'again']);
});

function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
