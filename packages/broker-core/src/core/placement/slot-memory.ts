import type { SlotMemoryStep } from '@undermoon/cluster-meta';

/** The steps of one master's scan, added up. The other fields are those of the last step. */
export interface MemorySample extends Omit<SlotMemoryStep, 'slots'> {
  /** The measured bytes per slot. This includes slots that the master no longer owns. */
  readonly slots: ReadonlyMap<number, number>;
}

/** The estimated memory usage of a master's slots. */
export interface MemoryEstimate {
  /** One entry for each of the master's slots. */
  readonly bytes: readonly number[];
  /** The part of `bytes` that no scanned key accounts for. It is spread evenly across the slots. */
  readonly unlocatedBytes: number;
}

/** The hash table buckets and the expiry entry of a key, which MEMORY USAGE omits. */
const KEY_OVERHEAD_BYTES_MAX = 64;

/**
 * Estimates the size of slots from a scan. SCAN visits keys in hash order, so an unfinished scan is a uniform sample
 * and is extrapolated. A rare big key is then either missed or counted many times over. The server's total corrects
 * both: an excess is taken from the largest slots, and a shortfall is reported as unlocated.
 */
export function estimateSlotMemory(sample: MemorySample, slots: readonly number[]): MemoryEstimate {
  const { keyCount, scannedKeys, datasetBytes } = sample;
  const isComplete = sample.cursor === '0';
  const measured = [...sample.slots].toSorted((left, right) => right[1] - left[1]);
  const factor = isComplete ? 1 : Math.max(1, keyCount / Math.max(1, scannedKeys));
  const total = factor * measured.reduce((sum, [, bytes]) => sum + bytes, 0);
  const shortfall = Math.max(0, datasetBytes - total);
  const overhead = total === 0 ? 0 : Math.min(shortfall, KEY_OVERHEAD_BYTES_MAX * keyCount);
  let excess = Math.max(0, total - datasetBytes);
  const estimates = new Map<number, number>();
  for (const [slot, bytes] of measured) {
    const cut = Math.min(excess, (factor - 1) * bytes);
    excess -= cut;
    estimates.set(slot, factor * bytes * (1 + overhead / total) - cut);
  }
  // After a complete scan, the rest is not in any key.
  const unlocatedBytes = isComplete || slots.length === 0 ? 0 : shortfall - overhead;
  const bytes = slots.map((slot) => (estimates.get(slot) ?? 0) + unlocatedBytes / slots.length);
  return { bytes, unlocatedBytes };
}
