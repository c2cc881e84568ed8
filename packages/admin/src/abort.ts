import { setTimeout as delay } from 'node:timers/promises';

import { AdminError } from './errors.ts';

/** The default message of an `INTERRUPTED` error. */
export const ABORTED = 'the operation was aborted';

/** Throws an `AdminError` with the code INTERRUPTED if the signal is aborted. */
export function throwIfAborted(signal: AbortSignal): void {
  if (signal.aborted) throw new AdminError('INTERRUPTED', ABORTED);
}

/** Waits for `ms`, or until the signal is aborted. Never rejects. */
export async function sleep(ms: number, signal: AbortSignal): Promise<void> {
  await delay(ms, undefined, { signal }).catch(() => undefined);
}

/**
 * Waits for `work`, but stops waiting as soon as the signal is aborted. The work is not cancelled.
 * @throws AdminError INTERRUPTED with `message`
 */
export function unlessAborted<T>(
  signal: AbortSignal,
  message: string,
  work: () => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const interrupt = (): void => reject(new AdminError('INTERRUPTED', message));
    if (signal.aborted) return interrupt();
    signal.addEventListener('abort', interrupt);
    void work()
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', interrupt));
  });
}
