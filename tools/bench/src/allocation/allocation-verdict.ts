import { GROWTH_BYTES_MAX, SECOND_BYTES_MAX } from './allocation-loads.ts';
import type { AllocationRow } from './measure-allocation.ts';

/** A measurement and the limits it exceeds, if any. */
export interface AllocationVerdict {
  readonly row: AllocationRow;
  readonly allocatedBytesMax: number;
  readonly violations: readonly string[];
}

/** Checks a measurement against the limits of its load. */
export function judgeAllocation(row: AllocationRow): AllocationVerdict {
  const { load, requests, turns, seconds, allocatedBytes, growthBytes } = row;
  const { turnBytesMax, requestBytesMax } = load.bounds;
  const allocatedBytesMax =
    turns * turnBytesMax + requests * requestBytesMax + seconds * SECOND_BYTES_MAX;
  const formatPerRequest = (bytes: number): string => (bytes / requests).toFixed(1);
  const growthBytesMax = GROWTH_BYTES_MAX * (row.load.shards ?? 1);
  const violations = [
    ...(allocatedBytes > allocatedBytesMax
      ? [
          `allocates ${formatPerRequest(allocatedBytes)} B per request, over the limit of ${formatPerRequest(allocatedBytesMax)}`,
        ]
      : []),
    ...(growthBytes > growthBytesMax
      ? [
          `retains ${Math.round(growthBytes / 1024)} KiB, over the limit of ${growthBytesMax / 1024}`,
        ]
      : []),
  ];
  return { row, allocatedBytesMax, violations };
}
