import { expect, test } from 'vitest';
import { MemoryTally } from './memory-tally.ts';

test('extrapolates typical keys, but counts an outlier once', () => {
  const tally = new MemoryTally(1, []);
  for (let i = 0; i < 999; i++)
    tally.addScanned({ database: 0, key: Buffer.from(`small:${i}`), bytes: 100 });
  tally.addScanned({ database: 0, key: Buffer.from('scanned:huge'), bytes: 5e6 });
  tally.addCandidate({ database: 0, key: Buffer.from('scanned:huge'), bytes: 5e6 });
  tally.addCandidate({ database: 0, key: Buffer.from('sampled:huge'), bytes: 4e6 });
  tally.addCandidate({ database: 0, key: Buffer.from('small:hot'), bytes: 200 });
  expect(tally.listBigKeys()).toHaveLength(100);
  expect(tally.extrapolate(100_000, 20e6)).toMatchObject({
    scannedKeys: 1000,
    bytes: 18_990_000,
    prefixes: [
      { prefix: 'small:', keyCount: 99_900, bytes: 9_990_000 },
      { prefix: 'scanned:', keyCount: 1, bytes: 5e6 },
      { prefix: 'sampled:', keyCount: 1, bytes: 4e6 },
    ],
  });
});

test('keeps the largest of a bounded number of prefixes', () => {
  const tally = new MemoryTally(1, []);
  tally.addScanned({ database: 0, key: Buffer.from('large:1'), bytes: 1000 });
  for (let i = 0; i < 10_000; i++)
    tally.addScanned({ database: 0, key: Buffer.from(`${i}:unique`), bytes: 100 });
  const { prefixes, bytes } = tally.extrapolate(10_001, 2e6);
  expect(prefixes.length).toBeLessThanOrEqual(2048);
  expect([prefixes[0]?.prefix, bytes]).toEqual(['large:', 1_001_000]);
});
