import { createHmac, randomUUID } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { REPORTER_HEADER } from '@undermoon/broker-api/internal';
import { Secret } from '@undermoon/runtime/node';
import type { FastifyRequest } from 'fastify';
import type { Origin } from '../store/mutation.ts';
import type { Caller } from './access-policy.ts';
import { findDelegatingSender } from './in-process-client.ts';

/**
 * Marks a request forwarded by another broker and carries the client's address. Such a request is never forwarded
 * again.
 */
export const FORWARDED_HEADER = 'undermoon-forwarded';

/** Proves that a broker has set `FORWARDED_HEADER`: an HMAC whose key is the bootstrap token. */
const SIGNATURE_HEADER = 'undermoon-forwarded-signature';

const USER_AGENT_LENGTH_MAX = 256;
const REQUEST_ID = /^[\w.:/+=-]{1,128}$/;

/** Returns the client's request ID if it is safe to log, or generates one. */
export function getRequestId(request: IncomingMessage): string {
  const given = request.headers['x-request-id'];
  return typeof given === 'string' && REQUEST_ID.test(given) ? given : randomUUID();
}

/** Describes the sender of a request for the audit log. */
export function getOrigin(
  request: FastifyRequest,
  { actor, role, clusters }: Caller,
  token: Secret | null,
): Origin {
  const sender = findDelegatingSender(request.raw.socket);
  const userAgent = (sender ?? request).headers['user-agent'];
  return {
    actor,
    isCoordinator: role === 'admin' && clusters === null && REPORTER_HEADER in request.headers,
    ...(clusters && { clusters }),
    requestId: request.id,
    remoteAddress: sender?.remoteAddress ?? getRemoteAddress(request, token),
    userAgent: userAgent === undefined ? null : userAgent.slice(0, USER_AGENT_LENGTH_MAX),
  };
}

/** Returns the address of the client, and that of the broker that forwarded its request, if any. */
export function getRemoteAddress(request: FastifyRequest, token: Secret | null): string {
  const { [FORWARDED_HEADER]: from, [SIGNATURE_HEADER]: signature } = request.headers;
  const peer = getPeerAddress(request);
  if (typeof from !== 'string' || typeof signature !== 'string' || token === null) return peer;
  const isSigned = token.all.some((key) => new Secret(sign(key, request, from)).matches(signature));
  return isSigned ? `${from} through ${peer}` : peer;
}

/** Returns the headers with which the leader's audit log records the original client instead of this broker. */
export function getOriginHeaders(
  request: FastifyRequest,
  token: Secret | null,
): Record<string, string> {
  const from = getPeerAddress(request);
  const signature = token === null ? '' : sign(token.current, request, from);
  return { 'x-request-id': request.id, [FORWARDED_HEADER]: from, [SIGNATURE_HEADER]: signature };
}

function sign(key: string, { id }: FastifyRequest, address: string): string {
  return createHmac('sha256', key).update(`forwarded ${id} ${address}`).digest('base64url');
}

/** Returns the IP address of a request's connection, or `local` for a Unix socket and for `broker.client`. */
export function getPeerAddress({ raw }: FastifyRequest): string {
  return raw.socket.remoteAddress?.replace(/^::ffff:/, '') ?? 'local';
}
