import { AdminError } from './errors.ts';

/** Awaits the work, or leaves it alone and throws a `AdminError` INTERRUPTED with `text` as soon as the signal is aborted. */
export function unlessAborted<T>(
  signal: AbortSignal,
  text: string,
  work: () => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const interrupt = (): void => reject(new AdminError('INTERRUPTED', text));
    if (signal.aborted) return interrupt();
    signal.addEventListener('abort', interrupt);
    void work()
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', interrupt));
  });
}
