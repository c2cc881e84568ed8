import { sleep } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';
import { BrokerClientError } from './errors.ts';

const POLL_MS = 100;

/** Checks whether a failed request may succeed later. A status below 409 means that the request itself is wrong. */
export function isRetryable({ status }: BrokerClientError): boolean {
  return status === null || status >= 409;
}

/** Repeats a request while it fails temporarily or its result is pending. After `timeoutMs`, any outcome is final. */
export async function pollBroker<T>(
  request: () => Promise<T>,
  timeoutMs: number,
  isPending?: (result: T) => boolean,
): Promise<T> {
  for (const deadline = performance.now() + timeoutMs; ; await sleep(systemClock, POLL_MS)) {
    const isLate = performance.now() >= deadline;
    try {
      const result = await request();
      if (isLate || isPending?.(result) !== true) return result;
    } catch (error) {
      if (isLate || !(error instanceof BrokerClientError && isRetryable(error))) throw error;
    }
  }
}
