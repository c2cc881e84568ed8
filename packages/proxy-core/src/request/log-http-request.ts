import { getOrCreate, type Logger, ThrottledLog } from '@undermoon/runtime';
import type { Client } from './context.ts';

const LOGS = new WeakMap<Logger, ThrottledLog>();

/**
 * Logs that a client has sent HTTP. A web page may be attacking the port. That needs no login, so the warning is
 * throttled.
 */
export function logHttpRequest({ context: { logger }, peer }: Client): void {
  const create = (): ThrottledLog =>
    new ThrottledLog(logger, 'closed client that sent an HTTP request');
  getOrCreate(LOGS, logger, create).warn(peer, { client: peer });
}
