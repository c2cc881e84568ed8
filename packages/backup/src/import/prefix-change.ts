// An import writes to the servers directly, and takes each key from the shard that has it. So it needs the prefix rules
// of both clusters to stay as they are.
import { AdminError } from '@undermoon/admin';
import { throwIfAborted } from '@undermoon/admin/internal';
import type { ClusterMeta } from '@undermoon/cluster-meta';
import { sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import { hasSamePrefixes, type PrefixRules } from '../prefix-rules.ts';

const POLL_MS = 250;
const WAIT_MS_MAX = 600_000;

/** A cluster is changing its key prefixes, or has changed them since an import began. */
export class PrefixChangeError extends AdminError {
  constructor(message: string) {
    super('IMPORT', message);
  }
}

/**
 * @param expected The rules that the import uses, once it has chosen them.
 * @throws PrefixChangeError
 */
export function checkPrefixes({ name, config }: ClusterMeta, expected?: PrefixRules): void {
  if (config.prefixChange !== undefined) {
    const message = `cluster ${name} is changing its key prefixes, which moves keys between its shards. Wait until "undermoon status" shows that it has finished`;
    throw new PrefixChangeError(message);
  }
  if (expected !== undefined && !hasSamePrefixes(config, expected))
    throw new PrefixChangeError(`cluster ${name} changed its key prefixes during the import`);
}

/** Repeats an operation that writes nothing while it finds a change of the prefixes, for up to ten minutes. */
export async function outlastPrefixChange<T>(
  signal: AbortSignal,
  operation: () => Promise<T>,
): Promise<T> {
  const deadline = performance.now() + WAIT_MS_MAX;
  for (;;) {
    try {
      return await operation();
    } catch (error) {
      if (!(error instanceof PrefixChangeError) || performance.now() > deadline) throw error;
    }
    await sleep(systemClock, POLL_MS, signal);
    throwIfAborted(signal);
  }
}

/** Calls `check` until `ended` aborts. Rejects as soon as it finds a change of the prefixes, and ignores other errors. */
export async function watchPrefixes(
  check: () => Promise<unknown>,
  ended: AbortSignal,
): Promise<void> {
  while (!ended.aborted) {
    await check().catch((error: unknown) => {
      if (error instanceof PrefixChangeError) throw error;
    });
    await sleep(systemClock, POLL_MS, ended);
  }
}
