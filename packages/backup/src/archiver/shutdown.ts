// The steps of an archiver's exit. None of them depends on a store or a broker that never responds.
import { formatTime, getErrorMessage, sleep, withDeadline, type Logger } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import { BackupError } from '../errors.ts';
import type { Archiver } from './archiver.ts';

/** The limit of each step that the archive can do without. */
const STEP_MS = 2500;
const POLL_INTERVAL_MS = 100;

/**
 * Stores what there is at once, then gives the streams a moment to deliver the bytes of the last round. The archive's
 * signal ends it.
 * @returns An error that says what is lost, or `null`.
 */
export async function uploadRest(
  archiver: Archiver,
  upload: (isLast: boolean) => Promise<void>,
  logger: Logger,
): Promise<BackupError | null> {
  const endsAt = performance.now() + STEP_MS;
  const uploadAll = async (): Promise<null> => {
    await upload(false);
    while (archiver.isWaiting) {
      await sleep(systemClock, POLL_INTERVAL_MS);
      await upload(performance.now() >= endsAt);
    }
    return null;
  };
  const { uploader } = archiver;
  const failure = await waitUntil(uploadAll().catch(getErrorMessage), uploader.archive.signal);
  const time = archiver.newestTime;
  const writes =
    time === null
      ? 'no point was stored'
      : `the writes after ${formatTime(time)} are not in the archive`;
  if (failure !== null) {
    const reason = uploader.error ?? failure ?? 'the store did not respond in time';
    return new BackupError('STORE', `the last upload failed, so ${writes}: ${reason}`);
  }
  if (time !== null && !archiver.isUpToDate)
    logger.warn({}, `the last round was incomplete, so some of ${writes}`);
  return null;
}

/** Waits a limited time for a step, and ignores its failure. */
export async function waitBriefly(step: Promise<unknown>): Promise<void> {
  await withDeadline(systemClock, STEP_MS, step, () => null).catch(() => null);
}

/** Resolves with `undefined` if the signal aborts first. */
export function waitUntil<T>(promise: Promise<T>, signal?: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    promise.then(resolve, reject);
    if (signal?.aborted === true) resolve(undefined);
    signal?.addEventListener('abort', () => resolve(undefined), { once: true });
  });
}
