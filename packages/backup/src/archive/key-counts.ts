// A short history of the number of keys, from which the user chooses a point. No decision depends on it.
const SAMPLES_MAX = 16;

type KeysByDatabase = Readonly<Record<number, number>>;

export interface KeySample {
  readonly sequence: number;
  readonly time: number;
  readonly keys: KeysByDatabase;
  /** Set if migrating keys were counted twice. Only the newest sample can be like that, and it is not listed. */
  readonly isTooHigh?: true;
}

/**
 * The number of keys that the masters reported at a point. A point during a slot migration is listed only if keys were
 * deleted for certain, and may have fewer still.
 */
export interface KeyCount {
  /** The `at` that selects the point, in milliseconds since the Unix epoch. */
  readonly time: number;
  readonly keys: number;
}

export function sumDatabases(all: readonly KeysByDatabase[]): KeysByDatabase {
  const keys: Record<string, number> = {};
  for (const [database, count] of all.flatMap((one) => Object.entries(one)))
    keys[database] = (keys[database] ?? 0) + count;
  return keys;
}

/** Adds the sample of the newest point. One that is too high stays only if it is below the previous one even so. */
export function addKeySample(samples: readonly KeySample[], added: KeySample): KeySample[] {
  const listed = samples.filter(({ isTooHigh }) => !isTooHigh);
  if (!added.isTooHigh) return appendSample(listed, added);
  const before = Object.entries(listed.at(-1)?.keys ?? {});
  const getCount = (database: string): number => added.keys[Number(database)] ?? 0;
  if (before.every(([database, count]) => getCount(database) >= count)) return [...listed, added];
  const keys = before.map(([name, count]) => [name, Math.min(count, getCount(name))] as const);
  const { sequence, time } = added;
  return appendSample(listed, { sequence, time, keys: Object.fromEntries(keys) });
}

/**
 * Appends a sample, and drops the one that is closest to the line between its neighbors. That keeps the points just
 * before and after a large change. Older changes count for less.
 */
function appendSample(samples: readonly KeySample[], added: KeySample): KeySample[] {
  const all = [...samples, added];
  const weights = all.map(({ sequence, keys }, i) => {
    const [left, right] = [all[i - 1], all[i + 1]];
    if (left === undefined || right === undefined) return Infinity;
    const share = (sequence - left.sequence) / (right.sequence - left.sequence || 1);
    let distance = 0;
    for (const database of Object.keys({ ...left.keys, ...keys, ...right.keys }).map(Number)) {
      const [from = 0, own = 0, to = 0] = [left.keys, keys, right.keys].map((one) => one[database]);
      distance += Math.abs(from + share * (to - from) - own);
    }
    return distance / Math.sqrt(Math.max(60_000, added.sequence - sequence));
  });
  const least = Math.min(...weights);
  return least === 0 || all.length > SAMPLES_MAX ? all.toSpliced(weights.indexOf(least), 1) : all;
}

/** Sums some or all databases of the samples from the sequence `since` on. */
export function listKeyCounts(
  samples: readonly KeySample[],
  since = 0,
  databases?: readonly number[],
): KeyCount[] {
  return samples
    .filter(({ sequence, isTooHigh }) => sequence >= since && !isTooHigh)
    .map(({ time, keys }) => {
      const counts = databases?.map((database) => keys[database] ?? 0) ?? Object.values(keys);
      return { time, keys: counts.reduce((a, b) => a + b, 0) };
    });
}
