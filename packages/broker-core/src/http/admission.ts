import { Readable } from 'node:stream';
import { admitRequest, ConnectionLimit } from '@undermoon/runtime/node';
import type { FastifyInstance } from 'fastify';
import { isInstance } from '@undermoon/runtime';

/** The part of a public response that is in memory at a time. */
const CHUNK_BYTES = 32 * 1024;

/** Limits the connections, pipelined requests and buffered responses of a server. Must be its first hook. */
export function addAdmission(app: FastifyInstance, connectionsMax: number): ConnectionLimit {
  app.addHook('onRequest', (request, reply, done) => admitRequest(request.raw, reply.raw, done));
  // Public files are shared between responses, but TLS keeps an encrypted copy of all that a client has not read.
  app.addHook('onSend', (request, reply, payload, done) => {
    const isPublic = request.routeOptions.config.access?.role === 'public';
    const isLarge = isInstance(payload, Uint8Array) && payload.length > CHUNK_BYTES;
    if (!isPublic || !isLarge || request.method !== 'GET') return done(null, payload);
    reply.header('content-length', payload.length);
    done(null, Readable.from(splitIntoChunks(payload), { objectMode: false }));
  });
  return new ConnectionLimit(connectionsMax).watch(app.server);
}

function* splitIntoChunks(bytes: Uint8Array): Generator<Uint8Array, void> {
  for (let start = 0; start < bytes.length; start += CHUNK_BYTES) {
    yield bytes.subarray(start, start + CHUNK_BYTES);
  }
}
