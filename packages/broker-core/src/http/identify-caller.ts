import type { IncomingMessage } from 'node:http';
import { parsePayload } from '@undermoon/broker-api';
import { tokenGrantSchema } from '@undermoon/broker-api/internal';
import { withDeadline } from '@undermoon/runtime';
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
  const expire = (): never => {
    const error = new Error(`authorize did not finish within ${authorizeTimeoutMs} ms`);
    controller.abort(error);
    throw error;
  };
  try {
    const work = authorize(request, { signal: controller.signal });
    const result = await withDeadline(clock, authorizeTimeoutMs, work, expire);
    // In JavaScript, a lookup that finds nothing often returns `undefined` or `false`.
    return result ? toCaller(result) : null;
  } catch (error) {
    logger.error({ error }, 'authorize callback failed');
    const message = 'the authorize callback failed; see the broker log for details';
    throw new BrokerError('UNAUTHORIZED', message, { cause: error });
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
