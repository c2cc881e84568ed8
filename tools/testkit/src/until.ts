import { setTimeout as wait } from 'node:timers/promises';

/** Timeout and interval for polling. */
export interface UntilOptions {
  readonly timeoutMs: number;
  /** Default 50. */
  readonly intervalMs?: number;
}

/**
 * Polls until `probe` returns a value other than `null`, `undefined` or `false`, and returns that value. A probe
 * that throws is retried; its last error becomes the `cause` of the timeout error.
 */
export async function until<T>(
  what: string,
  probe: () => Promise<T | null | undefined | false> | T | null | undefined | false,
  { timeoutMs, intervalMs = 50 }: UntilOptions,
): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  let cause: unknown;
  for (;;) {
    try {
      const value = await probe();
      if (value !== null && value !== undefined && value !== false) return value;
      cause = undefined;
    } catch (error) {
      cause = error;
    }
    if (performance.now() >= deadline) {
      const reason = cause instanceof Error ? `: ${cause.message}` : '';
      throw new Error(`condition not met within ${timeoutMs} ms: ${what}${reason}`, { cause });
    }
    await wait(intervalMs);
  }
}

/** Rejects if `work` does not settle within `timeoutMs`, if given. The work is not cancelled. */
export function within<T>(what: string, work: Promise<T>, timeoutMs?: number): Promise<T> {
  if (timeoutMs === undefined) return work;
  return new Promise((resolve, reject) => {
    const fail = (): void => reject(new Error(`did not settle within ${timeoutMs} ms: ${what}`));
    const timer = setTimeout(fail, timeoutMs);
    void work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}
