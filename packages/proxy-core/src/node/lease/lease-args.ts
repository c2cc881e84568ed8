import { type Epoch, EPOCH_ZERO, parseEpoch } from '@undermoon/cluster-meta';

/** The arguments of UMCTL LEASE: `<token> <ms> [<epoch>] [ALONE] [DOWN <slots>]`. */
export interface LeaseArgs {
  readonly token: number;
  readonly leaseMs: number;
  readonly epoch: Epoch;
  readonly isAlone: boolean;
  /** The number of other proxies' slots that this coordinator sees as down. */
  readonly downSlots: number;
}

/** Returns `null` if the arguments are invalid. */
export function parseLeaseArgs(args: readonly string[]): LeaseArgs | null {
  const isDown = args.at(-2)?.toUpperCase() === 'DOWN';
  const downSlots = isDown ? parseEpoch(args.at(-1) ?? '') : 0;
  const others = isDown ? args.slice(0, -2) : args;
  const isAlone = others.at(-1)?.toUpperCase() === 'ALONE';
  const numbers = (isAlone ? others.slice(0, -1) : others).map(parseEpoch);
  const [token, leaseMs, epoch = EPOCH_ZERO] = numbers;
  if (token === undefined || token === null || numbers.length > 3) return null;
  if (leaseMs === undefined || leaseMs === null || epoch === null || downSlots === null)
    return null;
  return { token, leaseMs, epoch, isAlone, downSlots };
}

/** Recent down-slot counts reported by coordinators. */
export interface DownSlotReports {
  readonly since: number;
  /** The lowest count in the current round. */
  readonly lowest: number;
  /** The lowest count in the previous round. */
  readonly before: number;
}

export const NO_SLOTS_DOWN: DownSlotReports = { since: -Infinity, lowest: 0, before: 0 };

/** Every coordinator reports at least once in this interval. */
const ROUND_MS = 1000;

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

export function getDownSlots({ lowest, before }: DownSlotReports): number {
  return Math.min(lowest, before);
}
