import type { Archive } from '../archive/archive.ts';
import { describeBreak, type Break } from '../archive/breaks.ts';
import { BackupError } from '../errors.ts';
import { findPointBefore, listBreaksAfter, type Point } from './points.ts';

/** A point names the breaks of at least the day before it. */
const NAMED_MS = 12 * 3_600_000;

const FOLLOW =
  'To follow the primary instead, which replaces that data, restart the standby with --accept-breaks';
/** Starts the error of a standby that has stopped before a break. */
export const KEEPS_DATA = 'the standby keeps its data';

/** A break that a standby must not pass. */
export interface Stop {
  readonly reason: string;
  /** The last point before it, or `null` if that has expired. */
  readonly point: Point | null;
}

/** Keeps a shard that has come back empty at the primary from taking the standby's copy with it. */
export class BreakGuard {
  #stop: Stop | null = null;
  #isSearched = false;
  /** True if breaks after the standby's point may have expired. */
  #isBlind = false;

  /** @param sequence That of the standby's point. */
  async findStop(archive: Archive, sequence: number, newest: Point): Promise<Stop | null> {
    if (this.#stop !== null) return this.#stop;
    let breaks: readonly Break[] = newest.breaks;
    const isFarBehind = newest.sequence - sequence > NAMED_MS;
    if (isFarBehind && !this.#isSearched) {
      const older = await listBreaksAfter(archive, sequence);
      breaks = [...older.breaks, ...breaks];
      this.#isBlind = !older.isComplete && !(await isCache(archive, newest));
    }
    const found = breaks.find((one) => one.kind === 'restarted' && one.sequence > sequence);
    if (found !== undefined && !(await isCache(archive, newest))) {
      const point = await findPointBefore(archive, found);
      this.#stop = { reason: `at the primary ${describeBreak(found)}`, point };
    }
    this.#isSearched = isFarBehind;
    this.#isBlind &&= isFarBehind;
    return this.#stop;
  }

  /** Call this before a shard is loaded from a history that does not continue its own. */
  checkReplacement(shard: number): void {
    if (!this.#isBlind) return;
    const reason = `shard ${shard} has another history at the primary, and the archive no longer shows whether it lost data`;
    throw createStopError(reason, null);
  }
}

/** A cluster that recreates its lost shards wants them empty. */
async function isCache(archive: Archive, { config }: Point): Promise<boolean> {
  return (await archive.readConfig(config)).settings['recreate_lost_shards'] === 'true';
}

/** @param promotable The cluster's name, or `null` if the standby cannot be promoted. */
export function createStopError(reason: string, promotable: string | null): BackupError {
  const use =
    promotable !== null
      ? `To use that data, run "undermoon standby promote ${promotable} --force". Until then, its key counts lack the last five seconds`
      : 'The archive no longer has what a promotion needs, so to use that data, save it from each Redis server with "redis-cli --rdb", and import the files';
  return new BackupError('BREAK', `${KEEPS_DATA}, because ${reason}. ${use}. ${FOLLOW}`);
}
