import type { AdminOptions } from '@undermoon/admin';
import type { LeftOut } from '@undermoon/migration';

import {
  countHistoryBytes,
  isDamage,
  openArchive,
  type Archive,
  type ArchiveOptions,
  type History,
} from '../archive/archive.ts';
import type { Mark } from '../archive/layout.ts';
import type { Period } from '../archive/periods.ts';
import { selectNewest } from '../archive/select-point.ts';
import { BackupError } from '../errors.ts';
import type { Progress } from '../progress.ts';
import { describeRejections } from '../replay/rejected-commands.ts';
import { withReplay } from '../replay/replay.ts';
import { SCRATCH_OPTIONS, type ScratchOptions } from '../replay/scratch-server.ts';
import { MasterComparer, type MasterComparison } from './compare-masters.ts';
import { inspectArchive, type Inspection } from './inspect-archive.ts';

/** Options of {@link verifyBackup}. */
export interface VerifyOptions extends ArchiveOptions, ScratchOptions {
  /**
   * If all objects are intact, also replays the newest point on a scratch server, and checks that each snapshot has the
   * same `DEBUG DIGEST` as a replay of the log that leads to it. Default: false.
   */
  readonly replay?: boolean | undefined;
  /**
   * With `replay`, how to reach the archived cluster, in order to compare a sample of its masters' keys with the newest
   * point. It needs a token with the role `read`, and `credentials.servers`. Default: nothing is compared.
   */
  readonly masters?: AdminOptions | undefined;
  /** Called as objects are read and replayed. */
  readonly onProgress?: ((progress: Progress) => void) | undefined;
}

/** An object that is missing, altered, encrypted with an unknown key, or inconsistent with the log. */
export interface VerifyProblem {
  /** Its name in the store. The name of a missing part of the log ends with `*`. */
  readonly object: string;
  /** What is wrong, including the name. */
  readonly message: string;
  /** The sequence of the newest point that needs the object, or 0 if none does. */
  readonly neededUntil: number;
  /** The object is readable, and only a replay shows the problem. */
  readonly needsReplay: boolean;
  /** The object was encrypted with a key that was not given, so it may well be intact. */
  readonly needsKey: boolean;
}

/** What {@link verifyBackup} checked and found. */
export interface VerifyReport {
  /** The archived cluster, and the archive's ID and location. */
  readonly cluster: string;
  readonly archiveId: string;
  readonly location: string;
  /** The number of intact objects. */
  readonly objects: number;
  /** Their uncompressed size. */
  readonly bytes: number;
  /** The number of marks whose history was checked. */
  readonly marks: number;
  /** The number of times that a shard was loaded into the scratch server. */
  readonly replays: number;
  /** The number of snapshots that were compared with a replay. */
  readonly comparisons: number;
  /** The newest `at` that needs no missing or unreadable object, in milliseconds since the Unix epoch, or `null`. */
  readonly newestIntactTime: number | null;
  /** Empty if all objects are intact. */
  readonly problems: readonly VerifyProblem[];
  /**
   * The commands that the replays rejected, and the snapshots that show writes to be missing from the log before them.
   * Empty without `replay`.
   */
  readonly leftOut: readonly LeftOut[];
  /** `null` if nothing was replayed. */
  readonly masters: MasterComparison | null;
  /** From the first to the last point at which the archiver saw that a replica had rejected commands, or `null`. */
  readonly incomplete: Period | null;
}

/**
 * Authenticates every object and checks that each mark has a complete history. It can run next to an archiver. Damage
 * is returned in `problems`, not thrown. {@link recordVerification} passes the result on to the broker.
 * @throws BackupError STORE, NO_ARCHIVE, WRONG_KEY, REPLAY or INTERRUPTED if the check cannot finish, or NOT_COVERED if
 * the archive has nothing to restore
 */
