import { expect, it } from 'vitest';
import { ScanPartitions } from './scan-partitions.ts';

/** Simulates Redis' SCAN: one bucket per call, in reverse binary order. */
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
  const parts = new ScanPartitions(1_000_000);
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

it.each([4, 8, 1024])('visits every bucket of a table of size %i', (size) => {
  const { buckets, pages } = listAll(reversedScan(size));
  expect(buckets.size).toBe(size);
  expect(pages).toBeLessThanOrEqual(Math.max(size, 128));
});

it('falls back to a single partition if the server scans in another order', () => {
  const { buckets } = listAll((cursor) => ({ bucket: cursor, next: (cursor + 1) % 1000 }));
  expect(buckets.size).toBe(1000);
});
