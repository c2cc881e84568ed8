import type { FastifyRequest } from 'fastify';
import { isInstance } from '@undermoon/runtime';
import { BrokerError } from '../errors.ts';

/** The most elements of a list or members of an object, which is enough for one per slot. */
const LENGTH_MAX = 16_384;
const DEPTH_MAX = 32;
const [QUOTE, BACKSLASH, COMMA, OPEN_LIST, OPEN_OBJECT, CLOSE_LIST, CLOSE_OBJECT] =
  Buffer.from('"\\,[{]}');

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
  const excess = findExcess(bytes);
  if (excess !== null) throw new BrokerError('INVALID_BODY', `body: ${excess}`, { field: '' });
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes)) as unknown;
  } catch (cause) {
    const isMalformed = isInstance(cause, SyntaxError) || isInstance(cause, TypeError);
    if (!isMalformed) throw cause;
    throw new BrokerError('INVALID_BODY', 'body: not valid UTF-8 JSON', { cause, field: '' });
  }
}

/** Says which limit a JSON text exceeds. Decoding and validating it would take many times its size in memory. */
function findExcess(bytes: Buffer): string | null {
  const outerLengths: number[] = [];
  let length = 0;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at];
    if (byte === QUOTE) {
      for (at++; at < bytes.length && bytes[at] !== QUOTE; at++) if (bytes[at] === BACKSLASH) at++;
    } else if (byte === OPEN_LIST || byte === OPEN_OBJECT) {
      if (outerLengths.push(length) > DEPTH_MAX) return `nested more than ${DEPTH_MAX} levels deep`;
      length = 1;
    } else if (byte === CLOSE_LIST || byte === CLOSE_OBJECT) length = outerLengths.pop() ?? 0;
    else if (byte === COMMA && ++length > LENGTH_MAX)
      return `a list or object has more than ${LENGTH_MAX} entries`;
  }
  return null;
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
