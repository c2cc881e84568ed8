import { expect, test } from 'vitest';
import { estimateSlotMemory, type MemorySample } from './slot-memory.ts';

const MB = 1_000_000;

/** A scan of a tenth of 100 keys. */
function createSample(slots: readonly number[], datasetBytes: number): MemorySample {
  const limits = { usedBytes: datasetBytes, maxBytes: 0, isEvicting: false };
  const scan = { cursor: '7', scannedKeys: 10, keyCount: 100 };
  return { ...limits, ...scan, datasetBytes, slots: new Map(slots.entries()) };
}

test('extrapolates an unfinished scan, and ignores slots that have migrated away', () => {
  expect(estimateSlotMemory(createSample([MB, 2 * MB, MB], 40 * MB), [0, 1])).toEqual({
    bytes: [10 * MB, 20 * MB],
    unlocatedBytes: 0,
  });
});

test('counts a big key that the scan has found only once', () => {
  const { bytes } = estimateSlotMemory(createSample([MB, 100 * MB], 110 * MB), [0, 1]);
  expect(bytes).toEqual([10 * MB, 100 * MB]);
});

test('reports the memory of a big key that the scan has missed', () => {
  const { bytes, unlocatedBytes } = estimateSlotMemory(createSample([MB, MB], 120 * MB), [0, 1]);
  expect(bytes.map(Math.round)).toEqual([60 * MB, 60 * MB]);
  expect(unlocatedBytes / MB).toBeCloseTo(100, 1);
});

test('attributes nothing but the overhead of keys after a complete scan', () => {
  const sample = { ...createSample([MB], 5 * MB), cursor: '0' };
  const { bytes, unlocatedBytes } = estimateSlotMemory(sample, [0, 1]);
  expect([...bytes.map(Math.round), unlocatedBytes]).toEqual([MB + 6400, 0, 0]);
});
