import { expect, it } from 'vitest';
import { ScanParts } from './scan-parts.ts';

/** Lists the buckets of a table as Redis does: one at a time, in the order of their reversed numbers. */
function reversedScan(size: number): (cursor: number) => { bucket: number; next: number } {
  const bits = Math.log2(size);
  const reverse = (value: number): number =>
    Number.parseInt(value.toString(2).padStart(bits, '0').split('').toReversed().join(''), 2);
  return (cursor) => {
    const bucket = cursor % size;
    const place = reverse(bucket) + 1;
    return { bucket, next: place === size ? 0 : reverse(place) };
  };
}

function listAll(scan: ReturnType<typeof reversedScan>): { buckets: Set<number>; pages: number } {
  const parts = new ScanParts(1_000_000);
  const buckets = new Set<number>();
  let pages = 0;
  for (let part = parts.next(); part !== null && pages < 10_000; part = parts.next()) {
    const { bucket, next } = scan(Number(part.cursor));
    buckets.add(bucket);
    pages += 1;
    parts.onPage(part, `${next}`);
  }
  return { buckets, pages };
}

it.each([4, 8, 1024])('lists every bucket of a table of %i', (size) => {
  const { buckets, pages } = listAll(reversedScan(size));
  expect(buckets.size).toBe(size);
  expect(pages).toBeLessThanOrEqual(Math.max(size, 128));
});

it('lists all in one part where the order is another one', () => {
  const { buckets } = listAll((cursor) => ({ bucket: cursor, next: (cursor + 1) % 1000 }));
  expect(buckets.size).toBe(1000);
});
