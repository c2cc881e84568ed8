import type { Clock } from '@undermoon/runtime';

/** Settles like `work`, or rejects with `onExpiry()` after `limitMs`. A later rejection of `work` is ignored. */
export function withDeadline<T>(
  clock: Clock,
  limitMs: number,
  work: Promise<T>,
  onExpiry: () => Error,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    const cancel = clock.after(Math.max(limitMs, 0), () => reject(onExpiry()));
    void work.then(resolve, reject).finally(cancel);
  });
}
