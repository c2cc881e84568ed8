import { AdminError } from '../errors.ts';

export const NOTHING_WRITTEN = 'Nothing was written.';

/** Appends to an error what it means for the cluster. */
export async function addOutcome<T>(work: Promise<T>, outcome: string): Promise<T> {
  try {
    return await work;
  } catch (cause) {
    if (!(cause instanceof AdminError)) throw cause;
    throw new AdminError(cause.code, `${cause.message.replace(/\.$/, '')}. ${outcome}`, { cause });
  }
}
