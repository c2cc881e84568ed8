import type { IncomingMessage } from 'node:http';
import { parsePayload, tokenGrantSchema } from '@undermoon/broker-api';
import type { Authorize, BrokerCaller } from '../authorize.ts';
import { BrokerError } from '../errors.ts';
import type { ResolvedBrokerOptions } from '../options.ts';
import type { Caller } from './access-policy.ts';

const NAME = /^\P{Cc}{1,200}$/u;

/** Runs the application's `authorize` callback. Throws UNAUTHORIZED if it throws, times out or returns nonsense. */
export async function identifyCaller(
  authorize: Authorize,
  request: IncomingMessage,
  { clock, logger, authorizeTimeoutMs }: ResolvedBrokerOptions,
): Promise<Caller | null> {
  const controller = new AbortController();
  let cancelTimer = (): void => undefined;
  const timeout = new Promise<never>((_resolve, reject) => {
    cancelTimer = clock.after(authorizeTimeoutMs, () => {
      const error = new Error(`authorize did not finish within ${authorizeTimeoutMs} ms`);
      reject(error);
      controller.abort(error);
    });
  });
  try {
    const result = await Promise.race([timeout, authorize(request, { signal: controller.signal })]);
    // In JavaScript, a lookup that finds nothing often returns `undefined` or `false`.
    return result ? toCaller(result) : null;
  } catch (error) {
    logger.error({ error }, 'authorize callback failed');
    const message = 'the authorize callback failed; see the broker log for details';
    throw new BrokerError('UNAUTHORIZED', message, { cause: error });
  } finally {
    cancelTimer();
  }
}

function toCaller({ name, ...rights }: BrokerCaller): Caller {
  if (typeof name !== 'string' || !NAME.test(name)) {
    throw new TypeError('authorize returned an invalid caller: name: expected 1 to 200 characters');
  }
  const grant = parsePayload(tokenGrantSchema, rights);
  if (!grant.ok) throw new TypeError(`authorize returned an invalid caller: ${grant.message}`);
  return { actor: `user:${name}`, ...grant.value };
}
