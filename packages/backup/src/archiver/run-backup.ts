import { once, setMaxListeners } from 'node:events';
import path from 'node:path';
import type { ClusterOptions } from '@undermoon/admin';

import { runOperation } from '@undermoon/admin/internal';
import type { BackupReport } from '@undermoon/broker-api/client';
import { getErrorMessage, silentLogger, sleep, type Logger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import { openArchive, type ArchiveOptions } from '../archive/archive.ts';
import { BackupError } from '../errors.ts';
import type { Progress } from '../progress.ts';
import { openStore } from '../store/open-store.ts';
import { Archiver, STALE_AFTER_MS } from './archiver.ts';
import type { SnapshotSource } from './decisions.ts';
import { uploadRest, waitBriefly, waitUntil } from './shutdown.ts';

const HOUR_MS = 3_600_000;
const REPORT_INTERVAL_MS = 10_000;
/** More frequent uploads than this are deltas. */
const UPLOAD_INTERVAL_MS = 10_000;
/** The pace until the first restorable point. */
const STARTUP_INTERVAL_MS = 500;
/** However frequent the uploads are, the manifest and the promotion get one request in this time. */
const CHECK_INTERVAL_MS = 1000;
/** Scaling discards several rounds in a row, which would otherwise each delay the points by a whole interval. */
const ROUND_RETRY_MS = 25;
const SAMPLE_INTERVAL_MS = 10_000;
const RETENTION_RETRY_MS = 60_000;
/** How long the uploads of an exit may take. */
const SHUTDOWN_MS = 10_000;
/** How long `takeSnapshot` waits in total while no snapshot is running. */
const SNAPSHOT_WAIT_MS = 60_000;

/** Options of the operations that write backups. They need a token with the role `backup`, and `credentials.servers`. */
export interface BackupOptions extends ClusterOptions, ArchiveOptions {
  /** A master's snapshot has the writes that it does not replicate, but costs it a fork. Default: `auto`. */
  readonly snapshotFrom?: SnapshotSource | undefined;
  /**
   * Deletes what is this many milliseconds older than the newest restorable point, except for the last such point.
   * Time that the clocks do not agree on is not counted. Default: nothing is deleted.
   */
  readonly keepMs?: number | undefined;
  /** Default: no logging. */
  readonly logger?: Logger | undefined;
  /** Called while snapshots are uploaded. */
  readonly onProgress?: ((progress: Progress) => void) | undefined;
}

/** Options of `runBackup`. */
export interface RunBackupOptions extends BackupOptions {
  /**
   * The time between snapshots of a shard, which limits the log that a restore replays. A shard gets one earlier
   * once its log has 128 MiB and twice the size of its snapshot. Default: 24 hours.
   */
  readonly snapshotIntervalMs?: number | undefined;
  /** The time between restorable points, at most 2,000. Default: 1,000, or `uploadIntervalMs` if that is less. */
  readonly markIntervalMs?: number | undefined;
  /** The time between uploads, and so about what a disaster loses, at most 30,000. Default: 10,000. */
  readonly uploadIntervalMs?: number | undefined;
  /** Called with the newest restorable time whenever it advances, in milliseconds since the Unix epoch. */
  readonly onRestorable?: ((time: number) => void) | undefined;
}

/** Options of `takeSnapshot`. */
export interface SnapshotOptions extends BackupOptions {
  /** The cluster reports `BACKUP_STALE` if no newer backup exists after this time. Default: 25 hours. */
  readonly maxAgeMs?: number | undefined;
}

/**
 * Archives a cluster continuously until `signal` aborts, then uploads what it has and resolves. It keeps no local state.
 * Once it has started, it outlasts failures of the store, the broker and the servers, and reports them to the broker.
 * It also verifies samples of the archive, and takes new snapshots after damage. If a standby is promoted, it has the
 * cluster fenced. Every exit, even with an error, spends
 * up to ten seconds on uploads first.
 * @throws BackupError NO_ARCHIVE, WRONG_ARCHIVE, WRONG_KEY, REFUSED, DAMAGED if the archive is deleted, or STORE at the
 * start or if the last uploads fail
 */
export async function runBackup(options: RunBackupOptions): Promise<void> {
  const { uploadIntervalMs = UPLOAD_INTERVAL_MS, logger = silentLogger } = options;
  checkDuration('uploadIntervalMs', uploadIntervalMs, STALE_AFTER_MS / 2);
  const { markIntervalMs = Math.min(1000, uploadIntervalMs) } = options;
  checkDuration('markIntervalMs', markIntervalMs, 2000);
  const names = [
    'snapshotIntervalMs',
    'markIntervalMs',
    'uploadIntervalMs',
    'onRestorable',
  ] as const;
  let hasStarted = false;
  await withArchiver('continuous', options, names, async (archiver, stopping, stop) => {
    hasStarted = true;
    const report = createReporter(archiver, logger);
    const mark = async (): Promise<void> => {
      await archiver.mark();
      if (archiver.follower.progress) options.onProgress?.(archiver.follower.progress);
    };
    const upload = createUploader(archiver, { ...options, uploadIntervalMs }, stopping, report);
    const startupEndsAt = performance.now() + uploadIntervalMs;
    const getUploadPace = (): number => {
      const isStarting = archiver.newestTime === null && performance.now() < startupEndsAt;
      return Math.min(uploadIntervalMs, isStarting ? STARTUP_INTERVAL_MS : Infinity);
    };
    const failures: unknown[] = [];
    const fail = (error: unknown): void => {
      failures.push(error);
      stop();
    };
    const run = (step: () => Promise<number>): Promise<void> => repeat(step, stopping).catch(fail);
    const marking = run(async () => {
      await mark();
      return Math.min(markIntervalMs, archiver.isRoundDiscarded ? ROUND_RETRY_MS : Infinity);
    });
    const uploading = run(() => upload().then(getUploadPace));
    const others = Promise.all([
      run(() => report().then(() => REPORT_INTERVAL_MS)),
      run(async () => {
        if (await archiver.checkPromotion()) await report();
        return Math.max(CHECK_INTERVAL_MS, uploadIntervalMs);
      }),
      run(async () => Math.max(SAMPLE_INTERVAL_MS, await archiver.monitor.check(stopping))),
      run(async () => ((await archiver.maintain()) ? HOUR_MS : RETENTION_RETRY_MS)),
    ]);
    if (!stopping.aborted) await once(stopping, 'abort');
    // The last point has every write from before the exit, if the broker and the streams respond in time.
    await waitBriefly(marking.then(() => (failures.length > 0 ? undefined : mark())));
    const loss = await uploadRest(
      archiver,
      (isLast) => uploading.then(() => upload(isLast)),
      logger,
    );
    if (loss !== null && failures.length > 0) logger.error({}, loss.message);
    if (loss !== null) failures.push(loss);
    const reporting = archiver.report(STALE_AFTER_MS, failures.map(getErrorMessage)[0]);
    await waitBriefly(Promise.allSettled([others, reporting]));
    if (failures.length > 0) throw failures[0];
  }).catch((error: unknown) => {
    if (hasStarted || options.signal?.aborted !== true) throw error;
    logger.warn({ error: getErrorMessage(error) }, 'stopped during the start');
  });
}

/**
 * Adds one restorable point to an archive, from new snapshots of all shards. The shards' logs bring them to the same
 * instant, however long each snapshot takes.
 * @returns The time of the point and the time at which it counts as stale, in milliseconds since the Unix epoch.
 * @throws BackupError TIMEOUT if a shard stays unavailable for a minute, STORE, or as `runBackup`
 */
export async function takeSnapshot(
  options: SnapshotOptions,
): Promise<{ readonly time: number; readonly staleAt: number }> {
  const { maxAgeMs = 25 * HOUR_MS, logger = silentLogger } = options;
  checkDuration('maxAgeMs', maxAgeMs, Number.MAX_SAFE_INTEGER);
  return await withArchiver('snapshot', options, ['maxAgeMs'], async (archiver, stopping) => {
    const report = createReporter(archiver, logger, maxAgeMs);
    // Without this, a full disk could not be freed by a shorter retention.
    await archiver.maintain();
    try {
      const time = await archiveOnePoint(archiver, stopping, options);
      await archiver.close();
      await archiver.maintain();
      await archiver.monitor.check(stopping);
      return { time, staleAt: time + maxAgeMs };
    } finally {
      await report();
    }
  });
}

async function archiveOnePoint(
  archiver: Archiver,
  stopping: AbortSignal,
  { onProgress }: SnapshotOptions,
): Promise<number> {
  let waitedMs = 0;
  while (archiver.newestTime === null) {
    const startedAt = performance.now();
    await archiver.mark();
    await sleep(systemClock, STARTUP_INTERVAL_MS, stopping);
    if (stopping.aborted) throw new BackupError('INTERRUPTED', 'the snapshot was aborted');
    if (archiver.uploader.error !== null) throw new BackupError('STORE', archiver.uploader.error);
    const { progress } = archiver.follower;
    if (progress !== null) onProgress?.(progress);
    else waitedMs += performance.now() - startedAt;
    if (waitedMs > SNAPSHOT_WAIT_MS) {
      const reason = archiver.error ?? 'a server is busy with another snapshot';
      throw new BackupError('TIMEOUT', `no snapshot was taken: ${reason}`);
    }
    if (progress === null) await archiver.upload();
  }
  return archiver.newestTime;
}

/** `stopping` aborts with `options.signal` or after a failure. Uploads get some more time after that. */
function withArchiver<
  Options extends BackupOptions & Pick<RunBackupOptions, 'snapshotIntervalMs'>,
  T,
>(
  mode: BackupReport['mode'],
  options: Options,
  ownOptions: readonly (keyof Options & string)[],
  run: (archiver: Archiver, stopping: AbortSignal, stop: () => void) => Promise<T>,
): Promise<T> {
  const { cluster, key, logger = silentLogger } = options;
  const { onWarning = (message: string): void => logger.warn({}, message) } = options;
  const { keepMs = Infinity, snapshotIntervalMs = 24 * HOUR_MS } = options;
  checkDuration('keepMs', keepMs);
  checkDuration('snapshotIntervalMs', snapshotIntervalMs);
  const { snapshotFrom = 'auto' } = options;
  if (!['auto', 'master', 'replica'].includes(snapshotFrom)) {
    const message = `options.snapshotFrom: expected auto, master or replica, got ${JSON.stringify(snapshotFrom)}`;
    throw new BackupError('INVALID_ARGUMENT', message);
  }
  const common = [
    'cluster',
    'location',
    'key',
    'keepMs',
    'snapshotFrom',
    'logger',
    'onProgress',
    'onWarning',
  ] as const;
  return runOperation(options, [...common, ...ownOptions], async (context) => {
    const [stopping, stopped] = [new AbortController(), new AbortController()];
    setMaxListeners(0, stopped.signal);
    let timer: NodeJS.Timeout | undefined;
    const stop = (): void => {
      if (stopping.signal.aborted) return;
      stopping.abort();
      const reason = new BackupError('INTERRUPTED', 'the store did not accept the last uploads');
      timer = setTimeout(() => stopped.abort(reason), SHUTDOWN_MS);
    };
    if (context.signal.aborted) stop();
    context.signal.addEventListener('abort', stop, { signal: stopped.signal });
    let archiver: Archiver | undefined;
    try {
      const store = openStore(options.location);
      const opened = await openArchive({ location: store, key, signal: stopped.signal, onWarning });
      // The continuous archiver retries without a limit, and must see each failure to report it.
      const archive = mode === 'continuous' ? opened.withStore(store, stopped.signal) : opened;
      archiver = new Archiver({
        ...context,
        mode,
        archive,
        keyFile: typeof key === 'string' ? undefined : path.resolve(key.file),
        cluster,
        logger,
        keepMs,
        snapshotIntervalMs,
        snapshotFrom,
      });
      await archiver.start();
      return await run(archiver, stopping.signal, stop);
    } finally {
      stop();
      if (archiver) await waitUntil(archiver.close(), stopped.signal);
      clearTimeout(timer);
      stopped.abort();
    }
  });
}

/** Returns a function that uploads, and announces a new point. */
function createUploader(
  archiver: Archiver,
  { uploadIntervalMs, onRestorable }: RunBackupOptions & { readonly uploadIntervalMs: number },
  stopping: AbortSignal,
  report: () => Promise<void>,
): (isLast?: boolean) => Promise<void> {
  let checkedAt = -Infinity;
  return async (isLast = false) => {
    const before = archiver.newestTime;
    const isFrequent = uploadIntervalMs < CHECK_INTERVAL_MS && before !== null && !stopping.aborted;
    const isBrief = isFrequent && performance.now() - checkedAt < CHECK_INTERVAL_MS;
    if (!isBrief) checkedAt = performance.now();
    const isDelta = uploadIntervalMs < UPLOAD_INTERVAL_MS && !stopping.aborted;
    await archiver.upload({ isLast, isBrief, isDelta });
    const time = archiver.newestTime;
    if (time === null || time === before) return;
    if (before === null && !stopping.aborted) await report();
    onRestorable?.(time);
  };
}

/** Runs `step` repeatedly, without overlap. It returns the time from its start to the next. */
async function repeat(step: () => Promise<number>, stopping: AbortSignal): Promise<void> {
  while (!stopping.aborted) {
    const startedAt = performance.now();
    const leftMs = startedAt + (await step()) - performance.now();
    await sleep(systemClock, Math.max(0, leftMs), stopping);
  }
}

/** Returns a function that logs changes of the archiver's problem and reports to the broker. It never rejects. */
function createReporter(
  archiver: Archiver,
  logger: Logger,
  maxAgeMs = STALE_AFTER_MS,
): () => Promise<void> {
  let logged: string | null = null;
  return async () => {
    const failure = await archiver.report(maxAgeMs).then(() => null, getErrorMessage);
    const error = archiver.error ?? failure;
    if (error === logged) return;
    logged = error;
    if (error === null) logger.info({}, 'the backup has recovered');
    else logger.warn({ error }, 'the backup has a problem');
  };
}

function checkDuration(name: string, ms: number, max = Infinity): void {
  if (typeof ms === 'number' && ms > 0 && ms <= max) return;
  const expected = `a positive duration${max <= HOUR_MS ? ` of at most ${max} ms` : ''}`;
  throw new BackupError('INVALID_ARGUMENT', `options.${name}: expected ${expected}, got ${ms}`);
}
