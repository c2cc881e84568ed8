// Coordinators tell a proxy in each heartbeat how many slots of other proxies are down. This combines their counts for
// CLUSTER INFO and monitoring.

/** Recent down-slot counts reported by coordinators. */
export interface DownSlotReports {
  /** The monotonic time at which the current round began. */
  readonly since: number;
  /** The lowest count in the current round. */
  readonly lowest: number;
  /** The lowest count in the previous round. */
  readonly before: number;
}

export const NO_SLOTS_DOWN: DownSlotReports = { since: -Infinity, lowest: 0, before: 0 };

/** Every coordinator reports at least once in this interval, even an idle one that is a little late. */
const ROUND_MS = 1100;

/**
 * Records a report. The lowest count in a round wins, because one coordinator may be partitioned from an owner that
 * others can reach.
 */
export function recordDownSlots(
  reports: DownSlotReports,
  count: number,
  at: number,
): DownSlotReports {
  if (at - reports.since < ROUND_MS) return { ...reports, lowest: Math.min(reports.lowest, count) };
  return { since: at, lowest: count, before: reports.lowest };
}

/** Returns the count to show. The previous round counts too, because the current one may still lack some reports. */
export function getDownSlots({ lowest, before }: DownSlotReports): number {
  return Math.min(lowest, before);
}
