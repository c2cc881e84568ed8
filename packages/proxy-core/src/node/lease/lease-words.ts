import { type Epoch, EPOCH_ZERO, parseEpoch } from '@undermoon/cluster-meta';

/** The words of UMCTL LEASE: `<token> <ms> [<epoch>] [ALONE] [DOWN <slots>]`. */
export interface LeaseWords {
  readonly token: number;
  readonly leaseMs: number;
  readonly epoch: Epoch;
  readonly isAlone: boolean;
  /** How many slots of other proxies nobody serves, as far as this coordinator sees. */
  readonly downSlots: number;
}

/** Null: these are other words. */
export function parseLeaseWords(words: readonly string[]): LeaseWords | null {
  const isDown = words.at(-2)?.toUpperCase() === 'DOWN';
  const downSlots = isDown ? parseEpoch(words.at(-1) ?? '') : 0;
  const others = isDown ? words.slice(0, -2) : words;
  const isAlone = others.at(-1)?.toUpperCase() === 'ALONE';
  const numbers = (isAlone ? others.slice(0, -1) : others).map(parseEpoch);
  const [token, leaseMs, epoch = EPOCH_ZERO] = numbers;
  if (token === undefined || token === null || numbers.length > 3) return null;
  if (leaseMs === undefined || leaseMs === null || epoch === null || downSlots === null)
    return null;
  return { token, leaseMs, epoch, isAlone, downSlots };
}

/** What coordinators said lately about slots that nobody serves. */
export interface ToldSlots {
  readonly since: number;
  /** The lowest number since then. */
  readonly lowest: number;
  /** The lowest number of the time before. */
  readonly before: number;
}

export const NO_SLOTS_DOWN: ToldSlots = { since: -Infinity, lowest: 0, before: 0 };

/** In this time every coordinator says something. */
const ROUND_MS = 1000;

/** A coordinator may be cut off from an owner that others reach, so the lowest number of a round counts. */
export function tookSlots(told: ToldSlots, count: number, at: number): ToldSlots {
  if (at - told.since < ROUND_MS) return { ...told, lowest: Math.min(told.lowest, count) };
  return { since: at, lowest: count, before: told.lowest };
}

export function downSlotsOf({ lowest, before }: ToldSlots): number {
  return Math.min(lowest, before);
}