export async function verifyBackup(options: VerifyOptions): Promise<VerifyReport> {
  const archive = await openArchive(options, [
    'replay',
    'masters',
    'onProgress',
    ...SCRATCH_OPTIONS,
  ]);
  if (!options.replay && (options.engine ?? options.scratch ?? options.masters) !== undefined) {
    throw new BackupError(
      'INVALID_ARGUMENT',
      'options.engine, options.scratch and options.masters require options.replay',
    );
  }
  await archive.checkKey();
  const inspection = await inspectArchive(archive, options.onProgress);
  const unreadable = new Set(inspection.problems.keys());
  let replayed: Replayed = { replays: 0, comparisons: 0, leftOut: [], masters: null };
  if (inspection.problems.size === 0) {
    const { marks } = await selectNewest(archive);
    if (options.replay) {
      const comparer = new MasterComparer(archive, marks);
      await comparer.sample(options.masters);
      replayed = await replayAll(archive, comparer, inspection, options);
    }
  }
  const newestIntactTime = await inspection.findNewestIntactTime();
  const problems = Array.from(inspection.problems, ([object, message]) => ({
    object,
    message,
    neededUntil: inspection.findLastUse(object),
    needsReplay: !unreadable.has(object),
    needsKey: inspection.locked.has(object),
  }));
  const { cluster, id: archiveId } = archive.manifest;
  const { counts, incomplete } = inspection;
  return {
    cluster,
    archiveId,
    location: archive.store.location,
    ...counts,
    ...replayed,
    newestIntactTime,
    problems,
    incomplete,
  };
}

type Replayed = Pick<VerifyReport, 'replays' | 'comparisons' | 'leftOut' | 'masters'>;

async function replayAll(
  archive: Archive,
  comparer: MasterComparer,
  { timelines, problems }: Inspection,
  options: VerifyOptions,
): Promise<Replayed> {
  const newest = await Promise.all(
    comparer.marks.map(async (mark) => ({
      mark,
      history: await archive.findHistory(mark.timeline, mark.offset),
    })),
  );
  const pairs = await findPairs(archive, timelines);
  const histories = [...newest.map(({ history }) => history), ...pairs.flat()];
  const totalBytes = countHistoryBytes(histories);
  let doneBytes = 0;
  const onBytes = (count: number): void => {
    doneBytes += count;
    options.onProgress?.({ phase: 'replay', doneBytes, totalBytes });
  };
  const replayOptions = { ...options, histories, onBytes };
  // By message, because histories overlap.
  const leftOut = new Map<string, LeftOut>();
  /** Compares the result with the master of a mark, or else returns its digest. */
  const replay = (history: History, mark?: Mark): Promise<string | null> =>
    withReplay(archive, history, replayOptions, async (server, rejections) => {
      const found = describeRejections(rejections, () => true);
      for (const one of found) leftOut.set(one.message, one);
      if (mark !== undefined) await comparer.compare(mark, server);
      return mark === undefined && found.length === 0 ? server.call('DEBUG', 'DIGEST') : null;
    });
  for (const { history, mark } of newest) await replay(history, mark);
  let [replays, comparisons] = [newest.length, 0];
  for (const [log, snapshot] of pairs) {
    try {
      const digest = await replay(log);
      replays++;
      // Rejected commands explain a difference.
      if (digest === null) continue;
      const isEqual = digest === (await replay(snapshot));
      replays++;
      comparisons++;
      if (isEqual) continue;
      const name = `snapshots/${snapshot.root.name}`;
      const difference = `${name} differs from a replay of logs/${log.timeline.name} up to the same offset`;
      const message = `points before a snapshot lack writes that the master ${snapshot.root.address} did not replicate: ${difference}`;
      if (snapshot.root.isMaster === true)
        leftOut.set(name, { database: null, key: null, command: null, message });
      else problems.set(name, difference);
    } catch (error) {
      await ignoreExpiry(archive, log.timeline.name, error);
    }
  }
  return { replays, comparisons, leftOut: [...leftOut.values()], masters: comparer.report };
}

/** Pairs each snapshot with the log that leads to it from an earlier snapshot, if that was archived. */
async function findPairs(
  archive: Archive,
  timelines: Inspection['timelines'],
): Promise<[log: History, snapshot: History][]> {
  const pairs: [History, History][] = [];
  for (const root of timelines.filter(({ parent }) => parent === null)) {
    const earlier = timelines.findLast(
      ({ name, replicationId, start, end }) =>
        replicationId === root.replicationId &&
        name < root.name &&
        start <= root.start &&
        root.start <= end,
    );
    if (earlier === undefined) continue;
    await archive.findHistory(earlier.name, root.start).then(
      (log) => pairs.push([log, { timeline: root, root, segments: [] }]),
      (error: unknown) => ignoreExpiry(archive, earlier.name, error),
    );
  }
  return pairs;
}

/** Rethrows an error, unless retention has started to delete the timeline since it was inspected. */
async function ignoreExpiry(archive: Archive, timeline: string, error: unknown): Promise<void> {
  if (!isDamage(error)) throw error;
  const stored = await archive.listTimelines();
  const end = (await archive.listSegments(timeline)).at(-1)?.sequence ?? 0;
  if (stored.includes(timeline) && end >= ((await archive.listIndexes())[0]?.first ?? 0))
    throw error;
}
