import { randomUUID } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { REPORTER_HEADER } from '@undermoon/broker-api';
import type { FastifyRequest } from 'fastify';
import type { Origin } from '../store/mutation.ts';
import type { Caller } from './access-policy.ts';
import { findDelegatingSender } from './in-process-client.ts';

/**
 * Marks a request forwarded by another broker and carries the client's address. Such a request is never forwarded
 * again.
 */
export const FORWARDED_HEADER = 'undermoon-forwarded';

const USER_AGENT_LENGTH_MAX = 256;
const REQUEST_ID = /^[\w.:/+=-]{1,128}$/;

/** Returns the client's request ID if it is safe to log, or generates one. */
export function getRequestId(request: IncomingMessage): string {
  const given = request.headers['x-request-id'];
  return typeof given === 'string' && REQUEST_ID.test(given) ? given : randomUUID();
}

/** Describes the sender of a request for the audit log. */
export function getOrigin(request: FastifyRequest, { actor, role, clusters }: Caller): Origin {
  const sender = findDelegatingSender(request.raw.socket);
  const userAgent = (sender ?? request).headers['user-agent'];
  return {
    actor,
    isCoordinator: role === 'admin' && clusters === null && REPORTER_HEADER in request.headers,
    requestId: request.id,
    remoteAddress: sender?.remoteAddress ?? getRemoteAddress(request),
    userAgent: userAgent === undefined ? null : userAgent.slice(0, USER_AGENT_LENGTH_MAX),
  };
}

/** Returns the address of the client, and that of the broker that forwarded its request, if any. */
export function getRemoteAddress(request: FastifyRequest): string {
  const from = request.headers[FORWARDED_HEADER];
  const isAddress = typeof from === 'string' && /^[\w.:%]{2,64}$/.test(from);
  return isAddress ? `${from} through ${getPeerAddress(request)}` : getPeerAddress(request);
}

/** Returns the IP address of a request's connection, or `local` for a Unix socket and for `broker.client`. */
export function getPeerAddress({ raw }: FastifyRequest): string {
  return raw.socket.remoteAddress ?? 'local';
}
