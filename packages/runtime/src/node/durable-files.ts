import { open, readFile, rename, rm, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { getErrorCode } from '../error-details.ts';

/** Permissions of a file that only its owner may read. */
export const FILE_MODE = 0o600;
/** Permissions of a directory that only its owner may enter. */
export const DIRECTORY_MODE = 0o700;

const NO_DIRECTORY_SYNC: ReadonlySet<string> = new Set(['EPERM', 'EISDIR', 'EINVAL', 'EACCES']);

/** Reads a file, or returns `null` if it does not exist. */
export async function readIfExists(path: string): Promise<Buffer | null> {
  try {
    return await readFile(path);
  } catch (error) {
    if (getErrorCode(error) === 'ENOENT') return null;
    throw error;
  }
}

/**
 * Replaces a file atomically: writes and syncs `tempPath`, runs `beforeRename`, renames the file into place and
 * syncs the directory. The temporary file is removed on failure. The new file has `FILE_MODE`.
 */
export async function replaceFile(
  path: string,
  tempPath: string,
  bytes: Uint8Array,
  beforeRename: () => Promise<void> | void,
): Promise<void> {
  try {
    await writeSynced(tempPath, bytes);
    await beforeRename();
    await rename(tempPath, path);
  } catch (error) {
    await rm(tempPath, { force: true });
    throw error;
  }
  await syncDirectory(dirname(path));
}

async function writeSynced(path: string, bytes: Uint8Array): Promise<void> {
  const file = await open(path, 'wx', FILE_MODE);
  try {
    await file.writeFile(bytes);
    await file.sync();
  } finally {
    await file.close();
  }
}

/** Makes new directory entries durable. Does nothing on platforms that cannot sync a directory. */
export async function syncDirectory(path: string): Promise<void> {
  let directory: FileHandle | null = null;
  try {
    directory = await open(path, 'r');
    await directory.sync();
  } catch (error) {
    if (!NO_DIRECTORY_SYNC.has(getErrorCode(error))) throw error;
  } finally {
    await directory?.close();
  }
}
