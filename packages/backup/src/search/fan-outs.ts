import type { Write } from './command-decoder.ts';
import type { Interval } from './scan-log.ts';

/** A flush or a FUNCTION command, which reaches each shard at another offset, and perhaps between other marks. */
export interface FanOut {
  /** Where its first part was found. */
  readonly interval: Interval;
  /** The sequence of the newest mark that had one of its parts. */
  lastSequence: number;
  /** The databases that it has reached, by shard. A FLUSHALL has one part for each. */
  readonly parts: Map<number, Set<number | null>>;
}

/**
 * The longest pause between two parts of one command. A tenant's flush scans for its keys, and any command can reach a
 * shard late.
 */
export const TENANT_PAUSE_MAX_MS = 5000;
/** The shorter limit once all shards have replied, because a FLUSHALL then continues with the next database at once. */
const PAUSE_MAX_MS = 500;
const RETAINED_MAX = 1000;

function mayBeRunning(
  { lastSequence, parts }: FanOut,
  { previous, owners }: Interval,
  isTenant: boolean,
): boolean {
  if (isTenant) return previous.sequence - lastSequence <= TENANT_PAUSE_MAX_MS;
  // A shard that is busy with its part gets no marks, so that time is no pause.
  const awaited = owners.filter(({ shard }) => !parts.has(shard));
  const pauseMs =
    Math.min(...[previous, ...awaited].map(({ sequence }) => sequence)) - lastSequence;
  return pauseMs <= (awaited.length > 0 ? TENANT_PAUSE_MAX_MS : PAUSE_MAX_MS);
}

/** Finds the writes that are parts of one command of a client. */
export class FanOuts {
  readonly #recent = new Map<string, FanOut[]>();

  /**
   * Returns the same object for all parts of a command, or `null` if the write is not a part.
   * @param command The name that the write is shown with.
   */
  join(interval: Interval, write: Write, command: string): FanOut | null {
    const { mark } = interval;
    const isTenant = write.keys.length > 0;
    if (isTenant && command !== 'FLUSHDB') return null;
    const id = command === 'FLUSHDB' ? `${write.database} ${write.tenant}` : command;
    const recent = this.#recent.get(id) ?? [];
    // Shards run them in the same order. A tenant's flush has any number of parts on each.
    const reached = recent.findLastIndex(({ parts }) => parts.has(mark.shard));
    let fanOut = recent.find(
      (one, i) =>
        i >= reached &&
        (isTenant || one.parts.get(mark.shard)?.has(write.database) !== true) &&
        mayBeRunning(one, interval, isTenant),
    );
    if (fanOut === undefined) {
      fanOut = { interval, lastSequence: 0, parts: new Map() };
      this.#recent.set(id, [...recent.slice(-RETAINED_MAX), fanOut]);
    }
    fanOut.lastSequence = mark.sequence;
    fanOut.parts.set(mark.shard, (fanOut.parts.get(mark.shard) ?? new Set()).add(write.database));
    return fanOut;
  }
}
