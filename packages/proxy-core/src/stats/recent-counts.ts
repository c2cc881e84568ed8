import { RECENT_SECONDS, type RecentCount } from '@undermoon/cluster-meta';
import { getOrCreate } from '@undermoon/runtime';
import { TYPES_BY_CLASS } from './error-classes.ts';

/** Beyond this many rows, errors and slow commands are counted by type only. */
const DETAILED_ROWS_MAX = 64;
const USER_LENGTH_MAX = 128;
/** Slow replies, and the errors of an unavailable server, such as CLUSTERDOWN. */
const OUTAGE_TYPES = new Set(['slow', ...TYPES_BY_CLASS.unavailable.split(' ')]);
const NO_DETAILS = { user: '', backend: '', command: '' };

type Row = RecentCount & { readonly counts: number[]; sample?: string | undefined };

/** A sliding window of the errors and slow commands of one event loop. */
export class RecentCounts {
  /** The counts per second, newest first, keyed by their joined labels. Rows of the type `all` count every command. */
  readonly #rows = new Map<string, Row>();
  /** The argument of the last `rotate`, from which the next one derives the commands of one second. */
  #totals: ReadonlyMap<string, number> = new Map();

  /** Adds `count` to the current second and to the `earlierSeconds` before it. */
  add(labels: Omit<RecentCount, 'counts'>, count: number, earlierSeconds = 0): void {
    const { type, backend, command, sample } = labels;
    const user = labels.user.slice(0, USER_LENGTH_MAX);
    const key = `${type} ${backend} ${command} ${user}`;
    const fits = type === 'all' || this.#rows.size < DETAILED_ROWS_MAX || this.#rows.has(key);
    const row = getOrCreate(this.#rows, fits ? key : type, (): Row => ({
      ...(fits ? { ...labels, user } : { ...NO_DETAILS, type }),
      counts: Array.from({ length: RECENT_SECONDS + 1 }, () => 0),
    }));
    if (sample !== undefined) row.sample = sample;
    const { counts } = row;
    for (let age = 0; age <= earlierSeconds; age++) counts[age] = (counts[age] ?? 0) + count;
  }

  /** Ends the current second. `totals` are the commands since the start, by `RecentCount.backend`. */
  rotate(totals: ReadonlyMap<string, number>): void {
    for (const [backend, total] of totals) {
      const count = total - (this.#totals.get(backend) ?? 0);
      if (count > 0) this.add({ ...NO_DETAILS, type: 'all', backend }, count);
    }
    this.#totals = totals;
    for (const [key, { counts }] of this.#rows) {
      // Age every count by one second, and start the new second at 0.
      counts.copyWithin(1, 0)[0] = 0;
      if (!counts.some(Boolean)) this.#rows.delete(key);
    }
  }

  /**
   * Forgets what new routes may have fixed, so that a finished failover is no problem; or, with `isAll`, everything.
   */
  forget(isAll: boolean): void {
    for (const [key, { type }] of this.#rows)
      if (isAll || OUTAGE_TYPES.has(type)) this.#rows.delete(key);
  }

  /** Returns the rows without the current second, which is incomplete. */
  list(): RecentCount[] {
    return Array.from(this.#rows.values(), (row) => ({ ...row, counts: row.counts.slice(1) }));
  }
}
