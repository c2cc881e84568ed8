import { sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import { BackupError } from '../errors.ts';

const POLL_MS = 100;

const DEFAULT_TIMEOUT_MS = 60_000;

/** Options of the operations that wait for a change of role. */
export interface WaitOptions {
  /** The limit of each wait. Default: 60,000. */
  readonly timeoutMs?: number | undefined;
  /** Called with what the operation waits for, whenever that changes. */
  readonly onWait?: ((message: string) => void) | undefined;
}

/**
 * Polls until `findObstacle` returns `null`.
 * @param advice What to do after a timeout. It would be a false alarm during a normal wait.
 * @throws BackupError TIMEOUT with the last obstacle, or INTERRUPTED
 */
export async function waitUntil(
  {
    timeoutMs = DEFAULT_TIMEOUT_MS,
    onWait,
    signal,
  }: WaitOptions & { readonly signal?: AbortSignal | undefined },
  findObstacle: () => Promise<string | null>,
  advice?: string,
): Promise<void> {
  const deadline = performance.now() + timeoutMs;
  for (let last: string | null = null; ; await sleep(systemClock, POLL_MS, signal)) {
    const obstacle = await findObstacle();
    if (obstacle === null) return;
    if (signal?.aborted === true) throw new BackupError('INTERRUPTED', `interrupted: ${obstacle}`);
    if (!(performance.now() < deadline))
      throw new BackupError('TIMEOUT', advice ? `${obstacle}. ${advice}` : obstacle);
    if (obstacle !== last) onWait?.(obstacle);
    last = obstacle;
  }
}
