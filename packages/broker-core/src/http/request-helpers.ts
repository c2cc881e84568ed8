import type { FastifyRequest } from 'fastify';
import { isInstance } from '@undermoon/runtime';
import { BrokerError } from '../errors.ts';

/** Parses a JSON body. As in undermoon 0.6.2, the content type is optional but must be JSON if present. */
export function decodeBody(request: FastifyRequest): unknown {
  const type = request.headers['content-type'];
  if (type !== undefined && !/^\s*application\/json\s*(;|$)/i.test(type)) {
    throw new BrokerError('UNSUPPORTED_MEDIA_TYPE', 'content-type: expected application/json');
  }
  const bytes = request.body;
  if (!Buffer.isBuffer(bytes) || bytes.length === 0) {
    throw new BrokerError('INVALID_BODY', 'body: expected JSON, got an empty body', { field: '' });
  }
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes)) as unknown;
  } catch (cause) {
    const isMalformed = isInstance(cause, SyntaxError) || isInstance(cause, TypeError);
    if (!isMalformed) throw cause;
    throw new BrokerError('INVALID_BODY', 'body: not valid UTF-8 JSON', { cause, field: '' });
  }
}

/** Runs a handler that may take longer than the idle timeout of a connection. */
export async function withoutIdleTimeout<T>(
  { raw: { socket } }: FastifyRequest,
  handle: () => T | Promise<T>,
): Promise<T> {
  const { timeout = 0 } = socket;
  socket.setTimeout(0);
  try {
    return await handle();
  } finally {
    socket.setTimeout(timeout);
  }
}
