import { setTimeout as delay } from 'node:timers/promises';

import type { Dispatcher } from 'undici';

import { parseErrorResponse, type KubernetesError } from './errors.ts';

const RETRIES_MAX = 10;

/**
 * Sends a request until it succeeds, as client-go does: after status 429 or 5xx with a `Retry-After` header, it waits
 * that many seconds, up to ten times. If `signal` aborts a wait, it rejects with the server's error.
 *
 * A write that got 5xx may have taken effect, so that its repetition conflicts with it. It then rejects with the 5xx,
 * because a conflict would tell the caller that nothing was written.
 */
export async function sendWithRetries(
  send: () => Promise<Dispatcher.ResponseData>,
  { isWrite, signal }: { readonly isWrite: boolean; readonly signal: AbortSignal },
): Promise<Dispatcher.ResponseData> {
  let unknownOutcome: KubernetesError | undefined;
  for (let retries = 0; ; retries++) {
    const response = await send();
    const { statusCode: status, headers, body } = response;
    if (status >= 200 && status <= 299) return response;
    const error = parseErrorResponse(status, await body.text());
    if (isWrite && status >= 500) unknownOutcome ??= error;
    const seconds = /^\d{1,6}$/.exec(String(headers['retry-after']))?.[0];
    const mayRetry = (status === 429 || status >= 500) && retries < RETRIES_MAX;
    if (!mayRetry || seconds === undefined) throw unknownOutcome ?? error;
    await delay(Number(seconds) * 1000, undefined, { signal }).catch(() => {
      throw unknownOutcome ?? error;
    });
  }
}
