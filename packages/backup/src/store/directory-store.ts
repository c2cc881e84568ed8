import { randomUUID } from 'node:crypto';
import { link, readdir, rm, rmdir, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { getErrorCode } from '@undermoon/runtime';
import {
  DIRECTORY_MODE,
  makeFolders,
  readIfExists,
  replaceFile,
  syncDirectory,
} from '@undermoon/runtime/node';
import { explainFailures } from './explain-failures.ts';
import type { ObjectStore } from './object-store.ts';

const TEMP_PREFIX = '.undermoon-tmp-';
/** A younger temporary file may belong to another archiver that is still writing it. */
const TEMP_AGE_MAX_MS = 3_600_000;
const PUT_ATTEMPTS = 5;
/** How a file system without hard links refuses one. */
const NO_LINKS = ['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS'];

/** Keeps each object in a file that only its owner can read. The first `put` creates the directory. */
export function createDirectoryStore(directory: string): ObjectStore {
  const root = resolve(directory);
  const store: Required<ObjectStore> = {
    location: root,
    put: (name, bytes) => writeObject(root, name, bytes),
    get: (name) => readIfExists(join(root, name)),
    list: async (folder) => (await listObjects(root, folder)).toSorted(),
    delete: (name) => deleteObject(root, name),
    deleteMany: async () => false,
    putIfAbsent: (name, bytes) => linkObject(root, name, bytes),
  };
  return explainFailures(store, (error) =>
    ['ENOSPC', 'EDQUOT'].includes(getErrorCode(error))
      ? 'Free up disk space, or shorten the retention period.'
      : 'Check that the location is a directory and that this user has access to it.',
  );
}

async function writeObject(
  root: string,
  name: string,
  bytes: Uint8Array,
  attempt = 1,
): Promise<void> {
  const file = join(root, name);
  const tempFile = join(root, TEMP_PREFIX + randomUUID());
  makeFolders(root, DIRECTORY_MODE);
  await removeAbandonedFiles(root);
  try {
    await replaceFile(file, tempFile, bytes, () => makeFolders(dirname(file), DIRECTORY_MODE));
  } catch (error) {
    // A concurrent `delete` can remove the folder while it is still empty.
    const isRace = ['ENOENT', 'EEXIST'].includes(getErrorCode(error));
    if (!isRace || attempt === PUT_ATTEMPTS) throw error;
    return writeObject(root, name, bytes, attempt + 1);
  }
  // A new folder is durable only after its parent has been synced.
  for (const folder of [...listParents(root, name), root]) await syncDirectory(dirname(folder));
}

/** Unlike a rename, a hard link replaces nothing, also on NFS. */
async function linkObject(root: string, name: string, bytes: Uint8Array): Promise<boolean> {
  const [file, tempName] = [join(root, name), TEMP_PREFIX + randomUUID()];
  await writeObject(root, tempName, bytes);
  try {
    makeFolders(dirname(file), DIRECTORY_MODE);
    await link(join(root, tempName), file);
    await syncDirectory(dirname(file));
  } catch (error) {
    if (NO_LINKS.includes(getErrorCode(error))) return false;
    if (getErrorCode(error) !== 'EEXIST') throw error;
  } finally {
    await rm(join(root, tempName), { force: true });
  }
  return true;
}

/** Removes the temporary files that a crash left behind. */
async function removeAbandonedFiles(root: string): Promise<void> {
  for (const name of await readdir(root)) {
    const file = join(root, name);
    const stats = name.startsWith(TEMP_PREFIX) ? await stat(file).catch(ignoreMissing) : null;
    if (stats && Date.now() - stats.mtimeMs > TEMP_AGE_MAX_MS) await rm(file, { force: true });
  }
}

async function listObjects(root: string, folder: string, names: string[] = []): Promise<string[]> {
  const entries = await readdir(join(root, folder), { withFileTypes: true }).catch(ignoreMissing);
  for (const entry of entries ?? []) {
    // Hidden entries are temporary files, or belong to the file system, like `.nfs0001` and `.snapshot`.
    if (entry.name.startsWith('.') || entry.name === 'lost+found') continue;
    if (entry.isDirectory()) await listObjects(root, `${folder}${entry.name}/`, names);
    else names.push(folder + entry.name);
  }
  return names;
}

async function deleteObject(root: string, name: string): Promise<void> {
  await rm(join(root, name), { force: true });
  try {
    for (const folder of listParents(root, name)) await rmdir(folder);
  } catch {
    // The folder has other objects, or is already gone.
  }
}

/** Returns the folders between an object and the root, innermost first. */
function listParents(root: string, name: string): string[] {
  const parent = dirname(name);
  return parent === dirname(parent) ? [] : [join(root, parent), ...listParents(root, parent)];
}

function ignoreMissing(error: unknown): null {
  if (getErrorCode(error) !== 'ENOENT') throw error;
  return null;
}
