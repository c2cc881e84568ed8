import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { BlockPool, POOL_BYTES } from './block-pool.ts';

test('blocks keep their contents, at any size and after the pool is used up', () => {
  const data = randomBytes(70_000);
  const memory = Buffer.concat([data], data.length + POOL_BYTES);
  const pool = new BlockPool(memory);
  const sizes = [
    ...Array.from({ length: 300 }).keys(),
    ...Array.from({ length: 20 }, (_, i) => 65_520 + i),
  ];
  const copy = () =>
    [memory, data].flatMap((from) =>
      sizes.map((size) => ({ size, block: pool.copy(from, 1, 1 + size) })),
    );
  const first = copy();
  for (const { block } of first) pool.release(block);
  const second = copy();
  const wrong = second.filter(
    ({ size, block }) => data.compare(block.bytes, block.start, block.end, 1, 1 + size) !== 0,
  );
  expect(wrong.map(({ size }) => size)).toEqual([]);
  expect(first.some(({ block }) => block === second[0]?.block)).toBe(true);
});
