import { BrokerClientError } from '@undermoon/broker-api/client';

import { sleep, throwIfAborted } from './abort.ts';

const RETRY_INTERVAL_MS = 500;
/** Proxies keep working without a broker, so a broker restart should not fail a long operation. */
const OUTAGE_MS_MAX = 60_000;

/** Retries a request for up to a minute while the broker is unreachable. Reports the outage once. */
export async function retryWhileBrokerIsDown<T>(
  { signal, emit }: { signal: AbortSignal; emit: (event: { type: 'broker-unreachable' }) => void },
  request: () => Promise<T>,
): Promise<T> {
  const startedAt = performance.now();
  for (let attempt = 0; ; attempt++) {
    throwIfAborted(signal);
    try {
      return await request();
    } catch (error) {
      const isDown =
        error instanceof BrokerClientError &&
        (error.code === 'BROKER_UNREACHABLE' || error.code === 'BROKER_TIMEOUT');
      if (!isDown || performance.now() - startedAt > OUTAGE_MS_MAX) throw error;
      if (attempt === 0) emit({ type: 'broker-unreachable' });
      await sleep(RETRY_INTERVAL_MS, signal);
    }
  }
}
