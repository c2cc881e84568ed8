import { AdminError } from '@undermoon/admin';

import type { ConflictPolicy } from './import-options.ts';

export const NOTHING_WRITTEN = 'Nothing was written.';
export const INTERRUPTED_COPY = 'interrupted: not every key was copied';

/** Appends to an error what it means for the cluster. */
export async function addOutcome<T>(work: Promise<T>, outcome: string): Promise<T> {
  try {
    return await work;
  } catch (cause) {
    if (!(cause instanceof AdminError)) throw cause;
    throw new AdminError(cause.code, `${cause.message.replace(/\.$/, '')}. ${outcome}`, { cause });
  }
}

/** Says what to do after a failure while keys were written. */
export function describeRetry(onConflict: ConflictPolicy | undefined): string {
  const policy = onConflict === 'replace' ? 'replace' : 'skip';
  return `The cluster may be incomplete, so do not switch clients. Repeat the command for the same data with --on-conflict ${policy}.`;
}
