import { formatDuration, sleep, type Clock } from '@undermoon/runtime';
import { systemClock } from '@undermoon/runtime/node';

import { BackupError } from '../errors.ts';
import type { ObjectStore } from './object-store.ts';
import { S3Error } from './s3-request.ts';

const OUTAGE_MS = 300_000;
/** The address of a store that has never responded is probably wrong. */
const FIRST_RESPONSE_MS = 10_000;
const DELAY_MS = { first: 250, max: 10_000 };

/**
 * Wraps a store, so that requests are repeated while S3 is unavailable. Like the AWS SDKs, it uses exponential backoff
 * with jitter. Unlike them, it limits the time instead of the attempts, because one failure ends a whole restore.
 * @param onWarning Called once per outage.
 */
export function outlastOutages(
  store: ObjectStore,
  onWarning?: (message: string) => void,
  clock: Clock = systemClock,
): ObjectStore {
  let hasResponded = false;
  /** Shared, so that the requests that follow a failed one do not each wait as long again. */
  let outageStart: number | null = null;

  async function retry<T>(signal: AbortSignal | undefined, request: () => Promise<T>): Promise<T> {
    let startedAt: number | undefined;
    for (let delayMs = DELAY_MS.first; ; delayMs = Math.min(2 * delayMs, DELAY_MS.max)) {
      try {
        const result = await request();
        [hasResponded, outageStart] = [true, null];
        return result;
      } catch (error) {
        if (!(error instanceof BackupError)) throw error;
        const { cause, message } = error;
        if (!(cause instanceof S3Error && cause.isTransient)) throw error;
        hasResponded ||= cause.hasResponse;
        const limitMs = hasResponded ? OUTAGE_MS : FIRST_RESPONSE_MS;
        if (outageStart === null && startedAt === undefined)
          onWarning?.(
            `${store.location} is unavailable: ${cause.message.replace(/\.$/, '')}; retrying for up to ${formatDuration(limitMs)}`,
          );
        outageStart ??= clock.monotonicMs();
        startedAt ??= outageStart;
        const leftMs = startedAt + limitMs - clock.monotonicMs();
        if (leftMs <= 0) {
          const text = `${message} It was retried for ${formatDuration(limitMs)}.`;
          throw new BackupError('STORE', text, { cause });
        }
        const jitteredMs = (delayMs * (1 + Math.random())) / 2;
        await sleep(clock, Math.min(leftMs, Math.max(jitteredMs, cause.retryAfterMs)), signal);
      }
    }
  }

  return {
    location: store.location,
    put: (name, bytes, signal) => retry(signal, () => store.put(name, bytes, signal)),
    get: (name, signal) => retry(signal, () => store.get(name, signal)),
    list: (folder, signal, after, limit) =>
      retry(signal, () => store.list(folder, signal, after, limit)),
    delete: (name, signal) => retry(signal, () => store.delete(name, signal)),
    deleteMany: (names, signal) =>
      retry(signal, async () => (await store.deleteMany?.(names, signal)) ?? false),
    putIfAbsent: (name, bytes, signal) =>
      retry(signal, async () => (await store.putIfAbsent?.(name, bytes, signal)) ?? false),
  };
}
