// Redis does not report its free disk space, so a proxy on the same host looks at the server's directory.
import type { StatsFs } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { type Clock, getOrCreate } from '@undermoon/runtime';

const FREE_BYTES_MIN = 32 * 1024 * 1024;
const FREE_SHARE_MIN = 0.05;
const WAIT_MS = 500;

/** The checks in flight, by directory. They are shared, so that a file system that hangs occupies only one thread. */
const pending = new Map<string, Promise<boolean | undefined>>();

/** Checks whether a file system has almost no space left. */
export function isNearlyFull({
  bavail,
  blocks,
  bsize,
}: Pick<StatsFs, 'bavail' | 'blocks' | 'bsize'>): boolean {
  return bavail * bsize < FREE_BYTES_MIN && bavail < blocks * FREE_SHARE_MIN;
}

/**
 * Checks whether a directory's disk is nearly full. Resolves to `undefined` after a timeout, or if this process cannot
 * see the directory, as from another container.
 */
export function checkDiskFull(directory: string, clock: Clock): Promise<boolean | undefined> {
  const check = getOrCreate(pending, directory, () =>
    statfs(directory)
      .then(isNearlyFull, () => undefined)
      .finally(() => pending.delete(directory)),
  );
  return new Promise((resolve) => {
    const cancel = clock.after(WAIT_MS, () => resolve(undefined));
    void check.then(resolve).finally(cancel);
  });
}
