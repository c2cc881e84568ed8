import { mkdtemp, rm } from 'node:fs/promises';
import path from 'node:path';

import { getErrorMessage } from '@undermoon/runtime';
import { Watchdog } from '@undermoon/runtime/node';

import { BackupError } from '../errors.ts';

/**
 * Runs `work` with a new directory for unencrypted data, which only this user can open. It is removed afterwards, even
 * if this process is killed.
 */
export async function withPrivateDirectory<T>(
  parent: string,
  work: (directory: string, watchdog: Watchdog) => Promise<T>,
): Promise<T> {
  const directory = await mkdtemp(path.resolve(parent, '.undermoon-')).catch((cause: unknown) => {
    throw createFileError(parent, cause);
  });
  const watchdog = new Watchdog(directory);
  try {
    return await work(directory, watchdog);
  } finally {
    await rm(directory, { recursive: true, force: true });
    await watchdog.stop();
  }
}

/** Names the path, which Node.js leaves out when a disk is full. */
export function createFileError(file: string, cause: unknown): BackupError {
  const advice =
    'Check the path and its free space, or choose another one (options.tempDir for temporary files)';
  return new BackupError('FILE', `cannot write to ${file}: ${getErrorMessage(cause)}. ${advice}`, {
    cause,
  });
}
